#!/bin/sh
# Runs `oxkeeper shell` on this ensemble as its super user. The arguments are a command of the shell, if any.
set -eu
dir=$(cd "$(dirname "$0")" && pwd)
servers=
for myid in "$dir"/hosts/*/myid; do
    folder=${myid%/myid}
    servers="$servers,${folder##*/}:{{port}}"
done
# Without -waitforconnection, a command fails if the first server that the shell tries is down.
exec oxkeeper shell -waitforconnection -server "${servers#,}" \
    {{flags}} \
    --keytab "{{keytab}}" --principal '{{principal}}' "$@"

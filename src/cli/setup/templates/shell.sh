#!/bin/sh
# Runs `oxkeeper shell` on this ensemble as its super user. The arguments are a command of the shell, if any.
set -eu
dir=$(cd "$(dirname "$0")" && pwd)
servers=
for myid in "$dir"/hosts/*/myid; do
    folder=${myid%/myid}
    servers="$servers,${folder##*/}:{{port}}"
done
exec oxkeeper shell -server "${servers#,}" \
    {{flags}} \
    --keytab "{{keytab}}" --principal '{{principal}}' "$@"

#!/bin/sh
# Runs `oxkeeper shell` on this ensemble. The arguments are a command of the shell, if any. It authenticates with
# admin/admin.keytab, which kadmin.sh creates, and with admin/auth, which may hold a line such as digest:super:PASSWORD.
set -eu
dir=$(cd "$(dirname "$0")" && pwd)
principal=''
if [ -n "$principal" ] && [ -e "$dir/admin/admin.keytab" ]; then
    set -- --keytab "$dir/admin/admin.keytab" --principal "$principal" "$@"
fi
[ ! -e "$dir/admin/auth" ] || set -- --auth-file "$dir/admin/auth" "$@"
# Without -waitforconnection, a command fails if the first server that the shell tries is down.
# shellcheck disable=SC1083 # The template has a placeholder here.
exec oxkeeper shell -waitforconnection -server 'zk1.example.com:2181,zk2.example.com:2182,zk3.example.com:2183' -Dzookeeper.sasl.client.canonicalize.hostname=false "$@"

#!/bin/sh
# Runs `oxkeeper shell` on this ensemble as its super user. The arguments are a command of the shell, if any.
set -eu
dir=$(cd "$(dirname "$0")" && pwd)
servers=
for myid in "$dir"/hosts/*/myid; do
    folder=${myid%/myid}
    servers="$servers,${folder##*/}:2281"
done
# Without -waitforconnection, a command fails if the first server that the shell tries is down.
exec oxkeeper shell -waitforconnection -server "${servers#,}" \
    -Dzookeeper.client.secure=true \
    -Dzookeeper.ssl.trustStore.location="$dir/clients/ca.pem" \
    -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty \
    -Dzookeeper.sasl.client.canonicalize.hostname=false \
    --keytab "$dir/admin/admin.keytab" --principal 'keeper@EXAMPLE.COM' "$@"

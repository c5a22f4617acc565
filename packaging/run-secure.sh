#!/bin/bash
# run-secure.sh <directory> <oxkeeper>: starts a standalone server that requires Kerberos, and a private KDC, both in
# the foreground and on loopback only. The first start creates the realm, certificate authority, keytabs and
# configuration in the directory; later starts reuse them. PORT, TLS_PORT and KDC_PORT apply to the first start
# only. Ctrl-C stops both.
set -euo pipefail
# shellcheck source=packaging/run-common.sh
. "$(dirname "${BASH_SOURCE[0]}")/run-common.sh"
# The ensemble uses the same KDC and profile.
flock -n "$dir/lock" true || { echo "The demo is already running in $shown."; exit 1; }
start_realm
cfg=$dir/secure.cfg
if [ ! -e "$cfg" ]; then
    need_free_ports PORT "${PORT:-2181}" 1
    {
        basic_settings run-secure "$dir/secure-data" "${PORT:-2181}" 127.0.0.1
        echo admin.enableServer=false
        security_settings "$(free_port "${TLS_PORT:-2281}")" "$dir/audit.log"
    } > "$cfg.new"
    mv "$cfg.new" "$cfg"
fi
port=$(sed -n 's/^clientPort=//p' "$cfg")
tls_port=$(sed -n 's/^secureClientPort=//p' "$cfg")
write_client_options "localhost:$port"

cat <<X

A standalone Oxkeeper server that requires Kerberos is starting on 127.0.0.1:$port, from $shown/secure.cfg.

$(print_export)

Authenticate as alice with her keytab, without and with TLS:
  oxkeeper shell whoami
  oxkeeper shell --server localhost:$tls_port --tls-ca $shown/tls/ca.pem whoami
Authenticate as bob with a ticket:
  kinit -c $shown/ccache bob < $shown/bob.password
  oxkeeper shell --ccache $shown/ccache whoami

Ctrl-C stops the demo.

X
"$ox" serve "$cfg" &
pids[1]=$!
# When either process exits, the EXIT trap stops the other.
wait -n

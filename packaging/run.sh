#!/bin/bash
# run.sh <directory> <oxkeeper>: starts a standalone server in the foreground, from a zoo.cfg that is
# written on the first start and reused afterwards. PORT sets the client port on the first start only.
set -euo pipefail
# shellcheck source=packaging/run-common.sh
. "$(dirname "${BASH_SOURCE[0]}")/run-common.sh"
cfg=$dir/zoo.cfg
if [ ! -e "$cfg" ]; then
    need_free_ports PORT "${PORT:-2181}" 1
    {
        basic_settings run-standalone "$dir/data" "${PORT:-2181}" 127.0.0.1
        echo admin.enableServer=false
    } > "$cfg.new"
    mv "$cfg.new" "$cfg"
fi
port=$(sed -n 's/^clientPort=//p' "$cfg")
cat <<X

A standalone Oxkeeper server without authentication is starting on 127.0.0.1:$port. Any ZooKeeper client can connect.

In another terminal, in this directory:
  export PATH=$exported/bin:\$PATH
  oxkeeper status --config $shown/zoo.cfg
  oxkeeper shell --config $shown/zoo.cfg ls /

Ctrl-C stops the demo.

X
exec "$ox" serve "$cfg"

#!/bin/bash
# zkCli.sh: ZooKeeper's shell, using `oxkeeper shell`.
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/zkEnv.sh"
exec "$OXKEEPER" shell "$@"

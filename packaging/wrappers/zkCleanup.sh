#!/bin/bash
# zkCleanup.sh -n COUNT: removes old snapshots and logs of the directories that zoo.cfg names, using `oxkeeper purge`.
. "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/zkEnv.sh"
read_directories
if [ -z "$data_dir" ]; then
    exec "$OXKEEPER" check --directories "$ZOOCFG"
fi
exec "$OXKEEPER" purge "$data_log_dir" "$data_dir" "$@"

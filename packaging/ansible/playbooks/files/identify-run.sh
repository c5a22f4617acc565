# shellcheck shell=sh
# identify-run.sh WORKER: prints the name of the control node, the process ID of the ansible-playbook whose worker
# process is given, and the IDs of all Ansible processes. A claim by a process that is not among them is stale.
set -eu
echo "node: '$(uname -n)'"
echo "pid: '$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$1/status")'"
echo "live: '$(grep -las ansible /proc/[0-9]*/cmdline | cut -d/ -f3 | paste -sd' ' -)'"

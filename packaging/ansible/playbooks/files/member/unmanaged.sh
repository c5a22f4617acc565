# shellcheck shell=bash
# unmanaged.sh: refuses a member whose Oxkeeper was started by a cluster manager, by another unit or by hand.

# Prints the servers outside containers that do not belong to oxkeeper.service.
other_servers() {
    local pid
    grep -laszx serve /proc/[0-9]*/cmdline | awk -F/ '{ print $(NF - 1) }' | while read -r pid; do
        [[ $(readlink "/proc/$pid/exe") =~ /oxkeeper[^/]*$ ]] || continue
        is_outside_containers "$pid" || continue
        grep -qsE '/oxkeeper\.service(/|$)' "/proc/$pid/cgroup" || echo "$pid"
    done
}

# served_config PID: options may follow the file's name.
served_config() {
    local word
    while IFS= read -r -d '' word; do
        word=${word#--config=}
        [[ $word = /* ]] || word=$(readlink "/proc/$1/cwd")/$word
        if [ -f "$word" ] && grep -qaE '^[[:space:]]*dataDir' < <(head -c 1M "$word"); then realpath -sm "$word"; return; fi
    done < "/proc/$1/cmdline"
    return 1
} 2> /dev/null

# is_member_config FILE: a host may also run the members of other ensembles.
is_member_config() {
    { [ ! "$1" -ef "$CONFIG" ] && [ ! "$(CONFIG=$1 directories | head -n 1)" -ef "$(directories | head -n 1)" ]; } 2> /dev/null || return 0
    # Under a manager, the unit still names the package's sample. For apply, such a host is a new member.
    [ "$PROCEDURE" != apply ] && ! has_server_lines && CONFIG=$1 has_server_lines
}

refuse_unmanaged_server() {
    local pid file
    for pid in $(other_servers); do
        file=$(served_config "$pid") || continue
        is_member_config "$file" || continue
        fail "Oxkeeper runs outside oxkeeper.service on this host (process $pid, with $file), so nothing was changed." \
            'The playbooks manage only that service. Do not start it beside this server. See "Under a cluster manager" in migration-details.md.'
    done
}

#!/bin/bash
# The command `demo`, which `make run` links into run/bin. It finds and restarts the members of that ensemble.
set -euo pipefail
dir=$(cd "$(dirname "$0")/.." && pwd)
WAIT_SECONDS=60

usage() {
    cat >&2 <<X
usage: demo leader|follower address|config|console|id|pid   print that detail of the leader or of a follower
       demo restart                                         start the members that have exited
X
    exit 2
}
die() { echo "demo: $*" >&2; exit 1; }

# Repeats a command, because an election may be in progress.
retry() {
    until "$@"; do
        [ $SECONDS -lt $WAIT_SECONDS ] || return 1
        sleep 0.2
    done
}

status_of() { "$dir/bin/oxkeeper" status --config "$1/zoo.cfg" 2> /dev/null; }

find_member() { # find_member <role>: sets $member to its directory
    for member in "$dir"/server.?; do
        [[ $(status_of "$member") != *"Mode: $1"* ]] || return 0
    done
    return 1
}

[[ $* =~ ^((leader|follower)\ (address|config|console|id|pid)|restart)$ ]] || usage
# Once the demo has released its lock, the recorded process ids may belong to other programs.
if [ ! -e "$dir/lock" ] || flock -n "$dir/lock" true; then
    die "the ensemble is not running; start it with make run"
fi

if [ "$1" = restart ]; then
    kill -USR1 "$(cat "$dir/pid")"
    for member in "$dir"/server.?; do
        retry status_of "$member" > /dev/null || die "${member##*/} is not serving; see $member/log"
    done
    echo "All members are serving."
    exit
fi

retry find_member "$1" || die "no member is a $1; if members have exited, run: demo restart"
case $2 in
address) sed -n 's/^clientPort=/localhost:/p' "$member/zoo.cfg" ;;
config) echo "${member#"$PWD"/}/zoo.cfg" ;;
console) sed -n 's#^admin.serverPort=#http://127.0.0.1:#p' "$member/zoo.cfg" ;;
id) echo "${member##*.}" ;;
pid) cat "$member/pid" ;;
esac

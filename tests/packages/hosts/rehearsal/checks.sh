# shellcheck shell=bash disable=SC2154 # hosts.sh sets $work
# checks.sh: what the applications must be able to do after each step of the rehearsal. Each round adds a directory, an
# application and a topic. $work/created-PROGRAM has the names that the program must still know.

YARN_LOCK=/yarn-leader-election/cluster/ActiveStandbyElectorLock

ensemble_shell() {
    on admin "if [ -e ensemble ]; then sh ensemble/shell.sh $*; else zkCli.sh -server zk1.example.com $*; fi"
}

# active_instance PROGRAM: fails unless one is active and the other is its standby.
active_instance() {
    local states
    states="$(ask_daemon "$1-1" state) $(ask_daemon "$1-2" state)"
    case $states in
    'active standby') echo 1 ;;
    'standby active') echo 2 ;;
    *) echo "$1: $states" >&2; return 1 ;;
    esac
}

is_active_instance() { [ "$(active_instance "$1")" = "$2" ]; } # is_active_instance PROGRAM N
lists_all_created() { ask_daemon "$1" list | diff <(sort "$work/created-${1%-*}") -; } # lists_all_created PROGRAM-N

creates_entry() { # creates_entry PROGRAM-N NAME
    ask_daemon "$1" "create/$2" && echo "$2" >> "$work/created-${1%-*}" && eventually lists_all_created "$1"
}

# fails_over namenode|resourcemanager NAME: the successor must hold the lock in the ensemble, and know all entries.
fails_over() {
    local from to
    from=$(eventually active_instance "$1") && creates_entry "$1-$from" "$2" || return 1
    to=$((3 - from))
    if [ "$1" = namenode ]; then
        ask_daemon "zkfc-$to" failover && ensemble_shell get "$LOCK" | grep -ac "nn$to"
    else
        restart_daemons "$1-$from" && ensemble_shell get "$YARN_LOCK" | grep -ac "rm$to"
    fi && eventually is_active_instance "$1" $to && eventually lists_all_created "$1-$to"
}

# The broker lists its topics from a cache.
ensemble_has_all_topics() { ensemble_shell ls /brokers/topics | grep -oE 'round-[0-9]+' | sort | diff <(sort "$work/created-kafka") -; }

applications_work() {
    local name=round-$((++rounds)) yarn status
    fails_over resourcemanager "$name" &
    yarn=$!
    fails_over namenode "$name" && creates_entry kafka-1 "$name" && ensemble_has_all_topics
    status=$?
    wait $yarn && [ $status = 0 ] &&
        on nn1 '! systemctl --failed | grep daemon@' && echo "(figure round $rounds, $(wc -l < "$work/created-kafka") topics)"
}

lock_sessions() {
    local znode
    for znode in "$LOCK" "$YARN_LOCK" /controller /brokers/ids/1; do
        ensemble_shell stat "$znode" 2>&1 | grep ^ephemeralOwner || { echo "cannot read $znode" >&2; return 1; }
    done
}

# keeps_sessions COMMAND...: no application loses its lock or its registration during the command.
keeps_sessions() { lock_sessions > "$work/lock-sessions" && "$@" && lock_sessions | diff "$work/lock-sessions" -; }

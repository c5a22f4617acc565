#!/bin/bash
# zkServer.sh: starts, stops and queries an Oxkeeper server, with ZooKeeper's arguments, messages and exit codes.
here=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
. "$here/zkEnv.sh"

# Seconds to wait for a server to stop, and to watch a newly started server for an early failure.
STOP_LIMIT=15
START_LOOK=1

if [ -n "${2:-}" ]; then
    ZOOCFG=$ZOOCFGDIR/$2
fi
if [ "$(dirname "$ZOOCFG")" != "$ZOOCFGDIR" ]; then
    ZOOCFG=${2:-$ZOOCFG}
fi
# `oxkeeper status` prints the introductory lines itself.
if [ "${1:-}" = status ]; then
    exec "$OXKEEPER" status "$ZOOCFG"
fi

say_beginning() {
    if [ -z "${JMXDISABLE:-}" ] || [ "$JMXDISABLE" = false ]; then
        echo "ZooKeeper JMX enabled by default" >&2
    else
        echo "JMX disabled by user request" >&2
    fi
    echo "Using config: $ZOOCFG" >&2
}
say_beginning

read_directories
if [ -n "${ZOO_DATADIR_AUTOCREATE_DISABLE:-}" ]; then
    export ZOO_DATADIR_AUTOCREATE_DISABLE
    if [ ! -d "$data_dir/version-2" ]; then
        echo "ZooKeeper data directory is missing at $data_dir fix the path or run initialize"
        exit 1
    fi
    if [ -n "$data_log_dir" ] && [ ! -d "$data_log_dir/version-2" ]; then
        echo "ZooKeeper txnlog directory is missing at $data_log_dir fix the path or run initialize"
        exit 1
    fi
fi
# Empty if no data directory is configured, because a PID file in / could belong to another server.
pid_file=${ZOOPIDFILE:-${data_dir:+$data_dir/zookeeper_server.pid}}
# USER and HOSTNAME may be unset, for example under cron.
log=zookeeper-${USER:-$(id -un)}-server-${HOSTNAME:-$(uname -n)}
out=$ZOO_LOG_DIR/$log.out
command=("$OXKEEPER" serve)
[ ! -f "$ZOOCFGDIR/logging" ] || command+=(--logging "$ZOOCFGDIR/logging")
# Ambari and many site scripts find the server by the last two words of ZooKeeper's command line.
identity=(--main-class org.apache.zookeeper.server.quorum.QuorumPeerMain "$ZOOCFG")
foreground=("${command[@]}" "${identity[@]}")
command+=(--log-file "$ZOO_LOG_DIR/${ZOO_LOG_FILE:-$log.log}" "${identity[@]}")

# ended_within SECONDS PID: succeeds if the process exits within that time.
ended_within() {
    timeout "$1" tail -s 0.05 --pid="$2" -f /dev/null 2> /dev/null
}

# has_pid_file: succeeds if the path of the PID file is known, and prints the reason otherwise.
has_pid_file() {
    [ -z "$pid_file" ] || return 0
    echo "FAILED: no data directory is known"
    "$OXKEEPER" check --directories "$ZOOCFG" >&2
    return 1
}

start() {
    local pid
    echo -n "Starting zookeeper ... "
    has_pid_file || return 1
    if [ -f "$pid_file" ] && pid=$(cat "$pid_file") && kill -0 "$pid" > /dev/null 2>&1; then
        echo "already running as process $pid."
        return 1
    fi
    mkdir -p "$(dirname "$pid_file")" "$ZOO_LOG_DIR"
    if ! : >> "$out"; then
        echo FAILED TO START
        echo "$(id -un) cannot write to $ZOO_LOG_DIR; set ZOO_LOG_DIR to a directory of this user." >&2
        return 1
    fi
    nohup "${command[@]}" > "$out" 2>&1 < /dev/null &
    pid=$!
    if ! echo -n "$pid" > "$pid_file"; then
        # Without a PID file, this script could not stop the server later.
        kill "$pid"
        echo FAILED TO WRITE PID
        return 1
    fi
    if ended_within $START_LOOK "$pid"; then
        rm -f "$pid_file"
        echo FAILED TO START
        return 1
    fi
    echo STARTED
}

stop() {
    local pid
    echo -n "Stopping zookeeper ... "
    has_pid_file || return 1
    if [ ! -f "$pid_file" ]; then
        echo "no zookeeper to stop (could not find file $pid_file)"
        return 0
    fi
    pid=$(cat "$pid_file")
    kill "$pid" && ended_within $STOP_LIMIT "$pid"
    rm "$pid_file"
    echo STOPPED
}

# running_unit: prints the unit in which systemd runs or restarts a server with this configuration, or fails.
running_unit() {
    local unit state words word
    [ -d /run/systemd/system ] || return 1
    for unit in oxkeeper.service $(systemctl list-units --full --no-legend 'oxkeeper@*' | grep -o 'oxkeeper@[^ ]*\.service'); do
        state=$(systemctl show -p ActiveState -p ExecStart "$unit") || continue
        [[ $state != *ActiveState=inactive* && $state != *ActiveState=failed* ]] || continue
        # A site's unit may itself call this script.
        ! grep -qF "/$unit" /proc/self/cgroup || continue
        state=${state#*argv\[\]=}
        state=${state%% ;*}
        read -ra words <<< "$state"
        # systemd does not quote a path that contains spaces.
        for word in "${words[@]#--config=}" "/${state##* /}"; do
            [ ! "$word" -ef "$ZOOCFG" ] || { echo "$unit"; return 0; }
        done
    done 2> /dev/null
    return 1
}

# has_own_server UNIT: succeeds if this script has started a server, which keeps that of the unit from starting.
has_own_server() {
    local pid
    pid=$(cat "$pid_file") && grep -qaF "$ZOOCFG" "/proc/$pid/cmdline" && ! grep -qF "/$1" "/proc/$pid/cgroup"
} 2> /dev/null

if [[ ${1:-} =~ ^(start|stop|restart)$ ]] && unit=$(running_unit) && ! has_own_server "$unit"; then
    echo "FAILED: systemd runs this server. Use: systemctl $1 ${unit%.service}"
    exit 1
fi

case ${1:-} in
start)
    start
    exit $?
    ;;
start-foreground)
    if [ -n "${ZOO_NOEXEC:-}" ]; then
        "${foreground[@]}"
        exit $?
    fi
    exec "${foreground[@]}"
    ;;
print-cmd)
    printf '"%s" ' "${command[@]}"
    echo "> \"$out\" 2>&1 < /dev/null"
    ;;
stop)
    stop
    exit $?
    ;;
restart)
    # ZooKeeper's script calls itself for both.
    say_beginning
    stop
    say_beginning
    start
    exit $?
    ;;
version)
    "$OXKEEPER" --version | tail -n 1
    ;;
*)
    # Exit with status 0, as ZooKeeper's script does here.
    echo "Usage: $0 [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd}" >&2
    ;;
esac

# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# witnesses.sh: observes an ensemble while the playbooks change it, through Hadoop's elector and the members' sockets.

HADOOP=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/java/hadoop-3.4.1
LOCK=/hadoop-ha/cluster/ActiveStandbyElectorLock
# A leader that stops hands over its role, which takes a moment even on a busy machine.
LONGEST_ELECTION_SECONDS=10
watcher=

# start_elector PREPARATION: runs the elector on the administration host. The script must set HDFS_ZKFC_OPTS and $quorum.
# As in ZKFC, the ACL comes from the generated core-site.xml if that is installed, and otherwise from Hadoop's defaults.
start_elector() {
    local home=$work/admin/root/opt/elector
    [ -d "$work/elector" ] ||
        javac -J-XX:TieredStopAtLevel=1 --release 17 -nowarn -proc:none -cp "$HADOOP/*" -d "$work/elector" \
            tests/interop/clients/hadoop/{Actor,Zkfc}.java || return 1
    cp -r "$work/elector" "$home" && cp "$HADOOP"/*.jar "$home" && on admin "$1"'
        echo "{ echo format; echo join; sleep infinity; } | java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
            $HDFS_ZKFC_OPTS -cp /etc/oxkeeper-clients/zkfc:/opt/elector:/opt/elector/\* Zkfc name=nn1 parent=/hadoop-ha/cluster \
            ha.zookeeper.quorum=$quorum ha.zookeeper.session-timeout.ms=30000" > elector.sh
        systemd-run --unit=elector -p StandardOutput=file:/root/elector.out -p StandardError=file:/root/elector.log \
            sh /root/elector.sh' &&
        eventually on admin 'grep -x active elector.out' && lock_owner > "$work/session"
}

# The elector begins a new session, with new tickets.
restart_elector() {
    on admin "systemctl kill --signal=KILL elector || true
        sh ensemble/shell.sh delete $LOCK || true
        rm elector.out
        systemctl restart elector" && eventually on admin 'grep -x active elector.out' && lock_owner > "$work/session"
}

lock_owner() {
    on admin "if [ -e ensemble ]; then sh ensemble/shell.sh stat $LOCK; else zkCli.sh -server zk1.example.com stat $LOCK; fi |
        grep ^ephemeralOwner"
}

# The elector reports `neutral` while it reconnects.
elector_is_active() { on admin '[ "$(tail -n 1 elector.out)" = active ] && ! grep -E "^(standby|fatal|failed)" elector.out'; }

# Prints a line whenever two of the hosts are down at once, and the length of every period without a leader.
sample_quorum() {
    local host sockets down connected since='' deadline=$((SECONDS + 7200))
    local -A init
    for host; do init[$host]=$(pgrep -x -P "${supervisor[$host]}" systemd); done
    while [ $SECONDS -lt $deadline ]; do
        down=() connected=0
        for host; do
            # A running server listens on port 3888, and a leader and its followers are connected through port 2888.
            sockets=$(grep -hsE ':0F30 [0:]+ 0A |:0B48 ([0-9A-F:]+ )?01 ' "/proc/${init[$host]}"/net/tcp{,6})
            [[ $sockets = *':0F30 '* ]] || down+=("$host")
            [[ $sockets != *':0B48 '* ]] || connected=$((connected + 1))
        done
        [ ${#down[@]} -le 1 ] || echo "down together: ${down[*]}"
        if [ $connected -gt $(($# / 2)) ]; then since=; else echo "leaderless $((SECONDS - ${since:=$SECONDS}))"; fi
        sleep 0.5
    done
}

stop_watching() {
    [ -z "$watcher" ] || { kill "$watcher"; wait "$watcher"; }
    watcher=
}

# undisturbed COMMAND...: the command succeeds, MEMBERS keep their quorum, and the elector keeps its session.
undisturbed() {
    local status longest
    sample_quorum "${MEMBERS[@]}" > "$work/samples" &
    watcher=$!
    "$@"
    status=$?
    stop_watching
    [ $status = 0 ] && ! grep -m 3 '^down' "$work/samples" || return 1
    longest=$(cut -d' ' -f2 "$work/samples" | sort -n | tail -n 1)
    [ "${longest:-0}" -le $LONGEST_ELECTION_SECONDS ] || { echo "there was no quorum for $longest s"; return 1; }
    eventually elector_is_active && eventually lock_owner | tail -n 1 | diff "$work/session" -
}

# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# restore.sh: restores whole ensembles with the playbook, and interrupts it.

# play_restore STEP [OPTIONS]: runs a step of the guide with $backup, $point and $code. Its output is in $work/played.
play_restore() {
    step admin backup "$1" "BACKUP=${backup:-\$(ls ensemble/hosts | sed -n 1p):/var/backups/oxkeeper} POINT=${point:-end} CODE=${code:-}
        ansible-playbook() {
            sh -c 'echo \$\$ > playbook.pid; exec \"\$@\"' sh \\
                ${OXKEEPER_ANSIBLE:+$OXKEEPER_ANSIBLE/bin/}ansible-playbook \"\$@\" -e oxkeeper_timeout=90 ${2:-}
        }" 2>&1 | tee "$work/played" | tee -a "$work/log" | grep -vE '^(TASK|PLAY|$)'
    return "${PIPESTATUS[0]}"
}

# plan_restore [OPTIONS]: sets $code.
plan_restore() { play_restore restore-plan "${1:-}" && code=$(sed -n 's/.*oxkeeper_confirm=//p' "$work/played" | grep .); }
confirm_restore() { play_restore restore "${1:-}" && said 'The ensemble was restored'; }

# restore_ensemble [BACKUP [POINT [OPTIONS]]]: the default is the end of the first member's scheduled backups.
restore_ensemble() {
    local backup=${1:-} point=${2:-} code
    plan_restore "${3:-}" && confirm_restore "${3:-}"
}

# Prints the present time, and makes the scheduled backups cover it.
backup_point() {
    local now
    now=$(date -u +%FT%T.%3NZ)
    eventually each on "systemctl start oxkeeper-backup && oxkeeper backup verify /var/backups/oxkeeper --at $now" > /dev/null &&
        echo "$now"
}

UNFINISHED_RESTORE=/var/lib/oxkeeper-ansible/unfinished-restore
# For each phase, a condition that first holds in the middle of a member's action. $* has the arguments of sync or timeout.
declare -gA RESTORE_PAUSES=(
    [pin]='[[ $* = *pinned.tar* ]]'
    [stop]="[ -e $UNFINISHED_RESTORE ]"
    [stage]="grep -qs phase=staged $UNFINISHED_RESTORE.new"
    [exchange]='[ ! -e /var/lib/oxkeeper/version-2 ]'
    [start]="[ ! -e $UNFINISHED_RESTORE ]"
    [verify]='[[ $* = *"systemctl start"* ]]'
)

create_znode() { eventually on admin "sh ensemble/shell.sh create /$1 x || sh ensemble/shell.sh get /$1"; }
refuses_restore() { ! play_restore "${@:2}" && said "$1"; } # refuses_restore PATTERN STEP [OPTIONS]
runs_with_timer() { on "$1" 'systemctl is-active oxkeeper && systemctl is-active oxkeeper-backup.timer'; }

has_znodes() { # has_znodes HOST NAMES
    eventually on "$1" "oxkeeper shell --config $CONFIG --server $1.example.com:2281 ls / 2>&1 | tail -n 1 | diff - <(echo '[$2, zookeeper]')"
}

cannot_start() {
    on "$1" 'for unit in oxkeeper oxkeeper-backup oxkeeper-backup.timer; do
            if systemctl is-active $unit || systemctl start $unit; then exit 1; fi
        done'
}

# pause_at HOST PHASE: the member's action waits for as long as /run/paused exists.
pause_at() {
    local bin=$work/$1/root/usr/local/bin
    printf '%s\n' '#!/bin/bash' "if ${RESTORE_PAUSES[$2]}; then" 'rm /usr/local/bin/{sync,timeout}; touch /run/paused' \
        'for _ in {1..600}; do [ ! -e /run/paused ] || sleep 1; done' 'fi' 'exec "/usr/bin/${0##*/}" "$@"' > "$bin/sync" &&
        chmod +x "$bin/sync" && cp "$bin/sync" "$bin/timeout"
}

let_action_end() { on "$1" 'rm /run/paused'; }

# crash_members HOST: that host loses all its processes at once, and the others reboot in order.
crash_members() {
    kill -KILL "$(pgrep -x -P "${supervisor[$1]}" systemd)" && each shut_down && each boot
}

# interrupt_restore PHASE HOST let_action_end|crash_members [STEP]: kills the playbook while that host is in the phase.
interrupt_restore() {
    local run
    pause_at "$2" "$1" || return 1
    play_restore "${4:-restore}" &
    run=$!
    until on "$2" 'test -e /run/paused'; do
        kill -0 $run || return 1
        sleep 3
    done
    on admin 'kill -KILL "$(cat playbook.pid)"' && "$3" "$2" && ! wait $run
}

interrupt_phase() {
    requires "the playbook is killed in the phase $1" interrupt_restore "$1" zk2 let_action_end &&
        requires "all members reboot in the phase $1" interrupt_restore "$1" zk3 crash_members
}

keeps_previous_data() { on "$1" "grep -la /later /var/lib/oxkeeper/version-2.before-restore-$code/log.*"; }
has_no_leftovers() { on "$1" '! find /var/lib/oxkeeper* /etc/systemd | grep -E "\.restore-|pinned|unfinished-restore"'; }

create_backed_up_ensemble() {
    destroy zk4
    create_admin_host && each create && install_package admin new &&
        step admin tutorial generate 'oxkeeper() { command oxkeeper "$@" --reconfig --backups; }' &&
        on admin 'sh ensemble/kadmin.sh' && play install && create_znode kept
}

restore_with_interruptions() {
    requires 'the plan stops no member' restarts_no_member plan_restore || return
    interrupt_phase pin || return
    holds 'the members still serve their data' each has_znodes 'kept, later'
    interrupt_phase stop || return
    holds 'neither a server nor a backup can start' each cannot_start
    holds 'apply refuses to run' is_refused 'A restore is unfinished' apply
    on zk1 'mv /var/backups/oxkeeper /var/backups/moved'
    interrupt_phase stage && interrupt_phase exchange || return
    on zk1 'mv -T /var/backups/moved /var/backups/oxkeeper'
    holds 'the restored members cannot start before the last one is restored' each cannot_start
    requires 'the playbook is killed in the phase start' interrupt_restore start zk2 let_action_end || return
    holds 'two members accept a write' create_znode new1
    holds 'the restore can no longer be abandoned' refuses_restore 'cannot be abandoned' restore-abandon
    requires 'all members reboot in the phase start' interrupt_restore start zk3 crash_members && interrupt_phase verify || return
    requires 'the same command completes the restore' confirm_restore || return
    holds 'a client writes' create_znode new2
    holds 'another run restarts no member' restarts_no_member confirm_restore
    holds 'the members have the backup and both new writes' each has_znodes 'kept, new1, new2'
    holds 'they have kept the previous data' each keeps_previous_data
    holds 'their timers run' each runs_with_timer
    holds 'their backups work' each on 'systemctl start oxkeeper-backup'
    holds 'nothing else is left of the restore' each has_no_leftovers
}

abandon_restore() {
    requires 'another restore is planned' plan_restore || return
    requires 'it is killed when two members are restored' interrupt_restore exchange zk2 let_action_end || return
    requires 'all members reboot while it is being abandoned' interrupt_restore exchange zk2 crash_members restore-abandon || return
    requires 'it is abandoned' play_restore restore-abandon || return
    holds 'the members serve the previous data' each has_znodes 'kept, new1, new2'
    holds 'their timers run' each runs_with_timer
    holds 'nothing is left of the restore' each has_no_leftovers
}

refuse_restores() {
    on zk3 'mount -t tmpfs -o size=1m small /var/lib/oxkeeper-ansible/archive'
    holds 'a full disk is refused' refuses_restore 'has 1 MiB free' restore-plan
    on zk3 'umount /var/lib/oxkeeper-ansible/archive && systemctl stop ssh'
    on admin 'for socket in .ansible/cp/*; do ssh -q -O exit -S "$socket" any || true; done' 2> /dev/null
    holds 'an unreachable member is refused' restarts_no_member refuses_restore 'Restore an ensemble by hand' restore
    on zk3 'systemctl start ssh'
}

# The backup has a reconfig that adds no member, and the ensemble a later one that adds an observer.
restore_older_membership() {
    local point
    holds 'the log has a reconfig' on admin 'servers=$(sh ensemble/shell.sh config | grep ^server | paste -sd,)
        sh ensemble/shell.sh reconfig -members "$servers" | grep ^Committed'
    point=$(backup_point)
    create zk4 > /dev/null 2>&1
    requires 'an observer is added' change_members play --add zk4.example.com --observer || return
    MEMBERS+=(zk4)
    holds 'a client writes' create_znode unwanted
    requires 'a backup of three members is restored, without pipelining' restore_ensemble '' "$point" '-e ansible_pipelining=false' || return
    holds 'all four have its data' each has_znodes 'kept, new1, new2'
    holds 'the observer is still a member' on admin 'sh ensemble/shell.sh config | grep zk4.*observer'
    holds 'apply has nothing to do' is_settled apply
}

lose_data() {
    on "$1" 'systemctl stop oxkeeper' && remove_data "$1" &&
        on admin "scp -r ensemble/hosts/$1.example.com $1.example.com:" && step "$1" tutorial install
}

restore_lost_data() {
    local backup=copy
    on admin 'scp -qr zk1.example.com:/var/backups/oxkeeper copy'
    requires 'all members lose their data, and get their files again' each lose_data || return
    holds 'the playbook asks for the epoch' refuses_restore oxkeeper_epoch=N restore-plan
    requires 'it restores a copy on the administration host' restore_ensemble copy "$point" '-e oxkeeper_epoch=500' || return
    holds 'the members have its data' each has_znodes kept
    holds 'their epoch is higher' each on '[ "$(cat /var/lib/oxkeeper/version-2/currentEpoch)" -gt 500 ]'
    holds 'the ensemble is healthy' eventually on zk1 'oxkeeper status --ensemble'
}

scenario_restore() {
    local point code MEMBERS=("${MEMBERS[@]}")
    requires 'apply installs an ensemble with reconfig and backups' create_backed_up_ensemble || return
    point=$(backup_point) || { fail 'the backups cover the present'; return; }
    holds 'a client writes after that point' create_znode later
    restore_with_interruptions && abandon_restore && refuse_restores && restore_older_membership && restore_lost_data
}

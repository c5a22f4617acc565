# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# migrate.sh: replaces the ZooKeeper of this host with Oxkeeper, or the other way round, and describes the member.

. "$folder/drop_in.sh"
. "$folder/data.sh"

find_config() {
    local pid
    pid=$(zookeeper_processes)
    if systemctl is-active --quiet oxkeeper; then
        unit_config
    elif [ -d "$PENDING" ] && [ -e "$SAVED/config" ]; then
        saved config
    elif [[ $pid =~ ^[0-9]+$ ]]; then
        config_of "$pid"
    else
        saved config || echo /etc/zookeeper/conf/zoo.cfg
    fi
}

CONFIG=${CONFIG:-$(find_config)}
ZOOKEEPER_UNIT=${ZOOKEEPER_UNIT:-$(saved unit || echo zookeeper)}
ZOOKEEPER_UNIT=${ZOOKEEPER_UNIT%.service}
systemctl is-active --quiet oxkeeper || UNIT=$ZOOKEEPER_UNIT

is_running() { systemctl is-active --quiet "$UNIT" || { [ "$UNIT" != oxkeeper ] && has_zookeeper_process; }; }

# Sets `need` to nothing or replace.
find_need() {
    local target=oxkeeper
    [ "$MIGRATE_TO" = oxkeeper ] || target=$ZOOKEEPER_UNIT
    need=replace
    [ "$UNIT" != "$target" ] || [ -d "$PENDING" ] || ! is_running || need=nothing
}

# Makes the refusals that need no package, before anything is installed or edited.
inspect() {
    local need count
    is_running || [ -d "$PENDING" ] ||
        fail "Neither Oxkeeper nor ZooKeeper is running with $CONFIG. Start the server, or name its file with -e oxkeeper_config=FILE."
    [ -f "$CONFIG" ] || fail "$CONFIG does not exist. Name the server's zoo.cfg with -e oxkeeper_config=FILE."
    [ "$UNIT" != oxkeeper ] || [ "$(unit_config)" -ef "$CONFIG" ] || fail "Oxkeeper uses $(unit_config), and not $CONFIG. Omit oxkeeper_config."
    count=$(server_lines | wc -l) || exit 1
    [ "$count" = "$HOST_COUNT" ] || fail "$CONFIG lists $count servers, but the inventory has $HOST_COUNT hosts. Pass all members of one ensemble."
    find_need
    reply need "$need"
    [ "$need" = replace ] || return 0
    if [ "$MIGRATE_TO" = oxkeeper ]; then
        refuse_ties_to_zookeeper
        refuse_other_conflicts
    else
        refuse_way_back
    fi
}

refuse_way_back() {
    local found
    [[ ! $CONFIG =~ ^/(etc|var/lib)/oxkeeper/ ]] || fail "To go back after a finished migration, follow migration.md."
    [ -e "$SAVED/launch" ] || has_zookeeper_unit ||
        fail "This host has no ZooKeeper to go back to. Install one with a unit, and name that with -e oxkeeper_zookeeper_unit=UNIT."
    ! grep -qE '^[[:space:]]*(sessionSecret\.file|policy\.|access\.)' "$CONFIG" ||
        fail "ZooKeeper has no sessionSecret.file, policies or deny lists. First remove them from $CONFIG, as migration.md describes."
    ! grep -q '^[^#]*/etc/oxkeeper-keys/' "$CONFIG" || $FORCE ||
        fail "ZooKeeper needs other settings for Kerberos and TLS. First undo the stages of securing.md."
    found=$(active_units oxkeeper RequiredBy BoundBy ConsistsOf | paste -sd' ' -)
    [ -z "$found" ] || fail "$found would stop with oxkeeper.service. Change that dependency to Wants=, and run systemctl daemon-reload."
}

refuse_way_back_to_3_4() {
    local version found
    version=$(saved version)
    # After a migration by hand, the release is known only once the first member runs it again.
    [ -n "$version" ] || ! is_true "$(compare_trees)" has_zookeeper_3_4 || version=3.4.
    [[ -z $version || $version =~ (^| )3\.4\. ]] || return 0
    found=$({ newer_than_3_4; grep -aoE '^(sslQuorum *= *true|secureClientPort|snapshot.compression.method)' "$CONFIG"; } | sed -n '1s/ $//; 1p')
    [ -n "$found" ] || return 0
    [ -z "$version" ] || $FORCE || fail "ZooKeeper 3.4 does not support what this member has ($found), so it was not changed." \
        'See "Requests that ZooKeeper 3.4 does not support" in migration.md.'
    say "warning: If the ZooKeeper of this host is 3.4, it does not support what this member has ($found)."
}

prepare() {
    if ! has oxkeeper || { [ -n "$PACKAGE" ] && ! is_package_installed; }; then provide_package; fi
}

# With the draft of the drop-in, the report takes the service's user, sandbox and memory limit into account.
readiness() {
    SYSTEMD_UNIT_PATH=$folder/units:$UNIT_DIRECTORIES with_login oxkeeper check "$CONFIG" --unit oxkeeper --against "$@"
}

is_ready() { readiness > "$folder/report" 2>&1; }

report() {
    has oxkeeper || { say "The readiness report needs the package."; return 0; }
    draft_drop_in || exit 1
    is_ready || reply refused true
    cat "$folder/report" >&2
    [ ! -s "$REJECTED_LOGIN" ] || exit 1
    reply report "$(readiness --json 2> /dev/null | tr -d '\n')"
}

add_lines() {
    reply changed true
    say "$($DRY_RUN && echo would add || echo added) to $CONFIG: $(cut -d= -f1 "$FILES/lines" | paste -sd' ' -)"
    $DRY_RUN && return
    cp -p --force --backup=numbered "$(realpath "$CONFIG")"{,} || exit 1
    [ -z "$(tail -c 1 "$CONFIG")" ] || echo >> "$CONFIG"
    cat "$FILES/lines" >> "$CONFIG"
}

advise_on_boot() {
    if [ -e "$SAVED/launch" ]; then
        say "ZooKeeper has no unit. To start it at boot, restore the script or the line that did that."
    elif [ "$(systemctl is-enabled "$ZOOKEEPER_UNIT" 2> /dev/null)" = disabled ]; then
        say "warning: $ZOOKEEPER_UNIT.service is not enabled. To start it at boot, run: systemctl enable $ZOOKEEPER_UNIT"
    fi
}

plan() {
    local need kept
    # A run that continues an interrupted one has installed no package.
    $DRY_RUN || refuse_0_7 "The installed package" "$(release_of oxkeeper)"
    find_need
    if [ "$MIGRATE_TO" = zookeeper ]; then
        [ -d "$PENDING" ] || refuse_way_back_to_3_4
        advise_on_boot
        reply goes_back true
        reply_plan "$need" "replace Oxkeeper with ZooKeeper"
        return
    fi
    if can_decide && is_serving; then verify_tree || exit 1; fi
    kept=$(active_units "$ZOOKEEPER_UNIT" RequiredBy ConsistsOf | sort -u | paste -sd' ' -)
    reply_plan "$need" "replace ZooKeeper with Oxkeeper, using $CONFIG${kept:+; keep $kept running}"
}

use_oxkeeper() {
    install_drop_in && stop_zookeeper || return 1
    UNIT=oxkeeper
    expect_log_without_snapshot
    { is_running || check_data; } && quietly systemctl enable oxkeeper && restart && verify_service
}

use_zookeeper() {
    UNIT=$ZOOKEEPER_UNIT
    quietly systemctl stop oxkeeper && { is_running || prepare_data_for_zookeeper; } || return 1
    quietly systemctl disable oxkeeper && start_zookeeper && verify_service || return 1
    # Nothing else would keep a second server off ZooKeeper's data.
    ! is_drop_in_unedited || { rm "$DROP_IN" && systemctl daemon-reload; }
}

put_back() {
    ! is_serving || may_stop || return 1
    if [ "$MIGRATE_TO" = oxkeeper ]; then use_zookeeper; else use_oxkeeper; fi
}

change() {
    local need problems
    find_need
    [ "$need" != nothing ] || return 0
    draft_drop_in || exit 1
    if [ -d "$PENDING" ]; then
        say "continuing an interrupted change"
    elif [ "$MIGRATE_TO" = oxkeeper ]; then
        waiting_for "the readiness report to pass (at most $GUARD_SECONDS s)"
        retry_login "$GUARD_SECONDS" is_ready || fail "$(cat "$folder/report")" "$HOST was not replaced."
        save_zookeeper || exit 1
    else
        refuse_way_back_to_3_4
    fi
    require_safe_stop
    begin_change
    reply changed true
    # ZooKeeper reports no problems to compare with.
    rm -f "$PENDING/problems"
    { "use_$MIGRATE_TO" && verify_login && verify_tree; } || give_up put_back
    keep_log_without_snapshot
    problems=$(recorded_health problem)
    [ ! -e "$PENDING/no-snapshot" ] || problems=$(grep -v damaged_files_kept <<< "$problems")
    [ -z "$problems" ] || say "warning: The server reports ${problems//$'\n'/, }. See oxkeeper status --ensemble."
    end_change
    say "done: runs $MIGRATE_TO"
}

describe() {
    if { [ -e /etc/oxkeeper-keys/.installed/host ] || [ -e "${CONFIG%/*}/.installed" ] || [ -e /etc/oxkeeper/.installed ]; } && ! $FORCE; then
        fail "A setup directory manages this member already. Keep using that one." \
            "If it is lost or outdated, add -e oxkeeper_force=true, and never apply the old one again." \
            "A new directory lacks the key of any CA that setup has generated, so it cannot renew those certificates."
    fi
    oxkeeper setup --describe "$CONFIG" --out "$folder/description" >&2 && reply description "$(cat "$folder/description/member.json")"
}

adopt() { sh "$FILES/install.sh" --adopt | sed -n 's/^origin: /origin=/p'; }

list_lacking() {
    decide lacking "$CONFIG" || exit 1
    systemctl is-enabled --quiet oxkeeper-backup.timer 2> /dev/null || reply lacks backups
}

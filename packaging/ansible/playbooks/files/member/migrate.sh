# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# migrate.sh: replaces the ZooKeeper of this host with Oxkeeper, or the other way round, as migration.md describes.

CONFIG=${CONFIG:-/etc/zookeeper/conf/zoo.cfg}
ZOOKEEPER_UNIT=${ZOOKEEPER_UNIT%.service}
DROP_IN=/etc/systemd/system/oxkeeper.service.d/zookeeper.conf
# A unit in /etc cannot be masked, so it is kept here meanwhile.
OWN_UNIT=/etc/systemd/system/$ZOOKEEPER_UNIT.service
SAVED_UNIT=$STATE/$ZOOKEEPER_UNIT.service
systemctl is-active --quiet oxkeeper || UNIT=$ZOOKEEPER_UNIT

readiness() { with_login oxkeeper check "$CONFIG" --against "$@"; }
is_ready() { readiness > "$folder/report" 2>&1; }

prepare() {
    local json
    if ! has oxkeeper || { [ -n "$PACKAGE" ] && [ "$UNIT" != oxkeeper ] && ! is_package_installed; }; then
        require_package
        $DRY_RUN || install_package || exit 1
        reply changed true
        say "$($DRY_RUN && echo would install || echo installed) $(package_version)"
    fi
    reply config "'$CONFIG'"
    json=$(readiness --json 2> /dev/null | tr -d '\n')
    reply report "${json:-null}"
}

report() {
    has oxkeeper || { say "The readiness report needs the package."; return 0; }
    is_ready || fail "$(cat "$folder/report")" "To add the indented lines to zoo.cfg, pass -e oxkeeper_add_lines=true."
    cat "$folder/report" >&2
}

# Sets `need` to nothing or replace.
find_need() {
    local target=oxkeeper
    [ "$MIGRATE_TO" = oxkeeper ] || target=$ZOOKEEPER_UNIT
    need=replace
    [ "$UNIT" != "$target" ] || [ -d "$PENDING" ] || ! is_running || need=nothing
    if [ "$UNIT" = oxkeeper ] && [[ $(unit_property oxkeeper ExecStart) != *" $CONFIG "* ]]; then
        fail "Oxkeeper does not use $CONFIG on $HOST. To go back after a finished migration, follow migration.md."
    fi
    [ "$need" = replace ] || return 0
    is_running || [ -d "$PENDING" ] ||
        fail "Neither oxkeeper nor $ZOOKEEPER_UNIT is running on $HOST. Start it, or set oxkeeper_zookeeper_unit."
    if [ "$MIGRATE_TO" = zookeeper ] && grep -qE '^[[:space:]]*(sessionSecret\.file|policy\.|access\.)' "$CONFIG"; then
        fail "ZooKeeper has no session secret, policies or deny lists. First remove them from $CONFIG, as migration.md describes."
    fi
}

plan() {
    local need
    find_need
    reply_plan "$need" "replace $UNIT with $MIGRATE_TO"
}

# Adapts the packaged drop-in to the owner of the data, and to the paths of this host. An existing one is kept.
install_drop_in() (
    local data
    [ ! -e $DROP_IN ] || return 0
    umask 022
    data=$(directories | head -n 1)/version-2
    mkdir -p "${DROP_IN%/*}" && {
        sed -e "s/^User=.*/User=$(stat -Lc %U "$data")/; s/^Group=.*/Group=$(stat -Lc %G "$data")/" \
            -e "/^ExecStart=./s# [^ ]*\$# $CONFIG#; /^\(Conflicts\|After\)=/s/\$/ $ZOOKEEPER_UNIT.service/" \
            /usr/share/oxkeeper/systemd/zookeeper.conf &&
            { directories && dirname "$CONFIG"; } | sed 's/.*/ReadWriteDirectories="-&"/'
    } > $DROP_IN.new && mv $DROP_IN.new $DROP_IN && systemctl daemon-reload
)

check_data() {
    local data logs
    { read -r data && read -r logs; } < <(directories)
    quietly oxkeeper fsck "$data" --data-log-dir "$logs" || { say "The data files of $HOST have a problem."; return 1; }
}

use_oxkeeper() {
    if [ ! -L "$OWN_UNIT" ]; then
        quietly systemctl stop "$ZOOKEEPER_UNIT" && quietly systemctl disable "$ZOOKEEPER_UNIT" || return 1
        [ ! -f "$OWN_UNIT" ] || mv "$OWN_UNIT" "$SAVED_UNIT" || return 1
        quietly systemctl mask "$ZOOKEEPER_UNIT" || return 1
    fi
    UNIT=oxkeeper
    { is_running || check_data; } && quietly systemctl enable oxkeeper && restart && verify
}

use_zookeeper() {
    UNIT=$ZOOKEEPER_UNIT
    quietly systemctl stop oxkeeper && quietly systemctl disable oxkeeper && quietly systemctl unmask "$UNIT" || return 1
    [ ! -e "$SAVED_UNIT" ] || { mv "$SAVED_UNIT" "$OWN_UNIT" && systemctl daemon-reload; } || return 1
    quietly systemctl enable "$UNIT" && restart && verify
}

put_back() {
    ! is_serving || may_stop || return 1
    if [ "$MIGRATE_TO" = oxkeeper ]; then use_zookeeper; else use_oxkeeper; fi
}

change() {
    local need
    find_need
    [ "$need" != nothing ] || return 0
    if [ "$MIGRATE_TO" = oxkeeper ]; then
        # With the drop-in, the report also takes the service's user, sandbox and memory limit into account.
        install_drop_in || exit 1
        [ -d "$PENDING" ] || retry_login "$GUARD_SECONDS" is_ready || fail "$(cat "$folder/report")" "$HOST was not replaced."
    fi
    require_safe_stop
    begin_change
    reply changed true
    # ZooKeeper reports no problems to compare with.
    rm -f "$PENDING/problems"
    "use_$MIGRATE_TO" || give_up put_back
    end_change
    say "done: $HOST runs $MIGRATE_TO"
}

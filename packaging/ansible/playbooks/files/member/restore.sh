# shellcheck shell=bash disable=SC2154,SC2153 # main.sh sets $folder, and restore.py the inputs
# restore.sh: this member's part of a restore. Every action can be repeated, wherever a power failure has cut it short.
#
# The record of a restore is in the file RESTORING, whose existence keeps the units from starting. Renaming it to
# LAST_RESTORE allows the start and rules out any further change of the data, in one atomic step.

CONFIG=${CONFIG:-$(unit_config)}
LAST_RESTORE=$STATE/last-restore
ARCHIVE=$STATE/archive/pinned.tar
TIMER=oxkeeper-backup.timer
BLOCKED_UNITS=("$TIMER" oxkeeper-backup.service oxkeeper.service)
MANUAL_STEPS='Follow "Restore an ensemble by hand" in recovery.md.'

read_record() { cat "$RESTORING" 2> /dev/null || cat "$LAST_RESTORE" 2> /dev/null; }
recorded() { read_record | sed -n "s/^$1=//p"; }

. "$folder/data.sh"
. "$folder/exchange.sh"

# record KEY=VALUE...
record() {
    { printf '%s\n' "$@"; [ ! -e "$RESTORING" ] || cat "$RESTORING"; } | awk -F= '!seen[$1]++' > "$RESTORING.new" &&
        flush "$RESTORING.new" && move "$RESTORING.new" "$RESTORING" || exit 1
    reply changed true
}

phase() {
    if [ -e "$RESTORING" ]; then recorded phase; else recorded phase | sed 's/exchanged/started/; t; s/.*/abandoned/'; fi
}

json_field() { sed -nE "s/.*\"$1\":\"([^\"]*)\".*/\\1/p" "$folder/report"; }
block_of() { echo "$SITE_UNITS/$1.d/unfinished-restore.conf"; }

refuse_unsuitable_member() {
    local count
    if has_zookeeper_process && [ -n "$CONFIG" ] || { [ -e "$SAVED" ] && ! is_running && ! systemctl is-enabled --quiet oxkeeper; }; then
        fail "This host uses ZooKeeper. Run the playbook migrate first."
    fi
    count=$(server_lines | wc -l) || exit 1
    { has oxkeeper && [ "$count" -gt 1 ]; } ||
        fail "oxkeeper.service is not configured as a member of an ensemble. On a new machine, install the package." \
            "On all members, first run: systemctl disable --now oxkeeper; systemctl stop $TIMER" \
            "Otherwise they may serve an empty tree. Then run the member's install.sh, but do not start it." \
            "A standalone server needs the manual steps in recovery.md."
    [ "$(unit_config)" -ef "$CONFIG" ] || fail "Oxkeeper uses $(unit_config), and not $CONFIG. Correct oxkeeper_config."
    read_settings > /dev/null || fail "$CONFIG cannot be read. See oxkeeper check."
    is_off has_second_site || fail "The playbook cannot restore an ensemble with two sites. $MANUAL_STEPS"
}

refuse_tampered_restore() {
    local epoch
    epoch=$(recorded epoch)
    [ -n "$epoch" ] || return 0
    [ "$(epoch_in "$snapshots")" -le "$epoch" ] ||
        fail "A server has run on this member during the restore, and may have new writes. See \"End a restore by hand\" in recovery.md."
    for_folders has_staging || $FORCE ||
        fail "The restored files are missing. Mount their disk. If it is lost, add -e oxkeeper_abandon=true -e oxkeeper_force=true."
}

inspect() {
    local id kept
    refuse_unsuitable_member
    find_folders
    [ ! -e "$RESTORING" ] || { refuse_tampered_restore; reply unfinished true; }
    id=$(member_id 2> /dev/null)
    [ -n "${id:-$LISTED_ID}" ] || fail "$data/myid is missing. Pass -i ensemble/inventory. Without an inventory, run" \
        "systemctl disable --now oxkeeper, so that the member cannot serve an empty tree, and then write its ID into that file."
    reply id "${id:-$LISTED_ID}"
    reply present_epoch "$(epoch_in "$snapshots")"
    reply archive "$ARCHIVE"
    reply phase "$(phase)"
    for_folders has_previous || reply lacks_previous true
    for kept in "$snapshots".before-restore-*; do
        [ ! -e "$kept" ] || reply replaced_by "${kept##*.before-restore-}"
    done
    read_record | grep -v ^phase= || true
}

plan() {
    find_folders
    for_folders require_movable
    is_running || [[ $(unit_property oxkeeper ActiveState) = *activating ]] || require_unused
    $FORCE || require_space
    [[ -d $snapshots && -d $logs ]] || say "warning: The data is missing. If a disk is only not mounted, mount it first."
    say "plan: replace the data in $(directories | uniq | paste -sd' ' -), and keep the present files"
}

clear_archive() { mkdir -p "${ARCHIVE%/*}" && rm -f "$ARCHIVE" && reply archive "$ARCHIVE"; }

pin() {
    waiting_for "the verification of the archive"
    flush "$ARCHIVE" "${ARCHIVE%/*}" "$STATE" "${STATE%/*}" &&
        oxkeeper restore --from "$ARCHIVE" --at "$ZXID" --data-dir /nonexistent --dry-run --json > "$folder/report" || exit 1
    [ "$(json_field zxid) $(json_field digest)" = "$ZXID $DIGEST" ] || fail "The backup changed while it was copied. Try again."
    say "verified its copy of the archive"
}

# Unlike a condition, an assertion makes `systemctl start` fail. A mask would not work for a unit in /etc.
block_units() (
    local unit file
    umask 022
    for unit in "${BLOCKED_UNITS[@]}"; do
        file=$(block_of "$unit")
        mkdir -p "${file%/*}" && printf '%s\n' '# Complete or abandon the restore with the playbook restore. See backup.md.' \
            '[Unit]' "AssertPathExists=!$RESTORING" > "$file.new" && flush "$file.new" && move "$file.new" "$file" || return 1
    done
    flush "$SITE_UNITS" && systemctl daemon-reload
)

running_units() {
    local unit
    for unit in oxkeeper.service $TIMER; do
        [[ $(unit_property "$unit" ActiveState) =~ ^(inactive|failed|deactivating)$ ]] || echo "$unit"
    done
}

stop() {
    find_folders
    block_units || exit 1
    if [ ! -e "$RESTORING" ]; then
        record phase=stopped "code=$CODE" "request=$REQUEST" "zxid=$ZXID" "used_epoch=$USED_EPOCH" \
            "running=$(running_units | paste -sd' ' -)" directories=unchecked "previous_id=$(member_id 2> /dev/null | grep . || echo none)"
    fi
    # Nothing would start the units that require this one again.
    quietly systemctl stop --job-mode=ignore-dependencies "${BLOCKED_UNITS[@]}" || exit 1
    # Until now, only the lack of myid may have kept the unit from starting with an empty tree.
    if [ "$(recorded directories)" = unchecked ]; then
        create_directories || exit 1
        record directories=present
    fi
    [[ -e $data/myid && -d $data_log ]] || fail "A data directory has disappeared during the restore. Mount its disk."
    require_unused
    # Files that a repair has set aside may have the highest epoch.
    reply highest_epoch "$({ epoch_in "$snapshots"*; recorded used_epoch; } | sort -n | tail -n 1)"
    reply epoch "$(recorded epoch)"
    say "stopped"
}

stage() {
    find_folders
    if [ "$(phase)" = stopped ]; then
        [ "$(epoch_in "$snapshots")" -lt "$EPOCH" ] || fail "This member has used epoch $EPOCH already. Abandon this restore."
        waiting_for "the restored data to be written"
        stage_folders --from "$ARCHIVE" --at "$(recorded zxid)" --epoch $((EPOCH - 1)) --json > "$folder/report" || exit 1
        json_field not_verified | sed 's/^/warning: The tree is not verified: /' >&2
        record phase=staged "epoch=$EPOCH" "digest=$(json_field digest)"
    fi
    reply digest "$(recorded digest)"
    say "prepared the data, with epoch $EPOCH"
}

exchange() {
    find_folders
    require_unused
    for_folders has_staging || fail "The restored files are missing."
    for_folders exchange_folder || exit 1
    [ "$(epoch_in "$snapshots")" = "$(recorded epoch)" ] || fail "$snapshots does not have the epoch of this restore."
    record phase=exchanged
    if [ -d "$snapshots.$PREVIOUS" ]; then say "restored; the previous data is in $snapshots.$PREVIOUS"; else say restored; fi
    [[ $logs = "$snapshots" || ! -d $logs.$PREVIOUS ]] || say "the previous logs are in $logs.$PREVIOUS"
}

put_back() {
    find_folders
    record phase=abandoning
    # The epoch is recorded once the staged files are complete. No folder is exchanged before that.
    [ -n "$(recorded epoch)" ] || return 0
    # A disk that is only unmounted may still hold the restored data.
    for_folders has_staging || record running= lost=true
    require_unused && for_folders put_folder_back
}

# Ends the restore on this member, and starts the units that it has stopped. The server's drop-in is removed last, and so
# shows whether anything remains to be done.
unblock_units() {
    local unit file
    [ ! -e "$RESTORING" ] || move "$RESTORING" "$LAST_RESTORE" || return 1
    [ -e "$(block_of oxkeeper.service)" ] || return 0
    reply changed true
    find_folders
    for_folders remove_staging && rm -f "$ARCHIVE" || return 1
    systemctl reset-failed "${BLOCKED_UNITS[@]}" 2> /dev/null
    for unit in $(recorded running); do systemctl start --no-block "$unit" || return 1; done
    for unit in "${BLOCKED_UNITS[@]}"; do
        file=$(block_of "$unit")
        rm -f "$file"
        rmdir "${file%/*}" 2> /dev/null
    done
    systemctl daemon-reload
}

start_as_before() {
    [ -e "$RESTORING" ] || [ -e "$(block_of oxkeeper.service)" ] || return 0
    find_folders
    # With the myid that this restore has written, members without data would form an empty ensemble.
    if [ "$(recorded previous_id)" = none ] && ! has_snapshot; then
        [ ! -e "$data/myid" ] || { rm "$data/myid" && flush "$data"; } || exit 1
        unblock_units && say "has neither data nor myid, as before, and cannot start"
        return
    fi
    unblock_units || exit 1
    if [ -n "$(recorded lost)" ]; then
        say "warning: This member stays stopped, because its files are missing. If their disk returns, it may hold the restored" \
            "data: run oxkeeper resolve --keep other --force before you start the member."
        return
    fi
    say "has its previous data, and $([[ $(recorded running) = *.service* ]] && echo is starting || echo is stopped as before)"
}

# A start may wait for the quorum, so only the next round waits for it.
start_restored() {
    if [ -e "$RESTORING" ] && [ "$(phase)" != exchanged ]; then fail "This member has not been restored. $MANUAL_STEPS"; fi
    is_running || reply changed true
    systemctl is-enabled --quiet oxkeeper || quietly systemctl enable oxkeeper || exit 1
    unblock_units && systemctl start --no-block oxkeeper || exit 1
    ! systemctl is-enabled --quiet $TIMER || systemctl start $TIMER
}

verify_restored() {
    timeout "$TIMEOUT" systemctl start oxkeeper 2> /dev/null
    verify_service
}

compare_tree() { verify_tree && say "done: in sync, with as many znodes as the others"; }

# shellcheck shell=bash
# claim.sh: keeps two runs from changing the ensemble at the same time.
#
# A run claims every member before it changes any, and each action holds a lock and checks the claim. The next run
# takes over the claim of a run that has ended, but it first waits for an action that is still in progress.

CLAIMS=/run/oxkeeper-ansible
# The hosts that have been members since the last run that retired any.
KNOWN_HOSTS=$STATE/known-hosts
# Exists from the stop of this member for a restore until it may start again.
RESTORING=$STATE/unfinished-restore

owner() { cat "$CLAIMS/owner" 2> /dev/null; }

lock() {
    # A reboot during the run removes the directory.
    mkdir -p "$CLAIMS"
    exec 9> "$CLAIMS/lock"
    # An action can wait for a restart, for its verification, and for both again after a failure.
    waiting_for "an earlier run to finish its change of this member"
    flock -w $((TIMEOUT * 5)) 9 || fail "An earlier run is still changing this member. Run the playbook again later."
    waiting_for ''
}

refuse_other_run() {
    local node pid
    read -r node pid <<< "$(owner)"
    if [ -z "$node" ] || [ "$node $pid" = "$RUN" ] || $TAKE_OVER; then return 0; fi
    # Only the control node can see whether its processes still exist.
    if [ "$node" = "${RUN% *}" ] && [[ " $LIVE_RUNS " != *" $pid "* ]]; then return 0; fi
    fail "Another run is changing this ensemble: process $pid on $node. Wait for it to finish." \
        "If it has been interrupted, add -e oxkeeper_take_over=true."
}

hold_claim() {
    $DRY_RUN && return
    lock
    [ "$(owner)" = "$RUN" ] || fail "Another run has taken over, or this host has rebooted. Run the playbook again."
}

refuse_unfinished_restore() {
    [ "$PROCEDURE" = restore ] || [ ! -e "$RESTORING" ] ||
        fail "A restore is unfinished. Run the playbook restore, which says how to continue or abandon it."
}

claim() {
    refuse_old_member
    refuse_unmanaged_server
    refuse_unfinished_restore
    mkdir -p "$CLAIMS" || exit 1
    if ! $DRY_RUN; then
        refuse_other_run
        lock
        refuse_other_run
        refuse_unfinished_restore
        [ -z "$(owner)" ] || rm -f "$CLAIMS/package-$(owner | cut -d' ' -f2)".*
        echo "$RUN" > "$CLAIMS/owner" && mkdir -p "$STATE" || exit 1
    fi
    survey
}

survey() {
    local hosts members lines
    members=$(read_members) || exit 1
    lines=$(values_in "$members" server)
    waiting_for "the server to report whether it serves"
    # A short election must not look like an ensemble that is down.
    [ "$PROCEDURE" = restore ] || ! has oxkeeper || ! is_running || retry 15 is_serving
    reply serving "$(is_serving && echo true || echo false)"
    reply has_package "$(has oxkeeper && echo true || echo false)"
    reply interrupted "$([ -d "$PENDING" ] && echo true || echo false)"
    ! is_true "$members" has_groups || reply has_groups true
    [ "$PROCEDURE" != apply ] || survey_trial
    reply session_timeout "$(setting longest_session_seconds || echo 0)"
    grep -a . <<< "$lines" | reply_list server
    hosts=$({ cat "$KNOWN_HOSTS" 2> /dev/null; sed 's/^[^=]*=//; s/:.*//' <<< "$lines"; } | sort -u | grep .)
    grep . <<< "$hosts" | reply_list known_host
    $DRY_RUN || [ "$PROCEDURE" != apply ] || echo "$hosts" > "$KNOWN_HOSTS"
}

release() {
    rm -f "$CLAIMS/package-${RUN#* }".*
    [ "$(owner)" != "$RUN" ] || rm "$CLAIMS/owner"
}

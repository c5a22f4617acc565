# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# upgrade.sh: installs PACKAGE and restarts this member, or only restarts it.

CONFIG=${CONFIG:-$(unit_config)}
# A copy of a later release's program, which judges the member while it has 0.7.0. It outlasts an interrupted downgrade.
LATER_PROGRAM=$STATE/later-program

runs_installed_binary() { [ "/proc/$(unit_property oxkeeper MainPID)/exe" -ef /usr/bin/oxkeeper ]; }

# Sets `need` to nothing, restart or install.
find_need() {
    [ -e "$CONFIG" ] || fail "$HOST has no configured oxkeeper.service. Use the playbook apply or migrate for it."
    is_running || systemctl is-enabled --quiet oxkeeper || CONFIG=$(unit_config) has_server_lines ||
        fail "oxkeeper.service on $HOST is not configured as a member. Use the playbook apply or migrate for it." \
            'If a manager starts its server, see "Under a cluster manager" in migration-details.md.'
    # Starting Oxkeeper would stop a ZooKeeper that runs in its place.
    is_running || systemctl is-enabled --quiet oxkeeper || fail "oxkeeper.service is disabled on $HOST. Enable it, or skip the host."
    [ -z "$PACKAGE" ] || require_package
    if [ -n "$PACKAGE" ] && ! is_package_installed; then
        need=install
    elif [ -z "$PACKAGE" ] || [ -d "$PENDING" ] || ! runs_installed_binary; then
        need=restart
    else
        need=nothing
    fi
}

describe_replacement() {
    local old new verb=replace
    old=$(installed_version | grep . || oxkeeper --version | head -n 1)
    new=$(package_version)
    [[ $old != [0-9]* ]] || [ "$(printf '%s\n' "$old" "$new" | sort -V | tail -n 1)" = "$new" ] || verb='downgrade: replace'
    echo "$verb $old with $new, and restart"
}

# Runs the check with the program in PACKAGE, because 0.7.0 does not have it. /run is often mounted with noexec.
check_learners_with_package() (
    local program
    program=$(mktemp "$STATE.XXXXXX") || return 2
    trap 'rm -f "$program"' EXIT
    extract_program > "$program" && chmod 700 "$program" && [ -s "$program" ] || return 2
    "$program" check "$CONFIG" --learners
)

# Releases after 0.7.0 serve only the learners that they can recognize.
refuse_unknown_learners() {
    if [ "$need" = install ]; then check_learners_with_package; else oxkeeper check "$CONFIG" --learners; fi > "$folder/learners" 2>&1
    case $? in
        0) grep -a '^not checked: ' "$folder/learners" | reply_list closing_warning ;;
        1) $FORCE || fail "$(cat "$folder/learners")" "No member was changed. To upgrade anyway, add -e oxkeeper_force=true." ;;
        *) warn_at_end "not checked: whether the new release admits all learners; run oxkeeper check --learners from its package" ;;
    esac
}

plan() {
    local need next
    find_need
    if [ "$need" = install ]; then next=$(package_version); else next=$(release_of oxkeeper); fi
    if [[ $next = 0.7.* ]]; then
        { [[ $(release_of oxkeeper) = 0.7.* ]] && { ! is_running || runs_0_7; }; } || reply goes_back true
    elif [ "$need" != nothing ] && runs_0_7; then
        refuse_unknown_learners
    fi
    if [ "$need" = install ]; then
        [[ $PACKAGE = *.deb ]] || has tar || fail "Install tar, which saves the previous package in case the new one fails."
        reply_plan install "$(describe_replacement)"
    else
        [ "$need" = nothing ] || accepts_configuration || fail "$HOST would not start again, so no member was restarted."
        reply_plan "$need" restart
    fi
}

accepts_configuration() {
    local report
    report=$(oxkeeper check "$CONFIG" 2>&1) && return
    say "$(grep -a '^error: ' <<< "$report" || tail -n 5 <<< "$report")" "oxkeeper check $CONFIG fails with the installed package."
    return 1
}

installed_program() { cat /usr/bin/oxkeeper; }
running_program() { with_running_program cat; }
packaged_program() { [ -n "$PACKAGE" ] && extract_program; }

# Points PROGRAM at a copy if the installed program cannot judge the member, or is about to be replaced by one that cannot.
select_program() {
    local source copy=$LATER_PROGRAM.new
    if can_decide && [[ $need != install || $(package_version) != 0.7.* ]]; then return 0; fi
    for source in installed_program running_program packaged_program; do
        "$source" > "$copy" 2> /dev/null && chmod 700 "$copy" && PROGRAM=$copy can_decide && mv "$copy" "$LATER_PROGRAM" && break
    done
    rm -f "$copy"
    if PROGRAM=$LATER_PROGRAM can_decide; then
        # shellcheck disable=SC2034 # settings.sh uses it
        PROGRAM=$LATER_PROGRAM
    elif is_alone_with_0_7 && [[ $need = install && $(package_version) != 0.7.* ]]; then
        warn_at_end "not checked: new problems, because the package's program could not be run first; run oxkeeper status --ensemble"
    fi
}

is_alone_with_0_7() { ! can_decide && [[ $(release_of oxkeeper) = 0.7.* ]]; }

# Without a later program, only the check before the next member's stop shows whether this one has caught up.
verify_0_7() {
    await_service || return 1
    waiting_for "the server to accept a client"
    accepts_client '' || { say "A client cannot authenticate at $HOST."; return 1; }
    warn_at_end "not checked: new problems and optional Kerberos, because the host has only 0.7.0; run oxkeeper status --ensemble"
}

verify_release() { if is_alone_with_0_7; then verify_0_7; else verify; fi; }

put_back() {
    local verification=verify_service
    restore_package || return 1
    ! is_alone_with_0_7 || verification=verify_0_7
    restart_as_before $verification
}

change() {
    local need
    find_need
    [ "$need" != nothing ] || return 0
    trap '[ -d "$PENDING" ] || rm -f "$LATER_PROGRAM"' EXIT
    select_program
    require_safe_stop
    if [ "$need" = install ]; then
        begin_change
        reply changed true
        save_package || { end_change; fail "The installed package could not be saved, so $HOST was not changed."; }
        # The installation can take long enough for another member to fail.
        { install_package && accepts_configuration && may_stop; } || give_up restore_package
    else
        accepts_configuration || fail "$HOST would not start again, so it was not restarted."
        begin_change
        reply changed true
    fi
    if ! restart || ! verify_release; then
        [ -n "$PACKAGE" ] || fail "$HOST does not work after its restart. The remaining members were not restarted."
        give_up put_back
    fi
    end_change
    say "done: $(oxkeeper --version | head -n 1)"
}

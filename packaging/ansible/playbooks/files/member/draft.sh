# shellcheck shell=bash disable=SC2154 # main.sh sets $folder, and kerberos.sh the variables of a login
# draft.sh: tests, before they are installed, whether this member's new files would lock clients out.

# The files that this host would have, under their full paths.
DRAFT_ROOT=$folder/draft
NO_DRAFT="the edited install.sh lacks --draft. Save your changes, and delete that file from the setup directory"

write_draft() {
    [ ! -d "$DRAFT_ROOT" ] || return 0
    # `setup` does not update an installer that the operator has edited.
    grep -qse --draft "$FILES/install.sh" || return 1
    installer --draft "$DRAFT_ROOT" > /dev/null || exit 1
}

# The unit of a new member does not name CONFIG yet, and a host need not have the unit.
draft_settings() {
    local -x SYSTEMD_UNIT_PATH=$DRAFT_ROOT$SITE_UNITS:$UNIT_DIRECTORIES
    read_settings --draft "$DRAFT_ROOT" --unit oxkeeper || read_settings --draft "$DRAFT_ROOT"
}

# Like find_login, for the new files, whose settings it puts into `new_settings`. Without a draft, only the keytab is taken from them.
find_new_login() {
    if write_draft; then
        new_settings=$(draft_settings) && find_login "$new_settings"
    else
        find_login "$(read_settings)" && keytab=$FILES/zookeeper.keytab
    fi
}

has_same_contents() { [ "$(sha256sum < "$1")" = "$(sha256sum < "$2")" ]; } 2> /dev/null

# keytabs_show NAME PRINCIPAL: compares the installed keytab with the new one.
keytabs_show() { is_true "$(decide keytabs "${old_keytab:-/dev/null}" "$keytab" --principal "$2")" "$1"; }

refuse_lockout() {
    $ALLOW_LOCKOUT || fail "$@" "$HOST was not changed. $LOCKOUT_HINT"
    say "warning: Accepted by oxkeeper_allow_lockout:" "$@"
}

# Tests the new keytab, principal and krb5.conf at the KDC. The member is not asked, because after a rotation it rejects every
# new ticket until it has this keytab. Sets `keytab_change` to none, rotation, replacement or principal.
test_keytab() {
    local keytab='' principal='' krb5_conf='' realm_flags='' new_settings=''
    keytab_change=none
    grep -q '^would change' "$folder/installed" || return 0
    find_login "$(read_settings)"
    local old_keytab=$keytab old_principal=$principal old_krb5_conf=$krb5_conf old_realm_flags=$realm_flags
    find_new_login || return 0
    # Only an intact keytab completes a name.
    [[ $principal != "$old_principal"[/@]* ]] || old_principal=$principal
    test_other_logins
    has_same_contents "$old_keytab" "$keytab" || keytab_change=replacement
    [ "$keytab_change" != none ] || [ "$principal" != "$old_principal" ] || changes_realm_settings || return 0
    refuse_wrong_key
    if [ -n "$old_keytab" ]; then compare_logins; fi
    [ "$key_state" = valid ] || report_unchecked "$key_problem"
}

refuse_wrong_key() {
    try_key
    [ "$key_state" != wrong ] || fail "$(key_errors | sed "s|$DRAFT_ROOT||g")" \
        "The keytab in hosts/$HOST does not work, so it was not installed. Replace it with a current one, or correct the principal."
}

# Tests the new keytabs with which the member or the commands log in.
test_other_logins() {
    local keytab principal
    while IFS= read -r keytab <&3 && IFS= read -r principal <&4; do
        refuse_wrong_key
    done 3< <(values_in "$new_settings" changed.keytab) 4< <(values_in "$new_settings" changed.principal)
}

changes_realm_settings() { [ "$realm_flags" != "$old_realm_flags" ] || ! has_same_contents "$old_krb5_conf" "$krb5_conf"; }

compare_logins() {
    if [ "$principal" != "$old_principal" ]; then
        [ "$keytab_change" = none ] || keytab_change=principal
        ! is_serving || keeps_old_principal ||
            refuse_lockout "The server would be $principal, and would reject the clients that request tickets for $old_principal."
    elif [ "$keytab_change" = replacement ] && { [ "$key_state" = valid ] || keytabs_show has_newer_key "$principal"; }; then
        keytab_change=rotation
        rotated_keytab=$keytab
    fi
    if [ "$key_state" = untested ] && changes_realm_settings && works_with_old_realm_settings; then
        refuse_lockout "The key works with the present krb5.conf and realm settings, but with the new ones $key_problem."
    fi
}

# A server accepts the tickets for every principal of its service that is in its keytab.
keeps_old_principal() {
    [ "${principal%%[/@]*}" = "${old_principal%%[/@]*}" ] && keytabs_show has_principal "$old_principal"
}

works_with_old_realm_settings() {
    local krb5_conf=$old_krb5_conf realm_flags=$old_realm_flags key_state key_problem
    try_key
    [ "$key_state" = valid ]
}

# After a rotation, the previous keytab may lack the KDC's key, so no rollback may bring it back.
discard_previous_keytab() {
    local file
    has_same_contents "$rotated_keytab" "${rotated_keytab#"$DRAFT_ROOT"}" || return 0
    for file in "$FILES"/*; do
        ! has_same_contents "$file" "$rotated_keytab" || rm -f "$PENDING/files/${file##*/}"{,.record,.origin}
    done
    touch "$folder/keytab-kept"
}

# Refuses a mapping with which clients would lose the ids that the ACLs, the policies or superUser name. Only a restart
# applies another mapping.
test_ids() {
    local report status unchecked="It was not checked whether clients keep their ids"
    installer_needs_restart && has_server_lines || return 0
    if ! write_draft; then
        [ "$(setting has_sasl_ids)" != true ] || warn_at_end "$unchecked, because $NO_DRAFT."
        return 0
    fi
    waiting_for "the comparison of the clients' ids"
    report=$(oxkeeper check "$CONFIG" --ids-after "$DRAFT_ROOT" 2>&1)
    status=$?
    grep -a '^not checked: ' <<< "$report" | reply_list closing_warning
    case $status in
        0) ;;
        1) refuse_lockout "$(sed '/^not checked: /d; s/^DIFFERS //' <<< "$report")" ;;
        *) warn_at_end "$unchecked: ${report//$'\n'/ }" ;;
    esac
}

# Passes on the changed settings, and what they would do to the connected clients. A new member has neither.
compare_with_clients() {
    local pid options=(--json) unchecked="It was not checked which settings change, and whether the connected clients can stay"
    grep -q '^would change' "$folder/installed" && has_server_lines || return 0
    if ! write_draft; then
        warn_at_end "$unchecked, because $NO_DRAFT."
        return 0
    fi
    waiting_for "the comparison with the connected clients"
    pid=$(unit_property oxkeeper MainPID)
    ! ${MAY_TRY:-false} || options+=(--before-trial)
    oxkeeper check "$CONFIG" --changes-to "$DRAFT_ROOT" --pid "${pid:-0}" "${options[@]}" > "$folder/comparison" 2> "$folder/output"
    case $? in
        0 | 1) reply comparison "$(base64 -w 0 "$folder/comparison")" ;;
        *) warn_at_end "$unchecked: $(sed "s|$DRAFT_ROOT||g" "$folder/output" | paste -sd' ' -)" ;;
    esac
}

# The client ports matter for the verification while a member has to find the others without a port in their server lines.
reply_ports() {
    [[ $SERVERS = *' '* && $SERVERS != *';'* ]] && is_serving || return 0
    reply ports "$(setting ports)"
    installer_needs_restart && write_draft || return 0
    reply new_ports "$(values_in "$(draft_settings)" ports)"
}

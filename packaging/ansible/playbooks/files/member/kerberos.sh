# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# kerberos.sh: tests whether this member accepts Kerberos clients, also where it does not require Kerberos.
#
# The member's own principal stands in for the applications. Its key is first tried at the KDC alone, so that a missing
# ticket is never taken for a refusal by the member. `find_login` sets the variables that the other functions use.

# The principals whose keys the KDC has rejected during this run, on any member, one per line.
REJECTED_PRINCIPALS=${REJECTED_PRINCIPALS:-}
# These outlast a run. Each holds the checksum of a keytab: one that the KDC has rejected, and one whose tickets this member is
# known to reject.
REJECTED_KEYTAB=$STATE/rejected-keytab
REFUSED_TICKETS=$STATE/refused-tickets
ALLOW_LOCKOUT=${ALLOW_LOCKOUT:-false}
LOCKOUT_HINT='If that is intended, add -e oxkeeper_allow_lockout=true.'

# warn_at_end TEXT: the playbook prints the text in its last lines.
warn_at_end() { reply closing_warning "$1"; }
report_unchecked() { warn_at_end "Kerberos was not checked, because $1. Try a client's login."; }

# find_login SETTINGS: sets `keytab`, `principal`, `krb5_conf` and `realm_flags`, or fails if the settings offer no Kerberos.
find_login() {
    keytab=$(values_in "$1" server.keytab) || return 1
    principal=$(values_in "$1" server.principal)
    krb5_conf=$(values_in "$1" krb5_conf)
    realm_flags=$(values_in "$1" realm_flag || true)
}

is_rejected() { grep -qxF "$principal" <<< "$REJECTED_PRINCIPALS"; }

note_rejection() {
    REJECTED_PRINCIPALS+=$'\n'$principal
    reply rejected_principal "$principal"
}

# Sets `key_state` to valid, wrong or untested, and `key_problem` to the doctor's reason. Only a valid key yields a ticket.
try_key() {
    local verdict
    key_state=untested
    key_problem="the KDC has rejected the key of $principal"
    ! is_rejected || return 0
    [ -e "$keytab" ] || { key_problem="$keytab was not found"; return 0; }
    waiting_for "the KDC to test the key of $principal"
    # shellcheck disable=SC2086 # the flags have no spaces
    verdict=$(KRB5_CONFIG=$krb5_conf timeout 120 "$PROGRAM" decide key "$keytab" --principal "$principal" $realm_flags 2> /dev/null)
    key_state=$(values_in "$verdict" state || echo untested)
    key_problem=$(values_in "$verdict" reason)
    key_problem="no ticket could be obtained${key_problem:+ ($key_problem)}"
    values_in "$verdict" error > "$folder/key-errors"
    ! is_true "$verdict" is_rejected || note_rejection
}

key_errors() { cat "$folder/key-errors"; }

log_in() {
    waiting_for "the server to accept a Kerberos login"
    # shellcheck disable=SC2086 # the flags have no spaces
    KRB5_CONFIG=$krb5_conf timeout 60 oxkeeper shell -waitforconnection --config "$CONFIG" $realm_flags \
        --server "$(recorded_health address)" --keytab "$keytab" --principal "$principal" --server-principal "$principal" sync / \
        > "$folder/session" 2>&1
    grep -qx 'Sync is OK' "$folder/session"
}

# Sets `login` to accepted, refused, or the state of a key that yields no ticket. A refusal counts only if it is repeated, and
# if the KDC still answers afterwards.
try_login() {
    local attempts=0 is_remembered=false
    # Several runs could lock the account too. The KDC may only have lagged, so the key gets another attempt after a day.
    if names_keytab "$REJECTED_KEYTAB" && [ -n "$(find "$REJECTED_KEYTAB" -mtime -1)" ]; then
        is_remembered=true
        note_rejection
    fi
    while try_key && [ "$key_state" = valid ]; do
        [ $((attempts += 1)) -le 2 ] || { login=refused; return 0; }
        [ $attempts = 1 ] || sleep 3
        ! log_in || { login=accepted; rm -f "$REFUSED_TICKETS"; return 0; }
        # Another KDC than the doctor's may have answered.
        ! grep -qaE "$KDC_REFUSALS" "$folder/session" || note_rejection
    done
    $is_remembered || ! is_rejected || keytab_checksum > "$REJECTED_KEYTAB"
    login=$key_state
}

keytab_checksum() { sha256sum 2> /dev/null < "$keytab"; }
names_keytab() { [ -e "$1" ] && [ "$(keytab_checksum)" = "$(cat "$1")" ]; } # names_keytab FILE

# Records the keytab before a change, and whether the member refuses its tickets already.
record_login() {
    local settings keytab principal krb5_conf realm_flags login
    settings=$(read_settings) && find_login "$settings" || return 0
    keytab_checksum > "$PENDING/keytab"
    if changes_keytab || is_true "$settings" commands_use_kerberos || ! recorded_health address > /dev/null; then return 0; fi
    try_login
    [ "$login" != refused ] || keytab_checksum > "$REFUSED_TICKETS"
}

has_same_keytab() { [ ! -e "$PENDING/keytab" ] || names_keytab "$PENDING/keytab"; }

verify_login() {
    local settings keytab principal krb5_conf realm_flags login
    settings=$(read_settings) || { say "$CONFIG cannot be read, so Kerberos cannot be tested. See oxkeeper check."; return 1; }
    if ! find_login "$settings"; then
        [ ! -e "$PENDING/keytab" ] || excuses_end_of_kerberos "$settings"
        return
    fi
    ! is_true "$settings" commands_use_kerberos || return 0
    try_login
    if [ "$login" = refused ]; then
        excuses_refusal
    elif [ "$login" = wrong ] && ! has_same_keytab; then
        say "$(key_errors)" "The new keytab of $HOST does not work. Replace it with a current one."
        return 1
    elif [ "$login" != accepted ]; then
        report_unchecked "$key_problem"
    fi
}

# excuses_end_of_kerberos SETTINGS: undoing stage 1 of securing.md also removes the provider and the JAAS file. A typo in a
# flag or in a section's name leaves one of them.
excuses_end_of_kerberos() {
    if ! $ALLOW_LOCKOUT && is_true "$1" has_sasl_settings; then
        say "$HOST no longer offers Kerberos, although it has settings for SASL. Check the JAAS file, and the setting that names it." \
            "$LOCKOUT_HINT"
        return 1
    fi
    warn_at_end "The server no longer offers Kerberos to its clients."
}

excuses_refusal() {
    if names_keytab "$REFUSED_TICKETS"; then
        report_unchecked "the server rejects its own principal, as it did before"
    elif $ALLOW_LOCKOUT; then
        keytab_checksum > "$REFUSED_TICKETS"
        report_unchecked "the server rejects its own principal, which oxkeeper_allow_lockout accepts"
    else
        tail -n 1 "$folder/session" >&2
        journalctl --no-pager -o cat -n 50 -u "$UNIT" | grep -aE '\b(KRB|NAME|SASL|ACCESS)_[A-Z]' | tail -n 1 >&2
        say "$HOST rejects a valid Kerberos ticket of $principal. $LOCKOUT_HINT"
        return 1
    fi
}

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
WRONG_KEY='DOC_KEYTAB_STALE|KRB_KEYTAB|KRB_NO_KEY|KRB_WRONG_KEY'
ALLOW_LOCKOUT=${ALLOW_LOCKOUT:-false}
LOCKOUT_HINT='If that is intended, add -e oxkeeper_allow_lockout=true.'

# warn_at_end TEXT: the playbook prints the text in its last lines.
warn_at_end() { reply closing_warning "$1"; }
report_unchecked() { warn_at_end "Kerberos was not checked, because $1. Try a client's login."; }

# principals_in KEYTAB: klist may not be installed. Asked for a name that the file lacks, the doctor contacts no KDC.
principals_in() {
    { oxkeeper doctor keytab "$1" --principal none@INVALID 2>&1 || true; } | sed -n '/; it contains /{s/.*; it contains //; s/, /\n/g; p}'
}

# full_principal KEYTAB NAME: the configured name may lack the realm or the host, or differ in case.
full_principal() {
    principals_in "$1" | awk -v name="$2" -v host="${HOST%%.*}" '
        function begins(start) { return index(tolower($0) "@", tolower(start)) == 1 }
        { rank = 4 * ($0 == name) + 3 * begins(name "@") + begins(name "/") + begins(name "/" host) }
        rank > best { best = rank; found = $0 }
        END { print best ? found : name }'
}

server_environment() { tr '\0' '\n' 2> /dev/null < "/proc/$(unit_property oxkeeper MainPID)/environ"; }

# find_login SETTINGS [LOCATE]: sets `keytab`, `principal`, `krb5_conf` and `realm_flags`, or fails if the settings offer no
# Kerberos. LOCATE is a command that prints where a configured file is at present.
find_login() {
    local section key value locate=${2:-echo}
    section=jaas.$(value_in "$1" sasl.serverconfig | grep . || echo Server)
    keytab=$(value_in "$1" "$section.keytab")
    principal=$(value_in "$1" "$section.principal")
    if [ -z "$keytab" ]; then
        keytab=$(value_in "$1" kerberos.keytab | grep -a .) || return 1
        principal=$(value_in "$1" kerberos.principal)
    fi
    keytab=$($locate "$keytab")
    principal=$(full_principal "$keytab" "${principal:-zookeeper}")
    krb5_conf=$(value_in "$1" java.security.krb5.conf | grep -a . || value_in "$(server_environment)" KRB5_CONFIG)
    krb5_conf=$($locate "${krb5_conf:-/etc/krb5.conf}")
    realm_flags=
    for key in java.security.krb5.{realm,kdc}; do
        value=$(value_in "$1" "$key" | grep .) && realm_flags+=" -D$key=${value// /:}"
    done
    return 0
}

is_rejected() { grep -qxF "$principal" <<< "$REJECTED_PRINCIPALS"; }

note_rejection() {
    REJECTED_PRINCIPALS+=$'\n'$principal
    reply rejected_principal "$principal"
}

# Sets `key_state` to valid, wrong or untested, and `key_problem` to the doctor's reason. Only a valid key yields a ticket.
try_key() {
    local report=$folder/doctor
    key_state=untested
    key_problem="the KDC has rejected the key of $principal"
    ! is_rejected || return 0
    [ -e "$keytab" ] || { key_problem="$keytab was not found"; return 0; }
    waiting_for "the KDC to test the key of $principal"
    # shellcheck disable=SC2086 # the flags have no spaces
    KRB5_CONFIG=$krb5_conf timeout 120 oxkeeper doctor keytab "$keytab" --principal "$principal" $realm_flags > "$report" 2>&1
    key_problem=$(sed -nE '/ DOC_FILE_OPEN /d; /^(error|warning) /{s/^[a-z]+ +[A-Z0-9_]+ +//p; q}' "$report")
    key_problem="no ticket could be obtained${key_problem:+ ($key_problem)}"
    # The doctor also warns if only one of several KDCs rejects the key.
    if grep -qE "^(error|warning) +($WRONG_KEY) " "$report"; then
        ! key_errors > /dev/null || key_state=wrong
        note_rejection
    elif grep -q "matches the KDC's key" "$report" && { [[ $principal != */* ]] || grep -q 'the keytab decrypts' "$report"; }; then
        key_state=valid
    fi
}

key_errors() { grep -E "^error +($WRONG_KEY) " "$folder/doctor"; }

log_in() {
    waiting_for "the server to accept a Kerberos login"
    # shellcheck disable=SC2086 # the flags have no spaces
    KRB5_CONFIG=$krb5_conf timeout 60 oxkeeper shell -waitforconnection --config "$CONFIG" $realm_flags \
        --server "$(own_address < "$folder/status")" --keytab "$keytab" --principal "$principal" --server-principal "$principal" sync / \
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
    while try_key && [ $key_state = valid ]; do
        [ $((attempts += 1)) -le 2 ] || { login=refused; return 0; }
        [ $attempts = 1 ] || sleep 3
        ! log_in || { login=accepted; rm -f "$REFUSED_TICKETS"; return 0; }
        # Another KDC than the doctor's may have answered.
        ! grep -qaE "$KDC_REFUSALS" "$folder/session" || note_rejection
    done
    $is_remembered || ! is_rejected || keytab_checksum > "$REJECTED_KEYTAB"
    login=$key_state
}

# commands_use_kerberos SETTINGS: succeeds if `status` and `shell` log in with Kerberos by themselves. They do if SASL is
# required, unless the section Client has a password.
commands_use_kerberos() {
    [[ $1 != *jaas.Client.module=DIGEST* ]] || return 1
    grep -qix sessionRequireClientSASLAuth=true <<< "$1" ||
        { grep -qix 'enforce\.auth\.enabled=true' <<< "$1" && grep -qw sasl <<< "$(value_in "$1" enforce.auth.schemes)"; }
}

keytab_checksum() { sha256sum 2> /dev/null < "$keytab"; }
names_keytab() { [ -e "$1" ] && [ "$(keytab_checksum)" = "$(cat "$1")" ]; } # names_keytab FILE

# Records the keytab before a change, and whether the member refuses its tickets already.
record_login() {
    local settings keytab principal krb5_conf realm_flags login
    settings=$(read_settings) && find_login "$settings" || return 0
    keytab_checksum > "$PENDING/keytab"
    if changes_keytab || commands_use_kerberos "$settings" || [ ! -s "$folder/status" ]; then return 0; fi
    try_login
    [ "$login" != refused ] || keytab_checksum > "$REFUSED_TICKETS"
}

has_same_keytab() { [ ! -e "$PENDING/keytab" ] || names_keytab "$PENDING/keytab"; }

verify_login() {
    local settings keytab principal krb5_conf realm_flags login
    settings=$(read_settings) || { say "oxkeeper check cannot read $CONFIG, so Kerberos cannot be tested."; return 1; }
    if ! find_login "$settings"; then
        [ ! -e "$PENDING/keytab" ] || excuses_end_of_kerberos "$settings"
        return
    fi
    ! commands_use_kerberos "$settings" || return 0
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
    if ! $ALLOW_LOCKOUT && grep -qaE '^(authProvider\..*SASLAuthenticationProvider|java\.security\.auth\.login\.config=.)' <<< "$1"; then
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

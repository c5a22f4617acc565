# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# service.sh: the state of this member's server, whether it is safe to stop, and whether it works.

. "${BASH_SOURCE[0]%/*}/settings.sh"
. "${BASH_SOURCE[0]%/*}/kerberos.sh"

# How long to wait for the other members, which may still be settling after the previous change.
GUARD_SECONDS=$((TIMEOUT < 60 ? TIMEOUT : 60))
UNIT=oxkeeper
# Exists from the start of a change until it has been verified or undone, and holds what is needed to undo it.
PENDING=$STATE/pending

# Holds the KDC's refusal, once it has rejected the installed keytab.
REJECTED_LOGIN=$folder/rejected-login
# libkrb5's codes, which no locale changes, for an unknown, locked or expired account and for a wrong key.
KDC_REFUSALS='\(-17653283(83|78|66|61|60|53)\)'

# with_login COMMAND...: runs a command that may log in with the member's keytab. A few rejected logins lock the account,
# which all members may share, so none follows the first.
with_login() {
    local status
    [ ! -s "$REJECTED_LOGIN" ] || { cat "$REJECTED_LOGIN" >&2; return 1; }
    "$@" > "$folder/login.out" 2> "$folder/login.err"
    status=$?
    # A problem that a server reports about its own login has its kind in parentheses.
    grep -ahE "$KDC_REFUSALS" "$folder"/login.{out,err} | grep -avE '\([a-z0-9_]+\);' > "$REJECTED_LOGIN"
    cat "$folder/login.out"
    cat "$folder/login.err" >&2
    return $status
}

# retry_login SECONDS COMMAND...: like `retry`, but gives up as soon as the KDC has rejected a login.
retry_login() { retry "$1" succeeds_or_is_rejected "${@:2}" && [ ! -s "$REJECTED_LOGIN" ]; }
succeeds_or_is_rejected() { "$@" || [ -s "$REJECTED_LOGIN" ]; }

# waiting_for TEXT: the playbook prints the latest text while an action takes long.
waiting_for() { printf '%s\n' "$1" > "$folder/waiting-${RUN:+${RUN#* }}"; }

# retry SECONDS COMMAND...
retry() {
    local deadline=$((SECONDS + $1))
    until "${@:2}"; do
        [ $SECONDS -lt $deadline ] || return 1
        sleep 1
    done
}

unit_property() { systemctl show -p "$2" "$1" | cut -d= -f2-; } # unit_property UNIT NAME
is_running() { systemctl is-active --quiet "$UNIT"; }
mode() { oxkeeper status --config "$CONFIG" 2> /dev/null | sed -n 's/^Mode: //p'; }
is_serving() { [[ $(mode) =~ ^(leader|follower|observer)$ ]]; }
directories() { oxkeeper check --directories "$CONFIG"; }
member_id() { head -n 1 "$(directories | head -n 1)/myid" | tr -dc 0-9; }

unit_config() { unit_property oxkeeper ExecStart | sed -n 's/.*argv\[\]=[^;]* \(\/[^;]*\) ;.*/\1/p'; }

# Succeeds while the installed keytab is about to be replaced, which only apply.sh does.
changes_keytab() { false; }

# A keytab that is being replaced may be outdated, and a member's own state can be read without a login.
read_health() {
    local options=("$CONFIG" "$@")
    ! changes_keytab || options+=(--anonymous)
    with_login decide health "${options[@]}" 2> /dev/null
}

health() { values_in "$(read_health)" "$1"; }

# The file has the member's health from before a change, and then that from its verification.
recorded_health() { values_in "$(< "$folder/status")" "$1"; }

has_rejected_file() { [ "$(health has_rejected_file)" = true ]; }

# Unlike read_health, this never logs in.
outdated_credentials() { values_in "$(decide credentials "$CONFIG" 2> /dev/null)" outdated; }

# systemd copies a credential only at a start, so no reload can make such a member safe to stop.
advise_manual_restart() {
    grep -q '^ *LoadCredential' <<< "$(systemctl cat "$UNIT" 2> /dev/null)" || return 0
    say "If the keytab or key of $HOST is a systemd credential, renew its source, and run this there: systemctl restart $UNIT" \
        "Wait until that member serves before you restart another, and then run the playbook again."
}

ask_safe_to_stop() { with_login oxkeeper status --safe-to-stop "$(member_id)" --config "$CONFIG" "$@" > "$folder/verdict" 2>&1; }

# The check needs a session, which this member cannot provide if a change has made it reject logins.
is_safe_to_stop() {
    local others
    ask_safe_to_stop && return
    others=$(values_in "$(with_login decide health "$CONFIG" --session 2> /dev/null)" witness | shuf | paste -sd, -)
    [ -n "$others" ] && ask_safe_to_stop --server "$others"
}

# may_stop: a server that does not run is not part of the quorum. The verdict goes to the operator if it is negative.
may_stop() {
    local guard=is_safe_to_stop
    ! ${ALLOW_OUTAGE:-false} || guard=can_rejoin
    waiting_for "the other members, until it is safe to stop this one (at most $GUARD_SECONDS s)"
    ! is_running || retry_login $GUARD_SECONDS $guard || { cat "$folder/verdict" >&2; return 1; }
}

require_safe_stop() {
    may_stop && return
    if [ -s "$REJECTED_LOGIN" ] || outdated_credentials > /dev/null; then advise_manual_restart; fi
    [ ! -s "$REJECTED_LOGIN" ] || fail "The KDC rejects the login of $HOST, so it was not changed. Give it a current keytab first."
    fail "It is not safe to stop $HOST, so it was not changed. Repair the problems above first."
}

# authenticate [ADDRESS]: `sync` needs no permission, and its reply comes through the leader. As in
# zkCli.sh, its failure does not change the exit status. Only -waitforconnection prints why a login has failed.
authenticate() {
    with_login timeout 60 oxkeeper shell -waitforconnection --config "$CONFIG" ${1:+--server "$1"} sync / > "$folder/session" 2>&1
    grep -qx 'Sync is OK' "$folder/session" || { grep -vE '^(WATCHER::|$)' "$folder/session" >&2; return 1; }
}

# A server that requires DIGEST-MD5 need not have a section Client, and no playbook picks one of its users.
is_refused_without_password() {
    grep -qx 'Sync has failed. rc=-124' "$folder/session" && [ "$(setting commands_lack_password)" = true ]
}

accepts_client() { # accepts_client ADDRESS
    authenticate "$1" 2> /dev/null && return
    if is_refused_without_password; then
        say "not checked: a client's authentication, because the JAAS file has no section Client"
    else
        sleep 3 && authenticate "$1"
    fi
}

# Begins a change. Problems that the member already has do not count against the change.
begin_change() {
    if [ -d "$PENDING" ]; then
        ! is_serving || touch "$PENDING/was-running"
        return 0
    fi
    mkdir "$PENDING" || exit 1
    ! is_running || touch "$PENDING/was-running"
    { ! is_serving || read_health; } > "$folder/status"
    ! recorded_health address > /dev/null || recorded_health problem > "$PENDING/problems"
    record_login
}

end_change() { rm -rf "$PENDING"; }

# Old versions of systemd log every directive that they do not know, and `status` first tries TLS under the name localhost.
show_log() { journalctl --no-pager -o cat -n 200 -u "$UNIT" | grep -avE 'Unknown lvalue|peer=127.0.0.1:.*TLS_HANDSHAKE' | tail -n 15 >&2; }

has_stopped_or_serves() { ! is_running || is_serving; }

is_in_sync() {
    local problems
    read_health --known "$(cat "$PENDING/problems" 2> /dev/null)" > "$folder/status"
    [ "$(recorded_health has_joined)" = true ] || return 1
    [ -e "$PENDING/problems" ] && problems=$(recorded_health new_problem) || return 0
    waiting_for "the end of a new problem: ${problems//$'\n'/, } (at most $TIMEOUT s)"
    return 1
}

await_service() {
    waiting_for "the server to join the ensemble (at most $TIMEOUT s)"
    retry "$TIMEOUT" has_stopped_or_serves
    if ! is_running || ! is_serving; then
        say "$HOST is not serving. The end of its log:"
        show_log
        return 1
    fi
}

# Succeeds if the member is in sync, has no new problem, and accepts a client.
verify_service() {
    await_service || return 1
    waiting_for "the server to get in sync (at most $TIMEOUT s)"
    if ! retry_login "$TIMEOUT" is_in_sync; then
        say "$HOST is not in sync, or has a new problem:"
        with_login oxkeeper status --ensemble --config "$CONFIG" >&2
        return 1
    fi
    waiting_for "the server to accept a client"
    accepts_client "$(recorded_health address)" || { say "A client cannot authenticate at $HOST."; return 1; }
}

verify() { verify_service && verify_login; }

# The unit has no time limit for its start.
restart() {
    waiting_for "the server to restart (at most $TIMEOUT s)"
    quietly timeout "$TIMEOUT" systemctl restart "$UNIT" && return
    show_log
    return 1
}

reload() {
    local begun=$SECONDS
    waiting_for "the server to reload its files"
    if ! systemctl reload oxkeeper 2> "$folder/output"; then
        # systemctl does not print the reason, which reaches the journal a moment later.
        sleep 1
        journalctl --no-pager -o cat -n 8 --since "-$((SECONDS - begun + 1))s" -u oxkeeper | grep . >&2 || cat "$folder/output" >&2
        return 1
    fi
}

# restart_as_before VERIFICATION: makes the server use files or a package that have been put back.
restart_as_before() {
    if [ ! -e "$PENDING/was-running" ]; then
        systemctl stop oxkeeper
    elif is_serving && ! may_stop; then
        return 1
    else
        restart && "$1"
    fi
}

# give_up COMMAND...: puts the member back with the command, and fails.
give_up() {
    "$@" || fail "The change failed, and $HOST could not be put back. Repair it, and run the playbook again."
    end_change
    [ ! -e "$folder/keytab-kept" ] || say "The new keytab was kept, because the previous one may be outdated."
    fail "The change failed, so $HOST was put back. The remaining members were not changed."
}

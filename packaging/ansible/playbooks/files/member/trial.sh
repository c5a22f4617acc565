# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# trial.sh: keeps this member's baseline and previous files until all members have shown that the clients still work.

# Exists from the baseline until the trial has passed, or until this member has been rolled back.
TRIAL=$STATE/trial

trial() { # trial STEP OPTION...
    local pid
    pid=$(unit_property oxkeeper MainPID)
    oxkeeper trial "$1" "$CONFIG" --baseline "$TRIAL/baseline" --pid "${pid:-0}" "${@:2}"
}

has_baseline() { [ -e "$TRIAL/baseline/baseline.json" ]; }

survey_trial() {
    has_baseline || return 0
    reply has_baseline true
    [ ! -e "$TRIAL/harm" ] || reply harm "$(base64 -w 0 "$TRIAL/harm")"
    if [ -d "$TRIAL/files" ] || [ -d "$PENDING/files" ]; then reply is_on_trial true; fi
}

# A baseline stays for as long as any member has the change, because a new one would contain the harm.
begin_trial() {
    $IS_RESUMED || end_trial
    has_server_lines || return 0
    if ! trial begin --json > "$folder/counts" 2> "$folder/output"; then
        warn_at_end "not checked: whether the clients of this member still work: $(paste -sd' ' "$folder/output")"
        # Without a baseline, a rollback leaves the change on this member. That is right only if its present files have errors.
        trial begin --json --without-counts > "$folder/counts" 2> /dev/null || return 0
    fi
    reply counts "$(< "$folder/counts")"
}

share_counts() { cp "$FILES"/*.json "$TRIAL/baseline/members" && sync; }

# Takes over the files that a change has replaced. Those of an earlier run are older, and stay.
keep_for_trial() {
    local file suffix
    has_baseline && [ -e "$PENDING/was-installed" ] && [ -d "$PENDING/files" ] || return 0
    mkdir -p "$TRIAL/files" || exit 1
    for file in "$PENDING"/files/*; do
        [[ -f $file && $file != *.record && $file != *.origin && ! -e $TRIAL/files/${file##*/} ]] || continue
        for suffix in .record .origin; do [ ! -e "$file$suffix" ] || cp "$file$suffix" "$TRIAL/files" || exit 1; done
        ln "$file" "$TRIAL/files" || exit 1
    done
    sync
}

judge_trial() {
    trial judge --json > "$folder/verdict" 2> "$folder/output"
    reply verdict "$(< "$folder/verdict")"
    reply error "$(paste -sd' ' "$folder/output")"
}

move_clients() {
    local options=(--most "$MOST" --json)
    ! $WITH_LOGINS || options+=(--with-logins)
    reply moved "$(trial move "${options[@]}")"
}

record_harm() { ! has_baseline || { cp "$FILES/harm" "$TRIAL/harm.new" && sync && mv "$TRIAL/harm.new" "$TRIAL/harm"; }; }

# Runs once, because it compares the baseline with the files that the rollback replaces.
prepare_rollback() {
    local servers saved=$TRIAL/files/zoo.cfg options=(--saved "$TRIAL/files")
    [ ! -e "$TRIAL/kept" ] || return 0
    ! $IS_ROTATING || options+=(--rotating)
    [ ! -e "$saved" ] || [ -e "$TRIAL/original.cfg" ] || cp "$saved" "$TRIAL/original.cfg" || return 1
    trial prepare-rollback "${options[@]}" > "$folder/kept" || return 1
    if [ -e "$saved" ] && ! $RECONFIG; then
        servers=$(server_lines) && SERVERS=${servers//$'\n'/ } set_servers "$saved" || return 1
    fi
    cp "$folder/kept" "$TRIAL/kept"
}

# install.sh would take a zoo.cfg with kept lines for one that was edited on this host.
adopt_merged_config() {
    [ -e "$TRIAL/original.cfg" ] && ! has_same_contents "$TRIAL/original.cfg" "$TRIAL/files/zoo.cfg" || return 0
    cp "$TRIAL/files/zoo.cfg" "$FILES/zoo.cfg" && run_installer --adopt
}

take_back() {
    local need=reload
    keep_for_trial
    [ -d "$TRIAL/files" ] || { end_trial; return; }
    prepare_rollback && run_installer --dry-run --undo "$TRIAL/files" || exit 1
    if ! is_running || installer_needs_restart || grep -qsx restart "$PENDING/need"; then
        need=restart
        require_safe_stop
    fi
    rm -rf "$PENDING/files"
    begin_installation
    run_installer --undo "$TRIAL/files" && adopt_merged_config || exit 1
    # shellcheck disable=SC2015 # any failure is reported
    "$need" && verify_service || fail "$HOST has its previous files, but does not work with them."
    reply_list kept < "$TRIAL/kept"
    end_change
    end_trial
    say "rolled back: $need"
}

# The baseline goes first, so that an interruption leaves nothing that counts as a trial.
end_trial() { rm -f "$TRIAL/baseline/baseline.json" && rm -rf "$TRIAL"; }

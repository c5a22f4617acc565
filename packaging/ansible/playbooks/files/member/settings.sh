# shellcheck shell=bash
# settings.sh: asks the program's hidden command `decide`, and reads the settings and the members of CONFIG with it.

# upgrade.sh replaces this for a member with release 0.7.0, which lacks the command.
PROGRAM=oxkeeper

# decide QUESTION ARGUMENT...: prints an answer, which has a line NAME=VALUE for each field, or for each item of a list.
decide() { "$PROGRAM" decide "$@"; }
can_decide() { decide --help > /dev/null 2>&1; }

# values_in ANSWER NAME: fails if there is none.
values_in() {
    local line status=1
    while IFS= read -r line; do
        [[ $line != "$2="* ]] || { printf '%s\n' "${line#*=}"; status=0; }
    done <<< "$1"
    return $status
}

is_true() { [ "$(values_in "$1" "$2")" = true ]; } # is_true ANSWER NAME

# shellcheck disable=SC2120 # draft.sh passes options
read_settings() { decide settings "$CONFIG" --host "${HOST:-}" "$@" 2> /dev/null; }
setting() { values_in "$(read_settings)" "$1"; }

# is_off NAME: fails if the settings cannot be read.
is_off() { [ "$(setting "$1")" = false ]; }

read_members() {
    [ -e "$CONFIG" ] || return 0
    if can_decide; then decide members "$CONFIG" --host "$HOST"; else written_members; fi ||
        { say "The server lines of $CONFIG could not be read. Repair the error above, and run the playbook again."; return 1; }
}

# Stands in for `decide members` until the package is installed, which a migration does only after its first refusals.
written_members() {
    local file
    file=$(tr '\r' '\n' < "$CONFIG" | LC_ALL=C sed -nE 's/[[:space:]]+$//; s/^[[:space:]]*dynamicConfigFile[[:space:]=:]+//p' | tail -n 1)
    file=${file:-$CONFIG}
    [ -e "$file" ] || return 0
    # The sort of uutils rejects `-t=`.
    { tr '[:upper:]\r' '[:lower:]\n' < "$file" && echo; } |
        LC_ALL=C sed -nE 's/^[[:space:]]*server\.0*([0-9]+)[[:space:]=:]+/server.\1=/p' |
        sed "s/[[:space:]]//g; s/:participant//; s/=0\.0\.0\.0:/=$HOST:/" | tac | LC_ALL=C sort -s -u -t = -k 1,1 | reply_list server
}

# Prints the server lines in the form that `oxkeeper setup` writes. Callers must check the status, because a member without
# lines is taken for a new one.
server_lines() {
    local members
    members=$(read_members) || return 1
    values_in "$members" server || true
}

# Ends the action if the lines cannot be read, so it must not be called in a subshell.
has_server_lines() {
    local lines
    lines=$(server_lines) || exit 1
    [ -n "$lines" ]
}

# shellcheck shell=bash
# main.sh ACTION: runs one action on this member, as root, and deletes the directory that it was unpacked in.
# oxkeeper_control passes the inputs in the environment. An action writes messages for the operator to standard error,
# and its reply to standard output. The file that PROCEDURE names provides `plan`, `change` and that procedure's other actions.
# shellcheck disable=SC2317 # the actions are called by name
set -uo pipefail
umask 077
PATH=$PATH:/usr/sbin:/sbin
folder=$(dirname "$0")
trap 'rm -rf "$folder"' EXIT
# An action must reach its end even if the connection does not. Its output goes to files for the same reason.
trap '' HUP INT

export STATE=/var/lib/oxkeeper-ansible
# This member's files from the setup directory, if it has any.
export FILES=$folder/files

say() { printf '%s\n' "$@" >&2; }
fail() { say "$@"; exit 1; }
reply() { printf '%s=%s\n' "$1" "$2"; }
reply_list() { sed "s/^/$1=/"; } # reply_list KEY: the items come from standard input
has() { command -v "$1" > /dev/null; }

# quietly COMMAND...: shows the output only if the command fails.
quietly() {
    "$@" > "$folder/output" 2>&1 && return
    tail -n 20 "$folder/output" >&2
    return 1
}

# reply_plan NEED DESCRIPTION: members that are down come first, because their return makes the other changes safer.
# New members come last, because the others reject them until then.
reply_plan() {
    local rank
    case $(mode) in
        observer) rank=1 ;;
        follower) rank=2 ;;
        leader) rank=3 ;;
        *) if $IS_NEW; then rank=4; else rank=0; fi ;;
    esac
    [ "$1" != hand-over ] || rank=0
    reply need "$1"
    reply rank "$rank"
    reply plan "$2"
    [ "$1" = nothing ] || ! $DRY_RUN || reply changed true
}

. "$folder/claim.sh"
. "$folder/service.sh"
. "$folder/releases.sh"
. "$folder/package.sh"
. "$folder/zookeeper.sh"
. "$folder/unmanaged.sh"
# shellcheck disable=SC1090 # each procedure is checked by itself
. "$folder/$PROCEDURE.sh"

(
    case $1 in
        claim | release) ;;
        *) hold_claim ;;
    esac
    "$1"
) > "$folder/reply" 2> "$folder/messages" < /dev/null
status=$?
# A terminal would mix the two streams, and a login may print text of its own.
echo "oxkeeper-result:$status:$(base64 -w 0 "$folder/reply"):$(base64 -w 0 "$folder/messages"):"

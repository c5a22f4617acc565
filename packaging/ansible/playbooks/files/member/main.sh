# shellcheck shell=bash
# main.sh ACTION: runs one action on this member, as root, and deletes the directory that it was unpacked in.
# vars/main.yml lists the inputs. Messages for the operator go to standard error, and the reply, in YAML, to standard
# output. The file that PROCEDURE names provides the actions `plan` and `change`, and any others of that procedure.
# shellcheck disable=SC2317 # the actions are called by name
set -uo pipefail
umask 077
PATH=$PATH:/usr/sbin:/sbin
folder=$(dirname "$0")
trap 'rm -rf "$folder"' EXIT
# An action must reach its end even if the connection does not. Its output goes to files for the same reason.
trap '' HUP INT

export STATE=/var/lib/oxkeeper-ansible

say() { printf '%s\n' "$@" >&2; }
fail() { say "$@"; exit 1; }
reply() { printf '%s: %s\n' "$1" "$2"; }
reply_list() { reply "$1" "[$(sed "s/.*/'&'/" | paste -sd, -)]"; } # reply_list KEY: the items come from standard input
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
    [ "$1" = nothing ] || say "plan: $2"
    [ "$1" = nothing ] || ! $DRY_RUN || reply changed true
}

. "$folder/claim.sh"
. "$folder/service.sh"
. "$folder/package.sh"
# shellcheck disable=SC1090 # each procedure is checked by itself
. "$folder/$PROCEDURE.sh"

(
    reply host "'$HOST'"
    case $1 in
        claim | release) ;;
        *) hold_claim ;;
    esac
    "$1"
) > "$folder/reply" 2> "$folder/messages" < /dev/null
status=$?
cat "$folder/reply"
cat "$folder/messages" >&2
exit $status

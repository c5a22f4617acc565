#!/bin/sh
# Creates the principals at the end of this file and their keytabs, unless the keytabs exist.
#   on the KDC:  sh kadmin.sh
#   elsewhere:   sh kadmin.sh kadmin -p admin/admin
set -eu
umask 077
cd "$(dirname "$0")"
[ $# -gt 0 ] || set -- kadmin.local
unset password
changed=false

needs_password=false
[ "${1##*/}" != kadmin ] || needs_password=true
for argument; do
    case $argument in -[cknw]*) needs_password=false ;; esac
done

ask_password() {
    if [ -t 0 ]; then
        trap 'stty echo' EXIT
        trap 'exit 1' HUP INT TERM
        stty -echo
    fi
    printf 'Password for kadmin: ' >&2
    IFS= read -r password || [ -n "$password" ] || { echo 'none was given' >&2; exit 1; }
    echo >&2
}

# Every call of kadmin authenticates again. The password reaches it through a pipe, which other users cannot see.
run() {
    if $needs_password; then
        [ -n "${password+set}" ] || ask_password
        if ! output=$(printf '%s\n' "$password" | "$@" 2>&1); then
            printf '%s\n' "$output" >&2
            return 1
        fi
    else
        "$@"
    fi
}

# create PRINCIPAL KEYTAB KADMIN...
create() {
    principal=$1 keytab=$2
    shift 2
    [ ! -e "$keytab" ] || return 0
    # The directory of a member that has been removed is gone.
    [ -d "$(dirname "$keytab")" ] || return 0
    # ktadd replaces a principal's keys, so it must not run for a principal that is already in use.
    if ! run "$@" addprinc -randkey "$principal"; then
        echo "Cannot create $principal. If it exists, copy its keytab to $PWD/$keytab and run this again." >&2
        exit 1
    fi
    run "$@" ktadd -k "$keytab" "$principal"
    # After `sudo sh kadmin.sh`, the owner of this directory must still be able to read the keytab.
    [ "$(id -u)" != 0 ] || chown -h --reference=. "$keytab"
    echo "changed: $PWD/$keytab"
    changed=true
}

create zookeeper/zk3.example.com@EXAMPLE.COM zookeeper.keytab "$@"
create HTTP/zk3.example.com@EXAMPLE.COM http.keytab "$@"
$changed || echo 'Nothing changed.'

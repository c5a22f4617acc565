#!/bin/sh
# Creates one principal and its keytab. The arguments are the kadmin command to use; the default is kadmin.local.
set -eu
umask 077
cd "$(dirname "$0")"
[ $# -gt 0 ] || set -- kadmin.local
[ ! -e '{{keytab}}' ] || exit 0

# ktadd replaces a principal's keys, so it must not run for a principal that is already in use.
if ! "$@" addprinc -randkey '{{principal}}'; then
    echo "Cannot create {{principal}}. If it exists, copy its keytab to $PWD/{{keytab}} and run this again." >&2
    exit 1
fi
"$@" ktadd -k '{{keytab}}' '{{principal}}'

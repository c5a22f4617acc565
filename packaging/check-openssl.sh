#!/bin/bash
# Compares the OpenSSL that the packages include with that project's releases, because RustSec does not track it.
#
#   packaging/check-openssl.sh [REPOSITORY]   REPOSITORY is OpenSSL's git repository, or a mirror with its tags
#
# Exits with status 1 if the included line has a newer release, and with status 2 if the releases cannot be determined.
set -euo pipefail
repository=${1:-https://github.com/openssl/openssl.git}
lock=$(dirname "${BASH_SOURCE[0]}")/../Cargo.lock

# The crate's version ends with OpenSSL's own, as in 300.6.1+3.6.3.
included=$(sed -n '/^name = "openssl-src"$/{n;s/.*+\(.*\)"$/\1/p}' "$lock")
tags=$(timeout 120 git ls-remote --tags --refs "$repository") || tags=
releases=$(sed -n 's|.*refs/tags/openssl-\([0-9.]*\)$|\1|p' <<< "$tags" | sort -V)
if [ -z "$included" ] || ! grep -qxF "$included" <<< "$releases"; then
    echo "OpenSSL $included was not checked: $repository is unreachable, or lacks that release." >&2
    exit 2
fi

line=${included%.*}
newest_of_line=$(grep "^${line/./[.]}[.]" <<< "$releases" | tail -n 1)
newest=$(tail -n 1 <<< "$releases")
if [ "$included" != "$newest_of_line" ]; then
    echo "The packages include OpenSSL $included, but $newest_of_line is out. Run: cargo update openssl-sys openssl-src" >&2
    exit 1
elif [ "$included" != "$newest" ]; then
    echo "OpenSSL $included is the newest of its line, but $newest is out. Check that OpenSSL still supports $line."
else
    echo "OpenSSL $included is the newest release."
fi

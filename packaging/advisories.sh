#!/bin/bash
# Checks the dependencies against RustSec's advisories, and the included OpenSSL against its releases (make advisories).
# Exits with status 1 for a finding or an error, and otherwise with status 2 if either source is unreachable.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
deny=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/toolchain/cargo-deny/bin/cargo-deny
missing=()

output=$(timeout 120 "$deny" fetch --config security/deny.toml db 2>&1)
status=$?
[ -z "$output" ] || printf '%s\n' "$output" >&2
if [ $status = 0 ]; then
    "$deny" --locked check --config security/deny.toml advisories || exit 1
elif [ $status = 124 ] || [[ $output == *'error sending request'* ]]; then
    missing+=("RustSec's advisories")
else
    exit 1
fi
packaging/check-openssl.sh
case $? in
    0) ;;
    2) missing+=("OpenSSL's releases") ;;
    *) exit 1 ;;
esac
[ ${#missing[@]} != 0 ] || exit 0
printf 'needs the internet: %s could not be fetched\n' "${missing[@]}" | tee -a "${OXKEEPER_NOT_RUN:-/dev/null}"
exit 2

#!/bin/bash
# Checks the dependencies against RustSec's advisories, and the included OpenSSL against its releases (make advisories).
# Exits with status 1 if either has a finding, and otherwise with status 2 if either could not be fetched.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
deny=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/toolchain/cargo-deny/bin/cargo-deny
missing=()

if timeout 120 "$deny" fetch --config security/deny.toml db; then
    "$deny" --locked check --config security/deny.toml advisories || exit 1
else
    missing+=("RustSec's advisories")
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

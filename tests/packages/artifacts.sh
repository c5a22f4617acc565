#!/bin/bash
# artifacts.sh: checks the checksums and the debug symbols that `make package` has written to dist/, or to DIST.
# shellcheck disable=SC2317 # holds calls the functions
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit 1
. packaging/arch.sh
. packaging/toolchain.sh
. tests/packages/parts.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install_toolchain && cd "${DIST:-dist}" || exit 1

resolves_main() {
    local tools=$compilers/bin/$TRIPLE address lines
    address=$("$tools-nm" --demangle "$work/bin/oxkeeper.debug" | awk '$3 == "oxkeeper::main" { print $1 }')
    lines=$("$tools-addr2line" --inlines --exe="$work/bin/oxkeeper" "$address")
    echo "$lines"
    grep -q 'src/cli/main\.rs:[1-9]' <<< "$lines"
}

holds 'the checksums match' sha256sum --check --strict SHA256SUMS
for file in *_"$ARCH".deb *."$MACHINE".rpm *-"$MACHINE".{tar.gz,debug.xz} sbom*.json; do
    holds "$file has a checksum" grep -F "  $file" SHA256SUMS
done

tar -C "$work" --strip-components=1 -xf ./*-"$MACHINE".tar.gz || exit 1
"$packagers/bin/xz" -dc ./*-"$MACHINE".debug.xz > "$work/bin/oxkeeper.debug" || exit 1
holds 'the symbols give source lines for the packaged binary' resolves_main
echo >> "$work/bin/oxkeeper.debug"
fails 'symbols with another checksum are ignored' '^\?\?:[0?]$' resolves_main
exit "$failed"

#!/bin/bash
# Builds the previous release from git history into the cache, unless it is there, and prints the binary's path.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

COMMIT=d2c76ce81338b1457dc3a837161df3b925c78d27
releases=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/releases
binary=$releases/oxkeeper-$COMMIT

if [ ! -x "$binary" ]; then
    if ! git cat-file -e "$COMMIT^{commit}" 2> /dev/null; then
        echo "This checkout lacks commit $COMMIT. Run git fetch --unshallow, or set OXKEEPER_PREVIOUS_BINARY." >&2
        exit 1
    fi
    mkdir -p "$releases"
    work=$(mktemp -d "$releases/.build.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    git archive "$COMMIT" | tar -x -C "$work"
    (cd "$work" && OXKEEPER_COMMIT=${COMMIT:0:10} "${CARGO:-cargo}" build --locked --bin oxkeeper --target-dir target >&2)
    mv "$work/target/debug/oxkeeper" "$binary"
fi
echo "$binary"

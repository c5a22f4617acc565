#!/bin/sh
# Prints the last commit that changed an input of the binary, and its time in seconds since 1970. They become the binary's
# version line, which therefore stays the same when only the manual or the tests change. Uncommitted changes add ".modified".
set -eu
cd "$(dirname "$0")/.."
# Without this check, sources unpacked inside another repository would report that repository's commit.
[ -e .git ]
set -- src Cargo.toml Cargo.lock .cargo packaging/build.rs packaging/stamp.rs packaging/arch.sh packaging/portable.sh packaging/toolchain.sh
changes=$(git --no-optional-locks status --porcelain -- "$@")
git -c log.showSignature=false log -1 --abbrev=10 --format="%h${changes:+.modified} %ct" -- "$@"

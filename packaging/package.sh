#!/bin/bash
# package.sh: builds the deb, the RPM, the tarball, their debug symbols and checksums into dist/ (make package).
#
#   packaging/package.sh                everything
#   packaging/package.sh image          only the container image (make image)
#   packaging/package.sh stage BINARY   only the generated files, for an existing binary
#   packaging/package.sh archives       only the archives, from the files that were last staged
#
# ARCH=arm64 or ARCH=amd64 builds for that architecture, whichever this machine has. DIST names another output
# directory, and RELEASE another release number. The build is reproducible: timestamps come from git (see stamp.sh),
# the tools are pinned in toolchain.sh, and no path of this machine reaches the binary.
#
# The release number is <commit time>.<commit count>.g<commit>, so that package managers treat a later commit as
# newer. A cross build names its bill of materials sbom.<arch>.cdx.json instead of sbom.cdx.json.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. packaging/arch.sh
. packaging/toolchain.sh
. packaging/portable.sh
STAGE=packaging/generated
DIST=${DIST:-dist}
# A package that exceeds this size has picked up something that it should not contain.
MOST_BYTES=$((12 << 20))

say() { printf '[package] %s\n' "$*"; }
die() { say "$*" >&2; exit 1; }
from_git() { [ -e .git ] && git "$@"; }

read -r binary_commit binary_time < <(packaging/stamp.sh) || true
binary_time=${SOURCE_DATE_EPOCH:-$binary_time}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(from_git log -1 --format=%ct || stat -c %Y Cargo.lock)}
export SOURCE_DATE_EPOCH TZ=UTC LC_ALL=C.UTF-8
umask 022
VERSION=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)

# dpkg and rpm must sort the packages of later commits as newer. The commit's time decides, because a shallow clone has
# no usable count; the count orders commits that were made within the same second.
release_of_commit() {
    local count commit
    count=$(from_git rev-list --count HEAD || echo 0)
    commit=$(from_git rev-parse --short=10 HEAD || true)
    echo "$(date -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S).$count${commit:+.g$commit}"
}
RELEASE=${RELEASE:-$(release_of_commit)}

# The link holds the name and the checksum of the symbols, so that a debugger finds them and rejects another build's.
split_symbols() { # split_symbols BINARY
    local objcopy=${compilers:+$compilers/bin/$TRIPLE-}objcopy
    "$objcopy" --only-keep-debug "$1" "$STAGE/oxkeeper.debug"
    "$objcopy" --strip-all --remove-section=.comment --add-gnu-debuglink="$STAGE/oxkeeper.debug" "$1" "$STAGE/oxkeeper"
}

stage() { # stage BINARY
    local shell program=("$STAGE/oxkeeper")
    [ -z "$EMULATOR" ] || program=("$EMULATOR" "${program[@]}")
    command -v python3 > /dev/null || die "Python 3 is needed for the list of licences"
    rm -rf "$STAGE"
    mkdir -p "$STAGE/man" "$STAGE/completions"
    say "staging manual, man pages, completions, licences, SBOM"
    packaging/manual.sh "$STAGE/manual"
    split_symbols "$1"
    "${program[@]}" generate man "$STAGE/man"
    for shell in bash zsh fish; do
        "${program[@]}" generate completions $shell "$STAGE/completions"
    done
    python3 packaging/sbom.py "$STAGE" "$RUST_TARGET"
    gzip -9n "$STAGE"/man/*.1 "$STAGE/THIRD-PARTY.txt"
}

build_and_stage() {
    install_rust
    install_toolchain
    # OpenSSL records the time of its build too.
    OXKEEPER_COMMIT=${OXKEEPER_COMMIT:-${binary_commit:-unknown}} SOURCE_DATE_EPOCH=${binary_time:-$SOURCE_DATE_EPOCH} build_portable
    stage "$binary"
    check_portable "$STAGE/oxkeeper"
}

tar_of() { # tar_of DIRECTORY NAME...: to standard output
    tar --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=root:0 --group=root:0 -C "$1" -cf - "${@:2}"
}

fill_in() { # fill_in TEMPLATE
    sed -e "s/@VERSION@/$VERSION/; s/@RELEASE@/$RELEASE/; s/@ARCH@/$ARCH/; s/@GLIBC@/$GLIBC/" \
        -e "s/@DATE@/$(date -R -d "@$SOURCE_DATE_EPOCH")/; s/@KIBIBYTES@/${kibibytes:-}/" "$1"
}

# A deb is an ar archive of three members (deb(5)). Writing it with the toolchain's ar and xz needs no dpkg, so the
# result is the same on every distribution.
make_deb() {
    local root=$work/deb control=$work/control kibibytes
    packaging/layout.sh deb "$STAGE" "$root"
    fill_in packaging/deb/changelog | gzip -9n > "$root/usr/share/doc/oxkeeper/changelog.Debian.gz"
    kibibytes=$(find "$root" -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')
    mkdir "$control"
    fill_in packaging/deb/control > "$control/control"
    install -m 755 -t "$control" packaging/deb/{postinst,prerm,postrm}
    install -m 644 -t "$control" packaging/deb/conffiles
    (cd "$root" && find . -type f ! -path './etc/*' -printf '%P\n' | sort | xargs -d '\n' md5sum) > "$control/md5sums"
    echo 2.0 > "$work/debian-binary"
    tar_of "$control" . | "$packagers/bin/xz" --threads=1 > "$work/control.tar.xz"
    tar_of "$root" . | "$packagers/bin/xz" --threads=1 > "$work/data.tar.xz"
    "$compilers/bin/$TRIPLE-ar" rcD "$work/package.deb" "$work"/{debian-binary,control.tar.xz,data.tar.xz}
    deliver "$work/package.deb" "oxkeeper_$VERSION-${RELEASE}_$ARCH.deb"
}

make_rpm() {
    packaging/layout.sh rpm "$STAGE" "$work/rpm"
    fill_in packaging/rpm/oxkeeper.spec > "$work/oxkeeper.spec"
    # A home directory of its own keeps the builder's ~/.rpmmacros out of the package.
    HOME=$work "$packagers/bin/rpmbuild" -bb --quiet --target "$MACHINE-linux" --define "_topdir $work/rpmbuild" \
        --define "_tmppath $work" --define "_dbpath $work/rpmdb" --define "_sourcedir $PWD/packaging/rpm" \
        --define "staged $work/rpm" "$work/oxkeeper.spec"
    deliver "$work"/rpmbuild/RPMS/*/*.rpm "oxkeeper-$VERSION-$RELEASE.$MACHINE.rpm"
}

make_tarball() {
    packaging/layout.sh tar "$STAGE" "$work/oxkeeper-$VERSION"
    tar_of "$work" "oxkeeper-$VERSION" | gzip -9n > "$work/package.tar.gz"
    deliver "$work/package.tar.gz" "oxkeeper-$VERSION-$RELEASE-linux-$MACHINE.tar.gz" $((MOST_BYTES * 3 / 2))
}

# The symbols are several times as large as the binary and are rarely downloaded, so they get fast compression.
make_symbols() {
    "$packagers/bin/xz" -1 --threads=1 < "$STAGE/oxkeeper.debug" > "$work/symbols.xz"
    deliver "$work/symbols.xz" "oxkeeper-$VERSION-$RELEASE-linux-$MACHINE.debug.xz" $((MOST_BYTES * 8))
}

# Includes the files of earlier runs, because each architecture and the image are built separately.
write_checksums() (
    cd "$DIST"
    find . -maxdepth 1 -type f \( -name 'oxkeeper[-_]*' -o -name 'sbom*.json' \) -printf '%P\n' | sort |
        xargs -d '\n' sha256sum > SHA256SUMS
)

deliver() { # deliver FILE NAME [MOST_BYTES]
    local size
    size=$(stat -c %s "$1")
    [ "$size" -le "${3:-$MOST_BYTES}" ] || die "$2 has $size bytes, more than ${3:-$MOST_BYTES}"
    mv "$1" "$DIST/$2"
    say "$DIST/$2: $size bytes"
}

make_archives() {
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    mkdir -p "$DIST"
    rm -f "$DIST"/oxkeeper{_*_"$ARCH".deb,-*."$MACHINE".rpm,-*-linux-"$MACHINE".{tar.gz,debug.xz}}
    make_deb
    make_rpm
    make_tarball
    make_symbols
    cp "$STAGE/sbom.cdx.json" "$DIST/sbom${CROSS:+.$ARCH}.cdx.json"
    write_checksums
}

case ${1:-all} in
all)
    build_and_stage
    make_archives
    ;;
image)
    [ -z "$CROSS" ] || die "the image takes its libraries from this machine: build it on one with $ARCH"
    build_and_stage
    packaging/image.sh "$STAGE/oxkeeper" "$DIST/image"
    write_checksums
    ;;
stage) stage "$2" ;;
archives)
    install_toolchain
    make_archives
    ;;
*)
    sed -n '4,7p' "$0" | cut -c3-
    exit 2
    ;;
esac

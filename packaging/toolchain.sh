# shellcheck shell=bash
# toolchain.sh: the pinned compilers, libraries and tools that packages are built with. Source it after arch.sh.
#
# A binary needs the glibc that it was linked against, or a newer one. Packages are therefore linked against the oldest
# glibc and MIT Kerberos that we support, whatever the build machine has. Rust comes from rustup. Everything else
# comes from conda-forge and is installed below the cache, without root.

RUST=1.100.1
# rpmbuild 4.17 writes the package format that rpm 4.11 reads.
RPM_TOOLS=4.17.1
case $ARCH in
amd64) GCC=16.2.0 GLIBC=2.17 KRB5=1.14.6 CONDA_PLATFORM=linux-64 ;;
# No older Kerberos is built for arm64. The amd64 build shows that we call nothing that 1.14 lacks.
arm64) GCC=15.2.0 GLIBC=2.28 KRB5=1.21.3 CONDA_PLATFORM=linux-aarch64 ;;
*) echo "packages are built for amd64 and arm64, not for $ARCH" >&2; exit 2 ;;
esac
TOOLCHAINS=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/toolchain
TRIPLE=$MACHINE-conda-linux-gnu

# conda_prefix NAME ARGUMENT...: installs packages into $TOOLCHAINS/NAME, unless the same ones are already there.
conda_prefix() {
    local prefix=$TOOLCHAINS/$1 installer
    shift
    [ "$(cat "$prefix/.complete" 2> /dev/null)" != "$*" ] || return 0
    if [ "${OXKEEPER_OFFLINE:-}" = 1 ]; then
        echo "OXKEEPER_OFFLINE=1 is set and $prefix is missing: run this once with a network" >&2
        return 1
    fi
    if ! installer=$(command -v micromamba || command -v mamba); then
        echo "micromamba is needed to fetch the toolchain from conda-forge: install it and put it on PATH" >&2
        return 1
    fi
    echo "[toolchain] installing $*"
    rm -rf "$prefix"
    "$installer" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" < /dev/null &&
        echo "$*" > "$prefix/.complete"
}

# kerberos_libraries VERSION: sets $kerberos to a directory with the headers and libraries of that MIT Kerberos.
kerberos_libraries() {
    kerberos=$TOOLCHAINS/krb5-$1-$ARCH
    conda_prefix "${kerberos##*/}" --platform "$CONDA_PLATFORM" --no-deps "krb5=$1"
}

# glibc_libraries VERSION: sets $glibc to a directory with the loader and the libraries of that glibc.
glibc_libraries() {
    # shellcheck disable=SC2034 # for the caller
    glibc=$TOOLCHAINS/glibc-$1-$ARCH/$TRIPLE/sysroot/lib64
    conda_prefix "glibc-$1-$ARCH" --no-deps "sysroot_$CONDA_PLATFORM=$1"
}

# Sets $rust to the directory of the pinned Rust, with the standard library for $RUST_TARGET.
install_rust() {
    if ! command -v rustup > /dev/null; then
        echo "rustup is needed to select Rust $RUST: install it and put it on PATH" >&2
        return 1
    fi
    if ! rustup target list --installed --toolchain "$RUST" 2> /dev/null | grep -qxF "$RUST_TARGET"; then
        if [ "${OXKEEPER_OFFLINE:-}" = 1 ]; then
            echo "OXKEEPER_OFFLINE=1 is set and Rust $RUST for $RUST_TARGET is missing: run this once with a network" >&2
            return 1
        fi
        rustup toolchain install "$RUST" --no-self-update --profile minimal --target "$RUST_TARGET" || return 1
    fi
    # shellcheck disable=SC2034 # for the caller
    rust=$(rustup run "$RUST" rustc --print sysroot)
}

# Sets $compilers, $kerberos and $packagers.
install_toolchain() {
    compilers=$TOOLCHAINS/compilers-$ARCH packagers=$TOOLCHAINS/packagers
    conda_prefix "${compilers##*/}" "gcc_impl_$CONDA_PLATFORM=$GCC" "sysroot_$CONDA_PLATFORM=$GLIBC" || return 1
    # conda's GCC would write its own directory into the RPATH of every program that it links.
    sed -i 's#%{!static:-rpath [^}]*}##' "$compilers/lib/gcc/$TRIPLE/$GCC/specs"
    kerberos_libraries "$KRB5" && conda_prefix "${packagers##*/}" "rpm-tools=$RPM_TOOLS"
}

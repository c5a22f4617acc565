# shellcheck shell=bash
# portable.sh: builds the release binary with the pinned toolchain, and checks that it runs on every supported system.
# package.sh sources it after arch.sh and toolchain.sh, and provides say and die.

# The only libraries that the binary may take from the system.
SYSTEM_LIBRARIES='ld-linux.*|lib(c|m|dl|rt|pthread|gcc_s|gssapi_krb5|krb5|k5crypto)\.so\..*'

# Writes wrappers for rustc and the C compiler that keep the paths of this machine out of the binary. RUSTFLAGS and
# CFLAGS cannot do this: Cargo hashes the first into symbol names, and OpenSSL stores the second as a string.
# shellcheck disable=SC2154 # install_rust sets rust
write_wrappers() { # write_wrappers TARGET_DIRECTORY
    local prefix remap='' c='' commit
    # With the component rust-src, rustc names the standard library's files by their local path.
    commit=$("$rust/bin/rustc" -vV | sed -n 's/^commit-hash: //p')
    for prefix in "$1=/usr/src/target" "${CARGO_HOME:-$HOME/.cargo}=/usr/src/cargo" "$PWD=/usr/src/oxkeeper" \
        "$TOOLCHAINS=/usr/src/toolchain" "$rust/lib/rustlib/src/rust=/rustc/$commit"; do
        remap+=" --remap-path-prefix='$prefix'"
        c+=" '-ffile-prefix-map=$prefix'"
    done
    # OpenSSL would look for loadable modules in the directory that it was built in.
    for prefix in MODULESDIR ENGINESDIR; do c+=" -U$prefix '-D$prefix=\"/nonexistent\"'"; done
    mkdir -p "$1/bin"
    printf '#!/bin/sh\nexec "$@"%s\n' "$remap" > "$1/bin/rustc-wrapper"
    printf '#!/bin/sh\nexec %s-gcc "$@"%s\n' "$TRIPLE" "$c" > "$1/bin/portable-gcc"
    chmod +x "$1/bin/rustc-wrapper" "$1/bin/portable-gcc"
}

# Sets $binary.
# shellcheck disable=SC2154 # install_toolchain sets compilers and kerberos
build_portable() {
    local target=${CARGO_TARGET_DIR:-target}/package/$ARCH name=${RUST_TARGET//-/_}
    mkdir -p "$target"
    target=$(cd "$target" && pwd)
    write_wrappers "$target"
    # The system's Kerberos may use the system's OpenSSL, so the copy inside the binary must not export its symbols.
    local link='-Clink-arg=-Wl,--exclude-libs,ALL -Clink-arg=-Wl,--allow-shlib-undefined'
    say "building the release binary for $ARCH with glibc $GLIBC"
    env -u RUSTFLAGS -u CFLAGS -u OPENSSL_NO_VENDOR PATH="$target/bin:$rust/bin:$compilers/bin:$PATH" \
        RUSTC="$rust/bin/rustc" RUSTC_WRAPPER="$target/bin/rustc-wrapper" CARGO_TARGET_DIR="$target" \
        "CC_$name=portable-gcc" "AR_$name=$TRIPLE-ar" "RANLIB_$name=$TRIPLE-ranlib" \
        "CARGO_TARGET_${name^^}_LINKER=$TRIPLE-gcc" "CARGO_TARGET_${name^^}_RUSTFLAGS=$link" \
        "BINDGEN_EXTRA_CLANG_ARGS_$name=--sysroot=$compilers/$TRIPLE/sysroot" \
        LIBGSSAPI_IMPL=mit LIBGSSAPI_PREFIX="$kerberos" MIT_KRB5_GSSAPI_NO_PKG_CONFIG=1 \
        cargo build --release --locked --features portable --target "$RUST_TARGET"
    # shellcheck disable=SC2034 # for the caller
    binary=$target/$RUST_TARGET/release/oxkeeper
}

readelf_of_toolchain() { "$compilers/bin/$TRIPLE-readelf" --wide "$@"; }

check_portable() { # check_portable BINARY
    local found
    found=$(readelf_of_toolchain --version-info "$1" | sed -n 's/.*Name: GLIBC_\([0-9.]*\).*/\1/p' | sort -V | tail -n 1)
    [ "$(printf '%s\n' "$found" "$GLIBC" | sort -V | tail -n 1)" = "$GLIBC" ] ||
        die "the binary needs glibc $found, but must run with $GLIBC"
    say "highest glibc symbol: $found (at most $GLIBC)"
    found=$(readelf_of_toolchain --dynamic "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | grep -Evx "$SYSTEM_LIBRARIES") &&
        die "the binary needs libraries that not every system has: $found"
    found=$(readelf_of_toolchain --dynamic "$1" | grep -E 'RPATH|RUNPATH') &&
        die "the binary has a library search path: $found"
    # OPENSSL_memory_* are optional allocator hooks of AWS-LC, which no library of the system defines.
    found=$(readelf_of_toolchain --dyn-syms "$1" | grep -E ' (EVP|OSSL|OPENSSL|CRYPTO)_' | grep -v 'UND OPENSSL_memory_') &&
        die "the binary shares OpenSSL symbols with the system's libraries: $found"
    found=$(grep -aoF -e "$TOOLCHAINS" -e "$PWD/" "$1" | sort -u | grep .) &&
        die "the binary contains paths of the build machine: $found"
    [ "$ARCH" = arm64 ] || return 0
    # Kernels for Kunpeng have pages of 64 KiB, and refuse segments with a smaller alignment.
    for found in $(readelf_of_toolchain --program-headers "$1" | awk '$1 == "LOAD" { print $NF }'); do
        [ $((found)) -ge 65536 ] || die "a segment is aligned to $((found)) bytes: link with -z max-page-size=65536"
    done
}

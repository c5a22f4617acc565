#!/bin/bash
# libraries.sh: runs the Kerberos and TLS tests against the packaged binary, loaded with the glibc and the MIT Kerberos
# of old distributions in place of this machine's.
# shellcheck disable=SC2317 # holds calls the functions
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit 1
. packaging/arch.sh
. packaging/toolchain.sh
. tests/packages/parts.sh
# glibc and krb5: as old as EulerOS 2.2 and CentOS 7, and as in EulerOS 2.8.
SYSTEMS=('2.17 1.14.6' '2.28 1.16.4')
work=$(mktemp -d "${TMPDIR:-/tmp}/libraries-of-oxkeeper.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"

# Writes $system/oxkeeper, a script that runs the binary with only these libraries. They are copied because the tests
# run servers as another user, who may not be able to read the cache.
make_system() { # make_system GLIBC KRB5
    system=$work/glibc-$1
    glibc_libraries "$1" && kerberos_libraries "$2" && mkdir -p "$system/lib" || return 1
    cp -L "$glibc"/{ld-linux*,lib{c,m,dl,rt,pthread,resolv,nss_files,nss_dns}.so.[0-9]} "$system/lib" &&
        cp -L "$kerberos"/lib/lib{gssapi_krb5,krb5,k5crypto,krb5support,com_err}.so.[0-9] "$system/lib" &&
        cp -L "$compilers/lib/libgcc_s.so.1" "$system/lib" || return 1
    # From 1.16 on these builds use OpenSSL 1.1, as EulerOS's do. It has to coexist with the copy inside the binary.
    conda_prefix openssl-1.1.1 --no-deps openssl=1.1.1 &&
        cp -L "$TOOLCHAINS/openssl-1.1.1/lib/libcrypto.so.1.1" "$system/lib" || return 1
    loader=$(echo "$system"/lib/ld-linux*)
    printf '#!/bin/sh\nexec %s --library-path %s %s "$@"\n' "$loader" "$system/lib" "$binary" > "$system/oxkeeper"
    chmod -R a+rX "$system" && chmod 755 "$system/oxkeeper"
}

loads_nothing_else() {
    "$loader" --library-path "$system/lib" --list "$binary" > "$work/loaded" &&
        ! grep '=> /' "$work/loaded" | grep -vF "=> $system/"
}

passes() { # passes CARGO_TEST_ARGUMENT...
    local result
    OXKEEPER_TEST_BINARY=$system/oxkeeper cargo test --locked --features portable "$@" \
        > "$work/tests" 2>&1 || { grep -E 'FAILED|panicked|^error' "$work/tests" | tr '\n' ' '; return 1; }
    result=$(grep -oE '[1-9][0-9]* passed' "$work/tests") && echo "(figure $result)"
    ! grep '^not run' "$OXKEEPER_NOT_RUN" && [ -n "$result" ]
}

[ "$ARCH" = amd64 ] || { not_run "old libraries: no old MIT Kerberos is built for $ARCH"; exit 0; }
install_toolchain && tar -C "$work" -xf dist/*-"$MACHINE".tar.gz || exit 1
binary=$(echo "$work"/oxkeeper-*/bin/oxkeeper)
export OXKEEPER_NOT_RUN=$work/not-run
# Kerberos 1.14 cannot get a ticket with a keytab that has AES-SHA2 keys, and neither can its kinit.
export OXKEEPER_TEST_ENCTYPES='aes256-cts-hmac-sha1-96:normal aes128-cts-hmac-sha1-96:normal'
for versions in "${SYSTEMS[@]}"; do
    read -r glibc_version krb5_version <<< "$versions"
    name="glibc $glibc_version, krb5 $krb5_version"
    : > "$OXKEEPER_NOT_RUN"
    make_system "$glibc_version" "$krb5_version" || { fail "$name: the libraries could not be fetched"; continue; }
    holds "$name: the binary loads no library of this machine" loads_nothing_else
    # The first skipped test needs to load a Kerberos library of its own choice. The second needs KEYRING caches, which
    # these builds of Kerberos lack. CI runs both.
    holds "$name: Kerberos and TLS" passes --test security -- --test-threads=4 \
        kerberos::served:: kerberos::quorum:: login:: tls:: \
        --skip with_a_library_that_lacks_file2 --skip from_every_type_of_credential_cache
done
# These tests read the stores in their own process, to which the feature `portable` gives the packages' OpenSSL.
holds 'key stores with the OpenSSL of the packages' passes --lib tls::
exit "$failed"

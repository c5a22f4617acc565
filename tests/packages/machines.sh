#!/bin/bash
# machines.sh [RELEASE...]: boots each Debian release on an emulated machine, with its own kernel and systemd, and
# runs the part `kernel` of guest.sh there. For another architecture, which hosts.sh cannot run, it also runs the part
# `formats`. The machines have no network. Needs root, and a package mirror for the first run.
# shellcheck disable=SC2317 # holds calls the functions
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit 1
export LC_ALL=C.UTF-8
. packaging/arch.sh
. tests/packages/parts.sh
[ $# != 0 ] || set -- bullseye bookworm
CACHE=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}
# procps is left out on purpose: the service must not need /bin/kill.
PACKAGES=linux-image-cloud-$ARCH,systemd,dbus,rpm,libgssapi-krb5-2,passwd,base-passwd,base-files,prometheus
PACKAGES+=,dpkg,bash,dash,coreutils,diffutils,findutils,grep,sed,mawk,tar,gzip,util-linux,mount,libc-bin
case $ARCH in
amd64) QEMU=(qemu-system-x86_64 -cpu qemu64) CONSOLE=ttyS0 ;;
arm64) QEMU=(qemu-system-aarch64 -machine virt -cpu cortex-a72) CONSOLE=ttyAMA0 ;;
esac
work=$(mktemp -d "${TMPDIR:-/tmp}/oxkeeper-machines.XXXXXX")
trap 'kill ${kdc_pid:-} 2> /dev/null; wait; rm -rf "$work"' EXIT

archive() { (cd "$1" && find . | cpio --quiet -o -H newc); }

# The release's kernel, and its packages unpacked as an initial file system. Sets $guest.
make_guest() { # make_guest RELEASE
    guest=$CACHE/machines/$1-$ARCH
    [ "$(cat "$guest/.complete" 2> /dev/null)" != "$PACKAGES" ] || return 0
    echo "making a root of $1 for $ARCH ..."
    local root=$work/$1
    mmdebstrap --quiet --variant=extract --arch="$ARCH" --include="$PACKAGES" "$1" "$root" \
        "deb $(mirror) $1 main" || return 1
    mkdir -p "$guest" && mv "$root"/boot/vmlinuz-* "$guest/kernel" || return 1
    rm -rf "$root"/{lib/modules,usr/bin/promtool,usr/share/{doc,locale,man,info},var/cache/apt,var/lib/apt}
    rm -f "$root"/bin/kill "$root"/usr/bin/kill
    cp "$root/usr/share/base-passwd/passwd.master" "$root/etc/passwd"
    cp "$root/usr/share/base-passwd/group.master" "$root/etc/group"
    ln -sf mawk "$root/usr/bin/awk"
    echo '127.0.0.1 localhost' > "$root/etc/hosts"
    archive "$root" > "$guest/root.cpio" && echo "$PACKAGES" > "$guest/.complete"
    rm -rf "$root"
}

# Everything that guest.sh needs. The machine gets a keytab and a ticket for it, so it needs no KDC.
make_test_files() {
    local files=$work/files
    mkdir -p "$files"/{test/{new,old},etc/systemd/system}
    cp dist/*_"$ARCH".deb dist/*."$MACHINE".rpm dist/*-"$MACHINE".tar.gz "$files/test/new" || return 1
    if [ -n "$CROSS" ]; then
        # Release 1 sorts before the release number of every commit.
        RELEASE=1 DIST=$files/test/old packaging/package.sh archives > /dev/null || return 1
        rm "$files"/test/old/*.{tar.gz,debug.xz}
    fi
    cp tests/packages/{guest,parts}.sh "$dir"/{ccache,keytabs/zookeeper.keytab,tls/ca.pem,tls/server.pem} "$files/test"
    cp "$dir/krb5.conf" "$files/etc"
    cat > "$files/etc/systemd/system/test.service" <<X
[Service]
Environment=HANDSHAKE_ATTEMPTS=3
ExecStart=/bin/bash /test/guest.sh $realm kernel ${CROSS:+formats}
ExecStopPost=/bin/sh -c 'echo o > /proc/sysrq-trigger'
StandardOutput=tty
TTYPath=/dev/$CONSOLE
X
    archive "$files" > "$work/files.cpio"
}

boot() { # boot RELEASE
    local options="console=$CONSOLE quiet panic=-1 rdinit=/lib/systemd/systemd systemd.unit=test.service"
    # On a busy host, the kernel's check of its timer fails under emulation.
    options+=' no_timer_check'
    # Without a network, this unit would delay the server's first start by two minutes.
    options+=' systemd.mask=systemd-networkd-wait-online.service'
    cat "$guest/root.cpio" "$work/files.cpio" > "$work/initrd"
    timeout 2400 "${QEMU[@]}" -accel tcg -m 2048 -nic none -nographic -no-reboot -kernel "$guest/kernel" \
        -initrd "$work/initrd" -append "$options systemd.firstboot=off systemd.show_status=false" < /dev/null |
        tee "$work/console" | grep --line-buffered -aoE '(ok      |FAILED  )[^[:cntrl:]]*'
    grep -aq 'all parts passed' "$work/console" || fail "$1: $(tail -n 40 "$work/console")"
}

# The guests are unpacked rather than installed, so apt is asked here whether the release has the dependencies.
dependencies_resolve() { # dependencies_resolve RELEASE
    local depends
    depends=$(dpkg-deb -f dist/*_"$ARCH".deb Depends)
    mmdebstrap --simulate --skip=check/qemu --variant=custom --arch="$ARCH" "$1" /dev/null "deb $(mirror) $1 main" \
        --include="$(sed -E 's/ *\([^)]*\)//g; s/ \|[^,]*//g; s/ //g' <<< "$depends")"
}

[ "$(id -u)" = 0 ] || { not_run "packages on emulated machines: needs root"; exit 0; }
dir=$work/realm realm=PACKAGES.TEST
. packaging/realm.sh
need_kerberos
mkdir "$dir"
export KRB5_CONFIG=$dir/krb5.conf KRB5_KDC_PROFILE=$dir/kdc/kdc.conf KRB5CCNAME=$dir/ccache
make_realm "$(free_port 18900)" zookeeper
make_certificates
start_kdc
kinit -k -t "$dir/keytabs/alice.keytab" alice && kvno -q zookeeper/localhost && make_test_files || exit 1
for release in "$@"; do
    if make_guest "$release"; then
        holds "$release: the deb's dependencies exist" dependencies_resolve "$release"
        boot "$release"
    else
        fail "$release: its root could not be made"
    fi
done
exit "$failed"

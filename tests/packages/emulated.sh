#!/bin/bash
# emulated.sh NATIVE_BINARY: what `make package-test ARCH=arm64` does with the packages in dist/ on a machine of another
# architecture. An emulated machine without a network installs each and runs its unit under systemd (guest.sh). Then the
# binary joins two native ones in an ensemble on loopback, with pages of 64 KiB. Needs root and a package mirror.
set -uo pipefail
native=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export LC_ALL=C.UTF-8
. packaging/arch.sh
. tests/packages/parts.sh
GUEST=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/bookworm-$ARCH
PACKAGES=linux-image-cloud-arm64,systemd,rpm,libgssapi-krb5-2,libssl3,passwd,base-passwd,base-files
PACKAGES+=,dpkg,bash,dash,coreutils,diffutils,grep,sed,util-linux,libc-bin
work=$(mktemp -d "${TMPDIR:-/tmp}/oxkeeper-emulated.XXXXXX")
servers=()
trap 'kill ${kdc_pid:-} "${servers[@]}" 2> /dev/null; wait; rm -rf "$work"' EXIT

archive() { (cd "$1" && find . | cpio --quiet -o -H newc); }

# Debian's kernel, and its packages unpacked as an initial file system.
base() {
    [ -s "$GUEST/root.cpio" ] && return
    echo "making a Debian 12 root for $ARCH ..."
    local root=$work/base
    mmdebstrap --quiet --variant=extract --arch=$ARCH --include=$PACKAGES bookworm "$root" $(mirror) || return 1
    mkdir -p "$GUEST" && mv "$root"/boot/vmlinuz-* "$GUEST/kernel" || return 1
    rm -rf "$root"/{lib/modules,usr/share/{doc,locale,man,info},var/cache/apt,var/lib/apt}
    cp "$root/usr/share/base-passwd/passwd.master" "$root/etc/passwd"
    cp "$root/usr/share/base-passwd/group.master" "$root/etc/group"
    echo '127.0.0.1 localhost' > "$root/etc/hosts"
    archive "$root" > "$GUEST/root.new" && mv "$GUEST/root.new" "$GUEST/root.cpio"
}

# The machine gets a keytab and a ticket for it, so it needs no KDC.
boot() { # boot PACKAGE
    local extra=$work/extra
    rm -rf "$extra" && mkdir -p "$extra"/{test,etc/systemd/system}
    cp "$1" tests/packages/{guest,parts}.sh "$dir/ccache" "$dir/keytabs/zookeeper.keytab" "$extra/test"
    cp "$dir/krb5.conf" "$extra/etc"
    cat > "$extra/etc/systemd/system/test.service" <<X
[Unit]
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
ExecStart=/bin/bash /test/guest.sh /test/${1##*/} $realm
StandardOutput=tty
X
    { cat "$GUEST/root.cpio"; archive "$extra"; } > "$work/initrd"
    timeout 900 qemu-system-aarch64 -machine virt -cpu cortex-a72 -m 2048 -nic none -nographic -no-reboot \
        -kernel "$GUEST/kernel" -initrd "$work/initrd" \
        -append 'quiet panic=-1 rdinit=/lib/systemd/systemd systemd.unit=test.service systemd.firstboot=off' < /dev/null |
        tr -d '\r' > "$work/console"
    grep -aoE '(ok      |FAILED  ).*' "$work/console"
    grep -aq 'all parts passed' "$work/console" || fail "${1##*/}: $(tail -n 20 "$work/console")"
}

serve() { # serve N: member 3 is the emulated one
    local command=("$native")
    [ "$1" != 3 ] || command=($EMULATOR -p 65536 "$work/unpacked/usr/bin/oxkeeper")
    "${command[@]}" serve "$work/$1/zoo.cfg" >> "$work/$1/log" 2>&1 &
    servers[$1]=$!
}
becomes() { # becomes N MODE
    for _ in $(seq 300); do
        "$native" status "$work/$1/zoo.cfg" 2>&1 | grep "Mode: $2" && return
        sleep 0.2
    done
    tail -n 3 "$work/$1/log"
    return 1
}
ask() { "$native" shell -server "127.0.0.1:${client[$1]}" "${@:2}"; }
agree() { ask "$1" sync / && ask "$2" sync / && "$native" diff --numbers "127.0.0.1:${client[$1]}" "127.0.0.1:${client[$2]}"; }

mixed() { # mixed DEB
    local n client=() members=
    dpkg-deb -x "$1" "$work/unpacked"
    for n in 1 2 3; do
        client[n]=$(free_port $((22000 + 200 * n)))
        members+="server.$n=127.0.0.1:$(free_port $((22060 + 200 * n))):$(free_port $((22120 + 200 * n)));127.0.0.1:${client[n]}"$'\n'
    done
    for n in 1 2 3; do
        mkdir "$work/$n" && echo $n > "$work/$n/myid"
        printf '%s\n' "dataDir=$work/$n" initLimit=20 syncLimit=10 admin.enableServer=false forceSnapshotSync=true "$members" \
            > "$work/$n/zoo.cfg"
    done
    serve 3; serve 1
    holds "mixed: $ARCH leads" becomes 3 leader
    holds "mixed: a write through a native follower" ask 1 create /first x
    serve 2
    holds "mixed: a native member takes its snapshot" becomes 2 follower
    holds "mixed: the trees are equal" agree 2 3
    kill -KILL "${servers[3]}"; wait "${servers[3]}" 2> /dev/null
    holds "mixed: its files and digests are sound to the native binary" "$native" fsck "$work/3"
    holds "mixed: the native members go on" ask 1 create /second y
    serve 3
    holds "mixed: $ARCH follows" becomes 3 follower
    holds "mixed: a write through it" ask 3 create /third z
    holds "mixed: the trees are equal again" agree 1 3
    fails "mixed: no digest differs" grep -i 'digest.*differ' "$work"/[123]/log
}

[ "$ARCH" = arm64 ] || { not_run "packages for $ARCH: only arm64 is emulated"; exit 0; }
[ "$(id -u)" = 0 ] || { not_run "packages for $ARCH: needs root"; exit 0; }
dir=$work/realm realm=PACKAGES.TEST
. packaging/realm.sh
need_kerberos
mkdir "$dir"
export KRB5_CONFIG=$dir/krb5.conf KRB5_KDC_PROFILE=$dir/kdc/kdc.conf KRB5CCNAME=$dir/ccache
make_realm "$(free_port 18900)" zookeeper
start_kdc
kinit -k -t "$dir/keytabs/alice.keytab" alice && kvno -q zookeeper/localhost || exit 1
if base; then
    boot dist/*_$ARCH.deb
    boot dist/*.$MACHINE.rpm
else
    not_run "packages on an emulated machine: no Debian 12 root can be made here"
fi
mixed dist/*_$ARCH.deb
exit $failed

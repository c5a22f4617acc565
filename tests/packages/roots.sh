#!/bin/bash
# roots.sh: what `make package-test` does with the packages in dist/: installs, upgrades, downgrades and removes them in
# fresh roots, and starts the server from there with a Kerberos client. Says ok, FAILED or "not run" for each part, and
# ends with 0 only if nothing failed. Needs root, debootstrap, a package mirror, and for the RPM rpm.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
CACHE=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}
BASE=$CACHE/bookworm.tar
PACKAGES=libgssapi-krb5-2,krb5-user
. packaging/arch.sh
. tests/packages/parts.sh
work=$(mktemp -d "${TMPDIR:-/tmp}/oxkeeper-roots.XXXXXX")
trap 'end' EXIT

end() {
    [ -z "${kdc_pid:-}" ] || kill "$kdc_pid" 2> /dev/null
    local mount
    for mount in "$work"/*/proc "$work"/*/dev "$work"/*/realm; do
        mountpoint -q "$mount" && umount "$mount"
    done
    [ $failed != 0 ] && [ -n "${OXKEEPER_KEEP:-}" ] || rm -rf --one-file-system "$work"
}

base() {
    [ -s "$BASE" ] && return
    echo "making a Debian 12 root ..."
    local from
    from=$(mirror)
    debootstrap --variant=minbase --include=$PACKAGES bookworm "$work/base" "${from:-http://deb.debian.org/debian}" \
        > "$work/debootstrap.log" 2>&1 || { tail -n 5 "$work/debootstrap.log"; return 1; }
    mkdir -p "$CACHE" && tar -C "$work/base" -cf "$BASE.new" . && mv "$BASE.new" "$BASE"
    rm -rf "$work/base"
}

fresh() { # fresh NAME: $root
    root=$work/$1
    mkdir "$root" && tar -C "$root" -xf "$BASE"
    echo '127.0.0.1 localhost' > "$root/etc/hosts"
    mount -t proc proc "$root/proc"
    mkdir -p "$root/dev" "$root/realm"
    mount --bind /dev "$root/dev"
    mount --bind "$work/realm" "$root/realm"
}
inside() { env -u KRB5_CONFIG -u KRB5_KDC_PROFILE chroot "$root" "$@"; }
owner() { inside stat -c '%U:%G %a' "$1"; }
is() { [ "$(owner "$1")" = "$2" ] || { echo "$1: $(owner "$1"), expected $2"; return 1; }; }

# What both packages must have made of a root.
installed() { # installed FAMILY
    local file
    holds "$1: account" inside getent passwd oxkeeper
    for file in zoo.cfg jaas.conf java.env logging; do
        holds "$1: /etc/oxkeeper/$file is the group's to read" is /etc/oxkeeper/$file 'root:oxkeeper 640'
    done
    holds "$1: data directory" is /var/lib/oxkeeper 'oxkeeper:oxkeeper 700'
    holds "$1: log directory" is /var/log/oxkeeper 'oxkeeper:oxkeeper 750'
    holds "$1: binary runs" inside oxkeeper --version
    holds "$1: configuration starts a server" inside setpriv --reuid oxkeeper --regid oxkeeper --init-groups \
        oxkeeper check /etc/oxkeeper/zoo.cfg
    for file in zkServer.sh zkCli.sh zkCleanup.sh zkTxnLogToolkit.sh zkSnapShotToolkit.sh zkServer-initialize.sh; do
        holds "$1: $file is in PATH" inside test -x /usr/bin/$file
    done
    holds "$1: man page" inside test -s /usr/share/man/man1/oxkeeper-serve.1.gz
    holds "$1: help within 10 ms (of 100 tries the best)" quick
    has python3 || { not_run "$1: time from start to READY: no python3"; return; }
    holds "$1: ready within 50 ms on an empty directory (of 20 tries the best)" ready
}
# A machine that is busy with something else measures that.
busy() {
    read -r load _ < /proc/loadavg
    [ "${load%.*}" -ge "$(nproc)" ] && echo "(busy machine, load $load: not judged)"
}
quick() {
    local best=1000000000 from took
    for _ in $(seq 100); do
        from=$(date +%s%N)
        "$root/usr/bin/oxkeeper" --help > /dev/null
        took=$(($(date +%s%N) - from))
        [ $took -ge $best ] || best=$took
    done
    echo "best $((best / 1000)) us"
    [ $best -le 10000000 ] || busy
}

# As systemd would start it, from the start of the process to READY=1.
ready() {
    python3 - "$root/usr/bin/oxkeeper" "$(free_port 21950)" <<'X'
import os, shutil, socket, subprocess, sys, tempfile, time
times = []
for _ in range(20):
    home = tempfile.mkdtemp()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(home + "/notify")
        manager.settimeout(20)
        with open(home + "/zoo.cfg", "w") as config:
            config.write(f"dataDir={home}/data\nclientPort={sys.argv[2]}\nadmin.enableServer=false\n")
        begun = time.monotonic()
        server = subprocess.Popen([sys.argv[1], "serve", home + "/zoo.cfg"], stderr=subprocess.DEVNULL,
                                  env={**os.environ, "NOTIFY_SOCKET": home + "/notify"})
        while b"READY=1" not in manager.recv(4096):
            pass
        times.append(time.monotonic() - begun)
        server.terminate()
        server.wait()
    shutil.rmtree(home)
print(f"best {min(times) * 1000:.1f} ms, median {sorted(times)[10] * 1000:.1f} ms")
sys.exit(min(times) > 0.05)
X
    [ $? = 0 ] || busy
}

# The server of a root by its installed paths, with Kerberos; then data in it.
served() { # served FAMILY
    local principal="zookeeper/localhost" jaas=/etc/oxkeeper/jaas.conf krb5=/realm/krb5.conf
    install -m 640 "$work/realm/keytabs/zookeeper.keytab" "$root/etc/oxkeeper/zookeeper.keytab"
    inside chgrp oxkeeper /etc/oxkeeper/zookeeper.keytab
    cat >> "$root$jaas" <<X
Server {
  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true
    keyTab="/etc/oxkeeper/zookeeper.keytab" principal="$principal@$realm";
};
X
    cat > "$work/realm/client.jaas" <<X
Client {
  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true
    keyTab="/realm/keytabs/alice.keytab" principal="alice@$realm";
};
X
    cat >> "$root/etc/oxkeeper/zoo.cfg" <<X
authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
sessionRequireClientSASLAuth=true
java.security.auth.login.config=$jaas
java.security.krb5.conf=$krb5
admin.enableServer=false
X
    sed -i "s/^clientPort=.*/clientPort=$port/" "$root/etc/oxkeeper/zoo.cfg"
    local as=(inside setpriv --reuid oxkeeper --regid oxkeeper --init-groups env "HOME=/" "USER=oxkeeper")
    inside install -d -o oxkeeper -g oxkeeper /run/oxkeeper
    holds "$1: zkServer.sh starts it as its user" "${as[@]}" sh -c 'zkServer.sh start || { tail -n 3 /var/log/oxkeeper/*.log; exit 1; }'
    for _ in $(seq 100); do "${as[@]}" zkServer.sh status > /dev/null 2>&1 && break; sleep 0.1; done
    holds "$1: zkServer.sh status" "${as[@]}" zkServer.sh status
    local client=(inside oxkeeper shell "-Djava.security.auth.login.config=/realm/client.jaas" "-Djava.security.krb5.conf=$krb5"
        -server "localhost:$port")
    holds "$1: a Kerberos client writes" "${client[@]}" create /kept x "sasl:alice@$realm:cdrwa"
    fails "$1: nobody writes without a login" 'the server requires authentication' \
        inside oxkeeper shell -server "localhost:$port" create /not x
    holds "$1: zkServer.sh stop" "${as[@]}" zkServer.sh stop
}
# What the client wrote is in the log, and a server would start from it.
kept() {
    local log
    inside oxkeeper fsck /var/lib/oxkeeper || return 1
    for log in "$root"/var/lib/oxkeeper/version-2/log.*; do
        inside oxkeeper dump log "${log#"$root"}"
    done > "$work/transactions" 2>&1
    grep -e ' create.* /kept,' "$work/transactions"
}
edited() { grep -q sessionRequireClientSASLAuth "$root/etc/oxkeeper/zoo.cfg"; }

# repacked DEB VERSION FILE: the same package as another version.
repacked() {
    rm -rf "$work/tree"
    dpkg-deb -R "$1" "$work/tree" && sed -i "s/^Version: .*/Version: $2/" "$work/tree/DEBIAN/control" &&
        dpkg-deb -b "$work/tree" "$3" > /dev/null
}

deb_part() {
    local deb new
    deb=$(echo dist/*_$ARCH.deb)
    [ -e "$deb" ] || { not_run "deb: there is none in dist/"; return; }
    if has lintian; then
        lintian --fail-on error,warning --tag-display-limit 0 "$deb" > "$work/lintian" 2>&1 && ok "deb: lintian" ||
            { fail "deb: lintian"; cat "$work/lintian"; }
    else
        not_run "deb: lintian is not installed"
    fi
    fresh deb
    cp "$deb" "$root/ox.deb"
    holds "deb: installed" inside dpkg -i /ox.deb
    installed deb
    served deb
    new=$root/new.deb
    repacked "$deb" 99.0-1 "$new"
    holds "deb: upgraded" inside dpkg -i /new.deb
    holds "deb: edited configuration stays at the upgrade" edited
    holds "deb: modes stay at the upgrade" is /etc/oxkeeper/zoo.cfg 'root:oxkeeper 640'
    holds "deb: data stay at the upgrade" kept
    holds "deb: downgraded" inside dpkg --force-downgrade -i /ox.deb
    holds "deb: edited configuration stays at the downgrade" edited
    holds "deb: removed" inside dpkg -r oxkeeper
    holds "deb: edited configuration stays at the removal" edited
    fails "deb: the commands are gone" 1 inside test -e /usr/bin/zkServer.sh
    holds "deb: data stay at the removal" inside sh -c 'ls /var/lib/oxkeeper/version-2/log.*'
    holds "deb: purged" inside dpkg -P oxkeeper
    fails "deb: a purge removes the configuration" 1 inside test -e /etc/oxkeeper/zoo.cfg
    holds "deb: data stay even then" inside sh -c 'ls /var/lib/oxkeeper/version-2/log.*'
}

rpm_part() {
    local rpm
    rpm=$(echo dist/*.$MACHINE.rpm)
    [ -e "$rpm" ] || { not_run "RPM: there is none in dist/"; return; }
    has rpm || { not_run "RPM: rpm is not installed"; return; }
    fresh rpm
    holds "RPM: requires libraries and files, not packages" sh -c "! rpm -qp --requires '$rpm' | grep -vE '^(lib.*[.]so|/|rpmlib|config)'"
    holds "RPM: needs no feature that rpm 4.11 lacks" sh -c "! rpm -qp --requires '$rpm' | grep ^rpmlib |
        grep -vE 'CompressedFileNames|FileDigests|PayloadFilesHavePrefix|PayloadIsXz'"
    # The root is Debian's: what the package requires is there, but not in RPM's database.
    local rpms=(rpm --root "$root" --nodeps)
    holds "RPM: database" rpm --root "$root" --initdb
    holds "RPM: installed" "${rpms[@]}" -i "$rpm"
    installed RPM
    holds "RPM: verified" rpm --root "$root" -V --nodeps oxkeeper
    served RPM
    holds "RPM: the same over itself" "${rpms[@]}" -U --replacepkgs "$rpm"
    holds "RPM: edited configuration stays" edited
    holds "RPM: the shipped configuration is beside it, or unchanged" sh -c \
        "[ -e '$root/etc/oxkeeper/zoo.cfg.rpmnew' ] || grep -q sessionRequireClientSASLAuth '$root/etc/oxkeeper/zoo.cfg'"
    holds "RPM: data stay" kept
    holds "RPM: removed" "${rpms[@]}" -e oxkeeper
    fails "RPM: the binary is gone" 1 inside test -e /usr/bin/oxkeeper
    holds "RPM: edited configuration is saved" test -e "$root/etc/oxkeeper/zoo.cfg.rpmsave"
    holds "RPM: data stay at the removal" inside sh -c 'ls /var/lib/oxkeeper/version-2/log.*'
}

[ "$(id -u)" = 0 ] || { not_run "packages in fresh roots: needs root"; exit 0; }
has debootstrap || { not_run "packages in fresh roots: debootstrap is not installed"; exit 0; }
mkdir "$work/realm"
base || { not_run "packages in fresh roots: no Debian 12 root can be made here"; exit 0; }

dir=$work/realm realm=PACKAGES.TEST
. packaging/realm.sh
need_kerberos
chmod 755 "$work" "$dir"
export KRB5_CONFIG=$dir/krb5.conf KRB5_KDC_PROFILE=$dir/kdc/kdc.conf
make_realm "$(free_port 18900)" zookeeper
# The roots see the realm's directory as /realm.
start_kdc
chmod -R a+rX "$dir/keytabs" "$dir/krb5.conf"
port=$(free_port 21810)
deb_part
rpm_part
exit $failed

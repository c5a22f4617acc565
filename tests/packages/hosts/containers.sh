# shellcheck shell=bash disable=SC2154 # hosts.sh sets $work
# containers.sh: Debian hosts that boot their own systemd under systemd-nspawn. Each host has an overlay of one cached
# root file system, and a network namespace on a bridge that has no connection to the outside.

SUITE=bookworm
ROOT=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/hosts/$SUITE-$ARCH
PACKAGES=systemd-sysv,dbus,krb5-kdc,krb5-admin-server,krb5-user,dnsmasq-base,openssh-server,openssl,curl,rpm,prometheus
PACKAGES+=,adduser,default-jre,libzookeeper-java,ansible-core,sudo
RPM_ROOT=${ROOT%/*}/bullseye-$ARCH
RPM_PACKAGES=systemd-sysv,dbus,rpm,python2,krb5-user,openssh-server,sudo,procps,default-jre-headless
declare -A ADDRESS=([admin]=192.0.2.10 [zk1]=192.0.2.11 [zk2]=192.0.2.12 [zk3]=192.0.2.13 [zk4]=192.0.2.14)
# The process id of systemd-nspawn for each running host.
declare -A supervisor=()

make_root() {
    [ "$(cat "$ROOT/.complete" 2> /dev/null)" != "$PACKAGES" ] || return 0
    echo "making a root of Debian $SUITE ..."
    rm -rf --one-file-system "$ROOT"
    mkdir -p "$ROOT"
    # shellcheck disable=SC2016 # mmdebstrap passes the root to its hooks
    mmdebstrap --quiet --variant=apt --include="$PACKAGES" --dpkgopt=force-unsafe-io \
        --customize-hook='chroot "$1" sh -c "cd /opt && apt-get -qq -o APT::Sandbox::User=root download zookeeper zookeeperd"' \
        "$SUITE" "$ROOT" "deb $(mirror) $SUITE main" && adapt_root || return 1
    echo "$PACKAGES" > "$ROOT/.complete"
}

# debian13.sh replaces these functions.
adapt_root() { :; }
adapt_site_files() { :; }
prepare_host() { :; }
prepare_member() { :; }
remove_data() { on "$1" 'rm -rf /var/lib/oxkeeper'; }

# Debian 11 stands in for an older RPM distribution: it has rpm, systemd 247, and Python 2.7 as its only Python.
make_rpm_root() {
    [ "$(cat "$RPM_ROOT/.complete" 2> /dev/null)" != "$RPM_PACKAGES" ] || return 0
    rm -rf --one-file-system "$RPM_ROOT"
    # shellcheck disable=SC2016 # mmdebstrap passes the root to its hooks
    mmdebstrap --quiet --variant=essential --include="$RPM_PACKAGES" --dpkgopt=force-unsafe-io \
        --setup-hook='for d in bin sbin lib lib64; do mkdir -p "$1/usr/$d"; ln -s usr/$d "$1/$d"; done' \
        bullseye "$RPM_ROOT" "deb $(mirror) bullseye main" && resemble_rpm_host && echo "$RPM_PACKAGES" > "$RPM_ROOT/.complete"
}

# rpm knows nothing of Debian's packages, so an empty package provides what Oxkeeper requires.
resemble_rpm_host() {
    mkdir -p "$RPM_ROOT/etc/rpm" && echo '%_dbpath /var/lib/rpm' > "$RPM_ROOT/etc/rpm/macros" || return 1
    printf '%s\n' {Name,Summary,License}': base' {Version,Release}': 1' 'Provides: /bin/'{sh,bash} 'Provides: /usr/sbin/'{group,user}add \
        'Provides: lib'{'c.so.6(GLIBC_2.17)',{gcc_s.so.1,gssapi_krb5.so.2,krb5.so.3,k5crypto.so.3}'()'}'(64bit)' \
        %description %files > "$RPM_ROOT/root/base.spec"
    # shellcheck disable=SC2016 # the inner shell expands its arguments
    unshare -m sh -c 'mount -t proc proc "$0/proc" && chroot "$0" sh -c "$1"' "$RPM_ROOT" \
        'rpmbuild --quiet -bb /root/base.spec && rpm -i ~/rpmbuild/RPMS/*/base*.rpm' || return 1
    rm -rf "$RPM_ROOT/var/backups" && ln -sf bash "$RPM_ROOT/usr/bin/sh"
}

namespace() { echo "oxkeeper-$$-$1"; }

make_network() {
    local host switch
    switch=$(namespace switch)
    ip netns add "$switch" && ip -n "$switch" link add name lan up type bridge || return 1
    for host in "${!ADDRESS[@]}"; do
        ip netns add "$(namespace "$host")" &&
            ip -n "$switch" link add name "$host" up master lan type veth peer name eth0 netns "$(namespace "$host")" &&
            ip -n "$(namespace "$host")" address add "${ADDRESS[$host]}/24" dev eth0 &&
            ip -n "$(namespace "$host")" link set lo up &&
            ip -n "$(namespace "$host")" link set eth0 up || return 1
    done
}

remove_network() {
    local name
    for name in switch "${!ADDRESS[@]}"; do ip netns delete "$(namespace "$name")"; done
}

# create HOST [ROOT]: replaces the host with a fresh one, and boots it. The files in $work/site are copied into it.
create() {
    local root=$work/$1/root
    destroy "$1"
    mkdir -p "$work/$1"/{root,upper,work}
    mount -t overlay overlay -o "lowerdir=${2:-$ROOT},upperdir=$work/$1/upper,workdir=$work/$1/work" "$root" || return 1
    rm -f "$root"/etc/systemd/system/{multi-user.target.wants/{prometheus,krb5,e2scrub}*,timers.target.wants/*}
    cp -a --remove-destination "$work/site/." "$root"
    echo "$1.example.com" > "$root/etc/hostname"
    systemd-id128 new > "$root/etc/machine-id"
    boot "$1" && prepare_host "$1"
}

destroy() { # destroy HOST
    [ -d "$work/$1" ] || return 0
    shut_down "$1"
    umount "$work/$1/root" && rm -rf --one-file-system "${work:?}/$1"
}

# cgroups HOST: prints the control groups to create for the host, below those of this script. If this machine runs
# systemd, it creates them instead.
cgroups() {
    [ ! -d /run/systemd/system ] || return 0
    local mount
    for mount in $(findmnt -n -f -o TARGET -t cgroup2); do
        echo "$mount$(sed -n 's/^0:://p' /proc/$$/cgroup)/$(namespace "$1")"
    done
    for mount in $(findmnt -n -f -o TARGET -t cgroup -O name=systemd); do
        echo "$mount$(sed -n 's/^.*:name=systemd://p' /proc/$$/cgroup)/$(namespace "$1")"
    done
}

boot() { # boot HOST
    local group options=(--quiet --boot --register=no --console=read-only --resolv-conf=off --link-journal=no)
    [ -d /run/systemd/system ] || options+=(--keep-unit)
    [ -z "${OXKEEPER_ANSIBLE:-}" ] || options+=(--bind-ro="$OXKEEPER_ANSIBLE")
    (
        for group in $(cgroups "$1"); do
            mkdir -p "$group" && echo $BASHPID > "$group/cgroup.procs"
        done
        exec systemd-nspawn "${options[@]}" --directory="$work/$1/root" --machine="$(namespace "$1")" \
            --network-namespace-path="/run/netns/$(namespace "$1")" --bind-ro="$new:/test/new" --bind-ro="$old:/test/old"
    ) < /dev/null > "$work/$1/console" 2>&1 &
    supervisor[$1]=$!
    eventually on "$1" 'systemctl is-active multi-user.target' || { cat "$work/$1/console"; return 1; }
}

shut_down() { # shut_down HOST
    local group
    [ -n "${supervisor[$1]:-}" ] || return 0
    kill "${supervisor[$1]}"
    wait "${supervisor[$1]}"
    unset "supervisor[$1]"
    for group in $(cgroups "$1"); do find "$group" -depth -type d -delete; done
}

reboot_host() { shut_down "$1" && boot "$1"; }

# on HOST SCRIPT: runs the script as root in root's home directory, without a terminal. It stops at the first failure.
on() {
    local init
    [ -n "${supervisor[$1]:-}" ] && init=$(pgrep -x -P "${supervisor[$1]}" systemd) || return 1
    timeout 1800 nsenter --target "$init" --all env -i -C /root HOME=/root USER=root LC_ALL=C.UTF-8 \
        PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive bash -e -o pipefail -c "$2" < /dev/null
}

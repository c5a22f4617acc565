# shellcheck shell=bash disable=SC2154,SC2016,SC2034 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# debian13.sh: turns the hosts into Debian 13 with what current systems add: the coreutils, sudo and needrestart of Ubuntu 26.04,
# and nss-myhostname, as on RHEL 9. Each member's data is on a disk of its own.

SUITE=trixie
ROOT=${ROOT%/*}/$SUITE-$ARCH
PACKAGES=systemd-sysv,dbus,krb5-kdc,krb5-admin-server,krb5-user,dnsmasq-base,openssh-server,openssl,curl,adduser,mount
PACKAGES+=,default-jre,libzookeeper-java,ansible-core,sudo,sudo-rs,rust-coreutils,needrestart,libnss-myhostname

# Like Ubuntu, this keeps GNU's cp, mv and rm. The playbooks log in as ops, so that they need sudo.
adapt_root() {
    chroot "$ROOT" bash -e -o pipefail << 'X'
cp /usr/bin/timeout /usr/bin/gnutimeout
for tool in $(dpkg -L coreutils | grep -E '^/usr/s?bin/.' | grep -vE '/(cp|mv|rm)$'); do
    replacement=/usr/lib/cargo/bin/coreutils/${tool##*/}
    [ ! -e "$replacement" ] || cp -sf "$replacement" "$tool"
done
[[ $(readlink /usr/bin/sort) = /usr/lib/cargo/* ]]
ln -sf "$(command -v sudo-rs)" /usr/bin/sudo
grep -q '^hosts:.*myhostname.*dns' /etc/nsswitch.conf
echo '$nrconf{restart} = "a"; $nrconf{kernelhints} = 0; $nrconf{ucodehints} = 0;' > /etc/needrestart/conf.d/00-as-ubuntu.conf
useradd -m -p '*' ops
install -D -m 644 /etc/ssh/ssh_host_ed25519_key.pub /home/ops/.ssh/authorized_keys
echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops
X
}

adapt_site_files() {
    sed -i '/^\[defaults]/a remote_user = ops' "$work/site/root/.ansible.cfg" &&
        printf '%s\n' '[privilege_escalation]' 'become = true' >> "$work/site/root/.ansible.cfg"
}

# A bind mount stands in for a new file system, which belongs to root and has only lost+found.
mount_new_disk() {
    on "$1" '! mountpoint -q /var/lib/oxkeeper || umount /var/lib/oxkeeper
        rm -rf /disk
        mkdir -p /disk /var/lib/oxkeeper
        mkdir -m 700 /disk/lost+found
        echo "/disk /var/lib/oxkeeper none bind" > /etc/fstab
        mount /var/lib/oxkeeper'
}

# The scenarios interrupt a playbook with `timeout -s KILL`, which in uutils does not reach the playbook's workers.
keep_gnu_timeout_for_interruptions() {
    printf '%s\n' '#!/bin/sh' '[ "$1 $2" != "-s KILL" ] || exec gnutimeout "$@"' 'exec /usr/bin/timeout "$@"' |
        install -m 755 /dev/stdin "$work/admin/root/usr/sbin/timeout"
}

prepare_host() { if [ "$1" = admin ]; then keep_gnu_timeout_for_interruptions; else mount_new_disk "$1"; fi; }

# The package takes over a disk that was mounted first, but the tutorial mounts it afterwards.
prepare_member() { mount_new_disk "$1"; }

remove_data() { mount_new_disk "$1"; }

# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# packages.sh: the scenarios that install and upgrade the packages.

# The files that guest.sh expects in /test.
prepare_guest() {
    create_admin_host && cp tests/packages/{guest,parts}.sh "$work/admin/root/test" && on admin 'cd /test
        rm -f /bin/kill
        for name in zookeeper/localhost alice; do
            kadmin.local addprinc -randkey $name
            kadmin.local ktadd -k ${name%/*}.keytab $name
        done
        kinit -c ccache -k -t alice.keytab alice
        request="openssl req -x509 -newkey rsa:2048 -nodes"
        $request -subj /CN=authority -keyout ca.key -out ca.pem
        $request -subj /CN=localhost -CA ca.pem -CAkey ca.key -addext subjectAltName=DNS:localhost \
            -addext basicConstraints=CA:FALSE -keyout - > server.pem'
}

scenario_formats() {
    requires 'a host has a keytab and a certificate' prepare_guest || return
    on admin 'bash /test/guest.sh EXAMPLE.COM formats' || fail 'guest.sh'
}

# Prints what a package must leave alone: the running process, and the contents, owners and modes of the configuration.
installation() { process_id "$1" && on "$1" 'cd /etc/oxkeeper && sha256sum * && stat -L -c "%n %U:%G %a" *'; }

leaves_alone() { # leaves_alone HOST COMMAND ARGUMENT...
    installation "$1" > "$work/before" && "$2" "$1" "${@:3}" && installation "$1" | diff "$work/before" -
}

install_later_release() {
    on "$1" "dpkg-deb -R /test/new/*_$ARCH.deb later
        sed -i 's/^Version: .*/Version: 99-1/' later/DEBIAN/control
        find later -name zoo.cfg -o -name jaas.conf | xargs sed -i 1d
        dpkg-deb -Znone -b later /tmp/later.deb
        apt-get install -y /tmp/later.deb"
}

# A prompt fails the installation, because the commands have no standard input.
scenario_upgrade() {
    local host
    requires 'the previous release runs the ensemble of the tutorial' follow_tutorial old --reconfig || return
    for host in "${MEMBERS[@]}"; do
        holds "$host: upgraded without a prompt, a restart or a change in /etc" leaves_alone "$host" install_package new
        holds "$host: check accepts the configuration" on "$host" "oxkeeper check $CONFIG"
        holds "$host: restarted" restart "$host"
        holds "$host: it serves" serves "$host"
    done
    holds 'the ensemble is healthy' eventually each is_healthy
    holds 'the administration host is upgraded' install_package admin new
    holds "certificates are renewed from the previous release's directory" roll_out renew
    holds 'a release with other defaults does not prompt either' leaves_alone zk1 install_later_release
    holds 'nor does a downgrade' install_package zk2 old
    holds 'the downgraded member restarts' restart zk2
    holds 'every member serves' each serves
}

# shellcheck shell=bash disable=SC2016 # quoted scripts are expanded on the hosts
# migration.sh: follows the manual steps of docs/guide/migration.md from Debian's own package to its end.

install_zookeeper() { # install_zookeeper HOST
    on "$1" 'dpkg -i /opt/zookeeper_*.deb
        cd /etc/zookeeper/conf
        hostname | tr -dc 0-9 > myid
        sed -i "s|^dataDir=.*|dataDir=/var/lib/zookeeper|" zoo.cfg
        printf "%s\n" reconfigEnabled=true admin.enableServer=false 4lw.commands.whitelist=srvr,conf,mntr >> zoo.cfg
        for id in 1 2 3; do echo "server.$id=zk$id.example.com:2888:3888;2181"; done >> zoo.cfg
        chown zookeeper . zoo.cfg
        digest=$(printf super:secret | openssl sha1 -binary | base64)
        echo "JAVA_OPTS=-Dzookeeper.DigestAuthenticationProvider.superDigest=super:$digest" > /etc/default/zookeeper
        dpkg --force-confold -i /opt/zookeeperd_*.deb'
}

create_zookeeper_ensemble() {
    create_admin_host && each create && each install_zookeeper && each install_package new && each has_joined &&
        eventually on zk1 'zkCli.sh create /kept precious'
}

fits_the_ensemble() {
    eventually on "$1" 'cd / && runuser -u zookeeper -- oxkeeper check /etc/zookeeper/conf/zoo.cfg \
        --against zk1.example.com:2181,zk2.example.com:2181,zk3.example.com:2181'
}

replace_server() {
    fits_the_ensemble "$1" && step "$1" migration stop-zookeeper &&
        on "$1" '! grep -qsx java /proc/[0-9]*/comm && oxkeeper fsck /var/lib/zookeeper' &&
        step "$1" migration start-oxkeeper && runs "$1" oxkeeper && fits_the_ensemble "$1"
}

# runs HOST java|oxkeeper: that program is the only server on the host, and serves the data.
runs() {
    has_joined "$1" && on "$1" "[ \"\$(grep -hsxE 'java|oxkeeper' /proc/[0-9]*/comm)\" = $2 ]" &&
        eventually on "$1" 'zkCli.sh create -s /written x && zkCli.sh get /kept | grep -x precious'
}

# The super user comes from /etc/default/zookeeper.
reconfigure() { on zk1 "printf '%s\n' 'addauth digest super:secret' 'reconfig $1' | zkCli.sh 2>&1 | tee /dev/stderr | grep Committed"; }
file_has_observer() { on "$1" 'grep ^server.4 "$(sed -n s/^dynamicConfigFile=//p /etc/zookeeper/conf/zoo.cfg)"'; }

finish_migration() {
    step "$1" migration-details copy && step "$1" migration-details adopt && step "$1" migration-details start-alone && has_joined "$1" &&
        step "$1" migration-details purge && on "$1" '! getent passwd zookeeper && rm -r /{etc,var/lib,var/log}/zookeeper.old'
}

undo_finished_migration() {
    on "$1" 'systemctl mask zookeeper && dpkg -i /opt/zookeeper*.deb' &&
        step "$1" migration copy-back && step "$1" migration go-back
}

scenario_migration() {
    local observer='server.4=admin.example.com:2888:3888:observer;2181'
    requires "Debian's ZooKeeper runs an ensemble" create_zookeeper_ensemble || return
    holds "root's zkServer.sh reads its configuration" on zk1 'zkServer.sh status 2>&1 | grep "config: /etc/zookeeper/"'
    requires 'each server is replaced' each replace_server || return
    holds "ZooKeeper's package is upgraded on one host" on zk1 'dpkg -i /opt/zookeeper*.deb'
    holds 'the host still runs Oxkeeper' runs zk1 oxkeeper
    holds 'the host reboots' reboot_host zk1
    holds 'Oxkeeper comes back, and Java does not' runs zk1 oxkeeper
    holds 'an observer is added' reconfigure "-add $observer"
    holds 'the file that ZooKeeper would read lists it' eventually each file_has_observer
    holds 'the observer is removed' reconfigure '-remove 4'
    holds 'a host goes back' step zk2 migration go-back
    requires 'it runs ZooKeeper' runs zk2 java || return
    holds 'it is replaced again' replace_server zk2
    requires 'each host finishes the migration and purges ZooKeeper' each finish_migration || return
    holds 'the members can still be changed' eventually reconfigure "-add $observer"
    holds 'all hosts shut down' each shut_down
    holds 'all hosts boot' each boot
    holds 'they serve the data' each runs oxkeeper
    holds 'they remember the change' each on 'zkCli.sh config | grep ^server.4'
    holds 'a host goes back after the finished migration' undo_finished_migration zk2
    holds 'ZooKeeper serves the data again' runs zk2 java
}

# shellcheck shell=bash disable=SC2153,SC2154,SC2016 # other files set $work and $ROOT; quoted scripts are expanded on the hosts
# hand_built.sh: two ensembles of ZooKeeper as sites build them from a tarball. Their operator logs in as ops, with sudo.

RELEASES=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/java

create_login() {
    on "$1" 'useradd -m -s /bin/bash ops && chmod 700 ~ops && cp -r .ssh ~ops && chown -R ops: ~ops && rm .ssh/authorized_keys
        printf "ops ALL=(ALL) NOPASSWD: ALL\nDefaults umask=077\n" > /etc/sudoers.d/ops'
}

# unpack_release HOST VERSION DIRECTORY: Apache's jars, with the zkServer.sh of Debian's package.
unpack_release() {
    local home=$work/$1/root$3
    mkdir -p "$home"/{bin,conf,lib,logs} && cp "$RELEASES/zookeeper-$2"/*.jar "$home/lib" &&
        dpkg-deb --fsys-tarfile "$ROOT"/opt/zookeeper_*.deb | tar -xO ./usr/share/zookeeper/bin/zkServer.sh > "$home/bin/zkServer.sh" &&
        chmod +x "$home/bin/zkServer.sh" || return 1
    cat > "$home/bin/zkEnv.sh" <<X
ZOOCFGDIR=$3/bin/../conf ZOO_LOG_DIR=$3/logs JAVA=java CLASSPATH='$3/lib/*'
ZOOCFG=\$ZOOCFGDIR/zoo.cfg
JVMFLAGS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC'
[ ! -e \$ZOOCFGDIR/java.env ] || . \$ZOOCFGDIR/java.env
X
}

unpack_zookeeper() { # unpack_zookeeper HOST VERSION DIRECTORY
    local home=$work/$1/root$3
    unpack_release "$@" || return 1
    printf '%s\n' $'# \xca\xfd\xbe\xdd' tickTime=2000 'initLimit = 10' syncLimit=30 dataDir=/data1/zookeeper clientPort=2181 \
        preAllocSize=1024 server.{11=zk1,12=zk2,13=zk3}.example.com:2888:3888 > "$home/conf/zoo.cfg"
    on "$1" "mkdir -p /data1/zookeeper && echo 1${1#zk} > /data1/zookeeper/myid"
}

create_tarball_host() {
    create "$1" "$RPM_ROOT" && create_login "$1" && on "$1" 'echo "Defaults requiretty" >> /etc/sudoers.d/ops'
}

start_tarball_member() {
    create_tarball_host "$1" && unpack_zookeeper "$1" 3.4.14 /home/ops/zookeeper &&
        on "$1" "sed -i s/=$1.example.com/=0.0.0.0/ ~ops/zookeeper/conf/zoo.cfg && chown -R ops: ~ops" &&
        on admin "ssh -tt ops@$1.example.com sudo zookeeper/bin/zkServer.sh start"
}

# ZooKeeper 3.4 in a home directory on RPM hosts, which root starts by hand.
create_tarball_site() {
    make_rpm_root && each destroy && create_admin_host && each start_tarball_member && write_inventory ansible_pipelining=false && start_clients
}

create_hadoop_host() { create "$1" && create_login "$1" && on "$1" 'useradd -m hadoop'; }

start_hadoop_member() {
    local root=$work/$1/root
    create_hadoop_host "$1" && unpack_zookeeper "$1" 3.6.3 /opt/zookeeper &&
        on admin "kadmin.local addprinc -randkey zookeeper/$1.example.com && kadmin.local ktadd -k $1.keytab zookeeper/$1.example.com" &&
        install -D -m 400 "$work/admin/root/root/$1.keytab" "$root/etc/security/keytabs/zk.service.keytab" || return 1
    printf '%s\n' dataLogDir=/data2/txlog authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider \
        jaasLoginRenew=3600000 admin.enableServer=false >> "$root/opt/zookeeper/conf/zoo.cfg"
    echo 'SERVER_JVMFLAGS=-Djava.security.auth.login.config=/opt/zookeeper/conf/server.jaas' > "$root/opt/zookeeper/conf/java.env"
    cat > "$root/opt/zookeeper/conf/server.jaas" <<X
Server {
  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true useTicketCache=false
  keyTab="/etc/security/keytabs/zk.service.keytab" principal="zookeeper/$1.example.com@EXAMPLE.COM";
};
X
    printf '%s\n' '[Service]' Type=forking User=hadoop Exec{Start,Stop}=/opt/zookeeper/bin/zkServer.sh \
        '[Install]' WantedBy=multi-user.target | sed -E 's/^Exec(.*)=.*/& \L\1/' > "$root/etc/systemd/system/zookeeper.service"
    printf '%s\n' '[Unit]' {Requires,After}=zookeeper.service '[Service]' 'ExecStart=/bin/sleep infinity' \
        '[Install]' WantedBy=multi-user.target > "$root/etc/systemd/system/kafka.service"
    on "$1" 'mv /opt/zookeeper/conf/zoo.cfg /etc/zoo.cfg && ln -s /etc/zoo.cfg /opt/zookeeper/conf
        mkdir -p /data2/txlog && chown -R hadoop: /opt/zookeeper /data?/* /etc/security/keytabs/*
        systemctl enable --now zookeeper kafka'
}

# ZooKeeper 3.6 with Kerberos for clients, under a unit that another one requires.
create_hadoop_site() { each destroy && create_admin_host && each start_hadoop_member && write_inventory ansible_become_flags=-i && start_clients; }

# write_inventory [VARIABLE]: its names are not those of the server lines.
write_inventory() {
    printf '%s\n' '[oxkeeper]' 'node-'{'a ansible_host=zk1','b ansible_host=zk2','c ansible_host=zk3'}.example.com \
        '[all:vars]' ansible_user=ops ansible_become=true "$@" > "$work/admin/root/root/hosts.ini"
}

start_clients() {
    install_package admin new && eventually on admin 'zkCli.sh -server zk1.example.com create /kept precious' &&
        on admin 'for n in $(seq 50); do echo "create /kept/$n 数据$n"; done | zkCli.sh -server zk1.example.com' &&
        start_elector "HDFS_ZKFC_OPTS= quorum=$(echo zk{1..4}.example.com:2181 | tr ' ' ,)"
}

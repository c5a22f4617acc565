# shellcheck shell=bash disable=SC2154,SC2034,SC2016 # the other files share variables; quoted scripts are expanded on the hosts
# cluster.sh: builds the site of the rehearsal, and starts and stops its applications. They all run on the host nn1.

# shellcheck disable=SC2004 # the array is associative
ADDRESS[nn1]=192.0.2.20

start_open_member() {
    create_hadoop_host "$1" && unpack_zookeeper "$1" 3.6.3 /opt/zookeeper &&
        on "$1" 'printf "%s\n" dataLogDir=/data2/txlog maxSessionTimeout=60000 admin.enableServer=false >> /opt/zookeeper/conf/zoo.cfg
            printf "%s\n" [Service] Type=forking User=hadoop "ExecStart=/opt/zookeeper/bin/zkServer.sh start" \
                [Install] WantedBy=multi-user.target > /etc/systemd/system/zookeeper.service
            mkdir -p /data2/txlog
            chown -R hadoop: /opt/zookeeper /data?/*
            systemctl enable --now zookeeper'
}

create_open_ensemble() {
    destroy zk4
    each destroy && create_admin_host && each start_open_member && write_inventory && install_package admin new &&
        eventually on admin 'zkCli.sh -server zk1.example.com create /kept precious'
}

# A NameNode needs the directories of its web pages, which its jar lacks.
install_applications() {
    local root=$work/nn1/root files=tests/packages/hosts/rehearsal
    create nn1 && mkdir -p "$root"/{opt/{hadoop,kafka,rehearsal/webapps/{hdfs,static}},etc/hadoop,var/log/daemons,srv/hadoop/edits} &&
        cp "$RELEASES"/hadoop{,-daemons}-3.4.1/*.jar "$root/opt/hadoop" && cp "$RELEASES"/kafka-3.9.1/*.jar "$root/opt/kafka" &&
        cp $files/daemon.sh "$RELEASES/conf/log4j.properties" "$root/opt/rehearsal" &&
        cp $files/daemon@.service "$root/etc/systemd/system" && cp -r $files/conf "$root/etc/hadoop" &&
        touch "$root"/etc/hadoop/conf/{hadoop,yarn,kafka}-env.sh &&
        javac -J-XX:TieredStopAtLevel=1 --release 17 -proc:none -cp "$root/opt/hadoop/*:$root/opt/kafka/*" -d "$root/opt/rehearsal" $files/ClusterClient.java
}

start_applications() {
    on nn1 '/opt/rehearsal/daemon.sh namenode-1 -format -force
        cp -r /srv/hadoop/{1,2}
        /opt/rehearsal/daemon.sh zkfc-1 -formatZK -nonInteractive
        systemctl start daemon@client-1' && restart_programs namenode zkfc resourcemanager kafka
}

# ask_daemon PROGRAM-N ACTION: see ClusterClient.java.
ask_daemon() { on nn1 "curl -sS --fail-with-body -m 300 http://localhost:8000/${1/-//}/$2"; }

daemon_is_ready() {
    local line
    case $1 in
    namenode-*) line='Starting services required for standby state' ;;
    zkfc-*) line='Successfully transitioned NameNode' ;;
    resourcemanager-*) line='OPERATION=transitionTo(Active|Standby).*RESULT=SUCCESS' ;;
    kafka-*) line='KafkaServer id=1\] started' ;;
    esac
    grep -qsE "$line" "$work/nn1/root/var/log/daemons/$1.log"
}

# restart_daemons PROGRAM-N...: one at a time.
restart_daemons() {
    local daemon log
    for daemon; do
        log=/var/log/daemons/$daemon.log
        on nn1 "systemctl stop daemon@$daemon; [ ! -e $log ] || mv --backup=numbered $log $log.old; systemctl start daemon@$daemon" || return 1
        # A start can take minutes on a busy machine.
        eventually daemon_is_ready "$daemon" || eventually daemon_is_ready "$daemon" ||
            { on nn1 "grep -HE 'ERROR|FATAL|Exception' $log"; return 1; }
    done
}

# restart_programs PROGRAM...: all at once, but the two processes of a pair in turn.
restart_programs() {
    local program job jobs=() status=0
    for program; do
        if [ "$program" = kafka ]; then restart_daemons kafka-1; else restart_daemons "$program"-{1,2}; fi &
        jobs+=($!)
    done
    for job in "${jobs[@]}"; do wait "$job" || status=1; done
    return $status
}

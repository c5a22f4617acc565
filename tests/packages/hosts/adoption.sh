# shellcheck shell=bash disable=SC2154,SC2034,SC2016 # the other files share variables; quoted scripts are expanded on the hosts
# adoption.sh: takes the sites of hand_built.sh to a managed ensemble with Kerberos and TLS, as the manual describes.

servers_of() { on "$1" "grep -lsxE 'java|oxkeeper' /proc/[0-9]*/comm | xargs grep -H ."; }
runs_only() { [ "$(servers_of "$1" | cut -d: -f2)" = "$2" ]; } # runs_only HOST java|oxkeeper
stops_no_server() { each servers_of > "$work/servers" && "$@" && each servers_of | diff "$work/servers" -; }
kafka_of() { on "$1" 'systemctl show -p MainPID kafka'; }

# tree_of HOST: prints the data, ACL and stat of the site's znodes. The member's own zoo.cfg says how to connect.
tree_of() {
    local where=$1 options='--config $(oxkeeper status 2>&1 | sed -n "s/^Using config: //p")' port=2281
    if on admin '[ ! -e ensemble ] || grep -q ^clientPort ensemble/site.cfg'; then where=admin options='' port=2181; fi
    on "$where" "{ echo ls /kept; printf '%s\n' {'get -s',getAcl}' '/kept{,/{1..50}}; } |
        oxkeeper shell $options --server $1.example.com:$port 2> /dev/null | grep -E \"^(.1, |'|: |数据|precious|\w+ = )\""
}

has_the_tree() { tree_of "$1" | diff "$work/tree" -; }

# keeps_the_site COMMAND...: the lock, the quorum, the tree and the dependent units survive the command.
keeps_the_site() {
    each kafka_of > "$work/kafka" && undisturbed "$@" && each has_the_tree && each kafka_of | diff "$work/kafka" -
}

switches_to() { keeps_the_site play "${@:2}" && each runs_only "$1"; } # switches_to java|oxkeeper STEP [OPTIONS]

# refuses_while HOST SCRIPT UNDO PATTERN STEP [OPTIONS]
refuses_while() {
    local status
    on "$1" "$2" && stops_no_server is_refused "${@:4}"
    status=$?
    on "$1" "$3" && return $status
}

refuses_other_directory() {
    on admin 'oxkeeper setup --realm EXAMPLE.COM --out other zk{1,2,3}.example.com' &&
        stops_no_server is_refused "not this directory's ensemble" apply '-e oxkeeper_directory=other -e oxkeeper_force=true' &&
        cp -r "$work/admin/root/root/other/hosts/zk1.example.com" "$work/zk1/root/root/other" &&
        on zk1 'if sh other/install.sh --force 2> said; then exit 1; fi; grep "keeps data in /data1/zookeeper" said'
}

adopts_again() {
    on admin 'mv ensemble first' && play migrate && said 'manages this member already' &&
        stops_no_server play migrate '-e oxkeeper_force=true' && on admin 'diff -r first ensemble && rm -r first'
}

uses_variables_of_the_play() {
    on admin 'echo "[{import_playbook: oxkeeper.ensemble.upgrade, vars: {ansible_user: ops, ansible_become: true}}]" > own.yml
        ansible-playbook -i zk1.example.com, --check own.yml'
}

# while_writing COMMAND...: the members' numbers of znodes never stand still.
while_writing() {
    local status
    on admin 'systemd-run --unit=writer -p Restart=always -p StandardOutput=null sh -c \
        "while echo create -s /written x; do sleep 0.05; done | sh /root/ensemble/shell.sh"' && "$@"
    status=$?
    on admin 'systemctl stop writer' && return $status
}

shows_edit() { refuses_while zk2 "echo maxCnxns=77 >> $1" "sed -i --follow-symlinks '\$d' $1" 'differ.*maxCnxns' apply && said oxkeeper_force; }

migrate_back_and_forth() {
    tree_of zk1 > "$work/tree"
    requires 'the tree is recorded' grep -x 数据50 "$work/tree" || return
    requires 'the site migrates' switches_to oxkeeper migrate '-e oxkeeper_add_lines=true' || return
    holds 'apply changes nothing' stops_no_server is_settled apply
    requires 'it goes back' switches_to java migrate-back || return
    holds 'apply leaves ZooKeeper alone' stops_no_server is_refused 'ZooKeeper runs' apply
    holds "the site's own commands restart a ZooKeeper" undisturbed on admin "ssh -tt ops@zk1.example.com sudo $1"
    holds 'it serves' eventually has_the_tree zk1
    requires 'it migrates again, while a client writes' while_writing switches_to oxkeeper migrate
}

manage_the_site() { # manage_the_site ZOO_CFG
    local drop_in=/etc/systemd/system/oxkeeper.service.d/zookeeper.conf
    holds 'a migrated site gets its directory with one command' adopts_again
    holds 'the directory of a new ensemble is refused, even with force' refuses_other_directory
    holds 'another dataLogDir is refused' refuses_while admin 'echo dataLogDir=/data3 >> ensemble/site.cfg' \
        "sed -i '\$d' ensemble/site.cfg" 'would use /data3' apply
    holds 'so is a service that has moved to another zoo.cfg' refuses_while zk2 \
        "cp $1 /etc/moved.cfg && sed -i.old '/^ExecStart=./s| [^ ]*\$| /etc/moved.cfg|' $drop_in && systemctl daemon-reload" \
        "mv $drop_in.old $drop_in && systemctl daemon-reload" 'reads /etc/moved.cfg' apply
    holds 'so is an invalid setting' with_setting maxClientCnxns=many stops_no_server is_refused maxClientCnxns apply
    set_site snapCount=50000
    holds 'an edit on one member is named' shows_edit "$1"
    holds 'a setting is changed' keeps_the_site play apply
    holds "commands find the service's zoo.cfg" eventually each on 'oxkeeper status --ensemble && oxkeeper check | grep snapCount=50000'
    setup --backups > /dev/null 2>&1
    holds 'backups are scheduled' keeps_the_site restarts_no_member play apply
    holds 'the members have backups' each on 'oxkeeper backup verify /var/backups/oxkeeper/auto-*'
}

# The restarts interrupt the service, but not for as long as a session lasts.
survives_outage() { play install '-e oxkeeper_allow_outage=true' && undisturbed each has_the_tree; }

# A survivor could not log in after its restart, so the outage would not end.
refuses_outage_without_kdc() {
    local MEMBERS=(zk1 zk2)
    destroy zk4 && setup --remove zk4.example.com && refuses_while admin 'systemctl stop krb5-kdc' 'systemctl start krb5-kdc' \
        'not safe to stop' apply '-e oxkeeper_allow_outage=true -e oxkeeper_timeout=10'
}

keeps_renewed_keytab() {
    local keytab=/etc/security/keytabs/zk.service.keytab
    on zk1 "printf '%s\n' 'addent -password -p other -k 1 -e aes256-cts' any 'wkt $keytab' | ktutil" &&
        is_settled apply '-e oxkeeper_force=true' && on zk1 "klist -k $keytab | grep other"
}

# replace_dead_member CREATOR: first under the same name, and then under a new one.
replace_dead_member() {
    holds 'an empty machine takes the name of a dead one' "$1" zk3
    requires 'apply makes it a member' keeps_the_site play install || return
    MEMBERS=(zk1 zk2)
    holds 'a machine with a new name is ready' "$1" zk4
    setup --add zk4.example.com --remove zk3.example.com > /dev/null 2>&1
    on admin '[ ! -e ensemble/kadmin.sh ] || sh ensemble/kadmin.sh' > /dev/null 2>&1
    on zk3 'rm /etc/sudoers.d/ops'
    holds 'a member that only refuses the login does not count as dead' play install --check
    destroy zk3
    holds 'once it is dead, apply asks before it interrupts the service' stops_no_server is_refused oxkeeper_allow_outage install
    MEMBERS+=(zk4)
    requires 'it replaces the member' survives_outage || return
    holds 'the new member votes' on zk4 'oxkeeper status --ensemble | grep "Safe to stop.*: member 11, member 12, member 14"'
}

stage() { step admin securing "$1" && keeps_the_site play apply; }

refuses_skipped_stage() {
    on admin 'cp ensemble/site.cfg saved.cfg' && step admin securing use && step admin securing require &&
        refuses_while admin true 'cp saved.cfg ensemble/site.cfg && oxkeeper setup --out ensemble' 'stage' apply
}

give_elector_credentials() {
    on admin "systemctl stop elector; systemctl reset-failed; rm -r elector.out /opt/elector
        sh ensemble/shell.sh delete $LOCK || true" && start_secured_elector
}

requires_kerberos_and_tls() {
    on admin "if (: > /dev/tcp/$1.example.com/2181); then exit 1; fi
        ! timeout 20 oxkeeper shell -server $1.example.com:2281 --tls-ca ensemble/clients/ca.pem get /kept" &&
        on "$1" '[ "$(oxkeeper check | grep -cE " (sslQuorum|quorum.auth.serverRequireSasl|portUnification)=true ")" = 2 ]' && serves "$1"
}

secure_the_site() { # secure_the_site new-kerberos|own-kerberos
    requires 'Kerberos is prepared' step admin securing "$1" || return
    requires 'stage 1: the members accept Kerberos and TLS' stage accept || return
    holds 'a stage cannot be skipped' refuses_skipped_stage
    holds 'the way back is refused' stops_no_server is_refused 'First undo' migrate-back '-e oxkeeper_directory=ensemble -i ensemble/inventory'
    requires 'stage 2: they use both' stage use || return
    requires 'the elector gets credentials' give_elector_credentials || return
    requires 'stage 3: they require both' stage require || return
    holds 'only clients with both are served' each requires_kerberos_and_tls
    holds 'a second run changes nothing' stops_no_server is_settled apply
    holds 'a host reboots' reboot_host zk1
    holds 'it serves' serves zk1
    holds 'ZooKeeper stays off' runs_only zk1 oxkeeper
    fails 'Ansible has printed no deprecation warning' 1 grep DEPRECATION "$work/log"
}

refuses_container_for_3_4() {
    on admin 'sh ensemble/shell.sh create -c /container' && stops_no_server is_refused 'does not support.*Container' migrate-back
}

scenario_adoption_tarball() {
    local MEMBERS=(zk1 zk2 zk3) inventory=hosts.ini package="\$(ls /test/new/*.$MACHINE.rpm)"
    destroy zk4
    : > "$work/log"
    requires 'root runs a tarball of ZooKeeper 3.4 on RPM hosts' create_tarball_site || return
    holds 'a boot script on the last host stops the migration' refuses_while zk3 \
        'echo /home/ops/zookeeper/bin/zkServer.sh start > /etc/rc.local' 'rm /etc/rc.local' rc.local migrate
    holds 'so does an enabled unit that is not in use' refuses_while zk3 \
        'printf "[Service]\nExecStart=/opt/zkServer.sh --config /etc start\n" > /etc/systemd/system/zk.service
        systemctl add-wants multi-user.target zk' 'systemctl disable zk' zk.service migrate
    migrate_back_and_forth 'zookeeper/bin/zkServer.sh restart' || return
    holds 'a container znode bars the way back to 3.4' refuses_container_for_3_4
    manage_the_site /home/ops/zookeeper/conf/zoo.cfg
    replace_dead_member create_tarball_host && secure_the_site new-kerberos
}

# ZooKeeper 3.4 trusts the name of a snapshot, so an empty one leaves a member in sync without the tree.
empty_the_tree_of_zk1() {
    on zk1 'systemd-run --unit=empty java -Dzookeeper.snapCount=2 -cp ~ops/zookeeper/lib/\* \
            org.apache.zookeeper.server.ZooKeeperServerMain 2182 /root/empty' &&
        eventually on admin 'for _ in 1 2 3; do zkCli.sh -server zk1.example.com:2182 ls /; done' &&
        on zk1 'data=/data1/zookeeper/version-2
            zxid=$(exec 3<> /dev/tcp/localhost/2181; printf srvr >&3; sed -n "s/^Zxid: 0x//p" <&3)
            ~ops/zookeeper/bin/zkServer.sh stop
            rm -f $data/{log,snapshot}.*
            systemctl stop empty
            cp "$(ls empty/version-2/snapshot.* | head -n 1)" $data/snapshot.$zxid' &&
        on admin 'ssh -tt ops@zk1.example.com sudo zookeeper/bin/zkServer.sh start' &&
        eventually on admin 'oxkeeper status --server zk1.example.com:2181'
}

scenario_adoption_other_tree() {
    local inventory=hosts.ini package="\$(ls /test/new/*.$MACHINE.rpm)"
    destroy zk4
    requires 'root runs a tarball of ZooKeeper 3.4 on RPM hosts' create_tarball_site || return
    requires 'one member loses its tree unnoticed' empty_the_tree_of_zk1 || return
    holds 'the migration stops before it replaces a server' \
        stops_no_server is_refused 'tree of node-a differs' migrate '-e oxkeeper_add_lines=true -e oxkeeper_timeout=10'
}

scenario_adoption_kerberos() {
    local MEMBERS=(zk1 zk2 zk3) inventory=hosts.ini unit='/etc/systemd/system/kafka.service && systemctl daemon-reload'
    destroy zk4
    : > "$work/log"
    requires 'hadoop runs ZooKeeper 3.6 with Kerberos' create_hadoop_site || return
    holds 'a unit that cannot outlive ZooKeeper stops the migration' refuses_while zk3 \
        "sed -i s/^Requires/BindsTo/ $unit" "sed -i s/^BindsTo/Requires/ $unit" 'kafka.service cannot run' migrate
    migrate_back_and_forth 'systemctl restart zookeeper' || return
    holds 'the dependent unit can be restarted' stops_no_server each on 'systemctl restart kafka && systemctl is-active kafka'
    holds "a site's own playbook can import one, with its variables" uses_variables_of_the_play
    manage_the_site /opt/zookeeper/conf/zoo.cfg
    holds 'force spares a keytab that was renewed on its host' keeps_renewed_keytab
    replace_dead_member create_hadoop_host && secure_the_site own-kerberos || return
    holds 'zoo.cfg is still a link' on zk1 'test -L /opt/zookeeper/conf/zoo.cfg'
    holds 'the dependent unit has started at boot' on zk1 'systemctl is-active kafka'
    holds 'the CA is rotated' keeps_the_site rotate_adopted_ca
    setup --session-secret > /dev/null 2>&1
    holds 'a session secret is put into use' keeps_the_site play replace-secret
    holds 'no outage begins while the KDC is down' refuses_outage_without_kdc
    holds 'with the KDC, the dead member is removed' play apply '-e oxkeeper_allow_outage=true'
}

rotate_adopted_ca() {
    on admin 'printf "[oxkeeper_clients]\nadmin.example.com\n" > clients' && play replace-ca '-i clients' && each presents_issued
}

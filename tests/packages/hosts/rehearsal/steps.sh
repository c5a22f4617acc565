# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# steps.sh: what the operator does in the rehearsal. Every command and edit is one that the guide names.

migrate_cluster() { play migrate '-e oxkeeper_add_lines=true' && each runs_only oxkeeper; }
schedule_cluster_backups() { setup --backups && play apply && each on 'oxkeeper backup verify /var/backups/oxkeeper/auto-*'; }

# apply_securing STEP...
apply_securing() {
    local name
    for name; do step admin securing "$name" || return 1; done
    play apply
}

create_client_keytabs() {
    on admin 'mkdir keytabs
        for principal in {hdfs,yarn}/nn{1,2}.example.com kafka/nn1.example.com; do
            kadmin.local addprinc -randkey $principal
            kadmin.local ktadd -k keytabs/${principal%/*}.keytab $principal
        done
        scp -r keytabs nn1.example.com:/etc/security'
}

move_hadoop() {
    create_client_keytabs && on nn1 'cp -r /etc/hadoop/conf old-conf' && step admin tutorial copy-clients &&
        step nn1 tutorial configure-zkfc && on nn1 'cd /etc/hadoop/conf
            echo ". /etc/oxkeeper-clients/yarn/env.sh" >> yarn-env.sh
            sed -i "\$i $(grep xi:include core-site.xml | sed s,zkfc/core,yarn/yarn,)" yarn-site.xml' &&
        restart_programs zkfc resourcemanager
}

# This broker has no chroot to append to the new connect string.
move_kafka() {
    on nn1 'cd /etc/hadoop/conf
        echo ". /etc/oxkeeper-clients/kafka/env.sh" >> kafka-env.sh
        sed "s/^# *zookeeper.connect=/zookeeper.connect=/" /etc/oxkeeper-clients/kafka/server.properties >> server.properties' &&
        restart_daemons kafka-1
}

# The hosts lack ss, so this machine's runs in their network namespaces.
plaintext_connections() (
    # shellcheck disable=SC2317 # step calls it
    on() { ip netns exec "$(namespace "$1")" bash -ec "$2"; }
    each step securing list-plaintext
)

has_plaintext_clients() { [ "$(plaintext_connections | grep -cF "${ADDRESS[nn1]}")" = "$1" ]; } # has_plaintext_clients COUNT

finds_remaining_client() {
    step admin securing list-anonymous | tee "$work/anonymous" && grep "ip:${ADDRESS[nn1]}: .* in /brokers" "$work/anonymous" &&
        ! grep -E '/hadoop-ha|/yarn|/rmstore' "$work/anonymous" && has_plaintext_clients 1
}

# is_closed_to USER ZNODE...
is_closed_to() {
    on admin "for znode in ${*:2}; do
        oxkeeper shell -server zk1.example.com:2281 --tls-ca ensemble/clients/ca.pem --keytab keytabs/$1.keytab \\
            --principal $1/nn1.example.com@EXAMPLE.COM create \$znode/foreign > said 2>&1 || true
        grep 'Insufficient permission' said || { cat said; exit 1; }
    done"
}

kafka_subtrees() {
    ensemble_shell ls / | tail -n 1 | grep -oE '[a-z_-]+' | grep -vE '^(hadoop|yarn|rmstore|zookeeper|kept|written)' | sed 's,^,/,' | xargs
}

# The broker has only read some of its subtrees, so the review adds those to the policy that the survey has proposed for it.
review_policies() {
    on admin "subtrees=$(kafka_subtrees | tr ' ' ,)"'
        cat policies.cfg
        for policy in $(sed -n "s/\.mode=report$//p" policies.cfg); do sed -i "/^$policy\./d" policies.cfg; done
        policy=$(sed -n "s/\.all=sasl:kafka$//p" policies.cfg | grep .)
        sed -i "s|^$policy\.path=.*|$policy.path=$subtrees|" policies.cfg'
}

close_znodes() {
    step admin securing propose && review_policies && apply_securing enforce &&
        is_closed_to kafka /hadoop-ha/cluster /yarn-leader-election /rmstore && is_closed_to yarn /hadoop-ha "$(kafka_subtrees)"
}

# Follows "Restrict open znodes" in access.md. Both ZKFCs match this ACL only if their principals are mapped.
restrict_hdfs_acls() {
    on admin 'export OXKEEPER_PROFILE=ensemble/admin/profile
        oxkeeper acl audit /hadoop-ha --plan close.jsonl --owner sasl:hdfs || [ $? = 1 ]
        oxkeeper acl apply close.jsonl --undo undo.jsonl' && ensemble_shell getAcl /hadoop-ha/cluster | grep "'sasl,'hdfs"
}

# change_member_key HOST add-key|remove-key
change_member_key() {
    on "$1" 'cp /etc/oxkeeper-keys/zookeeper.keytab previous.keytab' &&
        step admin security "$2" "kadmin() { kadmin.local -q \"\${4//HOST/$1.example.com}\"; }" && play apply &&
        on "$1" 'oxkeeper doctor keytab; ! cmp /etc/oxkeeper-keys/zookeeper.keytab previous.keytab' && serves "$1"
}

replace_cluster_member() { create_hadoop_host "$1" && play install && serves "$1"; }

note_restore_point() { backup_point > "$work/point" && mkdir "$work/at-point" && cp "$work"/created-{kafka,resourcemanager} "$work/at-point"; }

# Both pairs have failed over since the point. That round's topic and application are lost, but HDFS keeps its directory.
restore_cluster() {
    ensemble_shell deleteall /brokers/topics/round-1 && restore_ensemble '' "$(cat "$work/point")" &&
        cp "$work"/at-point/* "$work" && eventually active_instance namenode && restart_programs zkfc resourcemanager kafka
}

reopen_znodes() { apply_securing reopen && step admin securing reopen-acls SUBTREE=/hadoop-ha; }
undo_stage() { step admin securing undo "STAGE=$1" && play apply; }
move_clients_back() { on nn1 'cp old-conf/* /etc/hadoop/conf' && restart_programs zkfc resourcemanager kafka; }

# shellcheck shell=bash disable=SC2034 # the other files share variables
# rehearsal.sh: follows the whole guide, while two NameNodes with ZKFC, two ResourceManagers and a Kafka broker use the ensemble.

. tests/packages/hosts/rehearsal/cluster.sh
. tests/packages/hosts/rehearsal/checks.sh
. tests/packages/hosts/rehearsal/steps.sh

# rehearse DESCRIPTION COMMAND...
rehearse() { requires "$@" && requires '  HDFS and YARN fail over, and Kafka creates a topic' applications_work; }

rehearse_migration() {
    requires 'hadoop runs a tarball of ZooKeeper 3.6 without security' create_open_ensemble &&
        requires 'HDFS, YARN and Kafka are installed' install_applications &&
        rehearse 'they start' start_applications &&
        rehearse 'the site migrates' keeps_sessions migrate_cluster &&
        rehearse 'it gets backups' keeps_sessions schedule_cluster_backups
}

rehearse_securing() {
    rehearse 'stage 1: the members accept Kerberos and TLS' keeps_sessions apply_securing copy new-kerberos accept &&
        rehearse 'stage 2: they use both' keeps_sessions apply_securing use &&
        rehearse 'HDFS and YARN get the generated files' move_hadoop &&
        rehearse 'the members record anonymous clients' keeps_sessions apply_securing record-anonymous &&
        requires 'the report and ss find the broker' finds_remaining_client &&
        rehearse 'Kafka gets the generated files' move_kafka &&
        requires 'no client uses the old port' has_plaintext_clients 0 &&
        rehearse 'stage 3: the members require both' keeps_sessions apply_securing require &&
        requires 'only clients with both are served' each requires_kerberos_and_tls &&
        rehearse 'the members record who uses which subtree' keeps_sessions apply_securing survey &&
        requires 'the broker restarts meanwhile' restart_daemons kafka-1 &&
        rehearse 'the proposed policies close the znodes' keeps_sessions close_znodes &&
        rehearse 'the znodes of HDFS also get ACLs' keeps_sessions restrict_hdfs_acls
}

# The guide removes an old key when its tickets have expired. Here, the restarts of the restore discard them.
rehearse_maintenance() {
    rehearse 'a member gets a new key' keeps_sessions change_member_key zk1 add-key &&
        rehearse 'an empty machine replaces a member' keeps_sessions replace_cluster_member zk3 &&
        rehearse 'a point to restore is noted' note_restore_point &&
        rehearse 'the ensemble is restored after an accident' restore_cluster &&
        rehearse 'the old key is removed' keeps_sessions change_member_key zk1 remove-key
}

rehearse_going_back() {
    rehearse 'the znodes are reopened' keeps_sessions reopen_znodes &&
        rehearse 'stage 3 is undone' keeps_sessions undo_stage 3 &&
        rehearse 'stage 2 is undone' keeps_sessions undo_stage 2 &&
        rehearse 'the clients get their old settings' move_clients_back &&
        rehearse 'stage 1 is undone' keeps_sessions undo_stage 1 &&
        requires 'no member has settings for Kerberos or TLS' each on '! grep -iE "ssl|sasl|kerberos|secure" /opt/zookeeper/conf/zoo.cfg'
}

scenario_rehearsal() {
    local MEMBERS=(zk1 zk2 zk3) inventory=hosts.ini rounds=0
    rehearse_migration && rehearse_securing && rehearse_maintenance && rehearse_going_back
    destroy nn1
}

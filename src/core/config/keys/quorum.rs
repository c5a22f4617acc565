//! Key table entries for ensemble membership, elections, synchronization, observers, reconfiguration and SASL
//! between servers.

use super::row::*;

/// The reason why `oraclePath` is refused.
const ORACLE: &str = "an oracle file can let both servers become leader, which loses the writes that one of them \
     acknowledged; add a third server instead";

table! {
    Area::Quorum => {
        INIT_LIMIT: i64 =
            "initLimit" "" ANY_INT, "0" "ticks" WORKS, "Time allowed for a server to connect to the leader and synchronize with it. Required in an \
                 ensemble.";
        SYNC_LIMIT: i64 =
            "syncLimit" "" ANY_INT, "0" "ticks" WORKS, "Time allowed for a server to acknowledge a message from the leader. Required in an ensemble.";
        CONNECT_TO_LEARNER_MASTER_LIMIT: i64 =
            "connectToLearnerMasterLimit" "" ANY_INT, "0" "ticks" WORKS, "Time allowed for connecting to the leader. 0 means initLimit.";
        "electionAlg" "" int(3, 3), "3" "" WORKS, "Leader election algorithm. Only algorithm 3 is supported.";
        QUORUM_LISTEN_ON_ALL_IPS: bool =
            "quorumListenOnAllIPs" "" BOOL, "false" "" WORKS, "Bind the quorum and election ports to all addresses.";
        MULTI_ADDRESS_ENABLED: bool =
            "multiAddress.enabled" "zookeeper.multiAddress.enabled" BOOL, "false" "" WORKS, "Allow a server line to list several addresses.";
        MULTI_ADDRESS_REACHABILITY_CHECK_TIMEOUT_MS: i64 =
            "multiAddress.reachabilityCheckTimeoutMs" "zookeeper.multiAddress.reachabilityCheckTimeoutMs" ANY_INT, "1000" "ms" no_effect("Oxkeeper connects to each of a server's addresses independently"), "Timeout of the reachability check for each address of a server.";
        MULTI_ADDRESS_REACHABILITY_CHECK_ENABLED: bool =
            "multiAddress.reachabilityCheckEnabled" "zookeeper.multiAddress.reachabilityCheckEnabled" BOOL, "true" "" no_effect("Oxkeeper connects to each of a server's addresses independently"), "Check which addresses of a server are reachable before connecting.";
        ORACLE_PATH: PathBuf =
            "oraclePath" "" PATH, "" "" KeySupport::Refused(ORACLE), "Path of an oracle file that breaks ties in an ensemble of two servers.";
        SERVER_LINES: Family =
            "server.<id>" "" ConfigValueKind::Member, "" "" WORKS, "Defines an ensemble member as `host:quorumPort:electionPort[:role]`, optionally followed \
                 by `;[host:]clientPort`. Separate several quorum addresses with `|`.";
        "server.<id> (secure client part)" "" ConfigValueKind::Member, "" "" WORKS, "As in ZooKeeper 3.10, a server line can end with `;[host:]secureClientPort`, as in \
             `;2181;2281` or `;;2281`. ZooKeeper 3.9 cannot be a member of an ensemble \
             with such a line. A reconfiguration can move this port, but cannot add one to an existing member.";
        "group.<gid>" "" TEXT, "" "" WORKS, "Ids of the servers in one group of a hierarchical quorum, separated by colons.";
        "weight.<sid>" "" TEXT, "" "" WORKS, "Voting weight of a server in a hierarchical quorum, 0 or more. A server without this key \
             has weight 1.";
        COMMIT_LOG_COUNT: i64 =
            "commitLogCount" "zookeeper.commitLogCount" raised(500), "500" "proposals" WORKS, "Number of committed proposals kept in memory to synchronize lagging servers. At least 500.";
        SNAPSHOT_SIZE_FACTOR: f64 =
            "snapshotSizeFactor" "zookeeper.snapshotSizeFactor" ConfigValueKind::Float(-1e9, 1.0), "0.33" "ratio" WORKS, "A lagging server is synchronized from the transaction log instead of a snapshot if the \
                 missing transactions take up no more than this fraction of the snapshot's size. A negative \
                 value disables synchronization from the log.";
        FASTLEADER_MIN_NOTIFICATION_INTERVAL: i64 =
            "fastleader.minNotificationInterval" "zookeeper.fastleader.minNotificationInterval" from(1), "200" "ms" WORKS, "Initial interval between repeated election notifications.";
        FASTLEADER_MAX_NOTIFICATION_INTERVAL: i64 =
            "fastleader.maxNotificationInterval" "zookeeper.fastleader.maxNotificationInterval" from(1), "60000" "ms" WORKS, "Maximum interval between repeated election notifications. For a non-voting member it is \
                 capped at 10 s.";
        LEADER_MAX_TIME_TO_WAIT_FOR_EPOCH: i64 =
            "leader.maxTimeToWaitForEpoch" "zookeeper.leader.maxTimeToWaitForEpoch" ANY_INT, "-1" "ms" WORKS, "After waiting this long for a quorum, a new leader gives up as soon as a server that voted \
                 for it starts another election. With -1, only initLimit applies.";
        ELECTION_HOLD_MS: i64 =
            "electionHoldMs" "zookeeper.electionHoldMs" from(0), "5000" "ms" WORKS, oxkeeper_only, "How long a member keeps client connections open while it has no leader, up \
                 to two thirds of each connection's session timeout. With 0 they are closed immediately, as \
                 in ZooKeeper.";
        PEER_SILENCE_MS: i64 =
            "peerSilenceMs" "zookeeper.peerSilenceMs" from(0), "1000" "ms" WORKS, oxkeeper_only, "A new election starts if \
                 a quorum of voters that can reach each other has heard nothing from an Oxkeeper leader for \
                 this long. 0 disables this. See failover.md.";
        SESSION_LEASES: bool =
            "sessionLeases" "zookeeper.sessionLeases" BOOL, "true" "" WORKS, oxkeeper_only, "A member that has lost contact with a quorum \
                 stops answering before its clients' sessions can expire. With false, it answers until syncLimit, as \
                 in ZooKeeper, which requires peerSilenceMs=0 on all members. See failover.md.";
        EMPTY_MEMBER_WAIT: i64 =
            "emptyMemberWait" "zookeeper.emptyMemberWait" ANY_INT, "-1" "ms" WORKS, oxkeeper_only, "How long a member without data waits for unresponsive voters before it votes to form a \
                 new, empty ensemble. With -1, it waits until every voter has started.";
        SHUTDOWN_DRAIN_MS: i64 =
            "shutdownDrainMs" "zookeeper.shutdownDrainMs" int(0, crate::limits::DRAIN_MAX_MS as i64), "5000" "ms" WORKS, oxkeeper_only, "At shutdown, a member closes its client connections gradually over at most \
                 this period. 0 closes them all at once.";
        LEADER_EPOCH_END: i64 =
            "leader.epochEnd" "zookeeper.leader.epochEnd" long(100), "4294967295" "transactions" WORKS, oxkeeper_only, "The value of the zxid counter at which the leader steps down so that a new \
                 epoch begins. Lower it only to rehearse a counter rollover in a test ensemble.";
        LEADER_MAX_CONCURRENT_SNAP_SYNCS: i64 =
            "leader.maxConcurrentSnapSyncs" "zookeeper.leader.maxConcurrentSnapSyncs" from(1), "10" "learners" WORKS, "Observers must wait to synchronize while this many snapshot transfers are in progress.";
        LEADER_MAX_CONCURRENT_DIFF_SYNCS: i64 =
            "leader.maxConcurrentDiffSyncs" "zookeeper.leader.maxConcurrentDiffSyncs" from(1), "100" "learners" WORKS, "Observers must wait to synchronize while this many incremental (DIFF) transfers are in \
                 progress.";
        "leader.closeSocketAsync" "zookeeper.leader.closeSocketAsync" BOOL, "false" "" no_effect("closing a connection never blocks a thread"), "Close connections to learners on a separate thread.";
        "learner.closeSocketAsync" "zookeeper.learner.closeSocketAsync" BOOL, "false" "" no_effect("closing a connection never blocks a thread"), "Close the connection to the leader on a separate thread.";
        "learner.asyncSending" "zookeeper.learner.asyncSending" BOOL, "false" "" no_effect("sending never blocks a thread"), "Send packets to the leader on a separate thread.";
        LEADER_SERVES: bool =
            "leaderServes" "zookeeper.leaderServes" YES_NO, "yes" "" WORKS, "With `no`, the leader does not accept client connections.";
        LINEARIZABLE_SYNC: bool =
            "linearizableSync" "zookeeper.linearizableSync" BOOL, "true" "" WORKS, oxkeeper_only, "The leader answers a sync only after a quorum has confirmed that it is \
                 still the leader, so a read after a sync is linearizable. With false, a deposed leader can answer a sync, as in ZooKeeper.";
        LEADER_CONNECT_DELAY_DURING_RETRY_MS: i64 =
            "leaderConnectDelayDuringRetryMs" "zookeeper.leaderConnectDelayDuringRetryMs" from(0), "100" "ms" WORKS, "Delay between attempts to connect to the leader.";
        CNX_TIMEOUT: i64 =
            "cnxTimeout" "zookeeper.cnxTimeout" from(1), "5000" "ms" WORKS, "Timeout for connecting to another server's election port.";
        QUORUM_CNXN_TIMEOUT_MS: i64 =
            "quorumCnxnTimeoutMs" "zookeeper.quorumCnxnTimeoutMs" ANY_INT, "-1" "ms" WORKS, "Timeout for the handshake on an election connection. -1 means syncLimit ticks.";
        TCP_KEEP_ALIVE: bool =
            "tcpKeepAlive" "zookeeper.tcpKeepAlive" BOOL, "true" "" WORKS, "Send TCP keepalives on idle election connections every 30 seconds, so that \
                 firewalls do not forget them. ZooKeeper's default is false.";
        ELECTION_PORT_BIND_RETRY: i64 =
            "electionPortBindRetry" "zookeeper.electionPortBindRetry" from(0), "3" "attempts" WORKS, "Number of attempts to bind the election port. 0 means unlimited.";
        "forward_learner_requests_to_commit_processor_disabled" "zookeeper.forward_learner_requests_to_commit_processor_disabled" BOOL, "false" "" no_effect("requests from learners never share a queue with the leader's reads"), "Make requests from learners bypass the commit processor of ZooKeeper's leader.";
        LEADER_NODELAY: bool =
            "" "leader.nodelay" BOOL, "true" "" WORKS, "Set TCP_NODELAY on the leader's connections to learners.";
        FOLLOWER_NODELAY: bool =
            "" "follower.nodelay" BOOL, "true" "" WORKS, "Set TCP_NODELAY on a learner's connection to the leader.";
        "" "learner.asyncSending" BOOL, "false" "" no_effect("sending never blocks a thread"), "Alternative name for the key learner.asyncSending. The property with the zookeeper prefix \
             takes precedence.";
        "" "learner.closeSocketAsync" BOOL, "false" "" no_effect("closing a connection never blocks a thread"), "Alternative name for the key learner.closeSocketAsync. The property with the zookeeper \
             prefix takes precedence.";
        "" "leader.closeSocketAsync" BOOL, "false" "" no_effect("closing a connection never blocks a thread"), "Alternative name for the key leader.closeSocketAsync. The property with the zookeeper \
             prefix takes precedence.";
    }
    Area::Observers => {
        PEER_TYPE: String =
            "peerType" "" word(&["participant", "observer"]), "participant" "" WORKS, "Role of this server. The role in its server line takes precedence.";
        OBSERVER_MASTER_PORT: i64 =
            "observerMasterPort" "" int(i32::MIN as i64, 65_535), "0" "port" WORKS, "Port on which followers serve observers on behalf of the leader. It must be the same on \
                 all servers. 0 disables this.";
        LEARNER_ADDRESSES: Vec<String> =
            "quorum.learnerAddresses" "zookeeper.quorum.learnerAddresses" LIST, "" "" WORKS, oxkeeper_only, "Further IP addresses or networks from which followers and \
                 observers may connect without SASL or TLS, for example because of NAT. A server at such an address \
                 needs no server line, and receives all data.";
        SECOND_SITE_SERVERS: Vec<String> =
            "secondSite.servers" "zookeeper.secondSite.servers" LIST, "" "" WORKS, oxkeeper_only, "Ids of the observers that `oxkeeper promote` turns into the voters. The \
                 list must be the same on all servers. See second-site.md.";
        SECOND_SITE_BANDWIDTH: i64 =
            "secondSite.bandwidth" "zookeeper.secondSite.bandwidth" from(0), "0" "Mbit/s" WORKS, oxkeeper_only, "Maximum combined rate at which the leader sends data to the members of the \
                 standby site (the site that is not currently voting). 0 means unlimited.";
        SYNC_ENABLED: bool =
            "syncEnabled" "zookeeper.observer.syncEnabled" BOOL, "true" "" no_effect("an observer always writes its data to disk, so that it does not have to fetch everything \
                 again after a restart"), "Make observers write a transaction log and snapshots.";
        "follower.skipLearnerRequestToNextProcessor" "zookeeper.follower.skipLearnerRequestToNextProcessor" BOOL, "false" "" no_effect("requests from observers never share a queue with the follower's reads"), "Make requests from observers bypass the commit processor of ZooKeeper's follower.";
        OBSERVER_RECONNECT_DELAY_MS: i64 =
            "observer.reconnectDelayMs" "zookeeper.observer.reconnectDelayMs" long(0), "0" "ms" WORKS, "Maximum random delay before an observer connects. With observerMasterPort, the delay \
                 applies once per pass through the followers, not to each attempt.";
        OBSERVER_ELECTION_DELAY_MS: i64 =
            "observer.election.DelayMs" "zookeeper.observer.election.DelayMs" long(0), "200" "ms" WORKS, "Maximum random delay before an observer starts looking for a new leader.";
        OBSERVER_MASTER_SIZE_LIMIT: i64 =
            "observerMaster.sizeLimit" "zookeeper.observerMaster.sizeLimit" from(1), "33554432" "bytes" no_effect("observers are synchronized from the proposals that commitLogCount keeps in memory, and \
                 from the transaction log"), "Total size of the committed packets that a follower keeps for its observers.";
    }
    Area::Reconfig => {
        DYNAMIC_CONFIG_FILE: PathBuf =
            "dynamicConfigFile" "" PATH, "" "" WORKS, "Path of the file that holds the server, group and weight lines. If this is set, those \
                 lines must not appear in zoo.cfg.";
        STANDALONE_ENABLED: bool =
            "standaloneEnabled" "" BOOL, "true" "" WORKS, "Run in standalone mode if only one server is configured. With false, that server runs as \
                 an ensemble of one.";
        RECONFIG_ENABLED: bool =
            "reconfigEnabled" "" BOOL, "false" "" WORKS, "Allow the reconfig command.";
        "version" "" TEXT, "" "zxid" WORKS, "Version of the ensemble configuration, in hexadecimal. The .dynamic.next file contains this \
             key. The file named by dynamicConfigFile must not contain it, because that file's version is \
             part of its name.";
    }
    Area::SaslQuorum => {
        QUORUM_AUTH_ENABLE_SASL: bool =
            "quorum.auth.enableSasl" "" BOOL, "false" "" WORKS, "Enable SASL authentication between servers.";
        QUORUM_AUTH_SERVER_REQUIRE_SASL: bool =
            "quorum.auth.serverRequireSasl" "" BOOL, "false" "" WORKS, "Accept only authenticated connections from other servers. Requires quorum.auth.enableSasl \
                 and quorum.auth.learnerRequireSasl.";
        QUORUM_AUTH_LEARNER_REQUIRE_SASL: bool =
            "quorum.auth.learnerRequireSasl" "" BOOL, "false" "" WORKS, "Authenticate when connecting to another server. Requires quorum.auth.enableSasl.";
        QUORUM_AUTH_LEARNER_SASL_LOGIN_CONTEXT: String =
            "quorum.auth.learner.saslLoginContext" "" TEXT, "QuorumLearner" "" WORKS, "Name of the JAAS section for outgoing connections to other servers.";
        QUORUM_AUTH_SERVER_SASL_LOGIN_CONTEXT: String =
            "quorum.auth.server.saslLoginContext" "" TEXT, "QuorumServer" "" WORKS, "Name of the JAAS section for incoming connections from other servers.";
        QUORUM_AUTH_KERBEROS_SERVICE_PRINCIPAL: String =
            "quorum.auth.kerberos.servicePrincipal" "" TEXT, "zkquorum/localhost" "" WORKS, "Kerberos service principal of the other servers. `_HOST` is replaced with each server's \
                 host name.";
        QUORUM_AUTH_ALLOWED_PRINCIPALS: Vec<String> =
            "quorum.auth.allowedPrincipals" "" LIST, "" "" WORKS, oxkeeper_only, "Full principals that may join the ensemble as servers. If unset, a principal may join if \
                 its host appears in a server line and its name and realm match this server's learner \
                 principal (or its service principal, if there is no learner principal).";
        "quorum.cnxn.threads.size" "" ANY_INT, "20" "threads" no_effect("handshakes run as asynchronous tasks and need no threads of their own"), "Number of threads for handshakes between servers.";
        KERBEROS_CANONICALIZE_HOST_NAMES: bool =
            "kerberos.canonicalizeHostNames" "zookeeper.kerberos.canonicalizeHostNames" BOOL, "false" "" WORKS, "The members' principals have the canonical names of the hosts in the server lines, which may \
                 then be aliases or addresses.";
        SERVER_REALM: String =
            "server.realm" "zookeeper.server.realm" TEXT, "= from domain_realm in krb5.conf, otherwise this server's realm" "" WORKS, "Kerberos realm of the other servers' service principal.";
    }
}

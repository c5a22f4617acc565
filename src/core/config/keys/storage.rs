//! Key table entries for the transaction log, snapshots and purging.

use super::row::*;

table! {
    Area::Storage => {
        DATA_LOG_DIR: PathBuf =
            "dataLogDir" "" PATH, "= dataDir" "" WORKS, "Directory for the transaction logs. A dedicated device is recommended.";
        AUTOPURGE_SNAP_RETAIN_COUNT: i64 =
            "autopurge.snapRetainCount" "" raised(3), "3" "snapshots" WORKS, "Number of snapshots that a purge keeps, along with the transaction logs they need. At least 3.";
        AUTOPURGE_PURGE_INTERVAL: Duration =
            "autopurge.purgeInterval" "" ConfigValueKind::Interval, "0" "" WORKS, "Interval between purges, in hours or with the unit ms, s, m, h or d (for example 30m). 0 \
                 disables purging. The first purge runs at startup.";
        PRE_ALLOC_SIZE: i64 =
            "preAllocSize" "zookeeper.preAllocSize" int(0, 1 << 40), "65536" "KiB" WORKS, "Size of the blocks in which transaction log files are preallocated. 0 disables preallocation.";
        SNAP_COUNT: i64 =
            "snapCount" "zookeeper.snapCount" raised(2), "100000" "transactions" WORKS, "Number of transactions between snapshots. The server takes a snapshot and starts a new log \
                 file at a random point between half this number and the full number.";
        SNAP_SIZE_LIMIT_IN_KB: i64 =
            "snapSizeLimitInKb" "zookeeper.snapSizeLimitInKb" int(i64::MIN, 1 << 50), "4194304" "KiB" WORKS, "Amount of transaction log data between snapshots. The server takes a snapshot at a random \
                 point between half this size and the full size. 0 or less disables this limit.";
        TXN_LOG_SIZE_LIMIT_IN_KB: i64 =
            "txnLogSizeLimitInKb" "zookeeper.txnLogSizeLimitInKb" int(i64::MIN, 1 << 50), "-1" "KiB" WORKS, "Size at which the server starts a new transaction log file. 0 or less disables this limit.";
        FORCE_SYNC: bool =
            "forceSync" "zookeeper.forceSync" YES_NO, "yes" "" WORKS, "Sync the transaction log to disk before acknowledging a write. With `no`, a power failure \
                 can lose acknowledged writes.";
        SNAPSHOT_COMPRESSION_METHOD: String =
            "snapshot.compression.method" "zookeeper.snapshot.compression.method" word(&["gz", "snappy", ""]), "" "" WORKS, "Compression method for new snapshots. Existing snapshots can be read whichever method they use.";
        SNAPSHOT_TRUST_EMPTY: bool =
            "snapshot.trust.empty" "zookeeper.snapshot.trust.empty" BOOL, "false" "" WORKS, "Start from the transaction logs even if there is no snapshot. Use this only once, when \
                 upgrading from ZooKeeper 3.4.";
        DATADIR_AUTOCREATE: bool =
            "datadir.autocreate" "zookeeper.datadir.autocreate" BOOL, "true" "" WORKS, "Create missing version-2 directories.";
        DB_AUTOCREATE: bool =
            "db.autocreate" "zookeeper.db.autocreate" BOOL, "true" "" WORKS, "Treat an empty data directory as a valid, empty database. With false, an empty data \
                 directory is valid only if a file named initialize exists.";
        SELF_REPAIR: bool =
            "selfRepair" "zookeeper.selfRepair" BOOL, "true" "" WORKS, oxkeeper_only, "If an ensemble member's files are damaged or lost, the member fetches all data again from \
                 the leader and does not vote until it has finished. See damaged-members.md.";
        DIGEST_ENABLED: bool =
            "digest.enabled" "zookeeper.digest.enabled" BOOL, "true" "" WORKS, "Maintain a digest of the data tree, record it in transactions and snapshots, and verify it \
                 during replay.";
        SERIALIZE_LAST_PROCESSED_ZXID_ENABLED: bool =
            "serializeLastProcessedZxid.enabled" "zookeeper.serializeLastProcessedZxid.enabled" BOOL, "true" "" WORKS, "Append the last processed zxid to each snapshot.";
        CLOSE_SESSION_TXN_ENABLED: bool =
            "closeSessionTxn.enabled" "zookeeper.closeSessionTxn.enabled" BOOL, "true" "" WORKS, "List a session's ephemeral znodes in the transaction that closes the session, up to 512 \
                 KiB of paths.";
    }
}

//! Key table entries for request and connection throttling.

use super::row::*;

const NO_COMMIT_WORKERS: KeySupport = no_effect("Oxkeeper has no pool of commit worker threads");
const FRACTION: ConfigValueKind = ConfigValueKind::Float(0.0, 1.0);

table! {
    Area::Throttling => {
        GLOBAL_OUTSTANDING_LIMIT: i64 =
            "globalOutstandingLimit" "zookeeper.globalOutstandingLimit" from(1), "1000" "requests" WORKS, reloadable, "When more requests than this are in progress, the server stops reading from connections \
                 that already have pending requests. In an ensemble of n > 2 voters, the limit is divided \
                 by n - 1.";
        FLUSH_DELAY: i64 =
            "flushDelay" "zookeeper.flushDelay" long(0), "0" "ms" WORKS, "Delay each flush of the transaction log until this long after the previous one, to collect \
                 a larger batch.";
        MAX_WRITE_QUEUE_POLL_TIME: i64 =
            "maxWriteQueuePollTime" "zookeeper.maxWriteQueuePollTime" long(0), "= flushDelay / 3" "ms" WORKS, "How long a delayed flush waits for another request to arrive.";
        MAX_BATCH_SIZE: i64 =
            "maxBatchSize" "zookeeper.maxBatchSize" ANY_INT, "1000" "requests" WORKS, "With flushDelay, flush without further delay once this many requests are waiting. 0 means \
                 unlimited.";
        REQUEST_THROTTLE_MAX_REQUESTS: i64 =
            "request_throttle_max_requests" "zookeeper.request_throttle_max_requests" ANY_INT, "0" "requests" WORKS, "Stall new requests while this many are in progress. 0 disables this throttle.";
        REQUEST_THROTTLE_STALL_TIME: i64 =
            "request_throttle_stall_time" "zookeeper.request_throttle_stall_time" from(1), "100" "ms" no_effect("a stalled request continues as soon as there is capacity, without polling"), "How long a stalled request waits before it is checked again.";
        REQUEST_THROTTLE_DROP_STALE: bool =
            "request_throttle_drop_stale" "zookeeper.request_throttle_drop_stale" BOOL, "true" "" WORKS, "Drop stale requests. Applies only if request_throttle_max_requests is set.";
        REQUEST_STALE_LATENCY_CHECK: bool =
            "request_stale_latency_check" "zookeeper.request_stale_latency_check" BOOL, "false" "" WORKS, "Treat a request as stale if it is older than its session timeout.";
        REQUEST_STALE_CONNECTION_CHECK: bool =
            "request_stale_connection_check" "zookeeper.request_stale_connection_check" BOOL, "true" "" WORKS, "Treat a request as stale if its connection has been closed.";
        REQUEST_THROTTLER_SHUTDOWN_TIMEOUT: i64 =
            "request_throttler.shutdownTimeout" "zookeeper.request_throttler.shutdownTimeout" from(0), "10000" "ms" no_effect("shutdown has its own time limits and takes at most 14 s"), "How long the server waits for pending requests at shutdown.";
        THROTTLED_OP_WAIT_TIME: i64 =
            "throttled_op_wait_time" "zookeeper.throttled_op_wait_time" ANY_INT, "0" "ms" WORKS, "A request that has waited longer than this fails with THROTTLEDOP. 0 disables this.";
        LARGE_REQUEST_MAX_BYTES: i64 =
            "largeRequestMaxBytes" "zookeeper.largeRequestMaxBytes" from(1), "104857600" "bytes" WORKS, "Maximum combined size of all large requests in progress.";
        LARGE_REQUEST_THRESHOLD: i64 =
            "largeRequestThreshold" "zookeeper.largeRequestThreshold" ANY_INT, "-1" "bytes" WORKS, "Size above which a request counts as large. -1 disables the limit on large requests.";
        CONNECTION_THROTTLE_TOKENS: i64 =
            "connection_throttle_tokens" "zookeeper.connection_throttle_tokens" ANY_INT, "0" "tokens" WORKS, "Size of the connection throttle's token bucket. 0 disables the throttle. If weights are \
                 enabled, the size is multiplied by the cost of a global session.";
        CONNECTION_THROTTLE_FILL_TIME: i64 =
            "connection_throttle_fill_time" "zookeeper.connection_throttle_fill_time" from(1), "1" "ms" WORKS, "Interval between refills of the token bucket.";
        CONNECTION_THROTTLE_FILL_COUNT: i64 =
            "connection_throttle_fill_count" "zookeeper.connection_throttle_fill_count" from(0), "1" "tokens" WORKS, "Number of tokens added by each refill. If weights are enabled, it is multiplied by the \
                 cost of a global session.";
        CONNECTION_THROTTLE_FREEZE_TIME: i64 =
            "connection_throttle_freeze_time" "zookeeper.connection_throttle_freeze_time" ANY_INT, "-1" "ms" WORKS, "Interval between adjustments of the probability that a new connection is dropped. A \
                 negative value disables probabilistic dropping.";
        CONNECTION_THROTTLE_DROP_INCREASE: f64 =
            "connection_throttle_drop_increase" "zookeeper.connection_throttle_drop_increase" FRACTION, "0.02" "probability" WORKS, "Amount by which each adjustment raises the drop probability.";
        CONNECTION_THROTTLE_DROP_DECREASE: f64 =
            "connection_throttle_drop_decrease" "zookeeper.connection_throttle_drop_decrease" FRACTION, "0.002" "probability" WORKS, "Amount by which each adjustment lowers the drop probability.";
        CONNECTION_THROTTLE_DECREASE_RATIO: f64 =
            "connection_throttle_decrease_ratio" "zookeeper.connection_throttle_decrease_ratio" FRACTION, "0" "ratio" WORKS, "The drop probability decreases while no more than this fraction of the tokens is used.";
        CONNECTION_THROTTLE_WEIGHT_ENABLED: bool =
            "connection_throttle_weight_enabled" "zookeeper.connection_throttle_weight_enabled" BOOL, "false" "" WORKS, "Charge a different number of tokens for global, local and renewed sessions.";
        CONNECTION_THROTTLE_GLOBAL_SESSION_WEIGHT: i64 =
            "connection_throttle_global_session_weight" "zookeeper.connection_throttle_global_session_weight" from(1), "3" "tokens" WORKS, "Token cost of a new global session. It is never less than the cost of a local session.";
        CONNECTION_THROTTLE_LOCAL_SESSION_WEIGHT: i64 =
            "connection_throttle_local_session_weight" "zookeeper.connection_throttle_local_session_weight" from(1), "1" "tokens" WORKS, "Token cost of a new local session.";
        CONNECTION_THROTTLE_RENEW_SESSION_WEIGHT: i64 =
            "connection_throttle_renew_session_weight" "zookeeper.connection_throttle_renew_session_weight" from(1), "2" "tokens" WORKS, "Token cost of renewing a session. It is never less than the cost of a local session.";
        LIMITS: Family =
            "limit.<name>.<what>" "zookeeper.limit.<name>.<what>" TEXT, "" "" WORKS, oxkeeper_only, reloadable, "Limits the resources that a client or a subtree may use. See rules.md.";
        COMPATIBLE_ERROR_CODES: bool =
            "compatibleErrorCodes" "zookeeper.compatibleErrorCodes" BOOL, "false" "" WORKS, oxkeeper_only, "Replace error codes that Java clients before 3.7 or kazoo before 2.11 do \
                 not recognize. See clients.md.";
        "commitProcessor.numWorkerThreads" "zookeeper.commitProcessor.numWorkerThreads" ANY_INT, "= the number of cores" "threads" NO_COMMIT_WORKERS, "Number of worker threads in ZooKeeper's commit processor.";
        "commitProcessor.maxReadBatchSize" "zookeeper.commitProcessor.maxReadBatchSize" ANY_INT, "-1" "reads" no_effect("reads never wait for the commits of other sessions"), "Maximum number of reads per batch in ZooKeeper's commit processor.";
        "commitProcessor.maxCommitBatchSize" "zookeeper.commitProcessor.maxCommitBatchSize" from(1), "1" "commits" no_effect("commits are applied in the same batches in which they became durable"), "Maximum number of commits per batch in ZooKeeper's commit processor.";
        "commitProcessor.shutdownTimeout" "zookeeper.commitProcessor.shutdownTimeout" long(0), "5000" "ms" NO_COMMIT_WORKERS, "How long ZooKeeper waits for its commit worker threads at shutdown.";
    }
}

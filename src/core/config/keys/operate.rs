//! Key table entries for the admin server, metrics, auditing, diagnostics, the JVM and the start scripts.

use super::row::*;

const NO_JVM: KeySupport = no_effect("Oxkeeper does not run in a JVM");
const PAUSES: KeySupport = no_effect("Oxkeeper always monitors its own pauses");
const RESERVED: KeySupport =
    no_effect("Oxkeeper keeps the behavior of ZooKeeper 3.9, which does not read this key");
const SUMMARIES: KeySupport = no_effect("metrics are recorded directly, without worker threads or a queue");
const PATHS: KeySupport = no_effect("Oxkeeper does not keep per-path statistics");
const TESTS: &str = "the key is meant only for ZooKeeper's own tests";
const STORES: ConfigValueKind = word(&["JKS", "PEM", "PKCS12", "BCFKS", ""]);
const SCRIPTS: KeySupport =
    no_effect("the property configures ZooKeeper's Java logging; use --log-file instead");

table! {
    Area::Admin => {
        ADMIN_ENABLE_SERVER: bool =
            "admin.enableServer" "zookeeper.admin.enableServer" BOOL, "true" "" WORKS, "Run the HTTP admin server.";
        ADMIN_SERVER_ADDRESS: String =
            "admin.serverAddress" "zookeeper.admin.serverAddress" HOST, "0.0.0.0" "" WORKS, "Address that the admin server binds to.";
        ADMIN_SERVER_PORT: i64 =
            "admin.serverPort" "zookeeper.admin.serverPort" PORT, "8080" "port" WORKS, "Port of the admin server.";
        ADMIN_IDLE_TIMEOUT: i64 =
            "admin.idleTimeout" "zookeeper.admin.idleTimeout" from(1), "30000" "ms" WORKS, "Time after which an idle admin connection is closed.";
        ADMIN_COMMAND_URL: String =
            "admin.commandURL" "zookeeper.admin.commandURL" TEXT, "/commands" "" WORKS, "URL path prefix of the admin commands.";
        "admin.httpVersion" "zookeeper.admin.httpVersion" ANY_INT, "11" "" no_effect("the admin server always uses HTTP/1.1"), "HTTP version of ZooKeeper's admin server.";
        ADMIN_PORT_UNIFICATION: bool =
            "admin.portUnification" "zookeeper.admin.portUnification" BOOL, "false" "" WORKS, "Accept both HTTP and HTTPS on the admin port.";
        ADMIN_FORCE_HTTPS: bool =
            "admin.forceHttps" "zookeeper.admin.forceHttps" BOOL, "false" "" WORKS, "Accept only HTTPS on the admin port.";
        ADMIN_NEED_CLIENT_AUTH: bool =
            "admin.needClientAuth" "zookeeper.admin.needClientAuth" BOOL, "false" "" WORKS, "Require HTTPS clients to present a certificate. Plain HTTP is still accepted unless \
                 admin.forceHttps is also set.";
        ADMIN_RATE_LIMITER_INTERVAL_IN_MS: i64 =
            "admin.rateLimiterIntervalInMS" "zookeeper.admin.rateLimiterIntervalInMS" from(0), "300000" "ms" WORKS, "Minimum time between two snapshot commands, and between two restore commands.";
        ADMIN_SNAPSHOT_ENABLED: bool =
            "admin.snapshot.enabled" "zookeeper.admin.snapshot.enabled" BOOL, "true" "" WORKS, "Enable the snapshot command.";
        ADMIN_RESTORE_ENABLED: bool =
            "admin.restore.enabled" "zookeeper.admin.restore.enabled" BOOL, "true" "" WORKS, "Enable the restore command.";
        ADMIN_AUTH_KERBEROS: bool =
            "admin.auth.kerberos" "zookeeper.admin.auth.kerberos" BOOL, "false" "" WORKS, oxkeeper_only, "Allow admin clients to authenticate with Kerberos (SPNEGO, the HTTP Negotiate scheme). See admin.md.";
        ADMIN_AUTH_KERBEROS_KEYTAB: PathBuf =
            "admin.auth.kerberos.keytab" "zookeeper.admin.auth.kerberos.keytab" PATH, "" "" WORKS, oxkeeper_only, "Keytab with the key of the HTTP service. If unset, the server's own keytab is used.";
        ADMIN_AUTH_KERBEROS_PRINCIPAL: String =
            "admin.auth.kerberos.principal" "zookeeper.admin.auth.kerberos.principal" TEXT, "HTTP" "" WORKS, oxkeeper_only, "The HTTP service's principal in that keytab. Give either a full principal, or only the \
                 service name to accept any key of that service.";
        ADMIN_AUTH_X509: bool =
            "admin.auth.x509" "zookeeper.admin.auth.x509" BOOL, "false" "" WORKS, oxkeeper_only, "Request a certificate from HTTPS clients, and use its subject as an identity of the x509 \
                 scheme. With admin.needClientAuth, the certificate is mandatory.";
        ADMIN_AUTH_DIGEST: bool =
            "admin.auth.digest" "zookeeper.admin.auth.digest" BOOL, "true" "" WORKS, oxkeeper_only, "Accept a user name and password (HTTP Basic, or ZooKeeper's digest scheme) over TLS or \
                 from the local machine.";
        ADMIN_AUTH_READ: Family =
            "admin.auth.read.<n>" "zookeeper.admin.auth.read.<n>" TEXT, "" "" WORKS, oxkeeper_only, reloadable, "Grants read-only access to an identity, written as scheme:id, or to group:name. The id * matches every \
                 identity of the scheme, except for the digest scheme.";
        ADMIN_AUTH_OPERATE: Family =
            "admin.auth.operate.<n>" "zookeeper.admin.auth.operate.<n>" TEXT, "" "" WORKS, oxkeeper_only, reloadable, "Grants an identity read access and also lets it reset statistics, set the trace mask, shed \
                 connections, close sessions and transfer leadership.";
        ADMIN_AUTH_RESTORE: Family =
            "admin.auth.restore.<n>" "zookeeper.admin.auth.restore.<n>" TEXT, "" "" WORKS, oxkeeper_only, reloadable, "Grants an \
                 identity the rights of admin.auth.operate and also lets it take and restore snapshots. \
                 See admin.md.";
    }
    Area::Metrics => {
        METRICS_PROVIDER_CLASS_NAME: String =
            "metricsProvider.className" "" class(&["org.apache.zookeeper.metrics.impl.DefaultMetricsProvider", "org.apache.zookeeper.metrics.impl.NullMetricsProvider", "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"]), "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider" "" WORKS, "Selects how metrics are published. DefaultMetricsProvider makes them available to mntr, \
                 PrometheusMetricsProvider also serves them over HTTP, and NullMetricsProvider publishes \
                 none.";
        METRICS_PROVIDER_HTTP_HOST: String =
            "metricsProvider.httpHost" "" HOST, "0.0.0.0" "" WORKS, "Address that the metrics listener binds to.";
        METRICS_PROVIDER_HTTP_PORT: i64 =
            "metricsProvider.httpPort" "" PORT, "7000" "port" WORKS, "Plain HTTP port of the metrics listener. If metricsProvider.httpsPort is set, the plain \
                 HTTP port is opened only if you set this key to a different port.";
        METRICS_PROVIDER_EXPORT_JVM_INFO: bool =
            "metricsProvider.exportJvmInfo" "" BOOL, "true" "" WORKS, "Also export process metrics.";
        METRICS_PROVIDER_JVM_ALIASES: bool =
            "metricsProvider.jvmAliases" "" BOOL, "false" "" WORKS, oxkeeper_only, "Also export the jvm_ series that existing ZooKeeper alert rules expect, with values \
                 derived from process metrics.";
        SLOW_OPERATIONS_THRESHOLD_MS: i64 =
            "slow.operations.thresholdMs" "zookeeper.slow.operations.thresholdMs" from(0), "1000" "ms" WORKS, oxkeeper_only, "Requests that take longer than this are logged with their client and operation, counted, \
                 and listed by the admin server. 0 disables this.";
        KERBEROS_KEYTAB_MAX_AGE_DAYS: i64 =
            "kerberos.keytab.maxAgeDays" "zookeeper.kerberos.keytab.maxAgeDays" from(0), "0" "days" WORKS, oxkeeper_only, "Age at which keys expire under the policy of your Kerberos realm. Metrics use this value \
                 to report the time until the keys in the keytab expire. 0 means unknown.";
        "metricsProvider.numWorkerThreads" "" ANY_INT, "1" "threads" SUMMARIES, "Number of threads that update ZooKeeper's Prometheus summaries.";
        "metricsProvider.maxQueueSize" "" from(1), "1000000" "tasks" SUMMARIES, "Queue size for updates of ZooKeeper's Prometheus summaries.";
        "metricsProvider.workerShutdownTimeoutMs" "" long(0), "1000" "ms" SUMMARIES, "How long ZooKeeper waits for its summary threads at shutdown.";
        METRICS_PROVIDER_HTTPS_PORT: i64 =
            "metricsProvider.httpsPort" "" int(-1, 65_535), "-1" "port" WORKS, "HTTPS port of the metrics listener. -1 disables it. This key comes from ZooKeeper 3.10.";
        "metricsProvider.prometheusMetricsSummaryRotateIntervalSeconds" "" ANY_INT, "60" "s" RESERVED, "Time window of Prometheus summaries.";
        METRICS_PROVIDER_SSL_KEY_STORE_LOCATION: PathBuf =
            "metricsProvider.ssl.keyStore.location" "" PATH, "" "" WORKS, "Key store of the metrics listener.";
        METRICS_PROVIDER_SSL_KEY_STORE_PASSWORD: Secret =
            "metricsProvider.ssl.keyStore.password" "" SECRET, "" "" WORKS, "Password of the metrics listener's key store.";
        METRICS_PROVIDER_SSL_KEY_STORE_TYPE: String =
            "metricsProvider.ssl.keyStore.type" "" STORES, "" "" WORKS, "Format of the metrics listener's key store.";
        METRICS_PROVIDER_SSL_TRUST_STORE_LOCATION: PathBuf =
            "metricsProvider.ssl.trustStore.location" "" PATH, "" "" WORKS, "Trust store of the metrics listener.";
        METRICS_PROVIDER_SSL_TRUST_STORE_PASSWORD: Secret =
            "metricsProvider.ssl.trustStore.password" "" SECRET, "" "" WORKS, "Password of the metrics listener's trust store.";
        METRICS_PROVIDER_SSL_TRUST_STORE_TYPE: String =
            "metricsProvider.ssl.trustStore.type" "" STORES, "" "" WORKS, "Format of the metrics listener's trust store.";
        METRICS_PROVIDER_SSL_NEED_CLIENT_AUTH: bool =
            "metricsProvider.ssl.need.client.auth" "" BOOL, "true" "" WORKS, "Require metrics clients to present a certificate.";
        METRICS_PROVIDER_SSL_WANT_CLIENT_AUTH: bool =
            "metricsProvider.ssl.want.client.auth" "" BOOL, "true" "" WORKS, "Request a certificate from metrics clients without requiring one.";
        METRICS_PROVIDER_SSL_ENABLED_PROTOCOLS: Vec<String> =
            "metricsProvider.ssl.enabledProtocols" "" LIST, "" "" WORKS, "TLS protocol versions that the metrics listener accepts.";
        METRICS_PROVIDER_SSL_CIPHERSUITES: Vec<String> =
            "metricsProvider.ssl.ciphersuites" "" LIST, "" "" WORKS, "Cipher suites that the metrics listener accepts.";
        "metricsProvider.httpVersion" "" ANY_INT, "11" "" RESERVED, "HTTP version of the metrics listener.";
        METRICS_PROVIDER_OTHER: Family =
            "metricsProvider.<other>" "" SECRET, "" "" no_effect("the built-in providers have no further settings"), "Settings of a custom metrics provider.";
        LEADER_ACK_LOGGING_FREQUENCY: i64 =
            "leader.ackLoggingFrequency" "zookeeper.leader.ackLoggingFrequency" ANY_INT, "1000" "proposals" WORKS, "Measure the acknowledgement latency of one in this many proposals. 0 or less disables the \
                 measurement.";
    }
    Area::Audit => {
        AUDIT_ENABLE: bool =
            "audit.enable" "zookeeper.audit.enable" BOOL, "false" "" WORKS, "Write an audit log of writes, authentications, sessions and every denied request.";
        AUDIT_LAYOUT: String =
            "audit.layout" "zookeeper.audit.layout" word(&["java", "mrs", "json"]), "java" "" WORKS, oxkeeper_only, "Format of audit records. `java` has ZooKeeper's tab-separated fields, `mrs` has the fields \
                 of FusionInsight MRS separated by question marks, and `json` is the most detailed.";
        AUDIT_FILE: PathBuf =
            "audit.file" "zookeeper.audit.file" PATH, "" "" WORKS, oxkeeper_only, "Path of the audit log file, whose records are hash-chained. If unset, records go to the \
                 server's log, as in ZooKeeper.";
        AUDIT_FILE_MAX_SIZE_MB: i64 =
            "audit.file.maxSizeMB" "zookeeper.audit.file.maxSizeMB" int(1, 4096), "30" "MiB" WORKS, oxkeeper_only, "Size at which the audit file is rotated. At most 4096.";
        AUDIT_FILE_MAX_COUNT: i64 =
            "audit.file.maxCount" "zookeeper.audit.file.maxCount" int(1, 10_000), "20" "files" WORKS, oxkeeper_only, "Number of audit files to keep, including the current one. At most 10000. Older files are \
                 deleted. See audit.md.";
        AUDIT_MIN_RETENTION_HOURS: i64 =
            "audit.minRetentionHours" "zookeeper.audit.minRetentionHours" int(0, 100_000), "1" "hours" WORKS, oxkeeper_only, "Time that the audit files should cover. If rotation deletes younger records, the server \
                 reports the problem `audit_dropped_early`. 0 disables this. At most 100000.";
        AUDIT_WHEN_FLOODED: String =
            "audit.whenFlooded" "zookeeper.audit.whenFlooded" word(&["warn", "throttle"]), "warn" "" WORKS, oxkeeper_only, "What happens to a client that would fill the audit files within audit.minRetentionHours. \
                 `warn` lets it proceed. `throttle` delays its requests, and refuses a multi that is too \
                 large for its share of the files.";
        AUDIT_WHEN_FULL: String =
            "audit.whenFull" "zookeeper.audit.whenFull" word(&["block", "drop"]), "block" "" WORKS, oxkeeper_only, "What happens when too many audit records are waiting to be written. `block` makes requests \
                 wait, and `drop` discards records and counts them. With audit.required, requests always \
                 wait.";
        AUDIT_REQUIRED: bool =
            "audit.required" "zookeeper.audit.required" BOOL, "false" "" WORKS, oxkeeper_only, "Do not execute a write or an administrative action, or send a reply, until its audit \
                 record is on disk. Requires audit.enable and audit.file. See audit.md.";
        SECRETS_STRICT_PERMISSIONS: bool =
            "secrets.strictPermissions" "zookeeper.secrets.strictPermissions" BOOL, "false" "" WORKS, oxkeeper_only, "\
                 Refuse to start if a file with secrets (zoo.cfg, java.env, the JAAS file, a keytab or a key \
                 store) is world-readable. A group-readable file also prevents startup, but only if the user \
                 that runs the server owns it.";
        PROCESS_CORE_DUMPS: bool =
            "process.coreDumps" "zookeeper.process.coreDumps" BOOL, "false" "" WORKS, oxkeeper_only, "Allow core dumps and debuggers, which can expose secrets. Also print panic messages, which \
                 may contain data.";
        MEMORY_MAX_DATA_MB: i64 =
            "memory.maxDataMb" "zookeeper.memory.maxDataMb" int(-1, i32::MAX as i64), "-1" "MiB" WORKS, oxkeeper_only, reloadable, "The memory that znodes may take before writes that add data are refused. -1 \
                 derives it from the memory limit of the process, and 0 means no limit, also for watches.";
        RESCUE_SOCKET: PathBuf =
            "rescue.socket" "zookeeper.rescue.socket" PATH, "" "" WORKS, oxkeeper_only, "Path of a local socket through which root can give a session super user rights for a few \
                 minutes (oxkeeper rescue), transfer leadership (oxkeeper transfer) or promote a second \
                 site (oxkeeper promote). If unset, no socket is created.";
        SYSTEMD_READY_WHEN: String =
            "systemd.readyWhen" "zookeeper.systemd.readyWhen" word(&["started", "quorum"]), "started" "" WORKS, oxkeeper_only, "When an ensemble member notifies systemd that it is ready. With `started`, it does so as \
                 soon as it takes part in the ensemble. With `quorum`, it waits until it serves clients.";
        "audit.impl.class" "zookeeper.audit.impl.class" class(&["org.apache.zookeeper.audit.Slf4jAuditLogger"]), "org.apache.zookeeper.audit.Slf4jAuditLogger" "" no_effect("the audit logger is built in"), "Java class that writes the audit log.";
    }
    Area::Debug => {
        FSYNC_WARNING_THRESHOLD_MS: i64 =
            "fsync.warningthresholdms" "zookeeper.fsync.warningthresholdms" long(0), "1000" "ms" WORKS, "Log a warning when syncing the transaction log takes longer than this.";
        "" "fsync.warningthresholdms" long(0), "1000" "ms" WORKS, "Alternative name for the key fsync.warningthresholdms. The property with the zookeeper \
             prefix takes precedence.";
        FORCE_SNAPSHOT_SYNC: bool =
            "forceSnapshotSync" "zookeeper.forceSnapshotSync" BOOL, "false" "" WORKS, "Always synchronize a lagging server by sending it a full snapshot.";
        "messageTracker.BufferSize" "zookeeper.messageTracker.BufferSize" ANY_INT, "10" "messages" KeySupport::NotImplemented("the log gives the reason why a connection ended, but not its last packets"), "Number of recent packets between servers to keep for logging.";
        "messageTracker.Enabled" "zookeeper.messageTracker.Enabled" BOOL, "false" "" KeySupport::NotImplemented("the log gives the reason why a connection ended, but not its last packets"), "Log the most recent packets when a connection between servers fails.";
        "pathStats.enabled" "zookeeper.pathStats.enabled" BOOL, "false" "" PATHS, "Sample requests to find the most frequently used paths.";
        "pathStats.slotCapacity" "zookeeper.pathStats.slotCapacity" ANY_INT, "60" "slots" PATHS, "Number of time slots in the path statistics.";
        "pathStats.slotDuration" "zookeeper.pathStats.slotDuration" ANY_INT, "15" "s" PATHS, "Length of each time slot.";
        "pathStats.maxDepth" "zookeeper.pathStats.maxDepth" ANY_INT, "6" "levels" PATHS, "Maximum depth of the recorded paths.";
        "pathStats.sampleRate" "zookeeper.pathStats.sampleRate" ConfigValueKind::Float(0.0, 1.0), "0.1" "ratio" PATHS, "Fraction of requests that are sampled.";
        "pathStats.initialDelay" "zookeeper.pathStats.initialDelay" long(0), "5" "min" PATHS, "Delay before the first report.";
        "pathStats.delay" "zookeeper.pathStats.delay" long(0), "5" "min" PATHS, "Time between reports.";
        "pathStats.topPathMax" "zookeeper.pathStats.topPathMax" ANY_INT, "20" "paths" PATHS, "Number of paths in each report.";
        "testingonly.initialZxid" "zookeeper.testingonly.initialZxid" TEXT, "" "" KeySupport::Refused(TESTS), "Initial value of a new leader's zxid counter.";
        "test.allowDiscontinuousProposals" "zookeeper.test.allowDiscontinuousProposals" BOOL, "false" "" KeySupport::Refused(TESTS), "Accept gaps between the zxids of proposals.";
        "" "zookeeper.controllerPort" PORT, "" "port" no_effect(TESTS), "Port of ZooKeeper's test controller.";
    }
    Area::Jvm => {
        "jvm.pause.monitor" "" BOOL, "false" "" PAUSES, "Monitor the JVM for pauses.";
        "jvm.pause.warn-threshold.ms" "" long(i64::MIN), "10000" "ms" PAUSES, "Pauses longer than this are logged as warnings.";
        "jvm.pause.info-threshold.ms" "" long(i64::MIN), "1000" "ms" PAUSES, "Pauses longer than this are logged at the info level.";
        "jvm.pause.sleep.time.ms" "" long(i64::MIN), "500" "ms" PAUSES, "Interval between checks for pauses.";
        "jmx.log4j.disable" "zookeeper.jmx.log4j.disable" BOOL, "false" "" NO_JVM, "Do not register the logging MBeans.";
        "jmx.log4j.mbean" "zookeeper.jmx.log4j.mbean" TEXT, "log4j:hierarchy=default" "" NO_JVM, "Name of the logging MBean.";
        "" "sun.security.jgss.native" BOOL, "false" "" no_effect("Oxkeeper always uses the system's GSSAPI library"), "Make the JVM use the system's GSSAPI library.";
        "" "jdk.tls.rejectClientInitiatedRenegotiation" BOOL, "true" "" no_effect("Oxkeeper does not support TLS renegotiation"), "Reject TLS renegotiation initiated by a client.";
        "" "com.sun.security.onlyCheckRevocationOfEECert (security property)" BOOL, "false" "" NO_JVM, "Check only the end-entity certificate for revocation.";
        TIME_ZONE: String =
            "" "user.timezone" TEXT, "= the system's time zone" "" WORKS, "Time zone of the log and the audit file, such as Asia/Shanghai or GMT+8.";
        "" "zookeeper.log.dir" PATH, "" "" SCRIPTS, "Log directory, set by the start script.";
        "" "zookeeper.log.file" TEXT, "" "" SCRIPTS, "Log file, set by the start script.";
        "" "env:ZOOCFGDIR" ENV, "= /etc/oxkeeper, else /etc/zookeeper/conf" "" WORKS, "Directory of the \
             configuration files. The start scripts use the default shown, except that the tarball's scripts \
             use the conf directory next to bin. If the variable is unset, oxkeeper init uses ./conf, and \
             oxkeeper status tries ./conf before the default directories.";
        "" "env:ZOOCFG" ENV, "zoo.cfg" "" WORKS, "Name of the configuration file.";
        "" "env:ZOO_LOG_DIR" ENV, "= /var/log/oxkeeper" "" WORKS, "Directory of the log files. In the tarball, the default is the logs directory next to bin.";
        "" "env:ZOO_LOG_FILE" ENV, "= derived from the user and host names" "" WORKS, "Name of the log file.";
        "" "env:ZOO_LOG4J_PROP" ENV, "" "" WORKS, "The part before the first comma sets the log level, unless --log-level, OXKEEPER_LOG or \
             the logging configuration file sets one.";
        "" "env:ZOOPIDFILE" ENV, "= dataDir/zookeeper_server.pid" "" WORKS, "Path of the file that holds the server's process id.";
        "" "env:ZK_SERVER_HEAP" ENV, "1000" "MiB" NO_JVM, "Maximum heap size of ZooKeeper's JVM.";
        "" "env:SERVER_JVMFLAGS" ENV, "" "" WORKS, "JVM flags for the server. -D properties are applied, and other flags are listed as ignored.";
        "" "env:JVMFLAGS" ENV, "" "" WORKS, "JVM flags for the server, oxkeeper shell and oxkeeper status. -D properties are applied, \
             and other flags are listed as ignored.";
        "" "env:CLIENT_JVMFLAGS" ENV, "" "" WORKS, "JVM flags for oxkeeper shell (TLS and SASL settings) and oxkeeper status (TLS settings).";
        "" "env:ZOO_DATADIR_AUTOCREATE_DISABLE" ENV, "" "" WORKS, "Any non-empty value sets datadir.autocreate=false.";
        "" "env:JMXPORT" ENV, "" "" NO_JVM, "Port for remote JMX connections.";
        "" "env:JMXDISABLE" ENV, "" "" NO_JVM, "Disable JMX. In Oxkeeper this changes only the line about JMX that the start scripts print.";
        "" "env:JMXLOCALONLY" ENV, "false" "" NO_JVM, "Allow only local JMX connections.";
    }
}

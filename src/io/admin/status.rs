//! The [`StatusSource`] trait, through which commands read the server's state, and the data types that it
//! returns.
//!
//! The types are plain data and do not depend on how the server stores its state. Each command calls only the
//! methods whose results it prints. Lists that can be long are passed to a visitor one element at a time, so
//! that a command can stop as soon as its response is full.

use std::net::SocketAddr;
use std::ops::ControlFlow;

use crate::control::headroom::Headroom;
use crate::control::learners::IrregularLearner;
use crate::control::problem::ProblemKind;
use crate::control::session_secret::SecretReport;
use crate::control::turned_away::RecentCounts;
use crate::metrics::{BufferSizes, Gauges, Metrics, ServerStats};
use crate::os::clock;
use crate::types::{ServerRole, SessionId, Zxid};

/// The values that `srvr` and `stat` print.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ServerStatus {
    /// The server's current role.
    pub mode: ServerRole,
    /// Minimum request latency, in milliseconds.
    pub min_latency: i64,
    /// Mean request latency in milliseconds, rounded to four decimal places.
    pub avg_latency: f64,
    /// Maximum request latency, in milliseconds.
    pub max_latency: i64,
    /// Number of packets received from clients.
    pub received: u64,
    /// Number of packets sent to clients.
    pub sent: u64,
    /// Number of open client connections, including the one that sent the command.
    pub connections: usize,
    /// Number of requests in flight.
    pub outstanding: u64,
    /// The last applied transaction.
    pub zxid: Zxid,
    /// Number of znodes. As in ZooKeeper, the root is counted twice, so a new tree has 5.
    pub node_count: u64,
    /// The sizes of proposals. Only a leader reports them.
    pub proposal_sizes: Option<BufferSizes>,
}

impl ServerStatus {
    /// Creates a status with the latencies and packet counts from `stats`. The caller must fill in the other
    /// fields, which start at zero.
    pub(crate) fn from_stats(mode: ServerRole, stats: &ServerStats) -> Self {
        let latency = stats.request_latency.read();
        Self {
            mode,
            min_latency: latency.min,
            avg_latency: latency.average(),
            max_latency: latency.max,
            received: stats.packets_received.get(),
            sent: stats.packets_sent.get(),
            connections: 0,
            outstanding: 0,
            zxid: Zxid::ZERO,
            node_count: 0,
            proposal_sizes: None,
        }
    }
}

/// The values that `conf` prints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConfStatus {
    /// The plaintext client port, or -1 if there is none.
    pub client_port: i32,
    /// The TLS client port, or -1 if there is none.
    pub secure_client_port: i32,
    /// Absolute path of the `version-2` directory that holds the snapshots.
    pub data_dir: String,
    /// Absolute path of the `version-2` directory that holds the transaction logs.
    pub data_log_dir: String,
    /// The sizes of these two directories.
    pub sizes: DirSizes,
    /// The value of `tickTime`, in milliseconds.
    pub tick_time: i32,
    /// The value of `maxClientCnxns`.
    pub max_client_cnxns: i32,
    /// The value of `minSessionTimeout`, in milliseconds.
    pub min_session_timeout: i32,
    /// The value of `maxSessionTimeout`, in milliseconds.
    pub max_session_timeout: i32,
    /// The value of `clientPortListenBacklog`, or -1 for the operating system's default.
    pub client_port_listen_backlog: i32,
    /// The server's ID, or 0 on a standalone server.
    pub server_id: i64,
    /// The ensemble settings, or `None` on a standalone server.
    pub quorum: Option<QuorumConf>,
}

/// The additional values that `conf` prints on a member of an ensemble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct QuorumConf {
    /// The value of `initLimit`, in ticks.
    pub init_limit: i32,
    /// The value of `syncLimit`, in ticks.
    pub sync_limit: i32,
    /// The value of `electionAlg`, which is always 3.
    pub election_alg: i32,
    /// This server's election ports.
    pub election_ports: Vec<u16>,
    /// This server's quorum ports.
    pub quorum_ports: Vec<u16>,
    /// Whether this server is a voting member rather than an observer.
    pub participant: bool,
    /// The member list: one `server.N=…` line per member, followed by `version=<hex>` without a trailing
    /// newline. It is `None` in read-only mode.
    pub membership: Option<String>,
}

/// The sizes of the data directories in bytes, including space that is preallocated in files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct DirSizes {
    /// Size of the snapshot directory.
    pub data: u64,
    /// Size of the transaction log directory.
    pub log: u64,
}

/// A client connection, as listed by `cons` and `stat`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConnectionRow {
    /// The client's address.
    pub peer: SocketAddr,
    /// A bit mask like the interest set of a Java NIO selection key: 1 if the server is reading from the
    /// connection, and 4 if output is waiting to be written. The read bit is clear for a connection that is
    /// throttled, and for the connection that sent the command.
    pub interest_ops: u32,
    /// Number of requests in flight.
    pub outstanding: u64,
    /// Number of packets received from the client.
    pub received: u64,
    /// Number of packets sent to the client.
    pub sent: u64,
    /// The connection's session, or `None` if it has not been established yet.
    pub session: Option<ConnectionSession>,
}

/// The session details that `cons` prints for a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConnectionSession {
    pub id: SessionId,
    /// ZooKeeper's abbreviation for the last operation, such as `GETD`, or `NA` if there has been none.
    pub last_operation: &'static str,
    /// When the connection was established, in milliseconds since the Unix epoch.
    pub established_ms: i64,
    /// The session timeout, in milliseconds.
    pub timeout_ms: i32,
    /// The xid of the last request, or -1 if there has been none.
    pub last_cxid: i64,
    /// The zxid in the last reply, or -1 if there has been none.
    pub last_zxid: i64,
    /// When the last reply was created, in milliseconds on the monotonic clock.
    pub last_response_ms: i64,
    /// Latency of the last request, in milliseconds.
    pub last_latency: i64,
    /// Minimum request latency, in milliseconds.
    pub min_latency: i64,
    /// Mean request latency in milliseconds, rounded down.
    pub avg_latency: i64,
    /// Maximum request latency, in milliseconds.
    pub max_latency: i64,
}

/// Sessions or connections grouped by expiry time, like the contents of ZooKeeper's `ExpiryQueue`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ExpiryBuckets<T> {
    /// Each expiry time, in milliseconds since the Unix epoch, with the elements that expire then. The
    /// buckets are sorted by time.
    pub buckets: Vec<(i64, Vec<T>)>,
}

impl<T> Default for ExpiryBuckets<T> {
    fn default() -> Self {
        Self { buckets: Vec::new() }
    }
}

impl<T> ExpiryBuckets<T> {
    /// Groups elements by expiry time. Each item pairs that time, in milliseconds since the Unix epoch, with
    /// an element.
    pub(crate) fn group(elements: impl IntoIterator<Item = (i64, T)>) -> Self {
        let mut buckets = std::collections::BTreeMap::<i64, Vec<T>>::new();
        for (time, element) in elements {
            buckets.entry(time).or_default().push(element);
        }
        Self { buckets: buckets.into_iter().collect() }
    }

    /// Returns the total number of elements in all buckets.
    pub(crate) fn len(&self) -> usize {
        self.buckets.iter().map(|(_, elements)| elements.len()).sum()
    }
}

/// The sessions that `dump` lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SessionsStatus {
    /// The sessions on a leader or a standalone server, which tracks the expiry of all global sessions.
    Tracker {
        /// The local sessions, or `None` if local sessions are disabled.
        local: Option<ExpiryBuckets<SessionId>>,
        /// The global sessions, which the whole ensemble knows.
        global: ExpiryBuckets<SessionId>,
    },
    /// The sessions on a follower or an observer. Only the leader knows when global sessions expire.
    Learner {
        /// The local sessions, or `None` if local sessions are disabled.
        local: Option<ExpiryBuckets<SessionId>>,
        /// The global sessions, each with its timeout in milliseconds.
        global: Vec<(SessionId, i32)>,
    },
}

/// The values that `wchs` prints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct DataWatchCounts {
    /// Number of connections that have data watches.
    pub connections: usize,
    /// Number of paths that have data watches.
    pub paths: usize,
    /// Total number of data watches.
    pub watches: usize,
}

/// The values that `mntr` prints before the metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MonitorStatus {
    /// The server's current role.
    pub mode: ServerRole,
    /// The role and the ZAB phase, such as `leading - broadcast`. Only members of an ensemble report it.
    pub peer_state: Option<String>,
    /// The ID of the server from which this observer receives transactions, or -1 if there is none. Only
    /// observers report it.
    pub observer_master_id: Option<i64>,
}

/// An element of a flattened list, in which each session is followed by its paths or each path is followed by
/// its sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListItem<'a> {
    Session(SessionId),
    Path(&'a str),
}

/// A callback that receives one connection at a time. It returns `Break` to stop the iteration.
pub(crate) type ConnectionVisitor<'a> = &'a mut dyn FnMut(&ConnectionRow) -> ControlFlow<()>;

/// A callback that receives one session or path at a time. It returns `Break` to stop the iteration.
pub(crate) type ItemVisitor<'a> = &'a mut dyn FnMut(ListItem<'_>) -> ControlFlow<()>;

/// Provides the server state for four-letter words and admin commands.
///
/// A method may block while it waits for the server's threads, so commands must run on a thread that is
/// allowed to block.
pub(crate) trait StatusSource {
    /// Returns whether the server is currently serving requests.
    fn serving(&self) -> bool;
    /// Returns the role and the statistics, for `srvr` and `stat`.
    fn server(&self) -> ServerStatus;
    /// Returns whether the server admits new clients only in read-only mode, for `isro`.
    fn is_read_only(&self) -> bool;
    /// Returns the kinds of problems that the server has, for `hlth`.
    fn problems(&self) -> Vec<ProblemKind>;
    /// Returns why this member cannot help to elect a leader, for `hlth`.
    fn abstention(&self) -> Option<String>;
    /// Returns the checksum of the access rules, if there are any, for `hlth`.
    fn access_checksum(&self) -> Option<u32>;
    /// Returns the fingerprints of the session secrets, if there is a secret, for `hlth`.
    fn secret_fingerprints(&self) -> Option<Vec<u32>> {
        None
    }
    /// Returns the state of the automatic session secret, for `hlth`.
    fn secret_report(&self) -> Option<SecretReport> {
        None
    }
    /// Returns the learners that are refused or are not members, for `hlth`.
    fn irregular_learners(&self) -> Vec<IrregularLearner> {
        Vec::new()
    }
    /// Returns `sessionLeases` if this member has `peerSilenceMs=0`, for `hlth`.
    fn leases_without_fast_failover(&self) -> Option<bool> {
        None
    }
    /// Returns what this member could take over from another one, for `hlth`.
    fn headroom(&self) -> Option<Headroom>;
    /// Returns the recent refusals of clients, for `hlth`.
    fn turned_away(&self) -> RecentCounts {
        self.metrics().turned_away.recent(clock::mono())
    }
    /// Returns the configuration, for `conf`.
    fn conf(&self) -> ConfStatus;
    /// Returns the sizes of the data directories, for `dirs`.
    fn dirs(&self) -> DirSizes;
    /// Returns the keys and values of `envi` in output order, starting with `zookeeper.version`. See
    /// [`super::envi`].
    fn environment(&self) -> Vec<(&'static str, String)>;
    /// Visits the connections of the client port on which the command arrived, for `cons` and `stat`. For
    /// HTTP admin commands, this is the plaintext port.
    fn connections(&self, visit: ConnectionVisitor<'_>);
    /// Returns the sessions, for `dump`.
    fn sessions(&self) -> SessionsStatus;
    /// Returns the number of sessions that own ephemeral znodes, for `dump`.
    fn ephemeral_owners(&self) -> usize;
    /// Visits each session that owns ephemeral znodes, followed by their paths, for `dump`.
    fn ephemerals(&self, visit: ItemVisitor<'_>);
    /// Returns the connections of the client port on which the command arrived, grouped by expiry time, for
    /// `dump`.
    fn connection_expiry(&self) -> ExpiryBuckets<(SocketAddr, SessionId)>;
    /// Returns the data watch counts, for `wchs`.
    fn watch_summary(&self) -> DataWatchCounts;
    /// Visits each session that has data watches, followed by the watched paths, for `wchc`.
    fn watches_by_session(&self, visit: ItemVisitor<'_>);
    /// Visits each path that has data watches, followed by the watching sessions, for `wchp`.
    fn watches_by_path(&self, visit: ItemVisitor<'_>);
    /// Returns the logged tree digests, oldest first, for `hash`.
    fn digests(&self) -> Vec<(Zxid, u64)>;
    /// Returns the values that `mntr` prints before the metrics.
    fn monitor(&self) -> MonitorStatus;
    /// Returns the counters and summaries, for `mntr`.
    fn metrics(&self) -> &Metrics;
    /// Returns the current values of the gauges, for `mntr`.
    fn gauges(&self) -> Gauges;
    /// Resets the server's statistics, including a leader's proposal sizes, for `srst`.
    fn reset_server_stats(&self);
    /// Resets the statistics of the connections of the client port on which the command arrived, for `crst`.
    fn reset_connection_stats(&self);
}

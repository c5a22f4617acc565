//! ZooKeeper's error codes and process exit codes, and the categories with which Oxkeeper's error messages
//! begin.

use std::fmt;

/// The result codes that can appear in a reply header (ZooKeeper's `KeeperException.Code`).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, PartialOrd, Ord)]
#[repr(i32)]
pub enum Code {
    /// Success.
    Ok = 0,
    /// An unexpected condition on the server. In ZooKeeper, this value also marks the start of the range of
    /// system errors.
    SystemError = -1,
    /// The operation was not executed, because an earlier operation in the same multi failed.
    RuntimeInconsistency = -2,
    /// A data inconsistency was found.
    DataInconsistency = -3,
    /// The connection was lost. Only clients generate this code.
    ConnectionLoss = -4,
    /// The request could not be decoded.
    MarshallingError = -5,
    /// The opcode is unknown, or the feature is disabled.
    Unimplemented = -6,
    /// The operation timed out. Clients generate this code; a server sends it only as a substitute for
    /// `ThrottledOp`.
    OperationTimeout = -7,
    /// The path, flags, TTL or reconfiguration text is invalid.
    BadArguments = -8,
    /// The server does not know the session.
    UnknownSession = -12,
    /// No quorum of the new configuration is in sync with the leader.
    NewConfigNoQuorum = -13,
    /// Another reconfiguration is pending.
    ReconfigInProgress = -14,
    /// The znode, or its parent, does not exist.
    NoNode = -101,
    /// The ACL does not permit the operation.
    NoAuth = -102,
    /// The data, ACL or configuration version does not match the expected one.
    BadVersion = -103,
    /// Ephemeral znodes cannot have children.
    NoChildrenForEphemerals = -108,
    /// The znode already exists.
    NodeExists = -110,
    /// The znode has children.
    NotEmpty = -111,
    /// The session has expired, is closing, or is unknown.
    SessionExpired = -112,
    /// The ACL is empty, or contains an unknown scheme or an invalid ID.
    InvalidAcl = -114,
    /// Authentication failed, and the connection is closed.
    AuthFailed = -115,
    /// The session has moved to another server.
    SessionMoved = -118,
    /// A write or `sync` was sent to a read-only server.
    NotReadOnly = -119,
    /// A local session tried to create an ephemeral znode.
    EphemeralOnLocalSession = -120,
    /// The watch does not exist.
    NoWatcher = -121,
    /// Reconfiguration is disabled.
    ReconfigDisabled = -123,
    /// A request arrived before the client completed a required authentication.
    SessionClosedRequireSaslAuth = -124,
    /// A hard quota would be exceeded.
    QuotaExceeded = -125,
    /// The request was throttled.
    ThrottledOp = -127,
}

impl Code {
    /// Returns the code's number on the wire.
    pub const fn number(self) -> i32 {
        self as i32
    }

    /// Returns the code with this number, or `None` if it is not one of the codes above.
    pub fn from_number(n: i32) -> Option<Code> {
        ALL.iter().copied().find(|c| c.number() == n)
    }
}

impl Code {
    /// Returns the meaning of the code and the recommended remedy, for `docs/reference/errors.md`.
    pub const fn explained(self) -> (&'static str, &'static str) {
        match self {
            Code::Ok => ("the request succeeded", "nothing"),
            Code::SystemError => (
                "the server's disk or memory is nearly full, or its disk has failed",
                "check the server's log",
            ),
            Code::RuntimeInconsistency => (
                "this operation of a multi was not executed, because an earlier one failed",
                "look for the operation that has a different error code",
            ),
            Code::DataInconsistency => (
                "the server's data is inconsistent (Oxkeeper never sends this code)",
                "check the server's log, and run oxkeeper fsck",
            ),
            Code::ConnectionLoss => (
                "the connection was lost before the reply arrived, so the request may or may not have \
                 taken effect",
                "read the current state before you retry; check that the server is running and serving, \
                 and that the request fits into jute.maxbuffer",
            ),
            Code::MarshallingError => {
                ("the request cannot be decoded", "update the client; check jute.maxbuffer on both sides")
            }
            Code::Unimplemented => (
                "the server does not support the operation, or the feature is disabled",
                "for TTL znodes, set extendedTypesEnabled=true; reconfig requires an ensemble; \
                 otherwise use a client of release 3.9 or earlier",
            ),
            Code::OperationTimeout => (
                "the client timed out waiting for the reply, or the server throttled the request and sent \
                 this code because the client does not support ThrottledOp",
                "check the server's load with mntr",
            ),
            Code::BadArguments => (
                "the path, flags, TTL or member specification is invalid, or the znode is built in and \
                 cannot be deleted",
                "correct the request",
            ),
            Code::UnknownSession => ("the server no longer knows the session", "open a new session"),
            Code::NewConfigNoQuorum => (
                "too few members of the new configuration are in sync with the leader",
                "wait until oxkeeper status shows them as followers, then retry",
            ),
            Code::ReconfigInProgress => {
                ("another reconfiguration is in progress", "retry when it has finished")
            }
            Code::NoNode => (
                "the znode or its parent does not exist",
                "create it; if the client uses a chroot, remember that it is prepended to the path",
            ),
            Code::NoAuth => (
                "the ACL does not permit the operation",
                "run oxkeeper acl can <principal> <permission> <path> to see which ACL entry applies",
            ),
            Code::BadVersion => {
                ("the znode has changed since the client read it", "read it again, then retry the change")
            }
            Code::NoChildrenForEphemerals => {
                ("an ephemeral znode cannot have children", "create the znode under a persistent parent")
            }
            Code::NodeExists => (
                "the znode already exists",
                "use the existing znode; if a sequential create fails this way, the parent was restored \
                 with a sequence counter that is too low",
            ),
            Code::NotEmpty => {
                ("the znode has children", "delete the children first, for example with deleteall")
            }
            Code::SessionExpired => (
                "the server did not hear from the client within the session timeout, or the session was \
                 closed",
                "open a new session and recreate its ephemeral znodes and watches; look for long pauses \
                 in the client, the network or the disk",
            ),
            Code::InvalidAcl => (
                "the ACL is empty, or an entry has a scheme that is not configured or an invalid id",
                "correct the entry; for the sasl scheme, set \
                 authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            ),
            Code::AuthFailed => (
                "authentication failed, and the connection is closed",
                "find the reason code in the server's log, and look it up below",
            ),
            Code::SessionMoved => (
                "the session has moved to another server; the old connection is closed without a reply",
                "reconnect; client libraries do this automatically",
            ),
            Code::NotReadOnly => (
                "the server has no quorum and serves only reads",
                "wait for the quorum to return; run oxkeeper status on each member",
            ),
            Code::EphemeralOnLocalSession => {
                ("a local session cannot own an ephemeral znode", "set localSessionsUpgradingEnabled=true")
            }
            Code::NoWatcher => {
                ("there is no such watch", "nothing: the watch has already fired, or was never set")
            }
            Code::ReconfigDisabled => {
                ("reconfiguration is disabled", "set reconfigEnabled=true on every member")
            }
            Code::SessionClosedRequireSaslAuth => (
                "the server requires authentication, and the client did not attempt it or the attempt \
                 failed; the connection is closed",
                "configure the client's authentication, and check it with oxkeeper doctor jaas",
            ),
            Code::QuotaExceeded => (
                "the request would exceed a hard quota or a subtree limit",
                "check the usage with listquota <path>; then delete znodes, or raise the limit with \
                 setquota or limit.<name>.*",
            ),
            Code::ThrottledOp => (
                "the memory for watches is full, or the request would exceed limit.<name>.watches or waited \
                 longer than throttled_op_wait_time",
                "send fewer requests at once, or set fewer watches; the metric oxkeeper_top_principals \
                 shows the busiest clients",
            ),
        }
    }
}

/// Every code, in descending order of number.
pub const ALL: &[Code] = &[
    Code::Ok,
    Code::SystemError,
    Code::RuntimeInconsistency,
    Code::DataInconsistency,
    Code::ConnectionLoss,
    Code::MarshallingError,
    Code::Unimplemented,
    Code::OperationTimeout,
    Code::BadArguments,
    Code::UnknownSession,
    Code::NewConfigNoQuorum,
    Code::ReconfigInProgress,
    Code::NoNode,
    Code::NoAuth,
    Code::BadVersion,
    Code::NoChildrenForEphemerals,
    Code::NodeExists,
    Code::NotEmpty,
    Code::SessionExpired,
    Code::InvalidAcl,
    Code::AuthFailed,
    Code::SessionMoved,
    Code::NotReadOnly,
    Code::EphemeralOnLocalSession,
    Code::NoWatcher,
    Code::ReconfigDisabled,
    Code::SessionClosedRequireSaslAuth,
    Code::QuotaExceeded,
    Code::ThrottledOp,
];

/// The party responsible for an error. Error messages begin with it, as in `disk: ...`, to show the operator
/// where to look.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Culprit {
    /// A client sent an invalid request.
    Client,
    /// Another member of the ensemble sent invalid data.
    Peer,
    /// The disk failed, or the data on it is damaged.
    Disk,
    /// The configuration is wrong.
    Config,
    /// Nothing is broken, but a rule or a limit does not allow the operation.
    Refused,
    /// Oxkeeper has a bug: one of its invariants does not hold.
    Bug,
}

impl fmt::Display for Culprit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Culprit::Client => "client",
            Culprit::Peer => "peer",
            Culprit::Disk => "disk",
            Culprit::Config => "config",
            Culprit::Refused => "refused",
            Culprit::Bug => "bug",
        })
    }
}

/// The exit statuses of the process. They match ZooKeeper's `ExitCode`, so that existing scripts keep
/// working.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[repr(i32)]
pub enum ExitCode {
    /// The server stopped normally.
    Finished = 0,
    /// An error that has no specific status, such as a damaged database.
    Unexpected = 1,
    /// The command line or the configuration is invalid.
    Invocation = 2,
    /// A data directory is missing, does not belong to this server, or is not writable.
    DataDir = 3,
    /// The admin server cannot start.
    AdminServer = 4,
    /// A snapshot cannot be written. Only ZooKeeper exits with this status.
    Snapshot = 10,
    /// A COMMIT does not match the oldest pending proposal. Only ZooKeeper exits with this status.
    UnmatchedCommit = 12,
    /// The leader sent an unexpected packet, or a truncation failed. Only ZooKeeper exits with this status.
    QuorumPacket = 13,
    /// The quorum or election port cannot be bound.
    QuorumPort = 14,
}

impl ExitCode {
    /// Returns the numeric exit status.
    pub const fn number(self) -> i32 {
        self as i32
    }
}

impl ExitCode {
    /// Every exit code.
    pub const ALL: [ExitCode; 9] = [
        ExitCode::Finished,
        ExitCode::Unexpected,
        ExitCode::Invocation,
        ExitCode::DataDir,
        ExitCode::AdminServer,
        ExitCode::Snapshot,
        ExitCode::UnmatchedCommit,
        ExitCode::QuorumPacket,
        ExitCode::QuorumPort,
    ];

    /// Returns the meaning of the exit status and the recommended remedy, for `docs/reference/errors.md`.
    pub const fn explained(self) -> (&'static str, &'static str) {
        match self {
            ExitCode::Finished => ("the server stopped normally", "nothing"),
            ExitCode::Unexpected => (
                "an error that has no specific exit status",
                "the last line of the log gives the cause, and usually the remedy",
            ),
            ExitCode::Invocation => (
                "the command line or the configuration is invalid, so the server did not start",
                "run oxkeeper check <zoo.cfg>",
            ),
            ExitCode::DataDir => (
                "a data directory is missing, not writable or in use, or its epoch files do not match \
                 its data",
                "correct dataDir and dataLogDir, or the ownership of those directories; see the messages \
                 that stop a server",
            ),
            ExitCode::AdminServer => {
                ("the admin server cannot start", "correct the admin.* keys, or free the port")
            }
            ExitCode::Snapshot => {
                ("ZooKeeper only: a snapshot failed", "Oxkeeper logs the failure and keeps running")
            }
            ExitCode::UnmatchedCommit => (
                "ZooKeeper only: the leader committed a different transaction than it proposed",
                "Oxkeeper disconnects from the leader and rejoins",
            ),
            ExitCode::QuorumPacket => (
                "ZooKeeper only: the leader sent an unexpected packet, or a truncation failed",
                "Oxkeeper rejoins the leader; if its disk has failed, it exits with status 1",
            ),
            ExitCode::QuorumPort => (
                "the quorum port or the election port cannot be bound",
                "free the port, or correct the server.N lines",
            ),
        }
    }
}

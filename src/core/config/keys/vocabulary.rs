//! The enums that describe an entry of the key table: the kind of value, the level of support and the
//! documentation area.

/// The kind of value that a key accepts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ConfigValueKind {
    /// `true` or `false`, ignoring case.
    Bool,
    /// An integer within a range.
    Int {
        /// The smallest accepted value.
        min: i64,
        /// The largest accepted value.
        max: i64,
        /// The effective minimum, if there is one. As in ZooKeeper, an accepted value below this minimum is
        /// raised to it with a warning.
        raise: Option<i64>,
    },
    /// A floating-point number within these inclusive bounds.
    Float(f64, f64),
    /// One word from a fixed set.
    Word {
        /// The accepted words.
        of: &'static [&'static str],
        /// Whether case matters.
        exact: bool,
    },
    /// A Java class name that selects a built-in implementation.
    Class {
        /// The recognized class names.
        known: &'static [&'static str],
        /// Whether any other name is an error rather than a warning.
        strict: bool,
    },
    /// The name of a `MessageDigest` algorithm of the JDK.
    Digest,
    /// A number of hours, or a number with a time unit.
    Interval,
    /// Free-form text.
    Text,
    /// A file system path.
    Path,
    /// A host name or address.
    Host,
    /// A comma-separated list.
    List,
    /// A value that must never be printed.
    Secret,
    /// The value of a `server.N` line.
    Member,
    /// An environment variable.
    Environment,
}

/// How far Oxkeeper supports a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeySupport {
    /// The key takes effect, in the same way as in ZooKeeper if it exists there.
    Works,
    /// The key does not apply to Oxkeeper, for the given reason.
    NoMeaning(&'static str),
    /// Any value other than the default prevents the server from starting, for the given reason.
    Refused(&'static str),
    /// The value is validated but has no effect. The text says what Oxkeeper does instead.
    NotImplemented(&'static str),
}

/// The section of the documentation that lists a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Area {
    /// The data directory, ticks, sessions and znode types.
    Basic,
    /// The transaction log, snapshots and purging.
    Storage,
    /// Client listeners and buffers.
    ClientNet,
    /// Limits on requests and connections.
    Throttling,
    /// ACLs and authentication providers.
    Acl,
    SaslClient,
    TlsClient,
    /// Ensemble membership and elections.
    Quorum,
    Observers,
    /// Dynamic reconfiguration.
    Reconfig,
    /// SASL between servers.
    SaslQuorum,
    /// TLS between servers.
    TlsQuorum,
    /// HTTP admin server.
    Admin,
    /// Metrics providers.
    Metrics,
    /// Audit log.
    Audit,
    /// Diagnostics and testing.
    Debug,
    /// The JVM and the start scripts.
    Jvm,
}

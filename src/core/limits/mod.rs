//! The size limits, timeouts and intervals that several files share. Any other is defined where it is used.
//!
//! The comment on each constant says what it limits and in which unit, and where relevant why it has this
//! value and what happens when it is exceeded. The constants for specific subsystems are defined in
//! submodules and re-exported here.
//!
//! # Invariants
//!
//! * A decoder checks a length against its limit before it allocates memory for it.

mod crowds;
mod election;
mod http;
mod links;
mod member;
mod memory;
mod peer;
mod requests;
mod sites;
mod storage;
mod threads;
mod watches;

pub use crowds::*;
pub(crate) use election::*;
pub use http::*;
pub use links::*;
pub(crate) use member::*;
pub(crate) use memory::*;
pub use peer::*;
pub use requests::*;
pub use sites::*;
pub use storage::*;
pub use threads::*;
pub use watches::*;

/// Maximum length of a string with malformed UTF-8 that is accepted, in bytes. As in Java, each invalid byte
/// becomes a three-byte replacement character. A longer malformed string fails with MARSHALLINGERROR. Real
/// names and paths are far shorter.
pub(crate) const LOSSY_STRING: usize = 8 << 10;

/// Maximum size of a multi that is decoded in a single pass, in bytes. Its decoded operations then take less
/// than 64 KiB of memory. A larger multi is first scanned to its end, before memory is allocated for it.
pub const MULTI_AT_ONCE: usize = 2 << 10;

/// Maximum number of characters of untrusted input that a message quotes. Longer input is truncated.
pub const QUOTED_INPUT: usize = 200;

/// Maximum number of operations in a multi. Beyond it, decoding fails with MARSHALLINGERROR. Each operation
/// has a 9-byte header, so a request of the default maximum size (1 MiB) cannot reach this limit.
pub const MULTI_OPS: usize = 200_000;

/// Length of a session password, in bytes.
pub const PASSWORD_LENGTH: usize = 16;

// Failed authentications.

/// Number of failed authentications that one connection survives when `allowSaslFailedClients` is set. The
/// next failure closes the connection. The limit is needed because some clients mistake the reply for the
/// next round of the exchange, and retry forever.
pub(crate) const REFUSED_LOGINS_KEPT: u32 = 3;

// Kerberos names.

/// Maximum length, in bytes, of a Kerberos principal and of the short name that a rule derives from it. A
/// longer one is refused with `NAME_SHAPE` or `NAME_NO_RULE`. Host names have at most 255 bytes, and in
/// practice so do realms.
pub(crate) const PRINCIPAL_MAX: usize = 1024;

/// Maximum number of rules in `security.auth_to_local`, which is bounded because an authentication may have
/// to try all of them. With more, the server refuses to start.
pub(crate) const AUTH_TO_LOCAL_RULES: usize = 512;

/// Maximum compiled size of a Unicode class such as `\p{L}` in a rule, in bytes. Every class fits.
pub const NAME_PATTERN_BYTES: usize = 128 << 10;

/// Maximum nesting of groups and classes in the pattern of a rule, which bounds recursion. With deeper
/// nesting, the server refuses to start. Real patterns have two or three levels.
pub(crate) const NAME_PATTERN_DEPTH: usize = 64;

/// Maximum number of entries on the backtracking stack of a pattern, after which the principal is refused with
/// `NAME_NO_RULE`. A usual pattern needs three per character.
pub(crate) const NAME_MATCH_STACK: usize = 32 * PRINCIPAL_MAX;

// The built-in client.

/// Maximum size of a configuration file (`zoo.cfg`, a dynamic configuration, `java.env` or a JAAS file), in
/// bytes. A larger file is rejected with an error that names it. Real files have a few KiB.
pub const CONFIG_MAX_BYTES: usize = 1 << 20;

/// Maximum number of `server.N` entries. A configuration with more is rejected. Real ensembles are far
/// smaller; with TTL nodes enabled, server IDs cannot even exceed 254.
pub(crate) const CONFIG_MAX_MEMBERS: usize = 1024;
// Client connections.

/// Amount of unsent output, in bytes, at which the server stops processing a connection's requests until the
/// client has read some of it. The value is small enough to keep one client's data in the CPU cache.
pub const OUTGOING_HIGH_WATER: usize = 256 << 10;

/// Amount of unsent output, in bytes, above which a connection is closed as a slow reader. The value has room
/// for a single very large reply, but stops a client that never reads its events from accumulating them.
pub const OUTGOING_HARD: usize = 64 << 20;

// Tree.

/// Maximum number of pipeline entries that are applied before the tree's write lock is released. This bounds
/// how long a reader has to wait.
pub(crate) const APPLY_BATCH: usize = 256;

// Storage.

/// Maximum bytes of log records per write and sync. A larger batch is split, and a single larger record is
/// written on its own.
///
/// Recovery relies on this limit. Valid records within this distance after a torn record may belong to the
/// same interrupted write. Valid records further away mean that the log is damaged.
pub const LOG_BATCH_BYTES: usize = 2 << 20;

/// Number of recent log records that recovery remembers in order to recognize duplicates, at 16 bytes each. A
/// duplicate of an older record counts as damage.
///
/// ZooKeeper's followers log a transaction twice if the leader sends it twice. That can only affect
/// transactions that the leader still had in memory or in flight.
pub(crate) const LOG_REPEATS: usize = 65_536;

/// Minimum size of a log record, in bytes, which is the size of a transaction header. A shorter record counts
/// as damage.
pub(crate) const LOG_ENTRY_MIN_BYTES: usize = 32;

/// Size of the buffer for reading logs and snapshots, in bytes. It grows only for a larger record, and only
/// if the file really contains that many bytes.
pub const STORAGE_READ_BUFFER: usize = 1 << 20;

/// Maximum size of one snapshot record (a znode or the ACL table), in bytes. A snapshot that declares a
/// larger record counts as damaged.
pub const SNAPSHOT_RECORD_BYTES: usize = 1 << 30;

/// Maximum number of entries in one ACL of a snapshot. A snapshot with more counts as damaged.
///
/// A request of the default maximum size holds 60,000 entries, so reaching this limit would take a
/// `jute.maxbuffer` of 16 MiB. The size of the file is not a sufficient bound, because an entry takes several
/// times more space in memory and a long list compresses to almost nothing.
pub const SNAPSHOT_ACL_ENTRIES: usize = 1 << 20;

/// Size of the write buffer for snapshots, in bytes.
pub(crate) const SNAPSHOT_WRITE_BUFFER: usize = 256 << 10;

/// Maximum number of snapshots that recovery tries, newest first, to find a valid one. ZooKeeper uses the
/// same number.
pub const SNAPSHOT_CANDIDATES: usize = 100;

/// Size of a file of durable marks, in bytes. The marks record how far each log segment is known to be
/// synced. The file is one page, which is rewritten in place.
pub(crate) const MARK_FILE_BYTES: usize = 4096;

/// Maximum size of a small metadata file such as `currentEpoch`, `acceptedEpoch` or `myid`, in bytes. A
/// larger file is not read.
pub const SMALL_FILE_BYTES: usize = 1024;

// SASL authentication of clients.

/// Maximum size of a SASL token, in bytes. A larger token is refused with `SASL_TOO_LONG`. Tickets with
/// Active Directory authorization data reach 48 KiB, and a client that delegates its credentials sends two
/// tickets.
pub const SASL_TOKEN: usize = 128 << 10;

// DIGEST-MD5, Kerberos tickets, and authentication between members.

/// Maximum size of a SASL token between two members, in bytes. It is the same as [`SASL_TOKEN`]. A larger
/// token closes the connection.
pub(crate) const QUORUM_AUTH_TOKEN: usize = SASL_TOKEN;

/// The shortest timeout of a TLS handshake or an authentication between two members, in milliseconds.
pub const PEER_HANDSHAKE_MS: u64 = 10_000;
// The audit log.

/// Maximum number of digest identities listed in an audit record. If a connection has more, the newest are
/// listed. With `audit.required`, this is also the maximum number of digest identities that a connection may
/// have, because the record of a write could otherwise omit the identity that permitted it.
pub const AUDIT_DIGEST_IDENTITIES: usize = 16;

/// Maximum number of operations of a multi in one audit record of a write request. A larger multi is split
/// over several records. This value also limits how many denied operations of one multi-read get a record of
/// their own.
pub(crate) const AUDITED_PARTS_PER_RECORD: usize = 100;

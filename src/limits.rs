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
mod fair_share;
mod history;
mod http;
mod links;
mod member;
mod memory;
mod metrics;
mod peer;
mod requests;
mod sites;
mod steps;
mod storage;
mod threads;
mod watches;

use crate::types::Frequency;

pub use crowds::*;
pub(crate) use election::*;
pub(crate) use fair_share::*;
pub(crate) use history::*;
pub use http::*;
pub(crate) use links::*;
pub(crate) use member::*;
pub(crate) use memory::*;
pub(crate) use metrics::*;
pub use peer::*;
pub(crate) use requests::*;
pub(crate) use sites::*;
pub(crate) use steps::*;
pub(crate) use storage::*;
pub use threads::*;
pub(crate) use watches::*;

/// Default of `jute.maxbuffer`, in bytes. It limits the size of a client's request, and of a reply that the
/// built-in client accepts. A larger frame closes the connection.
pub(crate) const DEFAULT_JUTE_MAX_BUFFER: usize = 0xf_ffff;

/// Maximum length of a string with malformed UTF-8 that is accepted, in bytes. As in Java, each invalid byte
/// becomes a three-byte replacement character. A longer malformed string fails with MARSHALLINGERROR. Real
/// names and paths are far shorter.
pub(crate) const LOSSY_STRING: usize = 8 << 10;

/// Maximum size of a multi that is decoded in a single pass, in bytes. Its decoded operations then take less
/// than 64 KiB of memory. A larger multi is first scanned to its end, before memory is allocated for it.
pub(crate) const MULTI_AT_ONCE: usize = 2 << 10;

/// Maximum number of characters of untrusted input that a message quotes. Longer input is truncated.
pub(crate) const QUOTED_INPUT: usize = 200;

/// Maximum number of operations in a multi. Beyond it, decoding fails with MARSHALLINGERROR. Each operation
/// has a 9-byte header, so a request of the default maximum size (1 MiB) cannot reach this limit.
pub(crate) const MULTI_OPS: usize = 200_000;

/// Length of a session password, in bytes.
pub(crate) const PASSWORD_LENGTH: usize = 16;

// Failed authentications.

/// Number of failed authentications that one connection survives when `allowSaslFailedClients` is set. The
/// next failure closes the connection. The limit is needed because some clients mistake the reply for the
/// next round of the exchange, and retry forever.
pub(crate) const REFUSED_LOGINS_KEPT: u32 = 3;

/// Number of failed authentications that an address may accumulate before its further attempts go to the slow
/// queue (see [`GSS_SLOW_QUEUE`]).
pub(crate) const REFUSALS_IN_A_ROW: u64 = 200;

/// Maximum number of addresses whose failed authentications are tracked. When the table is full, the
/// addresses with the lowest counts are dropped.
pub(crate) const REFUSAL_SOURCES: usize = 4096;

/// Number of timed-out connections that are closed in one batch. Batches are [`CLOSED_APART_MS`] apart, so
/// that other clients' requests queue behind a few closes rather than thousands.
///
/// This closes 2,000 connections per second. The rate rises by 1,000 for each second by which the oldest
/// timed-out connection is overdue.
pub(crate) const CLOSED_AT_ONCE: usize = 2;

/// Delay between batches when timed-out connections are closed, in milliseconds.
pub(crate) const CLOSED_APART_MS: u64 = 1;

// Input of `oxkeeper doctor`.

/// Maximum size of a reply from a KDC, in bytes. A larger reply is taken to mean that the peer is not a KDC.
/// Tickets with Active Directory authorization data reach 48 KiB, and a UDP datagram 64 KiB.
pub(crate) const KDC_ANSWER_BYTES: usize = 128 << 10;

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

// Administration.

/// Maximum size of the response to a four-letter word, in bytes. This is enough for about 80,000 connections
/// or 100,000 watches. A longer response is truncated, with a note that says so.
pub(crate) const FOUR_LETTER_ANSWER: usize = 8 << 20;

/// Number of expensive four-letter words that are accepted in a burst after an idle period.
pub(crate) const FOUR_LETTER_BURST: u64 = 40;
// The built-in client.

/// Maximum size of a configuration file (`zoo.cfg`, a dynamic configuration, `java.env` or a JAAS file), in
/// bytes. A larger file is rejected with an error that names it. Real files have a few KiB.
pub(crate) const CONFIG_MAX_BYTES: usize = 1 << 20;

/// Maximum number of `server.N` entries. A configuration with more is rejected. Real ensembles are far
/// smaller; with TTL nodes enabled, server IDs cannot even exceed 254.
pub(crate) const CONFIG_MAX_MEMBERS: usize = 1024;
// Client connections.

/// Maximum number of bytes per read from a client connection. There is one buffer of this size per worker
/// thread, not per connection.
pub(crate) const READ_BUFFER: usize = 64 << 10;

/// Amount of unsent output, in bytes, at which the server stops processing a connection's requests until the
/// client has read some of it. The value is small enough to keep one client's data in the CPU cache.
pub(crate) const OUTGOING_HIGH_WATER: usize = 256 << 10;

/// Amount of unsent output, in bytes, above which a connection is closed as a slow reader. The value has room
/// for a single very large reply, but stops a client that never reads its events from accumulating them.
pub const OUTGOING_HARD: usize = 64 << 20;

/// The listen backlog if `clientPortListenBacklog` is not set, that is, the number of connections that may
/// wait to be accepted. The kernel caps it at `somaxconn`.
pub(crate) const DEFAULT_LISTEN_BACKLOG: i32 = 1024;

/// How long the accept loop pauses when the system has run out of file descriptors or memory, in
/// milliseconds.
pub(crate) const ACCEPT_PAUSE_MS: u64 = 50;

/// Maximum rate of a log line that can repeat without bound, such as one about a refused connection. Further
/// lines of the same kind are suppressed.
pub(crate) const REPEATED_LOG_LINES: Frequency = Frequency::PerSecond(10);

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
pub(crate) const LOG_BATCH_BYTES: usize = 2 << 20;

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
pub(crate) const SNAPSHOT_RECORD_BYTES: usize = 1 << 30;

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
pub(crate) const SNAPSHOT_CANDIDATES: usize = 100;

/// Size of a file of durable marks, in bytes. The marks record how far each log segment is known to be
/// synced. The file is one page, which is rewritten in place.
pub(crate) const MARK_FILE_BYTES: usize = 4096;

/// Maximum size of a small metadata file such as `currentEpoch`, `acceptedEpoch` or `myid`, in bytes. A
/// larger file is not read.
pub(crate) const SMALL_FILE_BYTES: usize = 1024;

// TLS.

/// Maximum size of a key store or trust store, in bytes. A larger file is rejected. A bundle of all public
/// certificate authorities has 300 KiB.
pub(crate) const TLS_STORE_BYTES: usize = 4 << 20;

/// Maximum number of keys and certificates in a store. A file with more is rejected.
pub(crate) const TLS_STORE_ENTRIES: usize = 4096;

/// Maximum iteration count for key derivation in a PKCS#12 file or an encrypted PEM file. A file with a
/// higher count is rejected. This many iterations take less than a second; `keytool` uses 10,000.
pub(crate) const TLS_KEY_ITERATIONS: u64 = 2_000_000;

/// Maximum nesting depth to which a PKCS#12 file is searched for iteration counts. Real files nest 12 levels
/// deep.
pub(crate) const TLS_DER_DEPTH: usize = 24;

/// Maximum number of certificates that are sent with a key, and that OpenSSL reads from a peer's chain. Further
/// ones are ignored. Java refuses a longer chain.
pub(crate) const TLS_CHAIN_CERTIFICATES: usize = 10;

/// Timeout of a client's TLS handshake, in milliseconds, as in ZooKeeper. After it, the connection is closed.
pub(crate) const TLS_HANDSHAKE_MS: u64 = 10_000;

// SASL authentication of clients.

/// Maximum size of a SASL token, in bytes. A larger token is refused with `SASL_TOO_LONG`. Tickets with
/// Active Directory authorization data reach 48 KiB, and a client that delegates its credentials sends two
/// tickets.
pub(crate) const SASL_TOKEN: usize = 128 << 10;

/// Maximum number of SASL tokens in the slow queue, which serves addresses with many failed authentications.
/// Further ones are refused. A full queue is about one second of work for its single thread, so a valid token
/// is still processed before its client gives up.
pub(crate) const GSS_SLOW_QUEUE: usize = 256;

// DIGEST-MD5, Kerberos tickets, and authentication between members.

/// Maximum length of a DIGEST-MD5 user name, in bytes. A JAAS section with a longer name is rejected.
pub(crate) const DIGEST_NAME: usize = 255;

/// Minimum interval between two checks of whether a Kerberos ticket needs renewal, in seconds. It prevents
/// constant retries while the KDC is unavailable.
pub(crate) const TICKET_CHECK_MIN_S: u64 = 30;
/// Minimum interval between two attempts to replace a ticket that a peer has refused, in seconds. If the
/// refusal has some other cause, a new ticket does not help, and the member must not flood the KDC.
pub(crate) const TICKET_REPLACE_PAUSE_S: u64 = 2;

/// Maximum size of a SASL token between two members, in bytes. It is the same as [`SASL_TOKEN`]. A larger
/// token closes the connection.
pub(crate) const QUORUM_AUTH_TOKEN: usize = SASL_TOKEN;

/// Maximum number of rounds in an authentication between two members. If more are needed, the authentication
/// fails. The value is ZooKeeper's `MAX_RETRIES`.
pub(crate) const QUORUM_AUTH_ROUNDS: usize = 5;

/// The shortest timeout of a TLS handshake or an authentication between two members, in milliseconds.
pub(crate) const PEER_HANDSHAKE_MS: u64 = 10_000;
// The audit log.

/// Maximum length of a line that is read from an audit file, in bytes.
///
/// The value is this large because earlier releases wrote ACLs in full. It fits a record with three ACLs of
/// the maximum request size in which every character is escaped.
pub(crate) const AUDIT_LINE: usize = 128 << 20;

/// Maximum length of a path in an audit record, in bytes. A longer path is truncated and followed by its
/// SHA-256 hash. Real paths are far shorter.
pub(crate) const AUDIT_PATH: usize = 4 << 10;

/// Maximum length of any other text in an audit record, in bytes, which is enough for the subject of a
/// certificate. Longer text is truncated.
pub(crate) const AUDIT_TEXT: usize = 1 << 10;

/// Maximum number of digest identities listed in an audit record. If a connection has more, the newest are
/// listed. With `audit.required`, this is also the maximum number of digest identities that a connection may
/// have, because the record of a write could otherwise omit the identity that permitted it.
pub(crate) const AUDIT_DIGEST_IDENTITIES: usize = 16;

/// Maximum number of operations of a multi in one audit record of a write request. A larger multi is split
/// over several records. This value also limits how many denied operations of one multi-read get a record of
/// their own.
pub(crate) const AUDITED_PARTS_PER_RECORD: usize = 100;

// The rescue socket.

/// Maximum number of connections that the rescue socket lists. Further connections are only counted.
pub(crate) const SESSIONS_LISTED: usize = 20_000;

/// How long the rescue socket waits for a client to send its command, in milliseconds. After it, the
/// connection is closed.
pub(crate) const RESCUE_TIMEOUT_MS: u64 = 5000;

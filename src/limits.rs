//! All size limits, timeouts and intervals of the server, in one place.
//!
//! The comment on each constant says what it limits and in which unit, and where relevant why it has this
//! value and what happens when it is exceeded. The constants for specific subsystems are defined in
//! submodules and re-exported here.
//!
//! # Invariants
//!
//! * A decoder checks a length against its limit before it allocates memory for it.

mod crowds;
mod descriptors;
mod election;
mod fair_share;
mod history;
mod http;
mod links;
mod member;
mod memory;
mod metrics;
mod peer;
mod repair;
mod requests;
mod sites;
mod steps;
mod threads;
mod timeline;
mod watches;

use crate::types::Frequency;

pub use crowds::*;
pub(crate) use descriptors::*;
pub(crate) use election::*;
pub(crate) use fair_share::*;
pub(crate) use history::*;
pub use http::*;
pub(crate) use links::*;
pub(crate) use member::*;
pub(crate) use memory::*;
pub(crate) use metrics::*;
pub use peer::*;
pub(crate) use repair::*;
pub(crate) use requests::*;
pub(crate) use sites::*;
pub(crate) use steps::*;
pub use threads::*;
pub(crate) use timeline::*;
pub(crate) use watches::*;

/// Default of `jute.maxbuffer`, in bytes. It limits the size of a client's request, and of a reply that the
/// built-in client accepts. A larger frame closes the connection.
pub(crate) const DEFAULT_JUTE_MAX_BUFFER: usize = 0xf_ffff;

/// Maximum number of elements that the decoder allocates for a vector based on its declared length alone. A
/// longer vector is first scanned to its end, so that truncated input causes no allocation.
pub(crate) const VECTOR_AT_ONCE: usize = 64;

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

/// Delay before closing a connection whose authentication was refused in the last step of the exchange, in
/// milliseconds. Such a client believes that it has authenticated, and would reconnect immediately.
pub(crate) const LATE_REFUSAL_MS: u64 = 1000;

/// Number of failed authentications that one connection survives when `allowSaslFailedClients` is set. The
/// next failure closes the connection. The limit is needed because some clients mistake the reply for the
/// next round of the exchange, and retry forever.
pub(crate) const REFUSED_LOGINS_KEPT: u32 = 3;

/// Number of failed authentications that an address may accumulate before its further attempts go to the slow
/// queue (see [`GSS_SLOW_QUEUE`]).
pub(crate) const REFUSALS_IN_A_ROW: u64 = 200;

/// Rate at which an address's count of failed authentications decreases, per second.
pub(crate) const REFUSALS_FORGIVEN: u64 = 50;

/// Maximum number of addresses whose failed authentications are tracked. When the table is full, the
/// addresses with the lowest counts are dropped.
pub(crate) const REFUSAL_SOURCES: usize = 4096;

/// Maximum number of entries in each of the two generations of a Kerberos replay cache. While the current
/// generation is full, authentications fail. With the default clock skew, this allows 5,800 authentications
/// per second and takes 70 MB of memory per generation.
pub(crate) const REPLAY_CACHE_ENTRIES: usize = 3_500_000;

/// Disk space that is allocated ahead of the end of a replay cache's file, in bytes. It holds 43,000 entries.
pub(crate) const REPLAY_CACHE_RESERVE: u64 = 1 << 20;

/// Number of entries after which [`REPLAY_CACHE_RESERVE`] is topped up.
pub(crate) const REPLAY_CACHE_RESERVE_EVERY: usize = 1024;

/// Minimum clock skew of a client that causes a warning, in milliseconds. Kerberos rejects clients at a skew
/// of 300 seconds.
pub(crate) const SKEW_WARNING_MS: i64 = 60_000;

/// How long the clock skew of a client stays in the metrics after it has authenticated, in minutes. Clients
/// authenticate rarely, but the alert must clear after their clocks have been corrected.
pub(crate) const SKEW_WINDOW_MINUTES: u64 = 15;

/// Interval at which the server checks for sessions that have not authenticated in time, in milliseconds.
pub(crate) const WITHOUT_LOGIN_SWEEP_MS: u64 = 250;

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

/// Maximum number of bytes read from a `krb5.conf` file. The rest is ignored. Real files have a few KiB.
pub(crate) const KRB5_CONF_BYTES: usize = 1 << 20;

/// Maximum number of files that make up a Kerberos configuration. Further includes are reported and not
/// followed. The limit is needed because files may include each other in a cycle.
pub(crate) const KRB5_CONF_FILES: usize = 64;

// Kerberos names.

/// Maximum length, in bytes, of a Kerberos principal and of the short name that a rule derives from it. A
/// longer one is refused with `NAME_SHAPE` or `NAME_NO_RULE`. Host names have at most 255 bytes, and in
/// practice so do realms.
pub(crate) const PRINCIPAL_MAX: usize = 1024;

/// Maximum length of `security.auth_to_local`, in bytes, which is enough for hundreds of rules. With a longer
/// value, the server refuses to start.
pub(crate) const AUTH_TO_LOCAL_BYTES: usize = 64 << 10;

/// Maximum number of rules in `security.auth_to_local`, which is bounded because an authentication may have
/// to try all of them. With more, the server refuses to start.
pub(crate) const AUTH_TO_LOCAL_RULES: usize = 512;

/// Maximum compiled size of a Unicode class such as `\p{L}` in a rule, in bytes. Every class fits.
pub const NAME_PATTERN_BYTES: usize = 128 << 10;

/// Maximum nesting of groups and classes in the pattern of a rule, which bounds recursion. With deeper
/// nesting, the server refuses to start. Real patterns have two or three levels.
pub(crate) const NAME_PATTERN_DEPTH: usize = 64;

/// Maximum number of steps for matching one principal against all rules, after which it is refused with
/// `NAME_NO_RULE`. A usual rule takes a few hundred steps.
pub(crate) const NAME_MATCH_STEPS: usize = 10_000_000;

/// Maximum number of entries on the backtracking stack of a pattern, after which the principal is refused with
/// `NAME_NO_RULE`. A usual pattern needs three per character.
pub(crate) const NAME_MATCH_STACK: usize = 32 * PRINCIPAL_MAX;

// Administration.

/// Maximum size of the response to a four-letter word, in bytes. This is enough for about 80,000 connections
/// or 100,000 watches. A longer response is truncated, with a note that says so.
pub(crate) const FOUR_LETTER_ANSWER: usize = 8 << 20;

/// Maximum number of expensive four-letter words (`cons`, `dump`, `stat`, `wchc`, `wchp`) that are processed
/// concurrently. Further ones are refused with an explanatory message.
pub(crate) const FOUR_LETTER_AT_ONCE: usize = 4;

/// Sustained rate of expensive four-letter words, per second. Beyond it, they are refused with an explanatory
/// message.
pub(crate) const FOUR_LETTER_PER_SECOND: u64 = 20;

/// Number of expensive four-letter words that are accepted in a burst after an idle period.
pub(crate) const FOUR_LETTER_BURST: u64 = 40;
// The built-in client.

/// Maximum size of a reply in an established session, in bytes, unless `jute.maxbuffer` is larger. The
/// protocol cannot list children in pages, and the tools must be able to list a parent that has outgrown its
/// own clients. The value has room for 25 million names of 36 bytes.
pub(crate) const CLIENT_REPLY_BYTES: usize = 1 << 30;

/// Maximum number of requests queued for sending in one client. When the queue is full, callers wait.
pub(crate) const CLIENT_PENDING: usize = 4096;

/// Maximum number of requests that the client takes from its queue at a time.
pub(crate) const CLIENT_BATCH: usize = 256;

/// Amount of unsent output, in bytes, at which the client stops taking requests from its queue.
pub(crate) const CLIENT_OUT_HIGH_WATER: usize = 1 << 20;

/// Maximum number of events that the client buffers until the application reads them. Beyond it, the client
/// gives up the session, because silently dropping events would leave the application with a stale view.
pub(crate) const CLIENT_EVENT_BACKLOG: usize = 1 << 20;

/// Maximum size of one `setWatches` request that the client sends after reconnecting, in bytes. More watches
/// are split over several requests. The Java client uses the same size.
pub(crate) const CLIENT_SET_WATCHES_BYTES: usize = 128 * 1024;

/// Maximum number of rounds in the client's SASL exchange. If the server asks for more, the authentication
/// fails.
pub(crate) const CLIENT_SASL_ROUNDS: i32 = 32;

/// Initial backoff before the client reconnects, in milliseconds. It doubles up to
/// [`CLIENT_RECONNECT_MAX_MS`].
pub(crate) const CLIENT_RECONNECT_MIN_MS: u64 = 20;
/// Maximum backoff before the client reconnects, in milliseconds.
pub(crate) const CLIENT_RECONNECT_MAX_MS: u64 = 1000;

/// Maximum time for which the client sends nothing before it pings, in milliseconds, however long the session
/// timeout is. The Java client uses the same value.
pub(crate) const CLIENT_PING_MAX_MS: u64 = 10_000;

/// Initial interval at which a client connected to a read-only server probes for a read-write server, in
/// milliseconds. As in the Java client, it doubles up to [`CLIENT_SEEK_MAX_MS`].
pub(crate) const CLIENT_SEEK_MIN_MS: u64 = 100;
/// Maximum interval between two probes for a read-write server, in milliseconds.
pub(crate) const CLIENT_SEEK_MAX_MS: u64 = 60_000;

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

/// Maximum number of consecutive reads from one connection before the thread serves its other connections.
pub(crate) const READS_PER_POLL: usize = 4;

/// Amount of unsent output, in bytes, at which the server stops processing a connection's requests until the
/// client has read some of it. The value is small enough to keep one client's data in the CPU cache.
pub(crate) const OUTGOING_HIGH_WATER: usize = 256 << 10;

/// Amount of unsent output, in bytes, above which a connection is closed as a slow reader. The value has room
/// for a single very large reply, but stops a client that never reads its events from accumulating them.
pub const OUTGOING_HARD: usize = 64 << 20;

/// Maximum capacity of an output buffer that a worker thread keeps for reuse, in bytes. Larger buffers are
/// freed.
pub(crate) const SCRATCH_OUT_KEPT: usize = 1 << 20;

/// The listen backlog if `clientPortListenBacklog` is not set, that is, the number of connections that may
/// wait to be accepted. The kernel caps it at `somaxconn`.
pub(crate) const DEFAULT_LISTEN_BACKLOG: i32 = 1024;

/// How long the accept loop pauses when the system has run out of file descriptors or memory, in
/// milliseconds.
pub(crate) const ACCEPT_PAUSE_MS: u64 = 50;

/// If a timer fires more than this many milliseconds late, the server concludes that its own process was
/// paused. It then restarts the clients' idle timeouts, because it could not read from the clients during the
/// pause.
pub(crate) const OWN_PAUSE_MS: u64 = 500;

/// Minimum interval between two log lines about the same refusal reason for the same address, in
/// milliseconds. Refusals in between are only counted.
pub(crate) const REFUSAL_LINE_MS: u128 = 1000;

/// Maximum rate of a log line that can repeat without bound, such as one about a refused connection. Further
/// lines of the same kind are suppressed.
pub(crate) const REPEATED_LOG_LINES: Frequency = Frequency::PerSecond(10);

// The server's own log.

/// Maximum bytes of log lines queued for the log writer. Further lines are dropped and counted, so that a
/// slow disk or terminal cannot block the server.
pub(crate) const LOG_QUEUE: usize = 1 << 20;

// Tree.

/// Number of past tree digests kept for the admin command `hash`. The oldest is dropped first. The value is
/// ZooKeeper's `DataTree.DIGEST_LOG_LIMIT`.
pub(crate) const DIGEST_LOG: usize = 1024;
/// Maximum number of pipeline entries that are applied before the tree's write lock is released. This bounds
/// how long a reader has to wait.
pub(crate) const APPLY_BATCH: usize = 256;

// The shell.

/// How long tab completion waits for a list of children, in milliseconds. After it, nothing is suggested.
pub(crate) const SHELL_COMPLETION_MS: u64 = 1000;

/// How long the shell waits for its session to be established before it shows the first prompt anyway, in
/// milliseconds.
pub(crate) const SHELL_SETTLE_MS: u64 = 300;

/// Maximum number of lines in the shell's history file.
pub(crate) const SHELL_HISTORY_LINES: usize = 1000;
// Storage.

/// Maximum bytes of log records per write and sync. A larger batch is split, and a single larger record is
/// written on its own.
///
/// Recovery relies on this limit. Valid records within this distance after a torn record may belong to the
/// same interrupted write. Valid records further away mean that the log is damaged.
pub(crate) const LOG_BATCH_BYTES: usize = 2 << 20;

/// Size in bytes up to which an append counts as small. Before a small append, the upcoming part of the log
/// file is filled with zeros.
///
/// The first write to preallocated space also updates the file system's journal, and that cost dominates a
/// small sync. Zeroing in advance avoids it. For larger appends, it is not worth writing every byte twice.
pub(crate) const APPEND_SMALL: usize = 64 << 10;

/// Number of bytes of log space that are filled with zeros at a time.
pub(crate) const APPEND_CLEARED: usize = 1 << 20;

/// Number of recent log records that recovery remembers in order to recognize duplicates, at 16 bytes each. A
/// duplicate of an older record counts as damage.
///
/// ZooKeeper's followers log a transaction twice if the leader sends it twice. That can only affect
/// transactions that the leader still had in memory or in flight.
pub(crate) const LOG_REPEATS: usize = 65_536;

/// Size of the chunks in which recovery rewrites the end of a log, in bytes.
pub(crate) const REWRITE_STEP: usize = 1 << 20;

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

/// The compression ratio up to which a snapshot is loaded without being verified first.
///
/// Once a snapshot has expanded to this multiple of its file size plus [`SNAPSHOT_UNVERIFIED_BYTES`], the
/// whole file is verified in constant memory before loading continues. Such a file is decompressed twice, so
/// the value is set above typical compression ratios.
pub(crate) const SNAPSHOT_UNVERIFIED_RATIO: u64 = 32;

/// Number of decompressed bytes that any snapshot may load without verification, in addition to those allowed
/// by [`SNAPSHOT_UNVERIFIED_RATIO`].
pub(crate) const SNAPSHOT_UNVERIFIED_BYTES: u64 = 4 << 20;

/// Size of the write buffer for snapshots, in bytes.
pub(crate) const SNAPSHOT_WRITE_BUFFER: usize = 256 << 10;

/// Number of bytes after which a snapshot is synced while it is being written. Frequent syncs keep a sync of
/// the transaction log from waiting behind a large backlog of snapshot data.
///
/// With 500 `setData` requests per second during snapshots of a million znodes, the measured p99 latency was
/// 3.9 ms for a value of 8 MiB, 1.4 ms for 1 MiB and 0.7 ms for 256 KiB. Without a snapshot it was also 0.7
/// ms.
pub(crate) const SNAPSHOT_SYNC_BYTES: u64 = 256 << 10;

/// Maximum number of snapshots that recovery tries, newest first, to find a valid one. ZooKeeper uses the
/// same number.
pub(crate) const SNAPSHOT_CANDIDATES: usize = 100;

/// Uncompressed size of the blocks in which Snappy snapshots are written, in bytes. This is the default of
/// snappy-java.
pub(crate) const SNAPPY_BLOCK_BYTES: usize = 32 << 10;

/// Maximum uncompressed size of a block when a Snappy snapshot is read, in bytes. A snapshot with a larger
/// block counts as damaged.
pub(crate) const SNAPPY_MAX_BLOCK_BYTES: usize = 64 << 20;

/// Size of a file of durable marks, in bytes. The marks record how far each log segment is known to be
/// synced. The file is one page, which is rewritten in place.
pub(crate) const MARK_FILE_BYTES: usize = 4096;

/// Maximum number of log segments for which durable marks are kept. The marks of the oldest segments are
/// dropped first.
pub(crate) const MARK_SEGMENTS: usize = 24;

/// Bytes of log after which the durable marks are rewritten without a sync. They are synced when a new log
/// segment is created, when the log has been idle, at a clean shutdown, and after [`MARK_SYNC_BYTES`].
pub(crate) const MARK_LAZY_BYTES: u64 = 256 << 10;

/// Bytes of log after which the durable marks are rewritten and synced.
pub(crate) const MARK_SYNC_BYTES: u64 = 16 << 20;

/// Maximum size of a small metadata file such as `currentEpoch`, `acceptedEpoch` or `myid`, in bytes. A
/// larger file is not read.
pub(crate) const SMALL_FILE_BYTES: usize = 1024;

/// Minimum size, in bytes, of a deleted file that is closed on a background thread. The last close frees the
/// file's blocks, which can be slow for a large file.
pub(crate) const BACKGROUND_CLOSE_BYTES: u64 = 64 << 20;

/// Free space, in bytes, below which the disk counts as full. The server then refuses writes that add data,
/// but still accepts deletes and session closes. The remaining space is enough to log about 200,000 deletes
/// or closes.
pub(crate) const DISK_FULL_BELOW: u64 = 32 << 20;

/// Free space, in bytes, at which a full disk counts as usable again. It is higher than [`DISK_FULL_BELOW`],
/// so that the state does not flap.
pub(crate) const DISK_GOOD_FROM: u64 = 64 << 20;

/// Size of the reserve file, in bytes. The file is deleted when the log can no longer grow, so that deletes
/// and session closes can still be logged.
pub(crate) const DISK_RESERVE: u64 = 8 << 20;

/// Bytes of log after which the free disk space is checked again.
pub(crate) const DISK_CHECK_BYTES: u64 = 1 << 20;

/// Number of bytes by which the log file grows when there is no room to preallocate the full `preAllocSize`.
pub(crate) const DISK_SMALL_STEP: u64 = 1 << 20;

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

/// Maximum number of chains whose verification by OpenSSL is cached. A full cache is cleared, after which each
/// chain is verified once more. An entry typically takes 6 KiB.
pub(crate) const TLS_CACHED_CHAINS: usize = 2048;

/// Maximum size of a cached chain, in bytes. A larger chain is verified in every handshake.
pub(crate) const TLS_CACHED_CHAIN_BYTES: usize = 8 << 10;

/// Maximum size of a password file, in bytes. A larger file is rejected.
pub(crate) const TLS_PASSWORD_BYTES: usize = 4096;

/// Maximum size of a file of certificate revocation lists, in bytes, which is enough for about 400,000
/// revoked certificates. A larger file is rejected.
pub(crate) const TLS_CRL_BYTES: usize = 16 << 20;

/// Maximum number of certificate revocation lists in one TLS configuration. Configuring more is an error.
pub(crate) const TLS_CRLS: usize = 64;

/// Maximum size of a certificate's DER-encoded subject, in bytes. A longer subject is not accepted as an
/// identity, because its text would be stored in ACLs.
pub(crate) const X509_NAME_BYTES: usize = 4096;

/// Maximum number of certificate authority names that the server sends to help clients choose a certificate.
/// If the trust store has more, no names are sent, because they would enlarge every handshake.
pub(crate) const TLS_ISSUER_HINTS: usize = 64;

/// Timeout of a TLS handshake, in milliseconds, as in ZooKeeper. After it, the connection is closed.
pub(crate) const TLS_HANDSHAKE_MS: u64 = 10_000;

/// Default maximum number of concurrent TLS handshakes. Further connections are closed. Each handshake takes
/// about 20 KiB of memory, and `maxClientCnxns` limits the number from one address.
pub(crate) const TLS_HANDSHAKES: usize = 4096;

/// Maximum number of client TLS sessions cached for resumption. The oldest is evicted first. Each takes about
/// 2 KiB, mostly for the client's certificates.
pub(crate) const TLS_SESSIONS: usize = 8192;

/// Interval at which key stores, trust stores and revocation lists are checked for changes, in milliseconds.
pub(crate) const TLS_RELOAD_MS: u64 = 1000;

// SASL authentication of clients.

/// Maximum size of a SASL token, in bytes. A larger token is refused with `SASL_TOO_LONG`. Tickets with
/// Active Directory authorization data reach 48 KiB, and a client that delegates its credentials sends two
/// tickets.
pub(crate) const SASL_TOKEN: usize = 128 << 10;

/// Maximum size of a keytab, in bytes. A larger file is rejected. One key takes about 100 bytes.
pub(crate) const KEYTAB_BYTES: usize = 1 << 20;

/// Maximum number of threads that process authentications. Machines with fewer CPUs use one thread per CPU.
/// One thread handles more than 10,000 authentications per second.
pub(crate) const GSS_THREADS: usize = 4;

/// Maximum number of SASL tokens waiting for an authentication thread. Further ones are refused with
/// `SASL_BUSY`. This bounds the memory that a burst of authentications can take.
pub(crate) const GSS_QUEUE: usize = 1024;

/// Maximum number of SASL tokens in the slow queue, which serves addresses with many failed authentications.
/// Further ones are refused. A full queue is about one second of work for its single thread, so a valid token
/// is still processed before its client gives up.
pub(crate) const GSS_SLOW_QUEUE: usize = 256;

/// The nice value of the authentication threads. An authentication takes a large fraction of a millisecond of
/// CPU time, while a normal request takes a few microseconds, so normal requests get priority.
pub(crate) const LOGIN_NICENESS: i32 = 5;

/// The nice value of the thread that serves the slow queue. It is high enough that the thread mostly uses CPU
/// time that would otherwise be idle.
pub(crate) const SLOW_LOGIN_NICENESS: i32 = 15;

// DIGEST-MD5, Kerberos tickets, and authentication between members.

/// Maximum size of a DIGEST-MD5 token, in bytes, as in Java. With a larger token, the authentication fails.
pub(crate) const DIGEST_TOKEN: usize = 4096;

/// Maximum number of directives in a DIGEST-MD5 token. A token with more is rejected as malformed. RFC 2831
/// defines 14.
pub(crate) const DIGEST_DIRECTIVES: usize = 32;

/// Maximum length of a DIGEST-MD5 user name, in bytes. A JAAS section with a longer name is rejected.
pub(crate) const DIGEST_NAME: usize = 255;

/// Minimum interval between two checks of whether a Kerberos ticket needs renewal, in seconds. It prevents
/// constant retries while the KDC is unavailable.
pub(crate) const TICKET_CHECK_MIN_S: u64 = 30;
/// Maximum interval between two checks of whether a Kerberos ticket needs renewal, in seconds. It ensures
/// that a change of the system clock does not let a ticket expire unnoticed.
pub(crate) const TICKET_CHECK_MAX_S: u64 = 600;
/// Minimum interval between two attempts to replace a ticket that a peer has refused, in seconds. If the
/// refusal has some other cause, a new ticket does not help, and the member must not flood the KDC.
pub(crate) const TICKET_REPLACE_PAUSE_S: u64 = 2;
/// Number of times per ticket lifetime that a member replaces its tickets for the other members. With four,
/// elections work during a KDC outage of up to three quarters of that lifetime.
pub(crate) const PEER_TICKET_RENEWALS: i64 = 4;
/// Maximum interval between two checks of those tickets, and between two attempts to obtain one, in seconds.
pub(crate) const PEER_TICKET_CHECK_MAX_S: u64 = 60;

/// Maximum size of a SASL token between two members, in bytes. It is the same as [`SASL_TOKEN`]. A larger
/// token closes the connection.
pub(crate) const QUORUM_AUTH_TOKEN: usize = SASL_TOKEN;

/// Maximum number of rounds in an authentication between two members. If more are needed, the authentication
/// fails. The value is ZooKeeper's `MAX_RETRIES`.
pub(crate) const QUORUM_AUTH_ROUNDS: usize = 5;

/// Timeout of an authentication between two members, in milliseconds, regardless of the socket's own timeout.
/// After it, the authentication fails.
pub(crate) const QUORUM_AUTH_MS: u64 = 10_000;
// The audit log.

/// Maximum bytes of audit records queued for the audit writer, which is about 20,000 records. When the queue
/// is full, `audit.whenFull` determines whether requests wait or records are dropped and counted.
pub(crate) const AUDIT_QUEUE: usize = 4 << 20;

/// Number of bytes of records after which a batch is written to the audit file. This bounds the memory that a
/// batch takes.
pub(crate) const AUDIT_BATCH: usize = 1 << 20;

/// Maximum length of a line that is read from an audit file, in bytes.
///
/// The value is this large because earlier releases wrote ACLs in full. It fits a record with three ACLs of
/// the maximum request size in which every character is escaped.
pub(crate) const AUDIT_LINE: usize = 128 << 20;

/// Maximum number of problems reported for one audit file. Listing more would not help the operator.
pub(crate) const AUDIT_PROBLEMS: usize = 100;

/// Number of bytes at the end of the audit files that the console searches for the records of one znode. This
/// covers tens of thousands of records. Older records are not shown.
pub(crate) const AUDIT_SEARCHED: u64 = 8 << 20;

/// Maximum length of a path in an audit record, in bytes. A longer path is truncated and followed by its
/// SHA-256 hash. Real paths are far shorter.
pub(crate) const AUDIT_PATH: usize = 4 << 10;

/// Maximum size of one ACL in an audit record, in bytes, which is enough for a few hundred entries. Further
/// entries are replaced by their count.
pub(crate) const AUDIT_ACL: usize = 16 << 10;

/// Maximum length of any other text in an audit record, in bytes, which is enough for the subject of a
/// certificate. Longer text is truncated.
pub(crate) const AUDIT_TEXT: usize = 1 << 10;

/// Maximum length of a digest user name in an audit record, in bytes. Longer names are truncated. The limit
/// is low because any client can choose such a name, and it is repeated for each operation of a multi.
pub(crate) const AUDIT_DIGEST_NAME: usize = 128;

/// Maximum number of digest identities listed in an audit record. If a connection has more, the newest are
/// listed. With `audit.required`, this is also the maximum number of digest identities that a connection may
/// have, because the record of a write could otherwise omit the identity that permitted it.
pub(crate) const AUDIT_DIGEST_IDENTITIES: usize = 16;

/// Total number of bytes available for the names of digest identities in an audit record. It is divided
/// equally among them.
pub(crate) const AUDIT_DIGEST_NAMES: usize = 256;

/// Total number of bytes available in an audit record for identities that the server has verified, such as
/// SASL and TLS identities. Beyond it, the oldest are omitted.
pub(crate) const AUDIT_PROVEN_NAMES: usize = 2 << 10;

/// Maximum number of operations of a multi in one audit record of a write request. A larger multi is split
/// over several records. This value also limits how many denied operations of one multi-read get a record of
/// their own.
pub(crate) const AUDITED_PARTS_PER_RECORD: usize = 100;

/// Threshold for identifying the source of a flood of audit records. A user whose records take up at most 1/N
/// of an audit file, where N is this value, is not considered the source.
pub(crate) const AUDIT_LIGHT_USER: u64 = 16;

/// How long an administrative action waits for its audit record to become durable, in milliseconds. After it,
/// the action is refused.
pub(crate) const AUDIT_WAIT_MS: u64 = 20_000;

// The rescue socket.

/// Maximum time for which the rescue socket grants superuser rights to a session, in minutes. A request for
/// longer is refused. This is enough for a repair, and ensures that forgotten rights expire within an hour.
pub(crate) const RESCUE_MINUTES: u64 = 60;

/// Maximum number of bytes that the server reads for one command on the rescue socket.
pub(crate) const RESCUE_LINE: u64 = 512;

/// Maximum number of bytes that a tool reads for one response from the rescue socket. The value has room for
/// the report of a promotion, which has a line for each member.
pub(crate) const RESCUE_ANSWER: u64 = 256 << 10;

/// Maximum number of connections that the rescue socket lists. Further connections are only counted.
pub(crate) const SESSIONS_LISTED: usize = 20_000;

/// Number of bytes allowed per connection when a tool reads the rescue socket's list of connections. This
/// fits a principal of the maximum length, an address and a few numbers.
pub(crate) const SESSION_ROW_BYTES: usize = 2 << 10;

/// How long the rescue socket waits for a client to send its command, in milliseconds. After it, the
/// connection is closed.
pub(crate) const RESCUE_TIMEOUT_MS: u64 = 5000;

/// Interval at which the server checks whether a session with temporary superuser rights is still connected,
/// in milliseconds. The rights end when its connection closes.
pub(crate) const RESCUE_POLL_MS: u64 = 500;

/// Interval between two attempts to write to an audit file after a failure, in milliseconds.
pub(crate) const AUDIT_RETRY_MS: u64 = 500;

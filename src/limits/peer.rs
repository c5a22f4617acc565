//! Limits and timeouts for the traffic between the members of an ensemble.
//!
//! # Invariants
//!
//! * These limits also apply to a peer that has not authenticated yet.

/// Maximum number of identities in a forwarded request. Beyond it, the link is closed. A client normally has
/// one identity per scheme, plus any digest identities that it adds.
pub(crate) const PEER_AUTH_IDS: usize = 4096;

/// Maximum total size of the identities in a forwarded request, in bytes. Beyond it, the link is closed.
pub(crate) const PEER_AUTH_BYTES: usize = 1 << 20;

/// Maximum size of an election notification, in bytes. Beyond it, the connection is closed. The value is
/// ZooKeeper's `QuorumCnxManager.PACKETMAXSIZE`.
pub(crate) const PEER_NOTIFICATION_BYTES: usize = 512 << 10;

/// Maximum size of the address list in the first message of an election connection, in bytes. Beyond it, the
/// connection is closed. The value is ZooKeeper's `QuorumCnxManager.maxBuffer`.
pub(crate) const PEER_INITIAL_BYTES: usize = 2048;

/// Maximum number of concurrent handshakes on each peer port. Further connections are closed. This is ample,
/// because a handshake takes milliseconds and an ensemble has few members.
pub(crate) const PEER_HANDSHAKES: usize = 128;

/// Maximum number of concurrent handshakes from one address on each peer port. Further connections are
/// closed. Several members may share an address, but each makes only one connection at a time.
pub(crate) const PEER_HANDSHAKES_PER_ADDRESS: usize = 32;

/// Maximum number of servers outside the configuration that may have an election connection. Further ones are
/// refused. Such connections come from servers that are about to join the ensemble.
pub(crate) const PEER_UNCONFIGURED_SERVERS: usize = 32;

/// How long a learner's link must be silent before a connection with the same server id from another address
/// may replace it, in milliseconds. With the default `tickTime`, a learner answers a ping at least once a
/// second.
pub(crate) const SAME_ID_SILENCE_MS: u64 = 2000;

/// Interval at which such a connection checks the existing link, in milliseconds.
pub(crate) const SAME_ID_POLL_MS: u64 = 20;

/// Age below which an election connection may have crossed with the peer's own dial, in milliseconds.
pub(crate) const CROSSED_DIALS_MS: u64 = 2000;

/// Delay between two attempts to bind the election port, in milliseconds, as in ZooKeeper's
/// `QuorumCnxManager.Listener`.
pub(crate) const ELECTION_BIND_PAUSE_MS: u64 = 1000;

/// Timeout for sending an election notification, in milliseconds. After it, the connection is closed.
pub const ELECTION_WRITE_MS: u64 = 10_000;

/// When a name resolves to several addresses, the delay between starting to connect to one and to the next,
/// in milliseconds. This is the "connection attempt delay" of RFC 8305. The delay avoids a second connection
/// if the first address works.
pub(crate) const ADDRESS_HEAD_START_MS: u64 = 100;

/// How much longer a dial waits for a member's other addresses after the final attempt on one address has
/// been refused, in milliseconds.
///
/// A refusal usually means that the member is not listening, and an unresponsive address should not delay
/// that conclusion. ZooKeeper allows an address the same time to prove that it is reachable.
pub(crate) const AFTER_REFUSAL_MS: u64 = 1000;

/// Maximum delay before dialing an address whose previous connection delivered no data, in milliseconds. It
/// is well below [`AFTER_REFUSAL_MS`], so that the address is still tried when the other addresses refuse.
pub(crate) const SILENT_ADDRESS_DELAY_MS: u64 = AFTER_REFUSAL_MS / 2;

/// Maximum number of unresponsive addresses remembered for one port of a member. The oldest is forgotten
/// first. The limit is needed because a name may keep resolving to new addresses.
pub(crate) const SILENT_ADDRESSES: usize = 16;

/// How long a name lookup may delay a connection to a member whose addresses are already known, in
/// milliseconds. The lookup continues after that time, and its result is still used.
pub(crate) const NAME_PATIENCE_MS: u64 = 100;

/// Interval at which the names of all members are looked up, in milliseconds. It limits the age of the
/// addresses that are used if DNS fails. A JVM caches addresses for three times as long.
pub(crate) const NAME_REFRESH_MS: u64 = 10_000;

/// Interval at which a name is looked up while its addresses do not respond or cannot be bound, in
/// milliseconds.
pub(crate) const NAME_RETRY_MS: u64 = 1000;

/// Initial delay before redialing a member for which a notification is waiting, in milliseconds. The delay
/// doubles with each attempt.
pub const ELECTION_REDIAL_MS: u64 = 50;

/// Number of times that an unreachable member is redialed, which takes about three seconds. After that, it
/// is not dialed again until there is a new notification for it.
pub(crate) const ELECTION_REDIALS: u32 = 5;

/// The shortest and the longest time for which a question of the pre-vote may stay unanswered before its connection
/// is renewed, in milliseconds.
pub(crate) const ELECTION_RENEWAL_MS: [u64; 2] = [1000, 16_000];

/// How long an election connection may be idle before TCP sends a keepalive, in seconds. Firewalls and NAT gateways
/// forget idle connections after a few minutes, or after one minute at the earliest.
pub(crate) const ELECTION_KEEPALIVE_SECONDS: u64 = 30;

/// Number of election notifications that are accepted from one member in a burst. Beyond it, reading slows
/// down to [`ELECTION_NOTES_PER_SECOND`]. An election needs only a few.
pub(crate) const ELECTION_NOTES_BURST: u64 = 200;
/// The sustained rate at which election notifications are read from one member, per second.
pub(crate) const ELECTION_NOTES_PER_SECOND: u64 = 100;

/// Maximum bytes queued for sending on one link. Beyond it, the link is closed. This much takes two seconds
/// to send at 1 Gbit/s.
///
/// A joining learner does not reach this limit, because its backlog stays in the log (see
/// [`LEARNER_QUEUE_BYTES`](super::LEARNER_QUEUE_BYTES)).
pub(crate) const LINK_OUTBOX_BYTES: usize = 256 << 20;

/// One in this many entries in a learner's send queue is timed, to measure the queueing delay. Reading the
/// clock for every entry would be too expensive.
pub(crate) const LINK_MARK_EVERY: u32 = 64;

/// Maximum number of bytes that a link takes from its queue, or from a stream, for one write.
pub(crate) const LINK_WRITE_BYTES: usize = 256 << 10;

/// Maximum number of queued bytes that the producing thread writes directly to a link's socket. Larger
/// amounts are left to the link's task.
pub(crate) const LINK_INLINE_SEND_BYTES: usize = 8 << 10;

/// Maximum number of links for which the producing thread writes directly to the sockets. With more links,
/// all writes are left to the links' tasks, because the core would have to make them one after another.
pub(crate) const LINKS_SENT_INLINE: usize = 8;

/// Minimum size, in bytes, of a packet that is written without being copied. Smaller packets are copied into
/// one buffer and written together.
pub(crate) const LINK_COPY_BYTES: usize = 16 << 10;

/// How long a closing link may take to send its remaining bytes, in milliseconds. After it, the link is
/// dropped.
pub(crate) const LINK_HANGUP_MS: u64 = 2000;

/// Interval at which a link reports to the core that a stream or snapshot transfer is making progress, in
/// milliseconds. It is shorter than any practical `tickTime`.
pub(crate) const LINK_PROGRESS_MS: u64 = 100;

/// Maximum bytes of received packets from one link that the core has not processed yet. While this limit is
/// reached, the link is not read.
pub(crate) const LINK_INBOX_BYTES: usize = 16 << 20;

/// A packet's payload may be at most twice `jute.maxbuffer` plus this many bytes. A larger packet closes the
/// link.
pub(crate) const LINK_PACKET_BYTES: usize = 64 << 20;

/// Maximum payload of a learner's first packet, in bytes. A larger packet closes the connection. A valid
/// first packet has a payload of 20 bytes.
pub(crate) const LINK_FIRST_PACKET_BYTES: usize = 1024;

/// Size of the buffer that a link allocates for reading, in bytes.
pub(crate) const LINK_READ_BYTES: usize = 256 << 10;

/// Initial delay before a learner retries a failed connection to its leader, in milliseconds. The delay
/// doubles up to `leaderConnectDelayDuringRetryMs`.
pub(crate) const LINK_DIAL_FIRST_MS: u64 = 5;

/// Number of attempts to reach a leader that are spaced by the full `leaderConnectDelayDuringRetryMs`, as in
/// ZooKeeper's `Learner.connectToLeader`. The dial fails after the last one.
pub(crate) const LINK_DIALS: usize = 5;

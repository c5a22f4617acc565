//! Limits for `oxkeeper history`, and for the session journal that it reads.

/// Size at which a file of the session journal is rotated. There are four files. One holds the records of about
/// 12,000 short sessions, or about 25,000 session ends.
pub(crate) const JOURNAL_FILE_BYTES: u64 = 8 << 20;

/// Free space below which the journal is not written, so that it never takes space that the log needs.
pub(crate) const JOURNAL_FREE_BYTES: u64 = 128 << 20;

/// Records that may wait for the journal's thread. Further records are dropped.
pub(crate) const JOURNAL_QUEUE: usize = 16_384;

/// Pause of the journal's thread after a write, so that a busy server rarely has to wake it.
pub(crate) const JOURNAL_PAUSE_MS: u64 = 50;

/// How long a search or a shutdown waits for the journal's queue to be written.
pub(crate) const JOURNAL_FLUSH_MS: u64 = 500;

/// Maximum number of events in a timeline. With [`TIMELINE_PATH_CHARS`], they always fit into one reply.
pub(crate) const TIMELINE_EVENTS: u16 = 10_000;

/// Length to which a path in a timeline is shortened.
pub(crate) const TIMELINE_PATH_CHARS: usize = 1024;

/// The most recent connections that are reported for a session. A client can reconnect without end.
pub(crate) const TIMELINE_CONNECTIONS: usize = 16;

/// Maximum number of gaps that a search lists. One is enough to make the result incomplete.
pub(crate) const TIMELINE_GAPS: usize = 20;

/// Memory for the owners of ephemerals, which is needed only for logs that do not list them at a session's end.
pub(crate) const TIMELINE_EPHEMERAL_BYTES: usize = 64 << 20;

/// How far a search reads beyond each end of its period, because the clocks of successive leaders can differ.
pub(crate) const TIMELINE_CLOCK_SKEW_MS: i64 = 600_000;

/// Searches that a server runs for clients at a time. They read from the disk that holds the log.
pub(crate) const TIMELINE_SEARCHES: usize = 2;

/// A search is abandoned if its client has not asked for the result for this long.
pub(crate) const TIMELINE_ABANDONED_MS: u64 = 10_000;

/// Maximum size of an encoded request, which the server decodes on a thread that serves clients.
pub(crate) const TIMELINE_REQUEST_BYTES: usize = 64 << 10;

/// Sessions per request, so that it stays below [`TIMELINE_REQUEST_BYTES`].
pub(crate) const TIMELINE_REQUEST_SESSIONS: usize = 1000;

/// The newest log segments that the console searches. Its page is refreshed periodically, so it must be cheap.
pub(crate) const TIMELINE_CONSOLE_SEGMENTS: usize = 4;

/// Time after which the console's search stops, because a segment can have several gigabytes.
pub(crate) const TIMELINE_CONSOLE_MS: u64 = 2000;

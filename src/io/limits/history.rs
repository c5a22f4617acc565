//! Limits for `oxkeeper history`, and for the session journal that it reads.

/// Size at which a file of the session journal is rotated. There are four files. One holds the records of about
/// 12,000 short sessions, or about 25,000 session ends.
pub(crate) const JOURNAL_FILE_BYTES: u64 = 8 << 20;

/// Maximum number of events in a timeline. With [`TIMELINE_PATH_CHARS`], they always fit into one reply.
pub const TIMELINE_EVENTS: u16 = 10_000;

/// Length to which a path in a timeline is shortened.
pub(crate) const TIMELINE_PATH_CHARS: usize = 1024;

/// Maximum size of an encoded request, which the server decodes on a thread that serves clients.
pub(crate) const TIMELINE_REQUEST_BYTES: usize = 64 << 10;

/// Sessions per request, so that it stays below [`TIMELINE_REQUEST_BYTES`].
pub const TIMELINE_REQUEST_SESSIONS: usize = 1000;

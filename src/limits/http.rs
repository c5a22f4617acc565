//! Bounds of the HTTP face (admin server, metrics).
//!
//! # Invariants
//!
//! * Whoever has not shown who he is costs a bounded piece of memory for a bounded time.

/// Longest head of a request (request line and headers), bytes; past it 431 (414 for the line
/// alone). A Kerberos token with the authorization data of a user in some hundred groups fits; one
/// that does not is asked for again without it (NO_AUTH_DATA_REQUIRED).
pub const HTTP_HEAD_BYTES: usize = 24 << 10;

/// Most headers of a request; past it 431. Browsers behind proxies send thirty.
pub const HTTP_HEADERS: usize = 64;

/// Most parameters of a query; past it 400. No command has more than two.
pub const HTTP_PARAMETERS: usize = 32;

/// Longest body of a request that is taken whole, bytes; past it 413. Commands with a body take a
/// few bytes of JSON.
pub const HTTP_BODY_BYTES: usize = 64 << 10;

/// Connections of an HTTP port; past it a connection is closed at once. Scrapers, probes and
/// operators of one server are tens.
pub const HTTP_CONNECTIONS: usize = 128;

/// Connections of an HTTP port from one address; past it a connection is closed at once, so that
/// one address cannot take the port from the others.
pub const HTTP_CONNECTIONS_PER_ADDRESS: usize = 48;

/// Time for the first head of a connection, ms; past it 408.
pub const HTTP_HEAD_MS: u64 = 10_000;

/// Time for the body of a request that is taken whole, ms; past it 408.
pub const HTTP_BODY_MS: u64 = 10_000;

/// Answers that are made at once by a port: each takes one of [`super::BLOCKING_THREADS`].
pub const HTTP_ANSWERS: usize = 4;

/// How long a request waits for its turn to be answered, ms; past it 503.
pub const HTTP_TURN_MS: u64 = 5_000;

/// Time for an answer, from the end of its request to its last byte, ms; past it the connection is closed.
pub const HTTP_ANSWER_MS: u64 = 60_000;

/// Answers from this size on are few at a time ([`HTTP_LARGE_ANSWERS`]), bytes.
pub const HTTP_LARGE: usize = 256 << 10;

/// Large answers that wait for their readers at once; past it 503.
pub const HTTP_LARGE_ANSWERS: usize = 8;

/// Bytes that are handed to a connection at once.
pub const HTTP_CHUNK: usize = 64 << 10;

/// Chunks of a streamed body (a snapshot, in or out) that wait in memory.
pub const HTTP_CHUNKS_AHEAD: usize = 4;

/// A streamed body that stands still so long is given up, ms.
pub const HTTP_STALL_MS: u64 = 15_000;

/// Time for a request whose body or answer is streamed, ms: 100 GB at 30 MB/s.
pub const HTTP_STREAM_MS: u64 = 3_600_000;

/// Rows of a list in the console; it says how many there are beyond.
pub const CONSOLE_ROWS: usize = 1000;

/// Rows of one page of sessions or children.
pub const CONSOLE_PAGE_ROWS: usize = 50;

/// Characters of a client's identity, or of the path of its ephemeral, that are kept and reported.
pub const CONSOLE_NAME_CHARS: usize = 200;

/// Sessions that expired or were ended, of which a member keeps a record: about 3 MB with usual names.
pub const ENDED_SESSIONS_KEPT: usize = 10_000;

/// Sessions that their clients closed, of which a member keeps a record.
pub const CLOSED_SESSIONS_KEPT: usize = 1000;

/// Live sessions without a connection here whose clients a member remembers: at least this many, at most twice as many.
pub const SESSION_CLIENTS_KEPT: usize = 110_000;

/// Time for one inquiry to another member, with its TLS handshake and authentication, ms.
pub const INQUIRY_MS: u64 = 2000;

/// Time before a member that took no inquiry gets the next one, ms.
pub const INQUIRY_RETRY_MS: u64 = 60_000;

/// Inquiries that a member answers at once. Each takes one of [`super::BLOCKING_THREADS`].
pub const INQUIRIES_AT_ONCE: usize = 2;

/// Longest question of an inquiry, bytes. It has the identities from the head of one request.
pub const INQUIRY_QUESTION_BYTES: usize = 64 << 10;

/// Longest answer, bytes: a page of sessions whose names consist of escaped characters only.
pub const INQUIRY_ANSWER_BYTES: usize = 256 << 10;

/// The period over which the use of a rate limit is measured, ms.
pub const RATE_WINDOW_MS: u64 = 5000;

/// Bytes of the paths in one list of the console or of `usage`; the list ends with the row that exceeds it. The tree
/// stores a long ancestor once, but every row below it repeats it.
pub const CONSOLE_LIST_BYTES: usize = 256 << 10;

/// Characters of a path that a row of the console shows.
pub const CONSOLE_PATH_CHARS: usize = 1024;

/// Bytes of the links to a znode's ancestors. Each repeats the path so far, so their sum grows with its square.
pub const CONSOLE_ANCESTOR_BYTES: usize = 4 << 10;

/// Levels of JSON that the console indents. Deeper data is shown as it is, because every line repeats the indentation.
pub const CONSOLE_JSON_DEPTH: usize = 16;

/// Bytes of a znode's data that the console shows.
pub const CONSOLE_DATA: usize = 8 << 10;

/// Points of the console's charts: an hour.
pub const HISTORY_POINTS: usize = 240;

/// Time between two of them, ms.
pub const HISTORY_EVERY_MS: u64 = 15_000;

/// Znodes that a search by name looks at with the tree's lock.
pub const SEARCH_STEP: usize = 1000;

/// Znodes that it looks at, all in all.
pub const SEARCH_ZNODES: usize = 1_000_000;

/// Bytes of a path that count as one more znode of a search, because the search copies and hashes them.
pub const SEARCH_BYTES_A_ZNODE: usize = 256;

/// Parts of the tree that the console shows, and that one gets who does not say how many.
pub const CONSOLE_USAGE: usize = 20;

/// Znodes that a search for the largest parts of the tree looks at in one step, with the tree's lock.
pub const USAGE_STEP: usize = 10_000;

/// Znodes that such a search looks at, all in all.
pub const USAGE_ZNODES: usize = 1_000_000;

/// Levels below a path that one may ask for.
pub const USAGE_DEPTH: usize = 8;

/// Threads that ask other members for the console: four pages at a time, and members whose names are not found at once.
pub const MEMBERS_ASKED: usize = 64;

/// The largest znodes and lists of children are told apart in steps of so many bytes; smaller ones are not tracked.
pub const SIZE_STEP: u64 = 4096;

/// How long an operator's request waits until a session has ended or the leadership is handed over, ms. It covers a
/// hand-over (`syncLimit`, usually 10 s) and the election after it, and stays below [`HTTP_ANSWER_MS`].
pub const ACTION_PATIENCE_MS: u64 = 45_000;

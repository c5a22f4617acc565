//! Limits on the memory and CPU time that metrics use: counter slots, label values, histories and sampling
//! rates.

/// Number of threads that get their own counter slots. Further threads share one set of slots with atomic
/// additions, which is slower but still exact. The value must not exceed 64.
pub(crate) const METRIC_THREAD_SLOTS: usize = 48;

/// Number of bits in the largest value (milliseconds, bytes or counts) that a summary's histogram can
/// distinguish. Larger values are counted in the last bucket.
pub(crate) const METRIC_HISTOGRAM_MAX_BITS: u32 = 40;

/// Maximum number of distinct keys in a keyed metric, such as top-level paths or server IDs. The limit is
/// needed because clients choose the paths. Further keys are counted together under the key `*`.
pub(crate) const METRIC_SET_KEYS: usize = 512;

/// Maximum length of a metric's key, in bytes. The limit is needed because each scrape prints the key on many
/// lines. Longer keys are counted under `*`.
pub(crate) const METRIC_KEY_BYTES: usize = 256;

/// Interval at which the sliding window of the exported summaries advances, in seconds. ZooKeeper's summaries
/// rotate at the same interval.
pub(crate) const METRIC_WINDOW_MARK_SECONDS: u64 = 120;

/// Number of intervals that the sliding window covers. This makes it ten minutes long, as in ZooKeeper.
pub(crate) const METRIC_WINDOW_MARKS: usize = 5;

/// Number of recent slow operations that are kept for the operator to inspect. The oldest is dropped first.
pub(crate) const SLOW_KEPT: usize = 64;

/// Maximum length of the path and of the principal recorded for a slow operation, in bytes. Longer text is
/// truncated.
pub(crate) const SLOW_TEXT: usize = 256;

/// Number of keys in each sketch (a table of approximate counts) that tracks the busiest clients or paths. A
/// key that accounts for more than one in this many requests is guaranteed to be in the sketch. When the
/// sketch is full, a new key replaces the least frequent one.
pub(crate) const TOP_KEYS: usize = 128;

/// Maximum length of a key in those sketches, in bytes. Longer keys are truncated.
pub(crate) const TOP_TEXT: usize = 96;

/// Number of entries that each top-N metric exports, such as the busiest clients or the largest subtrees.
pub(crate) const TOP_PRINTED: usize = 10;

/// One in this many requests is added to the sketches of the busiest clients and paths. The other requests
/// only increment a thread-local counter.
pub(crate) const TOP_SAMPLE: u32 = 32;

/// When a count in a sketch reaches this value, all its counts are halved. The sketch therefore reflects
/// recent hours rather than the whole uptime.
pub(crate) const TOP_HALVED_AT: u64 = 1 << 24;

/// One in this many reads on a connection's thread is timed for the `read_final_proc_time_ms` metric.
pub(crate) const READ_SAMPLE: u32 = 64;

/// Maximum number of keytab principals that are exported as metrics. Further ones are omitted. A server's
/// keytab normally has one or two.
pub(crate) const KEYTAB_PRINTED: usize = 16;

/// How long the contents of the keytab are cached for metrics, in milliseconds. Scrapes are much more
/// frequent than key changes.
pub(crate) const KEYTAB_CACHE_MS: u64 = 30_000;

/// How long a scraper's connection may be idle before it is closed, in milliseconds. The value is longer than
/// the usual scrape intervals.
pub(crate) const METRICS_IDLE_MS: u64 = 90_000;

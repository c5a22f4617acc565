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

/// The period over which the traffic of the busiest clients and paths is summed. It spans the usual scrape
/// intervals, and is short enough to show the effect of a remedy.
pub(crate) const TOP_WINDOW_SECONDS: u64 = 30;

/// Number of rows at which a table of one second's traffic is pruned. The whole window then needs at most
/// about 8 MB.
pub(crate) const TOP_KEYS: usize = 256;

/// Number of rows that such pruning keeps for each of the three measures of traffic.
pub(crate) const TOP_KEYS_KEPT: usize = 32;

/// Maximum length of a name in those tables, in bytes. Longer names are truncated.
pub(crate) const TOP_TEXT: usize = 96;

/// Number of entries that each top-N metric exports, such as the busiest clients or the largest subtrees.
pub(crate) const TOP_PRINTED: usize = 10;

/// Number of frames per second that a thread counts exactly, before it begins to sample.
pub(crate) const TOP_EXACT_FRAMES: u32 = 32;

/// Bytes that sampling adds to the size of each frame, so that all small frames have about the same chance.
pub(crate) const TOP_FRAME_COST: u64 = 1024;

/// Bytes by which each sample increases the mean gap between samples. A thread that handles 100,000 small
/// frames in a second takes about 200 samples.
pub(crate) const TOP_GAP_STEP: u32 = 8192;

/// Number of rows that a member reports for each table and measure. A report stays below about 1 MB.
pub(crate) const TOP_REPORTED: u16 = 100;

/// Maximum number of records in each watch table that a load report examines. This measures a subtree that has
/// 1% of the watches to within a few percent.
pub(crate) const TOP_WATCH_SAMPLES: u32 = 65_536;

/// Number of connections or watches that a load report looks up before it releases the watch tables.
pub(crate) const TOP_LOOKUPS_AT_ONCE: usize = 512;

/// How long a load report waits for its first reader, which may be slow on an overloaded server, in milliseconds.
pub(crate) const TOP_REPORT_KEPT_MS: u64 = 10_000;

/// How long further readers get the same load report, in milliseconds. This limits the work that they cause.
pub(crate) const TOP_REPORT_REUSED_MS: u64 = 1000;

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

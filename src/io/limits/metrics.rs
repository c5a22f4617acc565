//! Limits on the memory and CPU time that metrics use: counter slots, label values, histories and sampling
//! rates.

/// Maximum number of distinct keys in a keyed metric, such as top-level paths or server IDs. The limit is
/// needed because clients choose the paths. Further keys are counted together under the key `*`.
pub(crate) const METRIC_SET_KEYS: usize = 512;

/// Interval at which the sliding window of the exported summaries advances, in seconds. ZooKeeper's summaries
/// rotate at the same interval.
pub(crate) const METRIC_WINDOW_MARK_SECONDS: u64 = 120;

/// Number of intervals that the sliding window covers. This makes it ten minutes long, as in ZooKeeper.
pub(crate) const METRIC_WINDOW_MARKS: usize = 5;

/// Maximum length of the path and of the principal recorded for a slow operation, in bytes. Longer text is
/// truncated.
pub(crate) const SLOW_TEXT: usize = 256;

/// The period over which the traffic of the busiest clients and paths is summed. It spans the usual scrape
/// intervals, and is short enough to show the effect of a remedy.
pub const TOP_WINDOW_SECONDS: u64 = 30;

/// Maximum length of a name in those tables, in bytes. Longer names are truncated.
pub(crate) const TOP_TEXT: usize = 96;

/// Number of entries that each top-N metric exports, such as the busiest clients or the largest subtrees.
pub(crate) const TOP_PRINTED: usize = 10;

/// Number of rows that a member reports for each table and measure. A report stays below about 1 MB.
pub const TOP_REPORTED: u16 = 100;

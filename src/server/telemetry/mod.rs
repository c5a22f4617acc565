//! Everything that a server reports about itself: metrics, four-letter words and the audit log.
//!
//! | module | purpose |
//! |---|---|
//! | [`observer`] | turns the node's events into metrics, audit records and log lines |
//! | [`request_metrics`] | request latencies, queue sizes and slow operations |
//! | [`monitor`] | the view of the running server from which reports are produced |
//! | [`gauges`], [`scrape`] | values that are computed on demand, and the Prometheus endpoint |
//! | [`source`], [`status`], [`sessions`] | data for four-letter words, admin commands and `doctor sessions` |
//! | [`ended_sessions`] | who held each session that has ended, and why it ended |
//! | [`audit`] | writes audit records, and delays the requests and replies that depend on them |

pub mod audit;
pub mod ended_sessions;
pub mod gauges;
pub mod monitor;
pub mod observer;
pub mod request_metrics;
pub mod scrape;
pub mod sessions;
pub mod source;
pub mod status;
mod write_gate;

//! What a server tells of itself: metrics, four-letter words, the audit log.
//!
//! | module | |
//! |---|---|
//! | [`observer`] | events of the node, given to metrics, audit and log |
//! | [`request_metrics`] | latencies, stages, queues, slow operations |
//! | [`gauges`], [`scrape`] | numbers that are read when somebody asks, and the page of Prometheus |
//! | [`source`], [`status`], [`sessions`] | answers of four-letter words, admin commands and `doctor sessions` |
//! | [`ended_sessions`] | who held each session that has ended, and why it ended |
//! | [`log_limit`] | how many like lines are logged |
//! | [`audit`] | the audit log, and replies that wait for it |

pub mod audit;
pub mod ended_sessions;
pub mod gauges;
pub mod log_limit;
pub mod observer;
pub mod request_metrics;
pub mod scrape;
pub mod sessions;
pub mod source;
pub mod status;
mod write_gate;

//! Everything that a server reports about itself: metrics, four-letter words and the audit log.
//!
//! | module | purpose |
//! |---|---|
//! | [`observer`] | turns the replica's events into metrics, audit records and log lines |
//! | [`request_metrics`] | request latencies, queue sizes and slow operations |
//! | [`traffic`], [`load`] | the load that each client and subtree causes |
//! | [`monitor`] | the view of the running server from which reports are produced |
//! | [`gauges`], [`scrape`] | values that are computed on demand, and the Prometheus endpoint |
//! | [`source`], [`status`], [`sessions`] | data for four-letter words, admin commands and `doctor sessions` |
//! | [`problems`] | detects the problems that the server reports about itself |
//! | [`protections`] | the state of the session secret, and the learners that are not members |
//! | [`activity`] | the work and the refusals of each client, for the trial of a change |
//! | [`refusal_summary`] | names the clients that were recently turned away |
//! | [`client_notices`] | logs shortened timeouts, and replies that are too large for their clients |
//! | [`directories`] | metrics that depend on files: the last backup, and damaged files |
//! | [`ended_sessions`] | who held each session that has ended, and why it ended |
//! | [`session_journal`] | the records of sessions that are kept on disk |
//! | [`history`] | searches the log and the session journal |
//! | [`views`] | this member's part of the lists of clients, watches and audit records |
//! | [`queries`] | runs the requests of commands that arrive on the client port |
//! | [`audit`] | writes audit records, and delays the requests and replies that depend on them |

pub(crate) mod activity;
pub(crate) mod audit;
mod client_notices;
pub(crate) mod directories;
pub(crate) mod ended_sessions;
pub(crate) mod gauges;
pub(crate) mod history;
pub(crate) mod load;
pub(crate) mod monitor;
pub(crate) mod observer;
pub(crate) mod problems;
pub(crate) mod protections;
pub(crate) mod queries;
mod refusal_summary;
pub(crate) mod request_metrics;
pub(crate) mod scrape;
pub(crate) mod session_journal;
pub(crate) mod sessions;
pub(crate) mod source;
pub(crate) mod status;
pub(crate) mod traffic;
pub(crate) mod views;
mod write_gate;

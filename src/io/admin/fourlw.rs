//! Builds the responses to four-letter words.
//!
//! # Invariants
//!
//! * Every response matches ZooKeeper 3.9.5 byte for byte, with two exceptions: an oversized response is
//!   truncated and ends with a line that says so, and control characters in names are escaped.
//! * While the server is not serving requests, every word that depends on its data is answered with
//!   [`NOT_SERVING`].

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU32};

use super::command_limiter::{CommandLimiter, CommandPermit};
use super::lists;
use super::status::{ConfStatus, StatusSource};
use super::text::BoundedText;
use super::word::{Whitelist, Word};
use crate::control::problem::{self, Disclosure};
use crate::limits::FOUR_LETTER_ANSWER;
use crate::metrics::{Value, mntr};
use crate::types::java::java_double;
use crate::types::text::escape;
use crate::types::{Instant, ServerRole};
use crate::version::FULL_VERSION;

/// ZooKeeper's message for a server that is not serving requests.
pub(crate) const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// ZooKeeper's initial trace mask, which selects client requests, server packets, sessions and warnings.
pub(crate) const DEFAULT_TRACE_MASK: i64 = 0b1_0011_0010;

/// The response to a four-letter word. The server closes the connection after sending it.
#[derive(Debug)]
pub(crate) struct WordResponse {
    /// The text to send, which may be empty.
    pub text: String,
    /// The limiter's permit, if the word is expensive. The caller must hold it until the text has been sent,
    /// so that large responses for slow clients cannot pile up in memory.
    pub permit: Option<CommandPermit>,
}

/// The handler for four-letter words. It holds the whitelist, the limiter for expensive words and the trace
/// mask.
#[derive(Debug)]
pub(crate) struct FourLetterWords {
    whitelist: AtomicU32,
    limiter: CommandLimiter,
    trace_mask: AtomicI64,
}

impl FourLetterWords {
    /// Creates a handler that accepts the words in `whitelist`.
    pub(crate) fn new(whitelist: Whitelist) -> Self {
        let whitelist = AtomicU32::new(whitelist.bits());
        let limiter = CommandLimiter::default();
        Self { whitelist, limiter, trace_mask: AtomicI64::new(DEFAULT_TRACE_MASK) }
    }

    /// Replaces the whitelist.
    pub(crate) fn set_whitelist(&self, whitelist: Whitelist) {
        self.whitelist.store(whitelist.bits(), Relaxed);
    }

    /// Returns whether `word` is in the whitelist.
    pub(crate) fn allows(&self, word: Word) -> bool {
        Whitelist::from_bits(self.whitelist.load(Relaxed)).allows(word)
    }

    /// Returns the number of bytes that the caller must read after `word`. This is 8 for `stmk` if it is in
    /// the whitelist, and 0 otherwise.
    pub(crate) fn argument_len(&self, word: Word) -> usize {
        if self.allows(word) { word.argument_len() } else { 0 }
    }

    /// Runs `word` and returns its response. `argument` holds the bytes that followed the word.
    ///
    /// This call may block while it waits for the server's threads.
    pub(crate) fn answer(
        &self,
        word: Word,
        argument: &[u8],
        source: &dyn StatusSource,
        now: Instant,
    ) -> WordResponse {
        if !self.allows(word) {
            let text = format!("{} is not executed because it is not in the whitelist.\n", word.name());
            return WordResponse { text, permit: None };
        }
        let mut permit = None;
        // A server that is not serving replies with one fixed line, which needs no limit.
        if word.is_expensive() && source.serving() {
            permit = self.limiter.admit(now);
            if permit.is_none() {
                let text = format!("{} is not executed because its rate limit was reached.\n", word.name());
                return WordResponse { text, permit };
            }
        }
        let text = match word {
            Word::Gtmk => self.trace_mask.load(Relaxed).to_string(),
            Word::Stmk => self.handle_stmk(argument),
            Word::Hlth if self.allows(Word::Mntr) => health(source, Disclosure::Full),
            word => render(word, source, FOUR_LETTER_ANSWER),
        };
        WordResponse { text, permit }
    }

    /// Handles `stmk`: sets the trace mask to the big-endian value of the first eight bytes and returns it as
    /// text. As in ZooKeeper, a shorter argument gets an empty response.
    fn handle_stmk(&self, argument: &[u8]) -> String {
        let Some(mask) = argument.first_chunk().map(|bytes| i64::from_be_bytes(*bytes)) else {
            return String::new();
        };
        self.trace_mask.store(mask, Relaxed);
        mask.to_string()
    }

    /// Sets the trace mask.
    pub(crate) fn store_trace_mask(&self, mask: i64) {
        self.trace_mask.store(mask, Relaxed);
    }

    /// Returns the limiter that expensive four-letter words and expensive admin commands share.
    pub(crate) fn limiter(&self) -> &CommandLimiter {
        &self.limiter
    }

    /// Returns the trace mask. It is stored only so that `gtmk` can report it, and has no effect on logging.
    pub(crate) fn trace_mask(&self) -> i64 {
        self.trace_mask.load(Relaxed)
    }
}

/// Returns the response text for `word`, without checking the whitelist or the limiter.
///
/// The text is at most `limit` bytes long, plus one final line if it had to be truncated.
pub(crate) fn render(word: Word, source: &dyn StatusSource, limit: usize) -> String {
    if word.needs_serving() && !source.serving() {
        // ZooKeeper ends this message with a newline for every word except `hash`.
        let end = if word == Word::Hash { "" } else { "\n" };
        return format!("{NOT_SERVING}{end}");
    }
    let mut text = BoundedText::new(limit);
    // The result can be ignored, because `text` remembers a truncation and `finish` reports it.
    let _ = match word {
        Word::Ruok => text.append(format_args!("imok")),
        Word::Isro => text.append(format_args!("{}", read_only(source))),
        Word::Crst => {
            source.reset_connection_stats();
            text.append(format_args!("Connection stats reset.\n"))
        }
        Word::Srst => {
            source.reset_server_stats();
            text.append(format_args!("Server stats reset.\n"))
        }
        Word::Dirs => {
            let sizes = source.dirs();
            text.append(format_args!("datadir_size: {}\nlogdir_size: {}\n", sizes.data, sizes.log))
        }
        Word::Conf => text.append(format_args!("{}", conf(&source.conf()))),
        Word::Envi => {
            let pairs = source.environment();
            let lines: String = pairs.iter().map(|(key, value)| format!("{key}={value}\n")).collect();
            text.append(format_args!("Environment:\n{lines}"))
        }
        Word::Srvr | Word::Stat => {
            return server(word, source, text);
        }
        Word::Cons => lists::connections(source, false, &mut text),
        Word::Dump => lists::dump(source, &mut text),
        Word::Wchs => {
            let sum = source.watch_summary();
            let connections = sum.connections;
            let paths = sum.paths;
            let watches = sum.watches;
            text.append(format_args!(
                "{connections} connections watching {paths} paths\nTotal watches:{watches}\n"
            ))
        }
        Word::Wchc => lists::watches_by_session(source, &mut text),
        Word::Wchp => lists::watches_by_path(source, &mut text),
        Word::Hash => {
            let digests = source.digests();
            let lines = digests.iter().map(|(zxid, digest)| format!("{:x}: {}\n", zxid.0, *digest as i64));
            text.append(format_args!("{}", lines.collect::<String>()))
        }
        Word::Hlth => text.append(format_args!("{}", health(source, Disclosure::Public))),
        Word::Mntr => monitor(source, &mut text),
        // `FourLetterWords::answer` handles the trace mask, and telnet's closing sequence has no response.
        Word::Gtmk | Word::Stmk | Word::TelnetClose => text.append(format_args!("")),
    };
    text.finish()
}

/// Returns the response to `hlth`.
fn health(source: &dyn StatusSource, disclosure: Disclosure) -> String {
    let mut problems = problem::report(&source.problems(), disclosure);
    problems.extend(source.abstention().map(|reason| format!("{}{reason}\n", problem::ABSTENTION_LABEL)));
    problems.extend(source.headroom().map(|headroom| format!("{headroom}\n")));
    problems
        .extend(source.leases_without_fast_failover().map(|on| format!("{}{on}\n", problem::LEASES_LABEL)));
    let turned_away = source.turned_away();
    if !turned_away.is_empty() {
        problems += &format!("{turned_away}\n");
    }
    if let Some(fingerprints) = source.secret_fingerprints() {
        let words: Vec<String> =
            fingerprints.iter().map(|fingerprint| format!("{fingerprint:08x}")).collect();
        problems += &format!("{}{}\n", problem::SESSION_SECRETS_LABEL, words.join(" "));
    }
    problems.extend(source.secret_report().map(|report| report.line()));
    problems.extend(source.irregular_learners().iter().map(|learner| learner.line()));
    match source.access_checksum() {
        Some(checksum) => format!("{problems}{}{checksum:08x}\n", problem::ACCESS_RULES_LABEL),
        None => problems,
    }
}

/// Returns the response to `isro`.
fn read_only(source: &dyn StatusSource) -> &'static str {
    if !source.serving() {
        "null"
    } else if source.is_read_only() {
        "ro"
    } else {
        "rw"
    }
}

/// Returns the response to `srvr` or `stat`. They differ only in that `stat` also lists the connections.
fn server(word: Word, source: &dyn StatusSource, mut text: BoundedText) -> String {
    let status = source.server();
    let _ = text.append(format_args!("Zookeeper version: {FULL_VERSION}\n"));
    if status.mode == ServerRole::ReadOnly {
        let _ = text.append(format_args!("READ-ONLY mode; serving only read-only clients\n"));
    }
    if word == Word::Stat {
        let _ = text.append(format_args!("Clients:\n"));
        let _ = lists::connections(source, true, &mut text);
    }
    let _ = text.append(format_args!(
        "Latency min/avg/max: {}/{}/{}\nReceived: {}\nSent: {}\nConnections: {}\n",
        status.min_latency,
        java_double(status.avg_latency),
        status.max_latency,
        status.received,
        status.sent,
        status.connections,
    ));
    let _ = text.append(format_args!(
        "Outstanding: {}\nZxid: {}\nMode: {}\nNode count: {}\n",
        status.outstanding,
        status.zxid,
        status.mode.as_str(),
        status.node_count,
    ));
    if let (ServerRole::Leader, Some(sizes)) = (status.mode, status.proposal_sizes) {
        let _ = text.append(format_args!("Proposal sizes last/min/max: {sizes}\n"));
    }
    text.finish()
}

/// Returns the response to `conf`.
fn conf(conf: &ConfStatus) -> String {
    let mut lines = format!(
        "clientPort={}\nsecureClientPort={}\ndataDir={}\ndataDirSize={}\ndataLogDir={}\ndataLogSize={}\n",
        conf.client_port,
        conf.secure_client_port,
        conf.data_dir,
        conf.sizes.data,
        conf.data_log_dir,
        conf.sizes.log,
    );
    lines.push_str(&format!(
        "tickTime={}\nmaxClientCnxns={}\nminSessionTimeout={}\nmaxSessionTimeout={}\n\
         clientPortListenBacklog={}\nserverId={}\n",
        conf.tick_time,
        conf.max_client_cnxns,
        conf.min_session_timeout,
        conf.max_session_timeout,
        conf.client_port_listen_backlog,
        conf.server_id,
    ));
    let Some(quorum) = &conf.quorum else {
        return lines;
    };
    let ports = |ports: &[u16]| ports.iter().map(u16::to_string).collect::<Vec<_>>().join("|");
    lines.push_str(&format!(
        "initLimit={}\nsyncLimit={}\nelectionAlg={}\nelectionPort={}\nquorumPort={}\npeerType={}\n",
        quorum.init_limit,
        quorum.sync_limit,
        quorum.election_alg,
        ports(&quorum.election_ports),
        ports(&quorum.quorum_ports),
        u8::from(!quorum.participant),
    ));
    if let Some(membership) = &quorum.membership {
        lines.push_str(&format!("membership: \n{membership}"));
    }
    lines
}

/// Writes the response to `mntr`.
fn monitor(source: &dyn StatusSource, text: &mut BoundedText) -> std::ops::ControlFlow<()> {
    let status = source.monitor();
    text.append(format_args!("zk_version\t{FULL_VERSION}\nzk_server_state\t{}\n", status.mode.as_str()))?;
    if let Some(state) = &status.peer_state {
        text.append(format_args!("zk_peer_state\t{state}\n"))?;
    }
    if let Some(id) = status.observer_master_id {
        text.append(format_args!("zk_observer_master_id\t{id}\n"))?;
    }
    mntr::lines(source.metrics(), &source.gauges(), &mut |key, value| {
        // Keys of per-namespace metrics contain a path component that a client chose.
        let key = escape(key);
        let _ = match value {
            Value::Int(value) => text.append(format_args!("zk_{key}\t{value}\n")),
            Value::Double(value) => text.append(format_args!("zk_{key}\t{}\n", java_double(value))),
        };
    });
    std::ops::ControlFlow::Continue(())
}

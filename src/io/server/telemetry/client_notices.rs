//! Logs what a client will suffer from although the server has accepted its request: a shortened session timeout,
//! and a reply that is too large for it.
//!
//! Both are harmless at some sites and recur constantly there, so each is logged rarely for one subject.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, Hash};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::{info, warn};

use super::ended_sessions::identity_of;
use crate::auth::policy::report::REPORT_PATH;
use crate::control::member_report::truncate_name;
use crate::limits::{DEFAULT_JUTE_MAX_BUFFER, REPEATED_LOG_LINES};
use crate::os::clock;
use crate::proto::OpCode;
use crate::replica::Conn;
use crate::types::load::LOAD_REPORT_PATH;
use crate::types::path::HISTORY_PREFIX;
use crate::types::{Instant, IntervalLimiter};

/// The subjects that one kind of line remembers: enough for the principals of a large cluster, in 300 kB.
const SUBJECTS: usize = 28_000;

/// How long a path is not logged again. An operator who searches the last hour still finds it.
const LARGE_REPLY_INTERVAL: Duration = Duration::from_secs(600);

/// The length prefix of a frame, which `jute.maxbuffer` does not count.
const LENGTH_BYTES: usize = 4;

/// Allows one line for each subject in each period, and only a few lines per second for all of them.
struct OncePerSubject {
    period: Duration,
    /// When the period began, and the hashes of the subjects that have been logged since.
    logged: Mutex<(Instant, HashSet<u64>)>,
    all: IntervalLimiter,
}

impl OncePerSubject {
    fn new(period: Duration) -> OncePerSubject {
        OncePerSubject { period, logged: Mutex::default(), all: IntervalLimiter::default() }
    }

    fn allow(&self, subject: impl Hash, now: Instant) -> bool {
        let (began, subjects) = &mut *self.logged.lock();
        if now.since(*began) >= self.period {
            *began = now;
            subjects.clear();
        }
        let hash = subjects.hasher().hash_one(subject);
        // A subject whose line is suppressed is not remembered, so that it gets another chance.
        subjects.len() < SUBJECTS
            && !subjects.contains(&hash)
            && self.all.allow(REPEATED_LOG_LINES, now)
            && subjects.insert(hash)
    }
}

pub(super) struct ClientNotices {
    timeouts: OncePerSubject,
    replies: OncePerSubject,
}

impl Default for ClientNotices {
    fn default() -> ClientNotices {
        ClientNotices {
            timeouts: OncePerSubject::new(Duration::MAX),
            replies: OncePerSubject::new(LARGE_REPLY_INTERVAL),
        }
    }
}

impl ClientNotices {
    /// Logs a shortened timeout if the client is known by name.
    pub(super) fn identified(&self, conn: &Conn) {
        if let Some(requested_ms) = conn.denied_timeout_ms()
            && let Some(principal) = identity_of(conn)
        {
            self.log_timeout(conn, requested_ms, Some(principal));
        }
    }

    /// Logs a shortened timeout when the connection ends. Only then is it certain that a client stays anonymous,
    /// so that its address has to stand for it.
    pub(super) fn left(&self, conn: &Conn) {
        if let Some(requested_ms) = conn.denied_timeout_ms() {
            self.log_timeout(conn, requested_ms, identity_of(conn));
        }
    }

    fn log_timeout(&self, conn: &Conn, requested_ms: u32, principal: Option<String>) {
        if self.timeouts.allow(principal.as_ref().ok_or(conn.peer.ip()), clock::mono()) {
            info!(
                session = %conn.session_id(),
                peer = %conn.peer,
                principal,
                requested_ms,
                granted_ms = conn.session().map(|session| session.timeout_ms()),
                "session timeout shortened to maxSessionTimeout; if this client needs the timeout that it has \
                 requested, raise that setting on all members"
            );
        }
    }

    /// Logs a reply frame of `bytes` bytes if a client with default settings would drop its connection.
    #[inline]
    pub(super) fn answered(&self, conn: &Conn, op: OpCode, path: &str, bytes: usize) {
        if bytes > DEFAULT_JUTE_MAX_BUFFER + LENGTH_BYTES {
            self.log_large_reply(conn, op, path, bytes - LENGTH_BYTES);
        }
    }

    #[cold]
    fn log_large_reply(&self, conn: &Conn, op: OpCode, path: &str, bytes: usize) {
        // Only Oxkeeper's commands read these reports, and they accept any size.
        let is_report = [LOAD_REPORT_PATH, REPORT_PATH].contains(&path) || path.starts_with(HISTORY_PREFIX);
        if !is_report && self.replies.allow((op.number(), path), clock::mono()) {
            warn!(
                session = %conn.session_id(),
                peer = %conn.peer,
                principal = identity_of(conn),
                operation = op.name(),
                path = (!path.is_empty()).then(|| truncate_name(path)),
                "a reply of {bytes} bytes is too large for a client with the default jute.maxbuffer of \
                 {DEFAULT_JUTE_MAX_BUFFER}; shrink the znode or its list of children, or raise that setting on \
                 the client"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_is_logged_once_in_a_period() {
        let lines = OncePerSubject::new(Duration::from_secs(10));
        let allow =
            |(subject, seconds): (&str, u64)| lines.allow(subject, Instant::from_millis(seconds * 1000));
        let allowed = [("a", 1), ("a", 9), ("b", 9), ("a", 10), ("a", 11)].map(allow);
        assert_eq!(allowed, [true, false, true, true, false]);
    }

    #[test]
    fn a_crowd_is_logged_gradually_and_the_table_is_bounded() {
        let lines = OncePerSubject::new(Duration::MAX);
        let logged_at = |ms| (0..15).filter(|subject| lines.allow(subject, Instant::from_millis(ms))).count();
        assert_eq!([0, 1000, 2000].map(logged_at), [10, 5, 0]);
        for subject in 0..2 * SUBJECTS as u64 {
            lines.allow(subject, Instant::from_millis(subject * 1000));
        }
        assert_eq!(lines.logged.lock().1.len(), SUBJECTS);
    }
}

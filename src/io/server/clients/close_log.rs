//! Reports why the server has closed a client's connection, and whose it was.
//!
//! Failed authentications, and the connections that the replica closes, are logged by the observer instead.
//!
//! # Invariants
//!
//! * Each kind of reason has its own rate limit, so that a flood of one kind does not hide another.
//! * Text from a client appears only in quoted fields, and is limited in length.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};

use parking_lot::Mutex;
use tracing::{info, warn};

use crate::control::activity::{Need, RefusalKind};
use crate::control::member_report::truncate_name;
use crate::control::turned_away::Cause;
use crate::limits::REPEATED_LOG_LINES;
use crate::metrics::Metrics;
use crate::net::{CloseReason, Severity};
use crate::os::clock;
use crate::replica::{Conn, describe_request};
use crate::server::telemetry::activity;
use crate::server::telemetry::ended_sessions::identity_of;
use crate::types::{Frequency, IntervalLimiter};

/// During an election, every client is refused once a second. Those lines must not bury the election's own.
const BACKGROUND_LINES: Frequency = Frequency::once_every_ms(10_000);

#[derive(Default)]
pub(super) struct CloseLog {
    limiters: Mutex<HashMap<Discriminant<CloseReason>, IntervalLimiter>>,
}

impl CloseLog {
    /// Logs and counts the close. This must precede the replica's handling of it, which passes the cause on to the
    /// history of the session.
    #[inline]
    pub(super) fn report(&self, metrics: &Metrics, conn: &Conn, why: &CloseReason) {
        match why.severity() {
            // Otherwise the history would blame the client for a planned stop.
            Severity::Routine if matches!(why, CloseReason::Shutdown) => conn.set_close_cause(why),
            Severity::Routine => {}
            severity => self.report_notable(metrics, conn, why, severity),
        }
    }

    #[cold]
    fn report_notable(&self, metrics: &Metrics, conn: &Conn, why: &CloseReason, severity: Severity) {
        let now = clock::mono();
        if severity != Severity::Background {
            conn.set_close_cause(why);
        }
        record_refusal(metrics, conn, why);
        let mut request = None;
        if let CloseReason::RequestTooLarge(oversized) = why {
            metrics.turned_away.record(Cause::RequestSize, conn.peer.ip(), identity_of(conn), now);
            request = describe_request(&oversized.head);
        }
        let frequency = if severity == Severity::Background { BACKGROUND_LINES } else { REPEATED_LOG_LINES };
        let allowed =
            self.limiters.lock().entry(discriminant(why)).or_default().allow_and_count(frequency, now);
        let Some(suppressed) = allowed else { return };
        let session = conn.known_session_id();
        macro_rules! line {
            ($level:ident) => {
                $level!(
                    peer = %conn.peer,
                    conn = conn.id.0,
                    session = session.map(tracing::field::display),
                    principal = identity_of(conn),
                    operation = request.map(|(op, _)| op.name()),
                    path = request.and_then(|(_, path)| path).map(truncate_name),
                    timeout_ms = conn.session().map(|session| session.timeout_ms()).filter(|_| matches!(why, CloseReason::Idle)),
                    suppressed,
                    "connection closed: {why}"
                )
            };
        }
        if severity == Severity::Warning { line!(warn) } else { line!(info) }
    }
}

fn record_refusal(metrics: &Metrics, conn: &Conn, why: &CloseReason) {
    let (kind, need) = match why {
        CloseReason::RequestTooLarge(oversized) => {
            (RefusalKind::RequestSize, Some(Need::RequestBytes(oversized.length.unsigned_abs() as usize)))
        }
        CloseReason::LargeRequests { .. }
        | CloseReason::Throttled { .. }
        | CloseReason::SessionLimit(_)
        | CloseReason::RestoredWatches(_)
        | CloseReason::AuditFlood => (RefusalKind::RateLimit, None),
        _ => return,
    };
    activity::record_refusal(metrics, conn, kind, why, need);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::metrics::Provider;
    use crate::net::service::OversizedRequest;
    use crate::net::{ExceededRule, KillReason};
    use crate::replica::Wake;
    use crate::types::{ConnId, Id};

    struct NoWake;

    impl Wake for NoWake {
        fn wake(&self) {}
    }

    #[test]
    fn every_reason_that_is_not_routine_is_logged_with_its_client_and_not_hidden_by_a_flood_of_another() {
        let rule = || Box::new(ExceededRule { name: "each".to_owned(), allowance: 5 });
        let reasons = [
            (CloseReason::FrameLength { length: -1, limit: 9 }, "-1 is outside 0..9 (jute.maxbuffer)"),
            (CloseReason::RequestTooLarge(OversizedRequest::new(10, 9, &[])), "jute.maxbuffer, which is 9"),
            (CloseReason::Rejected("why"), "why"),
            (CloseReason::LargeRequests { length: 10, limit: 9 }, "largeRequestMaxBytes is 9"),
            (CloseReason::Throttled { used: 1, tokens: 2 }, "1 of 2 connection_throttle_tokens"),
            (CloseReason::SessionLimit(rule()), "limit.each.sessions is 5"),
            (CloseReason::RestoredWatches(rule()), "limit.each.watches is 5"),
            (CloseReason::AuditBacklog, "audit.file"),
            (CloseReason::AuditFlood, "audit.whenFlooded"),
            (CloseReason::NotServing, "not serving"),
            (CloseReason::Idle, "nio.sessionlessCnxnTimeout"),
            (CloseReason::SlowReader { unsent: 7 }, "7 bytes"),
            (CloseReason::UnreadOutput, "too much memory"),
            (KillReason::Shed.into(), "an administrator"),
        ];
        let conn =
            Conn::new(ConnId(1), "192.0.2.1:7".parse().unwrap(), false, clock::now(), Arc::new(NoWake));
        conn.add_identities(vec![Id::new("x509", "a\nb")]);
        let file = tempfile::NamedTempFile::new().unwrap();
        let subscriber =
            tracing_subscriber::fmt().with_ansi(false).with_writer(file.reopen().unwrap()).finish();
        let metrics = Metrics::new(Provider::Prometheus);
        let log = CloseLog::default();
        tracing::subscriber::with_default(subscriber, || {
            for (why, _) in &reasons {
                (0..100).for_each(|_| log.report(&metrics, &conn, why));
            }
        });
        let text = std::fs::read_to_string(file.path()).unwrap();
        for (_, words) in reasons {
            assert!((1..100).contains(&text.matches(words).count()), "{words}:\n{text}");
        }
        assert!(
            text.lines().all(|line| line.contains("peer=192.0.2.1:7 conn=1 principal=\"x509:a")),
            "{text}"
        );
    }
}

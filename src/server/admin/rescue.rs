//! The rescue socket: root on this machine gives one session super rights for some minutes.
//!
//! The way out when nobody holds ADMIN any more, without a restart and without a superDigest
//! that is forgotten in a file. `oxkeeper rescue` speaks to it.
//!
//! # Invariants
//!
//! * The kernel says who is at the other end; only root (uid 0) is heard, whoever may open the
//!   socket's file.
//! * Rights are given to a connection that has a session, for at most [`RESCUE_MINUTES`], and
//!   end by themselves: with the time, with the connection, with the process.
//! * Begin and end are logged, audited and counted. Who is connected is told to root alone, too, and
//!   root alone has a leader hand its leadership over or promotes a site.
//! * No action begins for a caller that has closed its connection. The caller has reported a failure by then, and the
//!   operator may have acted on it.

use std::io;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::actions;
use crate::error::{Code, ExitCode};
use crate::limits::{RESCUE_LINE, RESCUE_LOOK_MS, RESCUE_MINUTES, RESCUE_PATIENCE_MS};
use crate::os::clock;
use crate::replica::member::MemberInput;
use crate::replica::{Conn, Phase};
use crate::server::clients::front::Front;
use crate::server::failure::Failure;
use crate::server::runtime::CoreMessage;
use crate::server::telemetry::audit::Audit;
use crate::server::telemetry::sessions::Sessions;
use crate::types::decision::{Decision, Operation, Outcome, Who};
use crate::types::{ServerId, SessionId};
use crate::zab::sites::{Promotion, PromotionReport, Verdict};

/// Opens the socket and answers on it until the task is aborted.
///
/// # Errors
///
/// The path cannot be bound; the text names it.
pub fn open(path: &Path, front: Arc<Front>, audit: Option<Audit>) -> Result<JoinHandle<()>, Failure> {
    let listener = bind(path).map_err(|e| {
        let cure = "give a path in a directory of this server's account, such as /run/oxkeeper/rescue.sock";
        Failure::new(ExitCode::Invocation, format!("config: rescue.socket: {}: {e}: {cure}", path.display()))
    })?;
    info!(path = %path.display(), "the rescue socket is open to root on this machine");
    let server = Arc::new(RescueServer { front, audit });
    Ok(tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(Arc::clone(&server).serve(stream))),
                Err(_) => sleep(Duration::from_millis(RESCUE_LOOK_MS)).await, // no descriptor left
            }
        }
    }))
}

/// A socket that nobody listens on any more is left over from a crash.
fn bind(path: &Path) -> io::Result<UnixListener> {
    let left_over = std::fs::symlink_metadata(path).is_ok_and(|meta| meta.file_type().is_socket())
        && std::os::unix::net::UnixStream::connect(path).is_err();
    if left_over {
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// The first word of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Give a session super rights: `super <session> <minutes>`.
    Super,
    /// List who is connected.
    Sessions,
    /// Hand the leadership over, to a member's number if one follows.
    Transfer,
    /// Promote this site; the options follow as JSON.
    Promote,
}

impl Verb {
    pub const ALL: [Verb; 4] = [Verb::Super, Verb::Sessions, Verb::Transfer, Verb::Promote];

    pub fn name(self) -> &'static str {
        match self {
            Verb::Super => "super",
            Verb::Sessions => "sessions",
            Verb::Transfer => "transfer",
            Verb::Promote => "promote",
        }
    }

    /// The verb of a request, and its arguments.
    fn split(line: &str) -> Option<(Verb, &str)> {
        Verb::ALL.into_iter().find_map(|verb| Some((verb, line.strip_prefix(verb.name())?.trim())))
    }
}

/// What is asked: `super <session> <minutes>`.
#[derive(Debug, PartialEq, Eq)]
struct Ask {
    session: SessionId,
    minutes: u64,
}

impl Ask {
    fn parse(line: &str) -> Result<Ask, String> {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let ["super", session, minutes] = words.as_slice() else {
            return Err("ask `super <session> <minutes>`".to_owned());
        };
        let minutes = minutes.parse().ok().filter(|n| (1..=RESCUE_MINUTES).contains(n));
        match (actions::parse_session(session), minutes) {
            (None, _) => {
                Err("the session is a number such as 0x100000a1b2c0000; `cons` and `dump` list them".into())
            }
            (_, None) => Err(format!("minutes are 1 to {RESCUE_MINUTES}")),
            (Some(session), Some(minutes)) => Ok(Ask { session, minutes }),
        }
    }
}

/// Why a request has no result.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("{0}")]
    Refused(String),
    /// The request is in the member's queue, and cannot be taken back.
    #[error("the member did not answer in time, and may still act on the request: see its log")]
    Pending,
}

impl From<String> for RequestError {
    fn from(why: String) -> RequestError {
        RequestError::Refused(why)
    }
}

/// Fails if the caller has closed the connection, as a command does when it gives up on a stalled server. A caller that
/// has only shut down its sending side still waits for the answer.
fn ensure_waiting(caller: &UnixStream) -> Result<(), String> {
    // The kernel is asked, because the runtime's view of the socket may date from before a stall.
    let mut sockets = [PollFd::new(caller, PollFlags::empty())];
    rustix::io::retry_on_intr(|| poll(&mut sockets, Some(&Timespec::default())))
        .map_err(|e| e.to_string())?;
    if sockets[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) {
        warn!("rescue: a request was dropped, because its caller no longer waits for the answer");
        return Err("the caller no longer waits for the answer".to_owned());
    }
    Ok(())
}

struct RescueServer {
    front: Arc<Front>,
    audit: Option<Audit>,
}

impl RescueServer {
    async fn serve(self: Arc<Self>, stream: UnixStream) {
        let uid = stream.peer_cred().map(|who| who.uid());
        let answer = match uid {
            Ok(0) => {
                let (answer, granted) = self.listen(stream).await;
                if let Some((conn, length)) = granted {
                    self.keep(conn, length).await;
                }
                answer
            }
            Ok(uid) => {
                warn!(uid, "rescue refused: only root is heard");
                self.record(SessionId::NONE, &format!("uid {uid}"), Outcome::Denied, &[("step", "refused")])
                    .await;
                say(stream, "refused only root is heard").await
            }
            Err(e) => {
                warn!("rescue refused: the system does not tell who asks: {e}");
                say(stream, "refused the system does not tell who asks").await
            }
        };
        if let Err(e) = answer {
            info!("rescue: {e}");
        }
    }

    /// One line in, one line out.
    async fn listen(&self, stream: UnixStream) -> (io::Result<()>, Option<(Arc<Conn>, Duration)>) {
        let mut reader = BufReader::new(stream.take(RESCUE_LINE));
        let mut line = String::new();
        let patience = Duration::from_millis(RESCUE_PATIENCE_MS);
        if timeout(patience, reader.read_line(&mut line)).await.is_err() {
            return (Err(io::ErrorKind::TimedOut.into()), None);
        }
        let stream = reader.into_inner().into_inner();
        let answer = match Verb::split(&line) {
            Some((Verb::Sessions, _)) => {
                serde_json::to_string(&Sessions::of(&self.front)).map_err(|e| e.to_string().into())
            }
            Some((Verb::Transfer, to)) => match self.transfer(to, &stream).await {
                Ok(()) => Ok("the leadership is handed over".to_owned()),
                Err(why) => Err(why.into()),
            },
            Some((Verb::Promote, options)) => self.promote(options, &stream).await,
            Some((Verb::Super, _)) | None => match self.grant(&line, &stream).await {
                Ok((conn, minutes)) => {
                    let text = format!("ok {} has super rights for {minutes} minutes", conn.session_id());
                    return (say(stream, &text).await, Some((conn, Duration::from_secs(60 * minutes))));
                }
                Err(why) => {
                    let extra = [("step", "refused"), ("detail", why.as_str())];
                    self.record(SessionId::NONE, "root", Outcome::Failed, &extra).await;
                    Err(why.into())
                }
            },
        };
        let text = match answer {
            Ok(text) => format!("ok {text}"),
            Err(RequestError::Refused(why)) => format!("refused {why}"),
            Err(pending @ RequestError::Pending) => format!("unknown {pending}"),
        };
        (say(stream, &text).await, None)
    }

    /// Has this member hand its leadership over: to the member of this number, or to the one that
    /// is furthest.
    async fn transfer(&self, to: &str, caller: &UnixStream) -> Result<(), String> {
        let to = match to {
            "" => None,
            number => {
                Some(ServerId(number.parse().map_err(|_| format!("{number:?} is no server's number"))?))
            }
        };
        self.begin(SessionId::NONE, &[("step", "transfer")]).await?;
        let front = Arc::clone(&self.front);
        let outcome = match ensure_waiting(caller) {
            Ok(()) => tokio::task::spawn_blocking(move || actions::transfer(&front, to))
                .await
                .unwrap_or_else(|e| Err(e.to_string())),
            Err(why) => Err(why),
        };
        let (result, detail) = match &outcome {
            Ok(()) => (Outcome::Ok, ""),
            Err(why) => (Outcome::Failed, why.as_str()),
        };
        warn!(to = to.map_or(-1, |to| to.0), detail, "asked to hand the leadership over");
        self.record(SessionId::NONE, "root", result, &[("step", "transfer"), ("detail", detail)]).await;
        outcome
    }

    /// Asks this member to promote its site; its report as JSON.
    async fn promote(&self, options: &str, caller: &UnixStream) -> Result<String, RequestError> {
        let asked: Promotion = serde_json::from_str(options).map_err(|e| e.to_string())?;
        if asked.dry_run {
            let report = self.run_promotion(asked, caller).await?;
            return Ok(serde_json::to_string(&report).map_err(|e| e.to_string())?);
        }
        let step = if asked.force { "promote by force" } else { Verb::Promote.name() };
        self.begin(SessionId::NONE, &[("step", step)]).await?;
        let report = self.run_promotion(asked, caller).await;
        let (result, detail) = match &report {
            Err(why) => (Outcome::Failed, why.to_string()),
            Ok(PromotionReport { verdict: Verdict::Refused(why), .. }) => (Outcome::Failed, why.clone()),
            Ok(report) => (Outcome::Ok, report.findings.join("; ")),
        };
        warn!(planned = asked.planned, force = asked.force, detail, "asked to promote this site");
        self.record(SessionId::NONE, "root", result, &[("step", step), ("detail", &detail)]).await;
        Ok(serde_json::to_string(&report?).map_err(|e| e.to_string())?)
    }

    async fn run_promotion(
        &self,
        asked: Promotion,
        caller: &UnixStream,
    ) -> Result<PromotionReport, RequestError> {
        let refused = |why: &str| RequestError::Refused(why.to_owned());
        let status =
            self.front.ensemble_status().ok_or_else(|| refused("this server is no member of an ensemble"))?;
        let core = self.front.core().ok_or_else(|| refused("the server does not take part yet"))?;
        ensure_waiting(caller)?;
        let report = status.promotion(|| {
            core.push(CoreMessage::Member(MemberInput::Promote(asked)));
        });
        let report = timeout(Duration::from_millis(RESCUE_PATIENCE_MS), report).await;
        report.ok().and_then(Result::ok).ok_or(RequestError::Pending)
    }

    async fn grant(&self, line: &str, caller: &UnixStream) -> Result<(Arc<Conn>, u64), String> {
        let ask = Ask::parse(line)?;
        let minutes = ask.minutes.to_string();
        let extra = [("step", "begin"), ("minutes", minutes.as_str())];
        self.begin(ask.session, &extra).await?;
        let serving = self.front.serving().ok_or("the server is not serving")?;
        let holds = |conn: &Arc<Conn>| conn.session_id() == ask.session && conn.phase() == Phase::Established;
        let conn = serving.shared.connections().into_iter().find(holds);
        let conn = conn.ok_or_else(|| format!("no connection of session {} here", ask.session))?;
        ensure_waiting(caller)?;
        if !conn.grant_super() {
            return Err(format!("session {} has super rights already", ask.session));
        }
        self.front.metrics.own.rescue_sessions.inc();
        warn!(session = %ask.session, peer = %conn.peer, minutes, "rescue: the session has super rights for a time");
        self.record(ask.session, "root", Outcome::Ok, &extra).await;
        Ok((conn, ask.minutes))
    }

    /// Until the time is over, or the connection.
    async fn keep(&self, conn: Arc<Conn>, length: Duration) {
        let ends = clock::mono() + length;
        while conn.phase() != Phase::Closed {
            let left = ends.since(clock::mono());
            if left.is_zero() {
                break;
            }
            sleep(left.min(Duration::from_millis(RESCUE_LOOK_MS))).await;
        }
        conn.revoke_super();
        self.front.metrics.own.rescue_sessions.dec();
        warn!(session = %conn.session_id(), "rescue: the super rights of the session have ended");
        self.record(conn.session_id(), "root", Outcome::Ok, &[("step", "end")]).await;
    }

    /// Fails if `audit.required` is set and the request cannot be recorded.
    async fn begin(&self, session: SessionId, extra: &[(&'static str, &str)]) -> Result<(), String> {
        let begun = self.with_decision(session, "root", Outcome::Ok, extra, Audit::begin).await?;
        begun.transpose().map(drop).map_err(|why| why.to_string())
    }

    async fn record(&self, session: SessionId, user: &str, outcome: Outcome, extra: &[(&'static str, &str)]) {
        if let Err(why) = self.with_decision(session, user, outcome, extra, Audit::end).await {
            warn!("rescue: the result was not recorded: {why}");
        }
    }

    /// Calls `record` on a thread that may wait for the disk. `None` if there is no audit log.
    async fn with_decision<R: Send + 'static>(
        &self,
        session: SessionId,
        user: &str,
        outcome: Outcome,
        extra: &[(&'static str, &str)],
        record: fn(&Audit, &Decision<'_>) -> R,
    ) -> Result<Option<R>, String> {
        let Some(audit) = self.audit.clone() else { return Ok(None) };
        let user = user.to_owned();
        let extra: Vec<_> = extra.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
        let recorded = tokio::task::spawn_blocking(move || {
            let extra: Vec<_> = extra.iter().map(|(key, value)| (*key, value.as_str())).collect();
            let session = Some(session).filter(|id| *id != SessionId::NONE);
            let code = if outcome == Outcome::Ok { Code::Ok } else { Code::AuthFailed };
            let who = Who { session, user: Some(&user), ..Who::default() };
            record(
                &audit,
                &Decision { outcome, extra: &extra, ..Decision::new(who, Operation::Rescue, code, 0) },
            )
        });
        recorded.await.map(Some).map_err(|e| e.to_string())
    }
}

async fn say(mut stream: UnixStream, text: &str) -> io::Result<()> {
    stream.write_all(format!("{text}\n").as_bytes()).await?;
    stream.shutdown().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::{Metrics, Provider};
    use crate::types::ConnId;

    #[test]
    fn only_whole_requests_within_bounds_are_understood() {
        let good = Ask { session: SessionId(0x1000_00a1), minutes: 5 };
        assert_eq!(Ask::parse("super 0x100000a1 5\n"), Ok(good));
        assert!(Ask::parse("super ffffffffffffffff 60").is_ok_and(|ask| ask.session == SessionId(-1)));
        let too_long = format!("super 0x1 {}", RESCUE_MINUTES + 1);
        for bad in [
            "",
            "super",
            "super 0x1",
            "super 0x0 5",
            "super 0x1 0",
            &too_long,
            "super 0x1 5 6",
            "grant 0x1 5",
            "super x 5",
        ] {
            assert!(Ask::parse(bad).is_err(), "{bad:?}");
        }
    }

    #[tokio::test]
    async fn a_caller_waits_until_it_has_closed_both_directions() {
        let (ours, theirs) = UnixStream::pair().expect("sockets");
        let theirs = theirs.into_std().expect("a socket");
        assert_eq!(ensure_waiting(&ours), Ok(()));
        theirs.shutdown(std::net::Shutdown::Write).expect("shut down");
        assert_eq!(ensure_waiting(&ours), Ok(()));
        theirs.shutdown(std::net::Shutdown::Both).expect("shut down");
        assert!(ensure_waiting(&ours).is_err());
    }

    struct Nobody;

    impl crate::replica::Wake for Nobody {
        fn wake(&self) {}
    }

    fn server() -> RescueServer {
        let settings = crate::config::Settings::default();
        let facts = crate::server::telemetry::status::Facts::new(&settings);
        let tls = crate::server::clients::tls::SecureClients::new(&settings).expect("no TLS");
        let front = Front::new(&settings, Arc::new(Metrics::new(Provider::Default)), facts, tls);
        RescueServer { front: Arc::new(front), audit: None }
    }

    #[tokio::test]
    async fn rights_end_with_their_time() {
        let server = server();
        let peer = ([127, 0, 0, 1], 1000).into();
        let conn = Conn::new(ConnId(1), peer, false, clock::now(), Arc::new(Nobody));
        let is_super = || conn.identities().iter().any(|id| id.scheme == "super");
        assert!(conn.grant_super() && is_super());
        server.front.metrics.own.rescue_sessions.inc();
        let begun = clock::mono();
        server.keep(Arc::clone(&conn), Duration::from_millis(30)).await;
        assert!(clock::mono().since(begun) >= Duration::from_millis(30), "not before");
        assert!(!is_super(), "the connection stands, its rights do not");
        assert_eq!(conn.phase(), Phase::Fresh);
        assert_eq!(server.front.metrics.own.rescue_sessions.get(), 0);
    }

    #[tokio::test]
    async fn a_left_over_socket_is_replaced_and_a_living_one_is_not() {
        let home = tempfile::tempdir().expect("a directory");
        let path = home.path().join("rescue.sock");
        drop(bind(&path).expect("bound"));
        let listener = bind(&path).expect("the left-over one is replaced");
        assert_eq!(std::fs::metadata(&path).expect("a socket").permissions().mode() & 0o777, 0o600);
        assert!(bind(&path).is_err());
        drop(listener);
        std::fs::remove_file(&path).expect("removed");
        std::fs::write(&path, "a file").expect("written");
        assert!(bind(&path).is_err(), "a file is not replaced");
    }
}

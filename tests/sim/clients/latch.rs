//! Makes a client behave like the `LeaderLatch` of Curator 5.4 to 5.6.
//!
//! It gives its session up one timeout after it has lost its connection, and does not tell the ensemble. After each
//! reconnect it lists the latch. If the znode that it remembers is the first, it holds the latch and never looks again.

use super::{Client, PendingRequest, Phase, RequestKind};
use crate::heap::{MS, SECOND, Time};
use oxkeeper_core::error::Code;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::{CreateKind, OpCode, ReplyHeader, Request, xid};
use oxkeeper_core::types::Acl;

pub const LATCH: &str = "/latch";
const EPHEMERAL_SEQUENTIAL: i32 = 3;
/// The interval at which a client lists the participants, without acting on the result.
const LISTING_INTERVAL: Time = 2 * SECOND;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
enum Step {
    #[default]
    List,
    CreateParent,
    Create,
    Watch(String),
    Wait,
    Hold,
}

#[derive(Default)]
pub struct Latch {
    /// Whether the client only lists the participants.
    is_bystander: bool,
    step: Step,
    /// Makes the prefix of the client's znode unique, like Curator's UUID.
    attempt: u32,
    /// The name of the client's znode, and the session that has created it.
    znode: Option<(String, i64)>,
    /// Whether the pending request belongs to `step`.
    is_stepping: bool,
    disconnected_at: Option<Time>,
    next_listing: Time,
}

impl Latch {
    pub fn new(is_bystander: bool) -> Latch {
        Latch { is_bystander, ..Latch::default() }
    }

    /// Returns the znode by which the client holds the latch, and the session that has created it.
    pub fn held_by(&self) -> Option<&(String, i64)> {
        self.znode.as_ref().filter(|_| self.step == Step::Hold)
    }

    /// Returns the state of the process that replaces a dead one.
    pub fn restarted(&self) -> Latch {
        Latch { attempt: self.attempt + 1, ..Latch::new(self.is_bystander) }
    }

    pub(super) fn lose_connection(&mut self) {
        self.step = Step::List;
    }

    /// Curator does not adopt a znode of an earlier session unless it has seen the reply to its creation.
    pub(super) fn lose_session(&mut self) {
        self.attempt += u32::from(self.znode.is_none());
        self.disconnected_at = None;
    }

    pub(super) fn handle_deletion(&mut self) {
        if self.step == Step::Wait {
            self.step = Step::List;
        }
    }

    fn prefix(&self, client: usize) -> String {
        format!("_c_{client}.{}-latch-", self.attempt)
    }

    fn after_listing(&mut self, client: usize, session: i64, body: &[u8]) -> Step {
        let names = Reader::new(body).vector(|r| Ok(r.string()?.unwrap_or_default().into_owned()));
        let mut names = names.ok().flatten().unwrap_or_default();
        names.sort_by_key(|name| name[name.len() - 10..].to_owned());
        let prefix = self.prefix(client);
        match names.iter().position(|name| name.starts_with(&prefix)) {
            Some(at) => {
                self.znode.get_or_insert((names[at].clone(), session));
                at.checked_sub(1).map_or(Step::Hold, |before| Step::Watch(names[before].clone()))
            }
            None => {
                self.attempt += u32::from(self.znode.take().is_some());
                Step::Create
            }
        }
    }
}

impl Client {
    /// Returns whether the client has been without a connection for so long that Curator discards its session.
    pub fn gives_up_session(&mut self, now: Time) -> bool {
        let Some(latch) = &mut self.latch else { return false };
        let is_away = self.session.is_some() && self.phase != Phase::Connected;
        latch.disconnected_at = is_away.then(|| latch.disconnected_at.unwrap_or(now));
        latch.disconnected_at.is_some_and(|at| now >= at + Time::from(self.timeout.unsigned_abs()) * MS)
    }

    /// Returns the next request of a latch's client, if one is due.
    pub fn next_latch_request(&mut self, is_active: bool, floor: i64, now: Time) -> Option<Vec<u8>> {
        let is_free = self.phase == Phase::Connected && self.sent.iter().all(|sent| sent.xid == xid::PING);
        let latch = self.latch.as_mut().filter(|_| is_free)?;
        latch.disconnected_at = None;
        latch.is_stepping = !matches!(latch.step, Step::Wait | Step::Hold);
        let (path, flags) = match &latch.step {
            Step::CreateParent => (LATCH.to_owned(), 0),
            Step::Create => (format!("{LATCH}/{}", latch.prefix(self.number)), EPHEMERAL_SEQUENTIAL),
            Step::Watch(name) => {
                let path = format!("{LATCH}/{name}");
                let request = Request::GetData { path: path.clone().into(), watch: true };
                let ask = RequestKind::Get { path, watch: true };
                return Some(self.frame(OpCode::GetData, &request, ask, floor, now));
            }
            Step::Wait | Step::Hold if !is_active || now < latch.next_listing => return None,
            Step::List | Step::Wait | Step::Hold => {
                latch.next_listing = now + LISTING_INTERVAL;
                let request = Request::GetChildren { path: LATCH.into(), watch: false, with_stat: true };
                let ask = RequestKind::Children { path: LATCH.to_owned(), watch: false };
                return Some(self.frame(OpCode::GetChildren2, &request, ask, floor, now));
            }
        };
        let acl = vec![Acl::open()];
        let request =
            Request::Create { kind: CreateKind::Create, path: path.clone().into(), data: None, acl, flags };
        Some(self.frame(
            OpCode::Create,
            &request,
            RequestKind::Write { op: OpCode::Create, path },
            floor,
            now,
        ))
    }

    pub(super) fn handle_latch_reply(&mut self, sent: &PendingRequest, header: &ReplyHeader, body: &[u8]) {
        let Some(latch) = self.latch.as_mut().filter(|latch| latch.is_stepping && sent.xid > 0) else {
            return;
        };
        let session = self.session.as_ref().map_or(0, |(id, _)| *id);
        let is_missing = header.err == Code::NoNode.number();
        latch.step = match latch.step {
            _ if latch.is_bystander => Step::Wait,
            Step::List if is_missing => Step::CreateParent,
            Step::List if header.err == 0 => latch.after_listing(self.number, session, body),
            Step::Create if header.err == 0 => {
                let path = Reader::new(body).string().ok().flatten().expect("the path of the new znode");
                latch.znode = Some((path[LATCH.len() + 1..].to_owned(), session));
                Step::List
            }
            Step::Watch(_) if header.err == 0 => Step::Wait,
            _ => Step::List,
        };
    }
}

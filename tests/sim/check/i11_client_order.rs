//! I11: the requests of a client take effect and are answered in order.
//!
//! * Replies arrive in the order of the requests, and the zxid that a client sees never decreases.
//! * The writes of a session are committed in the order in which the client sent them, even if it sent them
//!   to different members. No write is committed twice.
//! * The requests that a learner forwards are committed in the order in which it forwarded them.
//! * A write that a client sent on an earlier connection never takes effect after the state that the first reply
//!   on its new connection showed.

use super::{Check, Observation, View};
use crate::book::id;
use crate::history::z;
use crate::net::MemberIndex;
use oxkeeper_core::error::Code;
use oxkeeper_core::peer_proto::{ForwardedRequest, PacketKind};
use oxkeeper_core::proto::{ReplyHeader, xid};
use oxkeeper_core::txn::{Txn, TxnHeader};
use oxkeeper_core::types::Zxid;
use std::collections::{BTreeMap, HashMap};

#[derive(Default)]
pub struct ClientOrder {
    /// For each session, the xid of its last committed request.
    last: HashMap<i64, i32>,
    /// The number of transactions of the history that have been examined.
    examined: usize,
    /// The requests that each learner has forwarded since its last change of role.
    forwarded: BTreeMap<MemberIndex, ForwardedRequests>,
    /// The latest connection of each global session.
    resumed: HashMap<i64, Resumption>,
}

#[derive(Default)]
struct Resumption {
    /// The last xid that the client sent on earlier connections.
    last_xid: i32,
    /// The zxid in the first reply on this connection, other than to a ping.
    first_seen: Option<Zxid>,
    /// The last write from an earlier connection that was committed since the client has resumed.
    stale_write: Option<Zxid>,
}

impl Resumption {
    fn check(&self, session: i64) -> Result<(), String> {
        let (Some(write), Some(seen)) = (self.stale_write, self.first_seen) else { return Ok(()) };
        if write > seen {
            return Err(format!(
                "an old write of session {session:x} is committed as {write}, although its client has seen \
                 {seen} on a new connection"
            ));
        }
        Ok(())
    }
}

#[derive(Default)]
struct ForwardedRequests {
    /// The position of each request on the link, by session and xid.
    positions: HashMap<(i64, i32), usize>,
    sent: usize,
    /// The position of the last request that was committed.
    committed: usize,
}

impl Check for ClientOrder {
    fn number(&self) -> u8 {
        11
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Delivered { .. } => self.check_history(view),
            Observation::Role { who, .. } => {
                self.forwarded.remove(who);
                Ok(())
            }
            Observation::Sent { who, packet, .. } if packet.kind == PacketKind::Request => {
                if let Some(Ok(request)) = packet.data.as_ref().map(ForwardedRequest::decode) {
                    let link = self.forwarded.entry(*who).or_default();
                    link.sent += 1;
                    link.positions.insert((request.session.0, request.cxid), link.sent);
                }
                Ok(())
            }
            Observation::Replied { client, sent, header, who, .. } => {
                if sent.xid != header.xid {
                    let want = sent.xid;
                    let got = header.xid;
                    return Err(format!(
                        "{} replies to xid {got}, but the oldest pending request has xid {want}: {:?}",
                        id(*who),
                        sent.ask
                    ));
                }
                let counts = header.xid != xid::PING
                    && !client.reads_only
                    && !view.history.was_discarded(client.last_zxid);
                if counts && header.zxid.0 > 0 && header.zxid.0 < client.last_zxid {
                    let back = header.zxid;
                    let from = z(client.last_zxid);
                    return Err(format!(
                        "{} sends client {} a zxid that goes backwards, from {from} to {back}",
                        id(*who),
                        client.number
                    ));
                }
                match &client.session {
                    Some((session, _)) if counts && header.zxid.0 > 0 => self.record_reply(*session, header),
                    _ => Ok(()),
                }
            }
            Observation::Connected { client, who, session, last }
                if *session != 0 && !client.wants_read_only =>
            {
                // Local sessions are excluded. They can be resumed only at the same member, which keeps their
                // requests in order.
                if view.shape.is_zookeeper(*who) {
                    // A client of ZooKeeper needs a sync to see the outcome of its earlier writes.
                    self.resumed.remove(session);
                } else if view.history.knows_session(*session) {
                    let resumption = Resumption { last_xid: client.last_xid(), ..Default::default() };
                    self.resumed.insert(*session, resumption);
                }
                // If a promotion has discarded the client's last zxid, no member will ever reach it, so
                // members have to accept the client anyway.
                if *last < client.last_zxid && !view.history.was_discarded(client.last_zxid) {
                    return Err(format!(
                        "{} is at {} but accepts client {}, which has already seen {}",
                        id(*who),
                        z(*last),
                        client.number,
                        z(client.last_zxid)
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

impl ClientOrder {
    fn record_reply(&mut self, session: i64, header: &ReplyHeader) -> Result<(), String> {
        let Some(resumption) = self.resumed.get_mut(&session) else { return Ok(()) };
        resumption.first_seen.get_or_insert(header.zxid);
        resumption.check(session)
    }

    /// Checks that a committed transaction was not overtaken by a request that the same learner forwarded
    /// later.
    fn check_link_order(&mut self, header: &TxnHeader) -> Result<(), String> {
        for (who, link) in &mut self.forwarded {
            if let Some(position) = link.positions.remove(&(header.client_id, header.cxid))
                && position < std::mem::replace(&mut link.committed, position)
            {
                return Err(format!("{} was overtaken by a later request of {}", header.zxid, id(*who)));
            }
        }
        Ok(())
    }

    /// Checks the order of the client requests among the new transactions of the history.
    fn check_history(&mut self, view: &View<'_>) -> Result<(), String> {
        while let Some(known) = view.history.txns.get(self.examined) {
            self.examined += 1;
            let header = known.record.header;
            if header.client_id == 0 || header.cxid <= 0 || is_refused(&known.record.txn) {
                continue;
            }
            self.check_link_order(&header)?;
            if let Some(resumption) = self.resumed.get_mut(&header.client_id)
                && header.cxid <= resumption.last_xid
            {
                resumption.stale_write = Some(header.zxid);
                resumption.check(header.client_id)?;
            }
            let before = self.last.insert(header.client_id, header.cxid);
            if let Some(before) = before.filter(|b| *b >= header.cxid) {
                let session = header.client_id;
                let xid = header.cxid;
                return Err(format!(
                    "request {xid} of session {session:x} is committed after its request {before}, at {}",
                    header.zxid
                ));
            }
        }
        Ok(())
    }
}

/// Returns whether the request was rejected because its session had moved or expired. A request that was
/// delayed at a member can legitimately be logged out of order with such an error, because it changes
/// nothing.
fn is_refused(txn: &Txn) -> bool {
    match txn {
        Txn::Error { err } => [Code::SessionMoved, Code::SessionExpired].iter().any(|c| c.number() == *err),
        Txn::Multi(parts) => parts.iter().any(|part| is_refused(&part.txn)),
        _ => false,
    }
}

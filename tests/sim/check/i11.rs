//! I11: answers come in the order of requests, and a client's zxid never goes back; what a session
//! asked later is never overtaken by what it asked earlier elsewhere. The requests that a learner forwards become
//! history in the order in which it sent them. No write becomes history twice, and none that a client has given up is
//! proposed after that client has resumed its session.

use super::{Check, Seen, View};
use crate::book::id;
use crate::history::z;
use crate::net::Who;
use oxkeeper::error::Code;
use oxkeeper::peer::{ForwardedRequest, PacketKind};
use oxkeeper::proto::xid;
use oxkeeper::txn::{Txn, TxnHeader};
use std::collections::{BTreeMap, HashMap};

#[derive(Default)]
pub struct ClientOrder {
    /// The last request of a session that became history.
    last: HashMap<i64, i32>,
    /// Up to here the history was looked at.
    place: usize,
    /// What each learner has forwarded in its present role.
    forwarded: BTreeMap<Who, ForwardedRequests>,
    /// The greatest zxid that any member has logged.
    proposed: i64,
    /// For each resumed session: the last xid of its earlier connections, and `proposed` when it was resumed.
    resumed: HashMap<i64, (i32, i64)>,
}

#[derive(Default)]
struct ForwardedRequests {
    /// The position of each request on the link, by session and xid.
    positions: HashMap<(i64, i32), usize>,
    sent: usize,
    /// The position of the last request that became history.
    committed: usize,
}

impl Check for ClientOrder {
    fn number(&self) -> u8 {
        11
    }

    fn see(&mut self, view: &View<'_>, seen: &Seen<'_>) -> Result<(), String> {
        match seen {
            Seen::Delivered { .. } => self.history(view),
            Seen::Appended { zxid, .. } => {
                self.proposed = self.proposed.max(*zxid);
                Ok(())
            }
            Seen::Role { who, .. } => {
                self.forwarded.remove(who);
                Ok(())
            }
            Seen::Sent { who, packet, .. } if packet.kind == PacketKind::Request => {
                if let Some(Ok(request)) = packet.data.as_ref().map(ForwardedRequest::decode) {
                    let link = self.forwarded.entry(*who).or_default();
                    link.sent += 1;
                    link.positions.insert((request.session.0, request.cxid), link.sent);
                }
                Ok(())
            }
            Seen::Replied { client, sent, header, who, .. } => {
                if sent.xid != header.xid {
                    let (want, got) = (sent.xid, header.xid);
                    return Err(format!("{} answers {got} where {want} is next: {:?}", id(*who), sent.ask));
                }
                let counts = header.xid != xid::PING
                    && !client.reads_only
                    && !view.history.has_given_up(client.last_zxid);
                if counts && header.zxid.0 > 0 && header.zxid.0 < client.last_zxid {
                    let (back, from) = (header.zxid, z(client.last_zxid));
                    return Err(format!(
                        "{} takes client {} back from {from} to {back}",
                        id(*who),
                        client.number
                    ));
                }
                Ok(())
            }
            Seen::Connected { client, who, session, last } if *session != 0 && !client.peeking => {
                // A local session is resumed at the same member, which keeps its requests in order.
                if view.history.opened(*session) {
                    self.resumed.insert(*session, (client.last_xid(), self.proposed));
                }
                // No member will ever reach a zxid that was given up, so its client has to go back.
                if *last < client.last_zxid && !view.history.has_given_up(client.last_zxid) {
                    return Err(format!(
                        "{} is at {} and takes client {}, which has seen {}",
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
    fn link_order(&mut self, header: &TxnHeader) -> Result<(), String> {
        for (who, link) in &mut self.forwarded {
            if let Some(position) = link.positions.remove(&(header.client_id, header.cxid))
                && position < std::mem::replace(&mut link.committed, position)
            {
                return Err(format!("{} was overtaken by a later request of {}", header.zxid, id(*who)));
            }
        }
        Ok(())
    }

    fn history(&mut self, view: &View<'_>) -> Result<(), String> {
        while let Some(known) = view.history.known.get(self.place) {
            self.place += 1;
            let header = known.record.header;
            if header.client_id == 0 || header.cxid <= 0 || is_refused(&known.record.txn) {
                continue;
            }
            self.link_order(&header)?;
            if let Some((last_xid, proposed)) = self.resumed.get(&header.client_id)
                && header.cxid <= *last_xid
                && header.zxid.0 > *proposed
            {
                let (session, xid) = (header.client_id, header.cxid);
                return Err(format!(
                    "request {xid} of session {session:x} was given up before it was proposed as {}",
                    header.zxid
                ));
            }
            let before = self.last.insert(header.client_id, header.cxid);
            if let Some(before) = before.filter(|b| *b >= header.cxid) {
                let (session, xid) = (header.client_id, header.cxid);
                return Err(format!(
                    "request {xid} of session {session:x} comes behind its request {before}: {}",
                    header.zxid
                ));
            }
        }
        Ok(())
    }
}

/// Was it refused because its session had gone elsewhere, or ended? One that was held up on its way
/// through a member comes behind the session's end, and changes nothing.
fn is_refused(txn: &Txn) -> bool {
    match txn {
        Txn::Error { err } => [Code::SessionMoved, Code::SessionExpired].iter().any(|c| c.number() == *err),
        Txn::Multi(parts) => parts.iter().any(|part| is_refused(&part.txn)),
        _ => false,
    }
}

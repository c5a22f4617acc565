//! The queue of a member's outputs.
//!
//! Small packets for one link are collected in a buffer and leave as one item, so that a batch of proposals or commits costs
//! one write. Such packets may therefore leave after outputs that are not for their link.
//!
//! # Invariants
//!
//! * Everything for one link leaves in the order in which it was queued, and before the link is closed.
//! * While a link is blocked for a snapshot, nothing that was queued after the snapshot leaves.

use crate::limits::LINK_COPY_BYTES;
use crate::peer::Packet;
use crate::replica::DiskOp;
use crate::replica::member::io::{LinkItem, MemberOutput};
use crate::types::{LinkId, ServerId, Zxid};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// Outputs that wait to be polled.
#[derive(Debug, Default)]
pub struct Outbox {
    ready: VecDeque<MemberOutput>,
    /// The small packets of each link, encoded.
    packets: BTreeMap<LinkId, Vec<u8>>,
    blocked: BTreeMap<LinkId, BlockedLink>,
    /// The last large packet and its encoding. A proposal goes to every learner, and is encoded only once.
    large: Option<(Packet, Bytes)>,
    /// The number of links that this member has dialled.
    dial_count: u64,
}

/// A link that waits for a snapshot, because the tree has not reached the snapshot's zxid yet.
#[derive(Debug)]
struct BlockedLink {
    zxid: Zxid,
    /// What has to follow the snapshot.
    queued: Vec<LinkItem>,
}

impl Outbox {
    pub fn push(&mut self, output: MemberOutput) {
        self.ready.push_back(output);
    }

    pub fn disk(&mut self, op: DiskOp) {
        self.push(MemberOutput::Disk(op));
    }

    /// Asks for a new link to `to`, and returns its number.
    pub fn dial(&mut self, to: ServerId, relay: bool) -> LinkId {
        // Dialled links have odd numbers. The I/O layer gives even ones to the links that it accepts.
        let link = LinkId(self.dial_count * 2 + 1);
        self.dial_count += 1;
        self.push(MemberOutput::Dial { link, to, relay });
        link
    }

    pub fn packet(&mut self, link: LinkId, packet: &Packet) {
        match packet.data.as_ref().map_or(0, Bytes::len) {
            0..LINK_COPY_BYTES => packet.encode(self.packets.entry(link).or_default()),
            _ => {
                let bytes = self.encoded(packet);
                self.item(link, LinkItem::Bytes(bytes));
            }
        }
    }

    fn encoded(&mut self, packet: &Packet) -> Bytes {
        let data = |p: &Packet| p.data.as_ref().map(|data| (data.as_ptr(), data.len()));
        // `self.large` keeps the payload alive, so an equal address and length mean the same payload.
        if let Some((last, bytes)) = &self.large
            && (last.kind, last.zxid, data(last)) == (packet.kind, packet.zxid, data(packet))
            && last.auth == packet.auth
        {
            return bytes.clone();
        }
        let bytes = packet.to_bytes();
        self.large = Some((packet.clone(), bytes.clone()));
        bytes
    }

    /// Queues an item as it is, after the link's buffered packets.
    pub fn item(&mut self, link: LinkId, item: LinkItem) {
        self.flush(link);
        self.send(link, item);
    }

    /// Holds back everything that is queued for `link` from now on, until the snapshot of `zxid` can be sent.
    pub fn block(&mut self, link: LinkId, zxid: Zxid) {
        self.flush(link);
        self.blocked.insert(link, BlockedLink { zxid, queued: Vec::new() });
    }

    /// The blocked link whose snapshot has the lowest zxid.
    pub fn next_blocked(&self) -> Option<(Zxid, LinkId)> {
        self.blocked.iter().map(|(link, blocked)| (blocked.zxid, *link)).min()
    }

    /// Ends the wait for a snapshot. Returns the items that the caller has to queue again after it.
    pub fn unblock(&mut self, link: LinkId) -> Vec<LinkItem> {
        self.flush(link);
        self.blocked.remove(&link).map(|blocked| blocked.queued).unwrap_or_default()
    }

    pub fn hang_up(&mut self, link: LinkId, why: String) {
        self.flush(link);
        self.forget(link);
        self.push(MemberOutput::Hangup { link, why });
    }

    /// Drops what is buffered for a link that is gone.
    pub fn forget(&mut self, link: LinkId) {
        self.packets.remove(&link);
        self.blocked.remove(&link);
    }

    fn send(&mut self, link: LinkId, item: LinkItem) {
        match self.blocked.get_mut(&link) {
            Some(blocked) => blocked.queued.push(item),
            None => self.ready.push_back(MemberOutput::Send { link, item }),
        }
    }

    fn flush(&mut self, link: LinkId) {
        if let Some(bytes) = self.packets.get_mut(&link).filter(|b| !b.is_empty()) {
            let item = LinkItem::Bytes(std::mem::take(bytes).into());
            self.send(link, item);
        }
    }

    pub fn pop(&mut self) -> Option<MemberOutput> {
        if self.ready.is_empty() {
            self.large = None;
            // The buffers are flushed last, when no more packets can join them.
            for (link, bytes) in &mut self.packets {
                if bytes.is_empty() || self.blocked.contains_key(link) {
                    continue;
                }
                let item = LinkItem::Bytes(std::mem::take(bytes).into());
                self.ready.push_back(MemberOutput::Send { link: *link, item });
            }
        }
        self.ready.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::PacketKind;

    fn show(outbox: &mut Outbox) -> Vec<String> {
        let one = |output| match output {
            MemberOutput::Send { link, item: LinkItem::Bytes(b) } => format!("{link}: {} bytes", b.len()),
            MemberOutput::Send { link, .. } => format!("{link}: log"),
            MemberOutput::Hangup { link, .. } => format!("{link}: hangup"),
            _ => "disk".to_owned(),
        };
        std::iter::from_fn(|| outbox.pop()).map(one).collect()
    }

    #[test]
    fn a_large_packet_is_encoded_once_for_all_links() {
        let mut outbox = Outbox::default();
        let data = Bytes::from(vec![7; LINK_COPY_BYTES]);
        let packet = Packet::with(PacketKind::Proposal, Zxid(1), data.clone());
        let small = Packet::bare(PacketKind::Commit, Zxid(0));
        for link in [LinkId(2), LinkId(4), LinkId(6)] {
            outbox.packet(link, &small);
            outbox.packet(link, &packet);
        }
        let mut sent = Vec::new();
        while let Some(MemberOutput::Send { item: LinkItem::Bytes(bytes), .. }) = outbox.pop() {
            sent.push(bytes);
        }
        assert_eq!(sent.len(), 6, "each small packet leaves before the large one");
        assert_eq!(sent[1], packet.to_bytes());
        assert!(sent[1].as_ptr() == sent[3].as_ptr() && sent[3].as_ptr() == sent[5].as_ptr());
        outbox.packet(LinkId(2), &Packet::with(PacketKind::Inform, Zxid(1), data));
        let Some(MemberOutput::Send { item: LinkItem::Bytes(bytes), .. }) = outbox.pop() else { panic!() };
        assert_ne!(bytes, sent[1], "another kind");
    }

    #[test]
    fn packets_are_joined_and_order_is_kept() {
        let mut outbox = Outbox::default();
        let packet = Packet::bare(PacketKind::Commit, Zxid(1));
        let (a, b) = (LinkId(1), LinkId(2));
        outbox.packet(a, &packet);
        outbox.packet(b, &packet);
        outbox.packet(a, &packet);
        outbox.item(a, LinkItem::Log { after: Zxid(1), upto: Zxid(2) });
        outbox.packet(a, &packet);
        outbox.disk(DiskOp::Current(1));
        outbox.packet(b, &packet);
        outbox.hang_up(b, String::new());
        let expected = [
            "link 1: 40 bytes",
            "link 1: log",
            "disk",
            "link 2: 40 bytes",
            "link 2: hangup",
            "link 1: 20 bytes",
        ];
        assert_eq!(show(&mut outbox), expected);
    }

    #[test]
    fn items_after_a_snapshot_wait_for_it() {
        let mut outbox = Outbox::default();
        let packet = Packet::bare(PacketKind::Commit, Zxid(1));
        let (a, b) = (LinkId(1), LinkId(2));
        outbox.packet(a, &packet);
        outbox.block(a, Zxid(5));
        outbox.block(b, Zxid(4));
        outbox.packet(a, &packet);
        outbox.packet(a, &packet);
        outbox.packet(b, &packet);
        assert_eq!(show(&mut outbox), ["link 1: 20 bytes"]);
        assert_eq!(outbox.next_blocked(), Some((Zxid(4), b)));
        outbox.hang_up(b, String::new());
        assert_eq!(show(&mut outbox), ["link 2: hangup"]);
        assert_eq!(outbox.next_blocked(), Some((Zxid(5), a)));
        outbox.item(a, LinkItem::Log { after: Zxid(5), upto: Zxid(6) });
        assert!(show(&mut outbox).is_empty());
        let queued = outbox.unblock(a);
        outbox.item(a, LinkItem::Log { after: Zxid(1), upto: Zxid(2) });
        queued.into_iter().for_each(|item| outbox.item(a, item));
        assert_eq!(show(&mut outbox), ["link 1: log", "link 1: 40 bytes", "link 1: log"]);
        assert_eq!(outbox.next_blocked(), None);
    }
}

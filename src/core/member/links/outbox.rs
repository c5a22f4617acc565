//! The queue of a member's outputs.
//!
//! Small packets for the same link are collected in a buffer and sent as one item, so that a batch of
//! proposals or commits needs only one write. As a result, a small packet may be output after disk
//! operations, or items for other links, that were queued later.
//!
//! # Invariants
//!
//! * The items for one link are output in the order in which they were queued, and before the link is closed.
//! * While a link is waiting for a snapshot, nothing that was queued after the snapshot is output.

use crate::limits::LINK_COPY_BYTES;
use crate::member::io::{LinkItem, MemberOutput};
use crate::member::reasons::LinkEnd;
use crate::peer_proto::Packet;
use crate::replica::DiskOp;
use crate::types::{LinkId, ServerId, Zxid};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// Maximum capacity of a link's buffer that is kept for the next batch, in bytes.
const KEPT_BUFFER_BYTES: usize = 64 << 10;

/// The outputs that the I/O layer has not polled yet.
#[derive(Debug, Default)]
pub(crate) struct MemberOutbox {
    ready: VecDeque<MemberOutput>,
    /// The buffered small packets of each link, already encoded.
    packets: BTreeMap<LinkId, Vec<u8>>,
    blocked: BTreeMap<LinkId, BlockedLink>,
    /// The most recent large packet and its encoding. The same proposal is sent to every learner, and this
    /// avoids encoding it more than once.
    large: Option<(Packet, Bytes)>,
    /// The number of outgoing links that this member has opened.
    dial_count: u64,
}

/// A link whose snapshot cannot be taken yet, because the tree has not reached the required zxid.
#[derive(Debug)]
struct BlockedLink {
    zxid: Zxid,
    /// The items to send after the snapshot.
    queued: Vec<LinkItem>,
}

impl MemberOutbox {
    pub(crate) fn push(&mut self, output: MemberOutput) {
        self.ready.push_back(output);
    }

    pub(crate) fn disk(&mut self, op: DiskOp) {
        self.push(MemberOutput::Disk(op));
    }

    /// Requests a new link to `to`, and returns its id.
    pub(crate) fn dial(&mut self, to: ServerId, relay: bool) -> LinkId {
        // Outgoing links have odd ids. The I/O layer assigns even ids to incoming links, so the two never
        // collide.
        let link = LinkId(self.dial_count * 2 + 1);
        self.dial_count += 1;
        self.push(MemberOutput::Dial { link, to, relay });
        link
    }

    /// Queues a packet. A small packet is copied into the link's buffer, and a large one becomes an item of
    /// its own.
    pub(crate) fn packet(&mut self, link: LinkId, packet: &Packet) {
        match packet.data.as_ref().map_or(0, Bytes::len) {
            0..LINK_COPY_BYTES => packet.encode(self.packets.entry(link).or_default()),
            _ => {
                let bytes = self.encoded(packet);
                self.item(link, LinkItem::Bytes(bytes));
            }
        }
    }

    /// Encodes a large packet, or reuses the encoding of the previous one if it is the same packet.
    fn encoded(&mut self, packet: &Packet) -> Bytes {
        let data = |p: &Packet| p.data.as_ref().map(|data| (data.as_ptr(), data.len()));
        // The payloads are compared by address and length. That is sufficient because `self.large` keeps its
        // payload alive, so the address cannot have been reused.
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

    /// Queues an item without copying it, after the link's buffered packets.
    pub(crate) fn item(&mut self, link: LinkId, item: LinkItem) {
        self.flush(link);
        self.send(link, item);
    }

    /// Holds back everything that is queued for `link` from now on, until the snapshot at `zxid` can be sent.
    pub(crate) fn block(&mut self, link: LinkId, zxid: Zxid) {
        // Packets that were buffered before the snapshot was requested must still be sent before it.
        self.flush(link);
        self.blocked.insert(link, BlockedLink { zxid, queued: Vec::new() });
    }

    /// Returns the blocked link whose snapshot has the lowest zxid.
    pub(crate) fn next_blocked(&self) -> Option<(Zxid, LinkId)> {
        self.blocked.iter().map(|(link, blocked)| (blocked.zxid, *link)).min()
    }

    /// Unblocks a link. Returns the items that were held back, which the caller must queue again after the
    /// snapshot.
    pub(crate) fn unblock(&mut self, link: LinkId) -> Vec<LinkItem> {
        // Flushing while the link is still blocked moves its buffered packets to the end of the held-back
        // items.
        self.flush(link);
        self.blocked.remove(&link).map(|blocked| blocked.queued).unwrap_or_default()
    }

    /// Closes a link after its buffered packets. Items that were held back for a snapshot are dropped.
    pub(crate) fn hang_up(&mut self, link: LinkId, why: LinkEnd) {
        self.flush(link);
        self.forget(link);
        self.push(MemberOutput::Hangup { link, why });
    }

    /// Drops everything that is buffered for a link that has been closed.
    pub(crate) fn forget(&mut self, link: LinkId) {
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
            let item = LinkItem::Bytes(take_packets(bytes));
            self.send(link, item);
        }
    }

    pub(crate) fn pop(&mut self) -> Option<MemberOutput> {
        if self.ready.is_empty() {
            // The batch is over, so the cached packet need not keep its payload alive any longer.
            self.large = None;
            // The buffers are flushed only after all other outputs, so that as many packets as possible share
            // one write.
            for (link, bytes) in &mut self.packets {
                if bytes.is_empty() || self.blocked.contains_key(link) {
                    continue;
                }
                let item = LinkItem::Bytes(take_packets(bytes));
                self.ready.push_back(MemberOutput::Send { link: *link, item });
            }
        }
        self.ready.pop_front()
    }
}

/// Empties a link's buffer, and returns its contents.
///
/// A small buffer is copied and kept, because growing a new one for each batch costs more than the copy.
fn take_packets(buffer: &mut Vec<u8>) -> Bytes {
    if buffer.capacity() > KEPT_BUFFER_BYTES {
        return std::mem::take(buffer).into();
    }
    let packets = Bytes::copy_from_slice(buffer);
    buffer.clear();
    packets
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer_proto::PacketKind;

    fn show(outbox: &mut MemberOutbox) -> Vec<String> {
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
        let mut outbox = MemberOutbox::default();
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
        assert_eq!(sent.len(), 6, "each small packet is output before the large one");
        assert_eq!(sent[1], packet.to_bytes());
        assert!(sent[1].as_ptr() == sent[3].as_ptr() && sent[3].as_ptr() == sent[5].as_ptr());
        outbox.packet(LinkId(2), &Packet::with(PacketKind::Inform, Zxid(1), data));
        let Some(MemberOutput::Send { item: LinkItem::Bytes(bytes), .. }) = outbox.pop() else { panic!() };
        assert_ne!(bytes, sent[1], "a packet of another kind must not reuse the encoding");
    }

    #[test]
    fn packets_are_joined_and_order_is_kept() {
        let mut outbox = MemberOutbox::default();
        let packet = Packet::bare(PacketKind::Commit, Zxid(1));
        let a = LinkId(1);
        let b = LinkId(2);
        outbox.packet(a, &packet);
        outbox.packet(b, &packet);
        outbox.packet(a, &packet);
        outbox.item(a, LinkItem::Log { after: Zxid(1), upto: Zxid(2) });
        outbox.packet(a, &packet);
        outbox.disk(DiskOp::SetCurrentEpoch(1));
        outbox.packet(b, &packet);
        outbox.hang_up(b, LinkEnd::DiskStalled);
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
        let mut outbox = MemberOutbox::default();
        let packet = Packet::bare(PacketKind::Commit, Zxid(1));
        let a = LinkId(1);
        let b = LinkId(2);
        outbox.packet(a, &packet);
        outbox.block(a, Zxid(5));
        outbox.block(b, Zxid(4));
        outbox.packet(a, &packet);
        outbox.packet(a, &packet);
        outbox.packet(b, &packet);
        assert_eq!(show(&mut outbox), ["link 1: 20 bytes"]);
        assert_eq!(outbox.next_blocked(), Some((Zxid(4), b)));
        outbox.hang_up(b, LinkEnd::DiskStalled);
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

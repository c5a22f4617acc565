//! Sends packets, log ranges and snapshots to learners, on behalf of a leader or a relaying follower.
//!
//! The ZAB state machine requests a snapshot at its last committed zxid, and queues the later transactions
//! after it. The replica applies commits in bounded steps, so the tree may not have reached that zxid yet. In
//! that case the link is blocked, and the replica is instructed to stop applying at exactly that zxid until the
//! snapshot has been opened.

use super::open_snapshot::OpenSnapshot;
use crate::member::context::MemberContext;
use crate::member::io::LinkItem;
use crate::member::reasons::LinkEnd;
use crate::peer_proto::{Packet, PacketKind};
use crate::replica::{Event, Replica};
use crate::types::{LinkId, Now, Zxid};
use crate::zab::leader::{Leader, LeaderInput, ToLearner};
use crate::zab::learner::{Learner, LearnerInput};

/// The ZAB state machine on whose behalf data is sent.
pub(in crate::member) enum SyncSource<'a> {
    Leader(&'a mut Leader),
    Relay(&'a mut Learner),
    /// The member has no role.
    NoRole,
}

impl SyncSource<'_> {
    pub(crate) fn send(&mut self, link: LinkId, item: ToLearner, cx: &mut MemberContext, now: Now) {
        match item {
            ToLearner::Packet(packet) => {
                // DIFF and TRUNC start a synchronization. SNAP is counted in `send_snapshot`.
                if matches!(packet.kind, PacketKind::Diff | PacketKind::Trunc) {
                    self.record_sync_start(link, &cx.replica);
                }
                let packet = match packet.kind {
                    PacketKind::LeaderInfo | PacketKind::Diff | PacketKind::Trunc => {
                        packet.with_history(&cx.summary())
                    }
                    _ => packet,
                };
                cx.outbox.packet(link, &packet);
            }
            ToLearner::Log { after, upto } => cx.outbox.item(link, LinkItem::Log { after, upto }),
            ToLearner::Snapshot { zxid } if cx.replica.has_applied(zxid) => {
                self.send_snapshot(link, zxid, cx, now);
            }
            ToLearner::Snapshot { zxid } => {
                // The tree has not reached `zxid` yet. `send_due_snapshots` makes the replica stop there.
                cx.outbox.block(link, zxid);
                self.send_due_snapshots(cx, now);
            }
        }
    }

    /// Sends every snapshot whose zxid the tree has reached, and makes the replica stop applying at the zxid of
    /// the next one.
    pub(crate) fn send_due_snapshots(&mut self, cx: &mut MemberContext, now: Now) {
        while let Some((zxid, link)) = cx.outbox.next_blocked()
            && cx.replica.has_applied(zxid)
        {
            let queued = cx.outbox.unblock(link);
            if self.send_snapshot(link, zxid, cx, now) {
                for item in queued {
                    cx.outbox.item(link, item);
                }
            }
        }
        // If no link is blocked anymore, the argument is `None`, which lets the replica continue.
        cx.replica.stop_at(cx.outbox.next_blocked().map(|(zxid, _)| zxid));
    }

    /// Sends SNAP and a snapshot at exactly `zxid`. Returns false if that was not possible and the link was
    /// closed instead.
    fn send_snapshot(&mut self, link: LinkId, zxid: Zxid, cx: &mut MemberContext, now: Now) -> bool {
        let shared = cx.replica.shared();
        if let Some(snapshot) = OpenSnapshot::begin(&shared).filter(|snapshot| snapshot.zxid() == zxid) {
            cx.outbox.packet(link, &Packet::bare(PacketKind::Snap, zxid).with_history(&cx.summary()));
            cx.outbox.item(link, LinkItem::Snapshot(snapshot));
            self.record_sync_start(link, &cx.replica);
            return true;
        }
        // With a snapshot at any other zxid, the learner would miss some transactions or apply some twice.
        let applied = shared.store().tree.last_zxid();
        cx.outbox.hang_up(link, LinkEnd::SnapshotMismatch { zxid, applied });
        // No `LinkDown` follows a hangup, so the ZAB state machine has to be notified here.
        match self {
            SyncSource::Leader(leader) => leader.handle(LeaderInput::LinkLost { link }, now.mono),
            SyncSource::Relay(learner) => learner.handle(LearnerInput::ObserverLost { link }, now.mono),
            SyncSource::NoRole => {}
        }
        false
    }

    /// Records the start of a synchronization in the leader's metrics.
    fn record_sync_start(&self, link: LinkId, replica: &Replica) {
        if let SyncSource::Leader(leader) = self
            && let Some((snapshot, in_flight)) = leader.sync_status(link)
        {
            replica.note(&Event::Sync { snapshot, in_flight, begins: true });
        }
    }
}

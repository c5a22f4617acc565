//! Tracks what a member knows to be committed, and checks a leader against it before the member's history is replaced.
//! [`super::committed`] has the rules.

use super::committed::{Judgement, Offer};
use super::warning::{Refusal, Warning};
use super::{Member, MemberOutput, Phase, RoleEnd};
use crate::peer::{Packet, PacketKind};
use crate::replica::DiskOp;
use crate::types::{Now, Zxid};

impl Member {
    /// Raises the bound while the member serves, and passes it to the disk from time to time.
    pub(super) fn track_commits(&mut self, now: Now) {
        let source = match &self.phase {
            Phase::Leading(leader) if leader.is_serving() => (self.config.me, leader.epoch()),
            Phase::Learning(learning) if learning.served => (learning.leader, learning.learner.epoch()),
            _ => return,
        };
        self.committed.raise(self.node.committed().min(*self.promises.last.get()), source);
        if self.config.record_commits
            && let Some(upto) = self.committed.take_due_record(now.mono)
        {
            self.outbox.disk(DiskOp::Committed(upto));
        }
    }

    /// Checks a packet of the leader before the learner gets it. Returns false if the role has ended over it.
    pub(super) fn admits(&mut self, packet: &Packet, now: Now) -> bool {
        let Phase::Learning(learning) = &self.phase else { return true };
        let ends_at = match packet.kind {
            PacketKind::Diff => None,
            PacketKind::Trunc | PacketKind::Snap => {
                Some(packet.zxid).filter(|_| learning.master == learning.leader)
            }
            _ => return true,
        };
        let offer = Offer { leader: learning.leader, epoch: learning.learner.epoch(), ends_at };
        // A promotion gives up writes on purpose. `replace_history` keeps the copy.
        if self.unadopted_generation().is_some() {
            return true;
        }
        let copy = DiskOp::Copy(*self.promises.last.get());
        match self.committed.judge(offer, *self.promises.current.get()) {
            Judgement::Follow => true,
            Judgement::Restored => {
                self.outbox.disk(copy);
                true
            }
            Judgement::Refuse => {
                let refusal =
                    Refusal { leader: offer.leader, epoch: offer.epoch, committed: self.committed.upto() };
                if self.committed.refuse(refusal) {
                    self.outbox.push(MemberOutput::Warning(Warning::Refused(refusal)));
                    // After a restart of this member the other history may no longer be recognizable.
                    self.outbox.disk(copy);
                }
                self.end_role(RoleEnd::Refused(refusal), now);
                false
            }
        }
    }

    /// Has the disk truncate the log or install a snapshot, after saving what may exist nowhere else.
    pub(super) fn replace_history(&mut self, op: DiskOp) {
        let last = *self.promises.last.get();
        let upto = self.committed.upto();
        let (kept_upto, is_snapshot) = match op {
            DiskOp::Truncate(to) => (to, false),
            _ => (upto, true),
        };
        if let Some(generation) = self.unadopted_generation().filter(|_| last > Zxid::ZERO) {
            self.outbox.disk(DiskOp::Preserve(generation));
        } else if is_snapshot && upto > Zxid::ZERO && *self.promises.current.get() == 0 {
            // Nothing shows whether the ensemble grew out of this standalone server's data.
            self.outbox.disk(DiskOp::Copy(last));
        } else if self.window.end() > kept_upto {
            self.outbox.disk(DiskOp::KeepTail(self.window.after(kept_upto).cloned().collect()));
        }
        self.committed.history_replaced((!is_snapshot).then_some(kept_upto));
        self.outbox.disk(op);
    }
}

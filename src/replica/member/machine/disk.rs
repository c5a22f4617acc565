//! The answers of the disk.
//!
//! An answer may arrive after the role that asked for it has ended. It always updates the member's promises first, because
//! they must describe the disk in every phase. It then goes to whichever phase is current.

use super::{Member, Phase};
use crate::disk::Durable;
use crate::replica::member::last_copy::History;
use crate::replica::member::role_end::RoleEnd;
use crate::replica::{DiskDone, Recovered, StorageState};
use crate::types::{Now, Zxid};
use crate::zab::Proposal;
use crate::zab::leader::LeaderInput;
use crate::zab::learner::LearnerInput;

impl Member {
    pub(super) fn handle_disk(&mut self, done: DiskDone, now: Now) {
        self.disk_watch.answered(&done, now.mono);
        match done {
            DiskDone::Logged { durable, state, waiting, .. } => {
                if let Some(upto) = durable {
                    self.logged(upto, now);
                }
                self.storage_reported(state, waiting, now);
            }
            DiskDone::Accepted(epoch) => self.epoch_accepted(epoch, now),
            DiskDone::Current(epoch) => self.epoch_adopted(epoch, now),
            DiskDone::Reloaded { last, recovered, window } => self.reloaded(last, *recovered, window, now),
            DiskDone::NotTruncated(why) => self.truncation_failed(why, now),
            DiskDone::Found { link, view } => match &mut self.phase {
                Phase::Electing(_) => {}
                Phase::Leading(leading) => leading.handle(LeaderInput::Found { link, view }, now),
                Phase::Learning(learning) => learning.handle(LearnerInput::Found { link, view }, now),
            },
            // These copies are for the operator. The order of the disk's queue puts each before the operation that
            // destroys the original, so nothing waits for the answer.
            DiskDone::Kept(_) | DiskDone::Preserved(_) | DiskDone::TailKept(_) => {}
            DiskDone::Settled { last } => self.log_settled(last, now),
            DiskDone::Failed(why) => {
                self.storage.state = StorageState::Failed;
                self.cx.node.handle_storage(StorageState::Failed);
                self.withdraw(RoleEnd::DiskError(why), now);
            }
        }
    }

    fn logged(&mut self, upto: Durable<Zxid>, now: Now) {
        let previous = std::mem::replace(&mut self.cx.promises.last, upto);
        self.cx.node.handle_logged(&upto, now);
        match &mut self.phase {
            Phase::Electing(_) => {}
            Phase::Leading(leading) => leading.logged(*previous.get(), upto, &mut self.cx, now),
            Phase::Learning(learning) => learning.handle(LearnerInput::Logged(upto), now),
        }
    }

    /// `acceptedEpoch` is durable: this member will follow no leader of an earlier epoch.
    fn epoch_accepted(&mut self, epoch: Durable<u32>, now: Now) {
        self.cx.promises.accepted = epoch;
        match &mut self.phase {
            Phase::Electing(electing) => electing.epoch_accepted(&mut self.cx, now),
            Phase::Leading(leading) => leading.handle(LeaderInput::Accepted(epoch), now),
            Phase::Learning(learning) => learning.handle(LearnerInput::Accepted(epoch), now),
        }
        // The epoch may belong to a new generation, which ends the role. The role's outputs are carried out before that.
        self.process_outputs(now);
        self.refresh_sites(now);
    }

    /// `currentEpoch` is durable. It is written after the leader's whole history, so whatever this member may have
    /// forgotten, it now holds everything that was ever committed.
    fn epoch_adopted(&mut self, epoch: Durable<u32>, now: Now) {
        self.cx.promises.current = epoch;
        self.cx.history = History::Trusted;
        self.cx.committed.adopted();
        match &mut self.phase {
            Phase::Electing(_) => {}
            Phase::Leading(leading) => leading.handle(LeaderInput::Current(epoch), now),
            Phase::Learning(learning) => learning.handle(LearnerInput::Current(epoch), now),
        }
    }

    pub(super) fn log_settled(&mut self, last: Durable<Zxid>, now: Now) {
        if let Phase::Electing(electing) = &mut self.phase {
            let readiness = electing.log_settled(last, &mut self.cx, now);
            self.look_if_ready(readiness, now);
        }
    }

    /// The disk has truncated the log or installed a snapshot, and has built a new tree.
    fn reloaded(&mut self, last: Durable<Zxid>, recovered: Recovered, window: Vec<Proposal>, now: Now) {
        self.cx.promises.last = last;
        self.cx.node.replace(recovered, now);
        self.cx.update_config_znode();
        match &mut self.phase {
            Phase::Electing(electing) => {
                // If this has ended a hold, the node still has the state of a learner.
                self.cx.node.look_unless_holding(now);
                let readiness = electing.reloaded(window, &mut self.cx);
                self.look_if_ready(readiness, now);
            }
            // A leader asks for no reload, and those of earlier roles were answered before its election.
            Phase::Leading(_) => {}
            Phase::Learning(learning) => learning.handle(LearnerInput::Reloaded { last, window }, now),
        }
    }

    /// The files do not reach back far enough for the truncation. A suspect member asks its next leader for a snapshot.
    fn truncation_failed(&mut self, why: String, now: Now) {
        self.cx.history.suspect();
        match &mut self.phase {
            Phase::Electing(electing) => {
                let readiness = electing.reload_failed();
                self.look_if_ready(readiness, now);
            }
            Phase::Leading(_) => {}
            Phase::Learning(learning) => learning.handle(LearnerInput::NotTruncated(why), now),
        }
    }

    /// `waiting` is the number of operations that found no room.
    fn storage_reported(&mut self, state: StorageState, waiting: usize, now: Now) {
        if self.storage.state != state {
            self.storage.state = state;
            self.cx.node.handle_storage(state);
        }
        match state {
            StorageState::Failed => self.withdraw(RoleEnd::StorageFailed, now),
            StorageState::Full if waiting > 0 => self.log_is_stalled(now),
            StorageState::Full => self.disk_is_nearly_full(now),
            StorageState::Good => {
                self.storage.has_tried_hand_over = false;
                if let Phase::Electing(electing) = &mut self.phase {
                    electing.room_available(&mut self.cx);
                }
            }
        }
    }

    /// A member that cannot log cannot acknowledge, so it leaves the ensemble to the others.
    fn log_is_stalled(&mut self, now: Now) {
        // After the end of a role the disk has been told already to drop what waits.
        let is_handled = matches!(&self.phase, Phase::Electing(electing) if electing.is_settling() || electing.has_withdrawn());
        if !is_handled {
            self.withdraw(RoleEnd::DiskFull, now);
        }
    }

    /// The log still has room, but a leader in this state refuses the writes that would make the database grow.
    fn disk_is_nearly_full(&mut self, now: Now) {
        match &mut self.phase {
            Phase::Electing(electing) => electing.room_available(&mut self.cx),
            Phase::Leading(leading) if !self.storage.has_tried_hand_over => {
                self.storage.has_tried_hand_over = true;
                // If no follower can take over, this member keeps leading.
                let _ = leading.hand_over(None, now);
            }
            Phase::Leading(_) | Phase::Learning(_) => {}
        }
    }
}

//! Handles completed disk operations.
//!
//! A completion may arrive after the role that requested the operation has ended. The member's record of its
//! durable epochs and last zxid is always updated first, because it must match the disk in every phase. The
//! completion is then passed to the current phase.
//!
//! A new role never receives a completion for a write of the previous role, because an election starts only
//! after the disk has completed all of those writes.

use super::{Member, MemberPhase};
use crate::disk::Durable;
use crate::member::role_end::RoleEnd;
use crate::member::succession::Succession;
use crate::replica::{DiskDone, RecoveredDatabase, StorageState, TreeSource};
use crate::types::{Now, Zxid};
use crate::zab::Proposal;
use crate::zab::leader::LeaderInput;
use crate::zab::learner::LearnerInput;

impl Member {
    pub(super) fn handle_disk(&mut self, done: DiskDone, now: Now) {
        self.disk_watchdog.record_completed(&done, now.mono);
        match done {
            DiskDone::Logged { durable, state, waiting, .. } => {
                if let Some(upto) = durable {
                    self.logged(upto, now);
                }
                self.storage_reported(state, waiting, now);
            }
            DiskDone::SpaceChanged(space) => self.cx.replica.handle_free_space(space),
            DiskDone::AcceptedEpochSet(epoch) => self.epoch_accepted(epoch, now),
            DiskDone::CurrentEpochSet(epoch) => self.epoch_adopted(epoch, now),
            DiskDone::Reloaded { last, recovered, window, source } => {
                self.reloaded(last, *recovered, window, source, now)
            }
            DiskDone::NotTruncated(why) => self.truncation_failed(why, now),
            DiskDone::Found { link, view } => match &mut self.phase {
                MemberPhase::Electing(_) => {}
                MemberPhase::Leading(leading) => leading.handle(LeaderInput::LogSearched { link, view }, now),
                MemberPhase::Learning(learning) => {
                    learning.handle(LearnerInput::LogSearched { link, view }, now)
                }
            },
            // These copies are only for the operator. The disk executes each one before the operation that
            // destroys the original, so nothing needs to wait for the completion.
            DiskDone::DivergenceSaved(_)
            | DiskDone::Preserved(_)
            | DiskDone::FilesKept(_)
            | DiskDone::FilesCopiedOrKept(_)
            | DiskDone::HistoryCopied(_)
            | DiskDone::TailSaved(_) => {}
            // The report of the full disk follows, and ends the role.
            DiskDone::FilesNotKept(_) => {}
            DiskDone::SecretStored(Ok(secret)) => {
                self.cx.secret_keeper.record_stored(*secret);
                self.cx.bulletins.review_soon();
            }
            // The write is repeated later.
            DiskDone::SecretStored(Err(_)) => {}
            DiskDone::Settled { last } => self.log_settled(last, now),
            DiskDone::Failed(why) => {
                self.storage = StorageState::Failed;
                self.cx.replica.handle_storage(StorageState::Failed);
                self.withdraw(RoleEnd::DiskError(why), now);
            }
        }
    }

    /// Called when the log is durable up to `upto`.
    fn logged(&mut self, upto: Durable<Zxid>, now: Now) {
        let previous = std::mem::replace(&mut self.cx.promises.last_zxid, upto);
        self.cx.replica.handle_logged(&upto, now);
        // Only now may these transactions count towards a quorum. The leader records its own acknowledgement,
        // and a follower sends its ACKs.
        match &mut self.phase {
            MemberPhase::Electing(_) => {}
            MemberPhase::Leading(leading) => leading.logged(*previous.get(), upto, &mut self.cx, now),
            MemberPhase::Learning(learning) => learning.handle(LearnerInput::Logged(upto), now),
        }
    }

    /// Called when `acceptedEpoch` is durable. From now on, this member rejects every leader of an earlier
    /// epoch.
    fn epoch_accepted(&mut self, epoch: Durable<u32>, now: Now) {
        self.cx.promises.accepted_epoch = epoch;
        match &mut self.phase {
            MemberPhase::Electing(electing) => electing.epoch_accepted(&mut self.cx, now),
            MemberPhase::Leading(leading) => leading.handle(LeaderInput::Accepted(epoch), now),
            MemberPhase::Learning(learning) => learning.handle(LearnerInput::Accepted(epoch), now),
        }
        // The epoch may belong to a new generation, in which case `refresh_sites` ends the role. The role's
        // pending outputs must be handled before that.
        self.process_outputs(now);
        self.refresh_sites(now);
    }

    /// Called when `currentEpoch` is durable, which means that the member has adopted the leader's history.
    fn epoch_adopted(&mut self, epoch: Durable<u32>, now: Now) {
        self.cx.promises.current_epoch = epoch;
        // `currentEpoch` is written only after the leader's whole history. Whatever this member may have lost
        // earlier, it now has every committed transaction, so it may vote again.
        self.trust_history(now);
        match &mut self.phase {
            MemberPhase::Electing(_) => {}
            MemberPhase::Leading(leading) => leading.handle(LeaderInput::Current(epoch), now),
            MemberPhase::Learning(learning) => learning.handle(LearnerInput::Current(epoch), now),
        }
    }

    pub(super) fn log_settled(&mut self, last: Durable<Zxid>, now: Now) {
        if let MemberPhase::Electing(electing) = &mut self.phase {
            self.cx.history.committed_mut().disk_settled();
            let readiness = electing.log_settled(last, &mut self.cx, now);
            self.start_election_if_ready(readiness, now);
        }
    }

    /// Called when the disk has truncated the log or installed a snapshot, and has built a new tree from the
    /// result.
    fn reloaded(
        &mut self,
        last: Durable<Zxid>,
        recovered: RecoveredDatabase,
        window: Vec<Proposal>,
        source: TreeSource,
        now: Now,
    ) {
        self.cx.promises.last_zxid = last;
        self.reload_lineage(*last.get(), source);
        match source {
            TreeSource::Snapshot => self.cx.replica.install_snapshot(recovered, now),
            TreeSource::Files | TreeSource::MismatchingFiles => {
                self.cx.replica.replace_database(recovered, now)
            }
        }
        // The new tree comes from the files, which do not contain the initial configuration.
        self.cx.update_config_znode();
        match &mut self.phase {
            MemberPhase::Electing(electing) => {
                // Replacing the tree may have closed the client connections that were kept open for the
                // election. The replica is then still in the learner state that it had while it held them, and
                // has to return to LOOKING.
                self.cx.replica.start_looking_unless_holding(now);
                let readiness = electing.reloaded(window, source, &mut self.cx);
                self.start_election_if_ready(readiness, now);
            }
            // A leader never requests a reload, and those requested by earlier roles completed before it was
            // elected.
            MemberPhase::Leading(_) => {}
            MemberPhase::Learning(learning) => learning.handle(LearnerInput::Reloaded { last, window }, now),
        }
    }

    /// Makes the lineage describe the reloaded history, which ends at `last`.
    fn reload_lineage(&mut self, last: Zxid, source: TreeSource) {
        let master = match &mut self.phase {
            MemberPhase::Learning(learning) => learning.take_master_lineage(),
            MemberPhase::Electing(_) | MemberPhase::Leading(_) => None,
        };
        self.cx.history.reload_lineage(last, source, master);
        self.cx.save_lineage();
    }

    /// Called when the files do not reach back far enough to rebuild the tree at the truncation point.
    fn truncation_failed(&mut self, why: String, now: Now) {
        // The log may still contain transactions that the leader wanted removed. A suspect member abstains,
        // and asks its next leader for a snapshot.
        self.cx.history.mark_suspect();
        match &mut self.phase {
            MemberPhase::Electing(electing) => {
                let readiness = electing.reload_failed(&mut self.cx);
                self.start_election_if_ready(readiness, now);
            }
            MemberPhase::Leading(_) => {}
            MemberPhase::Learning(learning) => learning.handle(LearnerInput::NotTruncated(why), now),
        }
    }

    /// Reacts to the storage state reported by the disk. `waiting` is the number of operations that are
    /// waiting for disk space.
    fn storage_reported(&mut self, state: StorageState, waiting: usize, now: Now) {
        if self.storage != state {
            self.storage = state;
            self.cx.succession = Succession::default();
            self.cx.replica.handle_storage(state);
        }
        match state {
            StorageState::Failed => self.withdraw(RoleEnd::StorageFailed, now),
            // `Full` covers two cases. If operations are waiting, the log cannot be written at all. Otherwise
            // free space is only low.
            StorageState::Full if waiting > 0 => self.handle_log_full(now),
            StorageState::Full | StorageState::Good => {
                if let MemberPhase::Electing(electing) = &mut self.phase {
                    electing.space_available(&mut self.cx);
                }
            }
        }
    }

    /// Called when the log cannot be written for lack of space. A member that cannot log cannot acknowledge
    /// proposals, so it withdraws from the ensemble.
    fn handle_log_full(&mut self, now: Now) {
        // If a role has just ended or the member has already withdrawn, there is nothing to do: no role
        // depends on the waiting operations, and `Settle` makes the disk drop them.
        let is_handled = matches!(&self.phase, MemberPhase::Electing(electing) if electing.is_settling() || electing.has_withdrawn());
        if !is_handled {
            self.withdraw(RoleEnd::DiskFull, now);
        }
    }

    /// Applies the rule of [`Succession`], and returns whether a hand-over has begun. Like an operator's transfer,
    /// it must begin while the role has no pending outputs.
    pub(super) fn hand_over_if_full(&mut self, now: Now) -> bool {
        if self.storage != StorageState::Full || self.is_cut_off() {
            return false;
        }
        match &mut self.phase {
            MemberPhase::Leading(leading) => leading.seek_successor(&mut self.cx, now),
            MemberPhase::Learning(learning) if learning.synchronized_with().is_some() => {
                self.cx.succession.record_other_leader();
                false
            }
            MemberPhase::Learning(_) | MemberPhase::Electing(_) => false,
        }
    }
}

//! Leaves an elected leader that is not going to lead.
//!
//! Members conclude an election independently. One may elect a candidate just before a better vote reaches that
//! candidate, which then follows another member and never opens its quorum port.

use super::{Member, Phase, RoleEnd};
use crate::peer::Notification;
use crate::types::{Now, ServerId};

impl Member {
    /// Starts a new election if the leader that this member is dialling supports another candidate.
    pub(super) fn leave_wrong_leader(&mut self, from: ServerId, note: &Notification, now: Now) {
        let Phase::Learning(learning) = &self.phase else { return };
        // Within a round a member's vote only improves, starting from itself. A vote for another candidate is therefore
        // final, unless it is left over from an earlier round. A leader that a reconfiguration designated has no round.
        let is_current = (0..=note.election_epoch).contains(&self.vote.election_epoch);
        if from == learning.leader && !learning.heard && note.leader != from && is_current {
            self.end_role(RoleEnd::WrongLeader { elected: from, supports: note.leader }, now);
        }
    }
}

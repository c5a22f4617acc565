//! Passes the leadership to a follower or to the other site, and starts a generation after that site's promotion.

use super::{Leading, LeadingStage};
use crate::member::context::MemberContext;
use crate::peer_proto::HistoryPosition;
use crate::replica::TreeCheck;
use crate::types::{Now, ServerId, mutant};
use crate::zab::leader::HandOverRefusal;

impl Leading {
    /// Pauses writes and starts a leadership transfer. The ZAB leader reports the outcome later, as one of
    /// its outputs.
    pub(crate) fn hand_over(&mut self, to: Option<ServerId>, now: Now) -> Result<(), HandOverRefusal> {
        self.leader.hand_over(to, now.wall_ms, now.mono)
    }

    /// Starts a transfer to the follower that the succession rule chooses, if any. Returns whether it did so.
    pub(crate) fn seek_successor(&mut self, cx: &mut MemberContext, now: Now) -> bool {
        if self.serving_epoch().is_none() || self.leader.is_paused() || mutant::on("full-leader-stays") {
            return false;
        }
        let successor = cx.succession.begin_attempt(&self.leader.successors(now.mono), now.mono);
        successor.is_some() && self.hand_over(successor, now).is_ok()
    }

    /// Starts a transfer before the first proposal if the tree differed from ZooKeeper's last digest. The successor's
    /// digests then repair this tree if it is wrong, instead of this one replacing the others.
    ///
    /// The member stops doubting its tree either way. If the trees of the whole quorum differed from that digest, the
    /// digest itself was wrong, and no follower would be a better leader.
    ///
    /// A successor whose own tree has matched proposes its digest at once. If it waited for a client's write, its
    /// predecessor could win another election first, with the same tree but without the doubt.
    pub(super) fn settle_doubt(&mut self, cx: &mut MemberContext, now: Now) {
        match cx.replica.tree_check() {
            TreeCheck::InDoubt => {
                cx.replica.set_tree_check(TreeCheck::Undecided);
                let undoubted = &self.leader.synced() - &cx.history.voters().with_trees_in_doubt();
                // A successor in doubt would pass the leadership back to this member, which then keeps it.
                let is_candidate = |member| undoubted.contains(&member) || mutant::on("doubted-successor");
                if self.leader.hand_over_among(is_candidate, now.wall_ms, now.mono).is_ok()
                    && let LeadingStage::CatchingUp { requests, .. } = &mut self.stage
                {
                    self.leader.hold_back(std::mem::take(requests));
                }
            }
            TreeCheck::Confirmed if cx.history.lineage().may_end_in_doubt() => cx.replica.propose_digest(now),
            TreeCheck::Confirmed | TreeCheck::Undecided => {}
        }
    }

    /// After a site promotion, clients may have seen zxids from the old site that never reached this one. A server
    /// rejects a client that has seen a higher zxid than its own. A generation therefore starts with an empty
    /// transaction, whose zxid is higher than any from the old site. Returns whether that was proposed now.
    ///
    /// It waits for a transfer, which writes such a transaction itself unless it fails, and for a request that is
    /// partly admitted, which has the next zxid.
    pub(super) fn start_generation(&mut self, cx: &mut MemberContext, now: Now) -> bool {
        let is_due = self.must_start_generation && !self.leader.is_paused() && !cx.replica.is_admitting();
        if is_due {
            self.must_start_generation = false;
            cx.replica.propose_empty(now);
        }
        is_due
    }

    /// Advances a planned switch to the standby site, if one was requested. Returns true if the switch has
    /// happened and the next generation has started.
    pub(crate) fn advance_site_switch(&mut self, cx: &mut MemberContext, now: Now) -> bool {
        let Some(sites) = cx.second_site.get_mut() else { return false };
        let is_wanted = sites.wants_switch() && self.leader.is_serving();
        let Some(next) = sites.generation().next().filter(|_| is_wanted) else {
            // No switch was requested, or the request has expired. The leader stays paused only if a transfer
            // to a follower is in progress.
            self.leader.resume();
            if !self.leader.is_paused() {
                self.release_delayed_inputs(cx, now);
            }
            return false;
        };
        // A planned switch must not lose any write. The leader stops accepting writes, waits until all
        // proposals are committed, and then waits until a majority of the standby site has logged the last
        // one.
        self.leader.pause();
        let end = HistoryPosition { epoch: self.leader.epoch(), last: self.leader.committed() };
        let may_switch =
            (self.leader.is_drained() && sites.may_switch(end)) || mutant::on("switch-loses-writes");
        if may_switch {
            sites.enter(next, now.mono);
            // Send the replies now, because the client connections may be closed when the role ends.
            cx.replica.drain_commits(now);
        }
        may_switch
    }

    pub(super) fn release_delayed_inputs(&mut self, cx: &mut MemberContext, now: Now) {
        for input in self.delayed_inputs.drain(..) {
            cx.replica.handle(input, now);
        }
    }
}

//! Keeps a member that could not lead from winning elections.
//!
//! Votes spread from member to member, so the best candidate attracts them even if few members can connect to it.
//! Such a member therefore enters the election with a vote for another candidate, or abstains. As always, it
//! supports only a history that is at least as recent as its own, so no committed transaction is at risk.

use super::{INQUIRY_STRIKES, PreVote, Viewpoint};
use crate::peer_proto::{HistoryPosition, Stance, Trust};
use crate::types::{Instant, Rule, ServerId, mutant};
use crate::zab::{ElectionClaim, Vote};
use std::collections::BTreeSet;

/// For how many times the limit a member lets others lead after it has failed to. This covers the failed
/// attempts of two more members.
const YIELD_LIMITS: u32 = 8;

impl PreVote {
    /// Records that this member's term as leader has ended for lack of a quorum. Its election port may work while
    /// its quorum port does not, which no inquiry would reveal.
    pub(crate) fn record_failed_term(&mut self, now: Instant) {
        self.yields_until = now + self.limit * YIELD_LIMITS;
    }

    /// Whether other members may count on this one as a leader. Two members that have both failed must not each
    /// make way for the other.
    pub(crate) fn offers_to_lead(&self, now: Instant) -> bool {
        now >= self.yields_until || mutant::on("deaf-leader-stands-again")
    }

    /// Returns the claim of a member that is allowed to vote for itself, and whose history is `own`.
    /// `unprobed` are the connected voters that answer no probes.
    pub(crate) fn claim(
        &mut self,
        own: HistoryPosition,
        unprobed: BTreeSet<ServerId>,
        view: &Viewpoint,
    ) -> ElectionClaim {
        // The other members stop reporting an election as soon as they have finished it. Standing again at that
        // moment would overturn its result.
        if let Some(claim) = self.make_way(own, unprobed, view) {
            self.concession = Some((claim, view.now + self.limit));
        }
        self.concession.map_or(ElectionClaim::Own, |(claim, _)| claim)
    }

    /// Lets the member stand again if it has made way for the whole limit since it last had a reason to.
    pub(crate) fn expire_concession(&mut self, now: Instant) {
        self.concession.take_if(|(_, until)| now >= *until);
    }

    /// Whether the other voters form a quorum without those that do not offer to lead. These may withhold their votes
    /// too, each counting on the others.
    fn can_others_elect(&self, view: &Viewpoint) -> bool {
        let mut voters = self.willing_voters(view);
        for (voter, opinion) in self.opinions(view) {
            if opinion.stance == (Stance::Electing { candidacy: None })
                && !mutant::on("failed-leaders-all-abstain")
            {
                voters.remove(&voter);
            }
        }
        view.quorums.contains_quorum(&voters)
    }

    /// Returns the claim with which this member lets another one win, or `None` if it should stand.
    fn make_way(
        &self,
        own: HistoryPosition,
        unprobed: BTreeSet<ServerId>,
        view: &Viewpoint,
    ) -> Option<ElectionClaim> {
        let candidates = self.opinions(view).filter_map(|(voter, opinion)| match opinion.stance {
            Stance::Electing { candidacy } if opinion.can_elect => Some((candidacy, voter)),
            _ => None,
        });
        // Making way is pointless unless another member can gather a quorum.
        let (best, leader) = candidates.max()?;
        let is_isolated = self.is_isolated(unprobed, view) && !mutant::on("unreachable-member-stands");
        if !is_isolated && self.offers_to_lead(view.now) {
            return None;
        }
        Rule::IsolatedCandidateYields.mark_if(is_isolated);
        Rule::FailedLeaderYields.mark_if(!is_isolated);
        match best.filter(|best| *best >= own || mutant::on("yields-to-older-history")) {
            Some(HistoryPosition { epoch, last }) => Some(ElectionClaim::For(Vote {
                leader,
                zxid: last,
                peer_epoch: epoch.into(),
                election_epoch: 0,
            })),
            None => (is_isolated || self.can_others_elect(view)).then_some(ElectionClaim::Withheld),
        }
    }

    /// Whether this member should join `leader` on that leader's word alone. An isolated member hears too few voters
    /// to see a quorum for any leader. A member that has logged a reconfiguration which a later leader discarded
    /// would wait for a quorum of that configuration too.
    pub(crate) fn may_join_alone(
        &self,
        leader: ServerId,
        unprobed: BTreeSet<ServerId>,
        view: &Viewpoint,
    ) -> bool {
        let stance = self.opinion_of(leader, view.now).map(|opinion| opinion.stance);
        let Some(Stance::InRole { leader: theirs, trust: Trust::InContact, epoch }) = stance else {
            return false;
        };
        let has_outdated_proposal = view.quorums.next().is_some() && epoch > Some(view.current_epoch);
        theirs == leader
            && (has_outdated_proposal || self.is_isolated(unprobed, view))
            && !mutant::on("isolated-member-never-joins")
    }

    /// Whether `voter` has been asked for long enough, and has not answered lately. Votes for such a candidate can
    /// still arrive through other members, but adopting them would not help it to win.
    pub(crate) fn is_unreachable(&self, voter: ServerId, now: Instant) -> bool {
        let Some(inquiry) = self.inquiry.as_ref().filter(|inquiry| inquiry.age >= INQUIRY_STRIKES) else {
            return false;
        };
        inquiry.voters.get(&voter).is_some_and(|voter| voter.asked_at.is_some())
            && self.opinion_of(voter, now).is_none()
    }

    /// Whether the voters have had time to answer, and those that did are no quorum.
    fn is_isolated(&self, mut reached: BTreeSet<ServerId>, view: &Viewpoint) -> bool {
        reached.extend(self.opinions(view).map(|(voter, _)| voter).chain([self.me]));
        self.inquiry.as_ref().is_some_and(|inquiry| inquiry.age >= INQUIRY_STRIKES)
            && !view.quorums.contains_quorum(&reached)
    }
}

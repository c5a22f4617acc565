//! Decides when a member without data may vote.
//!
//! Such a member cannot tell whether it is new or has lost its disk. It therefore abstains at first, collects
//! the election notifications of the other voters, and applies these rules:
//!
//! 1. If every voter has answered and none has data, the member votes normally. This creates a new ensemble.
//! 2. An absent voter may have the only copy of the data, so the member waits for it indefinitely. It votes normally
//!    without that voter, and logs a warning, only if the operator has said so:
//!    * If `emptyMemberWait` is set, the wait ends after that time. This does not apply once the member has seen
//!      data or a nonzero epoch, in its own files or at any other member.
//!    * After `oxkeeper resolve`, it ends when the running voters have had time to answer.
//! 3. If every voter has answered and those with data do not form a quorum, the member votes for the most
//!    recent copy, and logs a warning. With `selfRepair=false`, it does not wait for absent voters first.
//! 4. Otherwise, the member keeps abstaining, and joins the leader that the others elect.
//!
//! Rule 3 cannot lose data that still exists on some disk, because every voter has answered and the member
//! votes for the most recent history among them. The rule does not apply if a voter has data but abstains,
//! because that voter's files may be more recent. Nor does it apply while an Oxkeeper voter votes for a new
//! ensemble. A new connection begins with the peer's last notification, which can date from the first election. A
//! voter that really is empty withdraws that vote as soon as it sees the data.
//!
//! A notification contains the sender's current vote, not the sender's own last zxid. An empty voter that
//! already votes for another member's copy therefore appears to have data itself. This is harmless: if such
//! empty voters form a quorum together with the voters that really have data, they can elect a leader without
//! this member.

use super::warning::LastCopyWarning;
use crate::peer_proto::{Notification, PeerState};
use crate::types::{Instant, Rule, ServerId, Zxid, mutant};
use crate::zab::{ElectionClaim, Quorums, Vote};
use std::collections::{BTreeMap, BTreeSet};

/// How the member may vote, given the notifications received so far.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SurveyOutcome {
    /// The member abstains.
    Waiting,
    /// The member votes normally, because no voter is known to have data. This creates a new ensemble.
    Founding,
    /// The member votes for the most recent remaining copy of the data.
    Supporting(Vote),
}

/// For how long a member without data waits for unresponsive voters.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SurveyWait {
    /// `emptyMemberWait` ends at this time.
    Until(Instant),
    /// Only the operator can end the wait. Even then it lasts until `grace_until`, so that a running voter with data
    /// is heard first.
    ForAll { grace_until: Instant },
}

/// What a member without data has learned about the data of the other voters.
#[derive(Debug)]
pub(crate) struct VoterSurvey {
    /// The claim of each reachable voter: what its latest notification revealed about the data it has.
    claims: BTreeMap<ServerId, ElectionClaim>,
    /// The Oxkeeper voters whose latest notification is a vote for a new ensemble.
    founders: BTreeSet<ServerId>,
    /// The earliest end of the wait for unresponsive voters, or `None` once it has passed.
    wait_until: Option<Instant>,
    /// Whether the wait ends at that time without an operator's decision.
    times_out: bool,
    /// Whether any member has been seen with data or an epoch. This stays set when it disconnects, so that
    /// the end of the wait cannot create a new, empty ensemble.
    knows_of_data: bool,
    outcome: SurveyOutcome,
}

impl VoterSurvey {
    pub(crate) fn new(wait: SurveyWait, accepted_epoch: u32) -> VoterSurvey {
        let (SurveyWait::Until(until) | SurveyWait::ForAll { grace_until: until }) = wait;
        VoterSurvey {
            wait_until: Some(until),
            times_out: matches!(wait, SurveyWait::Until(_)) || mutant::on("empty-members-time-out"),
            knows_of_data: accepted_epoch > 0,
            ..VoterSurvey::for_existing_ensemble()
        }
    }

    /// Creates the survey for a member whose own files show that the ensemble is not new.
    pub(crate) fn for_existing_ensemble() -> VoterSurvey {
        VoterSurvey {
            claims: BTreeMap::new(),
            founders: BTreeSet::new(),
            wait_until: None,
            times_out: false,
            knows_of_data: true,
            outcome: SurveyOutcome::Waiting,
        }
    }

    pub(crate) fn outcome(&self) -> SurveyOutcome {
        self.outcome
    }

    pub(crate) fn knows_of_data(&self) -> bool {
        self.knows_of_data
    }

    /// Returns whether a reachable voter votes for a history with data.
    pub(crate) fn has_candidate(&self, quorums: &Quorums) -> bool {
        self.claims
            .iter()
            .any(|(voter, claim)| quorums.is_voter(*voter) && matches!(claim, ElectionClaim::For(_)))
    }

    /// Returns the voters whose silence keeps this member from voting.
    pub(crate) fn awaited_voters(&self, me: ServerId, quorums: &Quorums) -> BTreeSet<ServerId> {
        let is_waiting = self.outcome == SurveyOutcome::Waiting && quorums.is_voter(me);
        if is_waiting { self.silent_voters(me, quorums) } else { BTreeSet::new() }
    }

    fn silent_voters(&self, me: ServerId, quorums: &Quorums) -> BTreeSet<ServerId> {
        let mut silent = quorums.voters();
        silent.retain(|voter| *voter != me && !self.claims.contains_key(voter));
        silent
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.wait_until
    }

    /// Records the `currentEpoch` of another member.
    pub(crate) fn record_epoch(&mut self, epoch: u32) {
        self.knows_of_data |= epoch > 0;
    }

    /// Records a voter's notification. `me` is this member's id, and `last` is the last zxid in its log.
    pub(crate) fn record_notification(
        &mut self,
        from: ServerId,
        note: &Notification,
        me: ServerId,
        last: Zxid,
    ) {
        let claim = match ElectionClaim::of(note) {
            ElectionClaim::For(_) if mutant::on("emptied-member-votes") => ElectionClaim::Empty,
            ElectionClaim::For(vote) if vote.zxid.epoch() == 0 && mutant::on("standalone-data-ignored") => {
                ElectionClaim::Empty
            }
            // A vote for this member describes this member's data, not the sender's, so the sender's data has
            // to be inferred. If the vote matches the one that this member would cast now, the sender has
            // nothing more recent than this member. Otherwise the vote dates from before this member lost its
            // disk. The ensemble had data at that time, and the sender may still have it.
            ElectionClaim::For(vote) if vote.leader == me => {
                let is_echo = note.state == PeerState::Looking && (vote.peer_epoch, vote.zxid) == (0, last);
                if is_echo { ElectionClaim::Empty } else { ElectionClaim::Withheld }
            }
            claim => claim,
        };
        self.knows_of_data |= claim != ElectionClaim::Empty;
        self.claims.insert(from, claim);
        if note.history.is_some() && (note.peer_epoch, note.zxid) == (0, Zxid::ZERO) {
            self.founders.insert(from);
        } else {
            self.founders.remove(&from);
        }
    }

    /// Called when the connection to a voter is lost. Its claim is dropped, because it may come back with
    /// different data.
    pub(crate) fn peer_lost(&mut self, peer: ServerId) {
        self.claims.remove(&peer);
    }

    /// Forgets all claims when this member's role (such as follower) ends, because the voters' data may have
    /// changed during that role.
    pub(crate) fn restart(&mut self) {
        self.claims.clear();
        self.outcome = SurveyOutcome::Waiting;
    }

    /// Applies the rules to the collected claims. Returns a warning if the operator should know about the
    /// outcome. `is_wait_waived` makes rules 2 and 3 apply without the voters that are absent or abstain.
    pub(crate) fn decide(
        &mut self,
        me: ServerId,
        quorums: &Quorums,
        is_wait_waived: bool,
        now: Instant,
    ) -> Option<LastCopyWarning> {
        // `wait_ends` is true in only one call, so the warning about missing voters is logged only once.
        let wait_ends = self.wait_until.take_if(|until| now >= *until).is_some();
        // A reconfiguration may have removed a voter.
        self.claims.retain(|voter, _| quorums.is_voter(*voter));
        let silent = self.silent_voters(me, quorums);
        let before = self.outcome;
        self.outcome = self.next_outcome(me, quorums, silent.is_empty(), is_wait_waived);
        match self.outcome {
            // A non-voter has no influence on the election, so there is nothing to warn about.
            _ if !quorums.is_voter(me) => None,
            SurveyOutcome::Waiting if wait_ends && self.knows_of_data && !silent.is_empty() => {
                Some(LastCopyWarning::WaitsForVoters(silent))
            }
            // The remaining warnings are logged only when the outcome changes.
            stance if stance == before => None,
            SurveyOutcome::Founding if !silent.is_empty() => Some(LastCopyWarning::NewEnsemble(silent)),
            SurveyOutcome::Supporting(vote) if vote.zxid > Zxid::ZERO => {
                Some(LastCopyWarning::BestCopy(vote))
            }
            _ => None,
        }
    }

    /// Returns the outcome for the current claims. `heard_all` is true if every other voter has answered.
    fn next_outcome(
        &self,
        me: ServerId,
        quorums: &Quorums,
        heard_all: bool,
        is_wait_waived: bool,
    ) -> SurveyOutcome {
        // Other members may already have counted this vote, so the member keeps it for as long as the
        // candidate is reachable and does not abstain.
        if let SurveyOutcome::Supporting(vote) = self.outcome
            && matches!(self.claims.get(&vote.leader), Some(ElectionClaim::For(_)))
        {
            return self.outcome;
        }
        let holders: BTreeSet<ServerId> = self
            .claims
            .iter()
            .filter(|(_, claim)| **claim != ElectionClaim::Empty)
            .map(|(id, _)| *id)
            .collect();
        if holders.is_empty() {
            // Rules 1 and 2. If every voter has answered, it is certain that no voter has data. The end of
            // the wait gives no such certainty, so it is accepted only if no voter has ever been seen with
            // data.
            let may_end = is_wait_waived || (self.times_out && !self.knows_of_data);
            // A voter that has answered was empty, even if it has disconnected since.
            let was_new = self.outcome == SurveyOutcome::Founding || mutant::on("empty-members-elect");
            let is_new = heard_all
                || (may_end && self.wait_until.is_none())
                || (was_new && (!self.knows_of_data || is_wait_waived));
            Rule::EmptyMemberWaits.mark_if(!is_new);
            return if is_new { SurveyOutcome::Founding } else { SurveyOutcome::Waiting };
        }
        // Rule 3. If the voters with data form a quorum, they can elect a leader by themselves, and a vote
        // from this member would only add risk.
        let voting =
            holders.iter().copied().filter(|voter| self.claims[voter] != ElectionClaim::Withheld).collect();
        let is_needed =
            quorums.is_voter(me) && !quorums.contains_quorum(&voting) && !mutant::on("last-copy-unelected");
        let is_uncertain = self
            .claims
            .iter()
            .any(|(voter, claim)| *claim == ElectionClaim::Withheld || self.founders.contains(voter));
        let is_informed = (heard_all && !is_uncertain) || is_wait_waived;
        let votes = self.claims.values().filter_map(|claim| match claim {
            ElectionClaim::For(vote) => Some(*vote),
            _ => None,
        });
        // The best vote is chosen as in the election: by epoch, then by zxid, then by server id. The
        // candidate itself must also claim to have data, because a vote for it may date from before it lost
        // its disk.
        match votes.max_by_key(|vote| (vote.peer_epoch, vote.zxid, vote.leader)) {
            Some(best) if is_informed && is_needed && voting.contains(&best.leader) => {
                SurveyOutcome::Supporting(best)
            }
            // Rule 4.
            _ => SurveyOutcome::Waiting,
        }
    }
}

//! Passes the notifications of other members through the rules of `last_copy`, and then to the election.

use super::{Member, MemberPhase};
use crate::lineage::{Conflict, ConflictKind, Relation};
use crate::member::context::MemberContext;
use crate::member::io::MemberOutput;
use crate::member::last_copy::{HistoryState, LastCopyWarning, LeaderRefusal};
use crate::member::role_end::RoleEnd;
use crate::peer_proto::{Notification, PeerState};
use crate::types::{Now, Rule, ServerId, Zxid, mutant};

/// Why a voter's notification does not count in this member's election.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Ignored {
    /// The history of the sender or of its candidate conflicts with this member's.
    Rival,
    /// The candidate lacks changes to znodes that this member or another voter has.
    LacksChanges,
    /// This member has just left that leader.
    AbandonedLeader,
    Unreachable,
    /// A ZooKeeper leader does not count a member that asks for a snapshot, so this member's vote could elect it but
    /// never establish it.
    CannotEstablish,
}

/// Restores at startup what the member knew about conflicts with its history.
pub(super) fn resume_conflict(recorded: Option<Conflict>, cx: &mut MemberContext) {
    let Some(conflict) = recorded else { return };
    if conflict.kind == ConflictKind::Voter && has_side_of(&conflict, cx) {
        return cx.history.set_conflict(Some(conflict));
    }
    // A refusal no longer applies if another program has changed the history since.
    let is_refusal = conflict.kind == ConflictKind::RefusedLeader && !mutant::on("refusal-forgotten");
    if !is_refusal || conflict.local.rank() != cx.summary().rank() {
        return cx.record_conflict(None);
    }
    let refusal = LeaderRefusal {
        leader: conflict.server,
        epoch: conflict.other.epoch,
        committed: conflict.local.committed,
    };
    cx.outbox.push(MemberOutput::Warning(LastCopyWarning::Refused(refusal)));
    cx.history.resume_refusal(conflict);
    // The refusal is recorded before the copy is made, which a crash may have interrupted.
    cx.copy_history_after_refusal();
}

/// Returns whether the local history still continues the one that was part of `conflict`.
fn has_side_of(conflict: &Conflict, cx: &MemberContext) -> bool {
    cx.summary().has_commits_of(&conflict.local) != Some(false)
        && !cx.history.log().contradicts(&conflict.local)
}

impl Member {
    /// Called when the member has adopted a leader's history, which ends any doubt and any conflict with it.
    pub(super) fn trust_history(&mut self, now: Now) {
        let cx = &mut self.cx;
        let was_in_doubt = cx.history.state().doubt().is_some();
        // The other voters keep their view of this member until they see its new history.
        if was_in_doubt || cx.history.voters().has_branched() || cx.history.voters().conflict().is_some() {
            cx.announce_history();
        }
        let was_wait_waived = cx.history.lineage().is_wait_waived();
        if let Some(warning) = cx.history.trust() {
            cx.outbox.push(MemberOutput::Warning(warning));
        }
        if was_wait_waived {
            cx.save_lineage();
        }
        cx.review_voters(now.mono);
        if cx.history.replace_epoch_wait(None).is_some() && cx.history.voters().conflict().is_none() {
            cx.record_conflict(None);
        }
        let Some(conflict) = cx.history.voters().conflict() else { return };
        let other = conflict.server;
        // A rival that is down may return with the same files.
        let may_return = !cx.history.voters().has_report(other)
            && cx.membership.quorums().is_voter(other)
            && has_side_of(conflict, cx);
        if conflict.kind == ConflictKind::RefusedLeader
            || !(cx.history.voters().is_rival(other) || may_return)
        {
            cx.record_conflict(None);
        }
    }

    pub(super) fn handle_notification(&mut self, from: ServerId, note: &Notification, now: Now) {
        self.record_site_contact(from);
        match &mut self.phase {
            MemberPhase::Leading(leading) if note.state == PeerState::Looking => {
                leading.voter_is_looking(from, &self.cx, now)
            }
            MemberPhase::Learning(learning) => {
                if let Err(cause) = learning.check_notification(from, note) {
                    self.end_role(cause, now);
                }
            }
            _ => {}
        }
        self.cx.history.record_epoch(note);
        let is_voter = self.cx.membership.quorums().is_voter(from);
        let was_elected = self.is_elected_rival(note.leader);
        let is_first = is_voter && self.record_vote(from, note, now);
        if is_voter && self.needs_higher_epoch(from, note) {
            self.end_role(RoleEnd::VoterAhead(from), now);
        }
        if self.has_withdrawn() {
            return;
        }
        // The election also receives notifications while this member has a role, so that it can point LOOKING
        // members to the current leader.
        let verdict = if is_voter { self.judge(from, note, now) } else { Ok(()) };
        Rule::VoteForRivalIgnored.mark_if(verdict == Err(Ignored::Rival));
        Rule::VoteForUnreachableIgnored.mark_if(verdict == Err(Ignored::Unreachable));
        let is_ignored = verdict.is_err();
        let is_vote = is_voter && !is_ignored && note.state == PeerState::Looking && !note.abstains();
        if is_vote && note.history.is_none() {
            // The sender answers no probes. If its vote completes the pre-vote, the role ends before the election
            // sees the vote, so that the vote counts in the next round.
            self.cx.pre_vote.record_vote(from, now.mono);
            self.watch_peers(now);
        }
        if note.abstains() || matches!(verdict, Err(Ignored::Rival | Ignored::LacksChanges)) {
            self.cx.election.retract_vote(from, now.mono);
        }
        if !is_ignored {
            self.cx.election.handle(from, note, now.mono);
            if note.state == PeerState::Leading && note.leader == from && self.may_join_alone(from, now) {
                Rule::LeaderJoinedAlone.mark();
                self.cx.election.join(note);
            }
        } else if note.state == PeerState::Looking {
            self.cx.election.announce_role(from);
        }
        // A member that abstains may be waiting to see this member's history. It is answered only once per
        // connection, because two such members would otherwise answer each other forever.
        if is_first && note.history.is_some() && (is_ignored || note.abstains()) {
            self.cx.election.repeat_vote(from);
        }
        // The earlier reports of this leader were ignored. Ask for them again now, because the next regular
        // repetition of the vote can be a minute away.
        if !was_elected
            && self.is_elected_rival(note.leader)
            && matches!(self.phase, MemberPhase::Electing(_))
        {
            let me = self.cx.config.me;
            for voter in self.cx.membership.quorums().voters().into_iter().filter(|voter| *voter != me) {
                self.cx.election.repeat_vote(voter);
            }
        }
    }

    /// Returns whether this leader has to step down, because the sender may not accept its epoch. The next leader
    /// chooses one above the sender's.
    ///
    /// A leader never steps down for a voter with other changes to znodes. Lost disks and a deliberate rollback
    /// leave the same files, so only an operator can decide whether those changes are wanted.
    fn needs_higher_epoch(&self, from: ServerId, note: &Notification) -> bool {
        let cx = &self.cx;
        let (MemberPhase::Leading(leading), PeerState::Looking, Some(theirs)) =
            (&self.phase, note.state, &note.history)
        else {
            return false;
        };
        leading.is_superseded_by(theirs.epoch)
            && cx.second_site.must_keep_commits(&cx.promises, theirs.epoch)
            && cx.history.voters().has_nothing_to_lose(from)
            && !mutant::on("late-voter-left-out")
    }

    fn is_elected_rival(&self, leader: ServerId) -> bool {
        self.cx.history.voters().is_rival(leader)
            && self.cx.history.voters().is_elected(leader, &self.cx.membership.quorums())
    }

    /// Lets the rules see a voter's notification before the election does, so that this member can withdraw
    /// its vote before that vote helps to elect the wrong candidate. Returns whether the notification is the
    /// first since the voter connected.
    fn record_vote(&mut self, from: ServerId, note: &Notification, now: Now) -> bool {
        let cx = &mut self.cx;
        let is_new = !cx.history.voters().has_report(from);
        let is_first = cx.history.record_vote(from, note, &cx.promises);
        cx.review_voters(now.mono);
        self.update_conflict(from, note, is_new);
        self.share_ensemble_id(from, note);
        self.reconsider_vote(now);
        // This member may have adopted a vote for the sender before it knew better. Only a new round takes
        // that vote out of circulation.
        if (matches!(self.cx.history.voters().relation(from), Relation::Conflicts | Relation::Prevails)
            || note.abstains())
            && self.cx.election.forget_votes_for(from)
            && let MemberPhase::Electing(electing) = &mut self.phase
        {
            electing.restart_round(&mut self.cx, now);
        }
        is_first
    }

    fn judge(&self, from: ServerId, note: &Notification, now: Now) -> Result<(), Ignored> {
        let cx = &self.cx;
        let candidate = note.leader;
        let ignore_if = |applies: bool, reason| if applies { Err(reason) } else { Ok(()) };
        let is_for_rival = cx.history.voters().is_rival(from) || cx.history.voters().is_rival(candidate);
        if note.state != PeerState::Looking {
            // A rival that a quorum has elected is contacted, so that this member can refuse it or yield.
            ignore_if(
                is_for_rival && !cx.history.voters().is_elected(candidate, &cx.membership.quorums()),
                Ignored::Rival,
            )?;
            let is_old = note.peer_epoch <= i64::from(*cx.promises.current_epoch.get());
            return ignore_if(
                is_old && cx.pre_vote.has_abandoned(candidate, now.mono),
                Ignored::AbandonedLeader,
            );
        }
        if !mutant::on("rival-votes-counted") {
            ignore_if(is_for_rival, Ignored::Rival)?;
            ignore_if(!note.abstains() && self.lacks_changes(note), Ignored::LacksChanges)?;
        }
        let is_unreachable = candidate != from
            && cx.history.voters().is_native(candidate)
            && cx.pre_vote.is_unreachable(candidate, now.mono);
        ignore_if(is_unreachable, Ignored::Unreachable)?;
        let has_wrong_tree = matches!(cx.history.state(), HistoryState::Diverged);
        ignore_if(
            has_wrong_tree && cx.history.voters().connected_non_native().contains(&candidate),
            Ignored::CannotEstablish,
        )
    }

    fn lacks_changes(&self, vote: &Notification) -> bool {
        let cx = &self.cx;
        let protected = cx.history.committed().upto().min(cx.history.lineage().last_change());
        // This needs no lineage, so it also applies to a candidate that runs ZooKeeper.
        let is_too_short = u32::try_from(vote.peer_epoch).is_ok_and(|epoch| {
            epoch > *cx.promises.current_epoch.get() && cx.second_site.must_keep_commits(&cx.promises, epoch)
        }) && (Zxid::ZERO..protected).contains(&vote.zxid);
        match cx.history.voters().relation(vote.leader) {
            Relation::GivesWay => false,
            Relation::Prevails => true,
            _ => is_too_short || cx.history.voters().gives_way(),
        }
    }

    /// Gives an ensemble its id without an election. A rolling upgrade ends with the last voter joining a leader
    /// that could not assign one yet.
    fn share_ensemble_id(&mut self, from: ServerId, note: &Notification) {
        let is_own_leader = self
            .synchronized_with()
            .is_some_and(|(leader, epoch)| (leader, epoch.into()) == (from, note.peer_epoch));
        let cx = &mut self.cx;
        if matches!(self.phase, MemberPhase::Leading(_)) && cx.assign_ensemble_id() {
            cx.announce_history();
        } else if is_own_leader
            && !cx.history.voters().is_rival(from)
            && cx.history.lineage().ensemble_id().is_none()
            && let Some(id) = note.history.as_ref().and_then(|history| history.lineage.ensemble_id())
        {
            cx.history.set_ensemble_id(id);
            cx.save_lineage();
        }
    }

    /// Keeps the record for `oxkeeper resolve` up to date. It describes one rival, unless it holds a refusal.
    /// `is_new` means that the sender has not been heard since this member started.
    fn update_conflict(&mut self, from: ServerId, note: &Notification, is_new: bool) {
        let cx = &mut self.cx;
        let recorded = cx.history.voters().conflict();
        if recorded.is_some_and(|known| known.kind == ConflictKind::RefusedLeader || known.server != from) {
            return;
        }
        let rival = note.history.as_deref().filter(|_| cx.history.voters().is_rival(from));
        let is_recorded = rival.map(|theirs| theirs.epoch) == recorded.map(|known| known.other.epoch);
        if rival.is_some() && (is_new || !is_recorded) {
            cx.outbox.push(MemberOutput::Warning(LastCopyWarning::Rival(from)));
        }
        if is_recorded {
            return;
        }
        let conflict = rival.map(|other| Conflict {
            kind: ConflictKind::Voter,
            server: from,
            local: cx.summary(),
            other: other.clone(),
        });
        cx.record_conflict(conflict);
    }

    pub(super) fn handle_peer_lost(&mut self, peer: ServerId, now: Now) {
        self.update_sites(now, |sites| sites.lost(peer));
        self.cx.history.peer_lost(peer);
        // As with a notification, the vote is reconsidered first. Losing a peer can make the election finish,
        // because the election stops waiting for that peer's vote.
        self.reconsider_vote(now);
        self.cx.election.lost(peer, now.mono);
    }

    fn reconsider_vote(&mut self, now: Now) {
        if let MemberPhase::Electing(electing) = &mut self.phase {
            electing.reconsider_vote(&mut self.cx, now);
        }
    }
}

//! Tracks the active and the proposed configuration of the ensemble, and works out how a reconfiguration
//! affects this member.
//!
//! This corresponds to ZooKeeper's `QuorumPeer.setLastSeenQuorumVerifier`, `QuorumPeer.processReconfig` and
//! `Leader.getDesignatedLeader`.
//!
//! # Invariants
//!
//! * The version of the active configuration never decreases.
//! * A proposed configuration counts towards quorums from the moment it is received until it is activated or
//!   a leader proposes a different one.
//! * Without `reconfigEnabled`, neither configuration ever changes.
//! * If a reconfiguration designates a new leader, that member is a voter in the new configuration and has
//!   acknowledged the reconfiguration.

use super::quorum::{Quorum, Quorums};
use super::types::Vote;
use crate::config::quorum::{Ensemble, MemberKind};
use crate::peer_proto::PeerState;
use crate::types::{ServerId, Zxid};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The active and the most recently proposed configuration, as known to one member.
#[derive(Clone, Debug)]
pub struct Membership {
    me: ServerId,
    reconfig: bool,
    /// Whether this member is an observer. `peerType` matters only until a new configuration is activated. A
    /// member that is missing from that configuration becomes a follower without a vote, as in ZooKeeper.
    observer: bool,
    active: Arc<Quorum>,
    last_seen: Arc<Quorum>,
}

/// What a member has to do after a configuration was activated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ActivationEffect {
    /// The active configuration has changed, so the member has to write it to disk and update its
    /// connections.
    pub changed: bool,
    /// The member's role or its leader has changed, so a learner has to disconnect from its leader.
    pub leave: bool,
    /// The role that the member takes next, without an election.
    pub next: Option<(PeerState, Vote)>,
}

impl Membership {
    /// Creates the membership of `me` from its configuration files. `last_seen` is a configuration that had
    /// been proposed, but not activated, when the member stopped. `observer` is whether `peerType` is
    /// `observer`.
    pub(crate) fn new(
        me: ServerId,
        active: &Ensemble,
        last_seen: Option<&Ensemble>,
        reconfig: bool,
        observer: bool,
    ) -> Membership {
        let active = Arc::new(Quorum::new(active));
        let last_seen = last_seen.filter(|_| reconfig).map(|e| Arc::new(Quorum::new(e)));
        let last_seen = last_seen.unwrap_or_else(|| active.clone());
        let observer = active.is_observer(me) || (observer && !active.is_voter(me));
        Membership { me, reconfig, observer, active, last_seen }
    }

    /// The configurations that currently apply. A decision needs a quorum in each of them.
    pub(crate) fn quorums(&self) -> Quorums {
        Quorums::new(self.active.clone(), Some(self.last_seen.clone()))
    }

    /// The committed configuration.
    pub fn active(&self) -> &Arc<Quorum> {
        &self.active
    }

    /// The last proposed configuration, which may be the active one.
    pub(crate) fn last_seen(&self) -> &Arc<Quorum> {
        &self.last_seen
    }

    /// Whether this member is an observer.
    pub(crate) fn is_observer(&self) -> bool {
        self.observer
    }

    /// Whether a reconfiguration has been proposed but not yet activated.
    #[cfg(test)]
    pub(crate) fn is_pending(&self) -> bool {
        self.last_seen.version() != self.active.version()
    }

    /// Records a configuration that the leader has proposed, in a transaction or with NEWLEADER. Returns
    /// `true` if it differs from the previous proposal, in which case the caller has to save it in the
    /// `.dynamic.next` file.
    ///
    /// The recorded proposal is replaced even if it has a higher version than `ensemble`, because in that
    /// case the current leader does not know of the recorded proposal.
    pub(crate) fn record_proposed(&mut self, ensemble: &Ensemble) -> bool {
        let quorum = Quorum::new(ensemble);
        if !self.reconfig || quorum.version() == self.last_seen.version() {
            return false;
        }
        self.last_seen = Arc::new(quorum);
        true
    }

    /// Activates a committed configuration.
    ///
    /// * `led_by` is the current leader, which may be this member.
    /// * `designated` is the member that the current leader has chosen to lead the new configuration. It is
    ///   `None` if the configuration arrived without such a choice: in NEWLEADER (activated by UPTODATE) or
    ///   in an election notification.
    /// * `zxid` is the zxid of the reconfiguration.
    pub(crate) fn activate(
        &mut self,
        ensemble: &Ensemble,
        led_by: Option<ServerId>,
        designated: Option<ServerId>,
        zxid: Zxid,
    ) -> ActivationEffect {
        let quorum = Arc::new(Quorum::new(ensemble));
        if !self.reconfig || quorum.version() <= self.active.version() {
            return ActivationEffect::default();
        }
        let before = std::mem::replace(&mut self.active, quorum.clone());
        if quorum.version() > self.last_seen.version() {
            self.last_seen = quorum.clone();
        }
        let observer = quorum.is_observer(self.me);
        let part_changes = self.observer != observer;
        self.observer = observer;
        if same_members(&before, &quorum) && !part_changes {
            return ActivationEffect { changed: true, ..ActivationEffect::default() };
        }
        // If no successor was named, this member stays with a leader that is still a voter at the same addresses, or
        // that was elected with the vote that this configuration gives it. It does so even if its own role changes:
        // a leader that needs this member for its quorum could not be found again by an election.
        let is_new_voter = |leader| quorum.is_voter(leader) && !before.is_voter(leader);
        let remaining =
            led_by.filter(|leader| is_new_voter(*leader) || same_quorum_addresses(&before, &quorum, *leader));
        let designated = match (designated, remaining) {
            (None, None) => return ActivationEffect { changed: true, leave: true, next: None },
            (None, Some(leader)) if leader == self.me => {
                return ActivationEffect { changed: true, ..ActivationEffect::default() };
            }
            (Some(leader), _) | (None, Some(leader)) => leader,
        };
        let leader_changes = led_by != Some(designated);
        let leave = part_changes || leader_changes;
        // The members switch to the designated leader without an election, so this vote has no real epoch or
        // round.
        let vote = Vote { leader: designated, zxid, peer_epoch: -1, election_epoch: -1 };
        let next = leave.then(|| (self.state_under(designated), vote));
        ActivationEffect { changed: true, leave, next }
    }

    /// The state that this member has while `leader` leads.
    fn state_under(&self, leader: ServerId) -> PeerState {
        match self.observer {
            _ if leader == self.me => PeerState::Leading,
            true => PeerState::Observing,
            false => PeerState::Following,
        }
    }
}

/// Whether two configurations have the same members, groups and weights. Their versions may differ.
fn same_members(a: &Quorum, b: &Quorum) -> bool {
    let a = a.ensemble();
    let b = b.ensemble();
    a.members == b.members && a.groups == b.groups && a.weights == b.weights
}

/// Whether `id` is a voter in both configurations, with the same quorum addresses.
fn same_quorum_addresses(before: &Quorum, after: &Quorum, id: ServerId) -> bool {
    let endpoints = addresses(before, id);
    !endpoints.is_empty() && endpoints == addresses(after, id)
}

/// The sorted quorum addresses of `id`, or an empty list if it is not a voter.
fn addresses(quorum: &Quorum, id: ServerId) -> Vec<(&str, u16)> {
    let member = u64::try_from(id.0).ok().and_then(|n| quorum.ensemble().members.get(&n));
    let voter = member.filter(|m| m.role == MemberKind::Participant);
    let listed = voter.into_iter().flat_map(|m| &m.addresses);
    let mut all: Vec<(&str, u16)> = listed.map(|a| (a.host.as_str(), a.quorum_port)).collect();
    all.sort_unstable();
    all
}

/// Chooses the member that leads once the pending reconfiguration in `quorums` is committed.
///
/// The current leader, `me`, stays if it is a voter in the new configuration at the same addresses. Otherwise
/// the choice is a voter of the new configuration that has acknowledged the reconfiguration and as many of
/// the later proposals as possible. Returns `None` if no such voter has acknowledged the reconfiguration.
///
/// `acked` are the members that have acknowledged the reconfiguration. `later` yields the same set for each
/// later proposal, in zxid order.
pub(crate) fn designated_leader<'a>(
    me: ServerId,
    quorums: &Quorums,
    acked: &BTreeSet<ServerId>,
    later: impl Iterator<Item = &'a BTreeSet<ServerId>>,
) -> Option<ServerId> {
    let new = quorums.newest();
    if same_quorum_addresses(quorums.active(), new, me) {
        return Some(me);
    }
    let mut candidates: BTreeSet<ServerId> = acked.iter().copied().filter(|&id| new.is_voter(id)).collect();
    candidates.remove(&me);
    let mut best = *candidates.first()?;
    // Narrow the candidates down, one proposal at a time. The more of these proposals the next leader has,
    // the fewer are lost in the change of leader.
    for acks in later {
        candidates.retain(|id| acks.contains(id) && quorums.active().is_voter(*id));
        match candidates.first() {
            None => return Some(best),
            Some(&first) => best = first,
        }
        if candidates.len() == 1 {
            return Some(best);
        }
    }
    Some(best)
}

#[cfg(test)]
mod tests;

//! Decides whether a set of members is a quorum, by simple majority or by weighted groups.
//!
//! # Invariants
//!
//! * Only voters count. Observers and servers outside the configuration are ignored.
//! * Any two sets that [`Quorum::contains_quorum`] accepts have a member in common. All of ZAB's safety
//!   arguments rely on this.
//! * While a reconfiguration is pending, [`Quorums::contains_quorum`] requires a quorum in both
//!   configurations.

use crate::config::quorum::{Ensemble, MemberKind};
use crate::types::ServerId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A configuration together with its quorum rule (ZooKeeper's `QuorumMaj` or `QuorumHierarchical`).
#[derive(Clone, PartialEq, Debug)]
pub struct Quorum {
    ensemble: Ensemble,
    text: Arc<str>,
    voters: BTreeSet<ServerId>,
    rule: QuorumRule,
}

#[derive(Clone, PartialEq, Debug)]
enum QuorumRule {
    /// A quorum is more than half of the voters.
    Majority,
    /// A quorum has more than half of the weight in more than half of the groups.
    Groups {
        /// The group and the weight of each member that belongs to a group.
        members: BTreeMap<ServerId, (u64, u64)>,
        /// The total weight of each group. Groups with a total of zero are left out.
        groups: BTreeMap<u64, u64>,
    },
}

/// Converts a server number from the configuration into the id that is used on the wire.
pub fn server_id(number: u64) -> ServerId {
    // Larger numbers are rejected when the configuration is parsed.
    ServerId(i64::try_from(number).unwrap_or(i64::MAX))
}

impl Quorum {
    /// Derives the quorum rule from a configuration.
    pub fn new(ensemble: &Ensemble) -> Quorum {
        Quorum {
            text: ensemble.to_string().into(),
            voters: ensemble.participants().map(server_id).collect(),
            rule: QuorumRule::of(ensemble),
            ensemble: ensemble.clone(),
        }
    }

    /// Whether `acks` contains a quorum. This is never true for an empty configuration.
    pub fn contains_quorum(&self, acks: &BTreeSet<ServerId>) -> bool {
        let mine = acks.iter().filter(|id| self.voters.contains(id));
        match &self.rule {
            QuorumRule::Majority => mine.count() > self.voters.len() / 2,
            QuorumRule::Groups { members, groups } => {
                let mut reached: BTreeMap<u64, u64> = BTreeMap::new();
                for (group, weight) in mine.filter_map(|id| members.get(id)) {
                    let sum = reached.entry(*group).or_default();
                    *sum = sum.saturating_add(*weight);
                }
                // A group with a total weight of zero is not in `groups`, so it never counts as won, and does
                // not increase the number of groups that a quorum needs.
                let won = |(group, sum): (&u64, &u64)| groups.get(group).is_some_and(|all| *sum > all / 2);
                reached.iter().filter(|&(group, sum)| won((group, sum))).count() > groups.len() / 2
            }
        }
    }

    /// Whether `id` is a voter in this configuration.
    pub fn is_voter(&self, id: ServerId) -> bool {
        self.voters.contains(&id)
    }

    /// Whether `id` is listed as an observer in this configuration.
    pub(crate) fn is_observer(&self, id: ServerId) -> bool {
        let number = u64::try_from(id.0).ok();
        number.and_then(|n| self.ensemble.members.get(&n)).is_some_and(|m| m.role == MemberKind::Observer)
    }

    /// The weight of a member. A member with weight 0 is not eligible as leader. Without groups, every weight
    /// is 1.
    pub(crate) fn weight(&self, id: ServerId) -> u64 {
        match &self.rule {
            QuorumRule::Majority => 1,
            QuorumRule::Groups { members, .. } => members.get(&id).map_or(0, |&(_, weight)| weight),
        }
    }

    /// The version of the configuration: the zxid of the transaction that created it, or 0 for a static
    /// configuration.
    pub(crate) fn version(&self) -> i64 {
        i64::try_from(self.ensemble.version).unwrap_or(i64::MAX)
    }

    /// The ids of all voters.
    pub(crate) fn voters(&self) -> &BTreeSet<ServerId> {
        &self.voters
    }

    /// The configuration from which this rule was derived.
    pub(crate) fn ensemble(&self) -> &Ensemble {
        &self.ensemble
    }

    /// The configuration in the text form that members send to each other.
    pub fn text(&self) -> &Arc<str> {
        &self.text
    }
}

impl QuorumRule {
    fn of(ensemble: &Ensemble) -> QuorumRule {
        if !ensemble.is_hierarchical() {
            return QuorumRule::Majority;
        }
        // Without an explicit weight, a voter has weight 1 and an observer has weight 0.
        let weight = |id: &u64| {
            let votes = ensemble.members.get(id).is_some_and(|m| m.role == MemberKind::Participant);
            ensemble.weights.get(id).copied().unwrap_or(u64::from(votes))
        };
        let mut members = BTreeMap::new();
        let mut groups: BTreeMap<u64, u64> = BTreeMap::new();
        for (&group, servers) in &ensemble.groups {
            for id in servers {
                members.insert(server_id(*id), (group, weight(id)));
                let sum = groups.entry(group).or_default();
                *sum = sum.saturating_add(weight(id));
            }
        }
        groups.retain(|_, sum| *sum > 0);
        QuorumRule::Groups { members, groups }
    }
}

/// The configurations in which a decision needs a quorum: the active one and, during a reconfiguration, the
/// proposed one.
///
/// This corresponds to ZooKeeper's `SyncedLearnerTracker` with one or two verifiers.
#[derive(Clone, PartialEq, Debug)]
pub struct Quorums {
    active: Arc<Quorum>,
    next: Option<Arc<Quorum>>,
}

impl From<Arc<Quorum>> for Quorums {
    fn from(active: Arc<Quorum>) -> Quorums {
        Quorums { active, next: None }
    }
}

impl Quorums {
    /// Combines the active configuration with the most recently proposed one, which is ignored unless its
    /// version is higher.
    pub fn new(active: Arc<Quorum>, last_seen: Option<Arc<Quorum>>) -> Quorums {
        let next = last_seen.filter(|q| q.version() > active.version());
        Quorums { active, next }
    }

    /// Whether `acks` contains a quorum of the active configuration and, if there is one, of the proposed
    /// configuration.
    pub(crate) fn contains_quorum(&self, acks: &BTreeSet<ServerId>) -> bool {
        self.all().all(|q| q.contains_quorum(acks))
    }

    /// Given one value per member, returns the highest value that all members of some quorum have reached.
    /// Returns `None` if the members in `marks` do not form a quorum.
    pub(crate) fn highest_reached<T: Ord>(&self, mut marks: Vec<(T, ServerId)>) -> Option<T> {
        // Add members from the highest value downwards. The member that completes a quorum has the lowest
        // value in it.
        marks.sort_unstable_by(|a, b| b.cmp(a));
        let mut have = BTreeSet::new();
        marks.into_iter().find_map(|(mark, server)| {
            have.insert(server);
            self.contains_quorum(&have).then_some(mark)
        })
    }

    /// Whether `id` is a voter in the active or the proposed configuration.
    pub(crate) fn is_voter(&self, id: ServerId) -> bool {
        self.all().any(|q| q.is_voter(id))
    }

    /// The voters of the active and the proposed configuration.
    pub(crate) fn voters(&self) -> BTreeSet<ServerId> {
        self.all().flat_map(|q| q.voters().iter().copied()).collect()
    }

    /// The committed configuration.
    pub(crate) fn active(&self) -> &Arc<Quorum> {
        &self.active
    }

    /// The proposed configuration, if a reconfiguration is pending.
    pub(crate) fn next(&self) -> Option<&Arc<Quorum>> {
        self.next.as_ref()
    }

    /// The configuration with the highest version.
    pub(crate) fn newest(&self) -> &Arc<Quorum> {
        self.next.as_ref().unwrap_or(&self.active)
    }

    /// Whether `id` is a voter only in the proposed configuration.
    pub(crate) fn is_joining(&self, id: ServerId) -> bool {
        self.is_voter(id) && !self.active().is_voter(id)
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Quorum>> {
        std::iter::once(&self.active).chain(&self.next)
    }
}

#[cfg(test)]
mod tests;

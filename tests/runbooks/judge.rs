//! Decides whether Oxkeeper did worse than ZooKeeper at one step of a sequence.

use crate::action::Id;
use crate::batch::Batches;
use crate::outcome::{Condition, MemberState, Observation, Service};
use crate::site::Product;

#[derive(Debug, thiserror::Error)]
pub enum Problem {
    #[error("step {0}: the members serve different data")]
    Disagreement(usize),
    #[error("step {0}: less data is served than by ZooKeeper")]
    LessData(usize),
    #[error("step {0}: a member refuses without a reason, and ZooKeeper serves all the data")]
    Refusal(usize),
    #[error("the members {0:?} refuse without naming the command that helps")]
    NoAdvice(Vec<Id>),
    #[error("the way out of the refusal failed: {0}")]
    WayOut(String),
    #[error("the sequence did not complete: {0}")]
    Incomplete(#[from] Box<dyn std::error::Error>),
}

impl Problem {
    pub fn step(&self) -> Option<usize> {
        match self {
            Self::Disagreement(step) | Self::LessData(step) | Self::Refusal(step) => Some(*step),
            Self::NoAdvice(_) | Self::WayOut(_) | Self::Incomplete(_) => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Reason {
    BothBranchesChangedZnodes,
    VoterAbsent,
    RecordsMissing,
}

/// Returns the reason that a member may have to refuse. It follows from the actions and from the znodes in
/// the files, never from a server's message.
pub fn reason(observation: &Observation) -> Option<Reason> {
    let members = || observation.members.values();
    let refusing = || members().filter(|member| member.served().is_none());
    let quorum = observation.voters / 2 + 1;
    let diverge = |a: &Batches, b: &Batches| !a.is_subset(b) && !b.is_subset(a);
    let has_rival = |member: &MemberState| members().any(|other| diverge(&member.on_disk, &other.on_disk));
    let is_intact = |member: &&MemberState| member.condition == Condition::Intact;
    // A quorum that serves, or could, leaves no reason to wait: only a rival of its history may stay out.
    if members().any(|member| member.served().is_some()) {
        return (refusing().count() > 0 && refusing().all(has_rival))
            .then_some(Reason::BothBranchesChangedZnodes);
    }
    let intact_copies = |member: &MemberState| {
        members().filter(is_intact).filter(|other| !diverge(&member.on_disk, &other.on_disk)).count()
    };
    if members().filter(is_intact).any(|member| intact_copies(member) >= quorum) {
        None
    } else if members().any(has_rival) {
        Some(Reason::BothBranchesChangedZnodes)
    } else if members().any(|member| member.condition == Condition::RecordsMissing) {
        Some(Reason::RecordsMissing)
    } else {
        let is_waiting = members().all(|member| member.service == Service::Waits);
        (is_waiting && members().count() < observation.voters).then_some(Reason::VoterAbsent)
    }
}

/// Whether no control could do better.
pub fn is_perfect(observation: &Observation) -> bool {
    observation.serving(&observation.acknowledged) == observation.members.len()
}

pub fn check_agreement(tested: &Observation) -> Result<(), Problem> {
    let ours = tested.members.values().filter(|member| member.product == Product::Oxkeeper);
    let trees: Vec<_> = ours.filter_map(MemberState::served).collect();
    if trees.windows(2).all(|pair| pair[0] == pair[1]) {
        Ok(())
    } else {
        Err(Problem::Disagreement(tested.step))
    }
}

pub fn compare(tested: &Observation, control: &Observation) -> Result<(), Problem> {
    assert_eq!(tested.step, control.step);
    // A batch that was not written during a refusal cannot be served later. That refusal had its own verdict.
    let wanted = &control.all_data & &tested.acknowledged;
    let required = control.serving(&control.all_data);
    let complete = tested.serving(&wanted);
    if complete >= required || reason(tested).is_some() {
        Ok(())
    } else if complete + tested.refusing().len() < tested.members.len() {
        Err(Problem::LessData(tested.step))
    } else {
        Err(Problem::Refusal(tested.step))
    }
}

#[cfg(test)]
mod tests {
    use super::Condition::*;
    use super::*;

    fn waits(condition: Condition, on_disk: &[usize]) -> MemberState {
        let on_disk = on_disk.iter().copied().collect();
        MemberState {
            product: Product::Oxkeeper,
            service: Service::Waits,
            condition,
            on_disk,
            log: String::new(),
        }
    }

    fn serves(batches: &[usize]) -> MemberState {
        MemberState { service: Service::Follows(batches.iter().copied().collect()), ..waits(Intact, batches) }
    }

    fn observed(members: &[MemberState]) -> Observation {
        let members = (1..).zip(members.iter().cloned()).collect();
        Observation { step: 0, voters: 3, members, acknowledged: [1, 2].into(), all_data: [1, 2].into() }
    }

    fn verdict(members: &[MemberState]) -> Result<(), Problem> {
        compare(&observed(members), &observed(&vec![serves(&[1, 2]); members.len()]))
    }

    #[test]
    fn lost_data_counts_only_if_zookeeper_keeps_it() {
        let members = vec![serves(&[1]); 3];
        assert!(matches!(verdict(&members), Err(Problem::LessData(_))));
        assert!(compare(&observed(&members), &observed(&members)).is_ok());
    }

    #[test]
    fn a_conflict_needs_znodes_on_both_branches() {
        assert!(verdict(&[serves(&[1]), serves(&[1]), waits(InDoubt, &[2])]).is_ok());
        assert!(verdict(&[serves(&[1]), serves(&[1]), waits(InDoubt, &[1, 2])]).is_err());
        assert!(verdict(&[waits(Intact, &[1]), waits(Intact, &[1]), waits(InDoubt, &[2])]).is_err());
    }

    #[test]
    fn waiting_needs_doubt_and_an_absent_voter() {
        assert!(verdict(&[waits(Intact, &[1]), waits(InDoubt, &[])]).is_ok());
        assert!(verdict(&[waits(Intact, &[1]), waits(Intact, &[1])]).is_err());
        assert!(verdict(&[waits(Intact, &[1]), waits(InDoubt, &[]), waits(InDoubt, &[])]).is_err());
    }

    #[test]
    fn missing_records_are_no_reason_beside_a_quorum() {
        assert!(verdict(&vec![waits(RecordsMissing, &[1]); 3]).is_ok());
        assert!(verdict(&[serves(&[1, 2]), serves(&[1, 2]), waits(RecordsMissing, &[])]).is_err());
    }

    #[test]
    fn serving_members_must_agree() {
        assert!(check_agreement(&observed(&[serves(&[1]), waits(Intact, &[2]), serves(&[1])])).is_ok());
        assert!(check_agreement(&observed(&[serves(&[1]), waits(Intact, &[1]), serves(&[2])])).is_err());
    }
}

//! Decides whether Oxkeeper did worse than ZooKeeper in a sequence.

use std::collections::BTreeMap;

use crate::action::{Action, Id};
use crate::batch::Batches;
use crate::outcome::{Condition, MemberState, Observation, Service};
use crate::site::Product;

#[derive(Debug, thiserror::Error)]
pub enum Problem {
    #[error("step {0}: the members serve different data")]
    Disagreement(usize),
    #[error("step {0}: less data is served than by ZooKeeper")]
    LessData(usize),
    #[error("step {0}: a serving majority has given way to a member that started later")]
    GaveWay(usize),
    #[error("member {0} had the last copy of some data, and was not refused with it")]
    LastCopyNotKept(Id),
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
            Self::Disagreement(step) | Self::LessData(step) | Self::GaveWay(step) | Self::Refusal(step) => {
                Some(*step)
            }
            Self::LastCopyNotKept(_) | Self::NoAdvice(_) | Self::WayOut(_) | Self::Incomplete(_) => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Reason {
    /// Both branches have changed znodes, or a member with more data came after the others had begun to serve.
    Conflict,
    VoterAbsent,
    RecordsMissing,
}

/// Returns the reason that a member may have to refuse. It follows from the actions and from the znodes in
/// the files, never from a server's message.
pub fn reason(observation: &Observation) -> Option<Reason> {
    let members = || observation.members.values();
    let refusing = || members().filter(|member| member.served().is_none());
    let quorum = observation.voters / 2 + 1;
    let has_rival = |member: &MemberState| members().any(|other| conflict(member, other));
    let is_intact = |member: &&MemberState| member.condition == Condition::Intact;
    // A quorum that serves, or could, leaves no reason to wait: only a rival of its history may stay out.
    if members().any(|member| member.served().is_some()) {
        return (refusing().count() > 0 && refusing().all(has_rival)).then_some(Reason::Conflict);
    }
    let intact_copies =
        |member: &MemberState| members().filter(is_intact).filter(|other| !conflict(member, other)).count();
    if members().filter(is_intact).any(|member| intact_copies(member) >= quorum) {
        None
    } else if members().any(has_rival) {
        Some(Reason::Conflict)
    } else if members().any(|member| member.condition == Condition::RecordsMissing) {
        Some(Reason::RecordsMissing)
    } else {
        let is_waiting = members().all(|member| member.service == Service::Waits);
        (is_waiting && members().count() < observation.voters).then_some(Reason::VoterAbsent)
    }
}

fn conflict(a: &MemberState, b: &MemberState) -> bool {
    match (a.on_disk.is_subset(&b.on_disk), b.on_disk.is_subset(&a.on_disk)) {
        (true, true) => false,
        (true, false) => b.is_late,
        (false, true) => a.is_late,
        (false, false) => true,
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

/// Checks that starting further members has not changed the history that an Oxkeeper majority served.
pub fn check_continuity(
    before: &Observation,
    after: &Observation,
    actions: &[Action],
) -> Result<(), Problem> {
    let is_harmless =
        |action: &Action| matches!(action, Action::Start(_) | Action::Pause | Action::Read | Action::Write);
    let is_ours = after.members.values().all(|member| member.product == Product::Oxkeeper);
    if !is_ours || !actions[before.step..=after.step].iter().all(is_harmless) {
        return Ok(());
    }
    let Some(served) = before.members.values().find_map(MemberState::served) else { return Ok(()) };
    let expected = served | &(&after.acknowledged - &before.acknowledged);
    let is_unchanged = after.members.values().any(|member| member.served() == Some(&expected));
    if is_unchanged { Ok(()) } else { Err(Problem::GaveWay(after.step)) }
}

/// For each step, how many more members served all the data with ZooKeeper than with Oxkeeper, summed over the runs.
#[derive(Default)]
pub struct Shortfalls(BTreeMap<usize, isize>);

impl Shortfalls {
    /// Fails at once if data is lost, because no other run makes up for that.
    pub fn add(&mut self, tested: &Observation, control: &Observation) -> Result<(), Problem> {
        assert_eq!(tested.step, control.step);
        // A batch that was not written during a refusal cannot be served later. That refusal had its own verdict.
        let wanted = &control.all_data & &tested.acknowledged;
        let required = control.serving(&control.all_data);
        let complete = tested.serving(&wanted);
        if complete < required {
            if is_on_no_disk(&wanted, tested) {
                return Err(Problem::LessData(tested.step));
            }
            if reason(tested).is_some() {
                return Ok(());
            }
            if complete + tested.refusing().len() < tested.members.len() {
                return Err(Problem::LessData(tested.step));
            }
        }
        *self.0.entry(tested.step).or_default() += required as isize - complete as isize;
        Ok(())
    }

    pub fn check(&self) -> Result<(), Problem> {
        self.0.iter().find(|(_, total)| **total > 0).map_or(Ok(()), |(step, _)| Err(Problem::Refusal(*step)))
    }
}

/// Returns whether members serve although one of the batches is gone from all voters. No refusal excuses that.
fn is_on_no_disk(batches: &Batches, tested: &Observation) -> bool {
    let members = || tested.members.values();
    let has =
        |member: &MemberState, batch: &usize| member.served().unwrap_or(&member.on_disk).contains(batch);
    members().count() >= tested.voters
        && members().any(|member| member.served().is_some())
        && batches.iter().any(|batch| !members().any(|member| has(member, batch)))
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
            is_late: false,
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
        compare(&[members], &[&vec![serves(&[1, 2]); members.len()]])
    }

    fn compare(tested: &[&[MemberState]], controls: &[&[MemberState]]) -> Result<(), Problem> {
        let mut shortfalls = Shortfalls::default();
        for (tested, control) in tested.iter().zip(controls) {
            shortfalls.add(&observed(tested), &observed(control))?;
        }
        shortfalls.check()
    }

    #[test]
    fn a_lost_write_in_one_of_three_runs_fails_and_refusals_count_by_their_total() {
        let good = &vec![serves(&[1, 2]); 3];
        let lost = &vec![serves(&[1]); 3];
        let down = &vec![waits(Intact, &[1, 2]); 3];
        assert!(matches!(compare(&[good, lost, good], &[lost, good, lost]), Err(Problem::LessData(_))));
        assert!(matches!(compare(&[down, good, good], &[good, good, good]), Err(Problem::Refusal(_))));
        assert!(compare(&[down, good, good], &[good, down, good]).is_ok());
    }

    #[test]
    fn a_late_member_may_be_refused_only_if_it_has_more_data() {
        let late = |on_disk| MemberState { is_late: true, ..waits(Intact, on_disk) };
        assert!(verdict(&[serves(&[1]), serves(&[1]), late(&[1, 2])]).is_ok());
        assert!(verdict(&[serves(&[1, 2]), serves(&[1, 2]), late(&[1])]).is_err());
    }

    #[test]
    fn a_serving_majority_must_not_give_way() {
        let before = observed(&[serves(&[1]), serves(&[1])]);
        let after = |batches| Observation { step: 2, ..observed(&vec![serves(batches); 3]) };
        let actions = [Action::Read, Action::Start(&[3]), Action::Read];
        assert!(check_continuity(&before, &after(&[1]), &actions).is_ok());
        assert!(check_continuity(&before, &after(&[1, 2]), &actions).is_err());
    }

    #[test]
    fn lost_data_counts_only_if_zookeeper_keeps_it() {
        let members = vec![serves(&[1]); 3];
        assert!(matches!(verdict(&members), Err(Problem::LessData(_))));
        assert!(compare(&[&members], &[&members]).is_ok());
        let beside_conflict = [serves(&[1]), serves(&[1]), waits(InDoubt, &[3])];
        assert!(matches!(verdict(&beside_conflict), Err(Problem::LessData(_))));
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

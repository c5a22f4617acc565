//! Scenarios that depend on how members connect to each other: the redial back-off, an address that never
//! answers, and a member that dials the wrong leader.
//!
//! All checkers are enabled, and every member must serve the same history at the end of a run.

use crate::faults::{Fault, FaultKind};
use crate::heap::{MS, SECOND};
use crate::last_copy::{run_each, scripted};
use crate::plan::Plan;

/// Sets up three voters with a fast network and fast disks, so that only dialling can explain a delay of a
/// second.
fn fast(plan: &mut Plan, faults: Vec<Fault>) {
    scripted(plan, faults);
    plan.shape.voters = 3;
    plan.shape.network_delay = plan.shape.network_delay.min(MS);
    plan.shape.sync_time = plan.shape.sync_time.min(2 * MS);
    plan.shape.epoch_end = None;
    plan.length = 15 * SECOND;
    plan.min_writes = 100;
}

/// The pre-vote ends a futile dial within a second, which would hide a defect of the dialling itself.
fn without_pre_vote_in_even_seeds(plan: &mut Plan) {
    plan.shape.liveness.silence = plan.seed.is_multiple_of(2).then_some([None; 2]);
}

/// Two disks are replaced, and the member that still has the data starts first. When the two empty members
/// start, it is in its redial back-off or, if their machines were powered off, waiting to retransmit a SYN.
fn last_copy_sleeps(plan: &mut Plan) {
    let head_start = (1700 + plan.seed % 8 * 400) * MS;
    let what = FaultKind::LastCopyStartsFirst { power: plan.seed % 2 == 1 };
    fast(plan, vec![Fault { at: 6 * SECOND, lasts: head_start, what }]);
}

/// Like `last_copy_sleeps`, but the empty members do not wait for unresponsive voters. The data survives only
/// if the member that has it connects back as soon as they contact it.
pub fn last_copy_sleeps_unawaited(plan: &mut Plan) {
    last_copy_sleeps(plan);
    plan.shape.guards_data = false;
}

/// Every member has a second address that never answers, and the leader crashes three times.
pub fn silent_address(plan: &mut Plan) {
    let crash = |at| Fault { at: at * SECOND, lasts: 2 * SECOND, what: FaultKind::CrashLeader };
    fast(plan, vec![crash(4), crash(9), crash(14)]);
    plan.length = 20 * SECOND;
    plan.shape.silent_address = Some(plan.seed as usize % 2);
    plan.longest_outage = Some(3 * SECOND);
}

/// Like `silent_address`, but the first leader opens its quorum port late, so its working address refuses
/// connections at first.
pub fn silent_address_and_late_leader(plan: &mut Plan) {
    silent_address(plan);
    plan.shape.guards_data = false;
    without_pre_vote_in_even_seeds(plan);
    // Members 1 and 2 agree on a leader, and then wait 200 ms for a better vote from member 3. Member 2 is
    // paused during that wait.
    plan.starts = vec![0, 0, 1200 * MS];
    let unheard = FaultKind::Cut { directions: vec![(2, 0), (2, 1)], port: None };
    plan.faults = Some(vec![
        Fault { at: 0, lasts: SECOND, what: unheard },
        Fault { at: 190 * MS, lasts: 500 * MS, what: FaultKind::Pause { who: 1 } },
    ]);
}

/// Member 1 elects member 2. While member 1's vote is still in transit, member 3 starts and member 2 switches
/// its vote to member 3. Member 1 therefore dials a member that will not become the leader.
pub fn wrong_leader(plan: &mut Plan) {
    let slow = FaultKind::Slow { from: 0, to: 1, extra: 200 * MS };
    fast(plan, vec![Fault { at: 0, lasts: 2 * SECOND, what: slow }]);
    // If empty members do not wait for unresponsive voters, the first two members form a quorum immediately.
    plan.shape.guards_data = false;
    without_pre_vote_in_even_seeds(plan);
    plan.starts = vec![100 * MS, 0, (300 + plan.seed % 10 * 50) * MS];
    plan.longest_outage = Some(3 * SECOND);
}

#[test]
fn a_member_in_its_redial_back_off_is_heard_before_empty_members_elect() {
    run_each(&[last_copy_sleeps, last_copy_sleeps_unawaited]);
}

#[test]
fn a_silent_address_does_not_delay_a_change_of_leader() {
    run_each(&[silent_address, silent_address_and_late_leader]);
}

#[test]
fn a_member_leaves_a_leader_that_has_changed_its_vote() {
    run_each(&[wrong_leader]);
}

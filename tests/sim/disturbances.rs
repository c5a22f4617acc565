//! Scenarios with outages that must pass without an election, and with partitions that last.
//!
//! TCP backs off in all of them. I17 bounds the time without a leader while a fault lasts, and I18 forbids any change
//! of role in the scenarios that need none.

use crate::faults::{FaultKind, partition};
use crate::heap::{MS, SECOND, Time};
use crate::last_copy::{run_each, run_seeds};
use crate::net::{MemberIndex, Port};
use crate::plan::{Disruption, Expect, Plan};
use crate::silence::{AT, add, healthy, isolate};
use oxkeeper_core::types::random::SplitMix64;

/// Four voters can split into two pairs. The winner of one pair gives up after `peerSilenceMs`, and the election is repeated.
const SPLIT_ELECTION: Time = SECOND;

/// Sets up a healthy ensemble whose clients have the session timeouts of real applications. Returns the leader.
fn realistic(plan: &mut Plan) -> MemberIndex {
    let leader = healthy(plan);
    let shape = &mut plan.shape;
    shape.tcp_backoff = true;
    shape.session_timeouts = [12_000, 15_000, 20_000];
    shape.local_sessions = false;
    shape.read_only = false;
    leader
}

/// Cuts both directions between each two members for which `is_cut` holds in either order.
fn cut(voters: usize, is_cut: impl Fn(MemberIndex, MemberIndex) -> bool) -> FaultKind {
    let pairs = (0..voters).flat_map(|a| (0..voters).map(move |b| (a, b)));
    let directions = pairs.filter(|&(a, b)| a != b && (is_cut(a, b) || is_cut(b, a))).collect();
    FaultKind::Cut { directions, port: None }
}

/// All packets between the members are lost for up to 2.4 s, several times. In some seeds no new connection can be
/// opened meanwhile, or the disks are slow.
pub fn blips(plan: &mut Plan) {
    realistic(plan);
    let mut rng = SplitMix64::new(plan.seed ^ 0xb11b);
    let voters = plan.shape.voters;
    plan.length = 40 * SECOND;
    for n in 0..4 {
        let at = AT + n * 8 * SECOND + rng.below(SECOND);
        add(plan, at, 300 * MS + rng.below(2100 * MS), cut(voters, |_, _| true));
    }
    match rng.below(3) {
        0 => add(plan, AT, 30 * SECOND, FaultKind::DialsFail),
        1 => {
            (0..voters).for_each(|who| add(plan, AT, 30 * SECOND, FaultKind::Stall { who, extra: 400 * MS }))
        }
        _ => {}
    }
    plan.stable_from = Some(AT);
    plan.allowed_disruption = Disruption::Nothing;
}

/// One follower is cut off for up to 2.4 s.
pub fn follower_blip(plan: &mut Plan) {
    realistic(plan);
    add(plan, AT, 1200 * MS + plan.seed % 5 * 300 * MS, isolate(0, plan.shape.voters));
    plan.stable_from = Some(AT);
    plan.allowed_disruption = Disruption::Nothing;
}

/// The leader is cut off for two seconds under writes. It is replaced, but keeps its clients, which it could not
/// do if it needed a snapshot.
pub fn leader_blip(plan: &mut Plan) {
    let leader = realistic(plan);
    // With the short window, the new leader has to read the missing transactions from its log.
    plan.shape.window = if plan.seed.is_multiple_of(2) { 5000 } else { 5 };
    plan.shape.snap_count = 100_000;
    plan.shape.clients = 8;
    add(plan, AT, 2 * SECOND, isolate(leader, plan.shape.voters));
    plan.allowed_disruption = Disruption::Nothing;
    plan.expectations = vec![(AT + 5 * SECOND, Expect::Serves(leader)), (plan.length, Expect::Leaders(2))];
}

/// Random partitions last for a long time, on one port or both. In half of them the leader also restarts.
pub fn lasting_partitions(plan: &mut Plan) {
    realistic(plan);
    let mut rng = SplitMix64::new(plan.seed ^ 0x1a57);
    plan.length = 60 * SECOND;
    for at in [AT, AT + 30 * SECOND] {
        let port = [None, None, Some(Port::Election), Some(Port::Quorum)][rng.below(4) as usize];
        let directions = partition(&mut rng, plan.shape.voters);
        add(plan, at, 20 * SECOND, FaultKind::Cut { directions, port });
        if rng.below(2) == 0 {
            add(plan, at + rng.below(8 * SECOND), rng.below(3 * SECOND), FaultKind::CrashLeader);
        }
    }
    plan.leader_within = Some(7 * SECOND);
}

/// Blips of the whole network or of one follower fill a run with a site's settings.
pub fn blips_at_a_site(plan: &mut Plan) {
    realistic(plan);
    plan.use_site_settings();
    let mut rng = SplitMix64::new(plan.seed ^ 0xb11c);
    let voters = plan.shape.voters;
    plan.shape.session_timeouts = [12_000, 20_000, 40_000];
    plan.shape.think_time = plan.shape.clients as Time * SECOND / 8;
    plan.length = 116 * SECOND;
    plan.min_writes = 300;
    match rng.below(4) {
        0 => add(plan, AT, 110 * SECOND, FaultKind::DialsFail),
        1 => {
            (0..voters).for_each(|who| add(plan, AT, 30 * SECOND, FaultKind::Stall { who, extra: 400 * MS }))
        }
        _ => {}
    }
    for n in 0..11 {
        let what = if rng.below(3) == 0 { isolate(0, voters) } else { cut(voters, |_, _| true) };
        add(plan, AT + n * 10 * SECOND + rng.below(SECOND), 300 * MS + rng.below(2100 * MS), what);
    }
    plan.stable_from = Some(AT);
    plan.allowed_disruption = Disruption::Nothing;
}

/// Five members can each reach only the one with the lowest id.
pub fn star(plan: &mut Plan) {
    plan.shape.voters = 5;
    realistic(plan);
    add(plan, AT, 12 * SECOND, cut(5, |a, b| a != 0 && b != 0));
    plan.expectations = vec![(AT + 3 * SECOND, Expect::Leaders(2)), (AT + 11 * SECOND, Expect::Leaders(2))];
}

/// Like `star`, but the hub has missed the latest commits, so it must not become the leader.
pub fn star_with_lagging_hub(plan: &mut Plan) {
    plan.shape.voters = 5;
    let leader = realistic(plan);
    // With few clients, all of them may be at the hub, and nothing would be committed without it.
    plan.shape.clients = 12;
    add(plan, AT - 900 * MS, 12 * SECOND, cut(5, |a, b| (a, b) == (0, leader)));
    add(plan, AT, 12 * SECOND, cut(5, |a, b| a != 0 && b != 0));
    plan.expectations = vec![(AT + 11 * SECOND, Expect::NotServing(0))];
}

/// The leader of five reaches only one follower. In odd seeds it also restarts, with the longest log.
pub fn leader_with_one_follower(plan: &mut Plan) {
    plan.shape.voters = 5;
    let leader = realistic(plan);
    add(plan, AT, 12 * SECOND, cut(5, |a, b| a == leader && b != 0));
    if plan.seed % 2 == 1 {
        add(plan, AT + 500 * MS, 100 * MS, FaultKind::CrashLeader);
    }
    plan.expectations = vec![(AT + 3 * SECOND, Expect::Leaders(2)), (AT + 3 * SECOND, Expect::Serves(0))];
}

/// A follower whose quorum port is blocked is made the leader, and has the longest log.
pub fn blocked_successor(plan: &mut Plan) {
    realistic(plan);
    add(plan, AT, 12 * SECOND, FaultKind::BlockQuorumPort { who: 0 });
    add(plan, AT, 0, FaultKind::Transfer { to: Some(0) });
    plan.expectations = vec![(AT + 2 * SECOND, Expect::Leaders(2))];
}

/// The leader of three idle members crashes, and the quorum port of the winner is blocked. The other member can lead
/// only with the winner's vote.
pub fn blocked_winner(plan: &mut Plan) {
    plan.shape.voters = 3;
    realistic(plan);
    plan.shape.mix.writes = 0;
    plan.min_writes = 0;
    add(plan, AT - SECOND, 12 * SECOND, FaultKind::BlockQuorumPort { who: 1 });
    add(plan, AT, 10 * SECOND, FaultKind::CrashLeader);
    plan.expectations = vec![(AT + 3 * SECOND, Expect::Leaders(2))];
}

/// The leader falls silent after two observers have become voters, without which there is no quorum.
fn silent_leader_after_growth(plan: &mut Plan) {
    plan.shape.voters = 3;
    let leader = realistic(plan);
    plan.shape.observers = 2;
    plan.shape.relays = false;
    plan.shape.reconfigures = true;
    plan.starts.extend([SECOND; 2]);
    for (who, at) in [(3, AT), (4, AT + SECOND)] {
        add(plan, at, 0, FaultKind::Reconfigure { joins: Some(who), leaves: None, observer: false });
    }
    add(plan, AT + 4 * SECOND, 8 * SECOND, isolate(leader, 5));
    plan.expectations = vec![(AT + 6 * SECOND + SPLIT_ELECTION, Expect::Leaders(2))];
}

/// A firewall has forgotten all election connections when the leader crashes.
pub fn forgotten_connections(plan: &mut Plan) {
    realistic(plan);
    add(plan, AT - SECOND, 0, FaultKind::ForgetConnections);
    add(plan, AT, 10 * SECOND, FaultKind::CrashLeader);
    plan.expectations = vec![(AT + 3 * SECOND + SPLIT_ELECTION, Expect::Leaders(2))];
}

/// A slow name server or KDC makes each handshake on the quorum port take three seconds when the leader crashes.
pub fn slow_handshakes(plan: &mut Plan) {
    realistic(plan);
    add(plan, AT - SECOND, 14 * SECOND, FaultKind::SlowHandshakes { extra: 3 * SECOND });
    add(plan, AT, 10 * SECOND, FaultKind::CrashLeader);
    plan.expectations = vec![(AT + 3600 * MS, Expect::Leaders(2))];
}

/// A member with idle clients is cut off. It must let them go a third of the timeout before they could expire.
pub fn cut_off_with_idle_clients(plan: &mut Plan) {
    realistic(plan);
    plan.shape.session_timeouts = [6000; 3];
    plan.shape.clients = 12;
    plan.shape.idle_from = Some(AT - 2 * SECOND);
    add(plan, AT, 10 * SECOND, isolate(0, plan.shape.voters));
    plan.expectations = vec![(AT + 4300 * MS, Expect::NoClients(0))];
}

/// A follower's disk freezes, and the leader drops that follower after `syncLimit`.
pub fn frozen_follower(plan: &mut Plan) {
    realistic(plan);
    plan.shape.clients = 8;
    add(plan, AT, 12 * SECOND, FaultKind::Freeze { who: 0 });
    plan.expectations = vec![(AT + 6500 * MS, Expect::NoClients(0))];
}

/// All clients lose their connections, some with writes in flight, while no disk completes a sync.
pub fn resume_without_disks(plan: &mut Plan) {
    realistic(plan);
    plan.shape.session_timeouts = [12_000; 3];
    plan.shape.clients = 8;
    plan.shape.small_steps = false;
    (0..plan.shape.voters).for_each(|who| add(plan, AT, 2200 * MS, FaultKind::Freeze { who }));
    add(plan, AT + 500 * MS, 0, FaultKind::Disconnect);
    plan.expectations = vec![(AT + 1500 * MS, Expect::Resumed)];
}

#[test]
fn resuming_a_session_waits_for_no_disk() {
    run_each(&[resume_without_disks]);
}

#[test]
fn a_blip_causes_no_election_and_no_disconnect() {
    run_each(&[blips, follower_blip]);
}

#[test]
fn a_deposed_leader_truncates_its_log_and_keeps_its_clients() {
    run_each(&[leader_blip]);
}

/// With this seed, the time for which a voter makes way runs out just before the election ends.
#[test]
fn a_voter_does_not_stand_again_while_a_quorum_agrees() {
    run_seeds([139], &[forgotten_connections]);
}

#[test]
fn a_connected_majority_gets_a_leader_while_a_partition_lasts() {
    run_each(&[
        lasting_partitions,
        leader_with_one_follower,
        blocked_successor,
        blocked_winner,
        forgotten_connections,
        silent_leader_after_growth,
    ]);
}

#[test]
fn the_hub_of_a_star_leads_only_if_its_log_is_recent_enough() {
    run_each(&[star, star_with_lagging_hub]);
}

#[test]
fn a_slow_handshake_is_not_taken_for_an_unreachable_leader() {
    run_each(&[slow_handshakes]);
}

#[test]
fn a_member_that_cannot_serve_lets_its_clients_go() {
    run_each(&[cut_off_with_idle_clients, frozen_follower]);
}

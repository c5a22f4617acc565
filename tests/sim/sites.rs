//! Scenarios with two sites: planned switchovers and the loss of a whole site, in addition to the usual
//! random faults.
//!
//! All checkers are enabled, and the members of both sites must serve the same history at the end of a run.

use crate::faults::{Fault, FaultKind, partition};
use crate::heap::{MS, SECOND, Time};
use crate::net::{MemberIndex, Port};
use crate::outcome::{Summary, env_number};
use crate::plan::{Expect, Plan};
use crate::runs::{report, run};
use oxkeeper_core::types::random::SplitMix64;
use std::ops::Range;

const FIRST_SITE: Range<MemberIndex> = 0..3;
const SECOND_SITE: Range<MemberIndex> = 3..6;

/// What happens to a member of a lost site until the other site has been promoted.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Fate {
    Off,
    /// The process is stopped, and its kernel keeps receiving.
    Frozen,
    /// It reaches no other member.
    Isolated,
    Running,
}

/// The way in which a site is lost.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Loss {
    /// The delay of the standby site's last messages before the link fails.
    pub delay: Time,
    /// The time for which the site keeps running after the link has failed.
    pub alone_for: Time,
    pub fates: [Fate; 3],
}

impl Loss {
    fn sudden(fates: [Fate; 3]) -> Loss {
        Loss { delay: 0, alone_for: 0, fates }
    }

    fn draw(rng: &mut SplitMix64) -> Loss {
        const FATES: [Fate; 4] = [Fate::Off, Fate::Frozen, Fate::Isolated, Fate::Running];
        let mut fates = [FATES[rng.below(3) as usize]; 3];
        fates[rng.below(3) as usize] = FATES[rng.below(4) as usize];
        let mut time = |limits: [Time; 3]| limits[rng.below(3) as usize] * rng.below(1000) * MS;
        Loss { delay: time([0, 10, 40]), alone_for: time([1, 1, 20]), fates }
    }
}

/// Returns each direction from a member of one group to another member of the other.
pub fn pairs(
    from: Range<MemberIndex>,
    to: Range<MemberIndex>,
) -> impl Iterator<Item = (MemberIndex, MemberIndex)> {
    from.flat_map(move |a| to.clone().map(move |b| (a, b))).filter(|(a, b)| a != b)
}

pub fn both_ways(some: Range<MemberIndex>, others: Range<MemberIndex>) -> Vec<(MemberIndex, MemberIndex)> {
    pairs(some, others).flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

fn add_site(plan: &mut Plan) {
    let shape = &mut plan.shape;
    (shape.voters, shape.observers, shape.second_site, shape.reconfigures) = (3, 3, true, false);
}

/// Adds a standby site to a plan, and draws its faults and promotions.
pub fn two_sites(plan: &mut Plan) {
    add_site(plan);
    plan.use_server_defaults();
    plan.length = 0;
    add_promotions(plan);
}

/// Extends a run by a period with the usual faults, a lasting partition and up to three promotions.
fn add_promotions(plan: &mut Plan) {
    let mut rng = SplitMix64::new(plan.seed ^ 0x517e);
    let start = plan.length;
    let lasts = 120 * SECOND;
    plan.length += lasts;
    let faults = plan.faults.get_or_insert_default();
    faults.extend(crate::faults::draw(plan.seed, &plan.shape, start + 5 * SECOND, plan.length));
    let extra = [0, 20, 100][rng.below(3) as usize] * MS;
    for (from, to) in both_ways(FIRST_SITE, SECOND_SITE) {
        faults.push(Fault { at: start, lasts, what: FaultKind::Slow { from, to, extra } });
    }
    if rng.below(3) == 0 {
        let what = FaultKind::Cut { directions: partition(&mut rng, 6), port: None };
        faults.push(Fault { at: start + rng.below(50 * SECOND), lasts: 70 * SECOND, what });
    }
    for n in 0..3 {
        let what = if rng.below(3) == 0 {
            FaultKind::SwitchSites
        } else {
            FaultKind::LoseSite(Loss::draw(&mut rng))
        };
        let at = start + (4 + 45 * n) * SECOND + rng.below(10_000) * MS;
        faults.push(Fault { at, lasts: rng.below(15_000) * MS, what });
    }
}

/// The first site is disturbed while it cannot reach its standby, but never for long enough to be replaced.
pub fn standby_away(plan: &mut Plan) {
    scripted(plan, Vec::new());
    let what = FaultKind::Cut { directions: both_ways(FIRST_SITE, SECOND_SITE), port: None };
    disturb_lone_site(plan, FIRST_SITE, what, 6 * SECOND);
}

/// The second site is disturbed after its promotion, while the lost site is still away.
pub fn after_disaster(plan: &mut Plan) {
    scripted(plan, Vec::new());
    disturb_lone_site(plan, SECOND_SITE, FaultKind::LoseSite(Loss::sudden([Fate::Off; 3])), 24 * SECOND);
}

/// Leaves `site` alone through the fault `parting`, and requires writes after each of several disturbances.
/// These take its majority away for less than `longest`.
fn disturb_lone_site(plan: &mut Plan, site: Range<MemberIndex>, parting: FaultKind, longest: Time) {
    let mut rng = SplitMix64::new(plan.seed ^ 0xa10e);
    let mut faults = Vec::new();
    let parts_at = 15 * SECOND;
    let mut at = parts_at + longest + 5 * SECOND;
    for _ in 0..3 {
        let lasts = rng.below(longest);
        faults.extend(draw_disturbance(&mut rng, site.clone(), at, lasts));
        // The clients need most of this time to find a member that serves.
        at += 2 * lasts + 30 * SECOND;
        plan.expectations.push((at - 3 * SECOND, Expect::Writes));
    }
    faults.push(Fault { at: parts_at, lasts: at - parts_at, what: parting });
    plan.length = at;
    plan.faults = Some(faults);
    plan.shape.read_only = false;
    plan.shape.epoch_end = None;
    plan.shape.zxids_left = None;
    plan.shape.silent_address = None;
}

fn draw_disturbance(rng: &mut SplitMix64, site: Range<MemberIndex>, at: Time, lasts: Time) -> Vec<Fault> {
    let directions = pairs(site.clone(), site.clone()).collect();
    let brief = |what| Fault { at, lasts, what };
    let lasting = |what| Fault { at, lasts: 20 * SECOND, what };
    let restart = |(n, who): (Time, MemberIndex)| Fault {
        at: at + n * 7 * SECOND,
        lasts: 2 * SECOND,
        what: FaultKind::Crash { who, op: None },
    };
    match rng.below(7) {
        0 => {
            // New connections are reset too, and finally none can be opened for a moment.
            let reset = |n: Time| Fault { at: at + n * 50 * MS, lasts: 0, what: FaultKind::ResetAll };
            let count = 1 + rng.below(50);
            let pause = Fault { lasts: SECOND, what: FaultKind::DialsFail, ..reset(count - 1) };
            (0..count).map(reset).chain([pause]).collect()
        }
        1 => vec![brief(FaultKind::Cut { directions, port: None })],
        2 => site.map(|who| brief(FaultKind::Pause { who })).collect(),
        3 => vec![lasting(FaultKind::CrashLeader)],
        4 => vec![lasting(FaultKind::Cut { directions, port: Some(Port::Election) })],
        5 => site.map(|who| lasting(FaultKind::Freeze { who })).collect(),
        _ => (0..).zip(site).map(restart).collect(),
    }
}

/// Returns the plan that the search runs. About two seeds in three have the ticks of a real site.
fn searched(seed: u64) -> Plan {
    let mut plan = with_drawn_faults(seed);
    crate::protections::draw(&mut plan);
    plan
}

fn with_drawn_faults(seed: u64) -> Plan {
    let mut plan = Plan::of(seed);
    let mut rng = SplitMix64::new(seed ^ 0x2517);
    match rng.below(8) {
        0 => standby_away(&mut plan),
        1 => after_disaster(&mut plan),
        2 => {
            // A promotion overrides the rules for conflicting histories, so the mistake is corrected before it.
            add_site(&mut plan);
            crate::mistakes::any(&mut plan);
            add_site(&mut plan);
            add_promotions(&mut plan);
            return plan;
        }
        3 => {
            // Without connections that time out, a heartbeat can arrive after any delay.
            two_sites(&mut plan);
            plan.shape.dials = false;
            return plan;
        }
        _ => two_sites(&mut plan),
    }
    if rng.below(8) != 0 {
        plan.use_site_settings();
    }
    if !plan.expectations.is_empty() {
        // With long sessions, all clients may still be waiting for a dead host when a write is expected.
        plan.shape.session_timeouts = [8000, 10_000, 12_000];
    }
    plan
}

/// Sets up two sites with only the given faults.
fn scripted(plan: &mut Plan, faults: Vec<Fault>) {
    add_site(plan);
    plan.use_server_defaults();
    plan.length = 70 * SECOND;
    plan.faults = Some(faults);
}

fn lose(plan: &mut Plan, loss: Loss) {
    scripted(plan, vec![Fault { at: 10 * SECOND, lasts: 20 * SECOND, what: FaultKind::LoseSite(loss) }]);
}

/// One member survives the loss of its site. It is still running when the other members of that site
/// restart, while the link between the sites is still down.
pub fn lone_survivor(plan: &mut Plan) {
    lose(plan, Loss::sudden([Fate::Running, Fate::Off, Fate::Off]));
}

/// Like [`lone_survivor`], but the survivor is frozen until the restart. It then reads heartbeats that were sent
/// before the promotion.
pub fn frozen_survivor(plan: &mut Plan) {
    lose(plan, Loss { delay: 2 * SECOND, ..Loss::sudden([Fate::Frozen, Fate::Off, Fate::Off]) });
}

/// The whole site resumes after the promotion, which takes less than `syncLimit`.
pub fn frozen_site(plan: &mut Plan) {
    lose(plan, Loss::sudden([Fate::Frozen; 3]));
    plan.shape.ticks.sync_limit = 60;
}

/// Two standby members stop responding just before a promotion on the third one becomes due. The old
/// site then comes back, and later so does the member that was asked.
pub fn failed_promotion(plan: &mut Plan) {
    let fault = |at: u64, lasts: u64, what| Fault { at: at * MS, lasts: lasts * MS, what };
    let mut faults: Vec<Fault> =
        (0..3).map(|who| fault(10_000, 27_000, FaultKind::Crash { who, op: None })).collect();
    for who in [4, 5] {
        // On a clock that is 5% fast, the promotion is due at 31.7 s.
        faults.push(fault(31_600, 2400, FaultKind::Pause { who }));
        faults.push(fault(33_900, 3000, FaultKind::Crash { who, op: None }));
    }
    faults.push(fault(15_500, 0, FaultKind::FailPromotion { who: 3 }));
    faults.push(fault(35_000, 20_000, FaultKind::Crash { who: 3, op: None }));
    scripted(plan, faults);
}

#[test]
fn neither_a_lone_survivor_nor_a_failed_promotion_makes_a_second_history() {
    crate::last_copy::run_each(&[lone_survivor, frozen_survivor, frozen_site, failed_promotion]);
}

#[test]
fn promotions_keep_one_history() {
    let mut total = Summary::default();
    let from = env_number("OXKEEPER_SIM_FROM").unwrap_or(0) as u64;
    let seeds = env_number("OXKEEPER_SIM_SITES").unwrap_or(20) as u64;
    let mut failures = Vec::new();
    for seed in from..from + seeds {
        match run(&Plan { print: std::env::var_os("OXKEEPER_SIM_PRINT").is_some(), ..searched(seed) }) {
            Ok(summary) => total.add(&summary),
            Err(what) => {
                println!("seed {seed}: {what}");
                failures.push((seed, what));
            }
        }
    }
    if let Some((seed, what)) = failures.first() {
        panic!(
            "{} of {seeds} seeds failed\n{}\n\
             with two sites: OXKEEPER_SIM_PRINT=1 OXKEEPER_SIM_FROM={seed} cargo test --test sim sites::",
            failures.len(),
            report(&searched(*seed), what)
        );
    }
    println!("{seeds} seeds: {total:?}");
    assert!(
        total.promotions >= seeds && total.lost_with_sites > 0,
        "too few promotions, or no site loss discarded a transaction: {total:?}"
    );
}

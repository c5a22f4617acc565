//! Draws a case from a seed.
//!
//! The weights favor ensembles that have no member to spare, and faults of the members that the quorum needs.
//! After the last fault has ended, a quorum is always running and connected.

use crate::cases::{Case, Origin};
use crate::fault::Fault::{Crash, DnsErrors, Lose, Pause, PowerLoss, Restart, SlowSyncs};
use crate::fault::Members::{All, FirstFollower, Followers, LastFollower, LastMember, Leader};
use crate::fault::{Fault, LEAD_IN, Members, Millis, Packets, RoleChange, Step};
use crate::release::Release;
use crate::scenarios::{self, Scenario};
use crate::setup::{Authentication, Failover, Setup, Ticks};
use crate::support::rng::Rng;

/// A series of drawn cases. Only [`Family::Any`] has members of the previous release.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Family {
    Any,
    ZooKeeperLed,
    WithoutLeases,
    RaisedSilence,
}

impl Family {
    pub const ALL: [Family; 4] =
        [Family::Any, Family::ZooKeeperLed, Family::WithoutLeases, Family::RaisedSilence];

    /// Returns the part of a case's name that precedes its seed.
    pub fn prefix(self) -> &'static str {
        match self {
            Family::Any => "seed-",
            Family::ZooKeeperLed => "zookeeper-led-",
            Family::WithoutLeases => "no-leases-",
            Family::RaisedSilence => "raised-silence-",
        }
    }

    fn failover(self, rng: &mut Rng) -> Failover {
        match self {
            Family::Any | Family::ZooKeeperLed => Failover::Default,
            Family::WithoutLeases => Failover::WithoutLeases,
            Family::RaisedSilence => Failover::AfterSilence(*rng.pick(&[3000, 8000, 15_000])),
        }
    }

    fn restrict(self, mix: &mut [Release], voters: usize) {
        if self == Family::Any {
            return;
        }
        mix.iter_mut()
            .filter(|release| **release == Release::Previous)
            .for_each(|release| *release = Release::Tested);
        if self == Family::ZooKeeperLed {
            mix[0] = Release::ZooKeeper;
            // The first follower may be down from the start.
            mix[voters - 1] = Release::Tested;
        } else {
            mix[0] = Release::Tested;
        }
    }
}

/// The state of the ensemble when the main fault begins.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Healthy,
    MemberDown,
    Reconfiguring(RoleChange),
}

#[derive(Clone, Copy)]
enum MainFault {
    Crash,
    PowerLoss,
    Pause,
    StalledDisk,
    Partition,
    Flapping,
}

struct Draw {
    rng: Rng,
    condition: Condition,
    voters: usize,
    setup: Setup,
    steps: Vec<Step>,
    phrases: Vec<String>,
}

pub fn case(family: Family, seed: u64) -> Case {
    // The generator's sequences for neighboring seeds can overlap, so the seed is scrambled first.
    let mut rng = Rng::new(Rng::new(seed + ((family as u64) << 32)).next());
    let condition = rng.weighted(&[
        (48, Condition::Healthy),
        (34, Condition::MemberDown),
        (13, Condition::Reconfiguring(RoleChange::PromoteObserver)),
        (5, Condition::Reconfiguring(RoleChange::DemoteFollower)),
    ]);
    let voters = rng.weighted(&[(4, 3), (1, 5)]);
    let setup = setup(&mut rng, family, condition);
    let mut draw = Draw { rng, condition, voters, setup, steps: Vec::new(), phrases: Vec::new() };
    let mut mix = draw.mix();
    family.restrict(&mut mix, voters);
    draw.add_condition();
    // This choice has its own generator, so that changing its weight keeps the other cases and their stored controls.
    let prefers_silence = Rng::new(!seed).chance(60);
    match draw.long_silence(&mix).filter(|_| prefers_silence) {
        Some((phrase, step)) => draw.add(phrase, [step]),
        None => draw.add_main_fault(),
    }
    draw.add_background_fault();
    let scenario = Scenario::new(&format!("{}{seed}", family.prefix()), &draw.steps)
        .setup(draw.setup)
        .mix(&mix)
        .allow_disconnects();
    Case { scenario, voters, origin: Origin::Drawn { faults: draw.phrases.join("; ") }, defect: None }
}

fn setup(rng: &mut Rng, family: Family, condition: Condition) -> Setup {
    let (ticks, timeouts) = rng.weighted(&[
        (2, (Ticks::DEFAULT, [6000, 30_000])),
        (1, (Ticks::DEFAULT, [10_000, 30_000])),
        (1, (Ticks::DEFAULT, [20_000, 40_000])),
        (3, (Ticks::MRS, [10_000, 30_000])),
        (2, (Ticks::MRS, [10_000, 90_000])),
        (1, (Ticks::MRS, [30_000, 90_000])),
    ]);
    let needs_observer = condition == Condition::Reconfiguring(RoleChange::PromoteObserver);
    Setup {
        failover: family.failover(rng),
        ticks,
        timeouts,
        // Kerberos and TLS multiply the processor time that a JVM needs to start.
        authentication: rng.weighted(&[(9, Authentication::None), (1, Authentication::Kerberos)]),
        observers: usize::from(rng.chance(30) || needs_observer),
        has_read_only_mode: rng.chance(20),
        interval: 1000,
    }
}

impl Draw {
    /// Draws a stage of a migration, of an upgrade, or of an upgrade during a migration.
    fn mix(&mut self) -> Vec<Release> {
        let size = self.voters + self.setup.observers;
        let replaced: &[Release] = self.rng.weighted(&[
            (28, &[][..]),
            (36, &[Release::ZooKeeper]),
            (32, &[Release::Previous]),
            (4, &[Release::ZooKeeper, Release::Previous]),
        ]);
        // A member that is down would not make the ensemble a mixed one.
        let first_running = if self.condition == Condition::MemberDown { 2 } else { 1 };
        let mut candidates: Vec<usize> = [0].into_iter().chain(first_running..size).collect();
        let count = if self.rng.chance(50) { 1 } else { 1 + self.rng.below(candidates.len() - 1) };
        let count = count.max(replaced.len()).min(candidates.len() - 1);
        let mut mix = vec![Release::Tested; size];
        for release in replaced.iter().cycle().take(count) {
            // Operators tend to leave the leader or the observer for last.
            let any = self.rng.below(candidates.len());
            let position = self.rng.weighted(&[(3, 0), (4, candidates.len() - 1), (3, any)]);
            mix[candidates.remove(position)] = *release;
        }
        mix
    }

    fn add(&mut self, phrase: String, steps: impl IntoIterator<Item = Step>) {
        self.phrases.push(phrase);
        self.steps.extend(steps);
    }

    fn add_condition(&mut self) {
        match self.condition {
            Condition::Healthy => {}
            Condition::MemberDown => {
                let fault = self.rng.weighted(&[(2, Crash(FirstFollower)), (3, PowerLoss(FirstFollower))]);
                self.add(format!("earlier {fault:?}"), [fault.at(-LEAD_IN)]);
            }
            Condition::Reconfiguring(change) if self.rng.chance(70) => {
                self.add(format!("uncommitted {change:?}"), scenarios::uncommitted(change));
            }
            Condition::Reconfiguring(change) => {
                let time = *self.rng.pick(&[-100, 200]);
                self.add(format!("{change:?} at {time} ms"), [Fault::Reconfigure(change).at(time)]);
            }
        }
    }

    /// Returns a fault that outlasts `syncLimit`, for the ensembles in which something waits for that limit while
    /// the other members react at once: a single ZooKeeper member, or read-only mode.
    fn long_silence(&self, mix: &[Release]) -> Option<(String, Step)> {
        match mix.iter().filter(|release| **release == Release::ZooKeeper).count() {
            1 if self.condition == Condition::Healthy => {
                let fault = PowerLoss(Leader);
                Some((format!("{fault:?}"), fault.at(0)))
            }
            0 if self.setup.has_read_only_mode => {
                let fault = Lose(Packets::Between(LastMember, All));
                let length = self.beyond_sync_limit();
                Some((format!("{fault:?} for {length} ms"), fault.during(0..length)))
            }
            _ => None,
        }
    }

    fn beyond_sync_limit(&self) -> Millis {
        self.setup.ticks.sync_limit() + 8000
    }

    fn add_main_fault(&mut self) {
        let limit = self.setup.ticks.sync_limit();
        let lengths =
            [(1, 500), (3, 2000), (2, 4000), (1, 8000), (3, limit / 2), (2, self.beyond_sync_limit())];
        let length = self.rng.weighted(&lengths);
        let target = self.rng.weighted(&[(7, Leader), (2, LastFollower), (1, LastMember)]);
        let kill_weight = match self.condition {
            Condition::MemberDown => 1,
            Condition::Healthy => 4,
            Condition::Reconfiguring(_) => 8,
        };
        let fault = match self.rng.weighted(&[
            (kill_weight, MainFault::Crash),
            (3 * kill_weight, MainFault::PowerLoss),
            (3, MainFault::Pause),
            (1, MainFault::StalledDisk),
            (14, MainFault::Partition),
            (4, MainFault::Flapping),
        ]) {
            MainFault::Crash => return self.add_kill(Crash, target, length),
            MainFault::PowerLoss => return self.add_kill(PowerLoss, target, length),
            MainFault::Flapping => return self.add_flapping(target, length),
            MainFault::Pause => Pause(target),
            MainFault::StalledDisk => SlowSyncs(target, length),
            MainFault::Partition => Lose(self.packets(target)),
        };
        self.add(format!("{fault:?} for {length} ms"), [fault.during(0..length)]);
    }

    fn packets(&mut self, target: Members) -> Packets {
        self.rng.weighted(&[
            (8, Packets::Between(target, All)),
            (4, Packets::Between(All, All)),
            (3, Packets::Between(Leader, LastFollower)),
            (1, Packets::OneWay { from: Leader, to: Followers }),
            (1, Packets::OneWay { from: Followers, to: Leader }),
            (1, Packets::ToQuorumPort(Leader)),
            (1, Packets::Random { percent: 5 }),
        ])
    }

    fn add_kill(&mut self, kill: fn(Members) -> Fault, target: Members, length: Millis) {
        self.add(format!("{:?}", kill(target)), [kill(target).at(0)]);
        let has_lost_voter = matches!(
            self.condition,
            Condition::MemberDown | Condition::Reconfiguring(RoleChange::DemoteFollower)
        );
        if self.rng.chance(20) || (has_lost_voter && self.voters == 3) {
            self.add(format!("restart after {length} ms"), [Restart(target).at(length)]);
        }
    }

    fn add_flapping(&mut self, target: Members, length: Millis) {
        let fault = Lose(self.packets(target));
        let down = *self.rng.pick(&[500, 1200, 2500]);
        let period = down + *self.rng.pick(&[1000, 3000]);
        let count = (length / period).max(4);
        let steps = (0..count).map(|flap| fault.during(flap * period..flap * period + down));
        self.add(format!("{fault:?} for {down} of every {period} ms, {count} times"), steps);
    }

    fn add_background_fault(&mut self) {
        let mut faults = vec![
            DnsErrors,
            Lose(Packets::ToNameServer),
            Lose(Packets::ToKdc),
            Lose(Packets::OldElectionConnections),
        ];
        // A process can have only one tracer that delays its syncs.
        if !self.steps.iter().any(|step| matches!(step.fault, SlowSyncs(..))) {
            faults.push(SlowSyncs(All, 1200));
        }
        let fault = *self.rng.pick(&faults);
        // A server that starts without DNS or a KDC may exit, and no service manager would start it again.
        let has_restart = self.steps.iter().any(|step| matches!(step.fault, Restart(_)));
        if has_restart || !self.rng.chance(20) {
            return;
        }
        if matches!(fault, Lose(Packets::ToKdc)) {
            self.setup.authentication = Authentication::AgedTickets;
        }
        self.add(format!("meanwhile {fault:?}"), [fault.in_background()]);
    }
}

mod tests {
    use super::*;

    #[test]
    fn a_seed_determines_a_case_that_tests_this_build_and_can_recover() {
        for (family, seed) in
            Family::ALL.into_iter().flat_map(|family| (0..500).map(move |seed| (family, seed)))
        {
            let drawn = case(family, seed);
            assert_eq!(format!("{drawn:?}"), format!("{:?}", case(family, seed)));
            assert!(drawn.scenario.mix.contains(&Release::Tested), "{drawn:?}");
            let restarts = drawn.faults().filter(|fault| matches!(fault, Restart(_))).count();
            let killed = (0..drawn.voters).filter(|index| drawn.kills(*index)).count();
            assert!(killed <= drawn.voters / 2 + restarts, "{drawn:?}");
        }
    }

    #[test]
    fn the_default_seeds_cover_each_fault_and_each_release_in_each_role() {
        let cases = crate::cases::select("drawn").unwrap();
        for release in [Release::ZooKeeper, Release::Previous] {
            let mixes = || cases.iter().map(|case| &case.scenario.mix);
            assert!(mixes().any(|mix| mix[0] == release), "{release:?} never leads");
            assert!(mixes().any(|mix| mix[0] == Release::Tested && mix.contains(&release)), "{release:?}");
        }
        let text = format!("{cases:?}");
        for word in
            "Crash PowerLoss Restart Pause SlowSyncs every ToNameServer ToKdc Promote Demote".split(' ')
        {
            assert!(text.contains(word), "no case has {word}");
        }
    }
}

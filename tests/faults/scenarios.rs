//! The named scenarios and their goals.

use std::fmt;

use crate::fault::Fault::{Crash, DnsErrors, Lose, Pause, PowerLoss, Restart, SlowSyncs};
use crate::fault::Members::{
    All, AllExceptFirstFollower, FirstFollower, Followers, FollowersExceptFirst, LastFollower, Leader,
};
use crate::fault::{Fault, LASTING, LEAD_IN, Millis, Packets, RoleChange, Step};
use crate::release::Release::{self, Previous, Tested, ZooKeeper};
use crate::setup::Setup;
use Goal::{NoDisconnect, NoElection, NoSnapshot, OutageUnder, ResumeUnder};

/// A requirement on Oxkeeper that applies in addition to the comparison with the controls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goal {
    OutageUnder(Millis),
    ResumeUnder(Millis),
    NoDisconnect,
    NoElection,
    NoSnapshot,
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            OutageUnder(limit) => write!(f, "under {} s", limit as f64 / 1000.0),
            ResumeUnder(limit) => write!(f, "resume under {} s", limit as f64 / 1000.0),
            NoDisconnect => f.write_str("no disconnect"),
            NoElection => f.write_str("no election"),
            NoSnapshot => f.write_str("no snapshot"),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Scenario {
    pub name: String,
    pub steps: Vec<Step>,
    pub goals: Vec<Goal>,
    pub setup: Setup,
    /// The releases of the leader, the followers and the observers. Unlisted members run the binary under test.
    pub mix: Vec<Release>,
    pub compares_disconnects: bool,
    /// The numbers of voters with which the scenario runs.
    pub sizes: &'static [usize],
}

impl Scenario {
    pub fn new(name: &str, steps: &[Step]) -> Scenario {
        Scenario {
            name: name.to_owned(),
            steps: steps.to_vec(),
            goals: Vec::new(),
            setup: Setup::DEFAULT,
            mix: Vec::new(),
            compares_disconnects: true,
            sizes: &[3, 5],
        }
    }

    pub fn goals(self, goals: &[Goal]) -> Scenario {
        Scenario { goals: goals.to_vec(), ..self }
    }

    pub fn mix(self, mix: &[Release]) -> Scenario {
        Scenario { mix: mix.to_vec(), ..self }
    }

    /// Marks a scenario whose faults can outlast a session. Oxkeeper then disconnects clients on purpose.
    pub fn allow_disconnects(self) -> Scenario {
        Scenario { compares_disconnects: false, ..self }
    }

    pub fn setup(self, setup: Setup) -> Scenario {
        Scenario { setup, ..self }
    }

    fn sizes(self, sizes: &'static [usize]) -> Scenario {
        Scenario { sizes, ..self }
    }
}

pub fn named() -> Vec<Scenario> {
    [blips(), interruptions(), crashes(), partitions(), disks(), maintenance()].concat()
}

/// Returns the steps after which the followers have logged a reconfiguration that the leader has not committed.
pub fn uncommitted(change: RoleChange) -> [Step; 2] {
    [
        Lose(Packets::OneWay { from: Followers, to: Leader }).during(-300..100),
        Fault::Reconfigure(change).at(-250),
    ]
}

/// Faults during maintenance, migrations and upgrades, with a `syncLimit` that exceeds the session timeouts.
fn maintenance() -> Vec<Scenario> {
    let scenario = |name, steps: &[Step]| {
        Scenario::new(name, steps).setup(Setup::LONG_TICKS).sizes(&[3]).allow_disconnects()
    };
    let cut = |members, length| Lose(Packets::Between(members, All)).during(0..length);
    let with_observer = Setup { observers: 1, ..Setup::LONG_TICKS };
    let promotion = [&uncommitted(RoleChange::PromoteObserver)[..], &[Crash(Leader).at(0)]].concat();
    vec![
        scenario("maintenance-partition", &[Crash(FirstFollower).at(-LEAD_IN), cut(All, 30_000)]),
        scenario("power-loss-zookeeper-observer", &[PowerLoss(Leader).at(0)])
            .setup(with_observer)
            .mix(&[Tested, Tested, Tested, ZooKeeper]),
        scenario("zookeeper-leader-power-loss", &[PowerLoss(Leader).at(0)]).mix(&[ZooKeeper]),
        scenario("read-only-cut-off", &[cut(LastFollower, 75_000)])
            .setup(Setup { has_read_only_mode: true, ..Setup::LONG_TICKS }),
        scenario("all-crash", &[Crash(All).at(0), Restart(All).at(1000)]),
        scenario("crash-during-promotion", &promotion).setup(with_observer),
        scenario("older-follower-blip", &[PowerLoss(FirstFollower).at(-LEAD_IN), cut(LastFollower, 2000)])
            .mix(&[Tested, Tested, Previous]),
    ]
}

/// Short losses of all packets between the members.
fn blips() -> Vec<Scenario> {
    let blip = |length| Lose(Packets::Between(All, All)).during(0..length);
    let blip_with = |name, fault: Fault| Scenario::new(name, &[fault.in_background(), blip(1500)]);
    vec![
        blip_with("blip-dns-silent", Lose(Packets::ToNameServer)),
        blip_with("blip-kdc-silent", Lose(Packets::ToKdc)).setup(Setup::AGED_TICKETS),
        blip_with("blip-slow-disks", SlowSyncs(All, 1200)),
        blip_with("blip-forgotten-connections", Lose(Packets::OldElectionConnections)),
        blip_with("blip-election-ports-blocked", Lose(Packets::ToElectionPorts)),
        Scenario::new("blip-3s", &[blip(3000)]).goals(&[NoDisconnect, NoElection]),
    ]
}

/// Short interruptions of the contact with the leader.
fn interruptions() -> Vec<Scenario> {
    // The followers lose the leader one after the other. If they dial it again, it loses its quorum while
    // their handshakes are in progress.
    let redial = [
        Lose(Packets::NewLinkHandshakes).during(0..2800),
        Lose(Packets::OldLinksTo(FirstFollower)).during(0..2800),
        Lose(Packets::OldLinksTo(FollowersExceptFirst)).during(400..2800),
    ];
    let redial_goals = [OutageUnder(5000), NoDisconnect];
    vec![
        Scenario::new("redial", &redial).goals(&redial_goals),
        Scenario::new("redial-long-ticks", &redial).goals(&redial_goals).setup(Setup::LONG_TICKS),
        Scenario::new("leader-cut-2s", &[Lose(Packets::Between(Leader, Followers)).during(0..2000)])
            .goals(&[NoDisconnect, NoSnapshot]),
        Scenario::new("leader-paused-2s", &[Pause(Leader).during(0..2000)]),
    ]
}

fn crashes() -> Vec<Scenario> {
    let crash_with = |name, fault: Fault, limit| {
        Scenario::new(name, &[fault.in_background(), Crash(Leader).lasting()]).goals(&[OutageUnder(limit)])
    };
    vec![
        Scenario::new("crash", &[Crash(Leader).lasting()]).goals(&[OutageUnder(1000)]),
        Scenario::new("power-loss", &[PowerLoss(Leader).lasting()]).goals(&[OutageUnder(2000)]),
        crash_with("crash-dns-errors", DnsErrors, 1000),
        crash_with("crash-dns-silent", Lose(Packets::ToNameServer), 2000),
        crash_with("crash-kdc-silent", Lose(Packets::ToKdc), 2000).setup(Setup::AGED_TICKETS),
        crash_with("winner-port-blocked", Lose(Packets::ToQuorumPort(LastFollower)), 5000),
    ]
}

/// Lasting network faults that leave a quorum connected.
fn partitions() -> Vec<Scenario> {
    let losing = |name, packets| Scenario::new(name, &[Lose(packets).lasting()]);
    vec![
        losing("leader-loses-three", Packets::Between(Leader, FollowersExceptFirst))
            .goals(&[OutageUnder(3000)])
            .sizes(&[5]),
        losing("star", Packets::Between(AllExceptFirstFollower, AllExceptFirstFollower))
            .goals(&[OutageUnder(5000)]),
        losing("leader-port-blocked", Packets::ToQuorumPort(Leader)).goals(&[OutageUnder(5000)]),
        losing("one-way-loss", Packets::OneWay { from: Leader, to: Followers }),
        losing("packet-loss", Packets::Random { percent: 5 }),
    ]
}

fn disks() -> Vec<Scenario> {
    let resume = [SlowSyncs(AllExceptFirstFollower, 2200).in_background(), Crash(FirstFollower).lasting()];
    vec![
        Scenario::new("resume-slow-disks", &resume).goals(&[ResumeUnder(1000)]).sizes(&[5]),
        Scenario::new("leader-disk-stalled", &[SlowSyncs(Leader, LASTING).lasting()]),
        Scenario::new("follower-disk-stalled", &[SlowSyncs(FirstFollower, LASTING).lasting()]),
    ]
}

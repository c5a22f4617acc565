//! The intended differences from the controls. None of them excuses a lost write, a missed goal or a second
//! lock holder.

use crate::cases::{Case, Origin};
use crate::fault::{Fault, Members, Millis, Packets, RoleChange, Step};
use crate::judge::Figure;
use crate::outcome::Outcome;
use crate::release::{Release, Variant};
use crate::setup::{Authentication, Failover};

pub struct Exception {
    pub applies: fn(&Case) -> bool,
    pub figures: &'static [Figure],
    /// The controls that may do better.
    pub controls: &'static [Variant],
    /// The control from whose outcome the ceiling is computed.
    pub basis: Variant,
    /// The highest accepted value of a figure, before the usual margin is added.
    pub ceiling: fn(&Case, Figure, &Outcome) -> i64,
    pub reason: &'static str,
}

impl Exception {
    pub fn covers(&self, case: &Case, figure: Figure, control: Variant) -> bool {
        self.controls.contains(&control) && self.figures.contains(&figure) && (self.applies)(case)
    }
}

pub const EXCEPTIONS: &[Exception] = &[
    Exception {
        applies: |case| {
            [
                "blip-forgotten-connections.5",
                "blip-dns-silent+packet-loss.3",
                "blip-election-ports-blocked+blip-slow-disks.5",
                "blip-kdc-silent+resume-slow-disks.5",
                "blip-slow-disks+blip-3s.5",
            ]
            .contains(&case.name().as_str())
                || is_drawn_blip_with_slow_disks(case)
        },
        figures: &[Figure::WriteOutage, Figure::Disconnects],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |_, figure, theirs| match figure {
            Figure::Disconnects => figure.of(theirs) + 10,
            _ => 2 * theirs.outage,
        },
        reason: "TCP retransmits about 1.5, 3.2 and 6.6 s after the first lost packet, so an outage that \
                 just covers one of these times lasts until the next. Oxkeeper's frequent pings start that \
                 clock earlier than ZooKeeper's traffic does. Ceiling: twice ZooKeeper's write outage, and \
                 one more disconnect for each of the ten clients with the shorter session timeout.",
    },
    Exception {
        applies: |case| {
            [
                "resume-slow-disks.5",
                "resume-slow-disks+blip-election-ports-blocked.5",
                "crash+resume-slow-disks.5",
            ]
            .contains(&case.name().as_str())
        },
        figures: &[Figure::WriteOutage],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |_, _, theirs| theirs.outage + 2200,
        reason: "Oxkeeper logs the move of a resumed session. If that record reaches an idle disk first, \
                 the next writes wait for one more sync. Ceiling: ZooKeeper's write outage plus one sync, \
                 which takes 2.2 s here.",
    },
    Exception {
        applies: can_outlast_leases,
        figures: &[Figure::ReadOutage],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |case, _, theirs| theirs.outage + 2 * common_sync_delay(case),
        reason: "A member that has no contact with a quorum stops answering, so that its clients cannot keep \
                 using locks that they have lost. ZooKeeper answers reads until `syncLimit`. This applies only \
                 if the faults leave no quorum, if replacing an Oxkeeper leader needs the vote of a ZooKeeper \
                 member, or if `peerSilenceMs` exceeds a quarter of the session timeout. Ceiling: ZooKeeper's \
                 write outage, plus two syncs if all disks are slow, because the first read of a resumed session \
                 waits until its move is logged.",
    },
    Exception {
        applies: |case| {
            !case.has_leases()
                && can_lose_quorum(case)
                && case.scenario.setup.authentication != Authentication::None
        },
        figures: &[Figure::ReadOutage],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |case, _, theirs| (theirs.outage - case.scenario.setup.ticks.sync_limit()).max(0),
        reason: "A member without a lease stops answering when its leader has been silent for `syncLimit`. With \
                 TLS, a ZooKeeper member answers for up to twice as long, because closing the link blocks. This \
                 applies only if the faults leave no quorum. Ceiling: ZooKeeper's write outage minus `syncLimit`.",
    },
    Exception {
        applies: |case| case.has_leases() && case.scenario.setup.has_read_only_mode,
        figures: &[Figure::ReadOnlyOutage],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |case, _, theirs| theirs.read_only_outage + case.scenario.setup.timeouts[0] * 5 / 12,
        reason: "A read-only client with a global session may hold locks. A member that is cut off stops \
                 answering it after a quarter of its timeout, and disconnects it after two thirds. Ceiling: \
                 ZooKeeper's figure plus the time between the two.",
    },
    Exception {
        applies: Case::has_leases,
        figures: &[Figure::LockRelease],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |case, _, theirs| theirs.lock_release + case.scenario.setup.ticks.length(),
        reason: "A timeout that starts again after an outage is rounded up to a tick, like every expiry in both \
                 servers. Ceiling: one session timeout and one tick later than ZooKeeper.",
    },
    Exception {
        applies: can_outlast_leases,
        figures: &[Figure::IdleLocksLost],
        controls: &[Variant::ZooKeeper],
        basis: Variant::Previous,
        ceiling: |_, figure, theirs| figure.of(theirs),
        reason: "A member that has no contact with a quorum also stops answering pings. Curator then gives up \
                 its session by its own timer, even if the ensemble keeps it. This applies to the same faults \
                 as exception 3. Ceiling: the previous release's figure.",
    },
    Exception {
        applies: |case| {
            election_needs_zookeeper(case)
                && case.faults().any(|fault| matches!(fault, Fault::Reconfigure(_)))
                && case.faults().any(|fault| matches!(fault, Fault::Lose(Packets::ToNameServer)))
        },
        figures: &[Figure::WriteOutage, Figure::ReadOutage],
        controls: &Variant::CONTROLS,
        basis: Variant::ZooKeeper,
        ceiling: |_, _, theirs| theirs.outage + 8000,
        reason: "While DNS is down, a ZooKeeper leader does not get as far as proposing a reconfiguration, but an \
                 Oxkeeper leader does. If it then fails, a ZooKeeper follower leaves the next leader when that \
                 configuration takes effect, which costs further elections. Ceiling: ZooKeeper's write outage \
                 plus 8 s.",
    },
    Exception {
        applies: |case| {
            case.has_leases()
                && common_sync_delay(case) > 0
                && case.faults().any(|fault| matches!(fault, Fault::Reconfigure(_)))
        },
        figures: &[Figure::WriteOutage, Figure::ReadOutage, Figure::LockRelease],
        controls: &[Variant::ZooKeeper],
        basis: Variant::ZooKeeper,
        ceiling: |case, figure, theirs| {
            let base = if figure == Figure::LockRelease { theirs.lock_release } else { theirs.outage };
            base + 3 * common_sync_delay(case)
        },
        reason: "Oxkeeper saves a committed configuration with five syncs instead of ZooKeeper's two, because it \
                 also syncs the directory. The leader confirms no contact meanwhile, so on slow disks reads pause \
                 and it can be replaced. Ceiling: three syncs more than ZooKeeper's write outage or lock release.",
    },
];

/// Returns how long a sync takes if all disks are slow, and otherwise 0.
fn common_sync_delay(case: &Case) -> Millis {
    let delay = |fault| if let Fault::SlowSyncs(Members::All, delay) = fault { Some(delay) } else { None };
    case.faults().find_map(delay).unwrap_or(0)
}

/// Slow disks leave ZooKeeper's links idle, so its retransmission timer starts up to one sync later.
fn is_drawn_blip_with_slow_disks(case: &Case) -> bool {
    let is_blip = |step: &Step| {
        matches!(step.fault, Fault::Lose(_)) && step.period.start == 0 && step.period.end <= 8000
    };
    matches!(case.origin, Origin::Drawn { .. })
        && case.faults().any(|fault| matches!(fault, Fault::SlowSyncs(..)))
        && case.scenario.steps.iter().any(is_blip)
}

fn can_outlast_leases(case: &Case) -> bool {
    case.has_leases()
        && (can_lose_quorum(case) || election_needs_zookeeper(case) || is_failover_slower_than_lease(case))
}

fn is_failover_slower_than_lease(case: &Case) -> bool {
    let setup = &case.scenario.setup;
    matches!(setup.failover, Failover::AfterSilence(silence) if silence > setup.timeouts[0] / 4)
}

/// Returns whether all members lose contact, or only two voters are left for the main fault.
fn can_lose_quorum(case: &Case) -> bool {
    case.faults().any(|fault| match fault {
        Fault::Lose(Packets::Between(Members::All, Members::All)) => true,
        Fault::Crash(Members::FirstFollower)
        | Fault::PowerLoss(Members::FirstFollower)
        | Fault::Reconfigure(RoleChange::DemoteFollower) => case.voters == 3,
        _ => false,
    })
}

/// Returns whether an Oxkeeper leader's surviving Oxkeeper followers need a ZooKeeper member for a quorum.
fn election_needs_zookeeper(case: &Case) -> bool {
    let promotes =
        case.faults().any(|fault| matches!(fault, Fault::Reconfigure(RoleChange::PromoteObserver)));
    let voters = &case.releases(Variant::Tested)[..case.voters + usize::from(promotes)];
    let survivors =
        (1..voters.len()).filter(|index| voters[*index] != Release::ZooKeeper && !case.kills(*index));
    voters[0] != Release::ZooKeeper
        && voters.contains(&Release::ZooKeeper)
        && survivors.count() <= voters.len() / 2
}

#[test]
fn no_exception_covers_a_second_holder() {
    assert!(EXCEPTIONS.iter().all(|exception| !exception.figures.contains(&Figure::TwoHolders)));
}

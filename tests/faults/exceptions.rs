//! The intended differences from ZooKeeper. None of them excuses a missed goal, or being worse than the
//! previous release.

use crate::cases::Case;
use crate::fault::Fault;
use crate::judge::Figure;
use crate::outcome::Outcome;
use crate::release::{Release, Variant};

pub struct Exception {
    pub applies: fn(&Case) -> bool,
    pub figures: &'static [Figure],
    /// The control from whose outcome the ceiling is computed.
    pub basis: Variant,
    /// The highest accepted value of a figure, before the usual margin is added.
    pub ceiling: fn(Figure, &Outcome) -> i64,
    pub reason: &'static str,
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
        },
        figures: &[Figure::WriteOutage, Figure::Disconnects],
        basis: Variant::ZooKeeper,
        ceiling: |figure, theirs| match figure {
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
        basis: Variant::ZooKeeper,
        ceiling: |_, theirs| theirs.outage + 2200,
        reason: "Oxkeeper logs the move of a resumed session. If that record reaches an idle disk first, \
                 the next writes wait for one more sync. Ceiling: ZooKeeper's write outage plus one sync, \
                 which takes 2.2 s here.",
    },
    Exception {
        applies: |case| {
            !case.scenario.mix.contains(&Release::ZooKeeper)
                && case
                    .faults()
                    .any(|fault| matches!(fault, Fault::Lose(_) | Fault::Pause(_) | Fault::Restart(_)))
        },
        figures: &[Figure::ReadOutage],
        basis: Variant::ZooKeeper,
        ceiling: |_, theirs| theirs.outage,
        reason: "A member that has no contact with a quorum stops answering, so that its clients cannot keep \
                 using locks that they have lost. ZooKeeper answers reads until `syncLimit`. This applies only \
                 to ensembles without a ZooKeeper member. Ceiling: ZooKeeper's write outage.",
    },
    Exception {
        applies: |case| matches!(case.scenario.mix.first(), Some(Release::Older | Release::Previous)),
        figures: &Figure::ALL,
        basis: Variant::Previous,
        ceiling: Figure::of,
        reason: "A leader that still runs an earlier release decides on expiry and on stepping down by the \
                 rules of that release. Ceiling: the same figure with the previous release in place of this one.",
    },
];

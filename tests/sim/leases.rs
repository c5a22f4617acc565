//! Draws `sessionLeases` and `sslQuorum`, and takes the members through the steps of turning leases off or on.

use crate::net::MemberIndex;
use crate::plan::Shape;
use oxkeeper_core::types::random::SplitMix64;

/// The settings of one member, in the order in which the manual's steps turn leases off.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Failover {
    /// The defaults, or whatever [`Shape::liveness`] says.
    Fast,
    /// `peerSilenceMs=0`.
    Slow,
    /// `peerSilenceMs=0` and `sessionLeases=false`.
    WithoutLeases,
}

const STEPS: [Failover; 3] = [Failover::Fast, Failover::Slow, Failover::WithoutLeases];

/// What the operator does about leases during a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Leases {
    On,
    Off,
    /// The run begins during one of the two rolling restarts, and each restart of a member continues them.
    TurningOff,
    TurningOn,
}

impl Leases {
    /// Returns the settings with which a member first starts.
    pub fn at_first(self, seed: u64, who: MemberIndex) -> Failover {
        let mut rng = SplitMix64::new(seed ^ 0x57e9);
        match self {
            Leases::On => Failover::Fast,
            Leases::Off => Failover::WithoutLeases,
            Leases::TurningOff | Leases::TurningOn => {
                let step = rng.below(2);
                let has_changed = rng.below(1 << 16) >> who & 1;
                STEPS[(step + has_changed) as usize]
            }
        }
    }

    /// Returns the settings with which a member restarts. A step begins only when all members have taken the one before.
    pub fn at_restart(self, members: &[Failover]) -> Failover {
        match self {
            Leases::On => Failover::Fast,
            Leases::Off => Failover::WithoutLeases,
            Leases::TurningOff if members.contains(&Failover::Fast) => Failover::Slow,
            Leases::TurningOff => Failover::WithoutLeases,
            Leases::TurningOn if members.contains(&Failover::WithoutLeases) => Failover::Slow,
            Leases::TurningOn => Failover::Fast,
        }
    }
}

/// Draws both settings, with a generator of their own, which leaves the rest of the run as it is.
pub fn draw(seed: u64, shape: &mut Shape) {
    let mut rng = SplitMix64::new(seed ^ 0x1ea5);
    shape.leases = match rng.below(20) {
        0..5 => Leases::Off,
        5 => Leases::TurningOff,
        6 => Leases::TurningOn,
        _ => Leases::On,
    };
    shape.quorum_tls = rng.below(2) == 0;
}

#[test]
fn no_member_lacks_leases_while_another_replaces_a_leader_early() {
    for (seed, leases) in (0..200).zip([Leases::TurningOff, Leases::TurningOn].into_iter().cycle()) {
        let mut members: Vec<Failover> = (0..5).map(|who| leases.at_first(seed, who)).collect();
        for who in (0..5).cycle().take(15) {
            assert!(!members.contains(&Failover::Fast) || !members.contains(&Failover::WithoutLeases));
            members[who] = leases.at_restart(&members);
        }
        let goal = if leases == Leases::TurningOff { Failover::WithoutLeases } else { Failover::Fast };
        assert_eq!(members, [goal; 5]);
    }
}

//! Draws a random fault schedule.
//!
//! Each run enables its own subset of the fault types, with its own weights. This technique is known as swarm
//! testing.
//!
//! # Invariants
//!
//! * A schedule has at least five faults.
//! * A schedule empties at most one disk and damages at most one disk. The world skips such a fault if the
//!   other members could not restore the data.

use super::{Fault, FaultKind};
use crate::heap::{MS, SECOND, Time};
use crate::net::{MemberIndex, Port};
use crate::plan::Shape;
use oxkeeper_core::types::random::SplitMix64;

/// The number of fault types that a run can enable independently. `draw_fault_kind` maps each index to its
/// fault.
const KINDS: usize = 17;

/// Draws a schedule whose faults lie between `from` and `until`.
pub fn draw(seed: u64, shape: &Shape, from: Time, until: Time) -> Vec<Fault> {
    let mut rng = SplitMix64::new(seed ^ 0xfa17);
    // Enable only some of the fault types. If all were enabled, each one would be too rare within a run to
    // have much effect.
    let mut weights = [0u64; KINDS];
    for w in &mut weights {
        *w = if rng.below(100) < 45 { 1 + rng.below(8) } else { 0 };
    }
    // Leader crashes are always enabled, which also keeps the sum of the weights above zero.
    weights[1] = weights[1].max(1);
    if !shape.reconfigures {
        weights[15] = 0;
    }
    let count = 5 + rng.below(20);
    let mut faults = Vec::new();
    let mut once = UsedOnce::default();
    for _ in 0..count {
        let at = from + rng.below(until - from);
        let what = draw_fault_kind(&mut rng, &weights, shape, &mut once);
        let lasts = length(&mut rng, &what).min(until.saturating_sub(at));
        faults.push(Fault { at, lasts, what });
    }
    faults.sort_by_key(|f| f.at);
    faults
}

/// Draws an index with a probability that is proportional to its weight.
fn pick(rng: &mut SplitMix64, weights: &[u64]) -> usize {
    let mut left = rng.below(weights.iter().sum());
    for (i, w) in weights.iter().enumerate() {
        if left < *w {
            return i;
        }
        left -= w;
    }
    1
}

/// Tracks the faults that may occur only once per run.
#[derive(Default)]
struct UsedOnce {
    wiped: bool,
    flipped: bool,
}

fn draw_fault_kind(
    rng: &mut SplitMix64,
    weights: &[u64; KINDS],
    shape: &Shape,
    once: &mut UsedOnce,
) -> FaultKind {
    let members = shape.members() as u64;
    let who = rng.below(members) as MemberIndex;
    let port = match rng.below(4) {
        0 => Some(Port::Election),
        1 => Some(Port::Quorum),
        _ => None,
    };
    match pick(rng, weights) {
        0 => FaultKind::Crash { who, op: Some(1 + rng.below(12)) },
        1 => FaultKind::CrashLeader,
        2 => FaultKind::Crash { who, op: None },
        3 => FaultKind::PowerCut,
        4 => FaultKind::Pause { who },
        5 => FaultKind::PauseLeader,
        6 => FaultKind::Cut { directions: partition(rng, members as usize), port },
        7 => FaultKind::Reset { who },
        8 => {
            let to = rng.below(members) as MemberIndex;
            FaultKind::Slow { from: who, to, extra: rng.below(2000) * MS }
        }
        9 => FaultKind::ClockJump {
            who,
            ms: rng.below(20 * 365 * 86_400) as i64 * 1000 - 10 * 365 * 86_400_000,
        },
        10 => FaultKind::DiskFull { who },
        11 => FaultKind::DiskFails { who, op: 1 + rng.below(12) },
        12 => FaultKind::Stall { who, extra: (1 + rng.below(900)) * MS },
        13 if !once.wiped => {
            once.wiped = true;
            FaultKind::Wipe { who }
        }
        16 if !once.flipped => {
            once.flipped = true;
            FaultKind::Flip { who, log: rng.below(3) != 0, dies: rng.below(3) != 0 }
        }
        14 => match rng.below(2) {
            0 => FaultKind::Disconnect,
            _ => FaultKind::Transfer { to: (rng.below(2) == 0).then_some(who) },
        },
        15 => reconfiguration(rng, shape),
        _ => FaultKind::CrashLeader,
    }
}

/// Draws a reconfiguration that removes a member, adds it back, or changes it between voter and observer.
fn reconfiguration(rng: &mut SplitMix64, shape: &Shape) -> FaultKind {
    // The first two voters are never removed, so that there is always a quorum of members that know each
    // other.
    let who = 2 + rng.below(shape.members() as u64 - 2) as MemberIndex;
    match rng.below(3) {
        0 => FaultKind::Reconfigure { joins: None, leaves: Some(who), observer: false },
        1 => FaultKind::Reconfigure { joins: Some(who), leaves: None, observer: rng.below(3) == 0 },
        _ => FaultKind::Reconfigure { joins: Some(who), leaves: None, observer: false },
    }
}

/// Draws the duration of a fault.
fn length(rng: &mut SplitMix64, what: &FaultKind) -> Time {
    let short = rng.below(2000) * MS;
    let long = rng.below(20 * SECOND);
    match what {
        FaultKind::PowerCut => 100 * MS + short,
        FaultKind::Pause { .. } | FaultKind::PauseLeader => {
            if rng.below(2) == 0 {
                short
            } else {
                long
            }
        }
        FaultKind::Wipe { .. } | FaultKind::Flip { .. } => SECOND + short,
        FaultKind::Reset { .. } | FaultKind::ClockJump { .. } | FaultKind::Disconnect => 0,
        FaultKind::Transfer { .. } | FaultKind::Reconfigure { .. } => 0,
        _ => {
            if rng.below(3) == 0 {
                short
            } else {
                long
            }
        }
    }
}

/// Draws a network partition, which may be symmetric or one-way. Returns the directions to cut.
pub fn partition(rng: &mut SplitMix64, n: usize) -> Vec<(MemberIndex, MemberIndex)> {
    let one_way = rng.below(3) == 0;
    let lone = rng.below(n as u64) as usize;
    let side: Vec<bool> = (0..n).map(|_| rng.below(2) == 0).collect();
    let cut = match rng.below(5) {
        // One member is isolated.
        0 => pairs(n, |a, b| a == lone || b == lone),
        // Each member is on a random side.
        1 => pairs(n, |a, b| side[a] != side[b]),
        // A majority is separated from a minority.
        2 => pairs(n, |a, b| ((a + lone) % n <= n / 2) != ((b + lone) % n <= n / 2)),
        // There are two sides, and one member can still reach both.
        3 => pairs(n, |a, b| a != lone && b != lone && side[a] != side[b]),
        // The members form a ring, in which each one reaches only its two neighbours.
        _ => pairs(n, |a, b| (a + 1) % n != b && (b + 1) % n != a),
    };
    match one_way {
        true => cut
            .into_iter()
            .filter(|(a, b)| (*a == lone) != (*b == lone) || a < b)
            .filter(|(a, _)| *a != lone)
            .collect(),
        false => cut,
    }
}

fn pairs(n: usize, cut: impl Fn(usize, usize) -> bool) -> Vec<(MemberIndex, MemberIndex)> {
    let all = (0..n).flat_map(|a| (0..n).map(move |b| (a, b)));
    all.filter(|(a, b)| a != b && cut(*a, *b)).collect()
}

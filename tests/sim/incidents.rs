//! Draws runs that consist of a few incidents, of the kind that a site has in production.
//!
//! The faults of `faults/draw.rs` are short and independent, so one of them usually ends the outage that another has
//! caused. An incident instead draws a setting, such as a member that is already down, adds one fault that can outlast
//! `syncLimit`, and then leaves the ensemble alone. I17 and I19 to I21 judge how it copes.

use crate::faults::{FaultKind, partition};
use crate::heap::{MS, SECOND, Time};
use crate::net::{MemberIndex, Port};
use crate::plan::Plan;
use crate::silence::{AT, add, isolate};
use oxkeeper_core::types::random::SplitMix64;

/// The time from the start of an incident to its main fault.
const PRELUDE: Time = 4 * SECOND;

/// Draws incidents for an ensemble of Oxkeeper servers.
pub fn native(plan: &mut Plan) {
    plan.use_site_settings();
    let mut rng = SplitMix64::new(plan.seed ^ 0x1c1d);
    let shape = &mut plan.shape;
    shape.voters = shape.voters.min(5);
    shape.crowd = 0;
    shape.clients = 6;
    shape.think_time = 500 * MS;
    // A pending write blocks all later replies, so only idle clients stay with a member that has no leader.
    shape.idlers = 3;
    shape.mix.writes = 90;
    plan.faults = Some(Vec::new());
    let mut at = AT;
    while at < plan.length || plan.schedule().len() < 5 {
        at = incident(plan, &mut rng, at) + 6 * SECOND + rng.below(10 * SECOND);
    }
    plan.length = at;
    plan.leader_within = Some(7 * SECOND);
}

/// Like [`native`], at some stage of a migration: at least one member behaves like ZooKeeper, and at least one does not.
pub fn mixed(plan: &mut Plan) {
    let mut rng = SplitMix64::new(plan.seed ^ 0x3a7a);
    plan.shape.voters = plan.shape.voters.min(5);
    let members = plan.shape.members() as u64;
    plan.shape.zookeepers = match rng.below(2) {
        0 => 1 << rng.below(members),
        _ => 1 + rng.below((1 << members) - 2) as u16,
    };
    native(plan);
}

/// Adds an incident that begins at `from`, and returns the time at which it ends.
fn incident(plan: &mut Plan, rng: &mut SplitMix64, from: Time) -> Time {
    plan.roles_from.push(from);
    let at = from + PRELUDE;
    let sync_time = plan.shape.ticks.sync_time();
    let lasts = 500 * MS
        + match rng.below(4) {
            0 => rng.below(3 * SECOND),
            1 | 2 => rng.below(sync_time),
            _ => sync_time + rng.below(20 * SECOND),
        };
    add_setting(plan, rng, from, PRELUDE + lasts);
    let what = main_fault(plan, rng);
    add(plan, at, lasts, what);
    if rng.below(2) == 0 {
        let number = rng.below(plan.shape.clients as u64) as usize;
        add(plan, from + rng.below(2 * PRELUDE), 0, FaultKind::ClientDies { number });
    }
    let ends = plan.faults.iter().flatten().map(|fault| fault.at + fault.lasts);
    ends.max().unwrap_or(at)
}

/// Adds what is already wrong, or in progress, when the main fault begins.
fn add_setting(plan: &mut Plan, rng: &mut SplitMix64, from: Time, lasts: Time) {
    let voters = plan.shape.voters;
    let who = rng.below(voters as u64 - 1) as MemberIndex;
    let lasts = lasts + rng.below(30 * SECOND);
    match rng.below(8) {
        0 => add(plan, from, lasts, FaultKind::Crash { who, op: None }),
        1 | 2 => add(plan, from, lasts, FaultKind::PowerOff { who }),
        3 | 4 if plan.shape.observers > 0 => {
            // The main fault hits some step of the reconfiguration.
            let lead = rng.below(3 * (plan.shape.network_delay + plan.shape.sync_time) + 2 * MS);
            let joins = Some(voters + rng.below(plan.shape.observers as u64) as usize);
            add(
                plan,
                from + PRELUDE - lead,
                0,
                FaultKind::Reconfigure { joins, leaves: None, observer: false },
            );
        }
        5 if plan.shape.zookeepers == 0 => {
            add(plan, from + rng.below(PRELUDE), SECOND, FaultKind::Flip { who, log: true, dies: true })
        }
        // Earlier incidents have driven the clients to a few members.
        _ => add(plan, from, 0, FaultKind::Disconnect),
    }
}

fn main_fault(plan: &Plan, rng: &mut SplitMix64) -> FaultKind {
    let members = plan.shape.members();
    let leader = plan.shape.voters - 1;
    let who = if rng.below(2) == 0 { leader } else { rng.below(members as u64) as MemberIndex };
    // Earlier releases answer no probes either, and drop their link after any blip.
    if plan.shape.zookeepers != 0 && rng.below(4) == 0 {
        return FaultKind::Reset { who: rng.below(leader as u64) as MemberIndex };
    }
    match rng.below(12) {
        0 | 1 => FaultKind::PowerOff { who },
        2 => FaultKind::Crash { who, op: None },
        3 => FaultKind::Pause { who },
        4 => FaultKind::Reset { who: rng.below(members as u64) as MemberIndex },
        5 | 6 => isolate(who, members),
        7 | 8 => {
            let port = [None, None, Some(Port::Election), Some(Port::Quorum)][rng.below(4) as usize];
            FaultKind::Cut { directions: partition(rng, members), port }
        }
        9 => FaultKind::FlapLeader { down: 2 * SECOND, up: 2 * SECOND + rng.below(6 * SECOND) },
        _ => FaultKind::Flap {
            directions: (0..members)
                .filter(|other| *other != who)
                .flat_map(|other| [(who, other), (other, who)])
                .collect(),
            down: 500 * MS + rng.below(3 * SECOND),
            up: 500 * MS + rng.below(3 * SECOND),
        },
    }
}

//! Faults: a schedule that is drawn before the run, so that it can be shortened afterwards.
//!
//! # Invariants
//!
//! * The schedule depends on nothing but its seed and the shape of the world; the run depends on
//!   it only through the faults, so that a shorter schedule replays as exactly.
//! * Every fault ends before the liveness phase.

mod draw;
mod shrink;

pub use draw::draw;
pub use shrink::shrink;

use crate::heap::{SECOND, Time};
use crate::net::{Port, Who};
use std::fmt;

/// A fault, when it comes, and for how long.
#[derive(Clone, PartialEq, Debug)]
pub struct Fault {
    /// When.
    pub at: Time,
    /// For how long, where it has a length.
    pub lasts: Time,
    pub what: What,
}

/// What goes wrong.
#[derive(Clone, PartialEq, Debug)]
pub enum What {
    /// A process dies, at once or in the middle of the n-th disk operation from then on.
    Crash { who: Who, op: Option<u64> },
    /// The same, and of all images that its disk may then hold it holds this one: see [`crate::images`].
    Image { who: Who, op: u64, number: usize },
    /// A process dies, and this one of all ways to damage a file happens to its disk before it starts again.
    Damage { who: Who, number: usize },
    /// Whoever leads then dies.
    CrashLeader,
    /// All processes die at one instant.
    PowerCut,
    /// A process stands still.
    Pause { who: Who },
    /// Whoever leads then stands still.
    PauseLeader,
    /// Directions are cut, on one port or on both.
    Cut { directions: Vec<(Who, Who)>, port: Option<Port> },
    /// The connections of a member end, a prefix delivered.
    Reset { who: Who },
    /// A direction is slow.
    Slow { from: Who, to: Who, extra: Time },
    /// The wall clock jumps, ms.
    Wall { who: Who, ms: i64 },
    /// The disk has no room.
    Full { who: Who },
    /// The disk fails from its n-th operation on; an operator replaces nothing but starts it again.
    DiskFails { who: Who, op: u64 },
    /// Every disk operation takes longer.
    Stall { who: Who, extra: Time },
    /// The disk completes no write until the fault ends.
    Freeze { who: Who },
    /// The process dies and its disk is emptied.
    Wipe { who: Who },
    /// All processes die, and all disks but one with the whole history are emptied. The members start in any order, and
    /// the one with the data is not heard for the length of the fault.
    WipeMajority,
    /// All processes die, perhaps with their machines' `power`, and all disks but one are emptied. The member with the
    /// data starts at once, and the others at the end of the fault.
    LastCopyStartsFirst { power: bool },
    /// The same, but the empty members start at once. The fault lasts for longer than they wait for the other one.
    LastCopyStartsLate,
    /// The process dies and its `dataLogDir` is emptied.
    LoseLogDisk { who: Who },
    /// The process dies, and a bit flips in a record that was logged long ago.
    FlipOldRecord { who: Who },
    /// A bit of a file of the log, or of a snapshot, flips; the process dies with it, or lives on.
    Flip { who: Who, log: bool, dies: bool },
    /// Clients lose their connections.
    Disconnect,
    /// The leader is asked to hand over.
    Transfer { to: Option<Who> },
    /// An operator asks the standby site for a planned switch, until it serves.
    SwitchSites,
    /// The active site loses its connection to the other one, then its power. An operator promotes the other one. Then the
    /// old site starts again, and stays cut off for the length of the fault.
    LoseSite,
    /// The same, but one follower of the old site keeps running.
    LoseSiteButOne,
    /// An operator asks this member for a promotion that must fail, and gives up.
    FailPromotion { who: Who },
    /// A member leaves the ensemble, or joins it, by a client's request.
    Reconfigure { joins: Option<Who>, leaves: Option<Who>, observer: bool },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let s = |t: Time| t as f64 / SECOND as f64;
        write!(f, "{:9.3} s, {:7.3} s long: {:?}", s(self.at), s(self.lasts), self.what)
    }
}

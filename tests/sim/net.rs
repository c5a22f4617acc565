//! The simulated network between members: which members can reach each other on which port, and how long
//! messages take.
//!
//! Connections behave like TCP streams. A partition is modelled as a *cut* of one direction between two
//! members. Data that is sent in a cut direction is held back, as if the sender's kernel kept retransmitting
//! it, until the cut heals or the connection ends. With `Shape::tcp_backoff`, it is released only at the
//! first retransmission after the cut has healed.
//!
//! # Invariants
//!
//! * Data within one direction of a connection is never reordered.
//! * When a connection ends, the data that it has delivered is a prefix of the data that was sent.

use crate::heap::{MS, Time};
use bytes::Bytes;
use oxkeeper_core::types::random::SplitMix64;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The zero-based index of a member. The member's server id is the index plus one.
pub type MemberIndex = usize;

/// The two ports on which members talk to each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Port {
    /// Carries election notifications and heartbeats.
    Election,
    /// Carries the traffic between a leader and its learners.
    Quorum,
}

/// A connection between a learner and its leader, or the follower that relays for it.
///
/// Its two ends are numbered: 0 is the end that dialled, and 1 is the end that accepted. The arrays below are
/// indexed by end.
pub struct QuorumConnection {
    /// The member that dialled, and its link id for this connection.
    pub dialler: (MemberIndex, u64),
    /// The member that accepted, and its link id for this connection.
    pub acceptor: (MemberIndex, u64),
    /// The incarnations (`Machine::life`) of the two processes when the connection was made. The connection
    /// does not survive a restart of either.
    pub lives: (u32, u32),
    /// Whether each end is still open.
    pub open: [bool; 2],
    /// The arrival time of the most recent data sent from each end. Later data must not arrive before it.
    pub last_arrival: [Time; 2],
    /// The transactions contained in the snapshot that was sent over this connection. The simulator uses them
    /// to update its record of the learner's log.
    pub snapshot: Option<crate::history::Log>,
    /// The data from each end that a cut is holding back. `None` marks the end of the stream.
    pub held: [VecDeque<Option<Vec<u8>>>; 2],
    /// When the oldest data in `held` was sent.
    pub held_since: [Option<Time>; 2],
}

/// A message on an election connection, in runs that simulate dialling.
pub struct Segment {
    pub connection: u64,
    pub payload: Payload,
    pub sent: Time,
}

pub enum Payload {
    /// The first message on a connection, which identifies the member that dialled.
    Hello,
    /// A notification, a probe or a heartbeat.
    Frame(Bytes),
    Close,
}

/// The state of the network between the members.
pub struct Net {
    /// The directions that are cut, as (sender, receiver, port).
    cut: BTreeSet<(MemberIndex, MemberIndex, Port)>,
    /// The extra delay of each slow direction.
    slow: BTreeMap<(MemberIndex, MemberIndex), Time>,
    /// The quorum connections, by connection number.
    pub pipes: BTreeMap<u64, QuorumConnection>,
    next: u64,
    /// The mean delay of a message, in addition to [`MIN_DELAY`].
    pub mean: Time,
    /// For each direction, the newest notification that is waiting for a cut to heal. This is used in runs
    /// that do not simulate dialling.
    pub waiting: BTreeMap<(MemberIndex, MemberIndex), Vec<u8>>,
    /// For each direction, the segments that are waiting for a cut to heal.
    pub unsent: BTreeMap<(MemberIndex, MemberIndex), Vec<Segment>>,
    /// For each direction, the arrival time of the most recent message to the election port.
    last_note: BTreeMap<(MemberIndex, MemberIndex), Time>,
    /// For each sender and election connection that is waiting to retransmit, the time of that retransmission.
    pub resumes: BTreeMap<(MemberIndex, u64), Time>,
    /// The election connections up to this number carry nothing.
    pub forgotten_up_to: u64,
    pub blocked_quorum_port: Option<MemberIndex>,
    /// The hosts that have lost power, and so send and receive nothing.
    pub dark: BTreeSet<MemberIndex>,
    pub do_dials_fail: bool,
    pub handshake_delay: Time,
    rng: SplitMix64,
}

/// The minimum delay of a message.
const MIN_DELAY: Time = MS / 20;

impl Net {
    /// Creates a fully connected network. `mean` is the mean delay in addition to [`MIN_DELAY`].
    pub fn new(seed: u64, mean: Time) -> Net {
        Net {
            cut: BTreeSet::new(),
            slow: BTreeMap::new(),
            pipes: BTreeMap::new(),
            next: 0,
            mean,
            waiting: BTreeMap::new(),
            unsent: BTreeMap::new(),
            last_note: BTreeMap::new(),
            resumes: BTreeMap::new(),
            forgotten_up_to: 0,
            blocked_quorum_port: None,
            dark: BTreeSet::new(),
            do_dials_fail: false,
            handshake_delay: 0,
            rng: SplitMix64::new(seed),
        }
    }

    /// Returns whether messages from `from` currently reach `to` on this port.
    pub fn reaches(&self, from: MemberIndex, to: MemberIndex, port: Port) -> bool {
        !self.cut.contains(&(from, to, port)) && !self.dark.contains(&from) && !self.dark.contains(&to)
    }

    /// Returns whether both directions work, which a TCP connection requires.
    pub fn connects(&self, from: MemberIndex, to: MemberIndex, port: Port) -> bool {
        self.reaches(from, to, port) && self.reaches(to, from, port)
    }

    /// Returns whether `from` can open a connection to the quorum port of `to`.
    pub fn accepts(&self, from: MemberIndex, to: MemberIndex) -> bool {
        self.connects(from, to, Port::Quorum) && self.blocked_quorum_port != Some(to) && !self.do_dials_fail
    }

    /// Cuts the direction from `from` to `to` on one port.
    pub fn cut(&mut self, from: MemberIndex, to: MemberIndex, port: Port) {
        self.cut.insert((from, to, port));
    }

    /// Restores a direction that was cut.
    pub fn heal(&mut self, from: MemberIndex, to: MemberIndex, port: Port) {
        self.cut.remove(&(from, to, port));
    }

    /// Removes all cuts and extra delays.
    pub fn heal_all(&mut self) {
        self.cut.clear();
        self.dark.clear();
        self.slow.clear();
    }

    /// Delays every message from `from` to `to` by `extra`. A value of 0 removes the delay.
    pub fn slow(&mut self, from: MemberIndex, to: MemberIndex, extra: Time) {
        match extra {
            0 => self.slow.remove(&(from, to)),
            _ => self.slow.insert((from, to), extra),
        };
    }

    /// Draws the delay of one message. The random part is exponentially distributed, to model queueing in
    /// switches.
    pub fn draw_delay(&mut self, from: MemberIndex, to: MemberIndex) -> Time {
        let extra = self.slow.get(&(from, to)).copied().unwrap_or(0);
        MIN_DELAY + exponential(&mut self.rng, self.mean) + extra
    }

    /// Draws the arrival time of a message that is sent to an election port at `now`. The message never
    /// arrives before an earlier one in the same direction.
    pub fn note_arrival(&mut self, from: MemberIndex, to: MemberIndex, now: Time) -> Time {
        let at = now + self.draw_delay(from, to);
        let last = self.last_note.entry((from, to)).or_insert(0);
        *last = at.max(*last);
        *last
    }

    /// Returns a number that identifies a dial or a connection, and is unique within the run.
    pub fn next_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Opens a quorum connection and returns its number.
    pub fn connect(
        &mut self,
        dialler: (MemberIndex, u64),
        acceptor: (MemberIndex, u64),
        lives: (u32, u32),
    ) -> u64 {
        self.next += 1;
        let pipe = QuorumConnection {
            dialler,
            acceptor,
            lives,
            open: [true; 2],
            last_arrival: [0; 2],
            snapshot: None,
            held: [VecDeque::new(), VecDeque::new()],
            held_since: [None; 2],
        };
        self.pipes.insert(self.next, pipe);
        self.next
    }

    /// Removes the connections that are closed at both ends.
    pub fn sweep(&mut self) {
        self.pipes.retain(|_, p| p.open != [false; 2]);
    }

    /// Returns the numbers of the quorum connections that have one end at `who`.
    pub fn pipes_at(&self, who: MemberIndex) -> Vec<u64> {
        let at = |p: &QuorumConnection| p.dialler.0 == who || p.acceptor.0 == who;
        self.pipes.iter().filter(|(_, p)| at(p)).map(|(n, _)| *n).collect()
    }
}

impl QuorumConnection {
    /// Returns which end belongs to `who`: 0 if it dialled, and 1 if it accepted.
    pub fn end(&self, who: MemberIndex) -> usize {
        usize::from(self.dialler.0 != who)
    }

    /// Returns the member and the link id at one end.
    pub fn at(&self, end: usize) -> (MemberIndex, u64) {
        if end == 0 { self.dialler } else { self.acceptor }
    }

    /// Returns the incarnation of the process at one end.
    pub fn life(&self, end: usize) -> u32 {
        if end == 0 { self.lives.0 } else { self.lives.1 }
    }
}

/// Returns the first time from `now` on at which Linux retransmits data that was first sent at `sent`.
pub fn retransmission(sent: Time, now: Time) -> Time {
    let mut pause = 200 * MS;
    let mut at = sent;
    while at < now {
        at += pause;
        pause *= 2;
    }
    at
}

/// Draws from an exponential distribution with the given mean. The result is capped at 20 times the mean.
pub fn exponential(rng: &mut SplitMix64, mean: Time) -> Time {
    let unit = (rng.below(1 << 30) + 1) as f64 / (1u64 << 30) as f64;
    ((-unit.ln() * mean as f64) as Time).min(mean.saturating_mul(20))
}

//! The faults of which scenarios consist, and their timing.

use std::ops::Range;

/// A time or duration in milliseconds. In a scenario, the main fault begins at time 0.
pub type Millis = i64;

/// How long before the main fault a background fault begins. The JVM's DNS cache expires within this time.
pub const LEAD_IN: Millis = 4000;
/// How long a lasting fault lasts. ZooKeeper has enough time to reach `syncLimit` and elect a new leader.
pub const LASTING: Millis = 15_000;

/// Members, by the roles that they had before the first fault. Later elections do not change the selection,
/// so all variants face the same faults.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Members {
    All,
    Leader,
    Followers,
    /// The follower with the lowest id, which loses an election between equal logs.
    FirstFollower,
    /// The follower with the highest id, which wins an election between equal logs.
    LastFollower,
    FollowersExceptFirst,
    AllExceptFirstFollower,
    /// The observer if there is one, and otherwise the last follower.
    LastMember,
}

impl Members {
    /// Returns indexes into a list of `size` members: the leader, the followers and then the observers.
    pub fn indexes(self, voters: usize, size: usize) -> Vec<usize> {
        let includes = |index: &usize| match self {
            Members::All => true,
            Members::Leader => *index == 0,
            Members::Followers => (1..voters).contains(index),
            Members::FirstFollower => *index == 1,
            Members::LastFollower => *index == voters - 1,
            Members::LastMember => *index == size - 1,
            Members::FollowersExceptFirst => (2..voters).contains(index),
            Members::AllExceptFirstFollower => *index != 1,
        };
        (0..size).filter(includes).collect()
    }
}

/// A selection of the packets that members send. The clients' packets are never included.
#[derive(Clone, Copy, Debug)]
pub enum Packets {
    Between(Members, Members),
    OneWay {
        from: Members,
        to: Members,
    },
    /// A random share of the packets between all members.
    Random {
        percent: u8,
    },
    ToQuorumPort(Members),
    ToElectionPorts,
    /// The packets of election connections that existed before the first fault.
    OldElectionConnections,
    /// The leader's packets to these followers, on the links that existed before the first fault.
    OldLinksTo(Members),
    /// Data on new connections to the leader. They can be opened, but their TLS handshake stalls.
    NewLinkHandshakes,
    ToNameServer,
    ToKdc,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleChange {
    PromoteObserver,
    /// The first follower becomes an observer.
    DemoteFollower,
}

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Lose(Packets),
    /// The process is killed. Its host resets the connections.
    Crash(Members),
    /// The host disappears without closing any connection.
    PowerLoss(Members),
    /// A member returns after a crash or a power loss.
    Restart(Members),
    /// A client asks the leader for a reconfiguration.
    Reconfigure(RoleChange),
    /// Two clients that hold locks disappear. This happens in every run.
    ClientsDie,
    Pause(Members),
    SlowSyncs(Members, Millis),
    /// The name server answers SERVFAIL.
    DnsErrors,
}

impl Fault {
    pub fn during(self, period: Range<Millis>) -> Step {
        Step { fault: self, period }
    }

    /// Returns a step for a fault that has no end.
    pub fn at(self, time: Millis) -> Step {
        self.during(time..time)
    }

    pub fn lasting(self) -> Step {
        self.during(0..LASTING)
    }

    /// Returns a lasting step that is already in effect when the main fault begins.
    pub fn in_background(self) -> Step {
        self.during(-LEAD_IN..LASTING)
    }
}

/// A fault, and the period in which it is in effect.
#[derive(Clone, Debug)]
pub struct Step {
    pub fault: Fault,
    pub period: Range<Millis>,
}

impl Step {
    /// Postpones the step. A background fault only ends later, so it remains in the background.
    pub fn delayed(&self, delay: Millis) -> Step {
        let Range { start, end } = self.period;
        let start = if start < 0 { start } else { start + delay };
        self.fault.during(start..end + delay)
    }
}

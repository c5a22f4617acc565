//! The configuration of an ensemble and its clients.

use std::fmt;

use crate::fault::Millis;

/// The session timeout of the clients that die while they hold a lock.
pub const DEAD_CLIENT_TIMEOUT: Millis = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ticks {
    length: Millis,
    sync_limit: i64,
}

impl Ticks {
    /// The ticks of ZooKeeper's sample configuration.
    pub const DEFAULT: Ticks = Ticks { length: 2000, sync_limit: 5 };
    /// The ticks of Huawei's MRS.
    pub const MRS: Ticks = Ticks { length: 4000, sync_limit: 15 };
    const INIT_LIMIT: i64 = 10;

    pub fn length(self) -> Millis {
        self.length
    }

    pub fn sync_limit(self) -> Millis {
        self.length * self.sync_limit
    }

    pub fn init_limit(self) -> Millis {
        self.length * Ticks::INIT_LIMIT
    }

    pub fn lines(self) -> Vec<String> {
        vec![
            format!("tickTime={}", self.length),
            format!("syncLimit={}", self.sync_limit),
            format!("initLimit={}", Ticks::INIT_LIMIT),
        ]
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Authentication {
    None,
    /// Kerberos for members and clients, and TLS between the members.
    Kerberos,
    /// The same, after the tickets that the members started with have expired.
    AgedTickets,
}

/// How Oxkeeper members react to silence. ZooKeeper ignores these keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failover {
    Default,
    AfterSilence(Millis),
    WithoutLeases,
}

impl Failover {
    pub fn lines(self) -> Vec<String> {
        match self {
            Failover::Default => Vec::new(),
            Failover::AfterSilence(silence) => vec![format!("peerSilenceMs={silence}")],
            Failover::WithoutLeases => vec!["peerSilenceMs=0".to_owned(), "sessionLeases=false".to_owned()],
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Setup {
    pub failover: Failover,
    pub ticks: Ticks,
    pub authentication: Authentication,
    pub observers: usize,
    pub has_read_only_mode: bool,
    /// The shorter and the longer session timeout.
    pub timeouts: [Millis; 2],
    /// The time between two requests of a session.
    pub interval: Millis,
}

impl Setup {
    pub const DEFAULT: Setup = Setup {
        failover: Failover::Default,
        ticks: Ticks::DEFAULT,
        authentication: Authentication::Kerberos,
        observers: 0,
        has_read_only_mode: false,
        timeouts: [10_000, 30_000],
        interval: 500,
    };
    pub const LONG_TICKS: Setup = Setup { ticks: Ticks::MRS, ..Setup::DEFAULT };
    pub const AGED_TICKETS: Setup = Setup { authentication: Authentication::AgedTickets, ..Setup::DEFAULT };
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [short, long] = self.timeouts.map(|timeout| timeout / 1000);
        write!(f, "syncLimit {} s, sessions {short} and {long} s", self.ticks.sync_limit() / 1000)?;
        if self.authentication != Authentication::None {
            f.write_str(", Kerberos")?;
        }
        if self.has_read_only_mode {
            f.write_str(", read-only mode")?;
        }
        self.failover.lines().iter().try_for_each(|line| write!(f, ", {line}"))
    }
}

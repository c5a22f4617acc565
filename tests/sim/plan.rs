//! What a run shall be: everything that decides it.
//!
//! # Invariants
//!
//! * Equal plans give equal runs, to the last byte of the trace.
//! * A plan without a schedule of its own draws it from the seed.

use crate::clients::Mix;
use crate::faults::Fault;
use crate::heap::{MS, SECOND, Time};
use crate::net::Who;
use oxkeeper::driver::SplitMix64;
use oxkeeper::replica::member::MemberConfig;
use oxkeeper::zab::leader::LagLimits;
use std::collections::BTreeSet;
use std::time::Duration;

/// Requests that take several steps (`world/load.rs`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Load {
    /// Closed-loop clients send long multis to the leader, while a large session and a container expire.
    ClosedLoop,
    /// A follower's client closes a large session between two writes of another client.
    LargeClose,
    /// A multi checks a long ACL many times.
    LongAcl,
    /// A follower's client sends a multi of sequential `create2` that crosses the overflow of the parent's counter.
    SequenceOverflow,
}

/// How members watch each other and their disks.
#[derive(Clone, Copy, Debug)]
pub struct Liveness {
    pub ping_interval: Time,
    /// `peerSilenceMs` of every other member, beginning with the first and with the second. It is the disk's patience too.
    pub silence: [Option<Time>; 2],
    /// Replaces the bound on what may wait for a stalled disk.
    pub stalled_backlog: Option<usize>,
}

impl Liveness {
    /// The defaults of a server.
    pub const DEFAULT: Liveness =
        Liveness { ping_interval: 100 * MS, silence: [Some(SECOND); 2], stalled_backlog: None };

    /// Most seeds ping less often than a server does, which saves time.
    fn draw(seed: u64) -> Liveness {
        let mut rng = SplitMix64::new(seed ^ 0xbea7);
        let [short, long] = [Some(SECOND), Some(2 * SECOND)];
        let choices =
            [[None, None], [short, short], [short, short], [long, long], [short, long], [None, short]];
        Liveness {
            ping_interval: if seed % 5 == 3 { 100 * MS } else { 250 * MS },
            silence: choices[rng.below(choices.len() as u64) as usize],
            stalled_backlog: (rng.below(4) == 0).then_some(4096),
        }
    }

    pub fn configure(&self, who: Who, config: &mut MemberConfig) {
        config.ping_interval = Duration::from_nanos(self.ping_interval);
        config.peer_silence = self.silence[who % 2].map(Duration::from_nanos);
        config.disk_stall_timeout = config.peer_silence.unwrap_or(config.disk_stall_timeout);
        config.stalled_backlog_bytes = self.stalled_backlog.unwrap_or(config.stalled_backlog_bytes);
    }
}

/// What a scripted run requires at a given time.
#[derive(Clone, Copy, Debug)]
pub enum Expect {
    /// So many leaders have been established since the start, and a majority serves under the last one.
    Leaders(usize),
    /// Something is committed within the next two seconds.
    Writes,
    Serves(Who),
    /// This member serves no clients.
    Away(Who),
}

/// The shape of the world.
#[derive(Clone, Debug)]
pub struct Shape {
    /// Members that vote at the beginning.
    pub voters: usize,
    /// Members that observe.
    pub observers: usize,
    /// Are the observers a second site?
    pub second_site: bool,
    /// Observers learn from followers. In a second site the seed decides this.
    pub relays: bool,
    /// The first member begins with the data of a standalone server, and the others with none.
    pub grows: bool,
    /// `dataLogDir` is not `dataDir`.
    pub separate_log_dir: bool,
    /// Empty members wait for silent voters, and disks refresh their marks and the committed zxid, as in a real server.
    pub guards_data: bool,
    /// Members dial each other as production does (`world/channels.rs`, `world/dials.rs`). Otherwise any two running
    /// members have an election connection at once, and a dial of the quorum port is a single attempt.
    pub dials: bool,
    /// Every member has two addresses, and the one at this position never answers. Needs `dials`.
    pub silent_address: Option<usize>,
    /// Do reconfigurations happen?
    pub reconfigures: bool,
    pub clients: usize,
    /// Requests that a client keeps under way.
    pub depth: usize,
    /// Mean time between a client's requests.
    pub think: Time,
    /// Only the first client writes, and it does not connect to a member that is cut off.
    pub single_writer: bool,
    /// From then until the faults end, all clients but the first only ping.
    pub idle_from: Option<Time>,
    /// Clients open their sessions with a short timeout and resume them with a long one.
    pub timeouts_grow: bool,
    /// Mean delay of the network.
    pub way: Time,
    /// Mean time of a sync.
    pub sync: Time,
    /// What clients ask.
    pub mix: Mix,
    /// `snapCount`.
    pub snap_count: u32,
    /// `commitLogCount`.
    pub window: usize,
    /// The world begins with a history that ends so far before the end of its epoch's counter.
    pub left: Option<u32>,
    /// The counter before which a leader steps down, if epochs are shorter than 32 bits allow.
    pub epoch_end: Option<u32>,
    /// Do the clocks of members drift, each by up to a twentieth?
    pub drifts: bool,
    /// `localSessionsEnabled` and `localSessionsUpgradingEnabled`.
    pub local: bool,
    /// `readonlymode.enabled`, and clients that would read where nobody leads.
    pub read_only: bool,
    /// `linearizableSync`, which is on by default.
    pub linear: bool,
    /// Sessions with ephemerals that begin together and fall silent together, beside the clients.
    pub crowd: usize,
    /// Has its first session more ephemerals than one step may delete?
    pub large_session: bool,
    /// Does its first session make more children, containers, ACLs, watches and log than one step may go through?
    pub large_tables: bool,
    /// Do all its sessions watch a parent that gets hundreds of children by one transaction?
    pub fan_out: bool,
    /// Does its first session send a multi with more parts than one step may take?
    pub long_multi: bool,
    /// What a group of additional clients does with long requests.
    pub load: Option<Load>,
    /// Is each notification and each part of a multi a step of its own, as thousands of them are in production?
    pub small_steps: bool,
    /// Does a follower take commits that arrive together at once, as the server does where they are in one read?
    pub commit_batches: bool,
    pub liveness: Liveness,
}

impl Shape {
    pub fn members(&self) -> usize {
        self.voters + self.observers
    }

    /// Drawn from the seed: every run has a shape of its own.
    pub fn draw(seed: u64) -> Shape {
        let mut rng = SplitMix64::new(seed ^ 0x5a4e);
        let voters = [3, 3, 3, 3, 5, 5, 7][rng.below(7) as usize];
        let observers = [0, 0, 1, 2][rng.below(4) as usize];
        let clients = 3 + rng.below(3) as usize;
        Shape {
            voters,
            observers,
            second_site: false,
            relays: false,
            grows: false,
            separate_log_dir: false,
            guards_data: false,
            dials: seed % 7 == 5,
            silent_address: (seed % 28 == 26).then_some((seed / 28 % 2) as usize),
            reconfigures: rng.below(4) == 0,
            clients,
            depth: [1, 1, 4][rng.below(3) as usize],
            // Ten to thirty requests a second over all clients.
            think: clients as Time * SECOND / (10 + rng.below(20)),
            single_writer: false,
            idle_from: None,
            timeouts_grow: false,
            way: [MS / 10, MS, 5 * MS][rng.below(3) as usize],
            sync: [MS / 5, 2 * MS, 10 * MS][rng.below(3) as usize],
            mix: Mix { writes: 50 + rng.below(40), watches: rng.below(50), registers: 2 + rng.below(5) },
            snap_count: [20, 60, 100_000][rng.below(3) as usize],
            window: [5, 20, 500][rng.below(3) as usize],
            left: (rng.below(10) == 0).then(|| rng.below(200) as u32),
            epoch_end: epoch_end(seed),
            drifts: rng.below(3) == 0,
            linear: rng.below(8) != 0,
            local: false,
            read_only: false,
            crowd: if seed % 25 == 24 { 300 } else { 0 },
            large_session: false,
            large_tables: false,
            fan_out: false,
            long_multi: false,
            load: None,
            small_steps: seed % 9 == 5,
            commit_batches: seed % 10 == 8,
            liveness: Liveness::draw(seed),
        }
        .with_modes(&mut rng)
    }

    /// A server that only reads has no sessions to give but local ones.
    fn with_modes(self, rng: &mut SplitMix64) -> Shape {
        let local = rng.below(3) == 0;
        Shape { local, read_only: local && rng.below(3) != 0, ..self }
    }
}

/// Every eighth seed or so uses epochs up. Its own generator, so that the other seeds' worlds do not depend
/// on it; its constant leaves out the seeds that the tables of defects name.
fn epoch_end(seed: u64) -> Option<u32> {
    let mut rng = SplitMix64::new(seed ^ 0x12af);
    (rng.below(8) == 0).then(|| 100 + rng.below(900) as u32)
}

/// A run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Decides everything that is drawn.
    pub seed: u64,
    /// The world.
    pub shape: Shape,
    /// How far a learner may lag.
    pub pace: LagLimits,
    /// Virtual time of the phase with faults.
    pub length: Time,
    /// The schedule; `None` draws it.
    pub faults: Option<Vec<Fault>>,
    /// When each member first starts. The times of the members that are not listed are drawn.
    pub starts: Vec<Time>,
    /// For how long a running member may be without service, in runs whose faults allow such a bound.
    pub longest_outage: Option<Time>,
    pub clients_notice: Disruption,
    /// What must hold at which time, in ascending order.
    pub expectations: Vec<(Time, Expect)>,
    /// Is the trace printed?
    pub print: bool,
    /// The only checker that is on.
    pub only: Option<u8>,
    /// Checkers that are off.
    pub off: BTreeSet<u8>,
    /// Acknowledged writes that a run has at least.
    pub writes: u64,
    /// One of so many promises is held against a recovered crash image.
    pub image_every: u64,
}

impl Plan {
    /// The plan of a seed.
    pub fn of(seed: u64) -> Plan {
        Plan {
            seed,
            shape: Shape::draw(seed),
            pace: if seed % 18 == 14 {
                LagLimits { large: 100, lag: 100, ..LagLimits::default() }
            } else {
                LagLimits::default()
            },
            length: 116 * SECOND,
            faults: None,
            starts: Vec::new(),
            longest_outage: None,
            clients_notice: Disruption::Timeouts,
            expectations: Vec::new(),
            print: false,
            only: None,
            off: BTreeSet::new(),
            writes: 300,
            image_every: 64,
        }
    }

    pub fn schedule(&self) -> Vec<Fault> {
        let draw = || crate::faults::draw(self.seed, &self.shape, 5 * SECOND, self.length);
        self.faults.clone().unwrap_or_else(draw)
    }
}

/// The worst that the clients of a running member may notice of a run's faults.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Disruption {
    Nothing,
    /// The member closes their connections.
    Disconnects,
    /// They wait for the member until they give up.
    Timeouts,
}

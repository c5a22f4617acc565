//! The description of a run: its seed, ensemble, workload and faults.
//!
//! By default everything is drawn from the seed. Scripted scenarios start from such a plan and override parts
//! of it.
//!
//! # Invariants
//!
//! * Equal plans produce identical runs, down to the last byte of the trace.

use crate::clients::Mix;
use crate::faults::Fault;
use crate::heap::{MS, SECOND, Time};
use crate::leases::Leases;
use crate::net::MemberIndex;
use crate::protections::Protections;
use oxkeeper_core::member::MemberConfig;
use oxkeeper_core::types::random::SplitMix64;
use oxkeeper_core::types::session_secret::SecretStage;
use oxkeeper_core::zab::leader::LagLimits;
use std::collections::BTreeSet;
use std::time::Duration;

/// A workload whose requests take a member several steps to process. See `world/load.rs`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Load {
    /// Closed-loop clients send long multis to the leader. Meanwhile a large session and a container must
    /// expire.
    ClosedLoop,
    /// A client of a follower closes a large session between two writes of another client.
    LargeClose,
    /// A multi checks a long ACL many times.
    LongAcl,
    /// A client of a follower sends a multi of sequential `create2` requests, during which the parent's
    /// sequence counter overflows.
    SequenceOverflow,
}

/// `tickTime`, and the limits that are counted in ticks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ticks {
    pub tick: Time,
    pub init_limit: u32,
    pub sync_limit: u32,
}

impl Ticks {
    /// Short ticks, with which many timeouts fit into one run.
    pub const SHORT: Ticks = Ticks { tick: SECOND, init_limit: 10, sync_limit: 5 };
    /// The values of ZooKeeper's sample configuration.
    pub const USUAL: Ticks = Ticks { tick: 2 * SECOND, init_limit: 10, sync_limit: 5 };
    pub const MRS: Ticks = Ticks { tick: 4 * SECOND, init_limit: 10, sync_limit: 15 };

    pub fn init_time(self) -> Time {
        self.tick * Time::from(self.init_limit)
    }

    pub fn sync_time(self) -> Time {
        self.tick * Time::from(self.sync_limit)
    }
}

/// Overrides of the settings with which a server detects unresponsive peers and stalled disks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Liveness {
    pub ping_interval: Option<Time>,
    /// `peerSilenceMs` for the members with an even index and for those with an odd index. If set, it is also
    /// the time after which a disk counts as stalled.
    pub silence: Option<[Option<Time>; 2]>,
    /// The limit on the bytes that may be queued for a stalled disk.
    pub stalled_backlog: Option<usize>,
}

impl Liveness {
    /// Overrides nothing.
    pub const DEFAULT: Liveness = Liveness { ping_interval: None, silence: None, stalled_backlog: None };

    /// Draws the settings for a seed. Most seeds ping less often than a real server, which makes the
    /// simulation faster.
    fn draw(seed: u64) -> Liveness {
        let mut rng = SplitMix64::new(seed ^ 0xbea7);
        let [short, long] = [Some(SECOND), Some(2 * SECOND)];
        let choices =
            [[None, None], [short, short], [short, short], [long, long], [short, long], [None, short]];
        Liveness {
            ping_interval: (seed % 5 != 3).then_some(250 * MS),
            silence: Some(choices[rng.below(choices.len() as u64) as usize]),
            stalled_backlog: (rng.below(4) == 0).then_some(4096),
        }
    }

    pub fn configure(&self, who: MemberIndex, config: &mut MemberConfig) {
        config.ping_interval = self.ping_interval.map_or(config.ping_interval, Duration::from_nanos);
        if let Some(silence) = self.silence {
            config.peer_silence = silence[who % 2].map(Duration::from_nanos);
            config.disk_stall_timeout = config.peer_silence.unwrap_or(config.disk_stall_timeout);
        }
        config.stalled_backlog_bytes = self.stalled_backlog.unwrap_or(config.stalled_backlog_bytes);
    }
}

/// A condition that must hold at a given time in a scripted run.
#[derive(Clone, Copy, Debug)]
pub enum Expect {
    /// Exactly this many leaders have been established since the start, and a majority is serving in the
    /// epoch of the latest one.
    Leaders(usize),
    /// A transaction is committed within the next two seconds.
    Writes,
    /// This member is serving clients.
    Serves(MemberIndex),
    /// This member is not serving clients.
    NotServing(MemberIndex),
    /// This member is serving clients as a follower.
    Follows(MemberIndex),
    /// This member closes a new connection without a response, whether or not it still has its role.
    RefusesClients(MemberIndex),
    /// No client is connected to this member.
    NoClients(MemberIndex),
    /// Every client that has a session is connected, except for at most one, whose session may be closing.
    Resumed,
    /// Every member of this release has the automatic session secret in this stage, or has none.
    Secret(Option<SecretStage>),
}

/// The ensemble, its settings and the workload of a run.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The number of voters in the initial configuration.
    pub voters: usize,
    /// The number of observers in the initial configuration.
    pub observers: usize,
    /// Whether the observers form a standby site.
    pub second_site: bool,
    /// Whether observers connect to followers instead of the leader. With `second_site`, the seed decides
    /// this instead.
    pub relays: bool,
    /// Whether the first member starts with the data of a standalone server, while the others start empty.
    pub grows: bool,
    /// Whether `dataLogDir` is separate from `dataDir`.
    pub separate_log_dir: bool,
    /// Whether the guards against data loss are enabled, as they are in a real server. Empty members then
    /// wait for unresponsive voters, and members regularly write their sync marks and their committed zxid to
    /// disk.
    pub guards_data: bool,
    /// Whether `emptyMemberWait` is set to `initLimit` ticks, instead of being unlimited.
    pub limits_empty_wait: bool,
    /// Whether members dial each other as they do in production (`world/channels.rs`, `world/dials.rs`). If
    /// false, any two running members immediately have an election connection, and dialling a quorum port is
    /// a single attempt.
    pub dials: bool,
    /// If set, every member has two addresses, and the address with this index never answers. Requires
    /// `dials`.
    pub silent_address: Option<usize>,
    /// Whether a connection resumes only at its next retransmission after a cut has healed, as in TCP.
    pub tcp_backoff: bool,
    /// The session timeouts from which the clients choose, in milliseconds.
    pub session_timeouts: [i32; 3],
    /// Whether the random fault schedule may include reconfigurations.
    pub reconfigures: bool,
    pub clients: usize,
    /// The maximum number of requests that a client has in flight.
    pub pipeline_depth: usize,
    /// The mean time between two requests of a client.
    pub think_time: Time,
    /// Whether only the first client writes. That client also avoids members that are cut off.
    pub single_writer: bool,
    /// The number of clients that send only pings during the fault phase, after their first few writes.
    pub idlers: usize,
    /// From this time until the end of the fault phase, all clients except the first send only pings.
    pub idle_from: Option<Time>,
    /// Clients open their sessions with a short timeout and resume them with a long one.
    pub timeouts_grow: bool,
    /// The mean network delay between members.
    pub network_delay: Time,
    /// The mean duration of a disk sync.
    pub sync_time: Time,
    /// The mix of requests that clients send.
    pub mix: Mix,
    /// `snapCount`.
    pub snap_count: u32,
    /// `commitLogCount`.
    pub window: usize,
    /// If set, the run starts with an existing history whose epoch has only this many zxids left.
    pub zxids_left: Option<u32>,
    /// If set, leaders step down before the zxid counter reaches this value, instead of using all 32 bits.
    pub epoch_end: Option<u32>,
    /// Whether the members' monotonic clocks drift, each by up to 5%.
    pub drifts: bool,
    /// `localSessionsEnabled` and `localSessionsUpgradingEnabled`.
    pub local_sessions: bool,
    /// `readonlymode.enabled`. Some clients then also look for a member that is in read-only mode.
    pub read_only: bool,
    /// `linearizableSync`, which is on by default.
    pub linearizable_sync: bool,
    /// The number of additional sessions that create ephemerals and then all stop responding at the same
    /// time. See `world/crowd.rs`.
    pub crowd: usize,
    /// Whether the first session of the crowd owns more ephemerals than one step may delete.
    pub large_session: bool,
    /// Whether the first session of the crowd creates more children, containers, ACLs, watches and log data
    /// than one step may scan.
    pub large_tables: bool,
    /// Whether all sessions of the crowd watch one znode, under which a single transaction creates hundreds
    /// of children.
    pub fan_out: bool,
    /// Whether the first session of the crowd sends a multi with more parts than one step may process.
    pub long_multi: bool,
    /// The workload of an additional group of clients that send long requests.
    pub load: Option<Load>,
    /// Whether each watch notification and each part of a multi is a separate step. In production, only
    /// transactions with thousands of them are split into steps.
    pub small_steps: bool,
    /// Whether a member handles proposals, ACKs and commits that arrive together as one batch. A real server
    /// does this when they arrive in a single socket read.
    pub packet_batches: bool,
    pub liveness: Liveness,
    pub ticks: Ticks,
    /// Whether members keep their client connections open during an election, as they do by default.
    pub holds_clients: bool,
    /// The members that behave like ZooKeeper, with one bit for each index. See `world/zookeeper.rs`.
    pub zookeepers: u16,
    pub leases: Leases,
    /// `sslQuorum`. Only its effect on the members' timing is simulated.
    pub quorum_tls: bool,
    pub protections: Option<Protections>,
}

impl Shape {
    pub fn members(&self) -> usize {
        self.voters + self.observers
    }

    pub fn is_zookeeper(&self, who: MemberIndex) -> bool {
        self.zookeepers >> who & 1 == 1
    }

    /// Draws a shape from the seed.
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
            limits_empty_wait: false,
            dials: seed % 7 == 5,
            silent_address: (seed % 28 == 26).then_some((seed / 28 % 2) as usize),
            tcp_backoff: false,
            session_timeouts: [3000, 4000, 8000],
            reconfigures: rng.below(4) == 0,
            clients,
            pipeline_depth: [1, 1, 4][rng.below(3) as usize],
            // All clients together send 10 to 30 requests per second.
            think_time: clients as Time * SECOND / (10 + rng.below(20)),
            single_writer: false,
            idlers: 0,
            idle_from: None,
            timeouts_grow: false,
            network_delay: [MS / 10, MS, 5 * MS][rng.below(3) as usize],
            sync_time: [MS / 5, 2 * MS, 10 * MS][rng.below(3) as usize],
            mix: Mix { writes: 50 + rng.below(40), watches: rng.below(50), registers: 2 + rng.below(5) },
            snap_count: [20, 60, 100_000][rng.below(3) as usize],
            window: [5, 20, 500][rng.below(3) as usize],
            zxids_left: (rng.below(10) == 0).then(|| rng.below(200) as u32),
            epoch_end: epoch_end(seed),
            drifts: rng.below(3) == 0,
            linearizable_sync: rng.below(8) != 0,
            local_sessions: false,
            read_only: false,
            crowd: if seed % 25 == 24 { 300 } else { 0 },
            large_session: false,
            large_tables: false,
            fan_out: false,
            long_multi: false,
            load: None,
            small_steps: seed % 9 == 5,
            // Most mutants are detected by one particular seed below 100, whose trace must stay the same.
            packet_batches: seed % 10 == 8 || seed % 200 >= 100,
            liveness: Liveness::draw(seed),
            ticks: Ticks::SHORT,
            holds_clients: seed % 13 != 12,
            zookeepers: 0,
            leases: Leases::On,
            quorum_tls: false,
            protections: None,
        }
        .with_modes(&mut rng)
    }

    /// Draws whether local sessions and read-only mode are enabled. Read-only mode is used only together with
    /// local sessions, because a member without a leader cannot create global ones.
    fn with_modes(self, rng: &mut SplitMix64) -> Shape {
        let local = rng.below(3) == 0;
        Shape { local_sessions: local, read_only: local && rng.below(3) != 0, ..self }
    }
}

/// Gives about one seed in eight short epochs, so that leaders exhaust the zxid counter.
///
/// This uses a separate random generator, so that it does not affect the rest of the shape. The constant was
/// chosen so that the seeds in the mutant tables keep full-length epochs.
fn epoch_end(seed: u64) -> Option<u32> {
    let mut rng = SplitMix64::new(seed ^ 0x12af);
    (rng.below(8) == 0).then(|| 100 + rng.below(900) as u32)
}

/// Everything that determines a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of all random choices.
    pub seed: u64,
    /// The ensemble and its workload.
    pub shape: Shape,
    /// Overrides the leader's limits on how far a learner may lag behind.
    pub pace: Option<LagLimits>,
    /// The virtual duration of the fault phase. The liveness phase follows it.
    pub length: Time,
    /// The fault schedule. If `None`, the schedule is drawn from the seed.
    pub faults: Option<Vec<Fault>>,
    /// Whether the other disks are nearly full whenever the drawn schedule fills one.
    pub disks_fill_together: bool,
    /// The times from which faults and expectations name roles instead of members. See `world/roles.rs`.
    pub roles_from: Vec<Time>,
    /// The time at which each member first starts, by member index. Members without an entry start at a
    /// random time.
    pub starts: Vec<Time>,
    /// The longest time for which a running member may be out of service. This is set only in scenarios whose
    /// faults allow such a bound.
    pub longest_outage: Option<Time>,
    /// The longest time for which a connected majority may be without a leader (I17).
    pub leader_within: Option<Time>,
    /// Whether a member writes a snapshot when it begins to serve, as a server with enough disk space does.
    pub snapshots_after_elections: bool,
    /// The time from which no member may change its role (I18).
    pub stable_from: Option<Time>,
    pub allowed_disruption: Disruption,
    /// The conditions that must hold at given times, in ascending order of time.
    pub expectations: Vec<(Time, Expect)>,
    /// Whether to print the trace.
    pub print: bool,
    /// If set, only the checker with this number is enabled.
    pub only_check: Option<u8>,
    /// The numbers of the checkers that are disabled.
    pub disabled_checks: BTreeSet<u8>,
    /// The number of acknowledged writes to wait for. The liveness phase runs for up to a minute longer to
    /// reach it.
    pub min_writes: u64,
    /// One in this many ACK and ACKEPOCH packets is also verified by recovering a crash image of the sender's
    /// disk.
    pub image_every: u64,
}

impl Plan {
    /// Returns the default plan for a seed.
    pub fn of(seed: u64) -> Plan {
        Plan {
            seed,
            shape: Shape::draw(seed),
            pace: (seed % 18 == 14).then(|| LagLimits { large: 100, lag: 100, ..LagLimits::default() }),
            length: 116 * SECOND,
            faults: None,
            disks_fill_together: false,
            roles_from: Vec::new(),
            starts: Vec::new(),
            longest_outage: None,
            leader_within: None,
            snapshots_after_elections: false,
            stable_from: None,
            allowed_disruption: Disruption::Timeouts,
            expectations: Vec::new(),
            print: false,
            only_check: None,
            disabled_checks: BTreeSet::new(),
            min_writes: 300,
            image_every: 64,
        }
    }

    /// Returns the plan that the search over many seeds runs. Unlike [`Plan::of`], on which scripted scenarios
    /// build, it has a server's default settings in seven seeds out of ten.
    pub fn searched(seed: u64) -> Plan {
        let mut plan = Plan::searched_with_leases(seed);
        crate::leases::draw(seed, &mut plan.shape);
        plan.disks_fill_together = SplitMix64::new(seed ^ 0xd15c).below(2) == 0;
        crate::protections::draw(&mut plan);
        plan
    }

    /// Like [`Plan::searched`], with the defaults of `sessionLeases` and `sslQuorum`, and without [`Protections`].
    pub fn searched_with_leases(seed: u64) -> Plan {
        let mut plan = Plan::of(seed);
        plan.snapshots_after_elections = !seed.is_multiple_of(3);
        match SplitMix64::new(seed ^ 0x5ea2).below(20) {
            0..6 => {
                plan.shape.guards_data = seed % 4 >= 2;
                plan.shape.tcp_backoff = !seed.is_multiple_of(3);
            }
            6..9 => {
                plan.use_site_settings();
                plan.leader_within = Some(7 * SECOND);
            }
            9..13 => crate::incidents::native(&mut plan),
            13..16 => crate::incidents::mixed(&mut plan),
            16..18 => crate::disturbances::blips_at_a_site(&mut plan),
            _ => crate::mistakes::among_other_faults(&mut plan),
        }
        plan
    }

    /// Makes the members guard their data, dial, ping, detect silence and hold clients as a server does by default.
    pub fn use_server_defaults(&mut self) {
        self.pace = None;
        self.shape.guards_data = true;
        self.shape.dials = true;
        self.shape.holds_clients = true;
        self.shape.linearizable_sync = true;
        self.shape.liveness = Liveness::DEFAULT;
    }

    /// Like [`Plan::use_server_defaults`], and also draws the ticks of a real site, with session timeouts below and
    /// above `syncLimit`. Steps and epochs have their real sizes, and TCP backs off.
    pub fn use_site_settings(&mut self) {
        self.use_server_defaults();
        let shape = &mut self.shape;
        (shape.ticks, shape.session_timeouts) = match SplitMix64::new(self.seed ^ 0x71c5).below(2) {
            0 => (Ticks::USUAL, [6000, 10_000, 30_000]),
            _ => (Ticks::MRS, [10_000, 30_000, 80_000]),
        };
        shape.tcp_backoff = true;
        shape.small_steps = false;
        shape.epoch_end = None;
    }

    /// Returns the scripted fault schedule, or draws one from the seed if there is none.
    pub fn schedule(&self) -> Vec<Fault> {
        let draw = || {
            let faults = crate::faults::draw(self.seed, &self.shape, 5 * SECOND, self.length);
            if self.disks_fill_together {
                crate::full_disks::fill_together(faults, &self.shape)
            } else {
                faults
            }
        };
        self.faults.clone().unwrap_or_else(draw)
    }
}

/// The worst effect that the faults of a run may have on the clients of a running member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Disruption {
    Nothing,
    /// The member may close their connections.
    Disconnects,
    /// The member may leave them waiting until they time out.
    Timeouts,
}

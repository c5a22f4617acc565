//! One member of an ensemble: election, leader or learner, and node, in one pure machine.
//!
//! ```text
//! Looking --elected--> Learning / Leading --role ends--> Settling --log settled--> Looking
//!    any --storage fails, stop--> Out
//! ```
//!
//! The I/O layer (server or simulator) brings packets, proofs and time, drains [`Member::poll_output`]
//! and carries it out in order.
//!
//! # Invariants
//!
//! * While it looks, its tree is exactly what its log holds durably: at the end of a role the disk
//!   completes or gives up what it was handed, and the tree is taken to that point.
//! * Votes and acknowledgements are built from [`Promises`], which only the disk renews.
//! * A member whose storage failed, or whose log has no room, takes no part.
//! * A tree that differs from the ensemble's is learned anew before its member votes again.

mod committed;
mod config;
mod disk;
mod history;
mod io;
mod leader_check;
mod leading;
mod learner_state;
mod learning;
mod looking;
mod masters;
mod outbox;
mod reconfig;
mod role;
mod sites;
mod snapshot;
mod status;
mod survey;
mod waiting;
mod warning;
mod wrong_leader;

#[cfg(test)]
mod tests;

pub use config::{Integrity, MemberConfig, MemberStart};
pub use io::{LinkItem, MemberInput, MemberOutput};
pub use role::RoleChange;
pub use snapshot::OpenSnapshot;
pub use status::MemberStatus;
pub use warning::{Refusal, Warning};

use super::{Conn, Event, Input, Node, Observe, Request, Shared, StorageState, ToLeader};
use crate::disk::Durable;
use crate::limits::HEARTBEAT_MS;
use crate::peer::{Packet, PeerState, Revalidation, Touch};
use crate::types::ServerRole;
use crate::types::{Generation, Instant, LinkId, Now, ServerId, Zxid};
use crate::zab::leader::Leader;
use crate::zab::membership::Membership;
use crate::zab::sites::Sites;
use crate::zab::{Election, ElectionConfig, Promises, Proposal, Vote, Window};
use committed::Committed;
use history::History;
use learner_state::{Learning, Masters};
use outbox::Outbox;
use role::RoleEnd;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use waiting::Waiting;

/// What a member is doing.
#[derive(Debug)]
enum Phase {
    /// Runs an election. From `read_only_at` on it serves reads without a leader.
    Looking { read_only_at: Option<Instant> },
    /// Waits a moment before it looks again.
    Pausing { until: Instant },
    /// Writes a new generation before it looks.
    Accepting,
    /// Follows.
    Learning(Box<Learning>),
    /// Leads.
    Leading(Box<Leader>),
    /// A role ended: the disk completes what it was handed. `reloading`: that was not the tree's
    /// state, the disk reads it anew.
    Settling { reloading: bool },
    /// Takes no part. `full`: until there is room again.
    Out { full: bool },
}

/// One member.
#[derive(Debug)]
pub struct Member {
    config: MemberConfig,
    node: Node,
    promises: Promises,
    membership: Membership,
    /// `None` without a second site.
    sites: Option<Box<Sites>>,
    election: Election,
    phase: Phase,
    /// Why the last role ended.
    role_end: RoleEnd,
    /// The vote that gave it its role.
    vote: Vote,
    /// What was committed of late; with the role while there is one.
    window: Window,
    /// What the last role logged behind it.
    tail: VecDeque<Proposal>,
    waiting: Waiting,
    outbox: Outbox,
    storage: StorageState,
    /// This leader has handed over for want of room, and leads again for want of others.
    gave_up_full: bool,
    /// Whether the data on disk may count in an election.
    history: History,
    /// The part of that data which no leader may remove.
    committed: Committed,
    /// The leader that was left last, if it had not let this member serve.
    left: Option<ServerId>,
    stopping: bool,
    /// Somebody waits for the outcome of a hand-over.
    transfer_asked: bool,
    /// Client requests that wait while the leadership is handed over.
    held: VecDeque<Input>,
    dialled: u64,
    /// Up to where the tree is being taken between two roles, while that takes more than one step.
    settling: Option<Durable<Zxid>>,
    /// Whom an observer tries next.
    masters: Masters,
    random: u64,
    /// The role that a reconfiguration designates, to take when this one has ended.
    designated: Option<(PeerState, Vote)>,
    /// What the node knows of who follows.
    stood: Option<u64>,
    /// Sessions that learners heard of, and that the node does not know of yet.
    touched: VecDeque<(ServerId, Vec<Touch>)>,
    appends: Vec<Proposal>,
    syncs: Vec<(LinkId, Zxid)>,
    revalidations: Vec<(LinkId, Revalidation)>,
    to_leader: Vec<ToLeader>,
}

impl Member {
    /// A member that goes on with what recovery found, and looks for a leader.
    pub fn new(config: MemberConfig, start: MemberStart, now: Now, observer: Arc<dyn Observe>) -> Member {
        let MemberStart { recovered, integrity, committed, mut promises, window } = start;
        // Storage reports a missing database as zxid -1. Here `History` says that, and the log is simply empty.
        promises.last = promises.last.map(|last| last.max(Zxid::ZERO));
        let wait_until = config.self_repair.then(|| now.mono + config.empty_wait);
        let membership = Membership::new(
            config.me,
            &config.ensemble,
            config.last_seen.as_ref(),
            config.replica.reconfig_enabled,
            config.observer,
        );
        let election = ElectionConfig {
            me: config.me,
            votes: !config.observer,
            reconfig: config.replica.reconfig_enabled,
            multi_address: config.multi_address,
            finalize_wait: config.finalize_wait,
            min_interval: config.min_notification,
            max_interval: config.max_notification,
        };
        let end = *promises.last.get();
        let generation = Generation::of(*promises.accepted.get());
        let sites = (!config.second_site.is_empty()).then(|| {
            Box::new(Sites::new(config.me, &config.ensemble, &config.second_site, generation, now.mono))
        });
        let mut member = Member {
            node: Node::member(config.replica.clone(), recovered, now, observer),
            election: Election::new(election, membership.quorums()),
            phase: Phase::Settling { reloading: false },
            role_end: RoleEnd::Started,
            vote: Vote { leader: ServerId::NOBODY, zxid: Zxid::ZERO, peer_epoch: -1, election_epoch: -1 },
            window: Window::new(config.window, end, window),
            tail: VecDeque::new(),
            waiting: Waiting::default(),
            outbox: Outbox::default(),
            storage: StorageState::Good,
            gave_up_full: false,
            history: History::of(integrity, &promises, wait_until),
            committed: Committed::new(committed, end),
            left: None,
            stopping: false,
            transfer_asked: false,
            held: VecDeque::new(),
            dialled: 0,
            settling: None,
            masters: Masters::default(),
            random: config.seed,
            designated: None,
            stood: None,
            touched: VecDeque::new(),
            appends: Vec::new(),
            syncs: Vec::new(),
            revalidations: Vec::new(),
            to_leader: Vec::new(),
            promises,
            membership,
            sites,
            config,
        };
        member.take_voters();
        member.install_config();
        match member.sites.as_ref().is_some_and(|sites| sites.stands_by()) {
            // It first hears which member of its site relays.
            true => {
                member.phase = Phase::Pausing { until: now.mono + Duration::from_millis(2 * HEARTBEAT_MS) }
            }
            false => member.look(now),
        }
        member.work(now);
        member
    }

    /// Takes one input.
    pub fn handle(&mut self, input: MemberInput, now: Now) {
        match input {
            MemberInput::Client(input) => self.client(input, now),
            MemberInput::Notification { from, note } => {
                if let Phase::Leading(leader) = &mut self.phase
                    && note.state == PeerState::Looking
                    && leader.voter_looks(from, now.mono)
                {
                    self.node.note(&Event::LeftByVoter);
                }
                self.leave_wrong_leader(from, &note, now);
                self.hear_voter(from, &note, now);
                if !matches!(self.phase, Phase::Out { .. }) {
                    self.election.handle(from, &note, now.mono);
                }
            }
            MemberInput::Heartbeat { from, heartbeat } => self.hear_heartbeat(from, heartbeat, now),
            MemberInput::PeerLost(peer) => {
                self.lose_site_member(peer, now);
                if let Some(survey) = self.history.survey() {
                    survey.lost(peer);
                }
                self.reconsider(now);
                self.election.lost(peer, now.mono);
            }
            MemberInput::Promote(asked) => self.promote(asked, now),
            MemberInput::Disk(done) => self.disk(done, now),
            MemberInput::Transfer { to } => self.transfer(to, now),
            MemberInput::Stop => self.stop(now),
            link => self.link(link, now),
        }
        self.work(now);
    }

    /// Takes a commit that has another one directly behind it. A follower that serves applies them together when it
    /// handles the last one.
    pub fn handle_commit_of_many(&mut self, link: LinkId, packet: Packet, now: Now) {
        let serves =
            matches!(&self.phase, Phase::Learning(learning) if learning.served && learning.link == link);
        let input = MemberInput::Packet { link, packet };
        if serves { self.link(input, now) } else { self.handle(input, now) }
    }

    fn client(&mut self, input: Input, now: Now) {
        let handing_over = matches!(&self.phase, Phase::Leading(leader) if leader.is_paused());
        match input {
            Input::Gone { .. } => self.node.handle(input, now),
            _ if handing_over => self.held.push_back(input),
            _ => self.node.handle(input, now),
        }
    }

    fn release_held(&mut self, now: Now) {
        while let Some(input) = self.held.pop_front() {
            self.node.handle(input, now);
        }
    }

    /// Whatever concerns the connections between leader and learners.
    fn link(&mut self, input: MemberInput, now: Now) {
        match &self.phase {
            Phase::Leading(_) => self.leader_link(input, now),
            Phase::Learning(_) => self.learner_link(input, now),
            _ => {
                if let Some(link) = self.waiting.take(input) {
                    self.outbox.hang_up(link, "too many learners wait for a leader".into());
                }
            }
        }
    }

    /// Works until nobody has anything more to say.
    fn work(&mut self, now: Now) {
        self.begin_held_snapshots(now);
        loop {
            let role = match &self.phase {
                Phase::Leading(_) => self.work_leading(now),
                Phase::Learning(_) => self.work_learning(now),
                _ => false,
            };
            let election = self.work_election(now);
            if !role && !election {
                break;
            }
        }
        self.track_commits(now);
        self.take_touches(now);
    }

    /// Does what is due.
    pub fn timeout(&mut self, now: Now) {
        match &mut self.phase {
            Phase::Leading(leader) => {
                leader.timeout(now.mono);
                // Whoever a learner has just spoken for is heard before anybody's time is over.
                if leader.is_paused() || !self.touched.is_empty() {
                    self.node.catch_up(now);
                } else {
                    self.node.handle_timeout(now);
                }
            }
            Phase::Learning(_) => {
                self.learning_timeout(now);
                self.node.handle_timeout(now);
            }
            Phase::Looking { .. } => {
                self.election.timeout(now.mono);
                self.looking_timeout(now);
            }
            Phase::Pausing { until } if now.mono >= *until => self.election_begins(now),
            Phase::Settling { .. } => {
                if let Some(last) = self.settling.take() {
                    self.settled(last, now);
                }
            }
            Phase::Pausing { .. } | Phase::Accepting | Phase::Out { .. } => {}
        }
        self.work(now);
        if self.sites.as_ref().is_some_and(|sites| now.mono >= sites.poll_timeout()) {
            self.sites_timeout(now);
            self.work(now);
        }
    }

    /// When to call [`Member::timeout`] at the latest.
    pub fn poll_timeout(&self) -> Instant {
        let own = self.phase_timeout();
        self.sites.as_ref().map_or(own, |sites| own.min(sites.poll_timeout()))
    }

    fn phase_timeout(&self) -> Instant {
        let never = Instant(u64::MAX);
        if !self.touched.is_empty() {
            return Instant::default();
        }
        match &self.phase {
            Phase::Leading(_) | Phase::Learning(_) if self.node.is_behind() => Instant::default(),
            Phase::Settling { .. } if self.settling.is_some() => Instant::default(),
            Phase::Leading(leader) if leader.is_paused() => leader.poll_timeout(),
            Phase::Leading(leader) => leader.poll_timeout().min(self.node.poll_timeout()),
            Phase::Learning(l) => l.poll_timeout().min(self.node.poll_timeout()),
            Phase::Looking { read_only_at } => {
                let election = self.election.poll_timeout().unwrap_or(never);
                let own = read_only_at.unwrap_or(never).min(self.history.poll_timeout().unwrap_or(never));
                election.min(own).min(self.node.poll_timeout())
            }
            Phase::Pausing { until } => *until,
            Phase::Accepting | Phase::Settling { .. } | Phase::Out { .. } => never,
        }
    }

    /// The next output; packets to one link are joined until all else is drained.
    pub fn poll_output(&mut self) -> Option<MemberOutput> {
        self.outbox.pop()
    }

    /// The replicated state machine.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// What connection tasks share with the node.
    pub fn shared(&self) -> Arc<Shared> {
        self.node.shared()
    }

    /// The connections to wake since the last call, each once.
    pub fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        self.node.take_dirty_conns(into);
    }

    /// Requests and transactions that are not worked off.
    pub fn in_process(&self) -> usize {
        self.node.in_process() + self.held.len()
    }

    /// A request is dropped in front of the node, and with it its connection.
    pub fn abandon(&mut self, request: Request) {
        self.node.abandon(request);
    }

    /// How the storage is, as the disk said last.
    pub fn storage_state(&self) -> StorageState {
        self.storage
    }

    /// The connection to a leader that is not to be read now: this member's disk installs what came before.
    pub fn installing(&self) -> Option<LinkId> {
        match &self.phase {
            Phase::Learning(l) if l.learner.is_installing() => Some(l.link),
            _ => None,
        }
    }

    /// What this member holds durably.
    pub fn promises(&self) -> &Promises {
        &self.promises
    }

    /// Whether the member lacks a history that it can vouch for, and has to get one from a leader.
    pub fn relearns(&self) -> bool {
        self.history.needs_repair()
    }

    /// Whether the member refuses to follow the leader, because that would delete committed transactions.
    pub fn refuses_leader(&self) -> bool {
        self.committed.is_refusing()
    }

    /// The configurations that count.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// What it does now.
    pub fn role(&self) -> ServerRole {
        match &self.phase {
            Phase::Looking { .. } | Phase::Pausing { .. } | Phase::Accepting | Phase::Settling { .. } => {
                ServerRole::Looking
            }
            Phase::Learning(l) if l.observer => ServerRole::Observer,
            Phase::Learning(_) => ServerRole::Follower,
            Phase::Leading(_) => ServerRole::Leader,
            Phase::Out { .. } => ServerRole::Stopped,
        }
    }

    fn tell_role(&mut self, leader: Option<ServerId>, epoch: u32, serving: bool, why: impl Into<String>) {
        let change = RoleChange { role: self.role(), leader, epoch, serving, why: why.into() };
        self.outbox.push(MemberOutput::Role(change));
    }

    /// A number below `bound`; 0 for a bound of 0 (SplitMix64 over the seed of the I/O layer).
    fn draw(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)).checked_rem(bound).unwrap_or(0)
    }
}

//! Starts and controls all members of an ensemble.
//!
//! Every wait has a timeout, and its error includes the logs of all members.

use std::thread::sleep;
use std::time::{Duration, Instant};

use oxkeeper_core::storage::StorageRules;

use super::check::{Faults, check};
use super::history::History;
use super::load::{Load, LoadDriver, LoadSpec};
use super::member::{Member, Mode};
use super::network::Network;
use super::site::{Security, Site};
use super::state::{self, State};
use crate::Kind;
use crate::dirs::Dir;
use crate::skip::Missing;
use crate::wait::eventually;

/// How long to wait for an ensemble to have a serving leader. Java servers on a busy machine can be slow.
pub const SETTLE: Duration = Duration::from_secs(90);

/// The description of an ensemble.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The server kind of each voter. Their ids start at 1.
    pub voters: Vec<Kind>,
    /// The server kind of each observer. Their ids follow those of the voters.
    pub observers: Vec<Kind>,
    /// The authentication and encryption settings.
    pub security: Security,
    /// Whether each member runs in its own network namespace.
    pub in_namespaces: bool,
    /// Whether each member has its own loopback address, so that all members can use the same port number.
    pub own_addresses: bool,
    /// Lines added to every zoo.cfg.
    pub lines: Vec<String>,
}

impl Plan {
    /// Returns a plan with these voters on loopback, without observers, authentication or TLS.
    pub fn of(voters: &[Kind]) -> Plan {
        let voters = voters.to_vec();
        let security = Security::PLAIN;
        Plan {
            voters,
            observers: Vec::new(),
            security,
            in_namespaces: false,
            own_addresses: false,
            lines: Vec::new(),
        }
    }

    /// Sets the authentication and encryption settings.
    #[must_use]
    pub fn secured(self, security: Security) -> Plan {
        Plan { security, ..self }
    }
}

/// A running ensemble.
pub struct Group {
    /// The members in order of id. Member `n` is `members[n - 1]`.
    pub members: Vec<Member>,
    /// The realm, certificate authority and credentials that the members share.
    pub site: Site,
    /// Lines added to every zoo.cfg.
    pub lines: Vec<String>,
    /// Whether any member started out as ZooKeeper 3.4, which can have logs without a snapshot and does not
    /// support `create2`.
    has_3_4_member: bool,
    network: Option<Network>,
    loads: Dir,
}

impl Group {
    /// Prepares the members without starting them.
    ///
    /// # Errors
    /// Fails if the machine lacks something that the plan needs.
    pub fn new(plan: &Plan) -> Result<Group, Missing> {
        let count = plan.voters.len() + plan.observers.len();
        let mut network = plan.in_namespaces.then(|| Network::new(count)).transpose()?;
        let mut namespaces = network.as_mut().map(Network::take).unwrap_or_default().into_iter();
        let kinds = plan.voters.iter().map(|k| (*k, false)).chain(plan.observers.iter().map(|k| (*k, true)));
        let members: Vec<Member> = (1..)
            .zip(kinds)
            .map(|(id, (kind, observer))| {
                Member::new(id, kind, observer, namespaces.next(), plan.own_addresses)
            })
            .collect();
        let hosts: Vec<String> = members.iter().map(|m| m.host.clone()).collect();
        let site = Site::new(plan.security, &hosts)?;
        let old = members.iter().any(|m| m.kind == Kind::Java3414);
        let mut lines = plan.lines.clone();
        lines.extend(old.then(|| "snapshot.trust.empty=true".to_owned()));
        Ok(Group { members, site, lines, has_3_4_member: old, network, loads: Dir::new("loads") })
    }

    /// Starts all members and waits until they are serving.
    ///
    /// # Errors
    /// Fails if the machine lacks something that the plan needs. If the ensemble does not start serving, the
    /// error contains its logs.
    pub fn start(plan: &Plan) -> Result<Group, String> {
        let mut group = Group::new(plan)?;
        for id in group.ids() {
            group.launch(id)?;
        }
        group.wait_all()?;
        Ok(group)
    }

    /// Like [`Group::start`], but makes a member of `kind` the leader by first starting only that member and
    /// one voter with a lower id.
    ///
    /// # Errors
    /// Fails like [`Group::start`], or if that member does not become the leader.
    pub fn start_led_by(plan: &Plan, kind: Kind) -> Result<Group, String> {
        let mut group = Group::new(plan)?;
        let voters = group.members.iter().filter(|m| !m.observer);
        let first = voters.clone().filter(|m| m.kind == kind).map(|m| m.id).max();
        let first = first.ok_or_else(|| format!("no voter is {kind:?}"))?;
        // With equal histories, the higher id wins the election between the first two. Members that start
        // later follow that leader.
        let other = voters.map(|m| m.id).filter(|id| *id < first).max();
        let other = other.ok_or_else(|| format!("server {first} has no voter below it"))?;
        // The first two members must not wait for the voters that are started later.
        group.lines.push("emptyMemberWait=0".to_owned());
        for id in [first, other] {
            group.launch(id)?;
        }
        group.lines.pop();
        let site = first;
        let limit = SETTLE;
        match group.member(site).wait_serving(limit)? {
            Mode::Leader => {}
            mode => return Err(format!("server {first} is {mode:?}:\n{}", group.logs())),
        }
        for id in group.ids().into_iter().filter(|id| ![first, other].contains(id)) {
            group.launch(id)?;
        }
        group.wait_all()?;
        Ok(group)
    }

    /// Returns the ids of all members.
    pub fn ids(&self) -> Vec<u64> {
        self.members.iter().map(|m| m.id).collect()
    }

    /// Returns the member with this id.
    pub fn member(&mut self, id: u64) -> &mut Member {
        let at = usize::try_from(id).expect("a small number");
        &mut self.members[at - 1]
    }

    /// Returns the network of the members' namespaces. Panics if the plan does not use namespaces.
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("the plan has the members apart")
    }

    /// Returns the `server.N` lines for zoo.cfg.
    pub fn server_lines(&self) -> Vec<String> {
        self.members.iter().map(Member::server_line).collect()
    }

    /// Returns the client addresses of all members.
    pub fn addresses(&self) -> Vec<String> {
        self.members.iter().map(Member::address).collect()
    }

    /// Rewrites a member's configuration and starts the member, without waiting until it is serving.
    ///
    /// # Errors
    /// Fails if that server is not installed.
    pub fn launch(&mut self, id: u64) -> Result<(), String> {
        let servers = self.server_lines();
        let lines = self.lines.clone();
        let at = usize::try_from(id).expect("a small number") - 1;
        let site = &self.site;
        let member = &mut self.members[at];
        let config = member.write_config(site, &servers, &lines)?;
        member.launch(site, &config)
    }

    /// Rewrites the configuration of every member, and waits until each has reloaded it.
    ///
    /// # Errors
    /// Fails if a configuration cannot be written.
    pub fn reload(&mut self) -> Result<(), String> {
        let servers = self.server_lines();
        for member in &mut self.members {
            let before = member.log().matches("reloaded").count();
            member.write_config(&self.site, &servers, &self.lines)?;
            member.signal(rustix::process::Signal::HUP);
            eventually("the reload", || member.log().matches("reloaded").count() > before);
        }
        Ok(())
    }

    /// Runs the command with which every way back to ZooKeeper or 0.7.0 begins, on the first member.
    ///
    /// # Errors
    /// Fails if the command does.
    pub fn retire_secret(&self) -> Result<(), String> {
        let pid = self.members[0].pid().ok_or("the first member is not running")?.to_string();
        let command = crate::ox::command(&["reload", "--retire-secret", "--pid", &pid]);
        let (status, output) = crate::process::run(command, None, SETTLE)?;
        if status.success() { Ok(()) } else { Err(format!("{output}\n{}", self.logs())) }
    }

    /// Starts a member and waits until it is serving.
    ///
    /// # Errors
    /// If it does not start serving, the error contains the logs of all members.
    pub fn join(&mut self, id: u64) -> Result<Mode, String> {
        self.launch(id)?;
        self.member(id).wait_serving(SETTLE).map_err(|why| format!("{why}\n{}", self.logs()))
    }

    /// Waits until every running member is serving and exactly one of them is the leader.
    ///
    /// # Errors
    /// On a timeout, the error contains the logs of all members.
    pub fn wait_all(&mut self) -> Result<(), String> {
        for id in self.ids() {
            if self.member(id).is_running() {
                self.member(id).wait_serving(SETTLE).map_err(|why| format!("{why}\n{}", self.logs()))?;
            }
        }
        self.leader(SETTLE).map(drop)
    }

    /// Waits until exactly one member is the leader, and returns its id.
    ///
    /// # Errors
    /// On a timeout, the error contains the logs of all members.
    pub fn leader(&mut self, limit: Duration) -> Result<u64, String> {
        let deadline = Instant::now() + limit;
        loop {
            let leads = |m: &&Member| m.mode() == Some(Mode::Leader);
            let leaders: Vec<u64> = self.members.iter().filter(leads).map(|m| m.id).collect();
            if let [leader] = leaders.as_slice() {
                return Ok(*leader);
            }
            if Instant::now() > deadline {
                return Err(format!("leaders within {limit:?}: {leaders:?}\n{}", self.logs()));
            }
            sleep(Duration::from_millis(25));
        }
    }

    /// Returns the id of a voter that is currently a follower.
    ///
    /// # Errors
    /// Fails if there is no follower.
    pub fn follower(&mut self) -> Result<u64, String> {
        let follows = |m: &&Member| m.mode() == Some(Mode::Follower);
        let found = self.members.iter().filter(|m| !m.observer).find(follows).map(|m| m.id);
        found.ok_or_else(|| format!("no member is a follower\n{}", self.logs()))
    }

    /// Starts a load that uses all members.
    ///
    /// # Errors
    /// Fails like [`Load::start`], and adds the members' logs to the error.
    pub fn load(&self, by: LoadDriver, shape: &LoadSpec) -> Result<Load, String> {
        let shape = LoadSpec { create2: shape.create2 && !self.has_3_4_member, ..shape.clone() };
        Load::start(by, &self.site, &self.addresses(), &shape, self.loads.path())
            .map_err(|why| format!("{why}\n{}", self.logs()))
    }

    /// Returns the last lines of every member's log.
    pub fn logs(&self) -> String {
        self.members
            .iter()
            .map(|m| format!("--- server {} ({:?})\n{}\n", m.id, m.kind, m.log_end()))
            .collect()
    }

    /// Waits until all running members report the same last zxid, and returns it.
    ///
    /// # Errors
    /// On a timeout, the error contains the members' zxids and logs.
    pub fn wait_in_sync(&mut self) -> Result<i64, String> {
        let deadline = Instant::now() + SETTLE;
        loop {
            let ids: Vec<u64> = self.ids().into_iter().filter(|id| self.member(*id).is_running()).collect();
            let zxids: Vec<Option<i64>> = ids.iter().map(|id| self.member(*id).zxid()).collect();
            match zxids.first() {
                Some(Some(first)) if zxids.iter().all(|z| *z == Some(*first)) => return Ok(*first),
                _ if Instant::now() > deadline => {
                    return Err(format!("the members are not in sync: {zxids:x?}\n{}", self.logs()));
                }
                _ => sleep(Duration::from_millis(50)),
            }
        }
    }

    /// Waits until all members are in sync, kills them, and checks the result. All data directories must hold
    /// the same state with correct digests, and that state must agree with `history`. Returns the faults that
    /// were found and the final state.
    ///
    /// # Errors
    /// Fails if the members do not get in sync or a data directory cannot be read.
    pub fn finish(&mut self, history: &History) -> Result<(Faults, State), String> {
        for id in self.ids() {
            if !self.member(id).is_running() {
                self.join(id)?;
            }
        }
        self.wait_in_sync()?;
        let rules = StorageRules { trust_empty_snapshot: self.has_3_4_member, ..StorageRules::default() };
        self.wait_for_logs(&rules);
        // Signal all members before waiting for any of them. Members that outlived the leader would start a
        // new epoch.
        for member in &mut self.members {
            member.signal(rustix::process::Signal::KILL);
        }
        for member in &mut self.members {
            member.kill();
        }
        let mut states = Vec::new();
        for member in &self.members {
            states.push((member.id, State::read_with(member.data_dir(), &rules)?));
        }
        let mut faults = state::compare(&states);
        let (_, state) = states.pop().ok_or("an ensemble without members")?;
        faults.extend(check(history, Some(&state.load_znodes())));
        Ok((faults, state))
    }

    /// Gives the members' files time to reach the same zxid. A member reports a transaction once it has
    /// applied it. If the quorum did not need that member, this can be long before it has logged it.
    fn wait_for_logs(&self, rules: &StorageRules) {
        let deadline = Instant::now() + Duration::from_secs(20);
        let logged = |member: &Member| Some(State::read_with(member.data_dir(), rules).ok()?.zxid);
        while Instant::now() < deadline {
            let zxids: Vec<Option<i64>> = self.members.iter().map(logged).collect();
            if zxids.iter().all(|zxid| *zxid == zxids[0]) {
                return;
            }
            sleep(Duration::from_millis(200));
        }
    }
}

//! An ensemble whose members run in network namespaces and find each other by name.

use std::net::IpAddr;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::Signal;

use crate::cases::Case;
use crate::defects::Harm;
use crate::fault::{Fault, Members, RoleChange};
use crate::name_server::NameServer;
use crate::release::{Release, Variant};
use crate::setup::Authentication;
use crate::support::Spec;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::{Member, Mode};
use crate::support::ensemble::network::{Namespace, Network};
use crate::support::ensemble::{Security, Site};
use crate::support::kdc::Realm;
use crate::{Result, output_of};

/// The lifetime of the members' tickets under [`Authentication::AgedTickets`].
const TICKET_LIFETIME: Duration = Duration::from_secs(60);
/// The directory in a member's home that holds its files for [`Harm::ForgottenWrites`].
const OLD_DATA: &str = "old-data";

pub struct Ensemble {
    case: Case,
    releases: Vec<Release>,
    harm: Option<Harm>,
    /// The leader, and then the followers and the observers in order of id.
    members: Vec<Member>,
    hosts: Vec<(IpAddr, String)>,
    site: Site,
    name_server: NameServer,
    network: Network,
}

impl Ensemble {
    /// Creates the network and its services, without starting the members.
    pub fn new(case: &Case, variant: Variant) -> Result<Ensemble> {
        let network = Network::new(case.size())?;
        let releases = case.releases(variant);
        let harm = case.harm(variant);
        let mut members = Vec::new();
        let mut hosts = Vec::new();
        // The voter with the highest id wins the first election.
        let leader = case.voters as u64;
        let ids = [leader].into_iter().chain((1..).filter(|id| *id != leader));
        for (id, release) in ids.zip(&releases) {
            println!("server {id} runs {release:?}");
            let namespace = network.namespace(id).clone();
            let name = format!("zk{id}.zk.test");
            network.use_name_server(id, &name)?;
            hosts.push((namespace.address, name.clone()));
            let mut member = Member::new(id, release.kind(), id > leader, Some(namespace), false);
            member.host = name;
            if let (Release::Tested, Some(Harm::Setting(line))) = (release, harm) {
                member.lines.push(line.to_owned());
            }
            members.push(member);
        }
        let name_server = NameServer::start(network.address(), &hosts)?;
        let names: Vec<String> = members.iter().map(|member| member.host.clone()).collect();
        let is_plain = case.scenario.setup.authentication == Authentication::None;
        let security = if is_plain { Security::PLAIN } else { Security::FULL };
        let site = Site::with_kdc_at(network.address(), security, &names)?;
        // Without the address in the certificate, ZooKeeper would need a reverse lookup for each handshake.
        for (address, name) in &hosts {
            site.issue_certificate_with(name, &[*address]);
        }
        Ok(Ensemble { case: case.clone(), releases, harm, members, hosts, site, name_server, network })
    }

    pub fn start(&mut self) -> Result<()> {
        let servers: Vec<String> = self.members.iter().map(Member::server_line).collect();
        for member in &self.members {
            member.write_config(&self.site, &servers, &self.config_lines())?;
            if self.case.scenario.setup.authentication == Authentication::AgedTickets {
                let seconds = TICKET_LIFETIME.as_secs();
                self.realm().kadmin(&format!("modprinc -maxlife {seconds}s zkquorum/{}", member.host))?;
            }
        }
        // A bare quorum cannot elect without the intended leader, however slowly that member starts.
        let quorum = self.case.voters / 2 + 1;
        for group in [0..quorum, quorum..self.members.len()] {
            group.clone().try_for_each(|index| self.launch(index))?;
            for member in &mut self.members[group] {
                member.wait_serving(SETTLE)?;
            }
        }
        Ok(())
    }

    /// Waits until the members' first tickets have expired, if the case asks for that.
    pub fn age_tickets(&self) {
        if self.case.scenario.setup.authentication == Authentication::AgedTickets {
            sleep(TICKET_LIFETIME);
        }
    }

    fn config_lines(&self) -> Vec<String> {
        let setup = self.case.scenario.setup;
        let mut lines = vec!["preAllocSize=1024", "emptyMemberWait=0"];
        if setup.has_read_only_mode {
            // A read-only server can create only local sessions.
            lines.extend(["localSessionsEnabled=true", "localSessionsUpgradingEnabled=true"]);
        }
        if self.case.faults().any(|fault| matches!(fault, Fault::Reconfigure(_))) {
            lines.extend(["reconfigEnabled=true", "skipACL=yes"]);
        }
        lines
            .into_iter()
            .map(str::to_owned)
            .chain(setup.ticks.lines())
            .chain(setup.failover.lines())
            .collect()
    }

    fn launch(&mut self, index: usize) -> Result<()> {
        let member = &mut self.members[index];
        let mut flags = self.site.flags(&member.host);
        flags.push(format!("-Dreadonlymode.enabled={}", self.case.scenario.setup.has_read_only_mode));
        if self.case.has_zookeeper_leader() && self.releases[index] == Release::ZooKeeper {
            // Otherwise a race between two of the leader's threads decides whether it stalls while it closes the TLS
            // link to a dead member, whatever its followers run. Other cases measure ZooKeeper's default.
            flags.push("-Dzookeeper.leader.closeSocketAsync=true".to_owned());
        }
        let spec = Spec { flags, env: self.site.env(), ..Spec::default() };
        Ok(member.launch_command(self.releases[index].serve_command(&spec, &member.config())?)?)
    }

    /// Copies the members' files if a defect needs them at a restart.
    pub fn prepare_defect(&mut self) -> Result<()> {
        if self.harm == Some(Harm::ForgottenWrites) {
            for member in &mut self.members {
                member.signal(Signal::STOP);
                output_of(
                    Command::new("cp").arg("-a").arg(member.data_dir()).arg(member.home().join(OLD_DATA)),
                )?;
                member.signal(Signal::CONT);
            }
        }
        Ok(())
    }

    pub fn restart(&mut self, members: Members) -> Result<()> {
        for index in self.case.indexes(members) {
            let member = &self.members[index];
            if self.harm == Some(Harm::ForgottenWrites) {
                std::fs::remove_dir_all(member.data_dir())?;
                std::fs::rename(member.home().join(OLD_DATA), member.data_dir())?;
            }
            self.network.reattach(member.id)?;
            self.launch(index)?;
        }
        Ok(())
    }

    /// Returns the `server.N` line that brings about the change.
    pub fn server_line_after(&self, change: RoleChange) -> String {
        let (member, role) = match change {
            RoleChange::PromoteObserver => (&self.members[self.case.voters], "participant"),
            RoleChange::DemoteFollower => (&self.members[1], "observer"),
        };
        let [quorum, election] = member.peer_ports();
        format!("server.{}={}:{quorum}:{election}:{role};{}", member.id, member.host, member.address())
    }

    /// Fails unless the first member leads and all other voters follow.
    pub fn verify_roles(&self) -> Result<()> {
        let are = |members, mode| self.select(members).all(|member| member.mode() == Some(mode));
        if are(Members::Leader, Mode::Leader) && are(Members::Followers, Mode::Follower) {
            return Ok(());
        }
        Err("the roles changed before the first fault".into())
    }

    pub fn select(&self, members: Members) -> impl Iterator<Item = &Member> {
        self.case.indexes(members).into_iter().map(|index| &self.members[index])
    }

    pub fn select_mut(&mut self, members: Members) -> impl Iterator<Item = &mut Member> {
        let indexes = self.case.indexes(members);
        self.members
            .iter_mut()
            .enumerate()
            .filter_map(move |(index, member)| indexes.contains(&index).then_some(member))
    }

    pub fn unplug(&self, members: Members) -> Result<()> {
        Ok(self.select(members).try_for_each(|member| self.network.isolate(member.id))?)
    }

    pub fn namespace(&self, member: &Member) -> &Namespace {
        self.network.namespace(member.id)
    }

    pub fn hosts(&self) -> &[(IpAddr, String)] {
        &self.hosts
    }

    pub fn site(&self) -> &Site {
        &self.site
    }

    pub fn realm(&self) -> &Realm {
        self.site.realm().expect("the ensemble uses Kerberos")
    }

    pub fn name_server(&self) -> &NameServer {
        &self.name_server
    }

    /// Returns how many snapshots each member has sent to learners, or 0 for a member that does not answer.
    pub fn snapshots_sent(&self) -> Vec<u64> {
        let sent = |member: &Member| member.pid().and_then(|_| member.metric("snap_count"));
        self.members.iter().map(|member| sent(member).unwrap_or(0)).collect()
    }

    /// Counts the members that have exited although no fault killed them.
    pub fn count_exited(&mut self) -> usize {
        self.members
            .iter_mut()
            .map(|member| usize::from(member.pid().is_some() && !member.is_running()))
            .sum()
    }

    /// Copies all logs to `dir`, and kills the members.
    pub fn finish(mut self, dir: &Path) -> Result<()> {
        if let Some(realm) = self.site.realm() {
            std::fs::write(dir.join("kdc.log"), realm.kdc_log())?;
        }
        for member in &self.members {
            std::fs::write(dir.join(format!("member{}.log", member.id)), member.log())?;
            if let Ok(syncs) = std::fs::read(member.home().join("syncs")) {
                std::fs::write(dir.join(format!("syncs{}.log", member.id)), syncs)?;
            }
        }
        self.members.iter_mut().for_each(Member::kill);
        Ok(())
    }
}

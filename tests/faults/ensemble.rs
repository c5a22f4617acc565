//! An ensemble with Kerberos and TLS whose members run in network namespaces and find each other by name.

use std::net::IpAddr;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::cases::Case;
use crate::fault::Members;
use crate::name_server::NameServer;
use crate::scenarios::Setup;
use crate::store::Server;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::{Member, Mode};
use crate::support::ensemble::network::{Namespace, Network};
use crate::support::ensemble::{Security, Site};
use crate::support::kdc::Realm;
use crate::support::{Kind, Spec, ox};
use crate::{Result, jvm};

/// The lifetime of the members' tickets under [`Setup::AgedTickets`].
const TICKET_LIFETIME: Duration = Duration::from_secs(60);

pub struct Ensemble {
    /// After [`Ensemble::order_by_role`], the leader and then the followers in order of id.
    members: Vec<Member>,
    hosts: Vec<(IpAddr, String)>,
    site: Site,
    name_server: NameServer,
    network: Network,
}

impl Ensemble {
    /// Creates the network and its services, without starting the members.
    pub fn new(case: &Case, server: Server) -> Result<Ensemble> {
        let mut network = Network::new(case.members)?;
        let mut members = Vec::new();
        let mut hosts = Vec::new();
        for (id, namespace) in (1..).zip(network.take()) {
            let name = format!("zk{id}.zk.test");
            network.use_name_server(id, &name)?;
            hosts.push((namespace.address, name.clone()));
            let mut member = Member::new(id, server.kind(), false, Some(namespace), false);
            member.host = name;
            members.push(member);
        }
        let name_server = NameServer::start(network.address(), &hosts)?;
        let names: Vec<String> = members.iter().map(|member| member.host.clone()).collect();
        let site = Site::with_kdc_at(network.address(), Security::FULL, &names)?;
        // Without the address in the certificate, ZooKeeper would need a reverse lookup for each handshake.
        for (address, name) in &hosts {
            site.issue_certificate_with(name, &[*address]);
        }
        Ok(Ensemble { members, hosts, site, name_server, network })
    }

    pub fn start(&mut self, setup: Setup) -> Result<()> {
        const DEFAULT_TICKS: [&str; 2] = ["tickTime=2000", "syncLimit=5"];
        match setup {
            Setup::Default => self.launch(DEFAULT_TICKS)?,
            Setup::LongTicks => self.launch(["tickTime=4000", "syncLimit=15"])?,
            Setup::AgedTickets => {
                let seconds = TICKET_LIFETIME.as_secs();
                for member in &self.members {
                    self.realm().kadmin(&format!("modprinc -maxlife {seconds}s zkquorum/{}", member.host))?;
                }
                self.launch(DEFAULT_TICKS)?;
                sleep(TICKET_LIFETIME);
            }
        }
        self.order_by_role()
    }

    fn launch(&mut self, ticks: [&str; 2]) -> Result<()> {
        let servers: Vec<String> = self.members.iter().map(Member::server_line).collect();
        let lines: Vec<String> =
            ticks.into_iter().chain(["initLimit=10", "preAllocSize=1024"]).map(str::to_owned).collect();
        for member in self.members.iter_mut().rev() {
            let config = member.write_config(&self.site, &servers, &lines)?;
            let spec = Spec { flags: self.site.flags(&member.host), env: self.site.env(), ..Spec::default() };
            let command = match member.kind {
                Kind::Oxkeeper => ox::serve_command(&spec, &config),
                _ => jvm::serve_command(&spec, &config)?,
            };
            member.launch_command(command)?;
        }
        for member in &mut self.members {
            member.wait_serving(SETTLE)?;
        }
        Ok(())
    }

    fn order_by_role(&mut self) -> Result<()> {
        self.members.sort_by_cached_key(|member| (member.mode() != Some(Mode::Leader), member.id));
        println!("server {} leads", self.members[0].id);
        self.verify_roles()
    }

    /// Fails unless the first member leads and all others follow.
    pub fn verify_roles(&self) -> Result<()> {
        let are = |members, mode| self.select(members).all(|member| member.mode() == Some(mode));
        if are(Members::Leader, Mode::Leader) && are(Members::Followers, Mode::Follower) {
            return Ok(());
        }
        Err("the roles changed before the first fault".into())
    }

    pub fn select(&self, members: Members) -> impl Iterator<Item = &Member> {
        members.indexes(self.members.len()).into_iter().map(|index| &self.members[index])
    }

    pub fn select_mut(&mut self, members: Members) -> impl Iterator<Item = &mut Member> {
        let indexes = members.indexes(self.members.len());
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
        std::fs::write(dir.join("kdc.log"), self.realm().kdc_log())?;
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

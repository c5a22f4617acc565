//! What a member wants of the world beside its disk, carried out: notifications, connections,
//! packets, and what its role means for clients.
//!
//! # Invariants
//!
//! * What goes to a link is handed over in the member's order.
//! * Clients are let in only after the member serves, and are closed or held before it does anything else.

use crate::types::ServerRole;
use std::sync::Arc;

use tracing::{error, info, warn};

use super::figures::Figures;
use super::learners::Learners;
use super::status::EnsembleStatus;
use super::store::{LogChunks, SnapshotChunks};
use crate::config::quorum::Ensemble;
use crate::disk::Disk;
use crate::driver::SnapshotSender;
use crate::net::Kill;
use crate::net::election::ElectionNetwork;
use crate::net::peering::PeerAuth;
use crate::net::quorum::{LinkOut, Links, Port};
use crate::os::clock;
use crate::replica::member::{LinkItem, Member, MemberOutput, RoleChange, Warning};
use crate::server::clients::front::Front;
use crate::server::ensemble::config_files::ConfigFiles;
use crate::server::ensemble::kept_config::KeptConfig;
use crate::storage::LogReader;

/// The ways out of a member.
pub struct MemberIo<D: Disk> {
    /// Election and quorum connections; `None` when the server ends.
    pub net: Option<(ElectionNetwork, Links)>,
    /// Where clients are.
    pub front: Arc<Front>,
    /// What others are told of the role.
    pub status: Arc<EnsembleStatus>,
    /// Who may log in as a member.
    pub auth: Arc<PeerAuth>,
    /// The configuration in force.
    pub active: Arc<Ensemble>,
    /// One that was proposed and is not in force yet.
    pub next: Option<Arc<Ensemble>>,
    /// Where configurations are kept; `None` where the server runs without a zoo.cfg.
    pub files: Option<ConfigFiles<D>>,
    /// Where they are kept if they cannot be written there.
    pub kept: KeptConfig<D>,
    /// A configuration could be kept nowhere: the member must not acknowledge it.
    pub unkept: Option<String>,
    /// Reads the log.
    pub log: LogReader<D>,
    /// What is counted.
    pub figures: Figures,
    /// Who learns from here.
    pub learners: Learners,
    /// The server ends: with the last role all connections to members do.
    pub ending: bool,
    /// There is a second site: observers serve observers, too.
    pub has_sites: bool,
}

impl<D: Disk + Sync> MemberIo<D> {
    /// Carries out one output; [`MemberOutput::Disk`] is the core loop's.
    pub fn carry_out(&mut self, output: MemberOutput) {
        match output {
            MemberOutput::Role(change) => self.role(&change),
            MemberOutput::NewConfig { ensemble, active } => self.new_config(ensemble, active),
            MemberOutput::Transferred(outcome) => self.status.handed_over(&outcome),
            MemberOutput::Promoted(report) => self.status.promoted(report),
            MemberOutput::Warning(warning @ Warning::Refused(_)) => error!("{warning}"),
            MemberOutput::Warning(warning) => warn!("{warning}"),
            MemberOutput::Disk(_) => {}
            output => self.tell(output),
        }
    }

    /// What goes to other members.
    fn tell(&mut self, output: MemberOutput) {
        let Some((election, links)) = &self.net else { return };
        match output {
            MemberOutput::Notify { to, note } => election.send(to, &note),
            MemberOutput::Heartbeat { to, heartbeat } => election.send_heartbeat(to, &heartbeat),
            MemberOutput::Dial { link, to, relay } => {
                links.dial(link, to, if relay { Port::Observers } else { Port::Quorum });
            }
            MemberOutput::Send { link, item } => {
                self.learners.sent(link);
                links.send(link, self.out(item));
            }
            MemberOutput::Hangup { link, why } => {
                self.learners.gone(link);
                links.hangup(link, &why);
            }
            _ => {}
        }
    }

    fn out(&self, item: LinkItem) -> LinkOut {
        match item {
            LinkItem::Bytes(bytes) => LinkOut::Bytes(bytes),
            LinkItem::Snapshot(open) => LinkOut::Stream(Box::new(SnapshotChunks(SnapshotSender::of(open)))),
            LinkItem::Log { after, upto } => {
                let log = self.log.clone();
                LinkOut::Stream(Box::new(LogChunks { log, after, upto, sender: None }))
            }
        }
    }

    fn new_config(&mut self, ensemble: Ensemble, active: bool) {
        self.keep(&ensemble, active);
        if active {
            info!(version = %format_args!("{:x}", ensemble.version), "a configuration is in force");
            self.status.ensemble_is(&ensemble);
            let newer = |next: &Arc<Ensemble>| next.version > ensemble.version;
            self.next = self.next.take().filter(newer);
            self.follow_own_line(&ensemble);
            self.active = Arc::new(ensemble);
        } else {
            self.next = Some(Arc::new(ensemble));
        }
        self.members();
    }

    /// Ports are where the own server line says: a configuration that changes it moves them.
    fn follow_own_line(&self, ensemble: &Ensemble) {
        let Ok(me) = u64::try_from(self.status.me.0) else { return };
        let (Some(own), before) = (ensemble.members.get(&me), self.active.members.get(&me)) else { return };
        if let Some((election, links)) = &self.net
            && before.is_none_or(|before| before.addresses != own.addresses)
        {
            election.move_to(own);
            links.move_to(own);
        }
        if let Some(client) = &own.client
            && before.is_none_or(|before| before.client != own.client)
        {
            self.front.move_client_port(client);
        }
    }

    /// Writes what a configuration changes in files, elsewhere if it must be.
    fn keep(&mut self, ensemble: &Ensemble, active: bool) {
        let Some(files) = &mut self.files else { return };
        let written = if active { files.committed(ensemble) } else { files.proposed(ensemble) };
        let Err(e) = written else {
            if let Err(e) = self.kept.forget(active) {
                warn!("disk: an older configuration stays beside the log: {e}");
            }
            return;
        };
        let what = format!("disk: the configuration cannot be written beside zoo.cfg: {e}");
        match self.kept.keep(ensemble, active) {
            Ok(path) => error!("{what}; it is kept in {}; make the folder writable", path.display()),
            Err(e) => {
                self.unkept = Some(format!("{what}, nor beside the log: {e}; make both folders writable"))
            }
        }
    }

    /// Tells everybody who the members are.
    pub fn members(&self) {
        let (active, next) = (&self.active, self.next.as_ref());
        self.auth.set_ensembles(active, next.map(|next| &**next));
        if let Some((election, links)) = &self.net {
            election.set_ensembles(active, next);
            links.set_ensembles(active, next);
        }
    }

    fn role(&mut self, change: &RoleChange) {
        let leader = change.leader.map(|l| l.to_string()).unwrap_or_else(|| "nobody".to_owned());
        let (role, epoch, serving) = (change.role, change.epoch, change.serving);
        info!(?role, %leader, epoch, serving, "{}", change.why);
        if let Some((_, links)) = &self.net {
            let relays = role == ServerRole::Follower || (role == ServerRole::Observer && self.has_sites);
            let opened = [links.lead(role == ServerRole::Leader), links.serve_observers(relays && serving)];
            opened.into_iter().filter_map(Result::err).for_each(|why| error!("{why}"));
        }
        self.status.role_is(change);
        self.figures.role(change, clock::mono());
        if !serving && !self.front.shared().is_some_and(|shared| shared.is_holding()) {
            self.front.kill_all(Kill::NotServing);
        }
        if role == ServerRole::Stopped && self.ending {
            // The others see at once that this member is gone, and wait for nothing.
            self.net = None;
        }
    }

    /// After a batch: figures of the member, for words and metrics.
    pub fn flush(&mut self, member: &Member) {
        if let Some((_, links)) = &self.net {
            links.hold(member.installing());
        }
        self.figures.committed(member.node().committed());
        if self.figures.relearns(member.relearns()) {
            self.figures.count_damaged_sets(&self.log);
        }
        self.figures.disk_stalled(member.is_disk_stalled());
        self.figures.refuses_leader(member.refuses_leader());
        if let Some(sites) = member.site_status() {
            self.figures.sites(&sites);
        }
        self.status.status_is(member.status());
        self.learners.tell(member, &self.status);
    }
}

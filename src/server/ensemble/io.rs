//! Executes the outputs of the member's state machine, other than disk operations: election notifications,
//! peer connections, packets, new configurations and role changes.
//!
//! # Invariants
//!
//! * Packets are queued on a link in the order in which the member produced them.
//! * Clients are admitted only after the member has reported that it serves. When it stops serving, their
//!   connections are closed or held before any later output is executed.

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

/// Connects a member to the network, its clients, its configuration files and its metrics.
pub struct MemberIo<D: Disk> {
    /// The election and quorum connections. `None` once the member has stopped during shutdown.
    pub net: Option<(ElectionNetwork, Links)>,
    /// The service that handles client connections.
    pub front: Arc<Front>,
    /// The member's status, published for other threads.
    pub status: Arc<EnsembleStatus>,
    /// Authenticates other members.
    pub auth: Arc<PeerAuth>,
    /// The active ensemble configuration.
    pub active: Arc<Ensemble>,
    /// A configuration that has been proposed but not yet committed.
    pub next: Option<Arc<Ensemble>>,
    /// The configuration files next to `zoo.cfg`. `None` if reconfiguration is disabled or there is no
    /// `zoo.cfg`.
    pub files: Option<ConfigFiles<D>>,
    /// Stores a configuration that cannot be written next to `zoo.cfg`.
    pub kept: KeptConfig<D>,
    /// Set if a configuration could not be saved in either location. The member must then not acknowledge it,
    /// so the core loop treats this as a fatal error.
    pub unkept: Option<String>,
    /// Reads the transaction log, to send parts of it to learners.
    pub log: LogReader<D>,
    pub figures: Figures,
    /// Statistics about the connected learners.
    pub learners: Learners,
    /// Whether the server is shutting down. If so, all peer connections are closed as soon as the member has
    /// stopped.
    pub ending: bool,
    /// Whether a second site is configured. In that case observers also relay to other observers.
    pub has_sites: bool,
}

impl<D: Disk + Sync> MemberIo<D> {
    /// Executes one output. [`MemberOutput::Disk`] is ignored, because the core loop handles disk operations.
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

    /// Executes an output that concerns other members.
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

    /// Converts `item` for the link. Snapshots and log ranges become streams, which the link reads in chunks.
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

    /// Saves a configuration and starts using it. `active` is `true` if it is committed and `false` if it is
    /// only proposed.
    fn new_config(&mut self, ensemble: Ensemble, active: bool) {
        self.keep(&ensemble, active);
        if active {
            info!(version = %format_args!("{:x}", ensemble.version), "a new ensemble configuration is active");
            self.status.ensemble_is(&ensemble);
            // A proposed configuration stays relevant only if it is newer than the one that was just
            // committed.
            let newer = |next: &Arc<Ensemble>| next.version > ensemble.version;
            self.next = self.next.take().filter(newer);
            self.follow_own_line(&ensemble);
            self.active = Arc::new(ensemble);
        } else {
            self.next = Some(Arc::new(ensemble));
        }
        self.members();
    }

    /// Moves the listening ports if `ensemble` changes the addresses in this member's `server.<id>` line.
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

    /// Saves a configuration next to `zoo.cfg` or, if that fails, in the fallback location. Sets `save_error`
    /// if both fail.
    fn keep(&mut self, ensemble: &Ensemble, active: bool) {
        let Some(files) = &mut self.files else { return };
        let written = if active { files.committed(ensemble) } else { files.proposed(ensemble) };
        let Err(e) = written else {
            if let Err(e) = self.kept.forget(active) {
                warn!("disk: cannot remove an outdated copy of the ensemble configuration from dataLogDir: {e}");
            }
            return;
        };
        let what = format!("disk: cannot write the ensemble configuration next to zoo.cfg: {e}");
        match self.kept.keep(ensemble, active) {
            Ok(path) => error!("{what}; it was saved as {} instead; make the directory of zoo.cfg writable", path.display()),
            Err(e) => {
                self.unkept = Some(format!("{what}; saving it in dataLogDir failed too: {e}; make both directories writable"))
            }
        }
    }

    /// Passes the active and proposed configurations to peer authentication and to the election and quorum
    /// networks.
    pub fn members(&self) {
        let (active, next) = (&self.active, self.next.as_ref());
        self.auth.set_ensembles(active, next.map(|next| &**next));
        if let Some((election, links)) = &self.net {
            election.set_ensembles(active, next);
            links.set_ensembles(active, next);
        }
    }

    /// Logs and publishes a role change, and opens or closes the ports that depend on the role.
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
        // The status was updated first, so no new client is admitted while the existing ones are being
        // closed. Connections that the node holds through the election stay open.
        if !serving && !self.front.shared().is_some_and(|shared| shared.is_holding()) {
            self.front.kill_all(Kill::NotServing);
        }
        if role == ServerRole::Stopped && self.ending {
            // Closing the connections shows the other members at once that this one is gone, so they need not
            // wait for a timeout.
            self.net = None;
        }
    }

    /// Publishes the member's state for four-letter words and metrics. Called after each batch of the core
    /// loop.
    pub fn flush(&mut self, member: &Member) {
        if let Some((_, links)) = &self.net {
            // Stop reading from a link while the disk installs the snapshot that arrived over it.
            links.hold(member.installing());
        }
        self.figures.committed(member.node().committed());
        if self.figures.relearns(member.relearns()) {
            // The repair has moved the damaged files aside.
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

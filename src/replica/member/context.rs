//! The parts of a member that outlive a phase, and the changes of configuration that several of them must see together.

use super::config::MemberConfig;
use super::io::{MemberOutput, RoleChange};
use super::last_copy::{Committed, History};
use super::links::Outbox;
use super::random::Random;
use super::role_end::Appointment;
use super::second_site::SecondSite;
use super::transfer::TransferRequest;
use crate::config::quorum::Ensemble;
use crate::replica::Node;
use crate::types::{ServerId, ServerRole, Zxid, mutant};
use crate::zab::{Election, Membership, Promises};
use std::fmt::Display;

/// Lent to the current phase with every call. The fields are visible so that a phase can borrow several parts at once;
/// each part keeps its own state private. State that only one phase uses does not belong here.
#[derive(Debug)]
pub(super) struct Context {
    pub config: MemberConfig,
    pub node: Node,
    /// The epochs and the end of the log, as far as the disk has confirmed them.
    pub promises: Promises,
    pub membership: Membership,
    pub second_site: SecondSite,
    /// Needed in every phase, because a member with a role answers those that are looking for a leader.
    pub election: Election,
    /// Whether the data on disk may count in an election.
    pub history: History,
    /// The part of that data which no leader may remove.
    pub committed: Committed,
    pub transfer: TransferRequest,
    pub random: Random,
    pub outbox: Outbox,
}

/// What a committed configuration means for this member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Activation {
    /// The member did not have this configuration yet.
    pub is_new: bool,
    /// The leader changes, or this member changes between voter and observer.
    pub ends_role: bool,
    /// The role to take next, without an election.
    pub designated: Option<Appointment>,
}

impl Context {
    /// Reports that the member has no leader and serves no clients.
    pub fn report_no_leader(&mut self, role: ServerRole, why: impl Display) {
        let epoch = *self.promises.current.get();
        self.report(RoleChange { role, leader: None, epoch, serving: false, why: why.to_string() });
    }

    pub fn report(&mut self, change: RoleChange) {
        self.outbox.push(MemberOutput::Role(change));
    }

    /// A leader has proposed this configuration. Returns whether it is new to this member.
    pub fn propose_config(&mut self, ensemble: &Ensemble) -> bool {
        let is_new = self.membership.seen(ensemble);
        if is_new {
            // The proposal may be committed without this member hearing of it, so from now on an election needs a quorum
            // of both configurations. The I/O layer stores the proposal before it carries out any later output.
            self.election.set_quorums(self.membership.quorums());
            self.outbox.push(MemberOutput::NewConfig { ensemble: ensemble.clone(), active: false });
        }
        is_new
    }

    /// This configuration is committed. `leader` is the current leader, and `designated` the one that it names as the
    /// leader of the new configuration.
    pub fn activate_config(
        &mut self,
        ensemble: &Ensemble,
        leader: Option<ServerId>,
        designated: Option<ServerId>,
    ) -> Activation {
        let activated = self.membership.activate(ensemble, leader, designated, self.node.committed());
        if activated.changed {
            // A joiner that listed itself as an observer is missing from the ensemble's configuration. It must now
            // follow without a vote, because a reconfiguration can only count on members that acknowledge proposals.
            if !mutant::on("joiner-keeps-observing") {
                self.election.set_observer(self.membership.observes());
            }
            self.publish_active_config(ensemble.clone());
        }
        Activation {
            is_new: activated.changed,
            ends_role: activated.leave,
            designated: activated.next.map(|(state, vote)| Appointment { state, vote }),
        }
    }

    /// Gives the votes to the members of the active site. Does nothing without a second site.
    pub fn activate_site(&mut self) {
        let Some(sites) = self.second_site.get() else { return };
        let ensemble = sites.active().ensemble().clone();
        self.membership = Membership::new(self.config.me, &ensemble, None, false, self.config.observer);
        self.publish_active_config(ensemble);
    }

    fn publish_active_config(&mut self, ensemble: Ensemble) {
        self.election.set_quorums(self.membership.quorums());
        self.outbox.push(MemberOutput::NewConfig { ensemble, active: true });
        self.update_config_znode();
    }

    /// Writes the active configuration to `/zookeeper/config`, unless the log has put a newer one there. No transaction
    /// carries the initial configuration, so every member does this for itself.
    pub fn update_config_znode(&mut self) {
        let active = self.membership.active();
        self.node.install_config(active.text(), Zxid(active.version()));
    }
}

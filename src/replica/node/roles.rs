//! Changes of role, and replacing the database.
//!
//! # Invariants
//!
//! * Between two roles a node serves no client. Either it is holding its connections ([`super::hold`]), or it is looking:
//!   it has closed them, and [`Node::fast_forward`] takes its tree to exactly what is durable in its log.
//! * A local session outlives a role only if its connection is held.

use super::{Node, Parts, prepare_standalone};
use crate::disk::Durable;
use crate::replica::digest_state::DigestState;
use crate::replica::input::Recovered;
use crate::replica::role::{LeaderState, LearnerState, RoleState};
use crate::replica::session::Expiry;
use crate::replica::store::Store;
use crate::replica::work::Budget;
use crate::session::Tracker;
use crate::tree::CONFIG_PATH;
use crate::types::{Now, SessionId, Zxid};

/// Why a leader has to step down although it has a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CannotPropose {
    #[error("its tree differs from its own digests")]
    Diverged,
    #[error("the zxid counter of its epoch is used up; a new epoch begins")]
    EpochExhausted,
}

impl Node {
    /// Begins to lead `epoch`, after a quorum has acknowledged this node's history. Clients are served at once.
    ///
    /// Every session gets a full timeout, because its client had no server to talk to. The exception is a session that
    /// this node already knew to be silent when it led the previous epoch ([`crate::session::Silence`]). Ephemerals
    /// without a session are deleted by transactions, so that every member agrees.
    pub fn lead(&mut self, epoch: u32, now: Now) {
        let held = self.take_held(epoch);
        if held.is_none() {
            self.begin_role(now);
        }
        let first = Zxid::new(epoch, 0);
        let silence = self.silence.take_if(|silence| silence.is_before(epoch));
        self.forget_silence();
        let store = self.shared.store();
        assert!(store.tree.last_zxid() < first, "a new leader's history has transactions of its own epoch");
        self.shared.sessions.lock().inherit(store.sessions.clone(), silence, now.mono);
        self.proposer.restart(&store.tree, first);
        self.applier.restart(first);
        self.applier.digests_mut().exact(first);
        self.expiry.close_sessions(store.orphans().into_iter().map(SessionId));
        self.role = RoleState::Leading(Box::new(LeaderState::new(epoch)));
        drop(store);
        if let Some(held) = held {
            self.resume(held, now);
        }
    }

    /// Begins to take proposals and commits from a leader. Clients are served after [`Node::serve`].
    pub fn learn(&mut self, now: Now) {
        if self.hold_deadline().is_some() {
            return;
        }
        if self.is_holding() {
            return self.abandon_hold("no connection is left", now);
        }
        self.begin_role(now);
        self.role = RoleState::Learning(Box::new(LearnerState::new(now.mono)));
    }

    /// The leader of `epoch` has declared this learner up to date.
    pub fn serve(&mut self, epoch: u32, now: Now) {
        let held = self.take_held(epoch);
        let Some(learner) = self.role.learner_mut() else { return };
        learner.serve(epoch);
        // Another leader may have heard from the silent sessions since.
        self.forget_silence();
        let committed = self.applier.committed();
        self.applier.digests_mut().exact(committed);
        if let Some(held) = held {
            self.resume(held, now);
        }
    }

    /// Begins to serve reads without a leader, to clients that accept it (`ReadOnlyZooKeeperServer`).
    pub fn read_only(&mut self, now: Now) {
        if self.is_holding() {
            self.abandon_hold("this server only reads until it has a leader again", now);
            self.finish(now);
        }
        self.begin_role(now);
        self.role = RoleState::ReadOnly;
    }

    /// Ends the role and closes every connection. Unapplied transactions are kept for [`Node::fast_forward`].
    pub fn look(&mut self, now: Now) {
        let why = "this server has lost its leader or its followers";
        self.close_held(why, now);
        self.hold = None;
        self.stop_serving(why, now);
        self.end_role(now);
        // The waiting inputs now find a node without a role, which refuses them.
        let mut parts = self.parts(now);
        parts.admitter.abandon_open(&mut parts.cx);
        parts.route_deferred(Budget::UNLIMITED);
    }

    /// Like [`Node::look`], but leaves a hold as it is. This ends read-only mode during an election.
    pub fn look_unless_holding(&mut self, now: Now) {
        if !self.is_holding() {
            self.look(now);
        }
    }

    /// Stops proposing and expiring, and returns the state of the role.
    pub(super) fn end_role(&mut self, now: Now) -> RoleState {
        self.proposer.forget_appends();
        self.applier.stop_at(None);
        self.expiry = Expiry::new(&self.shared, now.mono);
        let empty = Tracker::new(self.shared.config.tick, now.mono);
        let sessions = std::mem::replace(&mut *self.shared.sessions.lock(), empty);
        if let Some(leader) = self.role.leader() {
            self.silence = Some(leader.silence(sessions));
        } else {
            self.shared.discard(sessions.len(), sessions);
        }
        std::mem::replace(&mut self.role, RoleState::Looking)
    }

    /// Between two roles, after the log has completed all its writes: applies the transactions up to `last` and discards
    /// the rest. The tree is then what a restart would recover. Returns false if it has to be called again.
    pub fn fast_forward(&mut self, last: &Durable<Zxid>) -> bool {
        assert!(self.role.is_looking(), "a node that serves would show uncommitted transactions");
        let is_done = self.applier.fast_forward(&self.shared, &mut self.meter, last);
        if is_done {
            self.proposer.restart(&self.shared.store().tree, self.applier.last());
        }
        is_done
    }

    /// Replaces the database with a snapshot from the leader, or with what is on disk after the log was truncated. A
    /// learner stays a learner, and serves no client until [`Node::serve`].
    ///
    /// A holding node keeps its own tree and its clients if the truncation has removed nothing that it has applied. A
    /// hold must be abandoned before a snapshot is installed.
    pub fn replace(&mut self, recovered: Recovered, now: Now) {
        if self.truncate_held(recovered.tree.last_zxid()) {
            return self.shared.discard(recovered.tree.node_count(), recovered);
        }
        let was_learner = self.role.learner().is_some();
        self.begin_role(now);
        if was_learner {
            self.learn(now);
        }
        self.install(Store { tree: recovered.tree, sessions: recovered.sessions });
        self.applier.digests_mut().replaced();
    }

    /// Replaces the database of a standalone server with a restored one that is already on disk. Every connection is
    /// closed, and the sessions are treated as at a start.
    pub fn restored(&mut self, recovered: Recovered, now: Now) {
        assert!(self.role.is_standalone(), "members take their state from their leader");
        assert!(
            !self.is_behind() && !self.is_admitting(),
            "a database is replaced when nothing is in flight"
        );
        self.stop_serving("the database was restored from a snapshot", now);
        let (store, tracker) = prepare_standalone(&self.shared.config, recovered, now);
        *self.shared.sessions.lock() = tracker;
        self.expiry = Expiry::new(&self.shared, now.mono);
        *self.applier.digests_mut() = DigestState::default();
        self.install(store);
    }

    /// Writes the configuration into its znode, unless a transaction has written a newer one. As in
    /// `initConfigInZKDatabase`, each member does this for itself, outside the log.
    pub fn install_config(&mut self, text: &str, version: Zxid) {
        let mut store = self.shared.store_mut();
        let is_queued = (self.is_behind() && version <= self.applier.committed())
            || (self.is_holding() && version <= self.proposer.last());
        if is_queued && version > store.tree.last_zxid() {
            // The reconfiguration is committed, and its own transaction is about to write the znode.
            return;
        }
        let Some(node) = store.tree.get(CONFIG_PATH) else {
            return store.tree.install_config(text.as_bytes(), version, 0);
        };
        let stat = node.persisted();
        if node.data() != Some(text.as_bytes()) && stat.mzxid <= version.0 {
            store.tree.install_config(text.as_bytes(), version, stat.mtime);
        }
    }

    /// Why this leader must step down, if it must.
    pub fn step_down(&self) -> Option<CannotPropose> {
        let leader = self.role.leader()?;
        if self.divergence().is_some() {
            Some(CannotPropose::Diverged)
        } else if leader.is_exhausted() {
            Some(CannotPropose::EpochExhausted)
        } else {
            None
        }
    }

    /// Clears whatever the previous role has left.
    fn begin_role(&mut self, now: Now) {
        assert!(!self.role.is_standalone(), "a standalone server has no other role");
        self.look(now);
        self.applier.discard_unapplied(&self.shared, &mut self.meter);
    }

    pub(super) fn stop_serving(&mut self, why: &'static str, now: Now) {
        let Parts { mut cx, applier, .. } = self.parts(now);
        applier.stop_serving(&mut cx, why);
    }

    fn install(&mut self, store: Store) {
        self.proposer.restart(&store.tree, store.tree.last_zxid());
        self.applier.restart(store.tree.last_zxid());
        let previous = std::mem::replace(&mut *self.shared.store_mut(), store);
        self.shared.discard(previous.tree.node_count(), previous);
    }

    fn forget_silence(&mut self) {
        if let Some(silence) = self.silence.take() {
            self.shared.discard(silence.sessions(), silence);
        }
    }
}

//! What a node is to its ensemble, and how that changes.
//!
//! # Invariants
//!
//! * Between two roles a node looks: it serves nobody, and [`Node::fast_forward`] makes its tree
//!   exactly what its log holds durably.
//! * No connection outlives a role, and no session that only this server knew.
//! * A role owns what only it needs; nothing of it is left when it ends.

use super::digest_state::DigestState;
use super::input::Recovered;
use super::leader_sessions::LeaderSessions;
use super::node::{Node, orphans};
use super::reaper::Reaper;
use super::role_state::RoleState;
use super::session_queues::SessionQueues;
use super::store::Store;
use crate::session::Tracker;
use crate::tree::CONFIG_PATH;
use crate::types::{Now, SessionId, Zxid};

impl Node {
    /// Leads `epoch`, whose quorum has this node's history: serves at once. Zxids count from 1, and
    /// every session gets a full fresh time-out, but for those of which this node knows better ([`crate::session::Silence`]).
    /// Ephemerals whose session nobody knows are deleted by transactions from the next turn on, so that every member agrees.
    pub fn lead(&mut self, epoch: u32, now: Now) {
        self.begin(now);
        let first = Zxid::new(epoch, 0);
        let silence = self.sessions.silence.take_if(|silence| silence.is_before(epoch));
        self.forget_silence();
        let orphans = {
            let store = self.shared.store();
            assert!(store.tree.last_zxid() < first, "a new leader's epoch is behind its own history");
            self.shared.sessions.lock().inherit(store.sessions.clone(), silence, now.mono);
            self.proposer.restart(&store.tree, first);
            orphans(&store.tree, &store.sessions)
        };
        self.applied.restart(first);
        self.reaper = Reaper::new(now.mono, self.shared.config.container_interval);
        self.role = RoleState::Leading(Box::new(LeaderSessions::new(epoch)));
        self.digest_state.exact(first);
        self.reaper.end(orphans.into_iter().map(SessionId));
    }

    /// Learns from a leader: from now on proposals and commits are taken. Clients are served from
    /// [`Node::serve`] on.
    pub fn learn(&mut self, now: Now) {
        self.begin(now);
        self.role = RoleState::Learning(Box::new(SessionQueues::new(now.mono)));
    }

    /// The leader says that this learner has what a quorum has: clients are served.
    pub fn serve(&mut self) {
        if let RoleState::Learning(learning) = &mut self.role {
            learning.serve();
            self.forget_silence(); // another one has led meanwhile
            self.digest_state.exact(self.applied.committed());
        }
    }

    fn forget_silence(&mut self) {
        if let Some(silence) = self.sessions.silence.take() {
            self.shared.discard(silence.sessions(), silence);
        }
    }

    /// The role is over: nobody is served, every connection ends. What is under way is kept for
    /// [`Node::fast_forward`].
    pub fn look(&mut self, now: Now) {
        self.stop_serving("this server has lost its leader or its followers");
        self.proposer.forget_appends();
        let fresh = Tracker::new(self.shared.config.tick, now.mono);
        let sessions = std::mem::replace(&mut *self.shared.sessions.lock(), fresh);
        if let RoleState::Leading(leading) = std::mem::replace(&mut self.role, RoleState::Looking) {
            self.sessions.silence = Some(leading.silence(sessions));
        } else {
            self.shared.discard(sessions.len(), sessions);
        }
        self.end_admission(now);
        self.applied.stop = None;
        self.reaper = Reaper::new(now.mono, self.shared.config.container_interval);
    }

    /// Serves reads while there is no leader, to clients that accept it (`ReadOnlyZooKeeperServer`).
    pub fn read_only(&mut self, now: Now) {
        self.begin(now);
        self.role = RoleState::ReadOnly;
    }

    /// Another state takes the place of the present one: read from a snapshot of the leader, or from
    /// the disk after the log was cut. Nobody is served meanwhile; a learner goes on learning.
    pub fn replace(&mut self, recovered: Recovered, now: Now) {
        let learning = matches!(self.role, RoleState::Learning(_));
        self.begin(now);
        if learning {
            self.role = RoleState::Learning(Box::new(SessionQueues::new(now.mono)));
        }
        let Recovered { tree, sessions } = recovered;
        self.proposer.restart(&tree, tree.last_zxid());
        self.applied.restart(tree.last_zxid());
        let before = std::mem::replace(&mut *self.shared.store_mut(), Store { tree, sessions });
        self.shared.discard(before.tree.node_count(), before);
        self.digest_state.replaced();
    }

    /// A standalone server's database is replaced by a restored one, which the disk has. Nothing is under way;
    /// every connection ends, every restored session gets a full time-out, and ephemerals without a session
    /// go, as at a start.
    pub fn restored(&mut self, recovered: Recovered, now: Now) {
        assert!(matches!(self.role, RoleState::Alone), "members take their state from their leader");
        assert!(
            !self.is_behind() && !self.is_admitting(),
            "a database is replaced when nothing is under way"
        );
        self.stop_serving("the database was restored from a snapshot");
        self.pipeline.clear();
        let Recovered { mut tree, sessions } = recovered;
        for orphan in orphans(&tree, &sessions) {
            tree.kill_session_directly(orphan);
        }
        let mut tracker = Tracker::new(self.shared.config.tick, now.mono);
        for (id, timeout) in &sessions {
            tracker.track(SessionId(*id), (*timeout).max(0) as u32, now.mono);
        }
        self.proposer.restart(&tree, tree.last_zxid());
        self.applied.restart(tree.last_zxid());
        self.reaper = Reaper::new(now.mono, self.shared.config.container_interval);
        self.digest_state = DigestState::default();
        *self.shared.sessions.lock() = tracker;
        let before = std::mem::replace(&mut *self.shared.store_mut(), Store { tree, sessions });
        self.shared.discard(before.tree.node_count(), before);
    }

    /// The configuration node says this, unless a transaction said something newer
    /// (`initConfigInZKDatabase`): members do so outside of the log, each for itself.
    pub fn install_config(&mut self, text: &str, version: Zxid) {
        let mut store = self.shared.store_mut();
        if self.is_behind() && version > store.tree.last_zxid() && version <= self.applied.committed() {
            return; // it was committed a moment ago: its transaction says so itself
        }
        let Some(node) = store.tree.get(CONFIG_PATH) else {
            return store.tree.install_config(text.as_bytes(), version, 0);
        };
        let (stat, same) = (node.persisted(), node.data() == Some(text.as_bytes()));
        if !same && stat.mzxid <= version.0 {
            store.tree.install_config(text.as_bytes(), version, stat.mtime);
        }
    }

    /// The start of a role is a clean one, whatever was before.
    fn begin(&mut self, now: Now) {
        debug_assert!(!matches!(self.role, RoleState::Alone), "a standalone server has no other role");
        self.look(now);
        while self.fast_forward_long_txn() {}
        self.pipeline.clear();
    }

    /// Why this leader must not go on, if so: its owner ends its role.
    pub fn step_down(&self) -> Option<&'static str> {
        match &self.role {
            RoleState::Leading(_) if self.digest_state.is_lost() => {
                Some("its tree differs from its own digests")
            }
            RoleState::Leading(leading) if leading.is_used_up() => {
                Some("the zxid counter of its epoch is used up; a new epoch begins")
            }
            _ => None,
        }
    }
}

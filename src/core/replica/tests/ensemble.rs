//! A test ensemble of a leader and its learners that runs without the ZAB protocol. Each link is a queue, and
//! the test decides when its messages are delivered.

use super::*;
use crate::peer_proto::{ForwardedRequest, Revalidation};
use crate::types::LinkId;
use crate::zab::Proposal;
use crate::zab::leader::SyncOrigin;
use std::collections::VecDeque;

/// A message from the leader to a learner.
pub(super) enum LeaderMessage {
    Propose(Proposal),
    Commit(Zxid),
    Sync,
    Revalidated(Revalidation),
}

/// A leader and its learners. Member 0 is the leader, and the link of member `i` is `LinkId(i)`.
pub(super) struct TestEnsemble {
    pub members: Vec<ReplicaHarness>,
    /// For each member, the undelivered messages to the leader.
    up: Vec<VecDeque<ToLeader>>,
    /// For each member, the undelivered messages from the leader.
    down: Vec<VecDeque<LeaderMessage>>,
    /// The zxids that are proposed but not yet committed.
    uncommitted: VecDeque<Zxid>,
    /// Responses to syncs and revalidations that are waiting for a commit.
    syncs: Vec<(Zxid, LinkId, LeaderMessage)>,
    /// Every proposal that the leader has made.
    pub history: Vec<Proposal>,
}

impl TestEnsemble {
    pub(crate) fn new(members: usize, adjust: impl Fn(&mut ReplicaConfig)) -> TestEnsemble {
        let mut ensemble = TestEnsemble {
            members: (0..members).map(|i| ReplicaHarness::member(i as i64 + 1, &adjust)).collect(),
            up: (0..members).map(|_| VecDeque::new()).collect(),
            down: (0..members).map(|_| VecDeque::new()).collect(),
            uncommitted: VecDeque::new(),
            syncs: Vec::new(),
            history: Vec::new(),
        };
        let now = ensemble.members[0].now;
        ensemble.members[0].replica.lead(1, now);
        for member in &mut ensemble.members[1..] {
            member.replica.start_learning(now);
            member.replica.serve(1, now);
        }
        ensemble
    }

    pub(crate) fn plain(members: usize) -> TestEnsemble {
        TestEnsemble::new(members, |_| {})
    }

    pub(crate) fn leader(&mut self) -> &mut ReplicaHarness {
        &mut self.members[0]
    }

    /// Moves the pending output of all nodes to the link queues, without delivering it.
    pub(crate) fn collect(&mut self) {
        let mut appends = Vec::new();
        let mut syncs = Vec::new();
        self.members[0].replica.take_appends(&mut appends);
        for proposal in appends {
            self.uncommitted.push_back(proposal.zxid);
            self.history.push(proposal.clone());
            self.down[1..]
                .iter_mut()
                .for_each(|link| link.push_back(LeaderMessage::Propose(proposal.clone())));
        }
        self.members[0].replica.take_syncs(&mut syncs);

        let mut words = Vec::new();
        self.members[0].replica.take_revalidations(&mut words);
        // Syncs of the leader's own clients are skipped here. Tests confirm them explicitly.
        let syncs = syncs.into_iter().filter_map(|(origin, after)| match origin {
            SyncOrigin::Learner(link) => Some((after, link, LeaderMessage::Sync)),
            _ => None,
        });
        let words =
            words.into_iter().map(|(link, word, after)| (after, link, LeaderMessage::Revalidated(word)));
        for (after, link, answer) in syncs.chain(words) {
            if self.uncommitted.contains(&after) {
                self.syncs.push((after, link, answer));
            } else {
                self.down[link.0 as usize].push_back(answer);
            }
        }
        for (member, up) in self.members.iter_mut().zip(&mut self.up).skip(1) {
            let mut out = Vec::new();
            member.replica.take_to_leader(&mut out);
            up.extend(out);
        }
    }

    /// Delivers one message from learner `i` to the leader. Returns false if there is none.
    pub(crate) fn up(&mut self, i: usize) -> bool {
        let link = learner(i as u64);
        let Some(packet) = self.up[i].pop_front() else { return false };
        let now = self.members[0].now;
        let leader = &mut self.members[0].replica;
        match packet {
            ToLeader::Request(request, identities) => {
                leader.handle_forwarded(link, request, identities.to_vec(), now)
            }
            ToLeader::Revalidate(touch) => leader.revalidate(link, touch, now),
        }
        self.collect();
        true
    }

    /// Delivers one message from the leader to learner `i`. Returns false if there is none.
    pub(crate) fn down(&mut self, i: usize) -> bool {
        let Some(packet) = self.down[i].pop_front() else { return false };
        let now = self.members[i].now;
        let node = &mut self.members[i].replica;
        match packet {
            LeaderMessage::Propose(proposal) => {
                node.handle_proposal(&proposal, now).expect("a good proposal")
            }
            LeaderMessage::Commit(zxid) => node.handle_committed(zxid, now),
            LeaderMessage::Sync => node.handle_sync_response(now),
            LeaderMessage::Revalidated(word) => node.handle_revalidation_response(word, now),
        }
        self.collect();
        true
    }

    /// Commits the oldest uncommitted proposal, as if a quorum had acknowledged it. Returns false if there is
    /// none.
    pub(crate) fn commit(&mut self) -> bool {
        let Some(zxid) = self.uncommitted.pop_front() else { return false };
        let now = self.members[0].now;
        self.members[0].replica.handle_committed(zxid, now);
        self.down[1..].iter_mut().for_each(|link| link.push_back(LeaderMessage::Commit(zxid)));
        let (answered, waiting) =
            std::mem::take(&mut self.syncs).into_iter().partition(|(at, ..)| *at <= zxid);
        self.syncs = waiting;
        for (_, link, answer) in answered {
            self.down[link.0 as usize].push_back(answer);
        }
        self.collect();
        true
    }

    /// Delivers messages and commits proposals until none is left.
    pub(crate) fn settle(&mut self) {
        self.collect();
        loop {
            let mut busy = self.commit();
            for i in 1..self.members.len() {
                busy |= self.up(i) | self.down(i);
            }
            if !busy {
                return;
            }
        }
    }

    /// Delivers all messages and runs all members until none of them has any work left.
    pub(crate) fn run_until_idle(&mut self) {
        self.settle();
        while let Some(w) =
            self.members.iter_mut().find(|w| w.replica.is_behind() || w.replica.is_admitting())
        {
            w.replica.handle_timeout(w.now);
            self.settle();
        }
    }

    /// Returns the requests that learner `i` has forwarded and the leader has not received yet.
    pub(crate) fn undelivered_requests(&self, i: usize) -> Vec<&ForwardedRequest> {
        let requests = self.up[i].iter();
        requests.filter_map(|p| if let ToLeader::Request(r, _) = p { Some(r) } else { None }).collect()
    }

    pub(crate) fn connect(&mut self, i: usize) -> Arc<Conn> {
        let (conn, response) = self.connect_as(i, 0, vec![0; 16]);
        assert_ne!(response.expect("an answer").session_id, 0);
        conn
    }

    pub(crate) fn connect_as(
        &mut self,
        i: usize,
        session: i64,
        password: Vec<u8>,
    ) -> (Arc<Conn>, Option<ConnectResponse>) {
        let conn = self.members[i].send_connect(session, password, false);
        self.run_until_idle();
        let response = self.members[i].response(&conn);
        (conn, response)
    }

    /// Sends a request from a client of member `i`. The resulting messages are queued on the links but not
    /// delivered.
    pub(crate) fn send(&mut self, i: usize, conn: &Arc<Conn>, xid: i32, op: OpCode, request: &Request<'_>) {
        self.members[i].send(conn, xid, op, request);
        self.collect();
    }

    /// Sends a request, delivers all messages, and returns the error code of the reply.
    pub(crate) fn ask(&mut self, i: usize, conn: &Arc<Conn>, op: OpCode, request: &Request<'_>) -> i32 {
        self.send(i, conn, 7, op, request);
        self.settle();
        headers(&self.members[i].frames(conn)).last().expect("a reply").1
    }

    pub(crate) fn headers(&mut self, i: usize, conn: &Conn) -> Vec<(i32, i32)> {
        headers(&self.members[i].frames(conn))
    }

    /// Asserts that all members have the same last zxid, digest, node count and sessions, and that no learner
    /// has detected a divergence.
    pub(crate) fn assert_equal(&self) {
        let state = |w: &ReplicaHarness| {
            let store = w.shared.store();
            let mut sessions: Vec<_> = store.sessions.iter().map(|(id, t)| (*id, *t)).collect();
            sessions.sort_unstable();
            (store.tree.last_zxid(), store.tree.digest(), store.tree.node_count(), sessions)
        };
        for member in &self.members[1..] {
            assert_eq!(state(member), state(&self.members[0]));
            assert!(member.replica.divergence().is_none());
        }
    }
}

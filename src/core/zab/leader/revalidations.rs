//! Decides when a learner gets the reply that lets a client resume its session.
//!
//! The reply should not wait for a disk, because a client allows each member only a fraction of its session
//! timeout. How early it can be sent depends on what the learner does with the [move](SessionMove).
//!
//! # Invariants
//!
//! * The replies for one session on one link keep their order, because the learner matches them by it.

use crate::peer_proto::{PingRound, Revalidation, SessionMove};
use crate::types::{LinkId, SessionId, Zxid};
use crate::zab::answers::PingAnswers;
use std::collections::{BTreeMap, BTreeSet};

/// The replies that wait for a commit.
#[derive(Clone, Debug, Default)]
pub(super) struct Revalidations {
    by_commit: BTreeMap<Zxid, Vec<(LinkId, Revalidation)>>,
    /// For each link and session, the commit that its latest reply waits for.
    latest: BTreeMap<(LinkId, SessionId), Zxid>,
    /// The links with a learner, or a relayed observer, that does not understand [`SessionMove`].
    unaware: BTreeSet<LinkId>,
}

impl Revalidations {
    /// Records the zxid field of a request.
    pub(super) fn record_request(&mut self, link: LinkId, mark: Zxid) {
        if mark != SessionMove::UNDERSTOOD {
            self.unaware.insert(link);
        }
    }

    /// Queues a reply that must wait at least for the commit of `after`. `pongs` are the learner's answers.
    pub(super) fn push(&mut self, link: LinkId, pongs: &PingAnswers, answer: Revalidation, after: Zxid) {
        let is_zookeeper = pongs.round() != PingRound::NEWLEADER && !pongs.is_native();
        let needed = match answer.moved {
            // ZooKeeper ignores moves, but could take an earlier write for a new request with the same xid.
            Some(moved) if is_zookeeper => moved.last_write,
            // An earlier release would close the new connection when it applies the move.
            Some(moved) if self.unaware.contains(&link) => moved.zxid,
            _ => Zxid::ZERO,
        };
        let latest = self.latest.entry((link, answer.session)).or_default();
        *latest = after.max(needed).max(*latest);
        self.by_commit.entry(*latest).or_default().push((link, answer));
    }

    /// Returns the first commit that a reply waits for.
    pub(super) fn next_commit(&self) -> Option<Zxid> {
        self.by_commit.keys().next().copied()
    }

    /// Removes and returns the replies that wait for `commit`.
    pub(super) fn take(&mut self, commit: Zxid) -> Vec<(LinkId, Revalidation)> {
        let replies = self.by_commit.remove(&commit).unwrap_or_default();
        for key in replies.iter().map(|(link, answer)| (*link, answer.session)) {
            if self.latest.get(&key) == Some(&commit) {
                self.latest.remove(&key);
            }
        }
        replies
    }

    pub(super) fn forget(&mut self, link: LinkId) {
        self.by_commit.values_mut().for_each(|replies| replies.retain(|(to, _)| *to != link));
        self.latest.retain(|(to, _), _| *to != link);
        self.unaware.remove(&link);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer_proto::Pong;

    const LINK: LinkId = LinkId(2);
    const MOVE: SessionMove = SessionMove { zxid: Zxid(9), last_write: Zxid(5) };

    fn pongs(is_native: bool) -> PingAnswers {
        let mut pongs = PingAnswers::default();
        pongs.record(Pong { round: PingRound(1), is_native }, PingRound(2));
        pongs
    }

    fn answer(session: i64) -> Revalidation {
        Revalidation { session: SessionId(session), valid: true, moved: Some(MOVE) }
    }

    #[test]
    fn each_kind_of_learner_waits_only_for_the_commit_that_it_needs() {
        let cases = [
            (true, SessionMove::UNDERSTOOD, Zxid::ZERO),
            (true, Zxid(-1), MOVE.zxid),
            (false, Zxid(-1), MOVE.last_write),
        ];
        for (is_native, mark, commit) in cases {
            let mut replies = Revalidations::default();
            replies.record_request(LINK, mark);
            replies.push(LINK, &pongs(is_native), answer(1), Zxid::ZERO);
            assert_eq!(replies.next_commit(), Some(commit));
        }
    }

    #[test]
    fn a_reply_overtakes_only_those_of_other_sessions() {
        let mut replies = Revalidations::default();
        for (session, after) in [(1, Zxid(7)), (1, Zxid::ZERO), (2, Zxid::ZERO)] {
            replies.push(LINK, &pongs(true), answer(session), after);
        }
        assert_eq!(replies.take(Zxid::ZERO), [(LINK, answer(2))]);
        assert_eq!(replies.take(Zxid(7)), [(LINK, answer(1)); 2]);
        assert!(replies.latest.is_empty());
    }
}

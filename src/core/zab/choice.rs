//! Chooses how a learner is synchronized: with DIFF, TRUNC or SNAP (ZooKeeper's
//! `LearnerHandler.syncFollower`).
//!
//! In the paper, NEWLEADER carries the leader's whole history. In practice the leader, or a follower that
//! serves observers, looks at the learner's last zxid and sends only what is needed to make the two histories
//! equal. The data that it sends for this purpose is called the learner's *sync stream*.
//!
//! # Invariants
//!
//! * A learner is only ever truncated to a transaction of the sender's history.
//! * If it is not certain where the two histories diverge, the learner gets a snapshot.
//! * A sync stream includes every transaction that is committed at the time when the stream is chosen.

use super::leader::ToLearner;
use super::types::LogView;
use super::window::CommitWindow;
use crate::peer_proto::{Packet, PacketKind};
use crate::types::{Zxid, mutant};

/// How a learner is synchronized.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SyncMode {
    /// DIFF: the learner's history is a prefix of the sender's, so it is sent the transactions after `after`.
    Diff {
        /// The learner's last zxid.
        after: Zxid,
    },
    /// TRUNC: the learner removes everything after `to` from its log, and is then sent the transactions that
    /// it lacks.
    Trunc {
        /// The last transaction that both histories contain.
        to: Zxid,
    },
    /// Undecided: the learner's last zxid is before the start of the in-memory window, so the log on disk has
    /// to be searched first.
    SearchLog,
    /// SNAP: the learner replaces its state with a full snapshot.
    Snapshot,
}

/// Chooses the mode for a learner whose last zxid is `peer`, using only the in-memory window. The result can
/// be `SearchLog` only if `from_log` allows reading the log on disk.
pub(super) fn choose(window: &CommitWindow, peer: Zxid, from_log: bool) -> SyncMode {
    let new_epoch = peer.counter() == 0;
    let start = window.start();
    let end = window.end();
    if peer.0 < 0 {
        // A learner that does not trust its own data reports a zxid of -1.
        SyncMode::Snapshot
    } else if peer == end {
        SyncMode::Diff { after: peer }
    } else if peer > end {
        // The learner has transactions that are not committed here, so it has to remove them. If some of them
        // are still outstanding on the leader, they are proposed to the learner again afterwards.
        //
        // A zxid with counter 0 is not a transaction. It labels a snapshot that the learner received from an
        // established leader, and a snapshot cannot be truncated.
        if new_epoch { SyncMode::Snapshot } else { SyncMode::Trunc { to: end } }
    } else if peer >= start {
        let (before, from) = window.around(peer);
        choose_within_history(peer, before, from)
    } else if from_log {
        SyncMode::SearchLog
    } else {
        SyncMode::Snapshot
    }
}

/// Chooses the mode for a learner whose last zxid is `peer`, using the result of a search in the log on disk.
pub(super) fn choose_by_log(peer: Zxid, view: &LogView) -> SyncMode {
    match view.floor {
        Some(floor) if view.affordable && peer.0 >= 0 => match floor == peer {
            true => SyncMode::Diff { after: peer },
            false => choose_within_history(peer, Some(floor), view.next),
        },
        _ => SyncMode::Snapshot,
    }
}

/// Chooses the mode for a learner whose last zxid, `peer`, is within the range of the sender's history.
/// `before` is the last transaction before `peer`, and `from` is the first one at or after it.
fn choose_within_history(peer: Zxid, before: Option<Zxid>, from: Option<Zxid>) -> SyncMode {
    match (before, from) {
        // Only one leader assigns the zxids of an epoch, so two histories that contain the same zxid are
        // equal up to it.
        (_, Some(same)) if same == peer => SyncMode::Diff { after: peer },
        // The learner has a snapshot from the start of an established epoch, which includes everything that
        // was committed before that epoch.
        _ if peer.counter() == 0 => SyncMode::Diff { after: peer },
        // The learner's last transaction is not in the sender's history. As in ZooKeeper, TRUNC is used only
        // if the sender's next transaction is in the same epoch as the learner's last one. Otherwise the
        // learner may not have `before` at all, and needs a snapshot.
        (Some(before), Some(next)) if next.epoch() == peer.epoch() => SyncMode::Trunc { to: before },
        (Some(_), _) if mutant::on("diff-for-foreign-tail") => SyncMode::Diff { after: peer },
        _ => SyncMode::Snapshot,
    }
}

/// Replaces the choice of a snapshot by a truncation, for a learner that has offered this. `before` is the
/// sender's last transaction before the learner's last zxid, if the sender can continue from there.
///
/// The typical case is a deposed leader with proposals that no other member received. Those were made in an
/// established epoch. Every later leader's history consists of the initial history of that epoch, some of its
/// proposals, and later epochs, so the learner has `before` too. A snapshot would cost the learner all of its
/// client connections.
pub(super) fn prefer_truncation(choice: SyncMode, peer: Zxid, before: Option<Zxid>) -> SyncMode {
    match before {
        Some(to)
            if choice == SyncMode::Snapshot
                && to.counter() != 0
                && peer.counter() != 0
                && to < peer
                && !mutant::on("deposed-leader-gets-snapshot") =>
        {
            SyncMode::Trunc { to }
        }
        _ => choice,
    }
}

/// Builds the sync stream for `choice`, up to the last committed transaction.
///
/// If the log on disk was searched, `floor` is the zxid after which reading the log has to start. The log
/// supplies the transactions up to the start of the window, and the window supplies the rest.
pub(super) fn sync_stream(window: &CommitWindow, choice: SyncMode, floor: Option<Zxid>) -> Vec<ToLearner> {
    let committed = window.end();
    let (first, mut from) = match choice {
        SyncMode::Snapshot | SyncMode::SearchLog => return vec![ToLearner::Snapshot { zxid: committed }],
        SyncMode::Diff { after } => (Packet::bare(PacketKind::Diff, committed), after),
        SyncMode::Trunc { to } => (Packet::bare(PacketKind::Trunc, to), to),
    };
    let mut items = vec![ToLearner::Packet(first)];
    if let Some(after) = floor.filter(|floor| *floor < window.start()) {
        from = window.start();
        items.push(ToLearner::Log { after, upto: from });
    }
    // Committed transactions are replayed as pairs of PROPOSAL and COMMIT, as in ZooKeeper.
    for p in window.after(from) {
        items.push(ToLearner::Packet(Packet::with(PacketKind::Proposal, p.zxid, p.bytes.clone())));
        items.push(ToLearner::Packet(Packet::bare(PacketKind::Commit, p.zxid)));
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::types::Proposal;
    use bytes::Bytes;

    const fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(epoch, counter)
    }

    fn window(zxids: &[Zxid]) -> CommitWindow {
        let entries: Vec<_> = zxids.iter().map(|z| Proposal { zxid: *z, bytes: Bytes::new() }).collect();
        CommitWindow::new(500, *zxids.last().unwrap(), entries)
    }

    #[test]
    fn the_choice_within_the_window_matches_zookeeper() {
        let w = window(&[z(1, 5), z(1, 6), z(2, 1), z(2, 2)]);
        let table = [
            (z(2, 2), SyncMode::Diff { after: z(2, 2) }),
            (z(1, 6), SyncMode::Diff { after: z(1, 6) }),
            (z(1, 5), SyncMode::Diff { after: z(1, 5) }),
            (z(2, 0), SyncMode::Diff { after: z(2, 0) }),
            (z(2, 3), SyncMode::Trunc { to: z(2, 2) }),
            (z(3, 4), SyncMode::Trunc { to: z(2, 2) }),
            (z(3, 0), SyncMode::Snapshot),
            (z(1, 9), SyncMode::Snapshot),
            (z(1, 4), SyncMode::SearchLog),
            (Zxid::ZERO, SyncMode::SearchLog),
            (Zxid(-1), SyncMode::Snapshot),
        ];
        for (peer, expected) in table {
            assert_eq!(choose(&w, peer, true), expected, "{peer}");
        }
        assert_eq!(choose(&w, z(1, 4), false), SyncMode::Snapshot);
    }

    #[test]
    fn an_empty_window_still_knows_the_last_committed_zxid() {
        let w = CommitWindow::new(500, z(2, 7), Vec::new());
        assert_eq!(choose(&w, z(2, 7), true), SyncMode::Diff { after: z(2, 7) });
        assert_eq!(choose(&w, z(2, 8), true), SyncMode::Trunc { to: z(2, 7) });
        assert_eq!(choose(&w, z(2, 6), true), SyncMode::SearchLog);
    }

    #[test]
    fn the_log_on_disk_decides_for_older_learners() {
        let view = |floor: Option<Zxid>, next| LogView { floor, next, affordable: true, is_short: false };
        assert_eq!(
            choose_by_log(z(1, 3), &view(Some(z(1, 3)), Some(z(1, 4)))),
            SyncMode::Diff { after: z(1, 3) }
        );
        assert_eq!(
            choose_by_log(z(1, 3), &view(Some(z(1, 2)), Some(z(1, 4)))),
            SyncMode::Trunc { to: z(1, 2) }
        );
        assert_eq!(choose_by_log(z(1, 9), &view(Some(z(1, 2)), Some(z(2, 1)))), SyncMode::Snapshot);
        assert_eq!(
            choose_by_log(z(2, 0), &view(Some(z(1, 2)), Some(z(2, 1)))),
            SyncMode::Diff { after: z(2, 0) }
        );
        assert_eq!(choose_by_log(z(1, 3), &view(None, Some(z(1, 4)))), SyncMode::Snapshot);
        let dear = LogView { floor: Some(z(1, 3)), next: None, affordable: false, is_short: false };
        assert_eq!(choose_by_log(z(1, 3), &dear), SyncMode::Snapshot);
    }
}

//! Chooses the successor of a leader whose disk is full.
//!
//! Such a leader refuses the writes of the whole ensemble, so **it does not stay the leader while a voter with room
//! could lead.** Votes do not depend on disk space, because their order must remain ZooKeeper's. A full member can
//! therefore win any election, and then hands over. It begins to do so before it admits the first request, so that
//! the writes which were held through the election go to its successor instead of being refused.
//!
//! A follower that reports a lack of room is never chosen, so the leadership does not circulate if all disks are full.
//! A follower that cannot report, or has little room, is tried once. It is tried again only after another member has
//! led, because otherwise two restarts would use up both followers of a three-member ensemble. That causes no
//! circulation either: ZooKeeper never hands over, an earlier release with a full disk does so at most twice, and a
//! member that has used up its little room reports a lack until it has enough again.

use crate::types::{Instant, ServerId};
use crate::zab::leader::FollowerRoom;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The pause after a failed attempt. It doubles with each failure, because an attempt can cost an election.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause, which limits for how long writes still fail once a successor works.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// For how many ping intervals a new leader with a full disk waits to learn which followers have room.
pub(super) const AWAITED_PINGS: u32 = 3;

/// Returns whether no follower is known to have room, but the next pong may show one.
pub(super) fn awaits_pong(followers: &[(ServerId, FollowerRoom)]) -> bool {
    let has = |wanted| followers.iter().any(|(_, room)| *room == wanted);
    has(FollowerRoom::Awaited) && !has(FollowerRoom::Enough)
}

/// A member's attempts to hand over since its disk became full.
#[derive(Debug, Default)]
pub(super) struct Succession {
    /// Followers take turns, so that one that returns the leadership does not keep the others from being tried.
    last_tried: BTreeMap<ServerId, Instant>,
    /// The follower of the attempt whose outcome is not known yet.
    pending: Option<ServerId>,
    /// The followers that have failed to take over since another member last led.
    failed: BTreeSet<ServerId>,
    pause: Duration,
    retry_at: Instant,
}

impl Succession {
    /// Returns the follower to hand over to now, if any. The caller is a serving leader without a hand-over in
    /// progress, which shows that a pending attempt has failed.
    pub(super) fn begin_attempt(
        &mut self,
        followers: &[(ServerId, FollowerRoom)],
        now: Instant,
    ) -> Option<ServerId> {
        if let Some(follower) = self.pending.take() {
            self.failed.insert(follower);
            self.pause = (2 * self.pause).clamp(FIRST_PAUSE, LONGEST_PAUSE);
            self.retry_at = now + self.pause;
        }
        if now < self.retry_at {
            return None;
        }
        let have_all_answered = followers.iter().all(|(_, room)| *room != FollowerRoom::Awaited);
        let candidates = followers.iter().filter(|(id, room)| match room {
            FollowerRoom::Enough => true,
            FollowerRoom::Unknown => have_all_answered && !self.failed.contains(id),
            FollowerRoom::Awaited | FollowerRoom::Lacking => false,
        });
        let &(chosen, _) = candidates.min_by_key(|(id, room)| {
            (self.failed.contains(id), *room != FollowerRoom::Enough, self.last_tried.get(id).copied())
        })?;
        self.last_tried.insert(chosen, now);
        self.pending = Some(chosen);
        self.pending
    }

    /// Called while this member is synchronized with another leader.
    pub(super) fn record_other_leader(&mut self) {
        *self = Succession { last_tried: std::mem::take(&mut self.last_tried), ..Succession::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::FollowerRoom::{Awaited, Enough, Lacking, Unknown};
    use super::*;

    /// Returns the second and the follower of each attempt within 200 s, if all attempts fail.
    fn attempts(rooms: &[FollowerRoom]) -> Vec<(u64, i64)> {
        let followers: Vec<_> = (1..).map(ServerId).zip(rooms.iter().copied()).collect();
        let mut succession = Succession::default();
        let mut attempt =
            |second: u64| succession.begin_attempt(&followers, Instant::from_millis(second * 1000));
        (0..200).filter_map(|second| Some((second, attempt(second)?.0))).collect()
    }

    #[test]
    fn a_follower_that_cannot_report_is_tried_once_and_only_after_the_first_pongs() {
        assert_eq!(attempts(&[Unknown, Awaited]), []);
        assert_eq!(attempts(&[Unknown, Lacking, Unknown]), [(0, 1), (2, 3)]);
    }

    #[test]
    fn followers_with_room_come_first_and_take_turns_with_growing_pauses() {
        let expected = [(0, 2), (2, 3), (5, 1), (10, 2), (19, 3), (36, 2), (69, 3), (130, 2), (191, 3)];
        assert_eq!(attempts(&[Unknown, Enough, Enough]), expected);
    }
}

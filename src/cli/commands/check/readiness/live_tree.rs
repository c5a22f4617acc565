//! Compares the tree that the local files yield with the trees that the servers hold in memory.
//!
//! Every release reports its zxid and its number of znodes in `srvr`, which needs no credentials. Clients keep
//! writing, and a server does not read the two values at the same instant. The files are read after the replies, so
//! they agree with a server if the replay reaches its number at or after the lowest reported zxid.

use std::ops::RangeInclusive;

use crate::ensemble::connection::probe::ProbeResult;
use crate::types::Zxid;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum TreeDifference {
    #[error("the files yield {loaded} znodes, but the running ZooKeeper has {running}")]
    Count { loaded: usize, running: usize },
    #[error("the files end at zxid {loaded}, but the running ZooKeeper has reached {running}")]
    Zxid { loaded: Zxid, running: Zxid },
}

#[derive(Debug, Default)]
pub(super) struct TreeComparison {
    /// The lowest zxid that a server has reported.
    since: Option<Zxid>,
    running: Vec<usize>,
    is_standalone: bool,
    /// The numbers of znodes from `since` on. `None` if the replay has not passed that state.
    replayed: Option<RangeInclusive<usize>>,
}

impl TreeComparison {
    pub(super) fn with(servers: &[ProbeResult]) -> TreeComparison {
        TreeComparison {
            since: servers.iter().filter_map(ProbeResult::zxid).min(),
            running: servers
                .iter()
                .filter_map(|server| server.srvr.get("Node count")?.parse().ok())
                .collect(),
            is_standalone: servers.iter().all(|server| server.mode() == "standalone"),
            replayed: None,
        }
    }

    /// Forgets the states that were recorded.
    pub(super) fn reset(&mut self) {
        self.replayed = None;
    }

    /// Records that the tree has `count` znodes at `zxid`.
    pub(super) fn record(&mut self, zxid: Zxid, count: usize) {
        if Some(zxid) <= self.since {
            self.replayed = Some(count..=count);
        } else if let Some(range) = &mut self.replayed {
            *range = count.min(*range.start())..=count.max(*range.end());
        }
    }

    /// Returns whether there is a state to compare. There is none if the snapshot is newer than the replies.
    pub(super) fn is_possible(&self) -> bool {
        self.replayed.is_some() && !self.running.is_empty()
    }

    /// `last` is the zxid at which the files end.
    pub(super) fn difference(&self, last: Zxid) -> Option<TreeDifference> {
        // A member that lacks the latest transactions gets them from the leader.
        if let Some(running) = self.since.filter(|since| self.is_standalone && last < *since) {
            return Some(TreeDifference::Zxid { loaded: last, running });
        }
        let replayed = self.replayed.as_ref()?;
        // Oxkeeper adds /zookeeper/config, which a tree from ZooKeeper 3.4 lacks.
        let agrees = |count: &usize| replayed.contains(count) || replayed.contains(&count.saturating_add(1));
        let running = *self.running.first().filter(|_| !self.running.iter().any(agrees))?;
        Some(TreeDifference::Count { loaded: *replayed.end(), running })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_states_since_the_reply_can_agree_with_it() {
        for (running, agrees) in [(5, false), (20, true), (30, true), (31, false)] {
            let mut comparison =
                TreeComparison { since: Some(Zxid(2)), running: vec![running], ..TreeComparison::default() };
            comparison.record(Zxid(3), 30);
            assert!(!comparison.is_possible());
            for (zxid, count) in [(1, 5), (2, 20), (3, 30), (4, 25)] {
                comparison.record(Zxid(zxid), count);
            }
            assert_eq!(comparison.difference(Zxid(4)).is_none(), agrees, "{running}");
        }
    }
}

//! I8: the state that recovery produces equals the state from replaying the member's history, up to the
//! recovered zxid, on an empty tree.

use super::{Check, Observation, View};
use crate::book::id;
use crate::history::{self, count_up_to, dump, replay, z};

pub struct RecoveryIsReplay;

impl Check for RecoveryIsReplay {
    fn number(&self) -> u8 {
        8
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::Recovered { who, last, found, .. } = seen else { return Ok(()) };
        let page = &view.book.members[*who];
        let state = dump(&found.tree, &found.sessions);
        // A crash may leave an earlier version of the history on disk, so each one is tried.
        let mut nearest = "the history does not have that zxid".to_owned();
        for log in page.previous_log.iter().chain(&page.log_with_dropped).chain([&page.log]) {
            if *last > 0 && history::entry(log, *last).is_none() {
                continue;
            }
            let (tree, sessions) = replay(&log[..count_up_to(log, *last)], *tree_config(found));
            let made = dump(&tree, &sessions);
            if made == state {
                return Ok(());
            }
            nearest = difference(&made, &state);
        }
        Err(format!(
            "{} recovers up to {}, but its state differs from a replay of its history: {nearest}",
            id(*who),
            z(*last)
        ))
    }
}

fn tree_config(found: &oxkeeper_core::replica::RecoveredDatabase) -> &oxkeeper_core::tree::TreeConfig {
    found.tree.config()
}

/// Describes the first line in which two state dumps differ.
fn difference(made: &str, found: &str) -> String {
    let pair = made.lines().zip(found.lines()).find(|(a, b)| a != b);
    pair.map_or_else(
        || "one dump has more lines than the other".to_owned(),
        |(a, b)| format!("replay {a}, recovery {b}"),
    )
}

//! I9: all members have the same tree digest at the same zxid.
//!
//! This must also hold for members that run an old version of ZooKeeper. The checker therefore rejects a
//! logged multi that contains a `create2`, which ZooKeeper 3.6 would skip.

use super::{Check, Observation, View};
use crate::book::id;
use crate::net::MemberIndex;
use oxkeeper_core::txn::{decode, kind};
use oxkeeper_core::types::{Generation, ServerRole, Zxid};

pub struct SameDigest;

impl Check for SameDigest {
    fn number(&self) -> u8 {
        9
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Delivered { who, tree } if is_late_commit(view, *who, tree.last_zxid()) => Ok(()),
            Observation::Delivered { who, tree } => {
                let last = tree.last_zxid();
                match view.history.digest_at(last.0) {
                    Some(digest) if digest != tree.digest() => {
                        let own = tree.digest();
                        Err(format!(
                            "the tree of {} after {last} has digest {own:x}, not {digest:x}",
                            id(*who)
                        ))
                    }
                    _ => Ok(()),
                }
            }
            Observation::Appended { who, zxid, .. } => {
                let entry = view.book.members[*who].log.last().filter(|entry| entry.zxid == *zxid);
                // The other members log the same bytes (I1).
                let entry = entry.filter(|_| view.book.members[*who].role == ServerRole::Leader);
                let record = entry.and_then(|entry| decode(&entry.bytes).ok());
                match record.filter(|record| !record.txn.parts_of_kind(kind::CREATE2).is_empty()) {
                    Some(record) => {
                        Err(format!("ZooKeeper 3.6 would skip the create2 in {}", record.header.zxid))
                    }
                    None => Ok(()),
                }
            }
            Observation::Recovered { who, differences, .. } if *differences > 0 => {
                Err(format!("recovery of {} finds {differences} digest mismatches", id(*who)))
            }
            _ => Ok(()),
        }
    }
}

/// Returns whether a promotion has discarded `zxid`, and the member still follows the lost site. A member that was cut
/// off from both sites cannot know of the promotion, and applies the commits that the network delivers afterwards. Its
/// tree is compared again once it has joined the new leader.
fn is_late_commit(view: &View<'_>, who: MemberIndex, zxid: Zxid) -> bool {
    let own = Generation::of(view.book.members[who].epoch);
    view.history.was_discarded(zxid.0) && view.book.leaders.keys().any(|epoch| Generation::of(*epoch) > own)
}

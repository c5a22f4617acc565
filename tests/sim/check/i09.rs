//! I9: same zxid, same digest, on every member, also on one that runs an old version of ZooKeeper.

use super::{Check, Seen, View};
use crate::book::id;
use oxkeeper::txn::{decode, kind};

pub struct SameDigest;

impl Check for SameDigest {
    fn number(&self) -> u8 {
        9
    }

    fn see(&mut self, view: &View<'_>, seen: &Seen<'_>) -> Result<(), String> {
        match seen {
            Seen::Delivered { who, tree } => {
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
            Seen::Appended { who, zxid, .. } => {
                let entry = view.book.pages[*who].log.last().filter(|entry| entry.zxid == *zxid);
                let record = entry.and_then(|entry| decode(&entry.bytes).ok());
                match record.filter(|record| !record.txn.parts_of_kind(kind::CREATE2).is_empty()) {
                    Some(record) => {
                        Err(format!("ZooKeeper 3.6 would skip the create2 in {}", record.header.zxid))
                    }
                    None => Ok(()),
                }
            }
            Seen::Recovered { who, differences, .. } if *differences > 0 => {
                Err(format!("recovery of {} finds {differences} digests that differ", id(*who)))
            }
            _ => Ok(()),
        }
    }
}

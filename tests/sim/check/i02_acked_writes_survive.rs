//! I2: every transaction that a client has seen, through an acknowledgement or a read, is in the history of
//! every later leader.

use super::{Check, Observation, View};
use crate::book::id;
use crate::history::{self, z};
use oxkeeper_core::types::{ServerRole, Zxid};

pub struct AckedWritesSurvive;

impl Check for AckedWritesSurvive {
    fn number(&self) -> u8 {
        2
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Role { who, change } if change.role == ServerRole::Leader && change.serving => {
                // Transactions of later epochs are excluded. A leader that was paused can become established
                // after a later epoch has begun, which is harmless because it can no longer commit anything.
                // The leader's own epoch is included: it can already have transactions only if members that
                // lost their disks have started that epoch a second time.
                let earlier = |e: &&history::Entry| Zxid(e.zxid).epoch() <= change.epoch;
                let Some(last_earlier) = view.history.log.iter().rfind(earlier) else { return Ok(()) };
                let own = &view.book.members[*who].log;
                match history::entry(own, last_earlier.zxid) {
                    Some(e) if e.chain == last_earlier.chain => Ok(()),
                    _ => Err(format!(
                        "{} leads epoch {} with a log that ends at {} and lacks the delivered transaction {}",
                        id(*who),
                        change.epoch,
                        z(history::last(own)),
                        z(last_earlier.zxid)
                    )),
                }
            }
            // A member in read-only mode may show transactions that are never committed.
            Observation::Replied { client, .. } if client.reads_only => Ok(()),
            Observation::Replied { header, who, .. } if header.zxid.0 > view.history.last() => {
                // A zxid with counter 0 does not belong to a transaction. A leader puts it in replies until
                // the first transaction of its epoch.
                if header.zxid.counter() == 0 {
                    return Ok(());
                }
                Err(format!(
                    "{} replies with zxid {}, but the delivered history ends at {}",
                    id(*who),
                    header.zxid,
                    z(view.history.last())
                ))
            }
            _ => Ok(()),
        }
    }
}

//! I13: a client receives exactly the watch events that it should.
//!
//! No event is missed, a one-shot watch fires only once, and the event arrives before any reply that could
//! show the change.

use super::{Check, Observation, View};
use crate::clients::{Client, RequestKind, WatchKind};
use crate::history::z;
use oxkeeper_core::proto::xid;

pub struct Watches;

impl Check for Watches {
    fn number(&self) -> u8 {
        13
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        match seen {
            Observation::Replied { client, sent, header, .. } if sent.ask == RequestKind::SetWatches => {
                check_set_watches(view, client, header.zxid.0)
            }
            Observation::Replied { client, header, .. } if header.xid != xid::PING && !client.reads_only => {
                check_no_missed_event(view, client, header.zxid.0)
            }
            Observation::Event { client, zxid, kind, path } => {
                let wanted =
                    client.watches.iter().any(|(w, _)| w.kind.is_triggered_by(*kind) && w.covers(path));
                if !wanted {
                    return Err(format!(
                        "client {} receives an event for {path} (type {kind}), but has no matching watch",
                        client.number
                    ));
                }
                // An event without a zxid cannot be compared with a transaction, so any type is accepted.
                let event_bits = if *zxid > 0 { view.history.events_at(path, *zxid) } else { u8::MAX };
                if event_bits & WatchKind::event_flag(*kind) == 0 {
                    return Err(format!(
                        "client {} receives an event for {path} (type {kind}), but transaction {} does \
                         not trigger it",
                        client.number,
                        z(*zxid)
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// Checks that no event is still outstanding when the client receives a reply with zxid `at`. Every change up
/// to `at` that triggers one of its watches must have been reported before that reply.
fn check_no_missed_event(view: &View<'_>, client: &Client, at: i64) -> Result<(), String> {
    for (watch, since) in &client.watches {
        if watch.kind == WatchKind::Recursive {
            // A recursive watch covers a whole subtree, so only the events that do arrive are checked.
            continue;
        }
        if let Some(change) = view.history.next_event(&watch.path, *since, watch.kind.event_mask())
            && change <= at
        {
            return Err(format!(
                "client {} receives a reply at {}, but no event for the change of {} at {} ({:?} watch)",
                client.number,
                z(at),
                watch.path,
                z(change),
                watch.kind
            ));
        }
    }
    Ok(())
}

/// Checks the reply to `setWatches`. By then the client must have received an event for every watched znode
/// that differs from the state it last saw. As in ZooKeeper, no event is due for a znode that was created and
/// deleted again in the meantime.
fn check_set_watches(view: &View<'_>, client: &Client, at: i64) -> Result<(), String> {
    for (watch, since) in &client.watches {
        let before = view.history.node_at(&watch.path, *since).flatten();
        let now = view.history.node_at(&watch.path, at).flatten();
        let changed = match (watch.kind, before, now) {
            (WatchKind::Data, None, None) | (WatchKind::Persistent | WatchKind::Recursive, ..) => false,
            (WatchKind::Data, Some(_), Some(n)) => n.stat.mzxid > client.last_zxid,
            (WatchKind::Child, Some(_), Some(n)) => n.stat.pzxid > client.last_zxid,
            (WatchKind::Child, None, _) => false,
            (_, before, now) => before.is_some() != now.is_some(),
        };
        if changed {
            let number = client.number;
            let path = &watch.path;
            return Err(format!(
                "client {number} set its watch on {path} again at {}, but received no event for the \
                 change that it missed",
                z(at)
            ));
        }
    }
    Ok(())
}

//! The client's table of the watches that a session has set.
//!
//! The client uses the table to decide which notifications to deliver, and to set the watches again after it
//! reconnects.
//!
//! # Invariants
//!
//! * All paths are server paths, so they include the chroot.
//! * A one-shot watch is removed from the table when it fires, so that it is not restored on the next
//!   connection.

use super::event::{EventType, KeeperState, WatchedEvent};
use crate::proto::{AddWatchMode, OpCode, Request, SetWatches, WatcherType};
use std::borrow::Cow;
use std::collections::HashSet;

/// Maximum size of one `setWatches` request that the client sends after reconnecting, in bytes. More watches
/// are split over several requests. The Java client uses the same size.
const CLIENT_SET_WATCHES_BYTES: usize = 128 * 1024;

/// How the reply to a request changes the watch table.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum WatchEffect {
    /// The request does not affect any watch.
    #[default]
    None,
    /// Adds a data watch if the request succeeds.
    Data(String),
    /// For `exists`: adds a data watch if the znode exists, and an existence watch if it does not.
    Exists(String),
    /// Adds a child watch if the request succeeds.
    Child(String),
    /// Adds a persistent watch, which may be recursive, if the request succeeds.
    Add(String, AddWatchMode),
    /// Removes watches.
    Remove {
        /// The server path of the watched znode.
        path: String,
        /// The kind of watches to remove.
        kind: WatcherType,
        /// Whether to remove the watches from the table even if the server replies with an error.
        local: bool,
    },
}

/// The watched paths of a session, with one set for each list in a `setWatches2` request.
#[derive(Debug, Default)]
pub(crate) struct ClientWatches {
    data: HashSet<String>,
    exist: HashSet<String>,
    child: HashSet<String>,
    persistent: HashSet<String>,
    recursive: HashSet<String>,
}

impl ClientWatches {
    /// Registers the watch that a request has set. `found` is whether the znode exists, which only matters
    /// for `exists`.
    pub(crate) fn set(&mut self, effect: WatchEffect, found: bool) {
        match effect {
            WatchEffect::Data(path) => {
                self.data.insert(path);
            }
            WatchEffect::Exists(path) => {
                if found { &mut self.data } else { &mut self.exist }.insert(path);
            }
            WatchEffect::Child(path) => {
                self.child.insert(path);
            }
            WatchEffect::Add(path, AddWatchMode::Persistent) => {
                self.persistent.insert(path);
            }
            WatchEffect::Add(path, AddWatchMode::PersistentRecursive) => {
                self.recursive.insert(path);
            }
            WatchEffect::None | WatchEffect::Remove { .. } => {}
        }
    }

    /// Removes the watches of the given kind from `path`. Returns the types of the removal events to deliver,
    /// in the order that the Java client uses.
    pub(crate) fn remove(&mut self, path: &str, kind: WatcherType) -> Vec<EventType> {
        let any = kind == WatcherType::Any;
        let mut removed = Vec::new();
        if (any || kind == WatcherType::Children) && self.child.remove(path) {
            removed.push(EventType::ChildWatchRemoved);
        }
        if any || kind == WatcherType::Data {
            let data = self.data.remove(path);
            let exist = self.exist.remove(path);
            if data || exist {
                removed.push(EventType::DataWatchRemoved);
            }
        }
        let mut persistent = (any || kind == WatcherType::Persistent) && self.persistent.remove(path);
        persistent |= (any || kind == WatcherType::PersistentRecursive) && self.recursive.remove(path);
        if persistent {
            removed.push(EventType::PersistentWatchRemoved);
        }
        removed
    }

    /// Removes the one-shot watches that a notification triggers. Returns whether any watch matches the
    /// notification, including persistent ones.
    pub(crate) fn fire(&mut self, kind: EventType, path: &str) -> bool {
        // These use `|` instead of `||`, because the path must be removed from every set.
        let one_shot = match kind {
            EventType::NodeCreated | EventType::NodeDataChanged => {
                self.data.remove(path) | self.exist.remove(path)
            }
            EventType::NodeChildrenChanged => self.child.remove(path),
            EventType::NodeDeleted => {
                self.data.remove(path) | self.exist.remove(path) | self.child.remove(path)
            }
            _ => false,
        };
        let persistent = self.persistent.contains(path);
        // A recursive watch never receives `NodeChildrenChanged`. It gets an event for the child itself
        // instead.
        let recursive = kind != EventType::NodeChildrenChanged && self.is_watched_recursively(path);
        one_shot || persistent || recursive
    }

    /// Returns whether there is a recursive watch on `path` or on one of its ancestors.
    fn is_watched_recursively(&self, path: &str) -> bool {
        if self.recursive.is_empty() {
            return false;
        }
        let mut at = path;
        loop {
            if self.recursive.contains(at) {
                return true;
            }
            match crate::types::path::split(at) {
                Some((parent, _)) => at = parent,
                None => return false,
            }
        }
    }

    /// Returns the opcodes and bodies of the requests that restore all watches on a new connection.
    ///
    /// The watches are split over several requests, so that each stays well below the maximum frame size.
    /// `relative_zxid` is the last zxid that the client has seen. The server immediately triggers the
    /// one-shot watches whose znodes have changed since then.
    pub(crate) fn restore_requests(&self, relative_zxid: i64) -> Vec<(OpCode, Vec<u8>)> {
        let mut parts: Vec<SetWatches<'_>> = Vec::new();
        // Start at the maximum, so that the first path begins a new request and an empty table produces none.
        let mut size = usize::MAX;
        let lists = [&self.data, &self.exist, &self.child, &self.persistent, &self.recursive];
        for (list, paths) in lists.into_iter().enumerate() {
            for path in paths {
                if size.saturating_add(path.len() + 4) > CLIENT_SET_WATCHES_BYTES {
                    parts.push(SetWatches { relative_zxid, ..SetWatches::default() });
                    size = 0;
                }
                size += path.len() + 4;
                let Some(part) = parts.last_mut() else { continue };
                let target = match list {
                    0 => &mut part.data,
                    1 => &mut part.exist,
                    2 => &mut part.child,
                    3 => &mut part.persistent,
                    _ => &mut part.recursive,
                };
                target.push(Cow::Borrowed(path.as_str()));
            }
        }
        parts.into_iter().map(encode).collect()
    }
}

/// Encodes one request. It uses `setWatches2` only if there are persistent watches, because servers before
/// 3.6 only support `setWatches`.
fn encode(part: SetWatches<'_>) -> (OpCode, Vec<u8>) {
    let old = part.persistent.is_empty() && part.recursive.is_empty();
    let mut record = Vec::new();
    Request::SetWatches(part).encode_record(&mut record);
    if old {
        record.truncate(record.len() - 8); // Drop the two empty lists that only `setWatches2` has.
        (OpCode::SetWatches, record)
    } else {
        (OpCode::SetWatches2, record)
    }
}

/// Creates the event that notifies the application that a watch was removed.
pub(crate) fn removal_event(kind: EventType, state: KeeperState, path: &str) -> WatchedEvent {
    WatchedEvent { state, kind, path: Some(path.to_owned()), zxid: -1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jute::Reader;

    #[test]
    fn one_shot_watches_fire_once_and_persistent_ones_stay() {
        let mut w = ClientWatches::default();
        w.set(WatchEffect::Data("/a".into()), true);
        w.set(WatchEffect::Exists("/b".into()), false);
        w.set(WatchEffect::Child("/a".into()), true);
        w.set(WatchEffect::Add("/p".into(), AddWatchMode::PersistentRecursive), true);
        assert!(!w.fire(EventType::NodeDataChanged, "/other"));
        assert!(w.fire(EventType::NodeDataChanged, "/a"));
        assert!(!w.fire(EventType::NodeDataChanged, "/a"));
        assert!(w.fire(EventType::NodeDeleted, "/a"), "child watch");
        assert!(w.fire(EventType::NodeCreated, "/b"));
        assert!(w.fire(EventType::NodeCreated, "/p/q/r"));
        assert!(w.fire(EventType::NodeCreated, "/p/q/r"));
        assert!(!w.fire(EventType::NodeChildrenChanged, "/p/q"));
    }

    #[test]
    fn removal_returns_an_event_type_for_each_kind_of_watch() {
        let mut w = ClientWatches::default();
        w.set(WatchEffect::Data("/a".into()), true);
        w.set(WatchEffect::Exists("/a".into()), false);
        w.set(WatchEffect::Child("/a".into()), true);
        w.set(WatchEffect::Add("/a".into(), AddWatchMode::Persistent), true);
        assert_eq!(w.remove("/a", WatcherType::Children), [EventType::ChildWatchRemoved]);
        assert_eq!(
            w.remove("/a", WatcherType::Any),
            [EventType::DataWatchRemoved, EventType::PersistentWatchRemoved]
        );
        assert!(w.remove("/a", WatcherType::Any).is_empty());
    }

    #[test]
    fn watches_are_restored_in_frames_of_bounded_size() {
        let mut w = ClientWatches::default();
        assert!(w.restore_requests(5).is_empty());
        for i in 0..20_000 {
            w.set(WatchEffect::Data(format!("/some/rather/long/path/{i}")), true);
        }
        let frames = w.restore_requests(5);
        assert!(frames.len() > 2);
        let mut total = 0;
        for (op, record) in &frames {
            assert_eq!(*op, OpCode::SetWatches);
            assert!(record.len() <= CLIENT_SET_WATCHES_BYTES + 64);
            let Ok(Request::SetWatches(s)) = Request::decode(*op, &mut Reader::new(record)) else { panic!() };
            assert_eq!(s.relative_zxid, 5);
            total += s.data.len();
        }
        assert_eq!(total, 20_000);
        let mut w = ClientWatches::default();
        w.set(WatchEffect::Add("/p".into(), AddWatchMode::Persistent), true);
        assert_eq!(w.restore_requests(1).first().map(|f| f.0), Some(OpCode::SetWatches2));
    }
}

//! The watch events and session state changes that the client delivers to the application.
//!
//! # Invariants
//!
//! * The variant names and the `Display` output match Java's `WatchedEvent`, because scripts parse them in
//!   the output of the shell.

use std::fmt;

/// The state of the session at the time of an event (Java's `Watcher.Event.KeeperState`).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum KeeperState {
    Disconnected,
    SyncConnected,
    AuthFailed,
    ConnectedReadOnly,
    SaslAuthenticated,
    Expired,
    Closed,
}

/// The type of an event (Java's `Watcher.Event.EventType`).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, PartialOrd, Ord)]
pub enum EventType {
    /// The state of the session changed.
    None,
    NodeCreated,
    NodeDeleted,
    NodeDataChanged,
    NodeChildrenChanged,
    DataWatchRemoved,
    ChildWatchRemoved,
    PersistentWatchRemoved,
}

impl EventType {
    /// Converts the type number in a notification. Returns `None` for a number that servers never send. The
    /// client generates the other event types itself.
    pub(crate) fn from_wire(n: i32) -> Option<EventType> {
        Some(match n {
            1 => EventType::NodeCreated,
            2 => EventType::NodeDeleted,
            3 => EventType::NodeDataChanged,
            4 => EventType::NodeChildrenChanged,
            _ => return None,
        })
    }
}

/// A watch event, or a change of the session's state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchedEvent {
    /// The state of the session at the time of the event.
    pub state: KeeperState,
    pub kind: EventType,
    /// The path of the znode, relative to the chroot. `None` for a state change.
    pub path: Option<String>,
    /// The zxid of the transaction that triggered the event, or -1 if there is none or it is unknown.
    pub zxid: i64,
}

impl WatchedEvent {
    /// Creates the event that reports a change of the session's state.
    pub(crate) fn of_state(state: KeeperState) -> WatchedEvent {
        WatchedEvent { state, kind: EventType::None, path: None, zxid: -1 }
    }
}

impl fmt::Display for WatchedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.as_deref().unwrap_or("null");
        write!(f, "WatchedEvent state:{:?} type:{:?} path:{path} zxid: {}", self.state, self.kind, self.zxid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_print_as_in_java() {
        assert_eq!(
            WatchedEvent::of_state(KeeperState::SyncConnected).to_string(),
            "WatchedEvent state:SyncConnected type:None path:null zxid: -1"
        );
        let e = WatchedEvent {
            state: KeeperState::SyncConnected,
            kind: EventType::NodeCreated,
            path: Some("/a".into()),
            zxid: 7,
        };
        assert_eq!(e.to_string(), "WatchedEvent state:SyncConnected type:NodeCreated path:/a zxid: 7");
    }
}

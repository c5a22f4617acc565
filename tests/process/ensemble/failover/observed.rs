//! Checks the events of persistent watches against the acknowledged writes. Events and writes are identified
//! by their zxids.

use std::collections::BTreeSet;

#[derive(Default)]
pub struct EventChecker {
    acknowledged: BTreeSet<i64>,
    /// The events of each connection, in order of arrival.
    connections: Vec<ConnectionEvents>,
}

struct ConnectionEvents {
    /// A zxid at which the watch was already set. Every later write must produce an event.
    since: i64,
    events: Vec<i64>,
}

impl EventChecker {
    pub fn acknowledge(&mut self, zxid: i64) {
        self.acknowledged.insert(zxid);
    }

    /// Registers a connection whose watch covers every transaction after `since`. Returns the connection's
    /// index.
    pub fn watch(&mut self, since: i64) -> usize {
        self.connections.push(ConnectionEvents { since, events: Vec::new() });
        self.connections.len() - 1
    }

    pub fn event(&mut self, connection: usize, zxid: i64) {
        self.connections[connection].events.push(zxid);
    }

    /// Returns a description of each missing, duplicated, reordered or spurious event. Each connection is
    /// checked only up to its last event. `applied` is the number of writes according to the versions of the
    /// znodes.
    pub fn faults(&self, applied: usize) -> Vec<String> {
        let mut faults = Vec::new();
        for ConnectionEvents { since, events } in &self.connections {
            if let Some(pair) = events.windows(2).find(|pair| pair[0] >= pair[1]) {
                faults.push(format!("the event of {:#x} came after that of {:#x}", pair[1], pair[0]));
                continue;
            }
            let last = events.last().copied().unwrap_or(0).max(*since);
            let mut due = self.acknowledged.range(*since..=last).filter(|zxid| *zxid != since);
            if let Some(missed) = due.find(|zxid| events.binary_search(zxid).is_err()) {
                faults.push(format!("the event of {missed:#x} is missing"));
            }
        }
        let mut known = self.acknowledged.clone();
        known.extend(self.connections.iter().flat_map(|watched| &watched.events));
        if known.len() > applied {
            faults.push(format!("clients know of {} writes, but {applied} were applied", known.len()));
        }
        faults
    }
}

#[test]
fn missing_duplicate_and_spurious_events_are_detected() {
    let faults = |events: &[i64]| {
        let mut observed = EventChecker::default();
        [1, 3, 5, 7].into_iter().for_each(|zxid| observed.acknowledge(zxid));
        let connection = observed.watch(1);
        events.iter().for_each(|zxid| observed.event(connection, *zxid));
        observed.faults(4)
    };
    assert_eq!(faults(&[3, 5, 7]), [""; 0]);
    assert_eq!(faults(&[5, 7]), ["the event of 0x3 is missing"]);
    assert_eq!(faults(&[3, 5, 5, 7]), ["the event of 0x5 came after that of 0x5"]);
    assert_eq!(faults(&[3, 4, 5, 7]), ["clients know of 5 writes, but 4 were applied"]);
}

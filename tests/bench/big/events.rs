//! The events: what is there before, and what happens while others write.

use std::io;

use super::scene::{Outcome, Scene, State};
use super::{clients, log, tree};

/// One event.
pub struct Event {
    /// Its name on the command line.
    pub id: &'static str,
    /// What happens.
    pub title: &'static str,
    /// Lines for `zoo.cfg`.
    pub config: &'static str,
    /// Znodes of the snapshot that the members start from.
    pub znodes: usize,
    /// Runs before the clock does.
    pub prepare: fn(&mut Scene<'_>) -> io::Result<State>,
    /// The event, and the wait until it is over.
    pub run: fn(&mut Scene<'_>, State) -> io::Result<Outcome>,
}

/// One segment of the log, whatever is written.
const ONE_SEGMENT: &str = "snapCount=100000000\nsnapSizeLimitInKb=-1\n";

/// All events.
pub const EVENTS: &[Event] = &[
    Event {
        id: "end-together",
        title: "10,000 sessions with 5 ephemerals each run out at the same time",
        config: "maxSessionTimeout=3600000\n",
        znodes: 0,
        prepare: clients::open_owners,
        run: clients::owners_end,
    },
    Event {
        id: "one-ends",
        title: "a session with 100,000 ephemerals is closed",
        config: "",
        znodes: 0,
        prepare: clients::open_one_owner,
        run: clients::one_owner_ends,
    },
    Event {
        id: "one-vanishes",
        title: "a session with 100,000 ephemerals runs out",
        config: "",
        znodes: 0,
        prepare: clients::open_one_owner,
        run: clients::one_owner_vanishes,
    },
    Event {
        id: "list",
        title: "1,000 clients list a parent of 100,000 children at the leader",
        config: "",
        znodes: 0,
        prepare: |scene| Ok(Box::new(scene.children("/list", 100_000)?)),
        run: clients::list,
    },
    Event {
        id: "watchers-go",
        title: "clients with 3,000,000 watches vanish",
        config: "",
        znodes: 0,
        prepare: clients::watch,
        run: clients::watchers_go,
    },
    Event {
        id: "leader-dies",
        title: "the leader is killed while followers hold 3,000,000 watches",
        config: "",
        znodes: 0,
        prepare: clients::watch,
        run: clients::leader_dies,
    },
    Event {
        id: "one-path",
        title: "10,000 sessions watch one path, and it changes 20 times",
        config: "",
        znodes: 0,
        prepare: clients::watch_one_path,
        run: clients::one_path_changes,
    },
    Event {
        id: "rejoin",
        title: "a follower comes back; the log segment has 2 GB",
        config: ONE_SEGMENT,
        znodes: 0,
        prepare: log::fall_behind,
        run: log::come_back,
    },
    Event {
        id: "bulk",
        title: "1 GB is written, 100 kB at a time; nobody joins: what the event behind it begins with",
        config: "",
        znodes: 0,
        prepare: |_| Ok(Box::new(())),
        run: |scene, _| log::write(scene.leader()?, scene.count(1_000_000_000)).map(|()| Outcome::default()),
    },
    Event {
        id: "join",
        title: "an empty member joins while 1 GB is written",
        config: "",
        znodes: 0,
        prepare: log::leave_empty,
        run: log::join_under_load,
    },
    Event {
        id: "lost-log",
        title: "a follower comes back, and the leader's older logs cannot be opened",
        config: "snapCount=1000\n",
        znodes: 0,
        prepare: log::lose_logs,
        run: log::come_back,
    },
    Event {
        id: "large-join",
        title: "an empty member joins a tree of 20,000,000 znodes",
        config: "",
        znodes: 20_000_000,
        prepare: log::leave_empty,
        run: log::join_large_tree,
    },
    Event {
        id: "ttl",
        title: "3,000,000 TTL nodes are scanned once a second",
        config: "extendedTypesEnabled=true\nznode.container.checkIntervalMs=1000\n",
        znodes: 0,
        prepare: tree::create_ttl_nodes,
        run: tree::wait_for_scans,
    },
    Event {
        id: "acls",
        title: "500,000 znodes get an ACL each, beside snapshots; then metrics are read in a loop",
        config: "snapCount=4000\n",
        znodes: 0,
        prepare: |_| Ok(Box::new(())),
        run: tree::create_acls,
    },
    Event {
        id: "count",
        title: "getAllChildrenNumber of 1,000,000 children in a loop",
        config: "",
        znodes: 0,
        prepare: |scene| Ok(Box::new(scene.children("/count", 1_000_000)?)),
        run: tree::count,
    },
    Event {
        id: "overwrite",
        title: "1 GB of large znodes is overwritten during a snapshot",
        config: "snapCount=2000\n",
        znodes: 0,
        prepare: tree::create_large,
        run: tree::overwrite,
    },
    Event {
        id: "restarts",
        title: "100,000 idle sessions; every member is restarted, one after the other",
        config: "maxSessionTimeout=3600000\n",
        znodes: 0,
        prepare: clients::open_idle,
        run: clients::restart_all,
    },
];

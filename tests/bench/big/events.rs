//! The events: what is there before, and what happens while others write.

use std::io;

use super::scene::{Outcome, Scene, State};
use super::{clients, log, requests, tree, watches};

/// One event.
pub struct Event {
    /// Its name on the command line.
    pub id: &'static str,
    /// What happens.
    pub title: &'static str,
    /// Lines for `zoo.cfg`.
    pub config: &'static str,
    /// How many there are.
    pub servers: usize,
    /// Znodes of the snapshot that the members start from.
    pub znodes: usize,
    /// Runs before the clock does.
    pub prepare: fn(&mut Scene<'_>) -> io::Result<State>,
    /// The event, and the wait until it is over.
    pub run: fn(&mut Scene<'_>, State) -> io::Result<Outcome>,
}

/// One segment of the log, whatever is written.
const ONE_SEGMENT: &str = "snapCount=100000000\nsnapSizeLimitInKb=-1\n";

/// Three servers as they are without settings and data.
const USUAL: Event = Event {
    id: "",
    title: "",
    config: "",
    servers: 3,
    znodes: 0,
    prepare: |_| Ok(Box::new(())),
    run: |_, _| Ok(Outcome::default()),
};

pub const EVENTS: &[Event] = &[
    Event {
        id: "end-together",
        title: "10,000 sessions with 5 ephemerals each run out at the same time",
        config: "maxSessionTimeout=3600000\n",
        prepare: clients::open_owners,
        run: clients::owners_end,
        ..USUAL
    },
    Event {
        id: "one-ends",
        title: "a session with 100,000 ephemerals is closed",
        prepare: clients::open_one_owner,
        run: clients::one_owner_ends,
        ..USUAL
    },
    Event {
        id: "one-vanishes",
        title: "a session with 100,000 ephemerals runs out",
        prepare: clients::open_one_owner,
        run: clients::one_owner_vanishes,
        ..USUAL
    },
    Event {
        id: "list",
        title: "1,000 clients list a parent of 100,000 children at the leader",
        prepare: |scene| Ok(Box::new(scene.children("/list", 100_000)?)),
        run: clients::list,
        ..USUAL
    },
    Event {
        id: "watchers-go",
        title: "clients with 3,000,000 watches vanish",
        prepare: watches::watch,
        run: watches::watchers_go,
        ..USUAL
    },
    Event {
        id: "leader-dies",
        title: "the leader is killed while followers hold 3,000,000 watches",
        prepare: watches::watch,
        run: watches::leader_dies,
        ..USUAL
    },
    Event {
        id: "one-path",
        title: "10,000 sessions watch one path, and it changes 20 times",
        prepare: watches::watch_one_path,
        run: watches::one_path_changes,
        ..USUAL
    },
    Event {
        id: "fan-out",
        title: "1,000 sessions of one member watch a parent that gets 1,000 children by one multi",
        prepare: watches::watch_parent,
        run: watches::parent_gets_children,
        ..USUAL
    },
    Event {
        id: "one-member",
        title: "one follower has 30,000 sessions; they are all notified, then its leader is killed",
        prepare: watches::crowd_one_member,
        run: watches::notify_and_lose_leader,
        ..USUAL
    },
    Event {
        id: "set-watches",
        title: "setWatches of 100,000 paths, each behind an unanswered write",
        run: requests::set_watches_behind_writes,
        ..USUAL
    },
    Event {
        id: "pipelines",
        title: "500 connections pipeline writes with the audit on, beside 100 that read no answers",
        config: "audit.enable=true\n",
        run: requests::pipeline,
        ..USUAL
    },
    Event {
        id: "one-request",
        title: "multis of 1 MB make 100,000 ephemerals, change them, fail, and read them; then getEphemerals",
        run: requests::ask_for_most,
        ..USUAL
    },
    Event {
        id: "rejoin",
        title: "a follower comes back; the log segment has 2 GB",
        config: ONE_SEGMENT,
        prepare: log::fall_behind,
        run: log::come_back,
        ..USUAL
    },
    Event {
        id: "bulk",
        title: "1 GB is written, 100 kB at a time; nobody joins: what the event behind it begins with",
        run: |scene, _| log::write(scene.leader()?, scene.count(1_000_000_000)).map(|()| Outcome::default()),
        ..USUAL
    },
    Event {
        id: "join",
        title: "an empty member joins while 1 GB is written",
        prepare: log::leave_empty,
        run: log::join_under_load,
        ..USUAL
    },
    Event {
        id: "lost-log",
        title: "a follower comes back, and the leader's older logs cannot be opened",
        config: "snapCount=1000\n",
        prepare: log::lose_logs,
        run: log::come_back,
        ..USUAL
    },
    Event {
        id: "large-join",
        title: "an empty member joins a tree of 20,000,000 znodes",
        znodes: 20_000_000,
        prepare: log::leave_empty,
        run: log::join_large_tree,
        ..USUAL
    },
    Event {
        id: "large-tree",
        title: "a standalone server starts with 30,000,000 znodes and writes a snapshot",
        config: "snapCount=2000\n",
        servers: 1,
        znodes: 30_000_000,
        run: tree::snapshot,
        ..USUAL
    },
    Event {
        id: "wide",
        title: "a parent of 5,000,000 children is listed beside snapshots",
        config: "snapCount=20000\n",
        prepare: |scene| Ok(Box::new(scene.children("/wide", 5_000_000)?)),
        run: tree::list_wide,
        ..USUAL
    },
    Event {
        id: "ttl-expire",
        title: "300,000 TTL nodes expire together",
        config: "extendedTypesEnabled=true\nznode.container.checkIntervalMs=1000\nznode.container.maxPerMinute=100000000\n",
        prepare: tree::create_short_lived,
        run: tree::wait_for_expiry,
        ..USUAL
    },
    Event {
        id: "ttl",
        title: "3,000,000 TTL nodes are scanned once a second",
        config: "extendedTypesEnabled=true\nznode.container.checkIntervalMs=1000\n",
        prepare: tree::create_ttl_nodes,
        run: tree::wait_for_scans,
        ..USUAL
    },
    Event {
        id: "acls",
        title: "500,000 znodes get an ACL each, beside snapshots; then metrics are read in a loop",
        config: "snapCount=4000\n",
        run: tree::create_acls,
        ..USUAL
    },
    Event {
        id: "count",
        title: "getAllChildrenNumber of 1,000,000 children in a loop",
        prepare: |scene| Ok(Box::new(scene.children("/count", 1_000_000)?)),
        run: tree::count,
        ..USUAL
    },
    Event {
        id: "overwrite",
        title: "1 GB of large znodes is overwritten during a snapshot",
        config: "snapCount=2000\n",
        prepare: tree::create_large,
        run: tree::overwrite,
        ..USUAL
    },
    Event {
        id: "restarts",
        title: "100,000 idle sessions; every member is restarted, one after the other",
        config: "maxSessionTimeout=3600000\n",
        prepare: clients::open_idle,
        run: clients::restart_all,
        ..USUAL
    },
];

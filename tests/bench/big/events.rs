//! The table of events. Each one has a preparation step, and an action that runs while the probe client
//! writes.

use std::io;

use super::scene::{Outcome, Scene, State};
use super::{clients, log, requests, tree, watches};

/// The definition of one event.
pub struct Event {
    /// The name on the command line.
    pub id: &'static str,
    /// The description that `--list` prints.
    pub title: &'static str,
    /// Additional lines for `zoo.cfg`.
    pub config: &'static str,
    /// Number of servers.
    pub servers: usize,
    /// Number of znodes in the snapshot that the members start from.
    pub znodes: usize,
    /// Sets up the event before the measurement starts.
    pub prepare: fn(&mut Scene<'_>) -> io::Result<State>,
    /// Triggers the event and waits until it is over.
    pub run: fn(&mut Scene<'_>, State) -> io::Result<Outcome>,
}

/// Settings that keep the whole transaction log in one segment, regardless of how much is written.
const ONE_SEGMENT: &str = "snapCount=100000000\nsnapSizeLimitInKb=-1\n";

/// The defaults for an event: three servers with no extra settings and no data.
const DEFAULTS: Event = Event {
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
        title: "10,000 sessions with 5 ephemerals each expire at the same time",
        config: "maxSessionTimeout=3600000\n",
        prepare: clients::open_owners,
        run: clients::wait_for_owners_to_expire,
        ..DEFAULTS
    },
    Event {
        id: "one-ends",
        title: "a session with 100,000 ephemerals is closed",
        prepare: clients::open_one_owner,
        run: clients::close_one_owner,
        ..DEFAULTS
    },
    Event {
        id: "one-vanishes",
        title: "a session with 100,000 ephemerals expires",
        prepare: clients::open_one_owner,
        run: clients::expire_one_owner,
        ..DEFAULTS
    },
    Event {
        id: "list",
        title: "1,000 clients list a parent of 100,000 children at the leader",
        prepare: |scene| Ok(Box::new(scene.children("/list", 100_000)?)),
        run: clients::list,
        ..DEFAULTS
    },
    Event {
        id: "watchers-go",
        title: "clients with 3,000,000 watches disconnect",
        prepare: watches::watch,
        run: watches::disconnect_watchers,
        ..DEFAULTS
    },
    Event {
        id: "leader-dies",
        title: "the leader is killed while followers hold 3,000,000 watches",
        prepare: watches::watch,
        run: watches::leader_dies,
        ..DEFAULTS
    },
    Event {
        id: "one-path",
        title: "10,000 sessions watch one path, and it changes 20 times",
        prepare: watches::watch_one_path,
        run: watches::one_path_changes,
        ..DEFAULTS
    },
    Event {
        id: "fan-out",
        title: "1,000 sessions on one member watch a parent that gets 1,000 children in one multi",
        prepare: watches::watch_parent,
        run: watches::parent_gets_children,
        ..DEFAULTS
    },
    Event {
        id: "one-member",
        title: "one follower has 30,000 sessions; they are all notified, then its leader is killed",
        prepare: watches::watch_on_one_follower,
        run: watches::notify_and_lose_leader,
        ..DEFAULTS
    },
    Event {
        id: "set-watches",
        title: "setWatches requests with 100,000 paths, each sent while writes are still pending",
        run: requests::set_watches_behind_writes,
        ..DEFAULTS
    },
    Event {
        id: "pipelines",
        title: "500 connections pipeline writes with auditing enabled, while 100 others never read their \
             replies",
        config: "audit.enable=true\n",
        run: requests::pipeline,
        ..DEFAULTS
    },
    Event {
        id: "one-request",
        title: "multis of 1 MB create 100,000 ephemerals, update them, fail, and read them; then getEphemerals",
        run: requests::send_largest_requests,
        ..DEFAULTS
    },
    Event {
        id: "rejoin",
        title: "a follower rejoins while the leader's log segment is 2 GB",
        config: ONE_SEGMENT,
        prepare: log::fall_behind,
        run: log::rejoin,
        ..DEFAULTS
    },
    Event {
        id: "bulk",
        title: "1 GB is written, 100 kB at a time, and no member joins (the baseline for join)",
        run: |scene, _| log::write(scene.leader()?, scene.scaled(1_000_000_000)).map(|()| Outcome::default()),
        ..DEFAULTS
    },
    Event {
        id: "join",
        title: "an empty member joins while 1 GB is written",
        prepare: log::stop_and_wipe_follower,
        run: log::join_under_load,
        ..DEFAULTS
    },
    Event {
        id: "lost-log",
        title: "a follower rejoins, and the leader's older logs cannot be opened",
        config: "snapCount=1000\n",
        prepare: log::lose_logs,
        run: log::rejoin,
        ..DEFAULTS
    },
    Event {
        id: "large-join",
        title: "an empty member joins a tree of 20,000,000 znodes",
        znodes: 20_000_000,
        prepare: log::stop_and_wipe_follower,
        run: log::join_large_tree,
        ..DEFAULTS
    },
    Event {
        id: "large-tree",
        title: "a standalone server starts with 30,000,000 znodes and writes a snapshot",
        config: "snapCount=2000\n",
        servers: 1,
        znodes: 30_000_000,
        run: tree::snapshot,
        ..DEFAULTS
    },
    Event {
        id: "wide",
        title: "a parent of 5,000,000 children is listed during snapshots",
        config: "snapCount=20000\n",
        prepare: |scene| Ok(Box::new(scene.children("/wide", 5_000_000)?)),
        run: tree::list_wide,
        ..DEFAULTS
    },
    Event {
        id: "ttl-expire",
        title: "300,000 TTL nodes expire together",
        config: "extendedTypesEnabled=true\nznode.container.checkIntervalMs=1000\nznode.container.maxPerMinute=100000000\n",
        prepare: tree::create_short_lived,
        run: tree::wait_for_expiry,
        ..DEFAULTS
    },
    Event {
        id: "ttl",
        title: "3,000,000 TTL nodes are scanned once a second",
        config: "extendedTypesEnabled=true\nznode.container.checkIntervalMs=1000\n",
        prepare: tree::create_ttl_nodes,
        run: tree::wait_for_scans,
        ..DEFAULTS
    },
    Event {
        id: "acls",
        title: "500,000 znodes each get their own ACL during snapshots; then metrics are read in a loop",
        config: "snapCount=4000\n",
        run: tree::create_acls,
        ..DEFAULTS
    },
    Event {
        id: "count",
        title: "getAllChildrenNumber of 1,000,000 children in a loop",
        prepare: |scene| Ok(Box::new(scene.children("/count", 1_000_000)?)),
        run: tree::count,
        ..DEFAULTS
    },
    Event {
        id: "overwrite",
        title: "1 GB of large znodes is overwritten during a snapshot",
        config: "snapCount=2000\n",
        prepare: tree::create_large,
        run: tree::overwrite,
        ..DEFAULTS
    },
    Event {
        id: "restarts",
        title: "100,000 idle sessions; every member is restarted, one after the other",
        config: "maxSessionTimeout=3600000\n",
        prepare: clients::open_idle,
        run: clients::restart_all,
        ..DEFAULTS
    },
];

//! Checks that leader elections do not disturb Curator's `LeaderLatch`, Hadoop's `ActiveStandbyElector` or
//! kazoo's `Lock`. The clients hold their locks through a member that stays up while the leader is killed
//! repeatedly.
//!
//! `OXKEEPER_ELECTIONS` sets the number of elections. With `OXKEEPER_ELECTIONS_ON=java`, the test runs
//! against ZooKeeper 3.9 and only prints the number of state changes, without asserting that it is zero.

use std::path::Path;
use std::process::Command;

use super::actor::{Actor, LIMIT};
use super::field::{ClientMode, SESSION_MS, Testbed, Tools};
use crate::need;
use crate::support::size;
use crate::support::{Kind, cache, java};

/// The member that the clients connect to. It has the lowest id, so it loses every election among members
/// with equal histories.
const SURVIVOR: u64 = 1;

/// A client program that holds a lock. It prints `neutral` when it can no longer rely on the lock, and
/// `active` when it can again.
struct Holder {
    recipe: &'static str,
    actor: Actor,
    state_changes: usize,
}

impl Holder {
    fn join(recipe: &'static str, mut actor: Actor) -> Holder {
        actor.ask("join", "active");
        actor.mark();
        Holder { recipe, actor, state_changes: 0 }
    }

    /// Waits until a request succeeds and the lock is held. Returns the number of state changes since the
    /// last call.
    fn settle(&mut self) -> usize {
        self.actor.wait_until_recovered("neutral", "active");
        self.actor.ask("who", "leads");
        self.actor.wait_until_recovered("neutral", "active");
        self.actor.take_received().iter().filter(|line| !line.starts_with("leads")).count()
    }
}

fn holders(field: &mut Testbed<'_>, python: &Path) -> [Holder; 3] {
    let server = field.group.member(SURVIVOR).address();
    // During an election, a member keeps a connection open for a fraction of the session timeout. An
    // overloaded machine needs a longer timeout for that fraction to be enough.
    let timeout = if size::is_full() { SESSION_MS } else { 120_000 }.to_string();

    let conf = [("servers", server.clone()), ("session-timeout.ms", timeout.clone())];
    let latch = field.actor("latch", "yarn", true, "Latch", &conf);

    let conf = [
        ("name", "nn1".to_owned()),
        ("parent", "/hadoop-ha/cluster".to_owned()),
        ("ha.zookeeper.quorum", server.clone()),
        ("ha.zookeeper.acl", "sasl:hdfs:rwcda".to_owned()),
        ("ha.zookeeper.session-timeout.ms", timeout.clone()),
    ];
    let mut elector = field.actor("elector", "hdfs", true, "Zkfc", &conf);
    elector.ask("format", "formatted");

    let mut command = Command::new(python);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/hadoop/lock.py"));
    command.args([server, timeout]).envs(field.ticket_env("bob"));
    let lock = Actor::start("lock", command, field.dir.path());

    [
        Holder::join("Curator's LeaderLatch", latch),
        Holder::join("Hadoop's ActiveStandbyElector", elector),
        Holder::join("kazoo's Lock", lock),
    ]
}

#[test]
fn latches_electors_and_locks_do_not_notice_elections() {
    let part = "Curator, Hadoop and kazoo during elections";
    need!(part, java::classpath(Kind::Java396));
    need!(part, crate::support::ensemble::site::available());
    let python = need!(part, cache::kazoo_python());
    let tools = need!(part, Tools::prepare());
    let on_java = std::env::var("OXKEEPER_ELECTIONS_ON").is_ok_and(|servers| servers == "java");
    let kind = if on_java { Kind::Java396 } else { Kind::Oxkeeper };
    let way = ClientMode { ticket: false, tls: false };
    let mut field = Testbed::start(kind, way, &tools).unwrap_or_else(|why| panic!("{why}"));
    let mut holders = holders(&mut field, &python);

    let wanted = size::count("OXKEEPER_ELECTIONS", 3, 100);
    let mut elections = 0;
    for _ in 0..2 * wanted + 5 {
        // If the clients' own member has become the leader after all, it is killed too, but that election is
        // not counted.
        let survives = field.group.leader(LIMIT).unwrap_or_else(|why| panic!("{why}")) != SURVIVOR;
        field.kill_leader();
        for holder in &mut holders {
            let state_changes = holder.settle();
            holder.state_changes += if survives { state_changes } else { 0 };
        }
        elections += usize::from(survives);
        if elections == wanted {
            break;
        }
    }
    for Holder { recipe, state_changes, .. } in &holders {
        println!("{kind:?}: {recipe}: {state_changes} changes of state in {elections} elections");
    }
    assert_eq!(elections, wanted, "member {SURVIVOR} keeps winning");
    assert!(on_java || holders.iter().all(|holder| holder.state_changes == 0), "{}", field.group.logs());
}

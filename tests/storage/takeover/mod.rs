//! Tests that Java ZooKeeper and Oxkeeper can take over each other's data directories.
//!
//! The two take turns serving the same directory. Each server modifies the tree and is then killed with
//! SIGKILL. The next server must show exactly what the clients of the previous one saw: paths, data, stats,
//! ACLs, sessions and their ephemeral znodes. Between two servers, the files are replayed with the production
//! recovery code, and every digest that either server wrote is verified.
//!
//! If a ZooKeeper version is not available on this machine, its test is recorded as not run. A server that
//! is available but does not start fails the test.

use crate::need;
use crate::support;
use crate::support::rng::Rng;

mod workload;

use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::disk_worker;
use oxkeeper_core::storage::{Dirs, StorageRules};
use oxkeeper_core::tree::TreeConfig;
use oxkeeper_core::types::SessionId;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use support::dirs::copy_into;
use support::server::{Kind, Server, Spec};
use workload::{OperationSet, Session};

/// The tree as clients see it. Maps each path to the znode's data and stat in wire format, followed by its
/// ACL.
type View = BTreeMap<String, Vec<u8>>;

fn spec(dir: &Path) -> Spec {
    Spec::new()
        .data_dir(dir)
        .cfg("extendedTypesEnabled=true")
        .cfg("maxSessionTimeout=600000")
        .cfg("snapCount=400")
        .cfg("preAllocSize=64")
        .flag("-Dzookeeper.extendedTypesEnabled=true")
        .flag("-Dzookeeper.snapCount=400")
        .flag("-Dzookeeper.preAllocSize=64")
}

/// Replays a copy of the directory and asserts that every recorded digest matches. Returns the final digest
/// and the number of sessions.
fn replay(dir: &Path) -> (i64, usize) {
    let copy = tempfile::tempdir().expect("a directory");
    copy_into(dir, copy.path()).expect("a copy");
    let tree = TreeConfig { extended_types: true, ..TreeConfig::default() };
    let dirs = Dirs::new(copy.path(), copy.path());
    let found =
        disk_worker::start(&RealDisk::new(), &dirs, &StorageRules::default(), tree).expect("recovery");
    assert!(found.differences.is_empty(), "digests differ: {:?}", found.differences);
    (found.recovered.tree.digest(), found.recovered.sessions.len())
}

/// The state that must survive from one server to the next: the tree, and the id and password of the session
/// that owns the ephemeral znodes.
struct ExpectedState {
    view: View,
    holder: (i64, [u8; 16]),
}

/// Starts a server on `dir`, checks that it has the state that the previous server left, modifies the tree,
/// and kills the server.
fn take_turn(
    kind: Kind,
    dir: &Path,
    carried: Option<ExpectedState>,
    seed: u64,
    stage: OperationSet,
) -> ExpectedState {
    let mut server = Server::start(kind, &spec(dir)).unwrap_or_else(|why| panic!("{why}"));
    let mut session = Session::open(server.port());
    session.log_in();
    let mut held = match carried {
        None => Session::open(server.port()),
        Some(mut before) => {
            let mut view = session.view();
            if !before.view.contains_key("/zookeeper/config") {
                // ZooKeeper 3.4 has no `/zookeeper/config`. Every later version adds it at startup.
                for path in ["/zookeeper", "/zookeeper/config"] {
                    view.remove(path);
                    before.view.remove(path);
                }
            }
            assert_eq!(
                view.keys().collect::<Vec<_>>(),
                before.view.keys().collect::<Vec<_>>(),
                "{kind:?}: paths"
            );
            for (path, node) in &before.view {
                assert_eq!(&view[path], node, "{kind:?}: {path}");
            }
            let renewed = Session::resume(server.port(), before.holder.0, before.holder.1);
            assert_eq!(renewed.id(), before.holder.0, "{kind:?}: the session did not survive");
            renewed
        }
    };
    held.log_in();
    held.make_ephemerals(seed);
    session.churn(&mut Rng::new(seed), 900, stage);
    let view = session.view();
    if kind == Kind::Oxkeeper && SessionId(held.id()).is_protected() {
        retire_secret(&mut server);
        held = Session::resume(server.port(), held.id(), held.password());
    }
    let carried = ExpectedState { view, holder: (held.id(), held.password()) };
    // Kill the server while its sessions are open, so that it cannot shut down cleanly.
    server.kill();
    carried
}

/// ZooKeeper accepts the password of a session that Oxkeeper has opened only after this, and after a reconnect.
fn retire_secret(server: &mut Server) {
    let pid = server.process().pid().to_string();
    let command = support::ox::command(&["reload", "--retire-secret", "--timeout", "5", "--pid", &pid]);
    let (status, output) = support::process::run(command, None, Duration::from_secs(60)).expect("an end");
    assert!(status.success(), "{output}");
}

fn take_turns(first: Kind, kinds: &[Kind], stage: OperationSet) {
    let dir = support::dirs::Dir::new("takeover");
    let data = dir.path().join("data");
    std::fs::create_dir_all(&data).expect("a directory");
    need!(&format!("takeover from {first:?}"), support::java::installed(first));
    let mut carried = take_turn(first, &data, None, 1, stage);
    for (i, kind) in kinds.iter().enumerate() {
        let (digest, sessions) = replay(&data);
        println!("{i}: to {kind:?}: digest {digest:#x}, {sessions} sessions, {} znodes", carried.view.len());
        need!(&format!("takeover by {kind:?}"), support::java::installed(*kind));
        carried = take_turn(*kind, &data, Some(carried), 2 + i as u64, stage);
    }
    replay(&data);
}

/// The control experiment: ZooKeeper takes over from ZooKeeper.
#[test]
fn java_takes_over_from_java() {
    take_turns(Kind::Java396, &[Kind::Java396], OperationSet::V39);
}

#[test]
fn java_396_and_oxkeeper_take_turns() {
    take_turns(
        Kind::Java396,
        &[Kind::Oxkeeper, Kind::Java396, Kind::Oxkeeper, Kind::Java396],
        OperationSet::V39,
    );
}

#[test]
fn java_310_and_oxkeeper_take_turns() {
    take_turns(Kind::Java3100, &[Kind::Oxkeeper, Kind::Java3100, Kind::Oxkeeper], OperationSet::V39);
}

#[test]
fn java_38_and_oxkeeper_take_turns() {
    take_turns(Kind::Java386, &[Kind::Oxkeeper, Kind::Java386, Kind::Oxkeeper], OperationSet::V39);
}

#[test]
fn java_takes_over_a_directory_created_by_oxkeeper() {
    take_turns(Kind::Oxkeeper, &[Kind::Java396, Kind::Oxkeeper], OperationSet::V39);
}

#[test]
fn a_java_34_directory_passes_through_oxkeeper_to_java_396() {
    take_turns(
        Kind::Java3414,
        &[Kind::Oxkeeper, Kind::Oxkeeper, Kind::Java396, Kind::Oxkeeper],
        OperationSet::V34,
    );
}

#[test]
fn java_34_and_oxkeeper_take_turns() {
    take_turns(
        Kind::Java3414,
        &[Kind::Oxkeeper, Kind::Java3414, Kind::Oxkeeper, Kind::Java3414],
        OperationSet::V34,
    );
}

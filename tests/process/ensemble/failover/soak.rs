//! Tests that saturated CPUs and concurrent snapshots do not trigger an election.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use oxkeeper::client::MultiOperation;
use oxkeeper_core::types::{Acl, CreateMode};

use super::{LONG_SESSION, connect, ensure, epoch, must, runtime};
use crate::ensemble::{LoadedGroup, rounds};
use crate::need;
use crate::support::Kind;
use crate::support::ensemble::network::Network;
use crate::support::ensemble::{Group, Plan};
use crate::support::size;
use crate::support::turns::run_exclusively;

/// Creates `thousands` times 1,000 znodes, so that writing a snapshot takes a noticeable time.
async fn fill(address: &str, thousands: usize) {
    let (client, _) = connect(address, LONG_SESSION).await;
    ensure(&client, "/ballast").await.expect("a parent");
    let create = MultiOperation::Create {
        path: "/ballast/n".to_owned(),
        data: Some(vec![b'x'; 100].into()),
        acl: vec![Acl::open()],
        options: CreateMode::PersistentSequential.into(),
    };
    let thousand = vec![create; 1000];
    for _ in 0..thousands {
        client.multi(&thousand).await.expect("znodes");
    }
    client.close().await;
}

fn snapshots(group: &Group) -> BTreeSet<PathBuf> {
    let directories = group.members.iter().map(|member| member.data_dir().join("version-2"));
    let files =
        directories.flat_map(|directory| std::fs::read_dir(directory).expect("a data directory").flatten());
    files
        .filter(|file| file.file_name().to_string_lossy().starts_with("snapshot."))
        .map(|file| file.path())
        .collect()
}

/// Keeps two threads per CPU spinning for `duration`.
fn saturate(duration: Duration) {
    let end = Instant::now() + duration;
    let threads = 2 * std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| while Instant::now() < end {});
        }
    });
}

#[test]
fn saturated_processors_and_snapshots_cause_no_election() {
    let _turn = run_exclusively();
    need!("ensemble: a soak in network namespaces", Network::new(1).map(drop));
    let lines = vec!["preAllocSize=1024".to_owned(), format!("snapCount={}", rounds(100, 5000))];
    let mut loaded =
        must(LoadedGroup::start(&Plan { in_namespaces: true, lines, ..Plan::of(&[Kind::Oxkeeper; 3]) }));
    runtime().block_on(fill(&loaded.group.member(1).address(), rounds(1, 50)));
    let first_epoch = epoch(&mut loaded.group, 1);
    let earlier_snapshots = snapshots(&loaded.group);

    let seconds = size::count("OXKEEPER_SOAK_SECONDS", 2, 600);
    saturate(Duration::from_secs(seconds as u64));

    loaded.wait_for_progress();
    let elections = epoch(&mut loaded.group, 1) - first_epoch;
    let written = snapshots(&loaded.group).difference(&earlier_snapshots).count();
    println!("{seconds} s with saturated processors: {written} snapshots, {elections} elections");
    // A short run shares the machine with other tests, which can stall a member for any length of time.
    if size::is_full() {
        assert_eq!(elections, 0, "{}", loaded.group.logs());
        assert!(written > 0, "no snapshot was written");
    }
    loaded.finish(0);
}

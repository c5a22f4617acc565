//! Memory, connections, quotas and limits that run out.

use super::lab::{Lab, Recording, group};
use crate::support::ensemble::Security;
use crate::support::raw_client::Wire;

const QUOTA_EXCEEDED: i32 = -125;

pub fn znodes_fill_the_memory() -> Recording {
    let mut lab = Lab::plain(1, &["memory.maxDataMb=8"]);
    let mut client = lab.connect(1);
    let paths = client.fill(900_000).unwrap();
    lab.wait(1, "oxkeeper_memory_refused_writes", 1.0);
    lab.wait(1, "oxkeeper_memory_low", 1.0);
    lab.record(2);
    paths.iter().for_each(|path| assert_eq!(client.delete(path).unwrap(), 0));
    lab.wait_until(1, "oxkeeper_memory_data_bytes", |bytes| bytes < 1e6);
    lab.clears_within(5)
}

pub fn watches_fill_the_memory() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    let full = [
        ("oxkeeper_memory_refused_watches", 1.0),
        ("oxkeeper_memory_limit_bytes", 1e9),
        ("process_resident_memory_bytes", 0.95e9),
    ];
    lab.record_altered(6, &full);
    lab.clears_within(10)
}

pub fn connections_run_out() -> Recording {
    let mut group = group(1, Security::PLAIN, &["maxClientCnxns=410"])?;
    group.member(1).resource_limits = vec!["--nofile=512".to_owned()];
    let mut lab = Lab::start(group);
    let port = lab.group.member(1).port();
    let clients: Vec<_> = (0..411).map_while(|_| Wire::connect(port, 120_000).ok()).collect();
    lab.wait(1, "connection_rejected", 1.0);
    lab.record(6);
    drop(clients);
    lab.wait(1, "num_alive_connections", 0.0);
    lab.clears_within(5)
}

/// A single write is refused, so the counter's series starts at 1 and never rises.
pub fn a_quota_is_used_up() -> Recording {
    let mut lab = Lab::plain(1, &["enforceQuota=true"]);
    let mut client = lab.connect(1);
    for (path, option) in [("/count", "-N"), ("/bytes", "-B")] {
        assert_eq!(client.create(path, b"", 0).unwrap(), 0);
        lab.shell(&["setquota", option, "2", path]);
        assert_eq!(client.create(&format!("{path}/a"), b"xx", 0).unwrap(), 0);
    }
    assert_eq!(client.create("/count/b", b"", 0).unwrap(), QUOTA_EXCEEDED);
    lab.record(6);
    assert_eq!(["/count/a", "/bytes/a"].map(|path| client.delete(path).unwrap()), [0, 0]);
    lab.clears_within(10)
}

pub fn a_client_exceeds_its_limits() -> Recording {
    let mut lab = Lab::plain(1, &["limit.all.who=ip:*", "limit.all.writes=2", "limit.all.sessions=1"]);
    let mut client = lab.connect(1);
    (0..6).for_each(|n| assert_eq!(client.create(&format!("/{n}"), b"", 0).unwrap(), 0));
    let _refused = Wire::connect(lab.group.member(1).port(), 120_000);
    lab.wait_until(1, "oxkeeper_limit_refused", |count| count > 0.0);
    lab.record_repeating(32);
    lab.clears_within(10)
}

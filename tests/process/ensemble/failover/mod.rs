//! Tests what clients observe when the leader changes, a host stops responding, or a member shuts down.
//!
//! Each test prints its measurements before it checks them. Durations are compared with their targets only in
//! a full run (`make process`).

mod changes;
mod drain;
mod observed;
mod pipeline;
mod silence;
mod soak;

use std::time::{Duration, Instant};

use oxkeeper::client::{Client, ClientConfig, ClientError, Events};
use oxkeeper_core::error::Code;
use oxkeeper_core::types::{Acl, CreateMode};
use tokio::runtime::Runtime;

use crate::support::ensemble::Group;
use crate::support::ensemble::group::SETTLE;

/// A session timeout that is longer than any outage in these tests.
const LONG_SESSION: Duration = Duration::from_secs(120);

/// Holds connections for longer than the default, because an election on an overloaded machine may exceed it.
const LONG_HOLD: &str = "electionHoldMs=30000";

/// The pause before a client retries a failed request.
const RETRY: Duration = Duration::from_millis(5);

/// Unwraps a harness result. Harness errors contain multi-line logs, which `unwrap` would print with escaped
/// line breaks.
#[track_caller]
fn must<T>(result: Result<T, String>) -> T {
    match result {
        Ok(value) => value,
        Err(why) => panic!("{why}"),
    }
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime")
}

/// Opens a session that can connect to one member only.
async fn connect(address: &str, timeout: Duration) -> (Client, Events) {
    let (client, events) = Client::start(ClientConfig::new(address).expect("an address").timeout(timeout));
    client.wait_connected(SETTLE).await.expect("a session");
    (client, events)
}

/// Repeats a request until it succeeds.
async fn retry<T>(mut request: impl AsyncFnMut() -> Result<T, ClientError>) -> T {
    let deadline = Instant::now() + 2 * SETTLE;
    loop {
        match request().await {
            Ok(reply) => return reply,
            Err(why) => assert!(Instant::now() < deadline, "the request keeps failing: {why}"),
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Creates a persistent znode unless it exists.
async fn ensure(client: &Client, path: &str) -> Result<(), ClientError> {
    match client.create(path, None, &[Acl::open()], CreateMode::Persistent).await {
        Ok(_) | Err(ClientError::Refused { code: Code::NodeExists, .. }) => Ok(()),
        Err(why) => Err(why),
    }
}

fn others(group: &Group, except: u64) -> Vec<u64> {
    group.ids().into_iter().filter(|id| *id != except).collect()
}

/// Waits until a member is serving and returns its epoch.
fn epoch(group: &mut Group, id: u64) -> u32 {
    let mut zxid = None;
    super::second_site::wait_until(group, "the member reports its zxid", |group| {
        zxid = group.member(id).zxid();
        zxid.is_some()
    });
    oxkeeper_core::types::Zxid(zxid.expect("it was waited for")).epoch()
}

/// Formats the median and the maximum of `durations`.
fn summary(durations: &[Duration]) -> String {
    let mut sorted = durations.to_vec();
    sorted.sort();
    match sorted.last() {
        Some(longest) => format!("median {:.1?}, longest {longest:.1?}", sorted[sorted.len() / 2]),
        None => "none".to_owned(),
    }
}

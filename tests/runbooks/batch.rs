//! Writes batches of znodes, and finds them in servers and in files.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use oxkeeper_core::proto::OpCode;
use regex::bytes::Regex;

use crate::Result;
use crate::support::raw_client::Wire;

/// A batch is identified by the step of the sequence that wrote it.
pub type Batches = BTreeSet<usize>;

const ZNODES: usize = 3;
const SESSION_TIMEOUT_MS: i32 = 30_000;
const NODE_EXISTS: i32 = -110;

fn names(batch: usize) -> impl Iterator<Item = String> {
    (0..ZNODES).map(move |index| format!("batch-{batch}-{index}"))
}

/// Creates the znodes of a batch. It can be repeated after a failure.
pub fn write(port: u16, batch: usize) -> Result<()> {
    let mut wire = Wire::connect(port, SESSION_TIMEOUT_MS)?;
    for name in names(batch) {
        match wire.create(&format!("/{name}"), b"data", 0)? {
            0 | NODE_EXISTS => {}
            code => return Err(format!("creating /{name} failed with error {code}").into()),
        }
    }
    close(wire);
    Ok(())
}

/// Returns those of `written` that the server has in full.
pub fn read(port: u16, written: &Batches) -> Result<Batches> {
    let mut wire = Wire::connect(port, SESSION_TIMEOUT_MS)?;
    let sync = wire.ask(OpCode::Sync, |record| record.string(Some("/")))?;
    let children = wire.children("/")?;
    close(wire);
    // Every tree has /zookeeper, so an empty list means that the request failed.
    if sync.err != 0 || children.is_empty() {
        return Err("the root cannot be listed".into());
    }
    Ok(written.iter().copied().filter(|batch| names(*batch).all(|name| children.contains(&name))).collect())
}

fn close(mut wire: Wire) {
    // ZooKeeper may close the connection before it has sent the reply.
    let _ = wire.ask(OpCode::CloseSession, |_| {});
}

pub fn named_in(bytes: &[u8]) -> Batches {
    static PATH: LazyLock<Regex> = LazyLock::new(|| Regex::new("/batch-([0-9]+)-").expect("a valid pattern"));
    PATH.captures_iter(bytes).filter_map(|found| str::from_utf8(&found[1]).ok()?.parse().ok()).collect()
}

//! Compares the server's running usage counters with `oxkeeper du` and with a model, after many random
//! writes.
//!
//! CI uses 10,000 znodes, and `make process` a million.

use std::collections::BTreeMap;
use std::time::Duration;

use oxkeeper_core::proto::OpCode;
use oxkeeper_core::types::random::SplitMix64;
use serde_json::{Value, json};

use crate::admin::http::{get, start};
use crate::ensemble::rounds;
use crate::support::raw_client::{Wire, create_record, set_record};
use crate::support::{Kind, Spec, ox, process};

/// Sends writes to the server and tracks what the tree should contain afterwards.
struct Model {
    wire: Wire,
    /// The encoded requests that have not been sent yet, and their count.
    pending: (Vec<u8>, usize),
    sizes: BTreeMap<String, usize>,
    written: Vec<String>,
}

impl Model {
    /// Creates or updates a znode with `bytes` bytes of data, or deletes it if `bytes` is `None`.
    fn write(&mut self, path: &str, bytes: Option<usize>) {
        let before = match bytes {
            Some(bytes) => self.sizes.insert(path.to_owned(), bytes),
            None => self.sizes.remove(path),
        };
        let out = &mut self.pending.0;
        let data = vec![b'x'; bytes.unwrap_or(0)];
        match (before, bytes) {
            (None, None) => return,
            (None, Some(_)) => self.wire.put(out, OpCode::Create, |w| create_record(w, path, &data, 0)),
            (Some(_), Some(_)) => self.wire.put(out, OpCode::SetData, |w| set_record(w, path, &data)),
            (Some(_), None) => self.wire.put(out, OpCode::Delete, |w| {
                w.string(Some(path));
                w.i32(-1);
            }),
        };
        self.written.push(path.to_owned());
        self.pending.1 += 1;
        if self.pending.1 == 500 {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let (out, count) = std::mem::take(&mut self.pending);
        self.wire.send(&out).expect("sent");
        (0..count).for_each(|_| assert_eq!(self.wire.reply().expect("a reply").err, 0));
    }

    /// Returns the row that `/commands/usage` should report for the descendants of `path`.
    fn row(&self, path: &str) -> Value {
        let prefix = format!("{path}/");
        let below = self.sizes.range(prefix.clone()..).take_while(|(path, _)| path.starts_with(&prefix));
        let (znodes, bytes) = below.fold((0, 0), |(znodes, sum), (_, bytes)| (znodes + 1, sum + bytes));
        let writes = self.written.iter().filter(|path| path.starts_with(&prefix)).count();
        json!({ "path": path, "znodes": znodes, "bytes": bytes, "writes": writes, "sessions": 0 })
    }
}

fn du(source: &[&str]) -> Value {
    let command = ox::command(&[&["du", "/u", "--json", "--limit", "40"], source].concat());
    let (_, said) = process::run(command, None, Duration::from_secs(600)).expect("it ends");
    serde_json::from_str(said.lines().last().unwrap_or_default()).unwrap_or_else(|e| panic!("{e}: {said}"))
}

/// Extracts `fields` from the first `most` rows of a table, keyed by path.
fn rows(table: &Value, most: usize, fields: &[&str]) -> BTreeMap<String, Vec<Value>> {
    let rows = table.as_array().expect("rows").iter().take(most);
    rows.map(|row| (row["path"].to_string(), fields.iter().map(|field| row[field].clone()).collect()))
        .collect()
}

#[test]
fn running_counts_equal_an_offline_count() {
    let (mut server, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let wire = Wire::connect(server.port(), 40_000).expect("a session");
    let mut model = Model { wire, pending: (Vec::new(), 0), sizes: BTreeMap::new(), written: Vec::new() };
    let znodes = rounds(10_000, 1_000_000) as u64;
    let mut rng = SplitMix64::new(17);
    let parent = |n: u64| format!("/u/{}/{}", n % 3, n % 5);
    let leaf = |n: u64| format!("{}/n{n}", parent(n));
    ["/u", "/u/0", "/u/1", "/u/2"].iter().for_each(|path| model.write(path, Some(1)));
    (0..15).for_each(|n| model.write(&parent(n), Some(2)));
    (0..znodes).for_each(|n| model.write(&leaf(n), Some(rng.below(100) as usize)));
    for _ in 0..znodes / 10 {
        let most = if rng.below(100) == 0 { 50_000 } else { 200 };
        let bytes = (rng.below(4) > 0).then(|| rng.below(most) as usize);
        model.write(&leaf(rng.below(znodes * 3 / 2)), bytes);
    }
    [(1, 900_000), (2, 800_000), (3, 700_000), (2, 5)]
        .iter()
        .for_each(|(n, bytes)| model.write(&leaf(*n), Some(*bytes)));
    model.flush();

    let kept = get(port, "/commands/usage?path=/u&top=40").json();
    let parts = kept["below"].as_array().expect("rows");
    assert_eq!((parts.len(), &kept["znodes"]), (18, &model.sizes.len().into()));
    parts.iter().for_each(|row| assert_eq!(*row, model.row(row["path"].as_str().expect("a path"))));
    assert_eq!([0, 1].map(|n| kept["largest_data"][n]["near_max_buffer"].clone()), [true, false]);
    assert!(get(port, "/").text().contains("80 % of jute.maxbuffer"));
    let live = du(&["--server", &server.address()]);
    server.kill();
    let offline = du(&["--config", &server.config().display().to_string()]);
    assert_eq!(live, offline);
    for (ours, its, most, fields) in [
        ("below", "below", 18, &["znodes", "bytes"][..]),
        ("largest_data", "largestData", 2, &["bytes"]),
        ("longest_lists", "longestLists", 15, &["children", "bytes"]),
    ] {
        assert_eq!(rows(&kept[ours], most, fields), rows(&offline[its], most, fields), "{ours}");
    }
    println!(
        "{} znodes with {} bytes after {} writes",
        offline["znodes"],
        offline["bytes"],
        model.written.len()
    );
}

#[test]
fn a_session_counts_once_in_each_subtree_where_it_has_ephemerals() {
    let (server, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let [mut one, mut two] = [(); 2].map(|()| Wire::connect(server.port(), 40_000).expect("a session"));
    ["/a", "/a/x", "/a/y"].iter().for_each(|path| assert_eq!(one.create(path, b"", 0).expect("sent"), 0));
    // Create more ephemerals than the server counts in a single step.
    let mut out = Vec::new();
    (0..4000).for_each(|n| {
        _ = one.put(&mut out, OpCode::Create, |w| create_record(w, &format!("/a/x/{n}"), b"", 1))
    });
    one.send(&out).expect("sent");
    (0..4000).for_each(|_| assert_eq!(one.reply().expect("a reply").err, 0));
    ["/a/x/two", "/a/y/two"].iter().for_each(|path| assert_eq!(two.create(path, b"", 1).expect("sent"), 0));
    let counted = rows(&get(port, "/commands/usage").json()["below"], 9, &["sessions"]);
    assert_eq!(
        counted.into_values().flatten().collect::<Vec<_>>(),
        [2, 2, 1, 0],
        "/a, /a/x, /a/y, /zookeeper"
    );
}

//! Prints the znodes and sessions of a snapshot as text or JSON, for `oxkeeper dump`.
//!
//! The text format matches that of ZooKeeper's `SnapshotFormatter`, with times in UTC. The only difference is
//! the order of children: they are sorted here, whereas ZooKeeper prints them in hash table order.
//!
//! The snapshot is loaded completely before any output is written, so nothing is printed if its checksum is
//! wrong.

use super::log::{acl_json, hex};
use super::{DumpError, snapshot_file};
use crate::backup::point_in_time::for_each_znode;
use crate::os::disk::RealDisk;
use crate::storage::snapshot::{SnapshotVisitor, read_snapshot};
use crate::tree::{LoadError, NodeView, Tree, TreeBuilder, TreeConfig};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::java::java_date;
use crate::types::{StatPersisted, Zxid};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::json;
use std::io::Write;
use std::path::Path;

/// Collects the tree and the sessions while a snapshot is read.
struct SnapshotContents {
    tree: TreeBuilder,
    sessions: Vec<(i64, i32)>,
}

impl SnapshotVisitor for SnapshotContents {
    type Error = LoadError;

    fn head(&mut self, head: SnapshotHead) -> Result<(), LoadError> {
        self.sessions = head.sessions;
        for (id, list) in head.acls {
            self.tree.acl(id, list);
        }
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), LoadError> {
        self.tree.node(node)
    }
}

/// The ID and the timeout in milliseconds of each session.
type SessionTimeouts = Vec<(i64, i32)>;

/// Reads a snapshot and returns its tree, its sessions and its zxid.
fn load(path: &Path) -> Result<(Tree, SessionTimeouts, Zxid), DumpError> {
    let config = TreeConfig { extended_types: true, ..TreeConfig::default() };
    let mut load = SnapshotContents { tree: TreeBuilder::new(config), sessions: Vec::new() };
    let file = snapshot_file(path);
    let info =
        read_snapshot(&RealDisk::new(), &file, &mut load).map_err(|e| DumpError::File(e.to_string()))?;
    let tree =
        load.tree.finish(info.zxid).map_err(|e| DumpError::File(format!("{}: {e}", path.display())))?;
    Ok((tree, load.sessions, info.zxid))
}

/// Prints the name and data size of every znode in the JSON format that `ncdu` imports, like
/// `SnapshotFormatter.printSnapshotJson`.
pub(super) fn ncdu(path: &Path, now_ms: i64, out: &mut dyn Write) -> Result<(), DumpError> {
    /// An entry on the stack of the depth-first traversal: a znode to print, or the closing bracket of a
    /// parent.
    enum Step {
        Node(String),
        Close,
    }
    let (tree, _, _) = load(path)?;
    let program = json!({ "progname": "SnapshotFormatter.java", "progver": "0.01", "timestamp": now_ms });
    write!(out, "[1,0,{program}")?;
    let mut inode = 0u64;
    let mut todo = vec![Step::Node(String::from("/"))];
    while let Some(step) = todo.pop() {
        let Step::Node(path) = step else {
            write!(out, "]")?;
            continue;
        };
        let Some(node) = tree.get(&path) else { continue };
        inode += 1;
        let name = path.rsplit_once('/').map(|(_, name)| name).filter(|name| !name.is_empty());
        let name = json!(name.unwrap_or("/"));
        let mut children: Vec<&str> = node.children().collect();
        // In ncdu's format a directory is an array that holds its own entry followed by those of its
        // children.
        let open = if children.is_empty() { "" } else { "[" };
        let len = node.data_len();
        write!(out, ",{open}{{\"name\":{name},\"asize\":{len},\"dsize\":{len},\"dev\":0,\"ino\":{inode}}}")?;
        if children.is_empty() {
            continue;
        }
        todo.push(Step::Close);
        // Push the children in reverse order so that they are popped in ascending order.
        children.sort_unstable_by(|a, b| b.cmp(a));
        let parent = if path == "/" { "" } else { path.as_str() };
        todo.extend(children.iter().map(|c| Step::Node(format!("{parent}/{c}"))));
    }
    Ok(write!(out, "]")?)
}

/// Prints all znodes and sessions of a snapshot. In the text format, `data` selects the Base64-encoded data
/// of each znode instead of its length. The JSON format always includes the data.
pub(super) fn dump(path: &Path, data: bool, as_json: bool, out: &mut dyn Write) -> Result<(), DumpError> {
    let (tree, mut sessions, at) = load(path)?;
    sessions.sort_unstable();
    if as_json {
        for (id, timeout) in &sessions {
            writeln!(out, "{}", json!({ "session": hex(*id), "timeout": timeout }))?;
        }
        return for_each_znode(&tree, &mut |path, node| Ok(writeln!(out, "{}", node_json(path, node))?));
    }
    writeln!(out, "ZNode Details (count={}):", tree.node_count())?;
    // A snapshot is written while transactions are applied, so its znodes can carry zxids that are higher
    // than the zxid of the snapshot itself.
    let mut last = at;
    for_each_znode(&tree, &mut |path, node| {
        let stat = node.persisted();
        last = last.max(Zxid(stat.mzxid.max(stat.pzxid)));
        print_node(path, node, &stat, data, out)
    })?;
    writeln!(out, "----\nSession Details (sid, timeout, ephemeralCount):")?;
    for (id, timeout) in &sessions {
        writeln!(out, "{:#016x}, {timeout}, {}", id, tree.ephemerals(*id).count())?;
    }
    writeln!(out, "----\nLast zxid: 0x{:x}", last.0)?;
    Ok(())
}

/// Prints one znode in the text format of `SnapshotFormatter`.
fn print_node(
    path: &str,
    node: &NodeView<'_>,
    stat: &StatPersisted,
    data: bool,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    writeln!(out, "----\n{path}")?;
    writeln!(out, "  cZxid = {:#016x}\n  ctime = {}", stat.czxid, java_date(stat.ctime))?;
    writeln!(out, "  mZxid = {:#016x}\n  mtime = {}", stat.mzxid, java_date(stat.mtime))?;
    writeln!(out, "  pZxid = {:#016x}\n  cversion = {}", stat.pzxid, stat.cversion)?;
    writeln!(out, "  dataVersion = {}\n  aclVersion = {}", stat.version, stat.aversion)?;
    writeln!(out, "  ephemeralOwner = {:#016x}", stat.ephemeral_owner)?;
    if data {
        writeln!(out, "  data = {}", BASE64.encode(node.data().unwrap_or(&[])))
    } else {
        writeln!(out, "  dataLength = {}", node.data_len())
    }
}

fn node_json(path: &str, node: &NodeView<'_>) -> serde_json::Value {
    let stat = node.persisted();
    json!({
        "path": path,
        "data": node.data().map(|d| BASE64.encode(d)),
        "acl": acl_json(node.acl()),
        "cZxid": hex(stat.czxid), "ctime": stat.ctime, "mZxid": hex(stat.mzxid), "mtime": stat.mtime,
        "pZxid": hex(stat.pzxid), "cversion": stat.cversion, "dataVersion": stat.version,
        "aclVersion": stat.aversion, "ephemeralOwner": hex(stat.ephemeral_owner),
    })
}

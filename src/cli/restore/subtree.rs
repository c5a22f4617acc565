//! `restore --subtree`: copies a subtree from an archive into a running ensemble through a client session.
//!
//! The subtree is rebuilt in memory, compared with the ensemble in chunks, and written with multis. Ephemeral
//! znodes are skipped. So is `/zookeeper`, unless the requested path is in that subtree.
//!
//! # Invariants
//!
//! * No existing znode is deleted. A znode whose data or ACL differs from the backup is changed only with
//!   `--overwrite`, and only if it still has the version that was compared.
//! * Parents are created before their children, and a multi that fails has no effect. A second run therefore
//!   continues where an interrupted one stopped.

use super::RestoreArgs;
use super::point::Point;
use super::sequence::{Advance, Counter};
use crate::cli::archive::Archive;
use crate::cli::archive::verify::{log_file, snapshot_file};
use crate::cli::fault::{Fault, plain};
use crate::cli::point_in_time::{Base, Wanted, rebuild};
use crate::cli::progress::Progress;
use crate::client::{Blocking, Client, ClientError, CreateAs, Op};
use crate::disk::Disk;
use crate::limits::{RESTORE_BATCH_BYTES, RESTORE_BATCH_OPS, WALK_AHEAD};
use crate::tree::{NodeView, Tree};
use crate::txn::snapshot::SnapshotNode;
use crate::types::path::is_at_or_below;
use crate::types::{Acl, CreateMode, Owner, path};
use bytes::Bytes;
use std::sync::Arc;

/// Restores `subtree` as it was at `point`. Returns `false` if a znode that differs from the backup was left
/// unchanged, or if a sequence counter that is in use could not be advanced.
pub fn restore<D: Disk>(
    args: &RestoreArgs,
    subtree: &str,
    archive: &Archive<D>,
    point: &Point<'_>,
    progress: &mut Progress,
) -> Result<bool, Fault> {
    let target = args.to.as_deref().unwrap_or(subtree);
    for path in [subtree, target] {
        path::validate(path)
            .map_err(|e| Fault::Usage(format!("{} is not a valid znode path: {e:?}", plain(path))))?;
    }
    let base = Base {
        snapshot: snapshot_file(point.snapshot),
        logs: point.logs.iter().map(|l| log_file(l)).collect(),
        until: Some(point.zxid),
    };
    let mut below = Below { top: subtree.to_owned() };
    let (tree, _) = rebuild(&archive.disk, &base, &mut below, progress)?;
    if tree.get(subtree).is_none() {
        return Err(Fault::Refused(format!(
            "{} did not exist at zxid {}; choose a different restore point",
            plain(subtree),
            point.zxid
        )));
    }
    let connection = args.connection.resolve(args.data.config.as_deref(), &args.property)?;
    let server = connection.connect_string();
    let session = connection.open(&server)?;
    let mut run =
        Run { session: &session, args, batch: Vec::new(), bytes: 0, acls: Vec::new(), done: Done::default() };
    let result = run.everything(&tree, subtree, target, progress).and_then(|counters| {
        run.done.print(args.dry_run);
        Advance { session: &session, steps_left: args.sequence_steps, dry_run: args.dry_run }
            .all(counters, progress)
    });
    let conflicts = run.done.conflicts;
    session.close();
    Ok(result? && conflicts == 0)
}

/// Selects a subtree and its ancestors, so that only that part of the archived tree is rebuilt in memory.
struct Below {
    top: String,
}

impl Wanted for Below {
    fn wants(&self, path: &str) -> bool {
        is_at_or_below(path, &self.top) || is_at_or_below(&self.top, path)
    }

    fn concerns(&self, path: &str) -> bool {
        self.wants(path)
    }

    fn pass(&mut self, _: &SnapshotNode<'_>, _: &[Acl]) -> Result<(), String> {
        Ok(())
    }
}

/// Counts what the restore did, or what it would do in a dry run.
#[derive(Default)]
struct Done {
    created: u64,
    set: u64,
    acls: u64,
    same: u64,
    /// Ephemeral znodes, which are skipped.
    ephemerals: u64,
    /// Znodes that differ from the backup and were left unchanged because `--overwrite` was not given.
    conflicts: u64,
}

impl Done {
    fn print(&self, dry_run: bool) {
        let Done { created, set, acls, same, ephemerals, conflicts } = self;
        let would = if dry_run { "dry run: " } else { "" };
        println!(
            "{would}znodes created: {created}, data updated: {set}, ACLs updated: {acls}, already \
             identical: {same}, ephemeral znodes skipped: {ephemerals}"
        );
        if *conflicts > 0 {
            println!(
                "{conflicts} znodes exist with different data or a different ACL and were left \
                 unchanged; use --overwrite to replace their data and ACLs"
            );
        }
    }
}

/// A znode from the backup, and the path to restore it to.
struct Item<'t> {
    path: String,
    node: NodeView<'t>,
}

/// The data, data version, ACL and ACL version of a znode in the ensemble, or `None` if it does not exist.
type There = Option<(Option<Bytes>, i32, Vec<Acl>, i32)>;

/// The state of a subtree restore in progress.
struct Run<'a> {
    session: &'a Blocking,
    args: &'a RestoreArgs,
    /// Operations for the next multi.
    batch: Vec<Op>,
    /// Estimated size of `batch` in bytes.
    bytes: usize,
    /// ACL changes (path, ACL, expected ACL version) to send after the batch, because a multi cannot contain
    /// `setACL`.
    acls: Vec<(String, Vec<Acl>, i32)>,
    done: Done,
}

impl Run<'_> {
    /// Restores the znodes, and returns those whose sequence counters may have to be advanced.
    fn everything<'t>(
        &mut self,
        tree: &'t Tree,
        from: &str,
        to: &str,
        progress: &mut Progress,
    ) -> Result<Vec<Counter<'t>>, Fault> {
        self.parent(to)?;
        let mut counters = Vec::new();
        let (mut todo, mut items, mut seen) = (vec![from.to_owned()], Vec::new(), 0);
        while let Some(path) = todo.pop() {
            let Some(node) = tree.get(&path) else { continue };
            // `/zookeeper` holds the ensemble's own configuration and quotas, so it is not restored as part
            // of the whole tree.
            if path == "/zookeeper" && from == "/" {
                continue;
            }
            let mut children: Vec<&str> = node.children().collect();
            // Push the children in reverse order so that they are popped in ascending order.
            children.sort_unstable_by(|a, b| b.cmp(a));
            let above = if path == "/" { "" } else { path.as_str() };
            todo.extend(children.iter().map(|c| format!("{above}/{c}")));
            if matches!(node.owner(), Owner::Session(_)) {
                self.done.ephemerals += 1;
                continue;
            }
            let path = moved(&path, from, to);
            counters.extend(Counter::of(&path, node));
            items.push(Item { path, node });
            if items.len() == WALK_AHEAD {
                self.some(&items)?;
                items.clear();
            }
            seen += 1;
            progress.count(seen, "znodes");
        }
        self.some(&items)?;
        self.flush()?;
        Ok(counters)
    }

    /// Fails unless the parent of the target path exists in the ensemble.
    fn parent(&self, to: &str) -> Result<(), Fault> {
        let Some((parent, _)) = path::split(to).filter(|(p, _)| !p.is_empty() && *p != "/") else {
            return Ok(());
        };
        match self.session.wait(self.session.client().exists(parent, false))? {
            Some(_) => Ok(()),
            None => Err(Fault::Refused(format!("the parent znode {} does not exist; create it first", plain(parent)))),
        }
    }

    /// Compares a chunk of znodes with the ensemble and queues the necessary changes.
    fn some(&mut self, items: &[Item<'_>]) -> Result<(), Fault> {
        let paths: Vec<String> = items.iter().map(|i| i.path.clone()).collect();
        for (item, there) in items.iter().zip(self.session.wait(look(self.session.client(), paths))) {
            self.one(item, there?)?;
        }
        Ok(())
    }

    /// Queues the operations that make the znode in the ensemble match `item`, and updates the counts.
    fn one(&mut self, item: &Item<'_>, there: There) -> Result<(), Fault> {
        let (data, acl) = (item.node.data().map(Bytes::copy_from_slice), item.node.acl());
        let Some((had, version, had_acl, aversion)) = there else {
            self.say("create", &item.path);
            self.done.created += 1;
            let op = Op::Create { path: item.path.clone(), data, acl: acl.to_vec(), how: how(&item.node) };
            return self.push(op, item.node.data_len());
        };
        let (data_differs, acl_differs) = (had != data, had_acl[..] != acl[..]);
        if !data_differs && !acl_differs {
            self.done.same += 1;
            return Ok(());
        }
        if !self.args.overwrite {
            self.done.conflicts += 1;
            self.say("differs", &item.path);
            return Ok(());
        }
        if data_differs {
            self.say("set", &item.path);
            self.done.set += 1;
            self.push(Op::Set(item.path.clone(), data, version), item.node.data_len())?;
        }
        if acl_differs {
            self.say("set ACL of", &item.path);
            self.done.acls += 1;
            self.acls.push((item.path.clone(), acl.to_vec(), aversion));
        }
        Ok(())
    }

    /// Prints an action. A dry run prints all of them, whereas a real run prints only the znodes that differ
    /// and are left unchanged.
    fn say(&self, what: &str, path: &str) {
        if self.args.dry_run || what == "differs" {
            println!("{what} {}", path.escape_debug());
        }
    }

    /// Adds an operation with `data` bytes of data to the batch, sending the batch first if it is full.
    fn push(&mut self, op: Op, data: usize) -> Result<(), Fault> {
        let bytes = op.path().len() + data + 100;
        if self.batch.len() == RESTORE_BATCH_OPS || self.bytes + bytes > RESTORE_BATCH_BYTES {
            self.flush()?;
        }
        self.bytes += bytes;
        self.batch.push(op);
        Ok(())
    }

    /// Sends the queued multi and then the queued ACL changes. A dry run discards them.
    fn flush(&mut self) -> Result<(), Fault> {
        let (batch, acls) = (std::mem::take(&mut self.batch), std::mem::take(&mut self.acls));
        self.bytes = 0;
        if self.args.dry_run {
            return Ok(());
        }
        let client = self.session.client();
        if !batch.is_empty() {
            self.session.wait(client.multi(&batch))?;
        }
        for (path, acl, version) in acls {
            self.session.wait(client.set_acl(&path, &acl, version))?;
        }
        Ok(())
    }
}

/// Returns `path` with the subtree root `from` replaced by `to`.
fn moved(path: &str, from: &str, to: &str) -> String {
    let rest = if from == "/" { path } else { path.get(from.len()..).unwrap_or_default() };
    let top = if to == "/" { "" } else { to };
    match format!("{top}{}", rest.trim_end_matches('/')) {
        root if root.is_empty() => "/".to_owned(),
        moved => moved,
    }
}

/// Returns the create mode and TTL that produce a znode of the same kind as `node`.
fn how(node: &NodeView<'_>) -> CreateAs {
    match node.owner() {
        Owner::Container => CreateMode::Container.into(),
        Owner::Ttl(ttl) => CreateAs { mode: CreateMode::PersistentTtl, ttl },
        Owner::Persistent | Owner::Session(_) => CreateMode::Persistent.into(),
    }
}

/// Reads several znodes concurrently, and returns the results in the order of `paths`.
async fn look(client: &Client, paths: Vec<String>) -> Vec<Result<There, ClientError>> {
    let client = Arc::new(client.clone());
    let asked: Vec<_> = paths
        .into_iter()
        .map(|path| {
            let client = client.clone();
            tokio::spawn(async move { one(&client, &path).await })
        })
        .collect();
    let mut answers = Vec::with_capacity(asked.len());
    for answer in asked {
        answers.push(answer.await.unwrap_or(Err(ClientError::Closed)));
    }
    answers
}

async fn one(client: &Client, path: &str) -> Result<There, ClientError> {
    let no_node =
        |e: &ClientError| matches!(e, ClientError::Refused { code: crate::error::Code::NoNode, .. });
    match client.get(path, false).await {
        Ok((data, stat)) => match client.get_acl(path).await {
            Ok((acl, _)) => Ok(Some((data, stat.version, acl, stat.aversion))),
            // The znode was deleted between the two requests.
            Err(e) if no_node(&e) => Ok(None),
            Err(e) => Err(e),
        },
        Err(e) if no_node(&e) => Ok(None),
        Err(e) => Err(e),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_move_with_their_top() {
        for (path, from, to, moved_to) in [
            ("/a", "/a", "/a", "/a"),
            ("/a/b", "/a", "/x/y", "/x/y/b"),
            ("/a/b", "/", "/", "/a/b"),
            ("/", "/", "/", "/"),
            ("/a/b", "/a", "/", "/b"),
            ("/a", "/", "/x", "/x/a"),
        ] {
            assert_eq!(moved(path, from, to), moved_to, "{path} {from} {to}");
        }
    }
}

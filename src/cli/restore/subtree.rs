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
use super::point::RestorePoint;
use super::sequence::{CounterAdvancer, SequenceCounter};
use crate::cli::archive::Archive;
use crate::cli::archive::verify::{log_file, snapshot_file};
use crate::cli::fault::{CommandError, sanitize};
use crate::cli::output::counted;
use crate::cli::point_in_time::{ReplayRange, ZnodeSelector, rebuild};
use crate::cli::progress::Progress;
use crate::client::{Blocking, Client, ClientError, CreateOptions, MultiOperation};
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
pub(crate) fn restore<D: Disk>(
    args: &RestoreArgs,
    subtree: &str,
    archive: &Archive<D>,
    point: &RestorePoint<'_>,
    progress: &mut Progress,
) -> Result<bool, CommandError> {
    let target = args.to.as_deref().unwrap_or(subtree);
    for path in [subtree, target] {
        path::validate(path)
            .map_err(|e| CommandError::Usage(format!("{} is not a valid znode path: {e}", sanitize(path))))?;
    }
    let base = ReplayRange {
        snapshot: snapshot_file(point.snapshot),
        logs: point.logs.iter().map(|l| log_file(l)).collect(),
        until: Some(point.zxid),
    };
    let mut below = SubtreeFilter { top: subtree.to_owned() };
    let (tree, _) = rebuild(&archive.disk, &base, &mut below, progress)?;
    if tree.get(subtree).is_none() {
        return Err(CommandError::Refused(format!(
            "{} did not exist at zxid {}; choose a different restore point",
            sanitize(subtree),
            point.zxid
        )));
    }
    let connection = args.connection.resolve(args.data.config.as_deref(), &args.property)?;
    let server = connection.connect_string();
    let session = connection.open(&server)?;
    let mut run = SubtreeRestore {
        session: &session,
        args,
        batch: Vec::new(),
        bytes: 0,
        acls: Vec::new(),
        counts: RestoreCounts::default(),
    };
    let result = run.restore_nodes(&tree, subtree, target, progress).and_then(|counters| {
        run.counts.print(args.dry_run);
        CounterAdvancer { session: &session, steps_left: args.sequence_steps, dry_run: args.dry_run }
            .advance_all(counters, progress)
    });
    let conflicts = run.counts.conflicts;
    session.close();
    Ok(result? && conflicts == 0)
}

/// Selects a subtree and its ancestors, so that only that part of the archived tree is rebuilt in memory.
struct SubtreeFilter {
    top: String,
}

impl ZnodeSelector for SubtreeFilter {
    fn wants(&self, path: &str) -> bool {
        is_at_or_below(path, &self.top) || is_at_or_below(&self.top, path)
    }

    fn is_affected_by(&self, path: &str) -> bool {
        self.wants(path)
    }

    fn visit_unselected(&mut self, _: &SnapshotNode<'_>, _: &[Acl]) -> Result<(), String> {
        Ok(())
    }
}

/// Counts what the restore did, or what it would do in a dry run.
#[derive(Default)]
struct RestoreCounts {
    created: u64,
    data_updated: u64,
    acls_updated: u64,
    identical: u64,
    /// Ephemeral znodes, which are skipped.
    ephemerals: u64,
    /// Znodes that differ from the backup and were left unchanged because `--overwrite` was not given.
    conflicts: u64,
}

impl RestoreCounts {
    fn print(&self, dry_run: bool) {
        let RestoreCounts {
            created,
            data_updated: set,
            acls_updated: acls,
            identical: same,
            ephemerals,
            conflicts,
        } = self;
        let would = if dry_run { "dry run: " } else { "" };
        println!(
            "{would}znodes created: {created}, data updated: {set}, ACLs updated: {acls}, already \
             identical: {same}, ephemeral znodes skipped: {ephemerals}"
        );
        if *conflicts > 0 {
            println!(
                "left {} with different data or a different ACL unchanged; use --overwrite to replace the \
                 data and ACLs",
                counted(conflicts, "existing znode")
            );
        }
    }
}

/// A znode from the backup, and the path to restore it to.
struct RestoreItem<'t> {
    path: String,
    node: NodeView<'t>,
}

/// The data, data version, ACL and ACL version of a znode in the ensemble, or `None` if it does not exist.
type ExistingNode = Option<(Option<Bytes>, i32, Vec<Acl>, i32)>;

/// The state of a subtree restore in progress.
struct SubtreeRestore<'a> {
    session: &'a Blocking,
    args: &'a RestoreArgs,
    /// Operations for the next multi.
    batch: Vec<MultiOperation>,
    /// Estimated size of `batch` in bytes.
    bytes: usize,
    /// ACL changes (path, ACL, expected ACL version) to send after the batch, because a multi cannot contain
    /// `setACL`.
    acls: Vec<(String, Vec<Acl>, i32)>,
    counts: RestoreCounts,
}

impl SubtreeRestore<'_> {
    /// Restores the znodes, and returns those whose sequence counters may have to be advanced.
    fn restore_nodes<'t>(
        &mut self,
        tree: &'t Tree,
        from: &str,
        to: &str,
        progress: &mut Progress,
    ) -> Result<Vec<SequenceCounter<'t>>, CommandError> {
        self.check_parent_exists(to)?;
        let mut counters = Vec::new();
        let mut todo = vec![from.to_owned()];
        let mut items = Vec::new();
        let mut seen = 0;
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
                self.counts.ephemerals += 1;
                continue;
            }
            let path = rebase_path(&path, from, to);
            counters.extend(SequenceCounter::of(&path, node));
            items.push(RestoreItem { path, node });
            if items.len() == WALK_AHEAD {
                self.restore_chunk(&items)?;
                items.clear();
            }
            seen += 1;
            progress.count(seen, "znodes");
        }
        self.restore_chunk(&items)?;
        self.flush()?;
        Ok(counters)
    }

    /// Fails unless the parent of the target path exists in the ensemble.
    fn check_parent_exists(&self, to: &str) -> Result<(), CommandError> {
        let Some((parent, _)) = path::split(to).filter(|(p, _)| !p.is_empty() && *p != "/") else {
            return Ok(());
        };
        match self.session.wait(self.session.client().exists(parent, false))? {
            Some(_) => Ok(()),
            None => Err(CommandError::Refused(format!(
                "the parent znode {} does not exist; create it first",
                sanitize(parent)
            ))),
        }
    }

    /// Compares a chunk of znodes with the ensemble and queues the necessary changes.
    fn restore_chunk(&mut self, items: &[RestoreItem<'_>]) -> Result<(), CommandError> {
        let paths: Vec<String> = items.iter().map(|i| i.path.clone()).collect();
        for (item, there) in items.iter().zip(self.session.wait(fetch_nodes(self.session.client(), paths))) {
            self.restore_node(item, there?)?;
        }
        Ok(())
    }

    /// Queues the operations that make the znode in the ensemble match `item`, and updates the counts.
    fn restore_node(&mut self, item: &RestoreItem<'_>, there: ExistingNode) -> Result<(), CommandError> {
        let data = item.node.data().map(Bytes::copy_from_slice);
        let acl = item.node.acl();
        let Some((had, version, had_acl, aversion)) = there else {
            self.print_action("create", &item.path);
            self.counts.created += 1;
            let op = MultiOperation::Create {
                path: item.path.clone(),
                data,
                acl: acl.to_vec(),
                options: create_mode_of(&item.node),
            };
            return self.push(op, item.node.data_len());
        };
        let data_differs = had != data;
        let acl_differs = had_acl[..] != acl[..];
        if !data_differs && !acl_differs {
            self.counts.identical += 1;
            return Ok(());
        }
        if !self.args.overwrite {
            self.counts.conflicts += 1;
            self.print_action("differs", &item.path);
            return Ok(());
        }
        if data_differs {
            self.print_action("set", &item.path);
            self.counts.data_updated += 1;
            self.push(MultiOperation::Set(item.path.clone(), data, version), item.node.data_len())?;
        }
        if acl_differs {
            self.print_action("set ACL of", &item.path);
            self.counts.acls_updated += 1;
            self.acls.push((item.path.clone(), acl.to_vec(), aversion));
        }
        Ok(())
    }

    /// Prints an action. A dry run prints all of them, whereas a real run prints only the znodes that differ
    /// and are left unchanged.
    fn print_action(&self, what: &str, path: &str) {
        if self.args.dry_run || what == "differs" {
            println!("{what} {}", path.escape_debug());
        }
    }

    /// Adds an operation with `data` bytes of data to the batch, sending the batch first if it is full.
    fn push(&mut self, op: MultiOperation, data: usize) -> Result<(), CommandError> {
        let bytes = op.path().len() + data + 100;
        if self.batch.len() == RESTORE_BATCH_OPS || self.bytes + bytes > RESTORE_BATCH_BYTES {
            self.flush()?;
        }
        self.bytes += bytes;
        self.batch.push(op);
        Ok(())
    }

    /// Sends the queued multi and then the queued ACL changes. A dry run discards them.
    fn flush(&mut self) -> Result<(), CommandError> {
        let batch = std::mem::take(&mut self.batch);
        let acls = std::mem::take(&mut self.acls);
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
fn rebase_path(path: &str, from: &str, to: &str) -> String {
    let rest = if from == "/" { path } else { path.get(from.len()..).unwrap_or_default() };
    let top = if to == "/" { "" } else { to };
    match format!("{top}{}", rest.trim_end_matches('/')) {
        root if root.is_empty() => "/".to_owned(),
        moved => moved,
    }
}

/// Returns the create mode and TTL that produce a znode of the same kind as `node`.
fn create_mode_of(node: &NodeView<'_>) -> CreateOptions {
    match node.owner() {
        Owner::Container => CreateMode::Container.into(),
        Owner::Ttl(ttl) => CreateOptions { mode: CreateMode::PersistentTtl, ttl },
        Owner::Persistent | Owner::Session(_) => CreateMode::Persistent.into(),
    }
}

/// Reads several znodes concurrently, and returns the results in the order of `paths`.
async fn fetch_nodes(client: &Client, paths: Vec<String>) -> Vec<Result<ExistingNode, ClientError>> {
    let client = Arc::new(client.clone());
    let asked: Vec<_> = paths
        .into_iter()
        .map(|path| {
            let client = client.clone();
            tokio::spawn(async move { fetch_node(&client, &path).await })
        })
        .collect();
    let mut answers = Vec::with_capacity(asked.len());
    for answer in asked {
        answers.push(answer.await.unwrap_or(Err(ClientError::Closed)));
    }
    answers
}

async fn fetch_node(client: &Client, path: &str) -> Result<ExistingNode, ClientError> {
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
    fn paths_are_rebased_onto_the_new_root() {
        for (path, from, to, moved_to) in [
            ("/a", "/a", "/a", "/a"),
            ("/a/b", "/a", "/x/y", "/x/y/b"),
            ("/a/b", "/", "/", "/a/b"),
            ("/", "/", "/", "/"),
            ("/a/b", "/a", "/", "/b"),
            ("/a", "/", "/x", "/x/a"),
        ] {
            assert_eq!(rebase_path(path, from, to), moved_to, "{path} {from} {to}");
        }
    }
}

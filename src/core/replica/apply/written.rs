//! Computes the cost of applying a transaction, and reports the written znodes for the metrics.

use crate::limits::BYTES_PER_UNIT;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::tree::TtlCounts;
use crate::txn::{SubTxn, Txn};
use crate::types::path;

/// Returns the units of work for applying a transaction. `deleted` is the number of znodes by which the
/// transaction has shrunk the tree.
pub(super) fn apply_cost(txn: &Txn, deleted: usize) -> u64 {
    let data = |txn: &Txn| written_znode(txn).map_or(0, |(_, bytes)| bytes / BYTES_PER_UNIT);
    let (parts, data) = match txn {
        Txn::Multi(parts) => (parts.len(), parts.iter().map(|part| data(&part.txn)).sum()),
        one => (0, data(one)),
    };
    (1 + parts.max(deleted) + data) as u64
}

/// Reports the znodes that a transaction has written.
pub(super) fn report_written(shared: &Shared, txn: &Txn) {
    let report = |path: &str, bytes: usize, times: usize| {
        shared.note(&Event::Written { path, bytes, times });
    };
    match txn {
        Txn::CloseSession { paths } => paths_deleted(shared, paths.as_deref().unwrap_or_default()),
        Txn::Multi(parts) if !parts.iter().any(|part| matches!(part.txn, Txn::Error { .. })) => {
            parts_written(shared, parts);
        }
        one => {
            if let Some((path, bytes)) = written_znode(one) {
                report(path, bytes, 1);
            }
        }
    }
}

pub(super) fn report_ttl_nodes(shared: &Shared, before: TtlCounts, after: TtlCounts) {
    if after != before {
        shared.note(&Event::TtlNodes {
            created: after.created - before.created,
            deleted: after.deleted - before.deleted,
        });
    }
}

/// Reports ephemerals that were deleted with their session.
pub(super) fn paths_deleted(shared: &Shared, paths: &[String]) {
    report_groups(shared, paths.iter().map(|path| (path.as_str(), 0)));
}

/// Reports the znodes that parts of a multi have written.
pub(super) fn parts_written(shared: &Shared, parts: &[SubTxn]) {
    report_groups(shared, parts.iter().filter_map(|part| written_znode(&part.txn)));
}

fn report_groups<'p>(shared: &Shared, writes: impl Iterator<Item = (&'p str, usize)>) {
    for (path, bytes, times) in groups(writes) {
        shared.note(&Event::Written { path, bytes, times });
    }
}

/// Groups consecutive writes that have the same top-level ancestor, path length and data length. Returns the
/// first path, the data length and the size of each group.
fn groups<'p>(
    writes: impl Iterator<Item = (&'p str, usize)>,
) -> impl Iterator<Item = (&'p str, usize, usize)> {
    let mut writes = writes.peekable();
    std::iter::from_fn(move || {
        let (first, bytes) = writes.next()?;
        // The ancestor with the slashes on both sides, or the whole path of a top-level znode.
        let prefix = path::top(first).and_then(|top| first.get(..top.len() + 2)).unwrap_or(first);
        let is_alike = |(path, len): &(&str, usize)| {
            *len == bytes && path.len() == first.len() && path.starts_with(prefix)
        };
        let mut times = 1;
        while writes.next_if(is_alike).is_some() {
            times += 1;
        }
        Some((first, bytes, times))
    })
}

/// Returns the path and data length of the znode that a single operation has created, changed or deleted.
fn written_znode(txn: &Txn) -> Option<(&str, usize)> {
    let (path, data) = match txn {
        Txn::Create(c) | Txn::CreateTtl(c, _) | Txn::CreateContainer(c) => (&c.path, c.data.as_ref()),
        Txn::SetData { path, data, .. } => (path, data.as_ref()),
        Txn::Delete { path } => (path, None),
        Txn::CloseSession { .. }
        | Txn::Multi(_)
        | Txn::CreateSession { .. }
        | Txn::SetAcl { .. }
        | Txn::Check { .. }
        | Txn::Error { .. } => return None,
    };
    Some((path.as_str(), data.map_or(0, |data| data.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writes_of_the_same_namespace_and_size_are_grouped() {
        let alike = [("/a/xx", 1), ("/a/yy", 1)];
        assert_eq!(groups(alike.into_iter()).collect::<Vec<_>>(), [("/a/xx", 1, 2)]);
        let distinct =
            [("/a/xx", 1), ("/ab/x", 1), ("/ab/x", 2), ("/ab/xx", 2), ("/a", 2), ("/b", 2), ("/", 2)];
        assert_eq!(groups(distinct.into_iter()).count(), distinct.len());
    }
}

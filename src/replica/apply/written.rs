//! Computes the cost of applying a transaction, and reports the written znodes for the metrics.

use crate::limits::BYTES_PER_UNIT;
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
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

/// Reports ephemerals that were deleted with their session.
pub(super) fn paths_deleted(shared: &Shared, paths: &[String]) {
    paths.iter().for_each(|path| shared.note(&Event::Written { path, bytes: 0, times: 1 }));
}

/// Reports the znodes that parts of a multi have written. Consecutive parts are reported as one event if they
/// have the same top-level ancestor, path length and data length.
pub(super) fn parts_written(shared: &Shared, parts: &[SubTxn]) {
    let report =
        |(path, bytes, times): (&str, usize, usize)| shared.note(&Event::Written { path, bytes, times });
    let mut alike: Option<(&str, usize, usize)> = None;
    for (path, bytes) in parts.iter().filter_map(|part| written_znode(&part.txn)) {
        match &mut alike {
            Some((first, len, times))
                if *len == bytes && first.len() == path.len() && path::top(first) == path::top(path) =>
            {
                *times += 1;
            }
            _ => alike.replace((path, bytes, 1)).into_iter().for_each(report),
        }
    }
    alike.into_iter().for_each(report);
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

//! Reuses the allocations of finished transactions, so that a steady stream of writes rarely allocates.
//!
//! Both the number and the capacity of the pooled lists and strings are limited.

use crate::limits::PARTS_KEPT;
use crate::txn::{CreateTxn, SubTxn, Txn};

/// Maximum number of path buffers from finished transactions that are pooled for reuse. Further ones are
/// freed. The value matches the number of requests in flight under full pipelined load.
const PATHS_KEPT: usize = 4096;

/// Maximum capacity of a pooled path buffer, in bytes. Larger buffers are freed. This limits the pool to 1
/// MiB.
const PATH_KEPT: usize = 256;

/// A pool of lists for the parts of a multi, and of strings for paths.
#[derive(Default)]
pub(crate) struct TxnPool {
    lists: Vec<Vec<SubTxn>>,
    paths: Vec<String>,
}

impl TxnPool {
    /// Returns an empty list for the parts of a multi.
    pub(crate) fn list(&mut self) -> Vec<SubTxn> {
        self.lists.pop().unwrap_or_default()
    }

    /// Returns a copy of `path`, reusing a pooled string if there is one.
    #[inline(always)]
    pub(crate) fn path(&mut self, path: &str) -> String {
        let Some(mut old) = self.paths.pop() else { return path.to_owned() };
        old.clear();
        old.push_str(path);
        old
    }

    /// Returns the allocations of a finished transaction to the pool.
    pub(crate) fn recycle(&mut self, txn: Txn) {
        match txn {
            Txn::Multi(mut parts) => {
                for part in parts.drain(..) {
                    self.recycle_path(part.txn);
                }
                if parts.capacity() <= PARTS_KEPT && self.lists.len() < PARTS_KEPT {
                    self.lists.push(parts);
                }
            }
            other => self.recycle_path(other),
        }
    }

    #[inline(always)]
    fn recycle_path(&mut self, txn: Txn) {
        if let Txn::SetData { path, .. }
        | Txn::Create(CreateTxn { path, .. })
        | Txn::Delete { path }
        | Txn::Check { path, .. } = txn
            && self.paths.len() < PATHS_KEPT
            && path.capacity() <= PATH_KEPT
        {
            self.paths.push(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::kind;

    fn set(path: &str) -> SubTxn {
        let txn = Txn::SetData { path: path.to_owned(), data: None, version: 1 };
        SubTxn { kind: kind::SET_DATA, txn }
    }

    #[test]
    fn recycled_allocations_are_reused_without_their_old_contents() {
        let mut txn_pool = TxnPool::default();
        let long = set("/a/long/path");
        let Txn::SetData { path, .. } = &long.txn else { unreachable!("a set") };
        let pointer = path.as_ptr();
        let mut list = Vec::with_capacity(8);
        list.push(long);
        txn_pool.recycle(Txn::Multi(list));
        assert!(txn_pool.list().is_empty());
        let path = txn_pool.path("/b");
        assert_eq!((path.as_str(), path.as_ptr()), ("/b", pointer));
        assert_eq!(txn_pool.path("/c"), "/c");
    }

    #[test]
    fn the_pool_is_bounded() {
        let mut txn_pool = TxnPool::default();
        txn_pool.recycle(Txn::Multi((0..PATHS_KEPT + 9).map(|i| set(&format!("/{i}"))).collect()));
        assert_eq!((txn_pool.paths.len(), txn_pool.lists.len()), (PATHS_KEPT, 0));
        txn_pool.paths.clear();
        txn_pool.recycle(Txn::Delete { path: "x".repeat(PATH_KEPT + 1) });
        assert!(txn_pool.paths.is_empty());
        for _ in 0..PARTS_KEPT + 9 {
            txn_pool.recycle(Txn::Multi(Vec::with_capacity(2)));
        }
        assert_eq!(txn_pool.lists.len(), PARTS_KEPT);
    }
}

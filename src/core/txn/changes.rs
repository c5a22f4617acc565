//! Lists what a transaction does to znodes, for the commands that read a log without applying it.

use super::{Txn, kind};

/// What happens to one znode.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    Create,
    CreateEphemeral,
    Delete,
    /// The znode is an ephemeral of the session that is closed.
    DeleteWithSession,
    SetData,
    SetAcl,
}

impl Txn {
    /// Returns whether this records a failed request. A multi with a failed operation has no effect at all.
    pub fn has_failed(&self) -> bool {
        match self {
            Txn::Multi(parts) => parts.iter().any(|part| part.kind == kind::ERROR),
            other => matches!(other, Txn::Error { .. }),
        }
    }

    /// Returns the changes with their paths, in order. Those of a close are only the ones that it lists.
    pub fn changes(&self) -> impl Iterator<Item = (Change, &str)> {
        let parts = match self {
            Txn::Multi(parts) if !self.has_failed() => &parts[..],
            _ => &[],
        };
        let ephemerals = match self {
            Txn::CloseSession { paths: Some(paths) } => &paths[..],
            _ => &[],
        };
        let operations = std::iter::once(self).chain(parts.iter().map(|part| &part.txn));
        let deleted = ephemerals.iter().map(|path| (Change::DeleteWithSession, path.as_str()));
        operations.filter_map(Txn::single_change).chain(deleted)
    }

    fn single_change(&self) -> Option<(Change, &str)> {
        match self {
            Txn::Create(new) if new.ephemeral => Some((Change::CreateEphemeral, &new.path)),
            Txn::Create(new) | Txn::CreateTtl(new, _) | Txn::CreateContainer(new) => {
                Some((Change::Create, &new.path))
            }
            Txn::Delete { path } => Some((Change::Delete, path)),
            Txn::SetData { path, .. } => Some((Change::SetData, path)),
            Txn::SetAcl { path, .. } => Some((Change::SetAcl, path)),
            Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Check { .. }
            | Txn::Error { .. }
            | Txn::Multi(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::SubTxn;

    #[test]
    fn a_multi_has_the_changes_of_its_parts_unless_one_has_failed() {
        let mut parts = vec![
            SubTxn { kind: kind::CHECK, txn: Txn::Check { path: "/a".into(), version: 1 } },
            SubTxn { kind: kind::DELETE, txn: Txn::Delete { path: "/b".into() } },
        ];
        assert_eq!(Vec::from_iter(Txn::Multi(parts.clone()).changes()), [(Change::Delete, "/b")]);
        parts.push(SubTxn { kind: kind::ERROR, txn: Txn::Error { err: -101 } });
        let failed = Txn::Multi(parts);
        assert!(failed.has_failed() && failed.changes().next().is_none());
    }

    #[test]
    fn a_close_deletes_the_ephemerals_that_it_lists() {
        let close = Txn::CloseSession { paths: Some(vec!["/e".into()]) };
        assert_eq!(Vec::from_iter(close.changes()), [(Change::DeleteWithSession, "/e")]);
        assert_eq!(Txn::CloseSession { paths: None }.changes().count(), 0);
    }
}

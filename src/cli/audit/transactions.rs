//! Finds the transactions that changed one znode in a server's transaction log.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use crate::cli::archive::walk::walk;
use crate::cli::error::CommandError;
use crate::os::disk::RealDisk;
use crate::storage::StorageError;
use crate::storage::names::{self, Dirs};
use crate::txn::{self, Txn, TxnHeader, kind};
use crate::types::decision::{Operation, ParsedAuditRecord, ZnodeAuditRecords};
use crate::types::java::rfc3339;
use crate::types::{SessionId, Zxid};

/// Returns up to `most` of the newest changes to `znode` in the logs of `dirs`, newest first. The server may
/// be running.
pub(crate) fn of_znode(dirs: &Dirs, znode: &str, most: usize) -> Result<ZnodeAuditRecords, CommandError> {
    let disk = RealDisk::new();
    let logs = names::logs(&disk, &dirs.log())?;
    // A member that received a snapshot from the leader has a gap in its logs before that snapshot. Using the
    // newest snapshot as the base allows for such gaps.
    let base = names::snapshots(&disk, &dirs.snap())?.iter().map(|snapshot| snapshot.zxid).max();
    let mut changes = VecDeque::new();
    let mut cut = false;
    walk(&disk, &logs, base.unwrap_or(Zxid::ZERO), &mut |step| {
        let entry = &step.entry;
        let record = txn::decode(entry.bytes).map_err(|e| {
            StorageError::damage(&logs[step.segment].path, entry.offset, Some(entry.zxid), e.to_string())
        })?;
        for operation in operations(&record.txn, znode) {
            changes.push_front(describe(&record.header, operation));
        }
        cut |= changes.len() > most;
        changes.truncate(most);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(ZnodeAuditRecords { newest: changes.into(), truncated: cut })
}

/// Returns the operations that a transaction performs on `znode`, in order.
fn operations(txn: &Txn, znode: &str) -> Vec<Operation> {
    match txn {
        Txn::Create(new) | Txn::CreateTtl(new, _) | Txn::CreateContainer(new) if new.path == znode => {
            vec![Operation::Create]
        }
        Txn::Delete { path } if path == znode => vec![Operation::Delete],
        Txn::SetData { path, .. } if path == znode => vec![Operation::SetData],
        Txn::SetAcl { path, .. } if path == znode => vec![Operation::SetAcl],
        Txn::CloseSession { paths } if paths.iter().flatten().any(|path| path == znode) => {
            vec![Operation::EphemeralDelete]
        }
        // A multi with a failed operation has no effect at all.
        Txn::Multi(parts) if parts.iter().all(|part| part.kind != kind::ERROR) => {
            parts.iter().flat_map(|part| operations(&part.txn, znode)).collect()
        }
        Txn::Create(_)
        | Txn::CreateTtl(..)
        | Txn::CreateContainer(_)
        | Txn::Delete { .. }
        | Txn::SetData { .. }
        | Txn::SetAcl { .. }
        | Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Multi(_)
        | Txn::Check { .. }
        | Txn::Error { .. } => Vec::new(),
    }
}

fn describe(header: &TxnHeader, operation: Operation) -> ParsedAuditRecord {
    let who = match header.client_id {
        0 => "the server".to_owned(),
        id => format!("session {}", SessionId(id)),
    };
    ParsedAuditRecord {
        time: rfc3339(header.time),
        who,
        address: "-".to_owned(),
        operation: operation.record_name().to_owned(),
        result: "logged".to_owned(),
        zxid: Some(header.zxid.to_string()),
    }
}

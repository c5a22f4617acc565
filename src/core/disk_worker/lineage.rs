//! Writes the lineage and the record of a conflict on behalf of the disk thread.
//!
//! Neither file may hold up the log. If there is no room for one, the write is retried about once a second.

use crate::disk::Disk;
use crate::lineage::{Conflict, Fingerprint, Lineage};
use crate::storage::{Result, Storage};
use crate::txn::kind;
use crate::types::{Zxid, mutant};
use crate::zab::Proposal;

#[derive(Debug, Default)]
pub(super) struct LineageWriter {
    /// On a standalone server that has not appended anything yet, the lineage of its files.
    before_standalone: Option<Lineage>,
    /// Whether a snapshot has been installed since the lineage was last written.
    has_installed: bool,
    unwritten_lineage: Option<Lineage>,
    /// The last transaction that set an ACL, which recovery cannot derive from a snapshot.
    unwritten_change: Option<Zxid>,
    /// The inner `None` removes the record.
    unwritten_conflict: Option<Option<Box<Conflict>>>,
}

impl LineageWriter {
    pub(super) fn standalone(lineage: Lineage) -> LineageWriter {
        LineageWriter { before_standalone: Some(lineage), ..LineageWriter::default() }
    }

    pub(super) fn set_lineage(&mut self, lineage: Lineage) {
        self.unwritten_lineage = Some(lineage);
    }

    pub(super) fn set_conflict(&mut self, conflict: Option<Box<Conflict>>) {
        self.unwritten_conflict = Some(conflict);
    }

    /// Begins a span if a standalone server is about to continue an ensemble's epoch with `first`. Returns
    /// whether it did so.
    pub(super) fn before_append(&mut self, first: &Proposal) -> bool {
        let Some(mut lineage) = self.before_standalone.take() else { return false };
        if first.zxid.epoch() == 0 || mutant::on("standalone-unmarked") {
            return false;
        }
        lineage.begin_standalone(first.zxid, Fingerprint::of_encoded(&first.bytes));
        self.set_lineage(lineage);
        true
    }

    pub(super) fn record_appends(&mut self, group: &[Proposal]) {
        if let Some(last) = group.iter().rfind(|txn| kind::of_encoded(&txn.bytes) == Some(kind::SET_ACL)) {
            self.unwritten_change = Some(last.zxid);
        }
    }

    pub(super) fn snapshot_installed(&mut self, zxid: Zxid, is_standalone: bool) {
        self.before_standalone = is_standalone.then(|| Lineage::ending_at(zxid));
        self.has_installed = true;
        self.unwritten_change = None;
        self.unwritten_lineage = None;
    }

    pub(super) fn flush<D: Disk>(&mut self, storage: &Storage<D>) -> Result<()> {
        if let Some(zxid) = self.unwritten_change {
            // A lineage that cannot be read, for example for lack of descriptors, must not be replaced by a blank one.
            let stored = || {
                Some(storage.side_files().lineage())
                    .filter(|stored| stored.last() > Zxid::ZERO || zxid.epoch() == 0)
            };
            self.unwritten_lineage = self.unwritten_lineage.take().or_else(stored);
            if let Some(lineage) = &mut self.unwritten_lineage {
                lineage.record_change(zxid);
                self.unwritten_change = None;
            }
        }
        if let Some(lineage) = &self.unwritten_lineage {
            // In these two cases, recovery could not derive the spans from the log.
            storage.write_lineage(lineage, self.has_installed || lineage.has_standalone_tail())?;
            self.has_installed = false;
            self.unwritten_lineage = None;
        }
        if let Some(conflict) = &self.unwritten_conflict {
            match conflict {
                Some(conflict) => storage.side_files().record_conflict(conflict)?,
                None => storage.write_conflict(None)?,
            }
            self.unwritten_conflict = None;
        }
        Ok(())
    }
}

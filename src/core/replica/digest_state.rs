//! Decides what to do when the tree does not match a transaction's digest.
//!
//! A member of an ensemble stops serving at that transaction, saves the evidence, and fetches a snapshot from
//! its leader. A standalone server has no other copy of its data, so it only reports the mismatch, as
//! ZooKeeper does.
//!
//! Only a digest that Oxkeeper has computed shows that a tree is wrong. ZooKeeper records other digests for the
//! same tree: it hashes paths in the JVM's default character set, and its leader miscalculates while a write to
//! the root is pending. It never acts on a mismatch itself, so its digests may be wrong in further ways. A
//! mismatch with one of them is reported, and the member keeps serving. The lineage records which transactions
//! Oxkeeper has created.
//!
//! Such a mismatch does leave the tree *in doubt*. A leader's digests replace every tree that differs from its own,
//! so a member that is elected while in doubt first offers the leadership to a follower, unless all are in doubt.
//!
//! A mismatch with one of Oxkeeper's digests has no effect in two cases:
//!
//! * A snapshot that the leader streams while it applies writes is fuzzy: it may already contain some later
//!   transactions. Digests are not compared until the leader has declared the learner up to date.
//! * If the tree from the new snapshot mismatches before it has matched even one digest, fetching another
//!   snapshot would not help. The member then reports the mismatch and keeps serving, as ZooKeeper does.

use super::observe::Event;
use super::role::RoleState;
use super::shared::Shared;
use super::store::Store;
use crate::lineage::Authorship;
use crate::txn::{DIGEST_VERSION, Record};
use crate::types::{Zxid, mutant};
use std::fmt;

/// The evidence that this member's tree has diverged from the ensemble's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Divergence {
    /// The transaction after which the digests differed.
    pub zxid: Zxid,
    /// The digest that the leader recorded in the transaction.
    pub recorded: i64,
    /// The digest of the local tree.
    pub computed: i64,
    /// The last transaction after which the digests matched, if any.
    pub last_match: Option<Zxid>,
    /// The encoded transaction as it appears in the log: header, body and digest.
    pub transaction: Vec<u8>,
}

impl Divergence {
    /// Returns the name of the report file, which is saved in `dataLogDir/oxkeeper`.
    pub(crate) fn file_name(&self) -> String {
        format!("divergence.{:x}", self.zxid.0)
    }

    /// Returns the contents of the report file: a description, followed by the transaction's bytes in
    /// hexadecimal.
    pub(crate) fn report(&self) -> String {
        format!("{self}\ntransaction {}\n", hex::encode(&self.transaction))
    }
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Divergence { zxid, recorded, computed, .. } = self;
        write!(
            f,
            "after {zxid} this member's digest is 0x{computed:x}, but the ensemble's is 0x{recorded:x}; "
        )?;
        match self.last_match {
            Some(agreed) => write!(f, "they last matched after {agreed}"),
            None => f.write_str("they have not matched since this member loaded its state"),
        }
    }
}

/// What the last digest that was compared says about the tree.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TreeCheck {
    /// No digest has been compared, the doubt has been dealt with, or the mismatch is a [`Divergence`].
    Undecided,
    /// The digest matched.
    Confirmed,
    /// The digest did not match, and ZooKeeper may have computed it.
    InDoubt,
}

/// Tracks whether this member's tree is known to match the ensemble's.
#[derive(Debug)]
pub(super) struct DigestState {
    /// Whether the tree came from a snapshot that may be fuzzy, and the leader has not yet declared this
    /// member up to date.
    fuzzy: bool,
    /// The last transaction that the fuzzy snapshot may already contain.
    fuzzy_upto: Zxid,
    /// The last transaction after which the digests matched.
    last_match: Option<Zxid>,
    authorship: Authorship,
    /// The epoch of the last mismatch with one of ZooKeeper's digests. Such mismatches can go on for as long as
    /// its leader does, so only the first in each epoch is logged.
    foreign_mismatch_epoch: Option<u32>,
    check: TreeCheck,
    /// Whether an earlier tree of this process has diverged.
    diverged_before: bool,
    /// Whether the tree is a leader's snapshot that was fetched after a divergence.
    resynced: bool,
    /// Set when the tree has diverged.
    evidence: Option<Box<Divergence>>,
}

impl Default for DigestState {
    /// Returns the state of a standalone server, which creates all transactions that it applies.
    fn default() -> DigestState {
        DigestState {
            fuzzy: false,
            fuzzy_upto: Zxid::ZERO,
            last_match: None,
            authorship: Authorship::OxkeeperSince(Zxid::ZERO),
            foreign_mismatch_epoch: None,
            check: TreeCheck::Undecided,
            diverged_before: false,
            resynced: false,
            evidence: None,
        }
    }
}

impl DigestState {
    /// Checks the tree after `record` was applied. Returns false if the replica must stop applying and serving.
    pub(crate) fn verify(
        &mut self,
        shared: &Shared,
        role: &RoleState,
        store: &Store,
        record: &Record,
    ) -> bool {
        // A digest of another version cannot be compared with the tree's.
        let Some(recorded) = record.digest.filter(|d| d.version == DIGEST_VERSION) else { return true };
        if !shared.config.tree.digest {
            return true;
        }
        let zxid = record.header.zxid;
        // A fuzzy snapshot may already contain later transactions, so a mismatch would mean nothing yet.
        if self.fuzzy || zxid <= self.fuzzy_upto {
            return true;
        }
        if self.has_diverged() {
            return false;
        }
        let found = store.tree.digest();
        if found == recorded.digest {
            self.check = TreeCheck::Confirmed;
            self.last_match = Some(zxid);
            return true;
        }
        if !self.authorship.is_oxkeepers(zxid) {
            self.check = TreeCheck::InDoubt;
            if self.foreign_mismatch_epoch.replace(zxid.epoch()) != Some(zxid.epoch()) {
                shared.note(&Event::DigestMispredicted { zxid });
            }
            return true;
        }
        self.check = TreeCheck::Undecided;
        shared.note(&Event::DigestMismatch { zxid, expected: recorded.digest, found });
        let only_reports = role.is_standalone() || mutant::on("difference-served");
        only_reports || !self.record_divergence(record, recorded.digest, found)
    }

    pub(crate) fn set_authorship(&mut self, authorship: Authorship) {
        self.authorship = authorship;
    }

    pub(crate) fn check(&self) -> TreeCheck {
        self.check
    }

    pub(crate) fn set_check(&mut self, check: TreeCheck) {
        self.check = check;
    }

    pub(crate) fn divergence(&self) -> Option<&Divergence> {
        self.evidence.as_deref()
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.evidence.is_some()
    }

    /// Resets the state after the tree was replaced by one that may be fuzzy.
    pub(crate) fn mark_replaced(&mut self) {
        let diverged_before = self.diverged_before || self.evidence.is_some();
        let authorship = self.authorship;
        // A tree that is rebuilt from the same files deserves the same doubt.
        let check = if self.check == TreeCheck::InDoubt { TreeCheck::InDoubt } else { TreeCheck::Undecided };
        *self = DigestState { fuzzy: true, diverged_before, authorship, check, ..DigestState::default() };
    }

    /// Records that the new tree came from the leader, and not from the local files.
    pub(crate) fn mark_received(&mut self) {
        self.resynced = self.diverged_before;
        self.check = TreeCheck::Undecided;
    }

    /// Records that the tree is no longer fuzzy once `committed` has been applied. That transaction may still
    /// be in the pipeline.
    pub(crate) fn mark_exact(&mut self, committed: Zxid) {
        if std::mem::take(&mut self.fuzzy) {
            self.fuzzy_upto = committed;
        }
    }

    /// Records a mismatch after this transaction. Returns false if the member should keep serving in spite of
    /// it.
    pub(crate) fn record_divergence(&mut self, record: &Record, recorded: i64, computed: i64) -> bool {
        // The last snapshot never matched a digest, so fetching another one would only repeat the cycle.
        if self.resynced && self.last_match.is_none() {
            return false;
        }
        let zxid = record.header.zxid;
        let agreed = self.last_match;
        let transaction = record.to_bytes();
        self.evidence =
            Some(Box::new(Divergence { zxid, recorded, computed, last_match: agreed, transaction }));
        true
    }
}

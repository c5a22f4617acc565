//! What happens when the tree differs from a transaction's digest.
//!
//! A member stops serving at that transaction, keeps the evidence, and fetches a snapshot from its leader. A standalone
//! server only reports the difference, as ZooKeeper does, because no other copy of its data exists.
//!
//! # Invariants
//!
//! * A snapshot that was streamed under traffic is fuzzy until the leader says that the learner is up to date. Digests
//!   are not compared before that.
//! * If a member differs again before its new state has ever matched a digest, another snapshot would not help. It
//!   reports the difference and serves, as ZooKeeper does.

use super::digest_check::{DigestCheck, Verdict};
use super::observe::Event;
use super::role::RoleState;
use super::shared::Shared;
use super::store::Store;
use crate::txn::{DIGEST_VERSION, Record};
use crate::types::{Zxid, mutant};
use std::fmt::{self, Write as _};

/// The evidence of a difference.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Divergence {
    /// After this transaction.
    pub zxid: Zxid,
    /// The tree's digest that the leader computed.
    pub recorded: i64,
    /// The tree's digest here.
    pub computed: i64,
    /// The last transaction after which both were equal, if there was one.
    pub agreed: Option<Zxid>,
    /// The transaction: header, body and digest, as in the log.
    pub transaction: Vec<u8>,
}

impl Divergence {
    /// The file that keeps it, in Oxkeeper's own folder beside the data.
    pub fn file_name(&self) -> String {
        format!("divergence.{:x}", self.zxid.0)
    }

    /// What the file holds: everything that is known, and the transaction's bytes in hexadecimal.
    pub fn report(&self) -> String {
        let mut text = format!("{self}\ntransaction ");
        for byte in &self.transaction {
            let _ = write!(text, "{byte:02x}");
        }
        text.push('\n');
        text
    }
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Divergence { zxid, recorded, computed, .. } = self;
        write!(f, "after {zxid} the digest here is 0x{computed:x} and the ensemble's 0x{recorded:x}; ")?;
        match self.agreed {
            Some(agreed) => write!(f, "both were equal after {agreed}"),
            None => f.write_str("they were not seen equal since this state was loaded"),
        }
    }
}

/// How far this member's tree is to be trusted.
#[derive(Debug, Default)]
pub(super) struct DigestState {
    fuzzy: bool,
    /// The last transaction that the fuzzy snapshot may already contain.
    fuzzy_upto: Zxid,
    agreed: Option<Zxid>,
    check: DigestCheck,
    /// Only the first misprediction is logged, because a client can cause any number of them.
    misprediction_reported: bool,
    relearned: bool,
    lost: Option<Box<Divergence>>,
}

impl DigestState {
    /// Checks the tree after `record` was applied. Returns false if the node must stop applying and serving.
    pub fn verify(&mut self, shared: &Shared, role: &RoleState, store: &Store, record: &Record) -> bool {
        let Some(recorded) = record.digest.filter(|d| d.version == DIGEST_VERSION) else { return true };
        if !shared.config.tree.digest {
            return true;
        }
        let zxid = record.header.zxid;
        self.check.observe(record);
        if self.fuzzy || zxid <= self.fuzzy_upto {
            return true;
        }
        if self.is_lost() {
            return false;
        }
        match self.check.compare(record, recorded.digest, &store.tree) {
            Verdict::Equal => self.agreed = Some(zxid),
            Verdict::Mispredicted if self.misprediction_reported => {}
            Verdict::Mispredicted => {
                self.misprediction_reported = true;
                shared.note(&Event::DigestMispredicted { zxid });
            }
            Verdict::Different => {
                let found = store.tree.digest();
                shared.note(&Event::DigestMismatch { zxid, expected: recorded.digest, found });
                let only_reports = role.is_standalone() || mutant::on("difference-served");
                return only_reports || !self.differs(record, recorded.digest, found);
            }
        }
        true
    }

    pub fn divergence(&self) -> Option<&Divergence> {
        self.lost.as_deref()
    }

    /// Whether the tree has diverged.
    pub fn is_lost(&self) -> bool {
        self.lost.is_some()
    }

    /// The tree was replaced by one that may be fuzzy.
    pub fn replaced(&mut self) {
        let relearned = self.relearned || self.lost.is_some();
        *self = DigestState { fuzzy: true, relearned, ..DigestState::default() };
    }

    /// The tree is exact after `committed`, which may not be applied yet.
    pub fn exact(&mut self, committed: Zxid) {
        if std::mem::take(&mut self.fuzzy) {
            self.fuzzy_upto = committed;
        }
    }

    /// Records a difference after this transaction. Returns false if the member serves in spite of it.
    pub fn differs(&mut self, record: &Record, recorded: i64, computed: i64) -> bool {
        if self.relearned && self.agreed.is_none() {
            return false;
        }
        let (zxid, agreed, transaction) = (record.header.zxid, self.agreed, record.to_bytes());
        self.lost = Some(Box::new(Divergence { zxid, recorded, computed, agreed, transaction }));
        true
    }
}

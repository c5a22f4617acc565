//! Restricts the built-in znodes of a new tree to [`ReplicaConfig::root_acl`](crate::replica::ReplicaConfig).
//!
//! The ACLs are set by ordinary transactions, the first ones of the tree. They therefore reach every member, and
//! precede all sessions and writes.

use super::inputs::Requester;
use super::{WriteQueue, propose};
use crate::replica::apply::Applier;
use crate::replica::context::Context;
use crate::replica::request::TxnSource;
use crate::tree::Tree;
use crate::types::SessionId;

/// The root comes last, so that the tree still counts as new if a crash leaves only the first transactions.
const RESTRICTED: [&str; 3] = ["/zookeeper/quota", "/zookeeper", "/"];

impl WriteQueue {
    /// Proposes the ACLs if any are configured and the tree is new. Call this before the first request is admitted.
    pub(crate) fn restrict_new_tree(&mut self, cx: &mut Context<'_>, applier: &mut Applier) {
        let shared = cx.shared;
        let acl = &shared.config.root_acl;
        if acl.is_empty() || !is_new(&shared.store().tree) {
            return;
        }
        for path in RESTRICTED {
            let record = self.admit(cx, Requester::without_identity(SessionId::NONE, 0), |admission| {
                let part = admission.set_first_acl(path, acl)?;
                Some(admission.admit_own(part.kind, part.txn))
            });
            if let Some(record) = record.flatten() {
                propose(cx, applier, record, TxnSource::Own, None);
            }
        }
    }
}

/// Returns whether the tree shows no transaction other than those of an interrupted restriction.
fn is_new(tree: &Tree) -> bool {
    let stat = |path: &str| tree.get(path).map(|node| node.persisted());
    let restricted =
        RESTRICTED.iter().filter(|path| stat(path).is_some_and(|stat| stat.aversion > 0)).count();
    // The counter restarts in every epoch, so it is no evidence by itself.
    let is_root_unchanged =
        stat("/").is_some_and(|root| root.pzxid <= 0 && root.mzxid <= 0 && root.aversion == 0);
    is_root_unchanged && tree.last_zxid().counter() as usize <= restricted
}

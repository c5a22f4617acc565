//! A read request, and the permission checks for it.

use crate::auth::rules::rule;
use crate::auth::{AclChecks, Identities};
use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::proto::OpCode;
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::{AclList, NodeView};
use crate::types::{Acl, Instant};
use crate::watch::WatchKind;

/// Which identities a read is checked with.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    /// The connection's current ones, for a read that is answered on arrival.
    Live,
    /// Those that the connection had when a queued read arrived.
    Held(&'a Identities),
}

/// A request that only reads.
#[derive(Clone, Copy, Debug)]
pub struct Ask<'a> {
    pub conn: &'a Conn,
    pub xid: i32,
    pub op: OpCode,
    pub record: &'a [u8],
    pub holder: Holder<'a>,
    pub checks: &'a AclChecks,
    pub received: Instant,
}

/// Whether the connection's session is closing or has ended.
pub fn is_closing(conn: &Conn) -> bool {
    conn.session().is_none_or(|s| s.is_closing())
}

pub fn watch(shared: &Shared, conn: &Conn, path: &str, kind: WatchKind) {
    shared.watches.lock().add(conn.id, path, kind);
}

pub fn may(shared: &Shared, ask: &Ask<'_>, list: &AclList, bits: i32) -> bool {
    let providers = &shared.config.providers;
    let check = |identities: &Identities| {
        ask.checks.check_once(list, bits, || ask.conn.check_acl(providers, identities, list, bits))
    };
    match ask.holder {
        Holder::Held(identities) => check(identities),
        Holder::Live if world_allows(list, bits) => true,
        Holder::Live => check(&ask.conn.identities()),
    }
}

/// Looks up a znode and checks that the caller has the permission that the operation needs.
pub fn readable<'s>(
    shared: &Shared,
    store: &'s Store,
    ask: &Ask<'_>,
    path: &str,
) -> Result<NodeView<'s>, Code> {
    let node = store.tree.get(path).ok_or(Code::NoNode)?;
    if may(shared, ask, node.acl(), rule(ask.op).bits()) { Ok(node) } else { Err(Code::NoAuth) }
}

/// The body of an answer to getData.
pub fn write_data(node: &NodeView<'_>, out: &mut Vec<u8>) {
    let mut w = Writer::new(out);
    w.buffer(node.data());
    write_stat(&mut w, &node.stat());
}

/// Decides the most common ACL without locking the connection's identities.
pub fn world_allows(list: &[Acl], bits: i32) -> bool {
    matches!(list, [only] if only.perms & bits != 0 && only.id.scheme == "world" && only.id.id == "anyone")
}

//! The borrowed form of a read request, and the permission checks that all reads share.

use crate::auth::rules::rule;
use crate::auth::{AclChecks, Identities};
use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::limits::REPLY_ITEM_BYTES;
use crate::proto::OpCode;
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::{AclList, NodeView};
use crate::types::{Acl, Instant};
use crate::watch::WatchKind;

/// Selects the identities that a read's permissions are checked against.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdentitySource<'a> {
    /// The connection's current identities. Used for a read that is answered as soon as it arrives.
    Current,
    /// The identities that the connection had when the read arrived. Used for a queued read, so that a later
    /// authentication does not change its result.
    Captured(&'a Identities),
}

/// A read request, together with the context that is needed to answer it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadRequest<'a> {
    pub conn: &'a Conn,
    pub xid: i32,
    pub op: OpCode,
    /// The encoded request, without its header.
    pub record: &'a [u8],
    pub identity_source: IdentitySource<'a>,
    /// Caches the results of this request's ACL checks and counts their cost.
    pub checks: &'a AclChecks,
    pub received: Instant,
}

/// Returns whether the connection's session is closing or has ended. A connection without a session counts as
/// closing.
pub(crate) fn is_closing(conn: &Conn) -> bool {
    conn.session().is_none_or(|s| s.is_closing())
}

/// Registers a watch for the connection. The caller must have the store locked, so that no transaction is
/// applied between the read and the registration of the watch. Fails if there is no memory for it.
pub(crate) fn add_watch(shared: &Shared, conn: &Conn, path: &str, kind: WatchKind) -> Result<(), Code> {
    let mut watches = shared.watches.lock();
    if !shared.config.memory.watches.admits_new(&watches, conn.id) {
        let codes = shared.config.error_codes;
        return Err(codes.translate(codes.too_many_watches()));
    }
    watches.add(conn.id, path, kind);
    Ok(())
}

/// Returns whether the ACL `list` grants the caller at least one of the permissions in `bits`.
pub(crate) fn has_permission(shared: &Shared, ask: &ReadRequest<'_>, list: &AclList, bits: i32) -> bool {
    let providers = &shared.config.providers;
    let check = |identities: &Identities| {
        ask.checks.check_once(list, bits, || ask.conn.check_acl(providers, identities, list, bits))
    };
    match ask.identity_source {
        IdentitySource::Captured(identities) => check(identities),
        IdentitySource::Current if world_allows(list, bits) => true,
        IdentitySource::Current => check(&ask.conn.identities()),
    }
}

/// Looks up a znode and checks that the caller has the permission that the operation requires.
pub(crate) fn readable_node<'s>(
    shared: &Shared,
    store: &'s Store,
    ask: &ReadRequest<'_>,
    path: &str,
) -> Result<NodeView<'s>, Code> {
    check_readable(shared, ask, store.tree.get(path))
}

/// Like [`readable_node`], for a znode that the caller has looked up.
#[inline]
pub(crate) fn check_readable<'s>(
    shared: &Shared,
    ask: &ReadRequest<'_>,
    node: Option<NodeView<'s>>,
) -> Result<NodeView<'s>, Code> {
    let node = node.ok_or(Code::NoNode)?;
    if has_permission(shared, ask, node.acl(), rule(ask.op).bits()) { Ok(node) } else { Err(Code::NoAuth) }
}

/// Appends the body of a `getData` reply: the znode's data followed by its stat.
pub(crate) fn write_data(node: &NodeView<'_>, out: &mut Vec<u8>) {
    // Otherwise the stat would double a buffer that has just grown to fit large data.
    out.reserve(node.data_len() + REPLY_ITEM_BYTES);
    let mut w = Writer::new(out);
    w.buffer(node.data());
    write_stat(&mut w, &node.stat());
}

/// Returns whether `list` is a single `world:anyone` entry that grants one of `bits`. This is a fast path for
/// the most common ACL, which avoids locking the connection's identities.
pub(crate) fn world_allows(list: &[Acl], bits: i32) -> bool {
    matches!(list, [only] if only.perms & bits != 0 && only.id.scheme == "world" && only.id.id == "anyone")
}

//! Answers `getData` with a reference to the data in the tree, when a copy for each reply would take too much memory.

use std::sync::atomic::Ordering::Relaxed;

use super::ask::ReadRequest;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::limits::SHARED_VALUE_BYTES;
use crate::proto::{FrameBuilder, ReplyHeader};
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::tree::NodeView;
use crate::types::Zxid;

/// Sharing is slower for a lone reader. It is used only if much output is waiting, or if the read was queued.
/// The core answers the queued reads of all connections at once, without regard to their clients' pace.
#[inline]
pub(super) fn should_share(shared: &Shared, conn: &Conn, bytes: usize) -> bool {
    bytes >= SHARED_VALUE_BYTES
        && shared
            .config
            .output_pressure
            .as_ref()
            .is_some_and(|pressure| pressure.load(Relaxed) || conn.in_flight() > 0)
}

/// Queues the reply and returns its size, or `None` if the connection is closing.
pub(super) fn answer(ask: &ReadRequest<'_>, node: &NodeView<'_>, zxid: Zxid) -> Option<usize> {
    let value = node.shared_data();
    let reused = value.len();
    let mut head = Vec::new();
    let mut tail = Vec::new();
    let frame = FrameBuilder::reply(&mut head, ReplyHeader { xid: ask.xid, zxid, err: 0 });
    Writer::new(&mut head).length(value.len());
    write_stat(&mut Writer::new(&mut tail), &node.stat());
    frame.finish_before(&mut head, value.len() + tail.len());
    ask.conn.push_shared(&head, vec![value], reused, &tail)
}

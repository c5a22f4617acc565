//! Answers `getData` from a shared copy of the data when a copy for each reply would take too much memory.

use std::sync::atomic::Ordering::Relaxed;

use super::ask::ReadRequest;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::limits::{FLOW_CONTROLLED_BYTES, OUTGOING_HARD, SHARED_VALUE_BYTES};
use crate::proto::{FrameBuilder, ReplyHeader};
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::tree::NodeView;
use crate::types::Zxid;

/// Sharing is slower for a lone reader. It is used only if much output is waiting, or if the connection's
/// queued requests could produce much.
#[inline]
pub(super) fn should_share(shared: &Shared, conn: &Conn, bytes: usize) -> bool {
    bytes >= SHARED_VALUE_BYTES
        && shared.config.output_pressure.as_ref().is_some_and(|pressure| {
            pressure.load(Relaxed) || bytes * conn.in_flight() as usize > FLOW_CONTROLLED_BYTES
        })
}

/// Queues the reply and returns its size, or `None` if the connection is closing.
pub(super) fn answer(
    shared: &Shared,
    ask: &ReadRequest<'_>,
    node: &NodeView<'_>,
    zxid: Zxid,
) -> Option<usize> {
    // Pieces do not count towards the hard limit of the connection's queue, so the limit is enforced here.
    if ask.conn.unsent_pieces() > OUTGOING_HARD {
        ask.conn.close_after_flush();
        return None;
    }
    let (value, reused) = shared.values.share(node.data().unwrap_or_default());
    let (mut head, mut tail) = (Vec::new(), Vec::new());
    let frame = FrameBuilder::reply(&mut head, ReplyHeader { xid: ask.xid, zxid, err: 0 });
    Writer::new(&mut head).length(value.len());
    write_stat(&mut Writer::new(&mut tail), &node.stat());
    frame.finish_before(&mut head, value.len() + tail.len());
    ask.conn.push_shared(&head, vec![value], reused, &tail)
}

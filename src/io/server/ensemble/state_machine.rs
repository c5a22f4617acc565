//! Adapts [`crate::member`] to the core loop, and executes the member's outputs.
//!
//! # Invariants
//!
//! * The packets that a batch produces are queued for the other members before the core loop receives the
//!   batch's disk operations. All members can then sync their logs at the same time.
//! * If a configuration cannot be saved, its transaction is not logged and therefore never acknowledged.
//! * Clients are served only while the member's role allows it. When the role ends, their connections are
//!   either held open for the election or closed.

use crate::types::ServerRole;
use std::sync::Arc;
use std::vec::IntoIter;

use bytes::Bytes;
use tracing::{error, info, warn};

use super::io::MemberIo;
use crate::disk::Disk;
use crate::disk_worker::HistoryLock;
use crate::member::{Member, MemberInput, MemberOutput};
use crate::peer_proto::Packet;
use crate::replica::{Conn, DiskDone, DiskOp, Input, Replica, Request};
use crate::server::failure::ConfigNotSaved;
use crate::server::runtime::lanes::TimeSlice;
use crate::server::runtime::state_machine::StateMachine;
use crate::types::{Instant, LinkId, Now};

/// Maximum size of the proposals that a follower handles as one run, in bytes. Decoding them takes well under a
/// millisecond, so the core loop keeps to its time slice.
const BATCHED_PROPOSAL_BYTES: usize = 32 << 10;

/// The state machine of an ensemble member, together with the I/O that it drives.
pub(crate) struct EnsembleMember<D: Disk> {
    pub member: Member,
    /// Notified when the member has adopted a database that was reloaded from disk. No snapshot is taken
    /// between the reload and that moment.
    pub branch: HistoryLock,
    /// Executes all outputs other than disk operations.
    pub io: MemberIo<D>,
}

impl<D: Disk + Sync> StateMachine for EnsembleMember<D> {
    /// A member must keep processing while its disk syncs, because the other members can form a quorum
    /// without it.
    const APPENDS_INLINE: bool = false;

    const SUPPORTS_RESTORE: bool = false;

    const ON_FAILURE: &'static str = "this member is leaving the ensemble";
    const ON_LOW_SPACE: &'static str = "if this member is the leader, it tries to hand over leadership, and \
         refuses writes that add data while it still leads; in any role, it stops serving while it cannot \
         write its log";

    #[inline]
    fn handle_client(&mut self, input: Input, now: Now) {
        self.member.handle(MemberInput::Client(input), now);
    }

    fn handle_disk(&mut self, done: DiskDone, now: Now) {
        let reloaded = matches!(done, DiskDone::Reloaded { .. });
        match &done {
            // Not fatal: the member resynchronizes from scratch instead.
            DiskDone::NotTruncated(why) => warn!("{why}"),
            DiskDone::Preserved(path) => warn!(
                "the leader may lack writes that this member had; a copy is in {}: compare it with \
                 oxkeeper diff",
                path.display()
            ),
            // Files are moved only when a snapshot replaces them, which can still fail.
            DiskDone::FilesKept(path) | DiskDone::FilesCopiedOrKept(path) => warn!(
                "the leader may lack writes that this member had, so its old data will be kept in {}: once \
                 the member serves, compare that with oxkeeper diff",
                path.display()
            ),
            DiskDone::HistoryCopied(Ok(path)) | DiskDone::TailSaved(Ok(path)) => {
                info!(
                    "the leader's history may replace some local transactions; a copy of them is in {}",
                    path.display()
                );
            }
            DiskDone::FilesNotKept(why) => error!(
                "{why}; the leader may lack writes that only this member has, so the member leaves its files \
                 unchanged, and joins when it can keep them: free some disk space, but remove nothing from version-2"
            ),
            DiskDone::HistoryCopied(Err(why)) | DiskDone::TailSaved(Err(why)) => {
                warn!(
                    "the leader's history may replace some local transactions, and saving a copy of them \
                     failed: {why}"
                )
            }
            DiskDone::DivergenceSaved(Ok(path)) => {
                error!("a report on the digest mismatch was saved in {}", path.display())
            }
            DiskDone::DivergenceSaved(Err(why)) => {
                warn!("cannot save a report on the digest mismatch: {why}")
            }
            DiskDone::SecretStored(Err(why)) => {
                warn!("{why}; the write of the session secret will be repeated")
            }
            _ => {}
        }
        self.member.handle(MemberInput::Disk(done), now);
        // The member has just switched to the reloaded tree, so the tree in memory matches the files again.
        if reloaded {
            self.branch.mark_tree_replaced();
        }
    }

    fn handle_member(&mut self, input: MemberInput, now: Now) {
        self.io.shutting_down |= matches!(input, MemberInput::Stop);
        self.io.learners.observe_input(&input);
        self.member.handle(input, now);
    }

    fn handle_packets(&mut self, link: LinkId, packets: &mut IntoIter<Packet>, budget: &TimeSlice, now: Now) {
        let waiting = packets.len();
        let mut batched_bytes = 0;
        while let Some(packet) = packets.next() {
            self.io.metrics.record_packet(packet.kind);
            batched_bytes += packet.data.as_ref().map_or(0, Bytes::len);
            let is_run_continued = packet.kind.is_batchable()
                && packets.as_slice().first().is_some_and(|next| next.kind.is_batchable());
            if is_run_continued && batched_bytes <= BATCHED_PROPOSAL_BYTES {
                // Skipping the check of `budget` is safe: there are no more ACKs and COMMITs than one read
                // from the link delivers, and the replica applies transactions in bounded steps.
                self.member.handle_batched(link, packet, now);
                continue;
            }
            batched_bytes = 0;
            self.member.handle(MemberInput::Packet { link, packet }, now);
            if packets.len() > 0 && budget.is_spent() {
                break;
            }
        }
        self.io.learners.received(link, waiting - packets.len());
    }

    fn handle_timeout(&mut self, now: Now) {
        self.member.timeout(now);
    }

    fn poll_timeout(&self) -> Instant {
        self.member.poll_timeout()
    }

    fn take_disk_ops(&mut self, into: &mut Vec<DiskOp>) -> Result<(), ConfigNotSaved> {
        while let Some(output) = self.member.poll_output() {
            match output {
                MemberOutput::Disk(op) => {
                    if let DiskOp::Append(proposal) = &op {
                        self.io.metrics.record_append(proposal.bytes.len());
                    }
                    into.push(op);
                }
                output => self.io.execute(output),
            }
        }
        self.io.save_error.take().map_or(Ok(()), Err)
    }

    fn batch_done(&mut self) {
        self.io.publish_state(&self.member);
    }

    fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        self.member.take_dirty_conns(into);
    }

    fn replica(&self) -> &Replica {
        self.member.replica()
    }

    fn assigns_zxids(&self) -> bool {
        self.member.role() == ServerRole::Leader
    }

    fn in_process(&self) -> usize {
        self.member.in_process()
    }

    fn abandon(&mut self, request: Request) {
        self.member.abandon(request);
    }
}

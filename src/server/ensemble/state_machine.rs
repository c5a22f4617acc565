//! A member of an ensemble as the core loop sees it: [`crate::replica::member`], and what it wants of
//! other members and of its clients carried out.
//!
//! # Invariants
//!
//! * What a batch has for other members leaves before the loop has its disk operations.
//! * A configuration that could be kept nowhere is not written, hence not acknowledged.
//! * Clients are served only while the member's role says so; when it ends, connections are held or closed.

use crate::types::ServerRole;
use std::sync::Arc;
use std::vec::IntoIter;

use tracing::{error, info, warn};

use super::io::MemberIo;
use crate::disk::Disk;
use crate::driver::Branch;
use crate::peer::{Packet, PacketKind};
use crate::replica::member::{Member, MemberInput, MemberOutput};
use crate::replica::{Conn, DiskDone, DiskOp, Input, Node, Request};
use crate::server::runtime::backlog::TimeSlice;
use crate::server::runtime::state_machine::StateMachine;
use crate::types::{Instant, LinkId, Now};

/// A member and its ways out.
pub struct EnsembleMember<D: Disk> {
    pub member: Member,
    /// Told when the member has taken over a history from the disk.
    pub branch: Branch,
    /// The way to other members and to clients.
    pub io: MemberIo<D>,
}

impl<D: Disk + Sync> StateMachine for EnsembleMember<D> {
    /// What a quorum has acknowledged is not held up by this member's own disk.
    const APPENDS_INLINE: bool = false;

    const RESTORES: bool = false;

    const ON_FAILURE: &'static str = "this member leaves the ensemble";

    #[inline]
    fn handle_client(&mut self, input: Input, now: Now) {
        self.member.handle(MemberInput::Client(input), now);
    }

    fn handle_disk(&mut self, done: DiskDone, now: Now) {
        let reloaded = matches!(done, DiskDone::Reloaded { .. });
        match &done {
            // The member learns everything anew.
            DiskDone::NotTruncated(why) => warn!("{why}"),
            DiskDone::Preserved(path) => warn!(
                "the leader may lack writes that this member had; they are kept in {}: see oxkeeper diff",
                path.display()
            ),
            DiskDone::TailKept(Ok(path)) => {
                info!("the leader replaces local transactions; a copy is in {}", path.display());
            }
            DiskDone::TailKept(Err(why)) => {
                warn!("the leader replaces local transactions, and no copy is kept: {why}")
            }
            DiskDone::Kept(Ok(path)) => error!("the evidence of the difference is in {}", path.display()),
            DiskDone::Kept(Err(why)) => warn!("the evidence of the difference is not kept: {why}"),
            _ => {}
        }
        self.member.handle(MemberInput::Disk(done), now);
        if reloaded {
            self.branch.adopt();
        }
    }

    fn handle_member(&mut self, input: MemberInput, now: Now) {
        self.io.ending |= matches!(input, MemberInput::Stop);
        self.io.learners.note(&input);
        self.member.handle(input, now);
    }

    fn handle_packets(&mut self, link: LinkId, packets: &mut IntoIter<Packet>, budget: &TimeSlice, now: Now) {
        let waiting = packets.len();
        while let Some(packet) = packets.next() {
            self.io.figures.received(packet.kind);
            let is_commit = |packet: &Packet| packet.kind == PacketKind::Commit;
            if is_commit(&packet) && packets.as_slice().first().is_some_and(is_commit) {
                // One read of the link bounds their number, and the node applies in steps.
                self.member.handle_commit_of_many(link, packet, now);
                continue;
            }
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

    fn take_disk_ops(&mut self, into: &mut Vec<DiskOp>) -> Result<(), String> {
        while let Some(output) = self.member.poll_output() {
            match output {
                MemberOutput::Disk(op) => {
                    if let DiskOp::Append(proposal) = &op {
                        self.io.figures.logged(proposal.bytes.len());
                    }
                    into.push(op);
                }
                output => self.io.carry_out(output),
            }
        }
        self.io.unkept.take().map_or(Ok(()), Err)
    }

    fn batch_done(&mut self) {
        self.io.flush(&self.member);
    }

    fn take_dirty_conns(&mut self, into: &mut Vec<Arc<Conn>>) {
        self.member.take_dirty_conns(into);
    }

    fn node(&self) -> &Node {
        self.member.node()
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

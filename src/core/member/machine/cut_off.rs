//! Decides when a member that has a role is *cut off*, and when it is in contact again.
//!
//! A member keeps a silent role for as long as that may help, but its clients cannot wait indefinitely. It is cut
//! off once its lease has not been renewed for the silence limit. It then accepts no global sessions, and lets each
//! existing client go while the client can still save its session elsewhere. No other file changes the replica's
//! [`Connectivity`].

use super::{LeaseWatch, Member};
use crate::member::electing::may_serve_reads;
use crate::replica::Connectivity;
use crate::types::{Instant, Rule, mutant};
use crate::zab::pre_vote::Viewpoint;
use std::time::Duration;

impl Member {
    /// Returns whether the member still has its role, but no confirmed contact with a leader and a quorum.
    pub fn is_cut_off(&self) -> bool {
        self.lease_watch.connectivity != Connectivity::Normal
    }

    pub(super) fn watch_lease(&mut self, limit: Option<Duration>, view: &Viewpoint) {
        let is_stuck =
            self.cx.replica.confirmed() == self.lease_watch.confirmed && self.synchronized_with().is_some();
        let Some(limit) = limit.filter(|_| is_stuck) else { return self.restart_lease_watch(view.now) };
        // Closing visits every connection, so it is done only once per interval.
        if view.now < self.lease_watch.timer.due(limit) {
            return;
        }
        self.lease_watch.timer.check(limit, view.now);
        // The limit can be shorter than the shortest lease.
        if !self.lease_watch.timer.has_lasted(1) || !self.cx.replica.contact().is_overdue(view.now) {
            return;
        }
        let cx = &mut self.cx;
        let is_read_only = cx.config.replica.read_only_mode
            && view.now >= cx.replica.confirmed() + cx.timing.read_only_delay
            && may_serve_reads(cx)
            && !mutant::on("read-only-awaits-election");
        self.lease_watch.connectivity =
            if is_read_only { Connectivity::CutOffReadOnly } else { Connectivity::CutOff };
        Rule::CutOff.mark();
        Rule::ReadOnlyWhileCutOff.mark_if(is_read_only);
        cx.replica.set_connectivity(self.lease_watch.connectivity, view.now);
        if cx.pre_vote.may_others_serve(view) && !mutant::on("cut-off-clients-kept") {
            cx.replica.release_waiting_clients(view.now);
        }
    }

    /// Resumes service without waiting for a timer, if the member was cut off and its lease has been renewed.
    #[inline]
    pub(super) fn notice_renewal(&mut self, now: Instant) {
        if self.is_cut_off() && self.cx.replica.confirmed() != self.lease_watch.confirmed {
            self.restart_lease_watch(now);
        }
    }

    /// Called when the lease has been renewed, and when a role ends.
    pub(super) fn restart_lease_watch(&mut self, now: Instant) {
        self.cx.replica.set_connectivity(Connectivity::Normal, now);
        self.lease_watch = LeaseWatch::new(self.cx.replica.confirmed(), now);
    }
}

//! The simulator's counterpart of `net::quorum::gate`: it collects the evidence about a learner's connection, and
//! lets the production [`Evidence`] decide.
//!
//! It also sends *strangers* to the masters. A stranger introduces itself, with an unlisted id or with a member's, and
//! leaves after a moment.

use super::{Event, World};
use crate::book::{id, who as who_of};
use crate::check::Observation;
use crate::faults::FaultKind;
use crate::heap::{MS, SECOND, Time};
use crate::net::{MemberIndex, Port};
use bytes::BytesMut;
use oxkeeper_core::jute::Writer;
use oxkeeper_core::member::MemberInput;
use oxkeeper_core::peer_proto::{LinkToken, NOT_ADMITTED, Packet, PacketKind};
use oxkeeper_core::types::{LinkId, ServerId, Zxid};
use oxkeeper_core::zab::admission::{Admission, Answer, Evidence, LineEvidence, Source};

/// After this time without an answer, the address decides.
const ANSWER_PATIENCE: Time = 200 * MS;
const UNLISTED_ID: ServerId = ServerId(77);

/// How far an accepted connection is on its way to the member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Gate {
    Unseen,
    Waiting { refusals: u32 },
    Unverified,
    Open,
}

impl World {
    /// Returns whether the packets of a link may reach the member. The first of them starts the examination.
    pub(super) fn passes_gate(&mut self, who: MemberIndex, link: u64) -> bool {
        let Some(l) = self.link(who, link) else { return false };
        if l.gate != Gate::Unseen {
            return !matches!(l.gate, Gate::Waiting { .. });
        }
        l.gate = Gate::Waiting { refusals: 0 };
        let peer = l.peer;
        let listed = self.machines[peer].clone_of.unwrap_or(peer);
        let wait = match self.is_heard_by(listed, who) {
            _ if self.plan.shape.quorum_tls => 0,
            true => 2 * (self.net.draw_delay(who, listed) + self.net.draw_delay(listed, who)),
            false => ANSWER_PATIENCE,
        };
        self.heap
            .after(wait.min(ANSWER_PATIENCE), Event::Examine { who, link, life: self.machines[who].life });
        false
    }

    /// Returns whether `who` reacts when `master` connects to its election port.
    fn is_heard_by(&self, who: MemberIndex, master: MemberIndex) -> bool {
        let machine = &self.machines[who];
        machine.process.is_some()
            && machine.paused_until <= self.heap.now()
            && self.net.connects(master, who, Port::Election)
            && !self.net.do_dials_fail
            && !self.is_unresolved(who)
    }

    fn is_unresolved(&self, who: MemberIndex) -> bool {
        let mut active = self.schedule.iter().filter(|fault| fault.is_active(self.heap.now()));
        active.any(|fault| fault.what == FaultKind::Unresolved { who })
    }

    /// Returns what `master` finds out about a connection with the id `server`. `dialler` is the machine that has
    /// opened it, and `host` the one from whose address it comes.
    fn evidence(
        &mut self,
        master: MemberIndex,
        server: ServerId,
        dialler: Option<MemberIndex>,
        host: Option<MemberIndex>,
    ) -> Evidence {
        let machine = &mut self.machines[master];
        let lines = machine.process.as_mut().map_or(0, |process| {
            process.roster.on_disk.clone_from(&machine.ensemble.members);
            process.roster.lines(server).len()
        });
        let listed = who_of(server);
        let line = |_| LineEvidence {
            answer: match self.is_heard_by(listed, master) && !self.is_old(listed) {
                true if self.machines[listed].clone_of.is_some() => Answer::None,
                true if dialler == Some(listed) => Answer::Confirms,
                true => Answer::Disowns,
                false => Answer::None,
            },
            source: match host == Some(listed) {
                _ if self.is_unresolved(listed) => Source::Unresolved,
                true => Source::Matches,
                false => Source::Differs,
            },
        };
        Evidence {
            // A stranger has no certificate.
            is_authenticated: self.plan.shape.quorum_tls && dialler.is_some(),
            is_from_allowed_address: false,
            admits_joiners: self.settings.quorum.reconfig_enabled,
            lines: (0..lines).map(line).collect(),
        }
    }

    /// Decides about a link that is waiting, or that is not verified yet.
    pub(super) fn examine(&mut self, who: MemberIndex, link: u64) {
        let Some((peer, pipe, gate)) = self.link(who, link).map(|l| (l.peer, l.pipe, l.gate)) else { return };
        let server = id(self.machines[peer].clone_of.unwrap_or(peer));
        let is_behind_nat = self.plan.shape.protections.is_some_and(|it| it.nat);
        let admission = self.evidence(who, server, Some(peer), (!is_behind_nat).then_some(peer)).decide();
        self.trace(|| format!("{} examines {}: {admission:?}", id(who), id(peer)));
        let leads = self.accepts_links(who, false);
        let next = match (admission, gate) {
            _ if !leads && !self.accepts_links(who, true) => None,
            (Admission::Verified, _) => Some(Gate::Open),
            (Admission::Unverified(_), _) => Some(Gate::Unverified),
            (Admission::Refused(_), Gate::Waiting { refusals }) if leads => {
                Some(Gate::Waiting { refusals: refusals + 1 })
            }
            (Admission::Refused(_), _) => None,
        };
        let Some((next, l)) = next.zip(self.link(who, link)) else {
            return self.link_down(who, link, "it is not admitted");
        };
        l.gate = next;
        if next != Gate::Open {
            self.heap.after(SECOND, Event::Examine { who, link, life: self.machines[who].life });
        }
        if let Gate::Waiting { refusals } = next {
            self.summary.refusals += 1;
            if refusals > 1 && !self.is_old(peer) {
                let mut notice = Vec::new();
                NOT_ADMITTED.encode(&mut notice);
                self.write_to_pipe(pipe, who, Some(notice));
            }
            return;
        }
        self.announce_link(who, link);
        if next == Gate::Open {
            self.record_lines(who, peer);
            self.send_input(who, MemberInput::LinkVerified { link: LinkId(link) });
        }
        self.read(who, link);
    }

    fn record_lines(&mut self, master: MemberIndex, learner: MemberIndex) {
        let active = self.machines[learner].process.as_ref().and_then(|p| p.roster.own.first());
        let lines = active.map(|ensemble| ensemble.members.clone());
        if let Some((lines, process)) = lines.zip(self.machines[master].process.as_mut()) {
            process.roster.record(id(learner), lines);
        }
    }

    /// Returns whether a machine is no member: it uses the id of another, or none of the founders lists it.
    pub(super) fn is_outsider(&self, who: MemberIndex) -> bool {
        let Some(protections) = self.plan.shape.protections else { return false };
        let lists = |founder: &super::Machine| founder.ensemble.members.contains_key(&(who as u64 + 1));
        let is_unlisted = |founders| who >= founders && !self.machines[..founders].iter().any(lists);
        // A clone has its twin's certificate.
        (self.machines[who].clone_of.is_some() && !self.plan.shape.quorum_tls)
            || protections.founders.is_some_and(is_unlisted)
    }

    pub(super) fn send_stranger(&mut self, who: MemberIndex) {
        if !self.accepts_links(who, false) && !self.accepts_links(who, true) {
            return;
        }
        // With `reconfigEnabled`, an impostor would replace the member's link, as it does in ZooKeeper. On the
        // member's own host, only the member's answer tells them apart.
        let victim = self.protection_rng.below(self.machines.len() as u64) as MemberIndex;
        let can_disown =
            self.is_heard_by(victim, who) && !self.is_old(victim) && self.machines[victim].clone_of.is_none();
        let (server, host) = match self.protection_rng.below(3) {
            _ if self.settings.quorum.reconfig_enabled || self.is_unresolved(victim) => (UNLISTED_ID, None),
            0 => (UNLISTED_ID, None),
            turn => (id(victim), (turn == 1 && can_disown).then_some(victim)),
        };
        let admission = self.evidence(who, server, None, host).decide();
        self.trace(|| format!("{} examines a stranger with the id {server}: {admission:?}", id(who)));
        if matches!(admission, Admission::Refused(_)) {
            self.summary.refusals += 1;
            return;
        }
        let life = self.machines[who].life;
        let Some(process) = &mut self.machines[who].process else { return };
        process.next_link += 2;
        process.strangers.insert(process.next_link, server);
        let link = LinkId(process.next_link);
        self.send_input(who, MemberInput::LinkAccepted { link, from: "a stranger".to_owned() });
        if admission == Admission::Verified {
            self.send_input(who, MemberInput::LinkVerified { link });
        }
        self.send_input(who, MemberInput::Packet { link, packet: introduction(server) });
        self.heap.after(300 * MS, Event::Refused { who, link: link.0, life });
    }

    /// Shows the checkers what a member sends to a stranger.
    pub(super) fn observe_sent_to_stranger(&mut self, who: MemberIndex, link: u64, bytes: &[u8]) {
        let process = self.machines[who].process.as_ref();
        let Some(&learner) = process.and_then(|process| process.strangers.get(&link)) else { return };
        let mut rest = BytesMut::from(bytes);
        while let Ok(Some(packet)) = Packet::decode(&mut rest, bytes.len()) {
            self.observe_disclosure(who, learner, &packet);
        }
    }

    pub(super) fn observe_disclosure(&mut self, who: MemberIndex, learner: ServerId, packet: &Packet) {
        let admits_joiners = self.settings.quorum.reconfig_enabled;
        self.see(&Observation::SentToOutsider { who, learner, packet, admits_joiners });
    }
}

/// Returns the first packet of an observer that understands bulletins.
fn introduction(server: ServerId) -> Packet {
    let mut data = Vec::new();
    let mut w = Writer::new(&mut data);
    w.i64(server.0);
    w.i32(0x10000);
    w.i64(0);
    data.extend(b"OXT1any link");
    let packet = Packet::with(PacketKind::ObserverInfo, Zxid::ZERO, data.into());
    assert!(LinkToken::of(&packet).is_some());
    packet
}

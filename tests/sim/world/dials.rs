//! TCP connection attempts to the election port or the quorum port, scheduled by the production
//! [`AddressRace`].
//!
//! An attempt gets an answer if the network works in both directions, the target machine has power, and the
//! address is not the silent one. Otherwise the SYN is retransmitted as on Linux, after 1 s, 2 s, 4 s and so
//! on.

use super::{Event, World};
use crate::book::id;
use crate::heap::{SECOND, Time};
use crate::net::{MemberIndex, Port};
use oxkeeper_core::zab::dialling::{AddressRace, RaceStep, leader_pauses};
use std::time::Duration;

/// The index of an address in a member's list of addresses.
type Address = usize;

/// The type of connection that a dial is trying to open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    Election,
    /// A learner's link to its leader, or to a follower that relays.
    Link {
        link: u64,
        relay: bool,
    },
}

/// A dial in progress.
pub struct Dial {
    pub to: MemberIndex,
    pub purpose: Purpose,
    race: AddressRace<Address>,
}

/// An event in the progress of a dial.
pub enum DialEvent {
    /// The time until which the race asked to wait has been reached.
    Due,
    /// An unanswered SYN is sent again. `next` is the delay before the retransmission after this one.
    Retransmit { address: Address, next: Time },
    /// The target host accepts or refuses the connection.
    Answer { address: Address },
}

impl World {
    /// Starts a dial, with the default timeouts of a real server.
    pub(super) fn begin_dial(&mut self, who: MemberIndex, to: MemberIndex, purpose: Purpose) {
        let now = self.now(who).mono;
        let quorum = &self.settings.quorum;
        let mut race = match purpose {
            Purpose::Election => {
                AddressRace::new(now + Duration::from_millis(quorum.cnx_timeout.into()), Vec::new())
            }
            Purpose::Link { .. } => AddressRace::new(
                now + Duration::from_nanos(self.plan.shape.ticks.init_time()),
                leader_pauses(Duration::from_millis(quorum.leader_connect_delay_ms.into())),
            ),
        };
        let addresses = if self.plan.shape.silent_address.is_some() { 2 } else { 1 };
        race.add(0..addresses, now);
        let number = self.net.next_number();
        let Some(process) = &mut self.machines[who].process else { return };
        process.dials.insert(number, Dial { to, purpose, race });
        self.run_race(who, number);
    }

    pub(super) fn cancel_dials(&mut self, who: MemberIndex, is_cancelled: impl Fn(&Dial) -> bool) {
        if let Some(process) = &mut self.machines[who].process {
            process.dials.retain(|_, dial| !is_cancelled(dial));
        }
    }

    fn dial_mut(&mut self, who: MemberIndex, number: u64) -> Option<&mut Dial> {
        self.machines[who].process.as_mut()?.dials.get_mut(&number)
    }

    fn run_race(&mut self, who: MemberIndex, number: u64) {
        let now = self.now(who).mono;
        while let Some(dial) = self.dial_mut(who, number) {
            match dial.race.poll(now) {
                RaceStep::Try(address) => self.send_syn(who, number, address, SECOND),
                RaceStep::Wait(until) => {
                    let at = self.time_at(who, until);
                    return self.heap.at(at, Event::Dial { who, number, event: DialEvent::Due });
                }
                RaceStep::GiveUp => self.end_dial(who, number, false),
            }
        }
    }

    fn send_syn(&mut self, who: MemberIndex, number: u64, address: Address, patience: Time) {
        let Some(&mut Dial { to, purpose, .. }) = self.dial_mut(who, number) else { return };
        let is_open = match purpose {
            Purpose::Election => self.net.connects(who, to, Port::Election) && !self.net.do_dials_fail,
            Purpose::Link { .. } => self.net.accepts(who, to),
        };
        let is_answered =
            is_open && !self.machines[to].is_off && self.plan.shape.silent_address != Some(address);
        let (wait, event) = if is_answered {
            (self.net.draw_delay(who, to) + self.net.draw_delay(to, who), DialEvent::Answer { address })
        } else {
            (patience, DialEvent::Retransmit { address, next: 2 * patience })
        };
        self.heap.after(wait, Event::Dial { who, number, event });
    }

    /// Handles an event for a dial. Does nothing if the dial has ended in the meantime.
    pub(super) fn dial_event(&mut self, who: MemberIndex, number: u64, event: DialEvent) {
        let Some(&mut Dial { to, purpose, .. }) = self.dial_mut(who, number) else { return };
        match event {
            DialEvent::Due => self.run_race(who, number),
            DialEvent::Retransmit { address, next } => self.send_syn(who, number, address, next),
            DialEvent::Answer { .. } if self.listens(to, purpose) => self.end_dial(who, number, true),
            DialEvent::Answer { address } => {
                let now = self.now(who).mono;
                if let Some(dial) = self.dial_mut(who, number) {
                    dial.race.failed(&address, true, now);
                }
                self.run_race(who, number);
            }
        }
    }

    fn listens(&self, who: MemberIndex, purpose: Purpose) -> bool {
        match purpose {
            Purpose::Election => self.machines[who].process.is_some(),
            Purpose::Link { relay, .. } => self.accepts_links(who, relay),
        }
    }

    fn end_dial(&mut self, who: MemberIndex, number: u64, is_connected: bool) {
        let machine = &mut self.machines[who];
        let life = machine.life;
        let dial = machine.process.as_mut().and_then(|process| process.dials.remove(&number));
        let Some(Dial { to, purpose, .. }) = dial else { return };
        self.trace(|| {
            format!("{} has dialled {} for {purpose:?}, connected {is_connected}", id(who), id(to))
        });
        match purpose {
            Purpose::Election => self.election_dial_ended(who, to, is_connected),
            Purpose::Link { link, relay } if is_connected => {
                self.heap.after(0, Event::Reached { who, link, life });
                self.heap
                    .after(self.net.handshake_delay, Event::Dialled { from: who, to, link, life, relay });
            }
            Purpose::Link { link, .. } => self.heap.after(0, Event::Refused { who, link, life }),
        }
    }
}

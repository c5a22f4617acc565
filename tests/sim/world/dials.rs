//! TCP connection attempts at either port, scheduled by production's [`AddressRace`].
//!
//! An attempt is answered if the network carries it both ways, the machine has power and the address is not silent.
//! Otherwise its SYN is retransmitted as Linux does, after 1, 2, 4 and more seconds.

use super::{Event, INIT_LIMIT, TICK, World};
use crate::book::id;
use crate::heap::{SECOND, Time};
use crate::net::{Port, Who};
use oxkeeper::zab::dialling::{AddressRace, RaceStep, leader_pauses};
use std::time::Duration;

/// The position of an address in a member's list.
type Address = usize;

/// What a dial is for.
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
    pub to: Who,
    pub purpose: Purpose,
    race: AddressRace<Address>,
}

/// What happens to a dial.
pub enum DialEvent {
    /// The time that the race asked for has come.
    Due,
    /// An unanswered SYN is sent again, and `next` later once more.
    Retransmit { address: Address, next: Time },
    /// The other host accepts or refuses.
    Answer { address: Address },
}

impl World {
    /// Starts a dial with the limits that a server has by default.
    pub(super) fn begin_dial(&mut self, who: Who, to: Who, purpose: Purpose) {
        let now = self.now(who).mono;
        let quorum = &self.settings.quorum;
        let mut race = match purpose {
            Purpose::Election => {
                AddressRace::new(now + Duration::from_millis(quorum.cnx_timeout.into()), Vec::new())
            }
            Purpose::Link { .. } => AddressRace::new(
                now + Duration::from_nanos(TICK) * INIT_LIMIT,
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

    pub(super) fn cancel_dials(&mut self, who: Who, is_cancelled: impl Fn(&Dial) -> bool) {
        if let Some(process) = &mut self.machines[who].process {
            process.dials.retain(|_, dial| !is_cancelled(dial));
        }
    }

    fn dial_mut(&mut self, who: Who, number: u64) -> Option<&mut Dial> {
        self.machines[who].process.as_mut()?.dials.get_mut(&number)
    }

    fn run_race(&mut self, who: Who, number: u64) {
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

    fn send_syn(&mut self, who: Who, number: u64, address: Address, patience: Time) {
        let Some(&mut Dial { to, purpose, .. }) = self.dial_mut(who, number) else { return };
        let port = if purpose == Purpose::Election { Port::Election } else { Port::Quorum };
        let is_answered = self.net.connects(who, to, port)
            && !self.machines[to].is_off
            && self.plan.shape.silent_address != Some(address);
        let (wait, event) = if is_answered {
            (self.net.way(who, to) + self.net.way(to, who), DialEvent::Answer { address })
        } else {
            (patience, DialEvent::Retransmit { address, next: 2 * patience })
        };
        self.heap.after(wait, Event::Dial { who, number, event });
    }

    /// Does nothing if the dial has ended meanwhile.
    pub(super) fn dial_event(&mut self, who: Who, number: u64, event: DialEvent) {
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

    fn listens(&self, who: Who, purpose: Purpose) -> bool {
        match purpose {
            Purpose::Election => self.machines[who].process.is_some(),
            Purpose::Link { relay, .. } => self.accepts_links(who, relay),
        }
    }

    fn end_dial(&mut self, who: Who, number: u64, is_connected: bool) {
        let machine = &mut self.machines[who];
        let life = machine.life;
        let dial = machine.process.as_mut().and_then(|process| process.dials.remove(&number));
        let Some(Dial { to, purpose, .. }) = dial else { return };
        self.say(|| format!("{} has dialled {} for {purpose:?}, connected {is_connected}", id(who), id(to)));
        match purpose {
            Purpose::Election => self.election_dial_ended(who, to, is_connected),
            Purpose::Link { link, relay } if is_connected => {
                self.heap.after(0, Event::Dialled { from: who, to, link, life, relay });
            }
            Purpose::Link { link, .. } => self.heap.after(0, Event::Refused { who, link, life }),
        }
    }
}

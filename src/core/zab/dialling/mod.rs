//! Decides when members connect to each other. Both the network layer and the simulator act on these
//! decisions.
//!
//! | type | decides |
//! |---|---|
//! | [`Channel`] | for the election connection to one peer: which side dials, when to retry, and what to send next |
//! | [`AddressRace`] | within one dial to the election or quorum port: when to try each address, and when to give up |
//!
//! Neither type does I/O or reads a clock. The driver reports what has happened, and then calls `poll` to
//! learn what to do next.

mod channel;
mod race;

pub use channel::{Channel, DialStep, Incoming};
pub use race::{AddressRace, RaceStep, leader_pauses};

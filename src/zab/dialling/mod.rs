//! Decides when members connect to each other. The network layer and the simulator both carry these decisions out.
//!
//! | type | decides |
//! |---|---|
//! | [`Channel`] | for one peer's election connection: who dials, when to dial again, and what is sent next |
//! | [`AddressRace`] | within one dial of either port: which address is tried when, and when to give up |
//!
//! Neither type does I/O or reads a clock. The driver reports what has happened, and then calls `poll` to learn what to
//! do next.

mod channel;
mod race;

pub use channel::{Channel, DialStep, Incoming};
pub use race::{AddressRace, RaceStep, leader_pauses};

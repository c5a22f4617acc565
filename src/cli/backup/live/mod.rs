//! Brings znodes back into a running ensemble through a client session: first their data and ACLs, then their
//! versions and sequence counters.

pub(crate) mod deleted;
pub(crate) mod event;
pub(crate) mod recreate;
pub(crate) mod sequence;
pub(crate) mod subtree;
pub(crate) mod versions;

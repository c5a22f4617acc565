//! Replaces the history in the data directories of a stopped server.

pub(crate) mod directory;
pub(crate) mod older;
pub(crate) mod staging;
pub(crate) mod whole;

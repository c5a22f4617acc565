//! Copies a server's files into an archive: once, incrementally, or on a schedule.

pub(crate) mod age;
pub(crate) mod directory;
pub(crate) mod job;
mod recheck;
pub(crate) mod scheduled;

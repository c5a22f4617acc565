//! What the commands know about systemd: the installed units, and the directives that work on this host.

pub(crate) mod host;
pub(crate) mod unit;

//! Names that log levels accept only because earlier releases did.

/// A log target of earlier releases that filters may still name, and the target that it stands for.
pub(super) const TARGET_ALIAS: (&str, &str) = ("::net::peering::complain", "::net::peering::connection_log");

//! Masks secrets in output that leaves the host: the archive of `oxkeeper report`, and the plan of a change.

pub(crate) mod redactor;
pub(crate) mod settings;

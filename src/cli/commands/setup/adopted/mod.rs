//! A directory for an ensemble that `setup` did not create, with the site's own account, paths and settings.
//!
//! `describe` runs on each member, and `import` builds the directory from the results. All settings go into the
//! `site.cfg` files, so the operator can also delete one.
//!
//! # Invariants
//!
//! * Until the operator edits the directory, installing it changes no file on a member.
//! * Generated credentials have their own directory on the members, and are installed only once a setting names them.

mod access;
pub(super) mod config;
pub(super) mod describe;
mod files;
pub(super) mod import;
mod lines;
mod membership;
mod principals;
mod review;
pub(super) mod site;
#[cfg(test)]
mod tests;

//! The pages for people: plain HTML, made here, with hardly any script.
//!
//! | module | |
//! |---|---|
//! | [`action`] | what an operator may do |
//! | [`chart`] | small charts |
//! | [`html`] | escaped text, tables, the frame of a page |
//! | [`overview`] | what is wrong, server, the last hour, ensemble, expiries |
//! | [`sessions`] | sessions and watches |
//! | [`tree`] | one znode: data, ACL, children; search |
//! | [`usage`] | who asks most, limits, the largest parts of the tree |
//!
//! # Invariants
//!
//! * Every text is escaped where it enters a page; there is no other way in.
//! * Only the form of an [`action`] changes anything, and only by POST.
//! * Style and script come from this server alone, as the policy of every page says.

pub mod action;
pub mod chart;
pub mod html;
pub mod overview;
pub mod sessions;
pub mod tree;
pub mod usage;

pub use html::{Cell, Frame, escape};

/// What browsers are told about every page: nothing from elsewhere, nothing inline, no framing.
pub const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; form-action 'self'; \
     base-uri 'none'; frame-ancestors 'none'";

/// The style sheet.
pub const STYLE: &str = include_str!("style.css");

/// The script: it counts times down.
pub const SCRIPT: &str = include_str!("script.js");

//! The pages of the console. They are rendered from plain values, which `server::admin` collects.
//!
//! | module | |
//! |---|---|
//! | [`action`] | what an operator may do |
//! | [`chart`] | charts of the last hour |
//! | [`html`] | tables and the frame of a page |
//! | [`overview`] | problems, members and sites, this server |
//! | [`report`] | what members ask and tell each other |
//! | [`sessions`] | live and ended sessions |
//! | [`tree`] | one znode: data, ACL, children; search |
//! | [`units`] | numbers with their units |
//! | [`usage`] | the busiest clients, limits, the largest parts of the tree, watches |
//!
//! # Invariants
//!
//! * All markup comes from `maud` templates, which escape every value. Nothing is inserted unescaped.
//! * Only the form of an [`action`] changes anything, and only by POST.
//! * Style and script come from this server alone, as the policy of every page says.

pub mod action;
pub mod chart;
pub mod html;
pub mod overview;
pub mod report;
pub mod sessions;
pub mod tree;
pub mod units;
pub mod usage;

pub use html::{Cell, Frame};

/// The content security policy of every page: nothing from elsewhere, nothing inline, no framing.
pub const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; \
     form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

pub const STYLE: &str = include_str!("style.css");

/// Counts times down, refreshes pages, and logs out.
pub const SCRIPT: &str = include_str!("script.js");

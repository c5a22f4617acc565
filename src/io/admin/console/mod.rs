//! The HTML pages of the web console.
//!
//! `server::admin` collects the data and checks permissions. This module only renders the values that it is
//! given.
//!
//! | module | purpose |
//! |---|---|
//! | [`action`] | operator actions and their confirmation pages |
//! | [`audit`] | the audit records of all members |
//! | [`chart`] | line charts of the last hour |
//! | [`clients`] | the cells that describe a live session |
//! | [`gaps`] | the members that a page lacks |
//! | [`history`] | the recent changes of a subtree, and the sessions that made them |
//! | [`html`] | tables and the layout that all pages share |
//! | [`overview`] | the home page: problems, members by site, and this server's statistics |
//! | [`member_report`](crate::control::member_report) | the messages that members exchange to collect data for the console |
//! | [`sessions`] | lists of live and ended sessions |
//! | [`text`] | makes spaces and invisible characters visible |
//! | [`tree`] | the tree browser: a znode's data, ACL and children, and the search by name |
//! | [`units`] | formatting of counts, sizes and times |
//! | [`usage`] | the busiest clients, limits, and the largest subtrees |
//! | [`watches`] | who watches which znode |
//!
//! # Invariants
//!
//! * All markup comes from `maud` templates, which escape every value. Nothing is inserted unescaped.
//! * The only requests that change anything are POSTs from the confirmation form of an [`action`].
//! * Stylesheets and scripts are loaded only from this server. The content security policy enforces this.

pub mod action;
pub(crate) mod audit;
pub(crate) mod chart;
mod clients;
pub(crate) mod gaps;
pub(crate) mod history;
pub(crate) mod html;
pub(crate) mod overview;
pub(crate) mod sessions;
mod text;
pub(crate) mod tree;
pub mod units;
pub mod usage;
pub(crate) mod watches;

pub(crate) use html::{Cell, Frame};

/// The content security policy of every page. It forbids resources from other origins, inline scripts and
/// styles, and embedding the page in a frame.
pub(crate) const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; \
     form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// The console's stylesheet.
pub(crate) const STYLE: &str = include_str!("style.css");

/// The console's script. It updates countdowns, refreshes pages and implements logging out.
pub(crate) const SCRIPT: &str = include_str!("script.js");

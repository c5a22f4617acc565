//! The messages between the commands and a running server, and those with which one member asks another.
//!
//! The two sides can be of different releases. A field therefore keeps its name and its meaning, and a new field has a
//! default.
//!
//! | module | channel |
//! |---|---|
//! | [`problem`], [`headroom`], [`turned_away`], [`learners`] | the four-letter word `hlth` |
//! | [`reload_socket`], [`client_facts`], [`activity`] | the reload socket |
//! | [`session_secret`] | `hlth`, the reload socket and inquiries |
//! | [`sessions`] | the rescue socket |
//! | [`member_report`] | inquiries on the election port |
//! | [`query`] | the client port |
//! | [`views`] | the client port and inquiries |

pub mod activity;
pub mod client_facts;
pub mod headroom;
pub mod learners;
pub mod member_report;
pub mod problem;
pub mod query;
pub mod reload_socket;
pub mod session_secret;
pub mod sessions;
pub mod turned_away;
pub mod views;

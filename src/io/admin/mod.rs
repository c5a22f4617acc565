//! The administrative interfaces: four-letter words, HTTP admin commands and the web console.
//!
//! This module only formats responses. It reads the server's state through the traits [`StatusSource`] and
//! [`AdminSource`], which the `server` module implements, so the output can be tested without a running
//! server.
//!
//! | module | purpose |
//! |---|---|
//! | [`word`] | the four-letter words and their whitelist |
//! | [`fourlw`] | the responses to four-letter words |
//! | [`status`] | the [`StatusSource`] trait and the data types that it returns |
//! | [`envi`] | the output of `envi` |
//! | `lists`, [`text`] | long text responses and the limit on their size |
//! | [`command_limiter`] | rate and concurrency limits for expensive commands |
//! | [`command`] | the table of HTTP admin commands |
//! | [`answers`], `members` | the responses to HTTP admin commands |
//! | [`facts`] | the additional server state that HTTP admin commands need |
//! | [`json`] | JSON output in ZooKeeper's format |
//! | [`console`] | the HTML pages of the web console |
//!
//! The server handles a connection that starts with a four-letter word as follows:
//!
//! ```text
//! word = Word::parse(first4)?          // `None` means that the bytes are a frame length
//! argument = read words.argument_len(word) bytes
//! response = words.answer(word, argument, &source, now)  // may block: do not call on a reactor thread
//! write response.text; close; drop(response.permit)
//! ```
//!
//! # Invariants
//!
//! * Commands access the server only through [`StatusSource`] and [`AdminSource`].
//! * The memory that commands use is bounded: each response has a maximum size, and only a limited number of
//!   expensive commands run at the same time.

pub(crate) mod answers;
pub(crate) mod command;
pub(crate) mod command_limiter;
pub mod console;
pub(crate) mod envi;
pub(crate) mod facts;
pub(crate) mod fourlw;
#[cfg(test)]
mod golden;
pub(crate) mod json;
mod lists;
mod members;
pub(crate) mod status;
pub(crate) mod text;
pub(crate) mod word;

pub use command::Command;
pub(crate) use facts::{AdminSource, MemberFacts, ObserverRow, UsageFacts};
#[cfg(test)]
pub(crate) use fourlw::render;
pub(crate) use fourlw::{FourLetterWords, WordResponse};
pub(crate) use status::{
    ConfStatus, ConnectionRow, ConnectionSession, ConnectionVisitor, DataWatchCounts, DirSizes,
    ExpiryBuckets, ItemVisitor, ListItem, MonitorStatus, QuorumConf, ServerStatus, SessionsStatus,
    StatusSource,
};
pub use word::{Whitelist, Word};

//! What all commands use: errors, exit statuses, output, progress reports, limits and small formats.

// This module must be declared first, so that its macros are in scope in the modules below.
#[macro_use]
pub(crate) mod output;

pub(crate) mod age;
pub mod error;
pub mod exit;
pub(crate) mod input;
pub(crate) mod limits;
pub(crate) mod list_file;
pub(crate) mod owner;
pub(crate) mod pacer;
pub mod progress;
pub(crate) mod txn_text;
pub(crate) mod window;

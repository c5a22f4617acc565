//! Parses and validates the server's configuration.
//!
//! The inputs are zoo.cfg, Java system properties (from the command line, the environment or files such as
//! `java.env`), the dynamic configuration file, `myid` and the JAAS file. [`load()`] checks every setting
//! against the key table in [`keys`]. It returns typed [`Settings`] together with [`Findings`], the errors,
//! warnings and notes to show to the operator.
//!
//! # Invariants
//!
//! * This module does no I/O. The caller supplies the environment and a way to read files.
//! * No type in this module prints a secret.

pub mod access;
mod credentials;
mod digest_algorithm;
pub mod dynamic;
pub mod effective;
pub mod fair_share;
pub mod finding;
pub mod flags;
pub mod grammar;
mod identity;
mod interval;
pub mod jaas;
mod java_paths;
mod java_values;
pub mod keys;
pub mod load;
pub mod myid;
pub(crate) mod parsed_values;
pub mod properties;
pub mod quorum;
pub mod report;
mod rules;
mod second_site;
pub(crate) mod secret;
mod secret_files;
pub mod selector;
pub mod settings;
pub mod shell;
pub mod sources;
pub mod suggest;
pub mod tls_names;
mod tls_rules;
mod value_lints;
pub mod values;

pub use finding::{ConfigLocation, Findings, Severity};
pub use identity::ConfiguredId;
pub use load::{LoadedConfig, load};
pub use secret::Secret;
pub use settings::Settings;
pub use sources::Invocation;
pub use sources::{ConfigFileReader, LoadRequest};

//! One table of keys; zoo.cfg, properties, JAAS text in; typed settings and findings out.
//!
//! # Invariants
//!
//! * Pure: whatever has to be read is read by the caller.
//! * No secret is printed by any type of this module.

mod credentials;
pub mod describe;
mod digest_algorithm;
pub mod dynamic;
pub mod fair_share;
pub mod finding;
pub mod flags;
mod identity;
mod interval;
pub mod jaas;
mod java_values;
pub mod keys;
pub mod load;
pub mod parsed_values;
pub mod properties;
pub mod quorum;
pub mod report;
mod rules;
mod second_site;
pub mod secret;
mod secret_files;
pub mod settings;
pub mod shell;
pub mod sources;
pub mod suggest;
pub mod tls_names;
mod tls_rules;
mod value_lints;
pub mod values;

pub use finding::{EXIT_BAD_CONFIG, Finding, Findings, Place, Severity};
pub use identity::ConfiguredId;
pub use load::{Loaded, load};
pub use secret::Secret;
pub use settings::Settings;
pub use sources::{Files, Invocation, Request};

//! Security tests: authentication with passwords, Kerberos tickets and certificates, rejection of forged
//! identities, and the diagnoses of `oxkeeper doctor`.

mod audit_disk;
mod config_check;
mod cves;
mod dns_outage;
mod doctor;
mod forged_identities;
mod health;
mod inputs;
mod kerberos;
mod login;
mod outgoing_login;
mod tls;
mod unauthorized_peers;

use oxkeeper_test_support::{self as support, need};

support::test_program!();
support::load_generator!();

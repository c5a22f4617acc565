//! Security tests: authentication with passwords, Kerberos tickets and certificates, rejection of forged
//! identities, and the diagnoses of `oxkeeper doctor`.

mod checked;
mod cves;
mod doctor;
mod forged;
#[path = "support/ensemble/mod.rs"]
mod harness;
mod intruders;
mod kerberos;
mod login;
mod outward;
mod support;
mod tls;
#[allow(dead_code)] // other test binaries use the rest of this module
#[path = "process/wire.rs"]
mod wire;

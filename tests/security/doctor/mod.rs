//! Checks that `oxkeeper doctor` diagnoses each common Kerberos failure of a ZooKeeper installation.
//!
//! Each test creates a real fault in the KDC, a keytab, the clock, a JAAS file, name resolution or the
//! server, and doctor has to find it without a hint. Most tests check the healthy state first, in which the
//! finding must not appear. Every run must finish within ten seconds and report the expected code, a cause,
//! and a remedy that fits the case.
//!
//! The case numbers in these tests are the row numbers of the table of Kerberos and ACL messages in
//! `docs/reference/authentication.md`.

mod files;
mod keys;
mod logins;
mod realm;
mod replay;
mod report;
mod server;
mod sessions;
mod tls;

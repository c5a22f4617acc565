//! TLS for the client, quorum and HTTP ports, built on rustls.
//!
//! ZooKeeper has one group of TLS settings for each use, such as `ssl.*` for clients and `ssl.quorum.*` for
//! connections between servers. Such a group is called a *side* here. [`ServerTls`] accepts connections with
//! the settings of one side, and [`ClientTls`] opens them. A server reloads its key stores, trust stores and
//! revocation lists when the files change.
//!
//! | module | purpose |
//! |---|---|
//! | [`server`], [`client`] | accept and open TLS connections |
//! | [`quorum`] | combines the two for connections between ensemble members |
//! | [`offer`] | records what clients present in their handshakes |
//! | [`members`] | warns if the members' certificates do not match the `server.N` lines |
//! | [`unify`] | detects TLS on ports that also accept plaintext |
//! | [`material`] | loads the key, trusted certificates and revocation lists of one side |
//! | [`store`], [`crl`] | read key stores, certificate files and revocation lists |
//! | [`keys`] | chooses among the keys of a key store |
//! | [`renewal`] | detects changed files, and decides whether they may replace the ones in use |
//! | [`expiry`] | determines when chains and revocation lists expire |
//! | [`revocable`] | ends open connections whose certificate is revoked |
//! | [`engine`] | selects protocol versions and cipher suites by their Java names |
//! | [`trust`], [`hosts`], [`purpose`] | verify certificate chains, host names and key usages |
//! | [`peers`] | provides the certificate verifiers that rustls calls |
//! | [`path`], [`policies`] | verify the chains that rustls-webpki rejects |
//! | [`revocation`] | parses revocation lists, and checks certificates against them |
//! | [`signature`], [`pss`] | verify handshake signatures, and support RSASSA-PSS keys |
//! | [`weak`] | identifies weak signatures and short keys |
//! | [`certificate`], [`name`] | parse certificates, and format subjects as Java does |
//! | [`fips`] | describes the restrictions of the FIPS build |
//! | [`refusal`], [`error`] | describe failed handshakes and configuration errors |
//!
//! # Invariants
//!
//! * The peer's certificate is verified, and its identity determined, before any application data from the
//!   connection is processed.
//! * Every file has a size limit. Every handshake has a timeout, and the number of concurrent incoming
//!   handshakes is limited.
//! * If a reload fails, the previous keys and certificates remain in use.
//! * No decision depends on a DNS lookup.

pub mod ca_expiry;
pub mod certificate;
pub(crate) mod client;
pub mod crl;
pub(crate) mod engine;
pub(crate) mod error;
pub mod expiry;
pub(crate) mod fips;
pub mod hosts;
mod keys;
pub mod material;
pub mod members;
pub mod name;
pub mod notice;
pub(crate) mod offer;
mod path;
pub(crate) mod peers;
mod policies;
mod pss;
pub mod purpose;
pub mod quorum;
pub mod refusal;
pub mod renewal;
pub mod revocable;
mod revocation;
pub mod server;
mod signature;
pub mod store;
#[cfg(test)]
mod tests;
pub mod trust;
pub(crate) mod unify;
pub(crate) mod weak;

pub(crate) use client::ClientTls;
pub use error::TlsError;
pub(crate) use renewal::{Audience, ReloadOutcome};
pub(crate) use server::{ServerTls, TlsRole, X509Identity};

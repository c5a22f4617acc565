//! The SASL mechanism DIGEST-MD5 (RFC 2831), client and server, compatible with ZooKeeper's Java
//! implementation.
//!
//! ```text
//! client                               server
//! (empty)                          ->
//!                                  <-  realm, nonce, charset, algorithm
//! username, cnonce, response, ...  ->
//!                                  <-  rspauth
//! ```
//!
//! Both sides are state machines without I/O. The caller supplies the nonce and the peer's tokens, and gets
//! back the tokens to send and the result. [`mechanism`] adapts them to rsasl.
//!
//! The only supported quality of protection is `auth`. There is no SASL security layer, and encryption is
//! left to TLS.
//!
//! # Invariants
//!
//! * The server accepts at most one response to a challenge, whether or not that response is correct.
//! * The server stores password hashes (HA1) rather than passwords, and compares digests in constant time.
//! * An unknown user and a wrong password produce the same error and take the same amount of work.

mod client;
mod directives;
mod hash;
pub(crate) mod mechanism;
mod server;
mod users;

#[cfg(test)]
mod tests;

pub use client::{ClientStep, DigestClient, DigestCredentials};
pub use server::{DigestServer, DigestServerStep};
pub use users::DigestConfig;

/// The number of random bytes in a nonce. Its Base64 form has 32 characters.
pub const NONCE_BYTES: usize = 24;

/// The names used on client connections. The resulting `digest-uri` is `zookeeper/zk-sasl-md5`.
pub const CLIENTS: DigestNames = DigestNames { service: "zookeeper", host: "zk-sasl-md5" };

/// The names used between ensemble members.
pub const QUORUM: DigestNames = DigestNames { service: "zookeeper-quorum", host: "zk-quorum-sasl-md5" };

/// The fixed SASL service and host names that both sides of an exchange must agree on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DigestNames {
    /// The SASL protocol name.
    pub service: &'static str,
    /// The SASL server name. It is also used as the realm.
    pub host: &'static str,
}

impl DigestNames {
    /// Returns the value of the `digest-uri` directive.
    fn uri(self) -> String {
        format!("{}/{}", self.service, self.host)
    }
}

/// Returns whether FIPS mode forbids DIGEST-MD5. That is the case in a FIPS build, and if `fips-mode=true` is
/// set explicitly. `written` is the explicit value of that key, if there is one.
///
/// ZooKeeper's default for `fips-mode` is `true`. The default is ignored here, because enforcing it would
/// break clusters that currently use DIGEST-MD5.
pub(crate) const fn forbidden_by_fips(written: Option<bool>) -> bool {
    cfg!(feature = "fips") || matches!(written, Some(true))
}

//! What the caller supplies to accept Kerberos tickets: the keys, the name mapping and a sink for metrics.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use crate::auth::sasl::{AuthRefusal, Mechanism};

/// The settings needed to accept Kerberos tickets.
#[derive(Clone, PartialEq, Eq)]
pub struct GssapiConfig {
    /// The path of the keytab.
    pub keytab: PathBuf,
    /// The configured principal: `zookeeper/host@REALM`, `zookeeper/host`, `zookeeper@REALM`, or just the
    /// service name. Only its first component, the service name, restricts which tickets are accepted. A
    /// ticket may be for any host of that service whose key is in the keytab.
    pub principal: String,
    /// The path of the replay cache, in a directory that only this server writes to. With `None`, the library
    /// uses its default replay cache.
    pub replay_cache: Option<PathBuf>,
}

impl fmt::Debug for GssapiConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} from {}", self.principal, self.keytab.display())
    }
}

/// Maps an authenticated name to the id that ACLs use, or refuses it. The name is a full Kerberos principal
/// or a DIGEST-MD5 user name.
pub type NameMapper = Arc<dyn Fn(Mechanism, &str) -> Result<String, AuthRefusal> + Send + Sync>;

/// Receives measurements from successful Kerberos authentications.
pub trait KerberosMetrics: Send + Sync {
    /// Records how many milliseconds the client's clock is ahead of the server's. The value is negative if
    /// the client's clock is behind.
    fn skew_ms(&self, _ms: i64) {}
    /// Records which key decrypted a ticket: the service principal, the key version and the encryption type.
    fn key(&self, _service: &str, _kvno: u32, _enctype: i32) {}
}

/// Discards all measurements.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoKerberosMetrics;

impl KerberosMetrics for NoKerberosMetrics {}

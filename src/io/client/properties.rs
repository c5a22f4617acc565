//! The names of the system properties that ZooKeeper's Java client reads to authenticate.
//!
//! A client uses these properties without validating them, whereas a server's settings are checked against
//! the key table in [`keys`]. If a server reads the same property, its name is taken from that table.

use crate::config::keys;

/// `false` disables SASL.
pub const SASL_ENABLED: &str = "zookeeper.sasl.client";
/// The name of the client's JAAS section.
pub(crate) const JAAS_SECTION: &str = "zookeeper.sasl.clientconfig";
/// The service name in the server's principal.
pub const SERVICE_NAME: &str = "zookeeper.sasl.client.username";
/// The server's full principal.
pub const SERVER_PRINCIPAL: &str = "zookeeper.server.principal";
/// Whether the server's principal is built from its canonical host name.
pub(crate) const CANONICALIZE_HOSTNAME: &str = "zookeeper.sasl.client.canonicalize.hostname";

pub(crate) const SERVER_REALM: &str = keys::SERVER_REALM.entry().property;
pub(crate) const FIPS_MODE: &str = keys::FIPS_MODE.entry().property;
pub const JAAS_CONFIG: &str = keys::JAAS_CONFIG.entry().property;
pub const JUTE_MAXBUFFER: &str = keys::JUTE_MAXBUFFER.entry().property;
pub const KRB5_CONF: &str = keys::KRB5_CONF.entry().property;
/// The default Kerberos realm.
pub const KRB5_REALM: &str = keys::KRB5_REALM.entry().property;
/// The KDCs of that realm.
pub const KRB5_KDC: &str = keys::KRB5_KDC.entry().property;

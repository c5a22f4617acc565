//! Determines the server principal that a client requests a ticket for.
//!
//! The rules are those of the Java client (`SaslServerPrincipal`, followed by `PrincipalName` in the JDK):
//!
//! * The name is the configured principal if there is one, and `<username>/<host>` otherwise. The host is
//!   converted to lower case.
//! * The realm is the configured one if there is one. Otherwise it is the realm of the host according to
//!   `[domain_realm]`, or the default realm. The realm of the client's own principal is used only as a last
//!   resort, which the caller supplies.
//!
//! This module does no I/O. The caller passes in the results from DNS and krb5.conf.

use std::net::IpAddr;

/// The settings that determine the server's principal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceRule {
    /// `zookeeper.server.principal`: the server's principal, with or without a realm.
    pub principal: Option<String>,
    /// `zookeeper.sasl.client.username`: the service name, used if `principal` is not set.
    pub username: String,
    /// `zookeeper.sasl.client.canonicalize.hostname`: whether to use the host's canonical DNS name.
    pub canonicalize: bool,
    /// `zookeeper.server.realm`: the server's realm, used if `principal` does not include one.
    pub realm: Option<String>,
}

impl Default for ServiceRule {
    fn default() -> ServiceRule {
        ServiceRule { principal: None, username: "zookeeper".to_owned(), canonicalize: true, realm: None }
    }
}

/// The placeholder for the host name in `quorum.auth.kerberos.servicePrincipal`.
const HOST_PLACEHOLDER: &str = "_HOST";

impl ServiceRule {
    /// Returns the rule for connecting to another ensemble member. `pattern` is the value of
    /// `quorum.auth.kerberos.servicePrincipal`. If its host component is `_HOST`, that is replaced by `host`
    /// in lower case.
    pub(crate) fn between_servers(pattern: &str, host: &str, realm: Option<String>) -> ServiceRule {
        let principal = match pattern.split_once('/') {
            Some((name, HOST_PLACEHOLDER)) => format!("{name}/{}", host.to_lowercase()),
            Some((name, rest)) => match rest.strip_prefix(HOST_PLACEHOLDER).filter(|r| r.starts_with('@')) {
                Some(realm) => format!("{name}/{}{realm}", host.to_lowercase()),
                None => pattern.to_owned(),
            },
            None => pattern.to_owned(),
        };
        ServiceRule { principal: Some(principal), realm, ..ServiceRule::default() }
    }

    /// Returns whether [`ServiceRule::name`] needs the canonical name of the host.
    pub fn wants_canonical(&self) -> bool {
        self.principal.is_none() && self.canonicalize
    }

    /// Returns the server's full principal.
    ///
    /// `canonical` is the host's canonical name, if it was looked up. It is ignored in favor of `host` if it
    /// is just an IP address. `realm_of` maps a host to its realm.
    pub fn name(&self, host: &str, canonical: Option<&str>, realm_of: impl Fn(&str) -> String) -> String {
        let name = match &self.principal {
            Some(principal) => principal.clone(),
            None => {
                let canonical =
                    canonical.filter(|c| self.canonicalize && !c.is_empty() && c.parse::<IpAddr>().is_err());
                format!("{}/{}", self.username, canonical.unwrap_or(host))
            }
        };
        let (local, realm) = match name.split_once('@') {
            Some((local, realm)) => (local, Some(realm)),
            None => (name.as_str(), self.realm.as_deref()),
        };
        let (local, host) = match local.split_once('/') {
            Some((service, host)) => {
                let host = host.to_lowercase();
                (format!("{service}/{host}"), host)
            }
            None => (local.to_owned(), String::new()),
        };
        let realm = realm.map_or_else(|| realm_of(&host), str::to_owned);
        format!("{local}@{realm}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_principal_is_derived_as_in_java() {
        let plain = ServiceRule::default();
        let name = |rule: &ServiceRule, host, canonical| rule.name(host, canonical, |_| "R".to_owned());
        assert!(plain.wants_canonical());
        assert_eq!(name(&plain, "zk1", Some("zk1.example.com")), "zookeeper/zk1.example.com@R");
        assert_eq!(name(&plain, "zk1", None), "zookeeper/zk1@R");
        for address in ["10.0.0.1", "::1"] {
            assert_eq!(name(&plain, "zk1", Some(address)), "zookeeper/zk1@R");
        }
        assert_eq!(name(&plain, "10.0.0.1", Some("10.0.0.1")), "zookeeper/10.0.0.1@R");
        let typed = ServiceRule { canonicalize: false, ..ServiceRule::default() };
        assert!(!typed.wants_canonical());
        assert_eq!(name(&typed, "zk1", Some("other")), "zookeeper/zk1@R");
        let named = ServiceRule { username: "zk".into(), realm: Some("S".into()), ..ServiceRule::default() };
        assert_eq!(name(&named, "h", None), "zk/h@S");
    }

    #[test]
    fn the_realm_is_the_hosts_and_its_name_is_in_lower_case() {
        let realm_of = |host: &str| if host.ends_with(".far") { "FAR" } else { "NEAR" }.to_owned();
        let plain = ServiceRule::default();
        assert_eq!(plain.name("ZK1.Far", None, realm_of), "zookeeper/zk1.far@FAR");
        assert_eq!(plain.name("zk1", Some("ZK1.near"), realm_of), "zookeeper/zk1.near@NEAR");
        let principal = |name: &str| ServiceRule { principal: Some(name.into()), ..ServiceRule::default() };
        assert_eq!(principal("zookeeper/ZK1.Far").name("x", None, realm_of), "zookeeper/zk1.far@FAR");
        assert_eq!(principal("zookeeper/ZK1@Near").name("x", None, realm_of), "zookeeper/zk1@Near");
    }

    #[test]
    fn a_configured_principal_wins() {
        let rule = |principal: &str, realm: Option<&str>| ServiceRule {
            principal: Some(principal.into()),
            realm: realm.map(Into::into),
            ..ServiceRule::default()
        };
        let mrs = rule("zookeeper/hadoop.hadoop.com", None);
        assert!(!mrs.wants_canonical());
        let name = |rule: ServiceRule| rule.name("10.1.1.1", None, |_| "HADOOP.COM".to_owned());
        assert_eq!(name(mrs), "zookeeper/hadoop.hadoop.com@HADOOP.COM");
        assert_eq!(name(rule("z/h@X", Some("Y"))), "z/h@X");
        assert_eq!(name(rule("z/h", Some("Y"))), "z/h@Y");
    }

    #[test]
    fn host_placeholder_is_replaced_between_members() {
        let of = |pattern: &str| {
            ServiceRule::between_servers(pattern, "ZK1.Example.com", None).name("", None, |_| "R".to_owned())
        };
        assert_eq!(of("zkquorum/_HOST"), "zkquorum/zk1.example.com@R");
        assert_eq!(of("zkquorum/_HOST@S"), "zkquorum/zk1.example.com@S");
        assert_eq!(of("zkquorum/localhost"), "zkquorum/localhost@R");
        assert_eq!(of("zkquorum/_HOSTS"), "zkquorum/_hosts@R");
        assert_eq!(of("zkquorum"), "zkquorum@R");
    }
}

//! Host name verification: checks whether a certificate is valid for a DNS name or an IP address.
//!
//! The rules are Java's. They include a fallback to the common name, because the certificates in ZooKeeper's
//! administrator's guide, and those at many sites, have no alternative names.
//!
//! # Invariants
//!
//! * Expected names come from the configuration, and the peer's address comes from the socket. There are no
//!   forward or reverse DNS lookups, so DNS cannot influence the result.
//! * The common name is ignored if an alternative name is a DNS name, or is of the same kind as the host.

use std::net::IpAddr;

use rustls::pki_types::{CertificateDer, ServerName};

use super::certificate::{ALTERNATIVE_NAMES, Certificate, DNS_NAME, IP_ADDRESS, NAME_CONSTRAINTS};
use super::error::TlsError;

/// Formats the hosts of a certificate as a comma-separated list, for use in messages.
pub fn describe_hosts(certificate: &CertificateDer<'_>) -> String {
    let hosts = Certificate::read(certificate).and_then(|certificate| certificate.hosts());
    match hosts {
        Ok(hosts) if !hosts.is_empty() => hosts.join(", "),
        _ => "no host".to_owned(),
    }
}

/// Parses a list of DNS names and IP addresses. `key` is the setting that the error message refers to.
///
/// # Errors
///
/// Returns an error for the first entry that is neither a DNS name nor an IP address.
pub(crate) fn parse_server_names(names: &[String], key: &str) -> Result<Vec<ServerName<'static>>, TlsError> {
    let name = |text: &String| {
        server_name(text).ok_or_else(|| {
            let what = format!("{key}: {} is neither a DNS name nor an IP address", text.escape_debug());
            TlsError::config(what, "use a comma-separated list of DNS names and IP addresses")
        })
    };
    names.iter().map(name).collect()
}

/// Parses a DNS name or an IP address. An IPv6 address may be enclosed in brackets.
pub fn server_name(host: &str) -> Option<ServerName<'static>> {
    let host = host.trim();
    let bare = host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host);
    ServerName::try_from(bare.to_owned()).ok()
}

/// Returns whether the certificate names `host`.
pub fn is_valid_for_host(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let Some(certificate) = Certificate::read(certificate).ok().filter(|read| read.hosts().is_ok()) else {
        return false;
    };
    let (tag, host) = general_name(host);
    let matches = |name: &[u8]| if tag == DNS_NAME { dns_name_matches(name, &host) } else { name == host };
    let names = || certificate.extension_items(ALTERNATIVE_NAMES);
    if names().any(|name| name.tag == DNS_NAME || name.tag == tag) {
        return names().any(|name| name.tag == tag && matches(name.value));
    }
    certificate.common_name().is_some_and(|name| match name.parse::<IpAddr>() {
        Ok(address) => tag == IP_ADDRESS && matches(&general_name(&address.into()).1),
        Err(_) => tag == DNS_NAME && matches(name.as_bytes()),
    })
}

/// Returns the tag and the bytes that represent `host` in a certificate. DNS names are in lower case.
fn general_name(host: &ServerName<'_>) -> (u8, Vec<u8>) {
    let text = host.to_str();
    match text.parse() {
        Ok(IpAddr::V4(address)) => (IP_ADDRESS, address.octets().to_vec()),
        Ok(IpAddr::V6(address)) => (IP_ADDRESS, address.octets().to_vec()),
        Err(_) => (DNS_NAME, text.trim_end_matches('.').as_bytes().to_ascii_lowercase()),
    }
}

/// Returns whether `pattern` matches `host`. The first of several labels may contain a `*`, which matches any
/// text without a dot.
fn dns_name_matches(pattern: &[u8], host: &[u8]) -> bool {
    let pattern = pattern.to_ascii_lowercase();
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return pattern == host };
    let prefix = &pattern[..star];
    let suffix = &pattern[star + 1..];
    let matched = host.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
    !prefix.contains(&b'.') && suffix.contains(&b'.') && matched.is_some_and(|text| !text.contains(&b'.'))
}

/// Returns whether the name constraints of `authority` allow `host` (RFC 5280, section 4.2.1.10).
pub(super) fn may_certify(authority: &Certificate<'_>, host: &ServerName<'_>) -> bool {
    const PERMITTED: u8 = 0xa0;
    let (tag, host) = general_name(host);
    let is_within = if tag == DNS_NAME { is_in_domain } else { is_in_network };
    authority.extension_items(NAME_CONSTRAINTS).all(|subtrees| {
        let bases = subtrees.children().elements().filter_map(|subtree| subtree.children().optional(tag));
        let matches: Vec<bool> = bases.map(|base| is_within(&host, base.value)).collect();
        matches.is_empty() || matches.contains(&true) == (subtrees.tag == PERMITTED)
    })
}

fn is_in_domain(host: &[u8], domain: &[u8]) -> bool {
    let labels = host.strip_suffix(domain.to_ascii_lowercase().as_slice());
    labels.is_some_and(|labels| matches!(labels, [] | [.., b'.']) || matches!(domain, [] | [b'.', ..]))
}

/// `network` is an address followed by a mask.
fn is_in_network(address: &[u8], network: &[u8]) -> bool {
    let (base, mask) = network.split_at(network.len() / 2);
    base.len() == address.len()
        && address.iter().zip(base).zip(mask).all(|((own, base), mask)| (own ^ base) & mask == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::reason::Reason;
    use crate::config::Settings;
    use crate::tls::material::Material;
    use crate::tls::trust::{AllowedHosts, Trust};

    /// Creates a self-signed certificate with the given alternative names and common name.
    fn certificate(names: &[&str], common_name: &str) -> CertificateDer<'static> {
        let names: Vec<String> = names.iter().map(|n| (*n).to_owned()).collect();
        let mut params = rcgen::CertificateParams::new(names).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
        params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    /// Creates a `Trust` with a single trusted certificate.
    fn trust() -> std::sync::Arc<Trust> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        let made = rcgen::generate_simple_self_signed(vec!["ca".to_owned()]).unwrap();
        std::fs::write(&path, made.cert.pem()).unwrap();
        let mut side = Settings::default().tls.client;
        side.trust_store.location = Some(path);
        Trust::new(&Material::load(&side, "ssl.").unwrap()).unwrap()
    }

    #[test]
    fn listed_names_and_the_peer_address_are_accepted() {
        let (from, trust): (IpAddr, _) = ("10.0.0.7".parse().unwrap(), trust());
        let hosts = |names: &[&str], own_address| {
            let names: Vec<String> = names.iter().map(|n| (*n).to_owned()).collect();
            AllowedHosts::Listed {
                names: parse_server_names(&names, "ssl.allowedNames").unwrap(),
                allow_peer_address: own_address,
            }
        };
        let check = |hosts: AllowedHosts, shown: &CertificateDer<'static>, from: IpAddr| {
            hosts.check(std::slice::from_ref(shown), from, &trust)
        };
        let by_name = certificate(&["ZK1.example"], "x");
        let by_address = certificate(&["10.0.0.7"], "x");
        assert!(check(AllowedHosts::Any, &certificate(&[], "x"), from).is_ok());
        assert!(check(hosts(&["zk1.EXAMPLE"], false), &by_name, from).is_ok());
        assert!(check(hosts(&[], true), &by_address, from).is_ok());
        assert!(check(hosts(&[], true), &by_address, "::ffff:10.0.0.7".parse().unwrap()).is_ok());
        for (hosts, shown) in [
            (hosts(&["zk2.example"], true), &by_name),
            (hosts(&["zk1.example"], false), &by_address),
            (hosts(&[], true), &by_name),
            (hosts(&["10.0.0.8"], false), &by_address),
        ] {
            assert_eq!(check(hosts, shown, from).unwrap_err().reason, Reason::TlsHost);
        }
        assert!(check(hosts(&["10.0.0.7"], false), &by_address, "10.0.0.9".parse().unwrap()).is_ok());
        assert!(check(hosts(&["[::1]"], false), &certificate(&["::1"], "x"), from).is_ok());
        assert!(parse_server_names(&["a b".to_owned()], "ssl.allowedNames").is_err());
    }

    #[test]
    fn a_common_name_is_a_host_only_without_alternative_names() {
        let fits = |names: &[&str], common_name: &str, host: &str| {
            is_valid_for_host(&certificate(names, common_name), &server_name(host).unwrap())
        };
        for (common_name, host, fit) in [
            ("zk1.example", "ZK1.example", true),
            ("zk1", "zk1", true),
            ("10.0.0.7", "10.0.0.7", true),
            ("*.hdp.example", "zk1.hdp.example", true),
            ("*.hdp.example", "a.zk1.hdp.example", false),
            ("*.example", "zk1.example", true),
            ("zk*.example", "zk1.example", true),
            ("zk*.example", "app.example", false),
            ("zk1.*.example", "zk1.a.example", false),
            ("*", "zk1", false),
            ("*.0.0.7", "10.0.0.7", false),
            ("zk1.example", "zk2.example", false),
            ("", "zk1.example", false),
        ] {
            assert_eq!(fits(&[], common_name, host), fit, "{common_name} for {host}");
        }
        assert!(
            !fits(&["zk2.example"], "zk1.example", "zk1.example"),
            "alternative names take precedence over the common name"
        );
        assert!(fits(&["10.0.0.7"], "zk1.example", "zk1.example"));
        assert!(!fits(&["10.0.0.7"], "10.0.0.8", "10.0.0.8"));
    }

    #[test]
    fn name_constraints_apply_to_hosts() {
        use rcgen::GeneralSubtree::{DnsName, IpAddress};
        let mut params = rcgen::CertificateParams::default();
        params.name_constraints = Some(rcgen::NameConstraints {
            permitted_subtrees: vec![
                DnsName("Corp.example".into()),
                IpAddress("10.1.0.0/16".parse().unwrap()),
            ],
            excluded_subtrees: vec![DnsName(".lab.corp.example".into())],
        });
        let made = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
        let permits =
            |host| may_certify(&Certificate::read(made.der()).unwrap(), &server_name(host).unwrap());
        assert!(["corp.example", "ZK1.corp.example", "10.1.2.3"].into_iter().all(permits));
        assert!(!["mycorp.example", "zk1.lab.corp.example", "10.2.0.1", "::1"].into_iter().any(permits));
    }
}

//! Validates the TLS settings, and reports those that are unsupported, missing or weaken security.
//!
//! # Invariants
//!
//! * Settings that the `tls` module would reject at startup are already errors here, so that `oxkeeper check`
//!   reports them.

use std::path::PathBuf;

use super::finding::{Findings, Severity, clip};
use super::keys::{self, PREFIX, TlsKeys, TypedKey};
use super::parsed_values::ParsedValues;
use super::report::{KeyReport, KeyVerdict};
use super::settings::{ClientAuth, Settings, StoreKind, TlsSide};
use super::tls_names::{PROTOCOLS, SUITES, unknown, versions};

/// The prefix of the metrics listener's TLS keys.
const METRICS: &str = "metricsProvider.ssl.";

/// The keys that findings about one kind of connection refer to. The `Option` fields are `None` for the
/// metrics listener, which has no such keys.
struct SideKeys {
    prefix: &'static str,
    protocol: Option<TypedKey<String>>,
    enabled_protocols: TypedKey<Vec<String>>,
    ciphersuites: TypedKey<Vec<String>>,
    key_store: TypedKey<PathBuf>,
    trust_store: TypedKey<PathBuf>,
    crl: Option<TypedKey<bool>>,
}

impl SideKeys {
    const METRICS: SideKeys = SideKeys {
        prefix: METRICS,
        protocol: None,
        enabled_protocols: keys::METRICS_PROVIDER_SSL_ENABLED_PROTOCOLS,
        ciphersuites: keys::METRICS_PROVIDER_SSL_CIPHERSUITES,
        key_store: keys::METRICS_PROVIDER_SSL_KEY_STORE_LOCATION,
        trust_store: keys::METRICS_PROVIDER_SSL_TRUST_STORE_LOCATION,
        crl: None,
    };

    fn of(tls: &TlsKeys) -> SideKeys {
        SideKeys {
            prefix: tls.prefix,
            protocol: Some(tls.protocol),
            enabled_protocols: tls.enabled_protocols,
            ciphersuites: tls.ciphersuites,
            key_store: tls.key_store.location,
            trust_store: tls.trust_store.location,
            crl: Some(tls.crl),
        }
    }
}

/// Checks the TLS settings for clients, for the quorum and for the metrics listener. Key stores and trust
/// stores are required only where TLS is enabled.
pub(crate) fn check(given: &ParsedValues, settings: &Settings, findings: &mut Findings) {
    let client = &settings.client;
    let clients = client.secure_client_port.is_some() || client.port_unification;
    check_side(given, &SideKeys::of(&keys::CLIENT_TLS), &settings.tls.client, clients, findings);
    let quorum = &settings.quorum;
    let servers = quorum.is_distributed() && (quorum.ssl_quorum || quorum.port_unification);
    check_side(given, &SideKeys::of(&keys::QUORUM_TLS), &settings.tls.quorum, servers, findings);
    let metrics = &settings.metrics;
    let scraped = metrics.prometheus && metrics.https_port.is_some();
    check_side(given, &SideKeys::METRICS, &metrics.tls, scraped, findings);
    let admin = &settings.admin;
    if admin.enable_server && admin.need_client_auth && !admin.force_https {
        let key = keys::ADMIN_NEED_CLIENT_AUTH;
        let what = "the admin server also accepts plain HTTP, which needs no client certificate";
        findings.warn_for(given, key, what, "set admin.forceHttps=true");
    }
    if clients && settings.auth.ssl_auth_provider != "x509" {
        let what = format!(
            "{} is not supported, because client certificates always use the x509 scheme",
            clip(&settings.auth.ssl_auth_provider)
        );
        findings.error_for(given, keys::SSL_AUTH_PROVIDER, what, "remove this setting");
    }
}

/// Downgrades errors to warnings for TLS and metrics keys whose feature is disabled. Those keys are never
/// read, and ZooKeeper also starts with such a configuration.
pub(crate) fn downgrade_unused_errors(settings: &Settings, findings: &mut Findings, keys: &mut [KeyReport]) {
    let client = &settings.client;
    let quorum = &settings.quorum;
    let admin = &settings.admin;
    let metrics = &settings.metrics;
    let between = quorum.is_distributed() && (quorum.ssl_quorum || quorum.port_unification);
    let https = admin.enable_server && (admin.force_https || admin.port_unification);
    // The first matching prefix decides, so `ssl.quorum.` must precede `ssl.`.
    let sides = [
        // The admin server uses the quorum's certificates for HTTPS.
        (keys::QUORUM_TLS.prefix, between || https),
        (keys::CLIENT_TLS.prefix, client.secure_client_port.is_some() || client.port_unification),
        (METRICS, metrics.prometheus && metrics.https_port.is_some()),
        ("metricsProvider.http", metrics.prometheus),
    ];
    let is_idle = |key: &str| {
        let key = key.strip_prefix(PREFIX).unwrap_or(key);
        sides.iter().find(|(prefix, _)| key.starts_with(prefix)).is_some_and(|(_, used)| !used)
    };
    for finding in &mut findings.0 {
        if finding.severity == Severity::Error && finding.key.as_deref().is_some_and(is_idle) {
            finding.severity = Severity::Warning;
            finding.message.push_str("; the key is ignored while the feature that uses it is disabled");
        }
    }
    for key in keys.iter_mut().filter(|key| is_idle(&key.key)) {
        if matches!(key.verdict, KeyVerdict::Wrong { .. } | KeyVerdict::Refused { .. }) {
            key.verdict =
                KeyVerdict::NoMeaning { why: "the feature that uses this key is disabled".to_owned() };
        }
    }
}

/// Checks the TLS keys of one kind of connection. `used` says whether TLS is enabled for these connections.
fn check_side(given: &ParsedValues, tls: &SideKeys, side: &TlsSide, used: bool, findings: &mut Findings) {
    let prefix = tls.prefix;
    check_protocols(given, tls, side, findings);
    check_suites(given, tls.ciphersuites, side, findings);
    for (key, store) in [(tls.key_store, &side.key_store), (tls.trust_store, &side.trust_store)] {
        let by_name = store
            .location
            .as_ref()
            .is_some_and(|l| l.extension().is_some_and(|e| e.eq_ignore_ascii_case("bcfks")));
        if store.kind == Some(StoreKind::Bcfks) || (store.kind.is_none() && by_name) {
            let remedy = "convert it with keytool -importkeystore -srcstoretype BCFKS -deststoretype PKCS12";
            findings.error_for(
                given,
                key,
                "the store is in the BCFKS format, which is not supported",
                remedy,
            );
        }
    }
    if let Some(key) = tls.crl
        && side.crl
        && side.crl_path.is_empty()
    {
        let what = "this key is true, but no file with a certificate revocation list is configured";
        findings.error_for(given, key, what, format!("add {prefix}crlPath=/path/to/list.pem"));
    }
    if !used {
        return;
    }
    let key = tls.key_store;
    if side.key_store.location.is_none() {
        let mut remedy = "set this key to the file that holds the server's key and certificate".to_owned();
        if prefix == keys::CLIENT_TLS.prefix {
            remedy.push_str(", or remove secureClientPort and client.portUnification");
        }
        findings.error_for(given, key, "TLS is enabled, but no key store is configured", remedy);
    }
    let key = tls.trust_store;
    // A member also opens connections, for which the separate store does not count.
    let has_separate_store = prefix == keys::CLIENT_TLS.prefix && side.server_trust_store.location.is_some();
    if side.trust_store.location.is_none() && !has_separate_store && side.client_auth != ClientAuth::None {
        let off = if prefix == METRICS {
            "need.client.auth=false and metricsProvider.ssl.want.client.auth=false"
        } else {
            "clientAuth=none"
        };
        let remedy = format!(
            "set this key to the file that holds the trusted CA certificates, or set {prefix}{off} to \
             stop requesting client certificates"
        );
        findings.error_for(
            given,
            key,
            "client certificates are requested, but no trust store is configured",
            remedy,
        );
    }
}

fn check_protocols(given: &ParsedValues, tls: &SideKeys, side: &TlsSide, findings: &mut Findings) {
    let enabled = tls.enabled_protocols;
    for name in unknown(&side.enabled_protocols, &PROTOCOLS) {
        let what = format!("the protocol {} is not supported", clip(name));
        findings.warn_for(given, enabled, what, "use TLSv1.3, TLSv1.2 or both");
    }
    let versions = versions(side.protocol.as_deref(), &side.enabled_protocols);
    let (location, name) = match tls.protocol {
        Some(protocol) if side.enabled_protocols.is_empty() => (given.location_of(protocol), protocol.id()),
        _ => (given.location_of(enabled), enabled.id()),
    };
    if versions.is_empty() {
        findings.error(
            &location,
            name,
            "this setting does not allow any supported TLS version",
            "use TLSv1.3, TLSv1.2 or both",
        );
    } else if versions == ["TLSv1.3"] && tls.prefix == keys::CLIENT_TLS.prefix {
        let what = "only TLS 1.3 is enabled, but clients older than ZooKeeper 3.9 use TLS 1.2 by default";
        // ZooKeeper 3.9.6 does not apply `ssl.protocol` to its client port, so such clients may exist.
        if side.enabled_protocols.is_empty() {
            let remedy =
                "remove this key to allow both versions, or confirm it with ssl.enabledProtocols=TLSv1.3";
            findings.warn(&location, name, what, remedy);
        } else {
            findings.note(&location, name, what, "remove this key to allow both versions");
        }
    }
}

fn check_suites(given: &ParsedValues, key: TypedKey<Vec<String>>, side: &TlsSide, findings: &mut Findings) {
    let missing = unknown(&side.ciphersuites, &SUITES);
    if missing.is_empty() {
        return;
    }
    if missing.len() == side.ciphersuites.len() {
        let remedy = "list suites that use AES-GCM or ChaCha20 (TLS_AES_*, TLS_ECDHE_*), or remove this key";
        findings.error_for(given, key, "none of these cipher suites is supported", remedy);
    } else {
        let what =
            format!("these cipher suites are not supported and are ignored: {}", clip(&missing.join(", ")));
        findings.warn_for(
            given,
            key,
            what,
            "remove them; suites that use CBC or lack forward secrecy are not available",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::super::values::ConfigValue;
    use super::super::{ConfigLocation, Findings, Severity};
    use super::*;

    fn found(entries: &[(&str, &str)]) -> Vec<(Severity, String)> {
        let mut given = ParsedValues::default();
        for (id, text) in entries {
            let value = match text.parse::<bool>() {
                Ok(flag) => ConfigValue::Bool(flag),
                Err(_) => {
                    text.parse().map_or_else(|_| ConfigValue::Text((*text).to_owned()), ConfigValue::Int)
                }
            };
            given.insert((*id).to_owned(), value, ConfigLocation::line("zoo.cfg", 1));
        }
        let mut findings = Findings::default();
        check(&given, &Settings::read(&given), &mut findings);
        findings.0.into_iter().map(|f| (f.severity, f.key.unwrap_or_default())).collect()
    }

    #[test]
    fn settings_that_would_fail_at_startup_are_errors() {
        let error = |key: &str| (Severity::Error, key.to_owned());
        let port = ("secureClientPort", "2281");
        assert_eq!(found(&[port]), [error("ssl.keyStore.location"), error("ssl.trustStore.location")]);
        let key = ("ssl.keyStore.location", "/k.pem");
        assert_eq!(found(&[port, key, ("ssl.clientAuth", "NONE")]), []);
        let whole = [port, key, ("ssl.trustStore.location", "/t.pem")];
        assert_eq!(found(&whole), []);
        let with = |more: (&str, &str)| found(&[whole.as_slice(), &[more]].concat());
        assert_eq!(with(("ssl.crl", "true")), [error("ssl.crl")]);
        assert_eq!(with(("ssl.enabledProtocols", "TLSv1")).last(), Some(&error("ssl.enabledProtocols")));
        assert_eq!(with(("ssl.ciphersuites", "TLS_RSA_WITH_AES_128_CBC_SHA")), [error("ssl.ciphersuites")]);
        assert_eq!(with(("ssl.authProvider", "mine")), [error("ssl.authProvider")]);
        assert_eq!(
            with(("ssl.quorum.trustStore.location", "/t.bcfks")),
            [error("ssl.quorum.trustStore.location")]
        );
    }

    #[test]
    fn requiring_certificates_while_allowing_plain_http_is_a_warning() {
        let key = "admin.needClientAuth";
        assert_eq!(found(&[(key, "true")]), [(Severity::Warning, key.into())]);
        assert_eq!(found(&[(key, "true"), ("admin.forceHttps", "true")]), []);
    }

    #[test]
    fn a_partly_usable_setting_is_not_an_error() {
        let suites = "TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA";
        assert_eq!(found(&[("ssl.ciphersuites", suites)]), [(Severity::Warning, "ssl.ciphersuites".into())]);
        assert_eq!(found(&[("ssl.protocol", "TLSv1.3")]), [(Severity::Warning, "ssl.protocol".into())]);
    }
}

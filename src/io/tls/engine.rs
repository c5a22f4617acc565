//! Configures the rustls crypto provider (AWS-LC) with the protocol versions and cipher suites that the
//! settings allow.
//!
//! # Invariants
//!
//! * If versions or suites are configured, no others are offered. If none of them is supported, startup fails
//!   instead of falling back to the defaults.
//! * A protocol version is enabled only if at least one of its cipher suites is enabled. TLS 1.2 and TLS 1.3
//!   have no suites in common.

use std::io;
use std::sync::{Arc, LazyLock};

use rustls::crypto::{CipherSuiteCommon, CryptoProvider, aws_lc_rs};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion, Tls12CipherSuite};

use super::error::TlsError;
use super::fips::FIPS;
use crate::config::settings::TlsSide;
use crate::config::tls_names;

/// The number of records that a TLS 1.2 connection may send. That version cannot change its key, so the connection ends
/// then.
///
/// rustls allows AES-GCM 2^24 records, which a busy connection sends within hours. It assumes that each has 16 KiB,
/// whereas most of ours have about 100 bytes. An observer's advantage in telling the ciphertext from random data is at
/// most `blocks^2 / 2^129`, which at this limit is 2^-43 for such records, and 2^-29 after 16 PiB of full ones.
const TLS12_RECORDS: u64 = 1 << 40;

/// The provider's TLS 1.2 suites, with a limit of at least [`TLS12_RECORDS`].
static TLS12_SUITES: LazyLock<Vec<Tls12CipherSuite>> = LazyLock::new(|| {
    let raise = |suite| match suite {
        SupportedCipherSuite::Tls12(suite) => {
            Some(with_record_limit(suite, suite.common.confidentiality_limit.max(TLS12_RECORDS)))
        }
        SupportedCipherSuite::Tls13(_) => None,
    };
    aws_lc_rs::default_provider().cipher_suites.into_iter().filter_map(raise).collect()
});

pub(super) fn with_record_limit(suite: &Tls12CipherSuite, confidentiality_limit: u64) -> Tls12CipherSuite {
    Tls12CipherSuite { common: CipherSuiteCommon { confidentiality_limit, ..suite.common }, ..*suite }
}

pub(super) fn is_record_limit(error: &io::Error) -> bool {
    error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>())
        == Some(&rustls::Error::EncryptError)
}

/// Logs the cause if a write has failed at the limit of records. The library's own error does not name it.
pub(crate) fn warn_at_record_limit(error: &io::Error) {
    if is_record_limit(error) {
        tracing::warn!(
            "tls: closed a TLS 1.2 connection that has sent the {TLS12_RECORDS} records that one key may protect; its \
             peer can reconnect, and TLS 1.3 has no such limit"
        );
    }
}

/// The crypto provider and protocol versions for one group of TLS settings.
#[derive(Debug, Clone)]
pub struct Engine {
    /// The provider, restricted to the configured cipher suites.
    pub provider: Arc<CryptoProvider>,
    /// The enabled protocol versions.
    pub versions: Vec<&'static SupportedProtocolVersion>,
}

impl Engine {
    /// Builds the engine for `side`. `prefix` is the common prefix of its settings, such as `ssl.`, and is
    /// used in error messages.
    ///
    /// # Errors
    ///
    /// Returns an error if no supported combination of version and suite remains, or if the FIPS build would
    /// use an uncertified algorithm.
    pub(crate) fn of(side: &TlsSide, prefix: &str) -> Result<Engine, TlsError> {
        let mut provider = aws_lc_rs::default_provider();
        for suite in &mut provider.cipher_suites {
            if let Some(raised) = TLS12_SUITES.iter().find(|raised| raised.common.suite == suite.suite()) {
                *suite = SupportedCipherSuite::Tls12(raised);
            }
        }
        let asked: Vec<&str> = side.ciphersuites.iter().map(|s| s.trim()).filter(|s| !s.is_empty()).collect();
        if !asked.is_empty() {
            // Keep the configured order, because it is the server's order of preference. Suites that rustls
            // does not implement are skipped.
            let known = std::mem::take(&mut provider.cipher_suites);
            let of_name = |name: &&str| known.iter().find(|suite| java_name(suite) == **name).copied();
            provider.cipher_suites = asked.iter().filter_map(of_name).collect();
        }
        let names = tls_names::versions(side.protocol.as_deref(), &side.enabled_protocols);
        if names.is_empty() {
            let what = format!(
                "{prefix}enabledProtocols and {prefix}protocol do not allow any supported TLS version"
            );
            return Err(TlsError::config(what, "list TLSv1.3, TLSv1.2 or both, or remove these settings"));
        }
        let has_suite = |v: &&SupportedProtocolVersion| {
            provider.cipher_suites.iter().any(|s| s.version().version == v.version)
        };
        let versions: Vec<_> = names.into_iter().map(version).filter(has_suite).collect();
        if versions.is_empty() {
            let what = format!("{prefix}ciphersuites has no suite that the enabled TLS versions can use");
            let remedy = "list AES-GCM or ChaCha20 suites (TLS_AES_*, TLS_ECDHE_*), or remove the setting";
            return Err(TlsError::config(what, remedy));
        }
        if FIPS && !provider.fips() {
            let what = format!(
                "{prefix}ciphersuites includes a suite that is not FIPS-certified, and this is the \
                     FIPS build"
            );
            return Err(TlsError::config(what, "list only AES-GCM suites, or remove the setting"));
        }
        Ok(Engine { provider: Arc::new(provider), versions })
    }
}

fn version(name: &str) -> &'static SupportedProtocolVersion {
    if name == "TLSv1.3" { &rustls::version::TLS13 } else { &rustls::version::TLS12 }
}

/// Returns the suite's name as Java and IANA spell it. rustls uses the prefix `TLS13_` instead of `TLS_` for
/// TLS 1.3 suites.
fn java_name(suite: &SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.strip_prefix("TLS13_").map_or_else(|| name.to_owned(), |rest| format!("TLS_{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    fn side(protocols: &str, suites: &str) -> TlsSide {
        let list = |text: &str| text.split(',').filter(|s| !s.is_empty()).map(str::to_owned).collect();
        let mut side = Settings::default().tls.client;
        (side.enabled_protocols, side.ciphersuites) = (list(protocols), list(suites));
        side
    }

    #[cfg(not(feature = "fips"))]
    #[test]
    fn every_suite_of_the_table_is_in_the_engine_and_no_other() {
        let suites = aws_lc_rs::default_provider().cipher_suites;
        let mut names: Vec<String> = suites.iter().map(java_name).collect();
        let mut table: Vec<String> = tls_names::SUITES.iter().map(|s| (*s).to_owned()).collect();
        names.sort();
        table.sort();
        assert_eq!(names, table);
    }

    #[cfg(feature = "fips")]
    #[test]
    fn the_fips_build_offers_nothing_that_is_not_certified() {
        let engine = Engine::of(&side("", ""), "ssl.").unwrap();
        assert!(engine.provider.fips());
        let names: Vec<String> = engine.provider.cipher_suites.iter().map(java_name).collect();
        assert!(names.iter().all(|name| name.contains("_GCM_")), "{names:?}");
    }

    #[test]
    fn no_suite_ends_a_tls_1_2_connection_early_and_tls_1_3_keeps_its_key_updates() {
        for listed in ["", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"] {
            for suite in &Engine::of(&side("", listed), "ssl.").unwrap().provider.cipher_suites {
                match suite {
                    SupportedCipherSuite::Tls12(own) => {
                        assert!(own.common.confidentiality_limit >= 1 << 40, "{own:?}")
                    }
                    SupportedCipherSuite::Tls13(own) => {
                        assert_ne!(own.common.confidentiality_limit, TLS12_RECORDS)
                    }
                }
            }
        }
    }

    #[test]
    fn configured_suites_are_offered_in_the_configured_order() {
        let both = Engine::of(&side("", ""), "ssl.").unwrap();
        assert_eq!(both.versions.len(), 2);
        let listed = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
        let engine = Engine::of(&side("", listed), "ssl.").unwrap();
        let names: Vec<String> = engine.provider.cipher_suites.iter().map(java_name).collect();
        assert_eq!(names, ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"]);
        assert_eq!(engine.versions, [&rustls::version::TLS12], "no suite of TLS 1.3 is listed");
    }

    #[test]
    fn the_error_names_the_setting_if_no_version_or_suite_remains() {
        let why = |protocols: &str, suites: &str| {
            Engine::of(&side(protocols, suites), "ssl.").unwrap_err().to_string()
        };
        assert!(why("TLSv1.1", "").contains("ssl.enabledProtocols"));
        assert!(why("", "TLS_RSA_WITH_AES_128_CBC_SHA").contains("ssl.ciphersuites"));
        assert!(why("TLSv1.2", "TLS_AES_128_GCM_SHA256").contains("ssl.ciphersuites"));
    }
}

//! Fuzz targets for the key stores that operators install and the certificates that peers present.

use oxkeeper::tls::store;
use oxkeeper_core::config::Secret;

/// The password of the stores in the corpus.
const PASSWORD: &str = "changeit";

fn opens(data: &[u8]) -> bool {
    store::parse(data, &Secret::new(PASSWORD)).is_ok()
}

/// Checks that every key in a parsed store has a certificate chain, and that `Debug` output hides the key.
fn check_store(data: &[u8]) {
    if let Ok(entries) = store::parse(data, &Secret::new(PASSWORD)) {
        assert!(entries.keys.iter().all(|entry| !entry.chain.is_empty()));
        assert!(entries.keys.iter().all(|entry| format!("{entry:?}").contains("***")));
    }
    let _ = store::parse(data, &Secret::default());
}

/// The DER content of a distinguished name, or a complete certificate.
pub mod subject {
    use oxkeeper::tls::certificate::Certificate;
    use oxkeeper::tls::name::rfc2253;

    pub fn decode(data: &[u8]) -> bool {
        rfc2253(data).is_ok() || Certificate::read(data).is_ok_and(|c| c.name().is_ok())
    }

    pub fn check(data: &[u8]) {
        if let Ok(text) = rfc2253(data) {
            assert!(text.contains('=') && !text.contains('\0'));
            assert_eq!(rfc2253(data), Ok(text));
        }
        if let Ok(certificate) = Certificate::read(data) {
            assert_eq!(certificate.name(), rfc2253(certificate.subject));
            assert!(certificate.serial_text().len() <= 2 * certificate.serial.len());
            let both = certificate.not_before.min(certificate.not_after);
            assert!(!certificate.is_valid_at(both - 1));
        }
    }
}

/// A Java key store (JKS). Its body is also parsed without checking the hash at the end, which the fuzzer
/// cannot compute.
pub mod jks {
    use super::{PASSWORD, Secret, check_store, opens};
    use oxkeeper::tls::store::jks::{MAGIC, parse_without_hash};

    pub fn decode(data: &[u8]) -> bool {
        data.starts_with(&MAGIC) && opens(data)
    }

    pub fn check(data: &[u8]) {
        if data.starts_with(&MAGIC) {
            check_store(data);
        }
        let body = data.get(..data.len().saturating_sub(20)).unwrap_or_default();
        if let Ok(entries) = parse_without_hash(body, &Secret::new(PASSWORD)) {
            assert!(entries.keys.iter().all(|entry| !entry.chain.is_empty()));
        }
    }
}

/// A PKCS #12 store. As in production, it is passed to OpenSSL only after a check of how expensive it would
/// be to open.
pub mod pkcs12 {
    use super::{check_store, opens};
    use oxkeeper::tls::store::pkcs12::check_structure;

    pub fn decode(data: &[u8]) -> bool {
        check_structure(data).is_ok() && opens(data)
    }

    pub fn check(data: &[u8]) {
        let looked = check_structure(data);
        assert_eq!(check_structure(data), looked);
        if looked.is_ok() {
            check_store(data);
        }
    }
}

/// PEM files with certificates, keys and revocation lists.
pub mod pem {
    use super::{check_store, opens};
    use oxkeeper::tls::crl;

    pub fn decode(data: &[u8]) -> bool {
        opens(data)
    }

    pub fn check(data: &[u8]) {
        check_store(data);
        assert_eq!(crl::parse(data), crl::parse(data));
    }
}

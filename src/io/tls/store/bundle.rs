//! Parses certificates in the binary forms that CAs return: DER, and PKCS#7 bundles.

use super::super::certificate::Certificate;
use super::{BadStore, ber};
use crate::limits::TLS_STORE_ENTRIES;
use crate::types::der::{Der, INTEGER, Malformed, OID, SEQUENCE, SET};

/// The OID of PKCS#7's `signedData` content type.
const SIGNED_DATA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 2];

/// Returns whether `bytes` begin with a `SEQUENCE` that is long enough to hold a certificate. Text never does.
pub(super) fn is_binary(bytes: &[u8]) -> bool {
    matches!(bytes, [SEQUENCE, 0x80..=0x84, ..])
}

/// Returns whether `bytes` begin like a PKCS#7 bundle.
pub(super) fn is_pkcs7(bytes: &[u8]) -> bool {
    bytes.windows(SIGNED_DATA.len()).take(9).any(|window| window == SIGNED_DATA)
}

/// Returns the certificates of all consecutive DER certificates and PKCS#7 bundles at the start of `bytes`.
///
/// # Errors
///
/// Returns an error if there is another binary structure, or if there are too many certificates.
pub(super) fn parse(mut bytes: &[u8]) -> Result<Vec<Vec<u8>>, BadStore> {
    let mut found = Vec::new();
    while is_binary(bytes) {
        if is_pkcs7(bytes) {
            let bundle = ber::take_as_der(&mut bytes).and_then(|der| pkcs7_certificates(&der));
            found.extend(bundle.map_err(|_| BadStore::Malformed("has a malformed or empty PKCS#7 bundle"))?);
        } else {
            let element = Der(bytes).element().ok().filter(|der| Certificate::read(der.whole).is_ok());
            let der = element.ok_or(BadStore::Malformed("has DER data that is not a certificate"))?.whole;
            found.push(der.to_vec());
            bytes = &bytes[der.len()..];
        }
        if found.len() > TLS_STORE_ENTRIES {
            return Err(BadStore::TooLarge);
        }
    }
    Ok(found)
}

/// Returns the certificates of a `SignedData` structure (RFC 2315, section 9.1). There is at least one.
fn pkcs7_certificates(der: &[u8]) -> Result<Vec<Vec<u8>>, Malformed> {
    let mut content = Der(der).expect(SEQUENCE)?.children();
    content.expect(OID)?;
    let mut signed = content.expect(0xa0)?.children().expect(SEQUENCE)?.children();
    // The version, the digest algorithms and the signed content precede the certificates.
    for tag in [INTEGER, SET, SEQUENCE] {
        signed.expect(tag)?;
    }
    let mut list = signed.expect(0xa0)?.children();
    let mut found = Vec::new();
    while found.is_empty() || !list.is_empty() {
        let der = list.element()?.whole;
        Certificate::read(der)?;
        found.push(der.to_vec());
    }
    Ok(found)
}

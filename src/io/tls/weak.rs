//! Identifies weak certificates: those signed with SHA-1 or an older hash, and those with a short RSA key.
//!
//! SHA-1 and MD5 are no longer collision resistant, and RSA keys under 2048 bits are no longer considered
//! secure (NIST SP 800-131A), so such a certificate does not authenticate its owner. The verifiers reject it
//! with a generic error. This module provides a message that names the certificate and its weakness, both for
//! refusals and for warnings when a store is loaded.

use std::sync::Arc;

use rustls::{CertificateError, OtherError};

use super::certificate::Certificate;
use super::pss::RSASSA_PSS;
use crate::types::der::{BIT_STRING, Der, INTEGER, OID, SEQUENCE};

/// The minimum length of an RSA key, in bits.
const MIN_RSA_BITS: usize = 2048;
/// The OID of `rsaEncryption`.
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
pub(super) const SHA_1: &str = "SHA-1";
/// The OIDs of signature algorithms that use a broken hash function, each with the name of the hash.
const WEAK_SIGNATURES: [(&[u8], &str); 6] = [
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 5], SHA_1),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1], SHA_1),
    (&[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 3], SHA_1),
    (&[0x2b, 0x0e, 3, 2, 29], SHA_1),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4], "MD5"),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 2], "MD2"),
];

/// A message that names a weak certificate and its weakness.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct WeakCertificate(pub String);

impl From<WeakCertificate> for CertificateError {
    fn from(weak: WeakCertificate) -> CertificateError {
        CertificateError::Other(OtherError(Arc::new(weak)))
    }
}

/// Returns the name of the hash function if the signature algorithm with this OID uses a broken one.
pub(super) fn broken_hash(algorithm: &[u8]) -> Option<&'static str> {
    WEAK_SIGNATURES.iter().find(|(id, _)| *id == algorithm).map(|(_, hash)| *hash)
}

/// Returns a description if the certificate is signed with a broken hash function. Returns `None` for a
/// self-issued certificate, whose signature is irrelevant to trust.
pub(crate) fn check_signature(certificate: &Certificate<'_>) -> Option<WeakCertificate> {
    let hash = broken_hash(certificate.signature_algorithm)?;
    let title = certificate.display_name();
    (!certificate.is_self_issued())
        .then(|| WeakCertificate(format!("the certificate {title} is signed with {hash}")))
}

/// Returns a description if the certificate has an RSA key that is too short.
pub(crate) fn check_key(certificate: &Certificate<'_>) -> Option<WeakCertificate> {
    let bits = rsa_bits(certificate.public_key).filter(|bits| *bits < MIN_RSA_BITS)?;
    Some(WeakCertificate(format!(
        "the certificate {} has an RSA key of {bits} bits",
        certificate.display_name()
    )))
}

/// Returns the length of an RSA public key in bits, or `None` for any other type of key.
fn rsa_bits(public_key: &[u8]) -> Option<usize> {
    let mut info = Der(public_key).expect(SEQUENCE).ok()?.children();
    if ![RSA, RSASSA_PSS].contains(&info.expect(SEQUENCE).ok()?.children().expect(OID).ok()?.value) {
        return None;
    }
    // The key is a `BIT STRING`, whose first byte is the number of unused bits.
    let key = info.expect(BIT_STRING).ok()?.value.get(1..)?;
    let modulus = Der(key).expect(SEQUENCE).ok()?.children().expect(INTEGER).ok()?.value;
    let digits: Vec<u8> = modulus.iter().copied().skip_while(|b| *b == 0).collect();
    Some(digits.len() * 8 - digits.first().map_or(0, |b| b.leading_zeros() as usize))
}

//! Identifies weak certificates: those signed with SHA-1 or an older hash, and those with a short RSA key.
//!
//! SHA-1 and MD5 are no longer collision resistant, and RSA keys under 2048 bits are no longer considered
//! secure (NIST SP 800-131A), so such a certificate does not authenticate its owner. rustls-webpki rejects it
//! with a generic signature error. This module replaces that error with one that names the certificate and
//! its weakness, and provides the same text for warnings when a store is loaded.
//!
//! # Invariants
//!
//! * This module only produces messages. It never accepts a certificate that rustls-webpki rejects.
//! * The signature on a certificate in the trust store is never reported as the cause of an error, because
//!   that signature is not verified.

use std::fmt;
use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};

use super::certificate::Certificate;
use crate::types::der::{Der, INTEGER, OID, SEQUENCE};

/// The minimum length of an RSA key, in bits.
const MIN_RSA_BITS: usize = 2048;
/// The OID of `rsaEncryption`.
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
/// The OIDs of signature algorithms that use a broken hash function, each with the name of the hash.
const WEAK_SIGNATURES: [(&[u8], &str); 6] = [
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 5], "SHA-1"),
    (&[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1], "SHA-1"),
    (&[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 3], "SHA-1"),
    (&[0x2b, 0x0e, 3, 2, 29], "SHA-1"),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4], "MD5"),
    (&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 2], "MD2"),
];

/// A message that names a weak certificate and its weakness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WeakCertificate(pub String);

impl fmt::Display for WeakCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for WeakCertificate {}

/// Returns a description if the certificate is signed with a broken hash function. Returns `None` for a
/// self-issued certificate, whose signature is irrelevant to trust.
pub(crate) fn check_signature(certificate: &Certificate<'_>) -> Option<WeakCertificate> {
    let (_, hash) = WEAK_SIGNATURES.iter().find(|(id, _)| *id == certificate.signature_algorithm)?;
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
    if info.expect(SEQUENCE).ok()?.children().expect(OID).ok()?.value != RSA {
        return None;
    }
    // The key is a `BIT STRING` (tag 3), whose first byte is the number of unused bits.
    let key = info.expect(0x03).ok()?.value.get(1..)?;
    let modulus = Der(key).expect(SEQUENCE).ok()?.children().expect(INTEGER).ok()?.value;
    let digits: Vec<u8> = modulus.iter().copied().skip_while(|b| *b == 0).collect();
    Some(digits.len() * 8 - digits.first().map_or(0, |b| b.leading_zeros() as usize))
}

/// If `error` is a signature error and a weak certificate is involved, returns an error that names that
/// certificate. Otherwise returns `error` unchanged. `shown` are the certificates that the peer sent.
pub(crate) fn explain<'a>(
    error: Error,
    shown: impl Iterator<Item = &'a [u8]> + Clone,
    trusted: &'a [Vec<u8>],
) -> Error {
    use CertificateError as E;
    let of_signature = matches!(
        &error,
        Error::InvalidCertificate(
            E::BadSignature
                | E::UnsupportedSignatureAlgorithmContext { .. }
                | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
        )
    );
    if !of_signature {
        return error;
    }
    // Look for a weak signature in the peer's chain first. Then look for a short key, either in that chain or
    // in a trusted CA that issued part of it.
    let read = |der: &'a [u8]| Certificate::read(der).ok();
    let chain = shown.clone().filter(|der| !trusted.iter().any(|known| known == der)).filter_map(read);
    let issues = |c: &Certificate<'_>| shown.clone().filter_map(read).any(|s| s.issuer == c.subject);
    let authorities = trusted.iter().filter_map(|der| read(der)).filter(issues);
    let weak = chain.clone().find_map(|c| check_signature(&c));
    match weak.or_else(|| chain.chain(authorities).find_map(|c| check_key(&c))) {
        Some(weak) => E::Other(OtherError(Arc::new(weak))).into(),
        None => error,
    }
}

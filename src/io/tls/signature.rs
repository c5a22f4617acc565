//! Verifies signatures with the algorithms of the TLS library, given only a public key.
//!
//! The functions that rustls provides for this take a certificate, and reject many that Java accepts.

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::alg_id::RSA_ENCRYPTION;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, PeerMisbehaved, ProtocolVersion, SignatureScheme,
};

use super::certificate::Certificate;
use super::{pss, weak};
use crate::types::der::{BIT_STRING, Der, Malformed, SEQUENCE};

/// The schemes that TLS 1.3 allows in certificates, but not in a handshake.
const PKCS1_SCHEMES: [SignatureScheme; 3] =
    [SignatureScheme::RSA_PKCS1_SHA256, SignatureScheme::RSA_PKCS1_SHA384, SignatureScheme::RSA_PKCS1_SHA512];

/// Verifies that the owner of the certificate `der` has signed the handshake.
///
/// # Errors
///
/// Returns an error if the signature is wrong, or if its scheme does not suit the key or the TLS version.
pub(super) fn verify_handshake(
    version: ProtocolVersion,
    message: &[u8],
    der: &[u8],
    signed: &DigitallySignedStruct,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<(), Error> {
    let certificate = Certificate::read(der).map_err(|_| CertificateError::BadEncoding)?;
    let (key_type, key) =
        split_public_key(certificate.public_key).map_err(|_| CertificateError::BadEncoding)?;
    let rsa = RSA_ENCRYPTION;
    let (scheme, key_type) = match pss::schemes(key_type).find(|scheme| scheme.own == signed.scheme) {
        Some(scheme) => (scheme.ordinary, &*rsa),
        None => (signed.scheme, key_type),
    };
    let is_tls13 = version == ProtocolVersion::TLSv1_3;
    let is_forbidden = is_tls13 && PKCS1_SCHEMES.contains(&scheme);
    let (_, algorithms) = supported
        .mapping
        .iter()
        .find(|(known, _)| *known == scheme && !is_forbidden)
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    // In TLS 1.3 an ECDSA scheme also determines the curve, which is that of its first algorithm.
    let mut algorithms = algorithms.iter().take(if is_tls13 { 1 } else { usize::MAX });
    let algorithm = algorithms.find(|algorithm| *algorithm.public_key_alg_id() == *key_type);
    if algorithm.is_some_and(|algorithm| algorithm.verify_signature(key, message, signed.signature()).is_ok())
    {
        return Ok(());
    }
    Err(weak::check_key(&certificate).map_or(CertificateError::BadSignature, Into::into).into())
}

/// Returns whether `issuer` has signed the certificate or revocation list `der` with a supported algorithm.
pub(super) fn is_signed_by(
    der: &[u8],
    issuer: &Certificate<'_>,
    supported: &WebPkiSupportedAlgorithms,
) -> bool {
    let verify = || -> Result<bool, Malformed> {
        let (key_type, key) = split_public_key(issuer.public_key)?;
        let mut fields = Der(der).expect(SEQUENCE)?.children();
        let message = fields.expect(SEQUENCE)?.whole;
        let (signature_type, signature) = algorithm_and_bits(fields)?;
        Ok(supported.all.iter().any(|algorithm| {
            *algorithm.public_key_alg_id() == *key_type
                && *algorithm.signature_alg_id() == *signature_type
                && algorithm.verify_signature(key, message, signature).is_ok()
        }))
    };
    verify() == Ok(true)
}

/// Splits a `SubjectPublicKeyInfo` into the contents of its `AlgorithmIdentifier` and the key.
pub(super) fn split_public_key(info: &[u8]) -> Result<(&[u8], &[u8]), Malformed> {
    algorithm_and_bits(Der(info).expect(SEQUENCE)?.children())
}

fn algorithm_and_bits(mut fields: Der<'_>) -> Result<(&[u8], &[u8]), Malformed> {
    let algorithm = fields.expect(SEQUENCE)?.value;
    // The first byte of a bit string is the number of unused bits.
    Ok((algorithm, fields.expect(BIT_STRING)?.value.strip_prefix(&[0]).ok_or(Malformed)?))
}

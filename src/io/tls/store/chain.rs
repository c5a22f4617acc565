//! Finds a key's certificate and its issuers among the certificates of a store, which may be in any order.
//!
//! This only determines what is sent to peers. It makes no trust decisions.

use openssl::pkey::{PKey, Private};
use openssl::x509::X509;

use crate::limits::TLS_CHAIN_CERTIFICATES;

/// Returns whether the certificate `der` contains the public half of `key`.
pub(super) fn certifies(der: &[u8], key: &PKey<Private>) -> bool {
    X509::from_der(der)
        .and_then(|certificate| certificate.public_key())
        .is_ok_and(|public| public.public_eq(key))
}

/// Builds a certificate chain that starts with `own` and continues with its direct and indirect issuers in
/// `others`. A cross-signed CA appears once for each of its certificates, because peers may trust either
/// root. Root certificates are omitted, because peers must already have them in their trust store.
pub(super) fn chain_from(own: Vec<u8>, others: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let candidates: Vec<_> = others.iter().filter_map(|der| Some((der, X509::from_der(der).ok()?))).collect();
    let mut chain = vec![own];
    for index in 0..TLS_CHAIN_CERTIFICATES {
        let current = chain.get(index).and_then(|der| X509::from_der(der).ok());
        let Some(current) = current.filter(|current| !is_root(current)) else { break };
        for (der, issuer) in &candidates {
            if may_have_issued(issuer, &current) && !is_root(issuer) && !chain.contains(der) {
                chain.push(der.to_vec());
            }
        }
        chain.truncate(TLS_CHAIN_CERTIFICATES);
    }
    chain
}

/// Returns whether `der` is a root certificate that has issued a certificate in `chain`.
pub(super) fn is_root_of(der: &[u8], chain: &[Vec<u8>]) -> bool {
    let mut chain = chain.iter().filter_map(|der| X509::from_der(der).ok());
    X509::from_der(der)
        .is_ok_and(|root| chain.any(|issued| may_have_issued(&root, &issued)) && is_root(&root))
}

fn may_have_issued(issuer: &X509, certificate: &X509) -> bool {
    let key_ids = issuer.subject_key_id().zip(certificate.authority_key_id());
    issuer.subject_name().try_cmp(certificate.issuer_name()).is_ok_and(|order| order.is_eq())
        && (key_ids.is_none_or(|(own, wanted)| own.as_slice() == wanted.as_slice())
            || is_signed_by(certificate, issuer))
}

/// Returns whether the certificate is self-signed. Equal names are not enough: when a CA changes its key, it
/// issues a link certificate to its own name, which peers that know only the old key need.
fn is_root(certificate: &X509) -> bool {
    // Key identifiers come first, because a host's policy may forbid verifying an old root's SHA-1 signature.
    let has_key_ids = certificate.subject_key_id().and(certificate.authority_key_id()).is_some();
    may_have_issued(certificate, certificate) && (has_key_ids || is_signed_by(certificate, certificate))
}

fn is_signed_by(certificate: &X509, issuer: &X509) -> bool {
    issuer.public_key().and_then(|key| certificate.verify(&key)).unwrap_or(false)
}

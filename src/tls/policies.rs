//! Certificates whose policies are marked critical.
//!
//! rustls-webpki refuses every critical extension that it does not process, and it processes no policies. They
//! decide about a chain only where one of its certificates demands an explicit policy (RFC 5280, section 6.1.2):
//! all others are read here as if their policies were not marked critical.
//!
//! # Invariants
//!
//! * Signatures are verified over the certificates as they were signed.
//! * Where a certificate of a chain demands an explicit policy, critical policies stay refused.

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};

use super::certificate::{Certificate, Extension};
use crate::types::der::{Der, SEQUENCE};

/// `certificatePolicies`, `policyMappings` and `inhibitAnyPolicy` (2.5.29.32, 33 and 54).
const POLICIES: [&[u8]; 3] = [&[0x55, 0x1d, 32], &[0x55, 0x1d, 33], &[0x55, 0x1d, 54]];
/// `policyConstraints` (2.5.29.36).
const CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
/// `requireExplicitPolicy` in it.
const EXPLICIT_POLICY: u8 = 0x80;

/// Contents of a `BOOLEAN`.
const TRUE: u8 = 0xff;
const FALSE: u8 = 0;

/// Does it demand an explicit policy?
fn demands(extension: &Extension<'_>) -> bool {
    let constraints = Der(extension.value).expect(SEQUENCE);
    extension.id == CONSTRAINTS
        && constraints.map_or(true, |constraints| constraints.inside().optional(EXPLICIT_POLICY).is_some())
}

/// Is it about policies, without a demand for an explicit one?
fn is_without_effect(extension: &Extension<'_>) -> bool {
    POLICIES.contains(&extension.id) || extension.id == CONSTRAINTS && !demands(extension)
}

/// Does this certificate demand an explicit policy of its chain?
pub fn are_decisive(shown: &CertificateDer<'_>) -> bool {
    Certificate::read(shown).is_ok_and(|certificate| certificate.extensions().any(|e| demands(&e)))
}

/// The certificate as rustls-webpki can read it: itself, or a copy whose policies are not critical.
pub fn readable<'a>(shown: &'a CertificateDer<'_>) -> CertificateDer<'a> {
    let as_shown = CertificateDer::from(shown.as_ref());
    let Ok(certificate) = Certificate::read(shown) else { return as_shown };
    let flags = certificate.extensions().filter(is_without_effect).filter_map(|extension| extension.critical);
    let places: Vec<usize> = flags
        .filter(|flag| *flag == [TRUE])
        .map(|flag| flag.as_ptr().addr() - shown.as_ref().as_ptr().addr())
        .collect();
    if places.is_empty() {
        return as_shown;
    }
    let mut copy = shown.to_vec();
    for place in places {
        assert_eq!(copy[place], TRUE, "the place of a flag in a certificate");
        copy[place] = FALSE;
    }
    CertificateDer::from(copy)
}

/// A signature algorithm for certificates that [`readable`] has changed.
#[derive(Debug)]
pub struct AsSigned<'a> {
    pub algorithm: &'static dyn SignatureVerificationAlgorithm,
    /// What signatures cover: as it is read, and as it was signed.
    pub signed: &'a [(&'a [u8], &'a [u8])],
}

impl SignatureVerificationAlgorithm for AsSigned<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let original = self.signed.iter().find(|(read, _)| *read == message);
        self.algorithm.verify_signature(public_key, original.map_or(message, |(_, signed)| signed), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }

    fn fips(&self) -> bool {
        self.algorithm.fips()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, CustomExtension, KeyPair};

    fn with(id: &[u64], value: &[u8]) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(vec!["zk1.example".to_owned()]).unwrap();
        let mut extension = CustomExtension::from_oid_content(id, value.to_vec());
        extension.set_criticality(true);
        params.custom_extensions.push(extension);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    #[test]
    fn critical_policies_are_readable_unless_an_explicit_one_is_demanded() {
        // Any policy; a mapping's sequence; a number of certificates; constraints on mappings alone, and on policies.
        let any: &[u8] = &[0x30, 6, 0x30, 4, 6, 2, 0x2a, 3];
        for (id, value, fine) in [
            (&[2, 5, 29, 32], any, true),
            (&[2, 5, 29, 33], &[0x30, 0], true),
            (&[2, 5, 29, 54], &[2, 1, 0], true),
            (&[2, 5, 29, 36], &[0x30, 3, 0x81, 1, 0], true),
            (&[2, 5, 29, 36], &[0x30, 3, 0x80, 1, 0], false),
            (&[2, 5, 29, 99], any, false),
        ] {
            let shown = with(id, value);
            assert!(webpki::EndEntityCert::try_from(&shown).is_err(), "{id:?}");
            let read = readable(&shown);
            assert_eq!(webpki::EndEntityCert::try_from(&read).is_ok(), fine, "{id:?} {value:?}");
            assert_eq!(read.len(), shown.len());
        }
    }
}

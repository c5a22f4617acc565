//! Support for certificates whose policy extensions are marked critical.
//!
//! rustls-webpki rejects every critical extension that it does not process, and it does not process
//! certificate policies. However, policies affect the validity of a chain only if one of its certificates
//! requires an explicit policy (RFC 5280, section 6.1.2). For a chain without such a certificate,
//! rustls-webpki is given copies of the certificates in which the policy extensions are not critical.
//! Clearing the `critical` flag changes the signed bytes, so [`AsSigned`] substitutes the original bytes when
//! a signature is verified.
//!
//! # Invariants
//!
//! * Signatures are always verified over the original, unmodified certificates.
//! * If any certificate in a chain requires an explicit policy, critical policy extensions are still
//!   rejected.

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};

use super::certificate::{Certificate, Extension};
use crate::types::der::{Der, SEQUENCE};

/// The OIDs of `certificatePolicies` (2.5.29.32), `policyMappings` (2.5.29.33) and `inhibitAnyPolicy`
/// (2.5.29.54).
const POLICIES: [&[u8]; 3] = [&[0x55, 0x1d, 32], &[0x55, 0x1d, 33], &[0x55, 0x1d, 54]];
/// The OID of `policyConstraints` (2.5.29.36).
const CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
/// The tag of the `requireExplicitPolicy` field in `policyConstraints`.
const EXPLICIT_POLICY: u8 = 0x80;

/// The two values of a DER `BOOLEAN`.
const TRUE: u8 = 0xff;
const FALSE: u8 = 0;

/// Returns whether the extension requires an explicit policy. To be safe, a malformed `policyConstraints`
/// extension is assumed to require one.
fn extension_requires_explicit_policy(extension: &Extension<'_>) -> bool {
    let constraints = Der(extension.value).expect(SEQUENCE);
    extension.id == CONSTRAINTS
        && constraints.map_or(true, |constraints| constraints.children().optional(EXPLICIT_POLICY).is_some())
}

/// Returns whether this is a policy extension that can be ignored because it does not require an explicit
/// policy.
fn is_ignorable_policy(extension: &Extension<'_>) -> bool {
    POLICIES.contains(&extension.id)
        || extension.id == CONSTRAINTS && !extension_requires_explicit_policy(extension)
}

/// Returns whether the certificate requires an explicit policy for its chain.
pub(crate) fn requires_explicit_policy(shown: &CertificateDer<'_>) -> bool {
    Certificate::read(shown)
        .is_ok_and(|certificate| certificate.extensions().any(|e| extension_requires_explicit_policy(&e)))
}

/// Returns a version of the certificate that rustls-webpki can parse.
///
/// If the certificate has critical policy extensions that can be ignored, the result is a copy with their
/// `critical` flags cleared. Otherwise it is the certificate itself.
pub(crate) fn readable<'a>(shown: &'a CertificateDer<'_>) -> CertificateDer<'a> {
    let as_shown = CertificateDer::from(shown.as_ref());
    let Ok(certificate) = Certificate::read(shown) else { return as_shown };
    let flags =
        certificate.extensions().filter(is_ignorable_policy).filter_map(|extension| extension.critical);
    // Each flag is a slice of `shown`, so the difference between the addresses is its offset. Overwriting
    // that one byte leaves all DER lengths valid.
    let positions: Vec<usize> = flags
        .filter(|flag| *flag == [TRUE])
        .map(|flag| flag.as_ptr().addr() - shown.as_ref().as_ptr().addr())
        .collect();
    if positions.is_empty() {
        return as_shown;
    }
    let mut copy = shown.to_vec();
    for position in positions {
        assert_eq!(copy[position], TRUE, "the offset must point to a critical flag in the certificate");
        copy[position] = FALSE;
    }
    CertificateDer::from(copy)
}

/// Wraps a signature algorithm so that it verifies the original bytes of a certificate that [`readable`] has
/// modified.
#[derive(Debug)]
pub(crate) struct AsSigned<'a> {
    pub algorithm: &'static dyn SignatureVerificationAlgorithm,
    /// For each certificate in the chain, the modified `TBSCertificate` and the original one.
    pub signed: &'a [(&'a [u8], &'a [u8])],
}

impl SignatureVerificationAlgorithm for AsSigned<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // Any other message, such as a revocation list, is verified unchanged.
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
        // `any` is a list with one policy. The cases are: `certificatePolicies`, `policyMappings`,
        // `inhibitAnyPolicy`, constraints on mappings only, constraints that require an explicit policy, and
        // an unknown extension.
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

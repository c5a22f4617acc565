//! Verifies a peer's certificate against the trust store and the revocation lists.
//!
//! Chains, validity periods, signatures and revocation are checked by rustls-webpki, with one addition. As in
//! Java, a certificate that is itself in the trust store is accepted as long as it is within its validity
//! period. Such a certificate is called *pinned* here. Java deployments often use self-signed CA certificates
//! as peer certificates, which rustls-webpki would reject.
//!
//! # Invariants
//!
//! * If revocation lists are configured, no certificate is treated as pinned.
//! * If revocation lists are configured, a certificate is rejected unless an unexpired list covers it.
//! * Unless a certificate is pinned, its common name is used as a host name only if no CA in the chain or the
//!   trust store has name constraints. Those constraints are enforced only for alternative names.

use std::iter::once;
use std::sync::Arc;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::{CertificateError, Error, OtherError, RootCertStore};
use webpki::{
    CertRevocationList, EndEntityCert, ExpirationPolicy, ExtendedKeyUsageValidator, KeyPurposeId,
    KeyPurposeIdIter, KeyUsage, OwnedCertRevocationList, RequiredEkuNotFoundContext,
    RevocationOptionsBuilder,
};

use super::certificate::Certificate;
use super::error::TlsError;
use super::material::Material;
use super::policies::{self, AsSigned, readable};
use super::{hosts, weak};

/// An extended key usage, represented by its OID without tag and length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Purpose(&'static [u8]);

impl Purpose {
    /// `serverAuth`: the certificate may be used to accept connections.
    pub(crate) const SERVER: Purpose = Purpose(&[0x2b, 6, 1, 5, 5, 7, 3, 1]);
    /// `clientAuth`: the certificate may be used to open connections.
    pub(crate) const CLIENT: Purpose = Purpose(&[0x2b, 6, 1, 5, 5, 7, 3, 2]);
    /// `anyExtendedKeyUsage`: the certificate may be used for any purpose.
    const ANY: Purpose = Purpose(&[0x55, 0x1d, 0x25, 0]);
}

impl ExtendedKeyUsageValidator for Purpose {
    fn validate(&self, listed: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        let mut present = Vec::new();
        for id in listed {
            let id = id?;
            if [*self, Purpose::ANY].iter().any(|purpose| KeyPurposeId::new(purpose.0) == id) {
                return Ok(());
            }
            present.push(id.to_decoded_oid());
        }
        if present.is_empty() {
            return Ok(()); // A certificate without extended key usages is valid for any purpose.
        }
        let required = KeyUsage::required_if_present(self.0);
        Err(webpki::Error::RequiredEkuNotFoundContext(RequiredEkuNotFoundContext { required, present }))
    }
}

/// The trusted certificates and revocation lists for one group of TLS settings.
pub(crate) struct Trust {
    roots: Arc<RootCertStore>,
    /// The DER encoding of every certificate in the trust store.
    trusted: Arc<Vec<Vec<u8>>>,
    crls: Vec<CertRevocationList<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
    /// Whether any certificate in the trust store has name constraints.
    has_name_constraints: bool,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust({} certificates, {} lists)", self.trusted.len(), self.crls.len())
    }
}

impl Trust {
    /// Builds the verifier state from the loaded trust store and revocation lists.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no trusted certificate or a revocation list is malformed.
    pub(crate) fn new(material: &Material) -> Result<Arc<Trust>, TlsError> {
        let cannot = |why: &dyn std::fmt::Display| {
            TlsError::config(
                format!("cannot set up certificate verification: {why}"),
                "check the trust store and the revocation lists",
            )
        };
        if material.roots.is_empty() {
            return Err(cannot(&"there is no trusted certificate"));
        }
        let lists = material.crls.iter().map(|list| OwnedCertRevocationList::from_der(list).map(Into::into));
        let limited = |der: &Vec<u8>| Certificate::read(der).is_ok_and(|c| c.has_name_constraints());
        Ok(Arc::new(Trust {
            roots: Arc::clone(&material.roots),
            trusted: Arc::clone(&material.trusted),
            crls: lists.collect::<Result<_, _>>().map_err(|why| cannot(&why))?,
            algorithms: material.engine.provider.signature_verification_algorithms,
            has_name_constraints: material.trusted.iter().any(limited),
        }))
    }

    /// Returns the trust anchors.
    pub(crate) fn roots(&self) -> &RootCertStore {
        &self.roots
    }

    /// Returns the supported signature algorithms.
    pub(crate) fn algorithms(&self) -> &WebPkiSupportedAlgorithms {
        &self.algorithms
    }

    /// Verifies that the peer's certificate `shown` is trusted for `purpose`. `issuers` are the other
    /// certificates that the peer sent, in any order.
    ///
    /// # Errors
    ///
    /// Returns the reason why the certificate is not trusted.
    pub(crate) fn verify(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), Error> {
        if self.is_pinned(shown) {
            return check_validity_period(shown, now);
        }
        let chain = || once(shown).chain(issuers);
        let read: Vec<CertificateDer<'_>> = chain().map(readable).collect();
        let as_shown = read.iter().eq(chain());
        // Verify the original certificates if none had to be modified, or if the chain requires an explicit
        // policy and its policies therefore cannot be ignored. Otherwise verify the modified copies, with
        // algorithms that check each signature against the original bytes. See the `policies` module.
        let verdict = if as_shown || chain().any(policies::requires_explicit_policy) {
            self.verify_chain(shown, issuers, self.algorithms.all, now, purpose)
        } else {
            let signed: Vec<(&[u8], &[u8])> = read
                .iter()
                .zip(chain())
                .map(|(read, shown)| (tbs_certificate(read), tbs_certificate(shown)))
                .collect();
            let all = self.algorithms.all.iter();
            let all: Vec<AsSigned<'_>> =
                all.map(|algorithm| AsSigned { algorithm: *algorithm, signed: &signed }).collect();
            let algorithms: Vec<&dyn SignatureVerificationAlgorithm> =
                all.iter().map(|algorithm| algorithm as &dyn SignatureVerificationAlgorithm).collect();
            let (shown, issuers) = read.split_first().ok_or(CertificateError::BadEncoding)?;
            self.verify_chain(shown, issuers, &algorithms, now, purpose)
        };
        verdict.map_err(|error| self.explain(to_rustls_error(error), shown, issuers))
    }

    /// If a weak signature or key caused `error`, replaces it with an error that names the weak certificate.
    pub(crate) fn explain(
        &self,
        error: Error,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
    ) -> Error {
        weak::explain(error, once(shown).chain(issuers).map(|der| der.as_ref()), &self.trusted)
    }

    /// Returns whether the certificate `shown`, which must already have been verified, is valid for `host`.
    pub(crate) fn is_valid_for_host(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
    ) -> bool {
        let limited =
            |der: &CertificateDer<'_>| Certificate::read(der).is_ok_and(|c| c.has_name_constraints());
        // Name constraints are not enforced for the common name, so the common name is ignored if any CA that
        // might be in the chain has name constraints. A pinned certificate does not depend on a CA.
        let common_name =
            self.is_pinned(shown) || !(self.has_name_constraints || issuers.iter().any(limited));
        hosts::is_valid_for_host(shown, host, common_name)
    }

    /// Returns whether the certificate is itself in the trust store. Always false if there are revocation
    /// lists, because a pinned certificate is not checked against them.
    fn is_pinned(&self, shown: &CertificateDer<'_>) -> bool {
        self.crls.is_empty() && self.trusted.iter().any(|der| der.as_slice() == shown.as_ref())
    }

    /// Builds and verifies a chain from `shown` to a trust anchor, including the revocation check.
    fn verify_chain(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        algorithms: &[&dyn SignatureVerificationAlgorithm],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), webpki::Error> {
        let lists: Vec<&CertRevocationList<'_>> = self.crls.iter().collect();
        // The builder fails if there are no lists, which leaves revocation checking disabled.
        let revocation = RevocationOptionsBuilder::new(&lists)
            .ok()
            .map(|options| options.with_expiration_policy(ExpirationPolicy::Enforce).build());
        let certificate = EndEntityCert::try_from(shown)?;
        certificate
            .verify_for_usage(algorithms, &self.roots.roots, issuers, now, purpose, revocation, None)
            .map(drop)
    }
}

/// Returns the signed part of a certificate, or an empty slice if it cannot be parsed.
fn tbs_certificate<'a>(der: &'a CertificateDer<'_>) -> &'a [u8] {
    Certificate::read(der).map_or(&[], |certificate| certificate.tbs_certificate)
}

/// Checks that a pinned certificate is within its validity period.
fn check_validity_period(shown: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
    let certificate = Certificate::read(shown).map_err(|_| CertificateError::BadEncoding)?;
    let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    match () {
        () if seconds < certificate.not_before => Err(CertificateError::NotValidYet.into()),
        () if seconds > certificate.not_after => Err(CertificateError::Expired.into()),
        () => Ok(()),
    }
}

/// Converts a rustls-webpki error into the equivalent rustls error, which determines the TLS alert that is
/// sent to the peer.
fn to_rustls_error(error: webpki::Error) -> Error {
    use webpki::Error as W;
    let error = match error {
        W::BadDer | W::BadDerTime | W::TrailingData(_) => CertificateError::BadEncoding,
        W::CertNotValidYet { time, not_before } => CertificateError::NotValidYetContext { time, not_before },
        W::CertExpired { time, not_after } => CertificateError::ExpiredContext { time, not_after },
        W::InvalidCertValidity => CertificateError::Expired,
        W::UnknownIssuer => CertificateError::UnknownIssuer,
        W::CertRevoked => CertificateError::Revoked,
        W::UnknownRevocationStatus => CertificateError::UnknownRevocationStatus,
        W::CrlExpired { time, next_update } => {
            CertificateError::ExpiredRevocationListContext { time, next_update }
        }
        W::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        W::UnsupportedSignatureAlgorithmContext(context) => {
            CertificateError::UnsupportedSignatureAlgorithmContext {
                signature_algorithm_id: context.signature_algorithm_id,
                supported_algorithms: context.supported_algorithms,
            }
        }
        W::UnsupportedSignatureAlgorithmForPublicKeyContext(context) => {
            CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
                signature_algorithm_id: context.signature_algorithm_id,
                public_key_algorithm_id: context.public_key_algorithm_id,
            }
        }
        W::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    };
    error.into()
}

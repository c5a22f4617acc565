//! Checks the certificates of a path that OpenSSL has built against the revocation lists.
//!
//! OpenSSL's Rust binding can give it lists only as files. The lists that rustls-webpki has parsed are used
//! instead, with the same rules. That parser rejects indirect lists, delta lists, and lists that cover only
//! some reasons.

use std::sync::OnceLock;

use openssl::pkey::PKey;
use openssl::x509::X509Crl;
use rustls::CertificateError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use webpki::{CertRevocationList, OwnedCertRevocationList};

use super::certificate::{Certificate, KeyUsage, parse_time};
use super::fips::FIPS;
use super::{signature, weak};
use crate::types::der::{Der, Element, INTEGER, Malformed, OID, SEQUENCE};

const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
/// The tags of the flags `onlyContainsUserCerts` and `onlyContainsCACerts` in `issuingDistributionPoint`.
const ONLY_USERS: u8 = 0x81;
const ONLY_CAS: u8 = 0x82;

/// The fields of a list that rustls-webpki does not expose. Times are in seconds since the Unix epoch.
pub(super) struct ListHeader<'a> {
    /// The OID of the signature algorithm.
    algorithm: &'a [u8],
    pub this_update: i64,
    pub next_update: i64,
}

impl<'a> ListHeader<'a> {
    pub(super) fn read(der: &'a [u8]) -> Result<ListHeader<'a>, Malformed> {
        let mut fields = Der(der).expect(SEQUENCE)?.children().expect(SEQUENCE)?.children();
        fields.optional(INTEGER);
        let algorithm = fields.expect(SEQUENCE)?.children().expect(OID)?.value;
        let _issuer = fields.element()?;
        let this_update = parse_time(fields.element()?)?;
        Ok(ListHeader { algorithm, this_update, next_update: parse_time(fields.element()?)? })
    }
}

/// A certificate revocation list.
pub(super) struct RevocationList {
    parsed: CertRevocationList<'static>,
    der: Vec<u8>,
    /// The public key that signed the list, once known. Verifying a large list is expensive.
    signer: OnceLock<Vec<u8>>,
}

impl RevocationList {
    pub(super) fn new(der: &[u8]) -> Result<RevocationList, webpki::Error> {
        let parsed = OwnedCertRevocationList::from_der(der)?.into();
        Ok(RevocationList { parsed, der: der.to_vec(), signer: OnceLock::new() })
    }

    pub(super) fn parsed(&self) -> &CertRevocationList<'static> {
        &self.parsed
    }

    /// Returns whether the list has the certificate's issuer and serial number. No signature is verified.
    pub(super) fn mentions(&self, certificate: &Certificate<'_>) -> bool {
        self.parsed.issuer() == certificate.issuer
            && matches!(self.parsed.find_serial(certificate.serial), Ok(Some(_)))
    }

    /// Returns whether the certificate is within the list's scope. A CA may split its certificates over
    /// several lists.
    fn covers(&self, certificate: &Certificate<'_>) -> bool {
        let is_in_scope = |scope: Element<'_>| {
            let excluding = if certificate.is_ca() { ONLY_USERS } else { ONLY_CAS };
            let mut own = certificate.extension_items(CRL_DISTRIBUTION_POINTS).flat_map(locations);
            scope.children().elements().all(|field| field.tag != excluding || field.value == [0])
                && (certificate.extension(CRL_DISTRIBUTION_POINTS).is_none()
                    || own.any(|own| locations(scope).any(|location| location == own)))
        };
        let scope = self.parsed.issuing_distribution_point();
        self.parsed.issuer() == certificate.issuer
            && scope.is_none_or(|scope| Der(scope).expect(SEQUENCE).is_ok_and(is_in_scope))
    }

    fn is_signed_by(&self, issuer: &Certificate<'_>, algorithms: &WebPkiSupportedAlgorithms) -> bool {
        if let Some(signer) = self.signer.get() {
            return signer == issuer.public_key;
        }
        let by_openssl = || {
            let key = PKey::public_key_from_der(issuer.public_key);
            ListHeader::read(&self.der).is_ok_and(|header| weak::broken_hash(header.algorithm).is_none())
                && key.and_then(|key| X509Crl::from_der(&self.der)?.verify(&key)).unwrap_or(false)
        };
        let is_signed = signature::is_signed_by(&self.der, issuer, algorithms) || (!FIPS && by_openssl());
        if is_signed {
            self.signer.get_or_init(|| issuer.public_key.to_vec());
        }
        is_signed
    }
}

/// Returns the full names of a distribution point.
fn locations(point: Element<'_>) -> impl Iterator<Item = Element<'_>> {
    let names = point.children().optional(0xa0).and_then(|name| name.children().optional(0xa0));
    names.into_iter().flat_map(|names| names.children().elements())
}

/// Checks that a current list of `issuer` covers `certificate`, and that no list of `issuer` revokes it.
///
/// # Errors
///
/// Returns an error if the certificate is revoked or its status is unknown.
pub(super) fn check(
    lists: &[RevocationList],
    certificate: &Certificate<'_>,
    issuer: &Certificate<'_>,
    now: i64,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), CertificateError> {
    let applies = |list: &&RevocationList| {
        issuer.allows(KeyUsage::CrlSign) && list.covers(certificate) && list.is_signed_by(issuer, algorithms)
    };
    let lists: Vec<_> = lists.iter().filter(applies).collect();
    if lists.is_empty() {
        return Err(CertificateError::UnknownRevocationStatus);
    }
    if lists.iter().any(|list| !matches!(list.parsed.find_serial(certificate.serial), Ok(None))) {
        return Err(CertificateError::Revoked);
    }
    if !lists.iter().any(|list| ListHeader::read(&list.der).is_ok_and(|header| now < header.next_update)) {
        return Err(CertificateError::ExpiredRevocationList);
    }
    Ok(())
}

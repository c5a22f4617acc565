//! Checks certificates against revocation lists, whether rustls-webpki or OpenSSL has built their path.
//!
//! # Invariants
//!
//! * A list vouches for a certificate only if the key of the certificate's issuer has signed it, or if it is indirect
//!   and the certificate names its signer, which must be in the trust store. A CA that renews its key keeps its name,
//!   and may publish one list for each key. That another key's list lacks a certificate thus proves nothing.
//! * Such a CA may instead publish one list for all of its keys. A list therefore also revokes if a known CA with the
//!   issuer's name has signed it.
//! * An entry revokes its certificate even if the list has expired.

mod list;
mod scope;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use openssl::pkey::PKey;
use openssl::x509::X509Crl;
use rustls::CertificateError;
use rustls::crypto::WebPkiSupportedAlgorithms;

use super::certificate::{Certificate, KeyUsage, parse_all};
use super::fips::FIPS;
use super::{signature, weak};
pub(super) use list::{ListFields, UnusableList};
use scope::{ALL_REASONS, IssuerName, Scope};

/// A certificate revocation list.
pub(super) struct RevocationList {
    der: Vec<u8>,
    issuer: IssuerName,
    /// In seconds since the Unix epoch.
    expiry: i64,
    scope: Scope,
    revoked: BTreeMap<IssuerName, BTreeSet<Vec<u8>>>,
    /// The public key that signed the list, once known. Verifying a large list is expensive.
    signer: OnceLock<Vec<u8>>,
}

impl RevocationList {
    pub(super) fn new(der: &[u8]) -> Result<RevocationList, UnusableList> {
        let fields = ListFields::read(der)?;
        Ok(RevocationList {
            der: der.to_vec(),
            issuer: IssuerName::new(fields.issuer),
            expiry: fields.expiry(),
            scope: fields.scope()?,
            revoked: fields.revoked()?,
            signer: OnceLock::new(),
        })
    }

    pub(super) fn issuer(&self) -> &IssuerName {
        &self.issuer
    }

    pub(super) fn is_current(&self, now: i64) -> bool {
        now < self.expiry
    }

    /// Returns whether the list has the certificate's issuer and serial number. No signature is verified.
    pub(super) fn mentions(&self, certificate: &Certificate<'_>) -> bool {
        let mut with_serial = self.revoked.iter().filter(|(_, serials)| serials.contains(certificate.serial));
        with_serial.any(|(issuer, _)| *issuer == IssuerName::new(certificate.issuer))
    }

    /// Returns whether `signer` has the name of the list's issuer, may sign lists, and has signed this one.
    pub(super) fn is_signed_by(
        &self,
        signer: &Certificate<'_>,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> bool {
        if !signer.allows(KeyUsage::CrlSign) || IssuerName::new(signer.subject) != self.issuer {
            return false;
        }
        if let Some(known) = self.signer.get() {
            return known == signer.public_key;
        }
        let by_openssl = || {
            // Java accepts SHA-1 here. A collision needs chosen contents, and a list has none from its subjects.
            let hash = ListFields::read(&self.der).map(|fields| weak::broken_hash(fields.algorithm));
            let key = PKey::public_key_from_der(signer.public_key);
            matches!(hash, Ok(None | Some(weak::SHA_1)))
                && key.and_then(|key| X509Crl::from_der(&self.der)?.verify(&key)).unwrap_or(false)
        };
        let is_signed = signature::is_signed_by(&self.der, signer, algorithms) || (!FIPS && by_openssl());
        if is_signed {
            self.signer.get_or_init(|| signer.public_key.to_vec());
        }
        is_signed
    }
}

/// A list, and what is known about its signer.
struct LoadedList {
    list: RevocationList,
    /// Whether a certificate in the trust store has signed the list. It need not be a CA.
    is_trusted: bool,
    /// Whether one of the CAs given to [`Revocations::add_known_cas`] has signed it.
    is_from_known_ca: bool,
}

/// The revocation lists for one trust store.
pub(super) struct Revocations {
    lists: Vec<LoadedList>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Revocations {
    pub(super) fn new(
        lists: &[impl AsRef<[u8]>],
        trusted: &[Vec<u8>],
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Revocations, UnusableList> {
        let load = |der: &[u8]| {
            let list = RevocationList::new(der)?;
            let is_trusted = parse_all(trusted).any(|signer| list.is_signed_by(&signer, &algorithms));
            Ok::<_, UnusableList>(LoadedList { list, is_trusted, is_from_known_ca: false })
        };
        let lists = lists.iter().map(|der| load(der.as_ref())).collect::<Result<_, _>>()?;
        let mut revocations = Revocations { lists, algorithms };
        revocations.add_known_cas(trusted);
        Ok(revocations)
    }

    /// Lets the CAs among `verified` revoke every certificate that was issued under their name, with any key.
    pub(super) fn add_known_cas(&mut self, verified: &[Vec<u8>]) {
        for loaded in &mut self.lists {
            loaded.is_from_known_ca |= parse_all(verified)
                .any(|ca| ca.may_issue() && loaded.list.is_signed_by(&ca, &self.algorithms));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// Returns whether any list has the certificate's issuer and serial number. No signature is verified.
    pub(super) fn mention(&self, certificate: &Certificate<'_>) -> bool {
        self.lists.iter().any(|loaded| loaded.list.mentions(certificate))
    }

    /// Returns the names of the intermediate CAs among `anchors` that are revoked.
    pub(super) fn revoked_anchors(&self, anchors: &[Vec<u8>], now: i64) -> Vec<String> {
        if self.is_empty() {
            return Vec::new();
        }
        let trusted = || parse_all(anchors);
        let is_revoked = |ca: &Certificate<'_>| {
            // Without the issuer's certificate, the entry cannot be verified, but is still worth a warning.
            let mut verdicts = trusted()
                .filter(|issuer| issuer.subject == ca.issuer)
                .map(|issuer| matches!(self.check(ca, &issuer, now), Err(CertificateError::Revoked)))
                .peekable();
            verdicts.peek().is_none() || verdicts.any(|is_revoked| is_revoked)
        };
        let listed = trusted().filter(|ca| ca.is_ca() && !ca.is_self_issued() && self.mention(ca));
        listed.filter(is_revoked).map(|ca| ca.display_name()).collect()
    }

    /// Returns whether `ca` has no list of its own, although another trusted key has published one under its name.
    pub(super) fn has_only_other_keys_list(&self, ca: &Certificate<'_>) -> bool {
        let name = IssuerName::new(ca.subject);
        let with_name = || self.lists.iter().filter(|loaded| loaded.list.issuer == name);
        with_name().any(|loaded| loaded.is_trusted && !loaded.list.scope.is_indirect())
            && !with_name().any(|loaded| loaded.list.is_signed_by(ca, &self.algorithms))
    }

    /// Checks that current lists cover `certificate`, which `issuer` has signed, and that none revokes it.
    ///
    /// # Errors
    ///
    /// Returns an error if the certificate is revoked or its status is unknown.
    pub(super) fn check(
        &self,
        certificate: &Certificate<'_>,
        issuer: &Certificate<'_>,
        now: i64,
    ) -> Result<(), CertificateError> {
        let name = IssuerName::new(certificate.issuer);
        let mut vouching = Vec::new();
        for LoadedList { list, is_trusted, is_from_known_ca } in &self.lists {
            let includes = |is_direct| list.scope.includes(&list.issuer, certificate, &name, is_direct);
            let is_own = list.is_signed_by(issuer, &self.algorithms);
            let may_vouch = (is_own || *is_trusted) && includes(is_own);
            let may_revoke = may_vouch || (*is_from_known_ca && list.issuer == name && includes(true));
            if may_revoke && list.mentions(certificate) {
                return Err(CertificateError::Revoked);
            }
            if may_vouch {
                vouching.push(list);
            }
        }
        check_coverage(&vouching, now)
    }
}

fn check_coverage(lists: &[&RevocationList], now: i64) -> Result<(), CertificateError> {
    let cover_all_reasons = |only_current: bool| {
        let counted = lists.iter().filter(|list| !only_current || list.is_current(now));
        counted.fold(0, |reasons, list| reasons | list.scope.reasons()) == ALL_REASONS
    };
    if cover_all_reasons(true) {
        Ok(())
    } else if cover_all_reasons(false) {
        Err(CertificateError::ExpiredRevocationList)
    } else {
        Err(CertificateError::UnknownRevocationStatus)
    }
}

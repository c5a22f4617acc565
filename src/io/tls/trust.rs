//! Verifies a peer's certificate against the trust store and the revocation lists.
//!
//! A certificate is trusted in one of three ways:
//!
//! 1. It is itself in the trust store, and within its validity period. Such a certificate is called *pinned*.
//! 2. rustls-webpki accepts its chain. This is fast, and covers ordinary certificates.
//! 3. OpenSSL finds a path for it. rustls-webpki implements the profile of the public web, whereas Java accepts
//!    all of RFC 5280, and corporate CAs use it: constraints on directory names, critical policies, any
//!    RSA-PSS parameters, version 1 certificates, and CA certificates as peers.
//!
//! # Invariants
//!
//! * Only a CA is a trust anchor. Any other certificate in the trust store vouches for nobody but its owner.
//! * If revocation lists are configured, no certificate is treated as pinned.
//! * If revocation lists are configured, a certificate is rejected unless an unexpired list covers it.
//! * A CA's name constraints apply to the host, even if a common name or a wildcard matches that host.
//! * In the FIPS build, the FIPS module verifies every signature that a decision relies on.

use std::iter::once;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, TrustAnchor, UnixTime};
use rustls::{CertificateError, Error, RootCertStore};
use webpki::{EndEntityCert, VerifiedPath};

use super::certificate::{Certificate, parse_all};
use super::error::TlsError;
use super::fips::FIPS;
use super::material::Material;
use super::path::{CertificationPath, PathBuilder};
use super::purpose::Purpose;
use super::refusal::Rejection;
use super::revocation::Revocations;
use super::{hosts, policies, signature, weak};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::limits::TLS_CHAIN_CERTIFICATES;
use crate::os::clock;

/// The trusted certificates and revocation lists for one group of TLS settings.
pub struct Trust {
    roots: Arc<RootCertStore>,
    /// The entries of `roots` that may issue certificates.
    anchors: RootCertStore,
    /// The DER encoding of every certificate in the trust store.
    trusted: Arc<Vec<Vec<u8>>>,
    revocations: Revocations,
    paths: PathBuilder,
    algorithms: WebPkiSupportedAlgorithms,
    /// The certificates in the trust store that have name constraints.
    constrained: Vec<Vec<u8>>,
    /// Verifies the certificates of connecting peers, if they have a trust store of their own.
    incoming: Option<Arc<Trust>>,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust({} certificates)", self.trusted.len())
    }
}

impl Trust {
    /// Builds the verifier state from the loaded trust store and revocation lists.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no trusted certificate or a revocation list is malformed.
    pub fn new(material: &Material) -> Result<Arc<Trust>, TlsError> {
        let cannot = |why: &dyn std::fmt::Display| {
            TlsError::config(
                format!("cannot set up certificate verification: {why}"),
                "check the trust store and the revocation lists",
            )
        };
        if material.roots.is_empty() {
            return Err(cannot(&"there is no trusted certificate"));
        }
        let algorithms = material.engine.provider.signature_verification_algorithms;
        let revocations = Revocations::new(&material.crls, &material.trusted, algorithms)
            .map_err(|why| cannot(&format!("a revocation list {why}")))?;
        let limited = |der: &&Vec<u8>| Certificate::read(der).is_ok_and(|c| c.has_name_constraints());
        let authorities: Vec<Vec<u8>> =
            material.trusted.iter().filter(|der| is_anchor(der)).cloned().collect();
        let mut anchors = RootCertStore::empty();
        anchors.add_parsable_certificates(authorities.iter().cloned().map(CertificateDer::from));
        let mut trust = Trust {
            anchors,
            roots: Arc::clone(&material.roots),
            trusted: Arc::clone(&material.trusted),
            revocations,
            paths: PathBuilder::new(Arc::new(authorities)),
            algorithms,
            constrained: material.trusted.iter().filter(limited).cloned().collect(),
            incoming: material.incoming.as_ref().map(|_| Trust::new(&material.for_incoming())).transpose()?,
        };
        if trust.has_lists() {
            trust.add_own_issuers(material);
        }
        Ok(Arc::new(trust))
    }

    /// Lets the lists of this server's intermediate CAs revoke, because many trust stores have only the root.
    fn add_own_issuers(&mut self, material: &Material) {
        for purpose in [Purpose::SERVER, Purpose::CLIENT] {
            if let [own, issuers @ ..] = material.chain_for(purpose)
                && let Ok(path) = self.path(own, issuers, clock::unix_seconds())
            {
                self.revocations.add_known_cas(&path[1..]);
            }
        }
    }

    /// Returns all entries of the trust store. A client offers a pinned certificate only if it is announced too.
    pub(crate) fn roots(&self) -> &RootCertStore {
        &self.roots
    }

    pub(super) fn has_lists(&self) -> bool {
        !self.revocations.is_empty()
    }

    /// Returns the names of the revoked CAs in the trust store. As in Java, they remain trusted, because a path
    /// ends with them.
    pub(crate) fn revoked_anchors(&self, now: i64) -> Vec<String> {
        self.revocations.revoked_anchors(&self.trusted, now)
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
    pub fn verify(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), Error> {
        if let Some(incoming) = self.incoming.as_ref().filter(|_| purpose == Purpose::CLIENT) {
            return incoming.verify(shown, issuers, now, purpose);
        }
        let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if self.is_pinned(shown) {
            return Ok(check_validity_period(&parse(shown)?, seconds)?);
        }
        match self.verify_with_webpki(shown, issuers, now, purpose) {
            Ok(()) => Ok(()),
            Err(webpki::Error::CertRevoked) => Err(CertificateError::Revoked.into()),
            Err(_) => Ok(self.check_path(&self.path(shown, issuers, seconds)?, seconds, purpose)?),
        }
    }

    /// Builds a path with OpenSSL.
    fn path(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: i64,
    ) -> Result<CertificationPath, CertificateError> {
        let chain = once(shown).chain(issuers).take(TLS_CHAIN_CERTIFICATES);
        let mut chain: Vec<Vec<u8>> = chain.map(|der| der.to_vec()).collect();
        // OpenSSL takes the first issuer that fits, and a peer may send both an expired and a renewed one.
        chain[1..].sort_by_key(|der| !parse(der).is_ok_and(|issuer| issuer.is_valid_at(now)));
        self.paths.build(chain)
    }

    /// Makes the checks that [`PathBuilder`] leaves out. As in Java, they do not apply to the trust anchor.
    fn check_path(&self, path: &[Vec<u8>], now: i64, purpose: Purpose) -> Result<(), CertificateError> {
        assert!(path.len() >= 2, "a path leads from a certificate to a trust anchor");
        let parsed = path.iter().map(|der| parse(der)).collect::<Result<Vec<_>, _>>()?;
        for ((der, certificate), issuer) in path.iter().zip(&parsed).zip(&parsed[1..]) {
            check_validity_period(certificate, now)?;
            if !purpose.is_allowed_by(certificate) {
                return Err(CertificateError::InvalidPurpose);
            }
            // OpenSSL rounds the strength of a key, and so accepts slightly shorter ones.
            if let Some(weak) = weak::check_key(issuer) {
                return Err(weak.into());
            }
            if FIPS && !signature::is_signed_by(der, issuer, &self.algorithms) {
                return Err(Rejection::new(
                    certificate,
                    "the FIPS build does not support its signature algorithm",
                )
                .into());
            }
            if self.has_lists() {
                self.revocations.check(certificate, issuer, now)?;
            }
        }
        if !purpose.suits_peer(&parsed[0]) {
            return Err(
                Rejection::new(&parsed[0], "its keyUsage or nsCertType does not allow this use").into()
            );
        }
        if !policies::are_satisfied(&parsed[..parsed.len() - 1]) {
            return Err(
                Rejection::new(&parsed[0], "it lacks the certificate policy that its CA requires").into()
            );
        }
        Ok(())
    }

    /// Returns whether the certificate `shown`, which must already have been verified, is valid for `host`.
    pub fn is_valid_for_host(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
    ) -> bool {
        if !hosts::is_valid_for_host(shown, host) {
            return false;
        }
        let permits = |der: &[u8]| parse(der).is_ok_and(|authority| hosts::may_certify(&authority, host));
        let mut authorities =
            issuers.iter().map(|der| &der[..]).chain(self.constrained.iter().map(Vec::as_slice));
        if self.is_pinned(shown) || authorities.all(permits) {
            return true;
        }
        // Some CA must not certify this host. That matters only if the certificate depends on that CA.
        let now = clock::wall_ms().div_euclid(1000);
        self.path(shown, issuers, now).is_ok_and(|path| {
            let is_valid = |purpose| self.check_path(&path, now, purpose).is_ok();
            path[1..].iter().all(|der| permits(der))
                && (is_valid(Purpose::SERVER) || is_valid(Purpose::CLIENT))
        })
    }

    /// Returns whether the certificate is itself in the trust store. Always false if there are revocation
    /// lists, because a pinned certificate is not checked against them.
    fn is_pinned(&self, shown: &CertificateDer<'_>) -> bool {
        !self.has_lists()
            && (self.trusted.iter().any(|der| der.as_slice() == shown.as_ref()) || self.renews_pinned(shown))
    }

    /// Returns whether `shown` has the key and the names of a pinned self-signed certificate. As in Java, such a
    /// renewal needs no new trust store. The handshake proves that the peer has the key.
    fn renews_pinned(&self, shown: &[u8]) -> bool {
        let Some(new) = parse(shown).ok().filter(Certificate::is_self_issued) else { return false };
        parse_all(self.trusted.as_slice()).any(|old| {
            (old.subject, old.issuer, old.public_key) == (new.subject, new.issuer, new.public_key)
                && !old.is_ca()
                && old.hosts() == new.hosts()
        })
    }

    /// Builds and verifies a chain from `shown` to a trust anchor, including the revocation check.
    fn verify_with_webpki(
        &self,
        shown: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
        purpose: Purpose,
    ) -> Result<(), webpki::Error> {
        let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let check = |path: &VerifiedPath<'_>| match self.check_revocations(path, seconds) {
            Ok(()) => Ok(()),
            Err(CertificateError::Revoked) => Err(webpki::Error::CertRevoked),
            Err(_) => Err(webpki::Error::UnknownRevocationStatus),
        };
        let check = self.has_lists().then_some(&check as &dyn Fn(&VerifiedPath<'_>) -> _);
        EndEntityCert::try_from(shown)?
            .verify_for_usage(self.algorithms.all, &self.anchors.roots, issuers, now, purpose, None, check)
            .map(drop)
    }

    /// Checks every certificate of a path except its trust anchor against the revocation lists.
    fn check_revocations(&self, path: &VerifiedPath<'_>, now: i64) -> Result<(), CertificateError> {
        let issuers = path.intermediate_certificates().map(|issuer| issuer.der());
        let chain: Vec<_> = once(path.end_entity().der()).chain(issuers).collect();
        let mut chain = chain.iter().map(|der| parse(der)).collect::<Result<Vec<_>, _>>()?;
        let TrustAnchor { subject, subject_public_key_info: key, .. } = path.anchor();
        let is_anchor = |ca: &Certificate<'_>| ca.subject == &subject[..] && ca.public_key.ends_with(key);
        chain
            .push(parse_all(self.trusted.as_slice()).find(is_anchor).ok_or(CertificateError::UnknownIssuer)?);
        chain.windows(2).try_for_each(|link| self.revocations.check(&link[0], &link[1], now))
    }
}

/// Returns whether a certificate in a trust store may issue others.
pub fn is_anchor(der: &[u8]) -> bool {
    parse(der).is_ok_and(|trusted| trusted.may_issue())
}

/// Returns whether a list of any of `trusts` revokes a chain that a handshake has accepted. Unlike in
/// [`Trust::verify`], an unknown status does not count.
pub(super) fn is_revoked(trusts: &[Arc<Trust>], chain: &[CertificateDer<'_>]) -> bool {
    let [own, issuers @ ..] = chain else { return false };
    let is_listed = |trust: &Arc<Trust>| {
        trust.has_lists() && parse_all(chain).any(|shown| trust.revocations.mention(&shown))
    };
    if !trusts.iter().any(is_listed) {
        return false;
    }
    // The entry may be from another CA with the same name, or for a certificate that the peer does not depend on.
    // Only a path can show that.
    let now = clock::wall_ms().div_euclid(1000);
    let revokes = |link: &[Vec<u8>]| {
        let (Ok(certificate), Ok(issuer)) = (parse(&link[0]), parse(&link[1])) else { return false };
        trusts.iter().any(|trust| {
            let status = trust.revocations.check(&certificate, &issuer, now);
            matches!(status, Err(CertificateError::Revoked))
        })
    };
    let paths: Vec<_> = trusts.iter().filter_map(|trust| trust.path(own, issuers, now).ok()).collect();
    paths.is_empty() || paths.iter().flat_map(|path| path.windows(2)).any(revokes)
}

fn parse(der: &[u8]) -> Result<Certificate<'_>, CertificateError> {
    Certificate::read(der).map_err(|_| CertificateError::BadEncoding)
}

fn check_validity_period(certificate: &Certificate<'_>, now: i64) -> Result<(), CertificateError> {
    let unix = |seconds: i64| UnixTime::since_unix_epoch(Duration::from_secs(seconds.max(0).unsigned_abs()));
    let time = unix(now);
    if now < certificate.not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before: unix(certificate.not_before) });
    }
    if now > certificate.not_after {
        return Err(CertificateError::ExpiredContext { time, not_after: unix(certificate.not_after) });
    }
    Ok(())
}

/// The hosts for which the certificate of a connecting peer must be valid.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum AllowedHosts {
    /// The host is not checked.
    #[default]
    Any,
    /// The certificate must be valid for at least one of the hosts described here.
    Listed {
        /// The allowed DNS names and IP addresses.
        names: Vec<ServerName<'static>>,
        /// Whether a certificate for the address that the peer connects from is also accepted.
        allow_peer_address: bool,
    },
}

impl AllowedHosts {
    /// Checks that the first certificate in `chain` is valid for an allowed host. The chain must already have
    /// been verified. `from` is the peer's address.
    ///
    /// # Errors
    ///
    /// Returns a refusal with [`Reason::TlsHost`] if no allowed host matches.
    pub(crate) fn check(
        &self,
        chain: &[CertificateDer<'_>],
        from: IpAddr,
        trust: &Trust,
    ) -> Result<(), AuthRefusal> {
        let (AllowedHosts::Listed { names, allow_peer_address: own_address }, [own, issuers @ ..]) =
            (self, chain)
        else {
            return Ok(());
        };
        // A dual-stack socket reports IPv4 peers as IPv4-mapped IPv6 addresses, but certificates contain the
        // plain IPv4 address.
        let address = own_address.then(|| ServerName::IpAddress(from.to_canonical().into()));
        if address.iter().chain(names).any(|name| trust.is_valid_for_host(own, issuers, name)) {
            return Ok(());
        }
        let listed = names.len();
        let wanted = match (own_address, listed) {
            (true, 0) => format!("the peer's address {from}"),
            (true, _) => format!("the peer's address {from} or any of the {listed} allowed names"),
            (false, _) => format!("any of the {listed} allowed names"),
        };
        Err(AuthRefusal::new(
            Reason::TlsHost,
            format!("the certificate is for {}, not for {wanted}", hosts::describe_hosts(own)),
        ))
    }
}

//! Loads the private key, trusted certificates and revocation lists that one group of TLS settings refers to.
//!
//! Loading succeeds or fails as a whole, so a partially loaded configuration is never used. It fails if the
//! key does not match its certificate, or if a configured trust store contains no usable certificate.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls::sign::CertifiedKey;

use super::certificate::{Certificate, parse_all};
use super::crl;
use super::engine::Engine;
use super::error::TlsError;
use super::expiry::{self, ListFreshness, ListStatus};
use super::keys::OwnKeys;
use super::notice::{DroppedRoot, TlsNotice, TlsWarning};
use super::purpose::Purpose;
use super::revocation::Revocations;
use super::store;
use super::weak;
use crate::config::settings::{TlsSide, TlsStoreSettings};
use crate::os::clock;

/// The contents of `server.trustStore`, in the form of [`Material::roots`] and [`Material::trusted`].
#[derive(Clone)]
pub struct IncomingTrust {
    roots: Arc<RootCertStore>,
    trusted: Arc<Vec<Vec<u8>>>,
}

/// The key, trusted certificates and revocation lists for one group of TLS settings.
#[derive(Clone)]
pub struct Material {
    /// The enabled cipher suites and protocol versions.
    pub engine: Engine,
    /// The local private keys and their certificate chains.
    pub keys: Arc<OwnKeys>,
    /// The key that is normally presented on incoming connections, if a key store is configured.
    pub certified_key: Option<Arc<CertifiedKey>>,
    /// The well-formed entries of the trust store, including those that are not CAs.
    pub roots: Arc<RootCertStore>,
    /// The DER encoding of every certificate in the trust store.
    pub trusted: Arc<Vec<Vec<u8>>>,
    /// The store that replaces the trust store on incoming connections, if one is configured.
    pub incoming: Option<IncomingTrust>,
    /// The certificate revocation lists.
    pub crls: Vec<CertificateRevocationListDer<'static>>,
    /// Warnings for the operator, one line each.
    pub notices: Vec<TlsNotice>,
}

impl Material {
    /// Reads the files that `side` refers to. `prefix` is the common prefix of its settings, such as `ssl.`,
    /// and is used in error messages.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or a file cannot be used.
    pub fn load(side: &TlsSide, prefix: &str) -> Result<Material, TlsError> {
        check_revocation_settings(side, prefix)?;
        let mut notices = Vec::new();
        let engine = Engine::of(side, prefix)?;
        let keys = Arc::new(OwnKeys::load(side, &mut notices)?);
        let own = keys.preferred(Purpose::SERVER, &[]).cloned();
        let mut dropped = Vec::new();
        let (roots, trusted) = load_trust_store(&side.trust_store, &mut notices, &mut dropped)?;
        let (separate, certificates) =
            load_trust_store(&side.server_trust_store, &mut notices, &mut dropped)?;
        let incoming = (!separate.is_empty())
            .then(|| IncomingTrust { roots: Arc::new(separate), trusted: Arc::new(certificates) });
        let crls = crl::load(&side.crl_path)?;
        let mut material = Material {
            engine,
            keys,
            certified_key: own,
            roots: Arc::new(roots),
            trusted: Arc::new(trusted),
            incoming,
            crls,
            notices: dropped.into_iter().map(TlsNotice::DroppedRoot).collect(),
        };
        let now = clock::wall_ms().div_euclid(1000);
        notices.extend(material.expiry_notices(prefix, now));
        notices.extend(material.revocation_notices(prefix, now));
        material.notices.extend(notices.into_iter().map(TlsNotice::Warning));
        material.notices.extend(material.coverage_notices(prefix, now));
        Ok(material)
    }

    /// Returns the material whose only trust store is the one for incoming connections.
    pub(super) fn for_incoming(&self) -> Cow<'_, Material> {
        match self.incoming.clone() {
            Some(IncomingTrust { roots, trusted }) => {
                Cow::Owned(Material { roots, trusted, incoming: None, ..self.clone() })
            }
            None => Cow::Borrowed(self),
        }
    }

    /// Returns the certificates against which a peer's certificate is verified for `purpose`.
    pub(super) fn trusted_for(&self, purpose: Purpose) -> &[Vec<u8>] {
        self.incoming
            .as_ref()
            .filter(|_| purpose == Purpose::CLIENT)
            .map_or(&self.trusted, |store| &store.trusted)
    }

    /// Returns the certificates of both trust stores.
    pub fn all_trusted(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.trusted.iter().chain(self.incoming.iter().flat_map(|store| store.trusted.iter()))
    }

    /// Returns whether any enabled suite of an enabled version fits one of the keys. In TLS 1.2, a suite needs a key
    /// of one type.
    pub fn has_usable_suite(&self) -> bool {
        let mut suites = self.engine.provider.cipher_suites.iter();
        suites.any(|suite| self.engine.versions.contains(&suite.version()) && self.keys.can_sign_for(suite))
    }

    pub fn notice_texts(&self) -> Vec<String> {
        self.notices.iter().map(ToString::to_string).collect()
    }

    /// Returns the certificates in the trust stores and in the server's own chain.
    pub(super) fn known_certificates(&self) -> impl Iterator<Item = Certificate<'_>> {
        let trusted = self.all_trusted().filter_map(|der| Certificate::read(der).ok());
        trusted.chain(parse_all(self.chain_for(Purpose::SERVER)))
    }

    /// Describes each CA whose certificates are refused because only another of its keys has a revocation list.
    pub(super) fn coverage_notices(&self, prefix: &str, now: i64) -> Vec<TlsNotice> {
        let algorithms = self.engine.provider.signature_verification_algorithms;
        let trusted: Vec<_> = self.all_trusted().cloned().collect();
        let Ok(lists) = Revocations::new(&self.crls, &trusted, algorithms) else {
            return Vec::new();
        };
        let is_uncovered =
            |ca: &Certificate<'_>| ca.is_ca() && now <= ca.not_after && lists.has_only_other_keys_list(ca);
        let names: BTreeSet<_> =
            self.known_certificates().filter(is_uncovered).map(|ca| ca.display_name()).collect();
        let notice = |ca| {
            let text = format!(
                "one key of the CA {ca} has no revocation list, so the certificates that it has signed are \
                 refused; add that key's list, or reissue them and remove that key's certificate"
            );
            TlsNotice::MissingList(TlsWarning::about_setting(format!("{prefix}crlPath"), text))
        };
        names.into_iter().map(notice).collect()
    }

    fn revocation_notices(&self, prefix: &str, now: i64) -> Vec<TlsWarning> {
        let algorithms = self.engine.provider.signature_verification_algorithms;
        let trusted: Vec<_> = self.all_trusted().cloned().collect();
        let lists = Revocations::new(&self.crls, &trusted, algorithms);
        let notice = |name| {
            let text =
                format!("the CA {name} is revoked, but remains trusted while it is in this store; remove it");
            TlsWarning::about_setting(format!("{prefix}trustStore"), text)
        };
        lists.iter().flat_map(|lists| lists.revoked_anchors(&trusted, now)).map(notice).collect()
    }

    fn expiry_notices(&self, prefix: &str, now: i64) -> Vec<TlsWarning> {
        let lists = ListStatus::of_all(&self.crls, now);
        let stale = lists.iter().filter(|list| list.freshness != ListFreshness::Current);
        let issuer = self.limiting_issuer().filter(|issuer| issuer.not_after < now).map(|issuer| {
            let name = issuer.display_name();
            let text = format!("the intermediate certificate {name} has expired; replace it");
            TlsWarning::about_setting(format!("{prefix}keyStore"), text)
        });
        let texts = stale.map(|list| format!("{list}; {}", ListStatus::REMEDY));
        texts.map(|text| TlsWarning::about_setting(format!("{prefix}crlPath"), text)).chain(issuer).collect()
    }

    /// Returns the certificate whose expiry ends the chain that is presented on incoming connections.
    pub(crate) fn first_to_expire(&self) -> Option<Certificate<'_>> {
        expiry::first_to_expire(self.chain_for(Purpose::SERVER), &self.trusted)
    }

    /// Returns the certificate whose expiry ends the chain in `client.keyStore`.
    pub fn first_outgoing_to_expire(&self) -> Option<Certificate<'_>> {
        let chain = self.keys.has_client_store().then(|| self.chain_for(Purpose::CLIENT))?;
        expiry::first_to_expire(chain, self.trusted_for(Purpose::CLIENT))
    }

    /// Returns [`Material::first_to_expire`] if that is an intermediate certificate.
    pub fn limiting_issuer(&self) -> Option<Certificate<'_>> {
        let own = Certificate::read(self.chain_for(Purpose::SERVER).first()?).ok()?;
        self.first_to_expire().filter(|first| first.not_after < own.not_after)
    }

    /// Returns whether a certificate in the trust store has this subject.
    pub(super) fn trusts_name(&self, subject: &[u8]) -> bool {
        parse_all(self.trusted.as_slice()).any(|trusted| trusted.subject == subject)
    }

    /// Returns whether expired lists keep every peer out. Each path needs a current list from its trust anchor.
    pub(super) fn lists_refuse_everyone(&self, now: i64) -> bool {
        let mut lists = ListStatus::of_all(&self.crls, now);
        let incoming = self.for_incoming();
        lists.retain(|list| incoming.trusts_name(&list.issuer));
        !lists.is_empty() && lists.iter().all(|list| list.freshness == ListFreshness::Expired)
    }

    /// Returns the chain that is presented for `purpose` to a peer with the same trust store. It is empty if no
    /// key store is configured.
    pub fn chain_for(&self, purpose: Purpose) -> &[CertificateDer<'static>] {
        // Only the accepting end of a connection announces the CAs that it trusts.
        let announced = if purpose == Purpose::CLIENT { self.trusted_for(purpose) } else { &[] };
        self.keys.preferred(purpose, announced).map_or(&[], |key| &key.cert)
    }
}

/// Rejects revocation settings that cannot be honored. Ignoring them would silently disable a check that the
/// operator asked for.
fn check_revocation_settings(side: &TlsSide, prefix: &str) -> Result<(), TlsError> {
    if side.ocsp {
        let what = format!("{prefix}ocsp=true, but OCSP is not supported");
        let remedy = format!("remove the setting and list revocation list files in {prefix}crlPath instead");
        return Err(TlsError::config(what, remedy));
    }
    if side.crl && side.crl_path.is_empty() {
        let what = format!(
            "{prefix}crl=true, but no revocation list file is configured, and lists are not downloaded"
        );
        return Err(TlsError::config(
            what,
            format!("list the files in {prefix}crlPath, or remove {prefix}crl"),
        ));
    }
    Ok(())
}

/// Loads the trust store, and returns its certificates both parsed and as DER. Both are empty if no
/// trust store is configured. Warnings are appended to `notices` and `dropped`.
fn load_trust_store(
    store: &TlsStoreSettings,
    notices: &mut Vec<TlsWarning>,
    dropped: &mut Vec<DroppedRoot>,
) -> Result<(RootCertStore, Vec<Vec<u8>>), TlsError> {
    let mut roots = RootCertStore::empty();
    let Some(file) = &store.location else { return Ok((roots, Vec::new())) };
    let (store::Entries { mut trusted, keys, .. }, key_roots) = store::load_trusted(store, file)?;
    // Sites with one shared key use its key store as the trust store too. That trusts the key's own
    // certificate, but not its issuers.
    if trusted.is_empty() || !key_roots.is_empty() {
        let own = keys.iter().filter_map(|key| key.chain.first());
        let missing: Vec<_> = own.filter(|der| !trusted.contains(der)).cloned().collect();
        trusted.extend(missing);
    }
    let names = parse_all(key_roots.as_slice()).map(|root| root.display_name());
    dropped.extend(names.map(|ca| DroppedRoot { file: file.clone(), ca }));
    for der in &trusted {
        if let Some(weak) = Certificate::read(der).ok().and_then(|certificate| weak::check_key(&certificate))
        {
            let remedy = "certificates signed with this key are rejected; reissue them from a CA with an EC key \
                 or an RSA key of at least 2048 bits";
            notices.push(TlsWarning::about_file(file, format!("{weak}: {remedy}")));
        }
        if roots.add(CertificateDer::from(der.clone())).is_err() {
            notices.push(TlsWarning::about_file(file, "has a malformed certificate; remove it"));
        }
    }
    notices.extend(expired_peers(&trusted).into_iter().map(|name| {
        let text = format!(
            "the certificate {name} has expired, so its owner is refused, although ZooKeeper would accept it; \
             renew it, or remove it if it is no longer used"
        );
        TlsWarning::about_file(file, text)
    }));
    if roots.is_empty() {
        let remedy = "add the CA certificates to it (with keytool -importcert, or as PEM)";
        return Err(TlsError::file(file, "has no trusted certificate", remedy));
    }
    Ok((roots, trusted))
}

/// Returns the names of the individually trusted peers that have only expired certificates.
fn expired_peers(trusted: &[Vec<u8>]) -> Vec<String> {
    let now = clock::wall_ms().div_euclid(1000);
    let peers =
        trusted.iter().filter_map(|der| Certificate::read(der).ok()).filter(|peer| !peer.is_authority());
    let (expired, current): (Vec<_>, Vec<_>) = peers.partition(|peer| peer.not_after < now);
    let unrenewed = expired.iter().filter(|old| current.iter().all(|new| new.subject != old.subject));
    unrenewed.map(Certificate::display_name).collect()
}

/// Returns the paths of all files that `side` refers to: stores, password files and revocation lists.
pub fn files(side: &TlsSide) -> Vec<PathBuf> {
    let of_store = |s: &TlsStoreSettings| [s.location.clone(), s.password_path.clone()];
    let stores = side.stores().into_iter().flat_map(of_store).flatten();
    stores.chain(side.crl_path.iter().cloned()).collect()
}

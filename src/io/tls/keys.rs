//! Loads the keys of a key store, and chooses one for each handshake by the criteria of Java's PKIX key
//! manager, which ZooKeeper uses.
//!
//! A store may hold an expired certificate next to its successor, separate keys for the server and client
//! roles, or certificates from several CAs.

use std::path::Path;
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{SignatureScheme, SupportedCipherSuite};

use super::certificate::{Certificate, KeyUsage};
use super::error::TlsError;
use super::notice::TlsWarning;
use super::purpose::Purpose;
use super::signature::split_public_key;
use super::store::{self, BadStore, KeyEntry};
use super::{hosts, pss, weak};
use crate::config::settings::{TlsSide, TlsStoreSettings};
use crate::os::clock;
use crate::types::der::Der;

/// How well a certificate suits a handshake, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Suitability {
    Suitable,
    OtherHost,
    Expired,
    OtherPurpose,
    OtherIssuer,
}

/// What a peer expects of a certificate.
struct Request<'a> {
    purpose: Purpose,
    host: Option<ServerName<'static>>,
    /// The subjects of the CAs that the peer trusts. Empty if they are unknown.
    issuers: Vec<&'a [u8]>,
}

impl Request<'_> {
    fn suitability(&self, key: &CertifiedKey) -> Suitability {
        let chain: Vec<_> = key.cert.iter().filter_map(|der| Certificate::read(der).ok()).collect();
        let is_trusted =
            self.issuers.is_empty() || chain.iter().any(|link| self.issuers.contains(&link.issuer));
        let Some(own) = chain.first().filter(|_| is_trusted) else { return Suitability::OtherIssuer };
        if !self.purpose.is_allowed_by(own) || !own.allows(KeyUsage::DigitalSignature) {
            Suitability::OtherPurpose
        } else if !own.is_valid_at(clock::wall_ms().div_euclid(1000)) {
            Suitability::Expired
        } else if self.host.as_ref().is_some_and(|host| !hosts::is_valid_for_host(&key.cert[0], host)) {
            Suitability::OtherHost
        } else {
            Suitability::Suitable
        }
    }
}

/// The usable keys of a key store, in the order of the file. Empty if no key store is configured.
#[derive(Debug, Default)]
pub struct OwnKeys {
    keys: Vec<Arc<CertifiedKey>>,
    /// The keys of `client.keyStore`, which replace `keys` on outgoing connections.
    client_keys: Option<Vec<Arc<CertifiedKey>>>,
    /// The store's other certificates, which may include the root of a key's chain.
    pub(super) certificates: Vec<Vec<u8>>,
}

impl OwnKeys {
    /// Loads the key stores. Warnings are appended to `notices`.
    ///
    /// # Errors
    ///
    /// Returns an error if a store cannot be read or has no usable key.
    pub(super) fn load(side: &TlsSide, notices: &mut Vec<TlsWarning>) -> Result<OwnKeys, TlsError> {
        let mut own = OwnKeys::load_store(&side.key_store, notices)?;
        if side.client_key_store.location.is_some() {
            let separate = OwnKeys::load_store(&side.client_key_store, notices)?;
            own.client_keys = Some(separate.keys);
            own.certificates.extend(separate.certificates);
        }
        Ok(own)
    }

    pub(super) fn has_client_store(&self) -> bool {
        self.client_keys.is_some()
    }

    fn candidates(&self, purpose: Purpose) -> &[Arc<CertifiedKey>] {
        self.client_keys.as_ref().filter(|_| purpose == Purpose::CLIENT).unwrap_or(&self.keys)
    }

    fn load_store(settings: &TlsStoreSettings, notices: &mut Vec<TlsWarning>) -> Result<OwnKeys, TlsError> {
        let Some(file) = &settings.location else { return Ok(OwnKeys::default()) };
        let entries = store::load(settings, file)?;
        let mut keys = Vec::new();
        let mut errors = Vec::new();
        for entry in &entries.keys {
            match to_certified_key(entry, file) {
                Ok(key) => keys.push(key),
                Err(error) => errors.push(error),
            }
        }
        if keys.is_empty() {
            let remedy = "set keyStore.location to a key store, not a trust store";
            return Err(errors.pop().unwrap_or_else(|| match entries.locked_keys {
                0 => TlsError::file(file, "has no private key", remedy),
                _ => BadStore::Password.with_file(file),
            }));
        }
        let skipped = errors.iter().map(|error| format!("{}; only the other keys are used", error.problem));
        let warnings = skipped.chain(keys.iter().flat_map(|key| warnings(key)));
        notices.extend(warnings.map(|warning| TlsWarning::about_file(file, warning)));
        Ok(OwnKeys { keys, client_keys: None, certificates: entries.trusted })
    }

    /// Returns the key that is presented for `purpose` to a peer that asks for a certificate from one of the
    /// CAs in `trusted`, or from any CA if that is empty.
    pub(super) fn preferred(&self, purpose: Purpose, trusted: &[Vec<u8>]) -> Option<&Arc<CertifiedKey>> {
        let issuers = trusted.iter().filter_map(|der| Some(Certificate::read(der).ok()?.subject)).collect();
        let request = Request { purpose, host: None, issuers };
        self.candidates(purpose).iter().min_by_key(|key| request.suitability(key))
    }

    /// Returns whether a handshake with `suite` can be signed with one of the keys.
    pub(super) fn can_sign_for(&self, suite: &SupportedCipherSuite) -> bool {
        self.keys.iter().any(|key| suite.usable_for_signature_algorithm(key.key.algorithm()))
    }

    /// Returns the most suitable key that can sign with one of `schemes`, whose order breaks ties. Even an
    /// unsuitable key is presented, so that the peer can report what is wrong with it.
    fn choose(&self, request: &Request<'_>, schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let keys = self.candidates(request.purpose);
        if let [only] = keys {
            return Some(Arc::clone(only));
        }
        let rank = |key: &&Arc<CertifiedKey>| {
            let position = schemes.iter().position(|scheme| key.key.choose_scheme(&[*scheme]).is_some());
            (position.is_none(), request.suitability(key), position)
        };
        keys.iter().min_by_key(rank).cloned()
    }
}

impl ResolvesServerCert for OwnKeys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let host = hello.server_name().and_then(hosts::server_name);
        self.choose(
            &Request { purpose: Purpose::SERVER, host, issuers: Vec::new() },
            hello.signature_schemes(),
        )
    }
}

impl ResolvesClientCert for OwnKeys {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let issuers = issuers.iter().filter_map(|name| Some(Der(name).element().ok()?.value)).collect();
        self.choose(&Request { purpose: Purpose::CLIENT, host: None, issuers }, schemes)
    }

    fn has_certs(&self) -> bool {
        !self.candidates(Purpose::CLIENT).is_empty()
    }
}

/// Returns the reasons why some peers cannot use the key.
fn warnings(key: &CertifiedKey) -> Vec<String> {
    let weak = key.cert.iter().filter_map(|der| weak::check_signature(&Certificate::read(der).ok()?));
    let mut warnings: Vec<_> =
        weak.map(|weak| format!("{weak}, which is insecure; have it reissued with SHA-256")).collect();
    if key.key.choose_scheme(&pss::SCHEMES.map(|scheme| scheme.own)).is_some() {
        warnings.push(
            "an RSASSA-PSS key works only with TLS 1.3; if clients or ZooKeeper members use \
             TLS 1.2, obtain a certificate for an ordinary RSA key or an EC key"
                .to_owned(),
        );
    }
    warnings
}

/// Converts a key store entry into a rustls key, after checking that the key is usable and matches its
/// certificate. `file` is used in error messages.
fn to_certified_key(entry: &KeyEntry, file: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
    let own = entry.chain.first().and_then(|der| Certificate::read(der).ok());
    let own = own.ok_or_else(|| BadStore::Malformed("has a malformed certificate").with_file(file))?;
    if let Some(short) = weak::check_key(&own) {
        // The crypto library would reject a short key without saying why, so check for it first.
        return Err(TlsError::file(
            file,
            format!("{short}, which is too short (at least 2048 bits are required)"),
            "generate a new key (openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:3072) and \
             obtain a certificate for it",
        ));
    }
    let ordinary = || any_supported_type(&PrivateKeyDer::try_from(entry.key.as_slice()).ok()?).ok();
    let key = pss::signing_key(&entry.key).or_else(ordinary).ok_or_else(|| {
        TlsError::file(
            file,
            format!("has a key of an unsupported type for {}", own.display_name()),
            "use an RSA key of 2048 to 8192 bits, an EC key (P-256, P-384, P-521) or Ed25519",
        )
    })?;
    let bits = |info: &[u8]| split_public_key(info).map(|(_, bits)| bits.to_vec());
    if key.public_key().is_some_and(|public| bits(&public) != bits(own.public_key)) {
        return Err(TlsError::file(
            file,
            "has a certificate that does not match its private key",
            "add the certificate that was issued for this key to the file",
        ));
    }
    Ok(Arc::new(CertifiedKey::new(entry.chain.iter().cloned().map(CertificateDer::from).collect(), key)))
}

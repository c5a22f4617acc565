//! Loads the private key, trusted certificates and revocation lists that one group of TLS settings refers to.
//!
//! Loading succeeds or fails as a whole, so a partially loaded configuration is never used. It fails if the
//! key does not match its certificate, or if a configured trust store contains no usable certificate.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::certificate::Certificate;
use super::crl;
use super::engine::Engine;
use super::error::TlsError;
use super::policies::readable;
use super::store::{self, KeyEntry};
use super::weak;
use crate::config::settings::{TlsSide, TlsStoreSettings};

/// The key, trusted certificates and revocation lists for one group of TLS settings.
pub(crate) struct Material {
    /// The enabled cipher suites and protocol versions.
    pub engine: Engine,
    /// The local private key and its certificate chain, if a key store is configured.
    pub certified_key: Option<Arc<CertifiedKey>>,
    /// The trusted certificates, as trust anchors for chain verification.
    pub roots: Arc<RootCertStore>,
    /// The DER encoding of every certificate in the trust store.
    pub trusted: Arc<Vec<Vec<u8>>>,
    /// The certificate revocation lists.
    pub crls: Vec<CertificateRevocationListDer<'static>>,
    /// The expiry time of the local certificate, in seconds since the Unix epoch.
    pub own_not_after: Option<i64>,
    /// Warnings for the operator, one line each.
    pub notices: Vec<String>,
}

impl Material {
    /// Reads the files that `side` refers to. `prefix` is the common prefix of its settings, such as `ssl.`,
    /// and is used in error messages.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or a file cannot be used.
    pub(crate) fn load(side: &TlsSide, prefix: &str) -> Result<Material, TlsError> {
        check_revocation_settings(side, prefix)?;
        let mut notices = Vec::new();
        let engine = Engine::of(side, prefix)?;
        let mut own = None;
        let mut own_not_after = None;
        if let Some(file) = &side.key_store.location {
            let entries = store::load(&side.key_store, file)?;
            if entries.keys.len() > 1 {
                let count = entries.keys.len();
                notices.push(format!(
                    "{}: the key store contains {count} private keys; only the first is used",
                    file.display()
                ));
            }
            let no_key = || {
                TlsError::file(
                    file,
                    "has no private key",
                    "set keyStore.location to a key store, not a trust store",
                )
            };
            let entry = entries.keys.into_iter().next().ok_or_else(no_key)?;
            own_not_after = entry.chain.first().and_then(|der| Some(Certificate::read(der).ok()?.not_after));
            // A weak signature on the local chain is only a warning, because the peer decides whether to
            // accept the chain.
            let chain = entry.chain.iter().filter_map(|der| Certificate::read(der).ok());
            notices.extend(chain.filter_map(|certificate| weak::check_signature(&certificate)).map(|weak| {
                format!("{}: {weak}, which is insecure; have it reissued with SHA-256", file.display())
            }));
            own = Some(to_certified_key(&entry, file)?);
        }
        let (roots, trusted) = load_trust_store(&side.trust_store, &mut notices)?;
        let crls = crl::load(&side.crl_path)?;
        Ok(Material {
            engine,
            certified_key: own,
            roots: Arc::new(roots),
            trusted: Arc::new(trusted),
            crls,
            own_not_after,
            notices,
        })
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

/// Converts a key store entry into a rustls key, after checking that the key is usable and matches its
/// certificate. `file` is used in error messages.
fn to_certified_key(entry: &KeyEntry, file: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
    let bad = |what: String| {
        TlsError::file(file, what, "use an RSA key of 2048 bits or more, an EC key (P-256, P-384) or Ed25519")
    };
    let own = entry.chain.first().and_then(|der| Certificate::read(der).ok());
    if let Some(short) = own.as_ref().and_then(weak::check_key) {
        // The crypto library would reject a short key without saying why, so check for it first.
        return Err(TlsError::file(
            file,
            format!("{short}, which is too short (at least 2048 bits are required)"),
            "generate a new key (openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:3072) and \
             obtain a certificate for it",
        ));
    }
    let der = PrivateKeyDer::try_from(entry.key.as_slice())
        .map_err(|e| bad(format!("has a private key of an unknown type: {e}")))?;
    let key = any_supported_type(&der).map_err(|e| bad(format!("has a key that cannot be used: {e}")))?;
    if let Some(old) = own.filter(|own| own.version < 3) {
        let what =
            format!("has an X.509 version {} certificate, but only version 3 is supported", old.version);
        return Err(TlsError::file(
            file,
            what,
            "reissue the certificate (openssl x509 -req creates version 3 if -extfile is given)",
        ));
    }
    let chain: Vec<CertificateDer<'static>> =
        entry.chain.iter().map(|der| CertificateDer::from(der.clone())).collect();
    // `keys_match` parses the certificate with rustls-webpki, which rejects critical policy extensions.
    // Compare the key with a copy of the certificate in which those extensions are not critical, but present
    // the original chain to peers.
    let read = chain.first().map(|own| readable(own).into_owned());
    match CertifiedKey::new(read.into_iter().collect(), Arc::clone(&key)).keys_match() {
        // `Unknown` means that the keys could not be compared, not that they differ.
        Ok(()) | Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => {
            Ok(Arc::new(CertifiedKey::new(chain, key)))
        }
        Err(_) => Err(TlsError::file(
            file,
            "has a certificate that does not match its private key",
            "put the certificate for this key first in the file",
        )),
    }
}

/// Loads the trust store, and returns its certificates both as trust anchors and as DER. Both are empty if no
/// trust store is configured. Warnings are appended to `notices`.
fn load_trust_store(
    store: &TlsStoreSettings,
    notices: &mut Vec<String>,
) -> Result<(RootCertStore, Vec<Vec<u8>>), TlsError> {
    let mut roots = RootCertStore::empty();
    let Some(file) = &store.location else { return Ok((roots, Vec::new())) };
    let trusted = store::load(store, file)?.trusted;
    for der in &trusted {
        if let Some(weak) = Certificate::read(der).ok().and_then(|certificate| weak::check_key(&certificate))
        {
            let remedy = "certificates signed with this key are rejected; reissue them from a CA with an EC key \
                 or an RSA key of at least 2048 bits";
            notices.push(format!("{}: {weak}: {remedy}", file.display()));
        }
        if let Err(e) = roots.add(CertificateDer::from(der.clone())) {
            notices
                .push(format!("{}: ignoring a certificate that cannot be used as a CA: {e}", file.display()));
        }
    }
    if roots.is_empty() {
        let remedy = "add the CA certificates to it (with keytool -importcert, or as PEM)";
        return Err(TlsError::file(file, "has no trusted certificate", remedy));
    }
    Ok((roots, trusted))
}

/// Returns the paths of all files that `side` refers to: stores, password files and revocation lists.
pub(crate) fn files(side: &TlsSide) -> Vec<PathBuf> {
    let of_store = |s: &TlsStoreSettings| [s.location.clone(), s.password_path.clone()];
    let stores = of_store(&side.key_store).into_iter().chain(of_store(&side.trust_store)).flatten();
    stores.chain(side.crl_path.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use zeroize::Zeroizing;

    #[test]
    fn a_version_1_certificate_is_rejected_with_a_remedy() {
        let key = rcgen::KeyPair::generate().unwrap();
        let made = rcgen::CertificateParams::default().self_signed(&key).unwrap();
        let mut der = made.der().to_vec();
        let mut entry = KeyEntry { key: Zeroizing::new(key.serialize_der()), chain: vec![der.clone()] };
        assert!(to_certified_key(&entry, Path::new("server.pem")).is_ok());
        let at = der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
        der[at + 4] = 0;
        entry.chain = vec![der];
        let why = to_certified_key(&entry, Path::new("server.pem")).unwrap_err().to_string();
        assert!(why.contains("server.pem") && why.contains("version 1") && why.contains("-extfile"), "{why}");
    }
}

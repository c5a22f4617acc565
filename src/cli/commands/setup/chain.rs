//! Reads keys and certificates, and verifies a member's certificate chain before it is installed.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openssl::error::ErrorStack;
use openssl::pkey::{PKey, Private};
use openssl::stack::Stack;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::verify::X509VerifyFlags;
use openssl::x509::{X509, X509StoreContext, X509VerifyResult};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::directory::{CERTIFICATE, Directory, KEY, NEXT_KEY, read_file};
use super::error::SetupError;
use super::names::Host;
use crate::config::Settings;
use crate::os::clock;
use crate::tls::expiry::first_to_expire;
use crate::tls::hosts::{describe_hosts, server_name};
use crate::tls::material::Material;
use crate::tls::purpose::Purpose;
use crate::tls::refusal;
use crate::tls::store::read_certificates;
use crate::tls::trust::{Trust, is_anchor};

/// A member's certificate, followed by the intermediate certificates.
pub(super) struct Chain(Vec<X509>);

impl Chain {
    /// Picks the latest certificate for `key`, and its issuers, from certificates in any order.
    pub(super) fn for_key(key: &PKey<Private>, pool: &[X509]) -> Option<Chain> {
        let own = pool
            .iter()
            .filter(|certificate| certificate.public_key().is_ok_and(|public| public.public_eq(key)))
            .reduce(|best, other| if other.not_after() > best.not_after() { other } else { best })?;
        let has_issued = |issuer: &X509, subject: &X509| issuer.issued(subject) == X509VerifyResult::OK;
        let is_root = |certificate: &X509| {
            certificate.public_key().and_then(|public| certificate.verify(&public)).unwrap_or(false)
        };
        let mut chain = vec![own.clone()];
        while let Some(issuer) = pool.iter().find(|issuer| {
            !chain.contains(issuer)
                && chain.iter().any(|subject| has_issued(issuer, subject))
                && !is_root(issuer)
        }) {
            chain.push(issuer.clone());
        }
        Some(Chain(chain))
    }

    pub(super) fn certificates(&self) -> &[X509] {
        &self.0
    }

    /// Whether the certificate, or an intermediate certificate that it needs, expires within `days`.
    pub(super) fn expires_within(&self, days: i64, authorities: &[X509]) -> Result<bool, ErrorStack> {
        let (chain, trusted) = (to_der(&self.0)?, to_der(authorities)?);
        let deadline = clock::wall_ms() / 1000 + days * 86_400;
        Ok(first_to_expire(chain.as_slice(), &trusted).is_none_or(|first| first.not_after < deadline))
    }

    /// Whether the chain leads to one of `authorities`, regardless of its dates and uses.
    pub(super) fn is_from(&self, authorities: &[X509]) -> Result<bool, ErrorStack> {
        let mut store = X509StoreBuilder::new()?;
        // As in Java, every CA in a trust store is an anchor, even if it is not a root.
        store.set_flags(
            X509VerifyFlags::PARTIAL_CHAIN
                | X509VerifyFlags::NO_CHECK_TIME
                | X509VerifyFlags::IGNORE_CRITICAL,
        )?;
        for authority in authorities {
            if *authority == self.0[0] || is_anchor(&authority.to_der()?) {
                store.add_cert(authority.clone())?;
            }
        }
        let mut intermediates = Stack::new()?;
        for certificate in &self.0[1..] {
            intermediates.push(certificate.clone())?;
        }
        X509StoreContext::new()?
            .init(&store.build(), &self.0[0], &intermediates, |context| context.verify_cert())
    }

    /// Returns the reason why members that trust `authorities` would not accept the chain from `host` now.
    pub(super) fn rejection(
        &self,
        host: &Host,
        authorities: &[X509],
    ) -> Result<Option<SetupError>, SetupError> {
        let trust = verifier(authorities)?;
        let chain: Vec<_> = to_der(&self.0)?.into_iter().map(CertificateDer::from).collect();
        let (own, issuers) = chain.split_first().expect("a chain is not empty");
        let now = UnixTime::since_unix_epoch(Duration::from_millis(clock::wall_ms().unsigned_abs()));
        let verdict = [Purpose::SERVER, Purpose::CLIENT]
            .into_iter()
            .try_for_each(|purpose| trust.verify(own, issuers, now, purpose));
        let names_host =
            || server_name(host.as_str()).is_some_and(|name| trust.is_valid_for_host(own, issuers, &name));
        let why = match verdict {
            Ok(()) if names_host() => return Ok(None),
            Ok(()) => format!("it is for {}", describe_hosts(own)),
            Err(error) => refusal::from_tls_error(&error).detail,
        };
        let host = host.clone();
        Ok(Some(if self.is_from(authorities)? {
            SetupError::Unsuitable { host, why }
        } else {
            SetupError::Untrusted { host, why }
        }))
    }
}

/// Returns the verifier of a server whose trust store contains `authorities`.
fn verifier(authorities: &[X509]) -> Result<Arc<Trust>, SetupError> {
    let trusted = to_der(authorities)?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned().map(CertificateDer::from));
    let defaults = Material::load(&Settings::default().tls.quorum, "ssl.quorum.")?;
    Ok(Trust::new(&Material { roots: Arc::new(roots), trusted: Arc::new(trusted), ..defaults })?)
}

fn to_der(certificates: &[X509]) -> Result<Vec<Vec<u8>>, ErrorStack> {
    certificates.iter().map(|certificate| certificate.to_der()).collect()
}

pub(super) fn parse_key(path: &Path, bytes: &[u8]) -> Result<PKey<Private>, SetupError> {
    // Without a passphrase, OpenSSL would prompt for one.
    PKey::private_key_from_pem_passphrase(bytes, b"")
        .map_err(|_| SetupError::unusable(path, "this is not an unencrypted key in PEM format"))
}

fn parse(path: &Path, bytes: &[u8]) -> Result<Vec<X509>, SetupError> {
    let encoded = read_certificates(bytes).map_err(|bad| bad.with_file(path))?;
    let certificates: Option<Vec<X509>> = encoded.iter().map(|der| X509::from_der(der).ok()).collect();
    certificates.filter(|all| !all.is_empty()).ok_or_else(|| SetupError::NoCertificate(path.to_owned()))
}

/// Reads a file that must contain at least one certificate.
pub(super) fn read(path: &Path) -> Result<Vec<X509>, SetupError> {
    parse(path, &read_file(path)?)
}

/// Returns the certificates in a file of the output directory, or none if there is no such file.
pub(super) fn stored(directory: &Directory, path: impl AsRef<Path>) -> Result<Vec<X509>, SetupError> {
    directory.read(&path)?.map_or(Ok(Vec::new()), |bytes| parse(&directory.path(path), &bytes))
}

pub(super) fn stored_key(directory: &Directory, path: &Path) -> Result<Option<PKey<Private>>, SetupError> {
    directory.read(path)?.map(|bytes| parse_key(&directory.path(path), &bytes)).transpose()
}

/// Encodes each distinct certificate once.
pub(super) fn to_pem(certificates: &[X509]) -> Result<Vec<u8>, ErrorStack> {
    let mut pem = Vec::new();
    for (index, certificate) in certificates.iter().enumerate() {
        if !certificates[..index].contains(certificate) {
            pem.extend(certificate.to_pem()?);
        }
    }
    Ok(pem)
}

/// Returns the chain in a host's directory, unless it is missing, damaged, or for none of the host's keys.
pub(super) fn of_host(directory: &Directory, folder: &Path) -> Option<Chain> {
    let pool = stored(directory, folder.join(CERTIFICATE)).ok()?;
    [KEY, NEXT_KEY]
        .iter()
        .find_map(|name| Chain::for_key(&stored_key(directory, &folder.join(name)).ok()??, &pool))
}

//! Predicts what a client port would do with other settings and stores, by the server's own tests.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, Error};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{Renewal, missing_issuer, other_hosts};
use crate::config::settings::{ClientAuth, TlsSide};
use crate::os::clock;
use crate::tls::certificate::Certificate;
use crate::tls::hosts::{is_valid_for_host, server_name};
use crate::tls::material::Material;
use crate::tls::purpose::Purpose;
use crate::tls::trust::{AllowedHosts, Trust, is_revoked};
use crate::tls::{TlsError, TlsRole, refusal};

/// The extension that identifies the issuer's key, 2.5.29.35.
const AUTHORITY_KEY_ID: &[u8] = b"\x55\x1d\x23";

/// What a client port does with a client's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChainVerdict {
    Accepted,
    /// The port does not ask for certificates.
    Ignored,
    Revoked,
    Rejected(String),
}

/// The certificates that a port presents. They are public.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PresentedChain(Vec<Vec<u8>>);

impl PresentedChain {
    /// Returns a digest of what clients verify: the issuer and the names. A plain renewal keeps it.
    pub fn issuer_and_names(&self) -> Option<[u8; 32]> {
        let own = Certificate::read(self.0.first()?).ok()?;
        let mut hosts = own.hosts().unwrap_or_default();
        hosts.sort();
        let mut hash = Sha256::new();
        hash.update(own.issuer);
        // A certificate that is its own issuer is trusted by its key.
        let issuer_key =
            if own.is_self_issued() { Some(own.public_key) } else { own.extension(AUTHORITY_KEY_ID) };
        hash.update(issuer_key.unwrap_or_default());
        hash.update(hosts.join(","));
        Some(hash.finalize().into())
    }
}

/// A client port that no server has opened.
pub struct PortPreview {
    renewal: Renewal,
    trust: Option<Arc<Trust>>,
    hosts: AllowedHosts,
}

impl PortPreview {
    /// Loads the files of `side`.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or a file cannot be used.
    pub fn load(side: &TlsSide) -> Result<PortPreview, TlsError> {
        let renewal = Renewal::load(side, TlsRole::Client.prefix())?;
        let trust = Trust::new(&renewal.in_use.for_incoming()).ok();
        Ok(PortPreview { renewal, trust, hosts: TlsRole::Client.hosts(side)? })
    }

    pub fn material(&self) -> &Material {
        &self.renewal.in_use
    }

    pub fn presented(&self) -> PresentedChain {
        PresentedChain(self.material().chain_for(Purpose::SERVER).iter().map(|der| der.to_vec()).collect())
    }

    /// Returns whether `chain` has expired, or whether this port's lists revoke it.
    pub fn finds_outdated(&self, chain: &PresentedChain) -> bool {
        let own = chain.0.first().and_then(|der| Certificate::read(der).ok());
        own.is_some_and(|own| own.not_after < clock::unix_seconds())
            || is_revoked(self.trust.as_slice(), &certificates(&chain.0))
    }

    /// Returns why a reload from this port to `new` would refuse or suspect the certificate. `own_hosts` are the names
    /// of this member, for which a certificate is never suspect.
    pub fn objection_to(&self, new: &PortPreview, own_hosts: &[&str]) -> Option<String> {
        let before = self.material();
        let after = new.material();
        let now = clock::unix_seconds();
        if self.presented() == new.presented() || self.renewal.defect_for_clients(before, now).is_some() {
            return None;
        }
        let leaf = after.chain_for(Purpose::SERVER).first()?;
        let mut own_hosts = own_hosts.iter().filter_map(|host| server_name(host));
        let names_member = own_hosts.any(|host| is_valid_for_host(leaf, &host));
        self.renewal
            .defect_for_clients(after, now)
            .or_else(|| missing_issuer(before, after))
            .or_else(|| other_hosts(before, after).filter(|_| !names_member))
    }

    /// Returns whether the port could agree on a cipher suite with a client that offers `suites`.
    pub fn has_suite_among(&self, suites: &[u16]) -> bool {
        let Material { engine, keys, .. } = self.material();
        engine.provider.cipher_suites.iter().any(|suite| {
            suites.contains(&suite.suite().into())
                && engine.versions.contains(&suite.version())
                && keys.can_sign_for(suite)
        })
    }

    /// Verifies the certificates of a client that connects from `address`.
    pub fn verify(&self, chain: &[Vec<u8>], address: IpAddr) -> ChainVerdict {
        let chain = certificates(chain);
        let trust = self.trust.as_ref().filter(|_| self.renewal.side.client_auth != ClientAuth::None);
        let (Some(trust), [own, issuers @ ..]) = (trust, chain.as_slice()) else {
            return ChainVerdict::Ignored;
        };
        let now = UnixTime::since_unix_epoch(Duration::from_secs(clock::unix_seconds().unsigned_abs()));
        let checked = match trust.verify(own, issuers, now, Purpose::CLIENT) {
            Ok(()) => self.hosts.check(&chain, address, trust),
            Err(Error::InvalidCertificate(CertificateError::Revoked)) => return ChainVerdict::Revoked,
            Err(error) => Err(refusal::from_tls_error(&error)),
        };
        checked.map_or_else(|refusal| ChainVerdict::Rejected(refusal.detail), |()| ChainVerdict::Accepted)
    }
}

fn certificates(chain: &[Vec<u8>]) -> Vec<CertificateDer<'_>> {
    chain.iter().map(|der| CertificateDer::from(der.as_slice())).collect()
}

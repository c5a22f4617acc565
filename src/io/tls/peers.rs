//! The certificate verifiers that rustls calls during a handshake, one for the certificates of clients and
//! one for those of servers.
//!
//! Both delegate chain verification to [`Trust`]. The server verifier also checks that the certificate is
//! valid for the requested host, unless host name verification is disabled. Between ensemble members it
//! accepts two alternatives: a certificate for a name in `ssl.quorum.allowedNames`, or a certificate with
//! this server's own public key. A peer that holds the same private key is necessarily a member.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ProtocolVersion, SignatureScheme,
};

use super::certificate::Certificate;
use super::pss;
use super::purpose::Purpose;
use super::signature::verify_handshake;
use super::trust::Trust;

/// Maximum number of certificate authority names that the server sends to help clients choose a certificate.
/// If the trust store has more, no names are sent, because they would enlarge every handshake.
const TLS_ISSUER_HINTS: usize = 64;

/// Implements the methods for handshake signatures, which are identical in both verifier traits.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_handshake(ProtocolVersion::TLSv1_2, message, cert, dss, self.trust.algorithms())
                .map(|()| HandshakeSignatureValid::assertion())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_handshake(ProtocolVersion::TLSv1_3, message, cert, dss, self.trust.algorithms())
                .map(|()| HandshakeSignatureValid::assertion())
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            let mut schemes = self.trust.algorithms().supported_schemes();
            schemes.extend(pss::SCHEMES.map(|scheme| scheme.own));
            schemes
        }
    };
}

/// Verifies the certificates of connecting peers.
///
/// Host names are checked after the handshake, because rustls does not pass the peer's address to a verifier.
pub(crate) struct ClientVerifier {
    trust: Arc<Trust>,
    mandatory: bool,
    /// The CA names that are sent to help the client choose a certificate. Empty if there are too many to
    /// send.
    hints: Vec<DistinguishedName>,
}

impl ClientVerifier {
    /// Creates a verifier. If `optional` is true, a client may connect without a certificate.
    pub(crate) fn new(trust: Arc<Trust>, optional: bool) -> Arc<ClientVerifier> {
        let hints = Some(trust.roots().subjects()).filter(|subjects| subjects.len() <= TLS_ISSUER_HINTS);
        Arc::new(ClientVerifier { trust, mandatory: !optional, hints: hints.unwrap_or_default() })
    }
}

impl fmt::Debug for ClientVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientVerifier")
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(end_entity, intermediates, now, Purpose::CLIENT)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

/// Identifies the certificates that are accepted from an ensemble member even if they do not match that
/// member's host.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemberIdentities {
    /// The `SubjectPublicKeyInfo` of each key that this server presents. All members may share one key store.
    pub own_keys: Vec<Vec<u8>>,
    /// The names in `ssl.quorum.allowedNames`.
    pub names: Vec<ServerName<'static>>,
}

impl MemberIdentities {
    /// Returns whether the certificate contains this server's own public key.
    pub(crate) fn has_own_key(&self, shown: &CertificateDer<'_>) -> bool {
        Certificate::read(shown).is_ok_and(|shown| self.own_keys.iter().any(|own| own == shown.public_key))
    }
}

/// Verifies the certificate of the server on an outgoing connection.
pub(crate) struct ServerVerifier {
    trust: Arc<Trust>,
    verify_hostname: bool,
    members: MemberIdentities,
}

impl ServerVerifier {
    /// Creates a verifier. If `names` is true, the certificate must be valid for the requested host or match
    /// `members`.
    pub(crate) fn new(trust: Arc<Trust>, names: bool, members: MemberIdentities) -> Arc<ServerVerifier> {
        Arc::new(ServerVerifier { trust, verify_hostname: names, members })
    }
}

impl fmt::Debug for ServerVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerVerifier")
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.trust.verify(end_entity, intermediates, now, Purpose::SERVER)?;
        let is_for = |name: &ServerName<'_>| self.trust.is_valid_for_host(end_entity, intermediates, name);
        let expected = !self.verify_hostname
            || is_for(server_name)
            || self.members.has_own_key(end_entity)
            || self.members.names.iter().any(is_for);
        if expected {
            return Ok(ServerCertVerified::assertion());
        }
        let certificate = Certificate::read(end_entity);
        let presented = certificate.and_then(|certificate| certificate.hosts()).unwrap_or_default();
        Err(CertificateError::NotValidForNameContext { expected: server_name.to_owned(), presented }.into())
    }

    signatures!();
}

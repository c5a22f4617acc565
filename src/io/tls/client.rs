//! Opens TLS connections. Used by the command-line tools, such as the shell and `status`, and by servers that
//! connect to other ensemble members.
//!
//! The server's certificate is always verified. Unless `hostnameVerification=false`, it must also be valid
//! for the requested host. The `peers` module describes the exceptions for ensemble members.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use rustls::ClientConfig;
use rustls::client::Resumption;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::error::TlsError;
use super::fips::FIPS;
use super::hosts::server_name;
use super::material::Material;
use super::peers::ServerVerifier;
use super::refusal;
use super::server::TlsRole;
use super::trust::Trust;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::TlsSide;
use crate::limits::TLS_HANDSHAKE_MS;

/// A TLS connector whose key and trust stores can be reloaded.
pub(crate) struct ClientTls {
    side: TlsSide,
    role: TlsRole,
    current: ArcSwap<ClientConfig>,
    timeout: Duration,
}

impl std::fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ClientTls({})", self.role.prefix())
    }
}

impl ClientTls {
    /// Creates a connector from the settings in `side`. Also returns warnings for the operator.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or a file cannot be used.
    pub(crate) fn new(side: &TlsSide, role: &TlsRole) -> Result<(ClientTls, Vec<String>), TlsError> {
        let material = Material::load(side, role.prefix())?;
        let current = ArcSwap::from_pointee(configure(side, role, &material)?);
        let timeout = Duration::from_millis(TLS_HANDSHAKE_MS);
        let tls = ClientTls { side: side.clone(), role: role.clone(), current, timeout };
        Ok((tls, material.notice_texts()))
    }

    pub(super) fn with_timeout(self, timeout: Duration) -> ClientTls {
        ClientTls { timeout, ..self }
    }

    /// Uses `material` for new connections.
    pub(super) fn install(&self, material: &Material) -> Result<(), TlsError> {
        self.current.store(Arc::new(configure(&self.side, &self.role, material)?));
        Ok(())
    }

    /// Performs the client side of the handshake. `host` is the server's name or address as it was
    /// configured.
    ///
    /// # Errors
    ///
    /// Returns an error if the handshake fails or times out, including when either end rejects the other.
    pub(crate) async fn connect<S>(&self, stream: S, host: &str) -> Result<TlsStream<S>, AuthRefusal>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let name = server_name(host).ok_or_else(|| {
            AuthRefusal::new(
                Reason::TlsHost,
                format!("{} is neither a DNS name nor an IP address", host.escape_debug()),
            )
        })?;
        let connector = TlsConnector::from(self.current.load_full());
        match tokio::time::timeout(self.timeout, connector.connect(name, stream)).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(e)) => Err(refusal::from_io_error(&e)),
            Err(_) => Err(refusal::from_io_error(&io::ErrorKind::TimedOut.into())),
        }
    }
}

fn configure(side: &TlsSide, role: &TlsRole, material: &Material) -> Result<ClientConfig, TlsError> {
    let prefix = role.prefix();
    if material.roots.is_empty() {
        let what = format!("{prefix}trustStore.location is not set");
        return Err(TlsError::config(
            what,
            "set it to a file with the CA certificate that signed the servers' certificates",
        ));
    }
    let builder = ClientConfig::builder_with_provider(Arc::clone(&material.engine.provider))
        .with_protocol_versions(&material.engine.versions)
        .map_err(|e| {
            TlsError::config(format!("{prefix}*: {e}"), "check the enabled protocols and cipher suites")
        })?;
    let verifier =
        ServerVerifier::new(Trust::new(material)?, side.hostname_verification, role.members(side, material)?);
    // rustls marks every custom verifier as `dangerous`. This one performs full chain verification.
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = builder.with_client_cert_resolver(material.keys.clone());
    // FIPS requires the extended master secret extension for TLS 1.2.
    config.require_ems = FIPS;
    // These connections are rare, so resumption would save little. A full handshake also ensures that a
    // renewed certificate is presented.
    config.resumption = Resumption::disabled();
    Ok(config)
}

//! The TLS configuration of the client ports. [`crate::server::clients::handshakes`] handles the result of a handshake, and
//! [`super::key_reload`] reloads changed keys.

use std::sync::Arc;

use tracing::warn;

use crate::config::Settings;
use crate::limits::REPEATED_LOG_LINES;
use crate::net::PortSecurity;
use crate::os::clock;
use crate::server::failure::ServerFailure;
use crate::tls::{ServerTls, TlsError, TlsRole};
use crate::types::IntervalLimiter;

/// The name of the client ports in logs and metrics.
pub(crate) const CLIENT: &str = "client";

/// The TLS acceptor and the TLS-related settings of the client ports.
pub(crate) struct SecureClients {
    /// The acceptor, if either client port uses TLS.
    pub(crate) tls: Option<Arc<ServerTls>>,
    /// The certificate subject that identifies the superuser.
    pub(crate) super_user: Option<String>,
    early_drop: bool,
    /// Whether the key and trust files are polled for changes while the server runs.
    pub(crate) reload: bool,
    /// Limits the log lines about failed handshakes.
    logged: IntervalLimiter,
}

impl SecureClients {
    /// Loads the keys and certificates if either client port uses TLS.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid file or setting, and a remedy.
    pub(crate) fn new(settings: &Settings) -> Result<SecureClients, ServerFailure> {
        let client = &settings.client;
        let used = client.secure_client_port.is_some() || client.port_unification;
        let scheme = &settings.auth.ssl_auth_provider;
        if used && scheme != "x509" {
            let what = format!(
                "ssl.authProvider={} is not supported, because client certificates can only be \
                 authenticated by the x509 provider",
                scheme.escape_debug()
            );
            return Err(failure(&TlsError::config(what, "remove this setting")));
        }
        let tls = used.then(|| acceptor(settings)).transpose().map_err(|e| failure(&e))?;
        Ok(SecureClients {
            tls: tls.map(Arc::new),
            super_user: settings.auth.x509_super_user.clone(),
            early_drop: client.early_drop_secure_connection_handshakes,
            reload: client.cert_reload,
            logged: IntervalLimiter::default(),
        })
    }

    /// Returns the transport for `secureClientPort`, or `None` if TLS is not configured.
    pub(crate) fn secure_wire(&self) -> Option<PortSecurity> {
        let tls = self.tls.as_ref()?;
        Some(PortSecurity::Tls { tls: Arc::clone(tls), early_drop: self.early_drop })
    }

    /// Returns the transport for `clientPort`. If `unified` is set (port unification), the port accepts both
    /// plaintext and TLS.
    pub(crate) fn plain_wire(&self, unified: bool) -> PortSecurity {
        match &self.tls {
            Some(tls) if unified => PortSecurity::Unified(Arc::clone(tls)),
            Some(_) => PortSecurity::PlainBesideTls,
            None => PortSecurity::Plain,
        }
    }

    /// Returns the number of handshakes in progress.
    pub(crate) fn handshakes(&self) -> usize {
        self.tls.as_ref().map_or(0, |tls| tls.handshakes())
    }

    /// Counts a failed handshake, and returns whether the rate limit for the current second allows it to be
    /// logged.
    pub(crate) fn admit_log_line(&self) -> bool {
        self.logged.allow(REPEATED_LOG_LINES, clock::mono())
    }
}

fn acceptor(settings: &Settings) -> Result<ServerTls, TlsError> {
    let (tls, notices) = ServerTls::new(&settings.tls.client, TlsRole::Client)?;
    notices.iter().for_each(|notice| warn!("tls: {notice}"));
    Ok(match settings.client.outstanding_handshake_limit {
        Some(limit) => tls.with_handshake_limit(limit as usize),
        None => tls,
    })
}

fn failure(e: &TlsError) -> ServerFailure {
    e.clone().into()
}

//! TLS for the client, configured with the same properties as the Java client: `zookeeper.client.secure=true`
//! and `zookeeper.ssl.*`.
//!
//! # Invariants
//!
//! * If TLS is requested, the client either uses TLS or fails. It never falls back to a plaintext connection.

use super::connect_string::HostPort;
use super::error::ClientError;
use super::stream::{BoxFuture, ByteStream, Connector, Tcp};
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::TlsSide;
use crate::tls::{ClientTls, TlsRole};
use crate::types::text::escape;
use std::io;
use std::sync::Arc;

/// The name of the property that enables TLS.
pub const SECURE: &str = "zookeeper.client.secure";

/// The connector for TLS over TCP.
#[derive(Debug)]
pub struct TlsConnector(ClientTls);

impl TlsConnector {
    /// Creates a connector from the `ssl.*` settings. Also returns notices about these settings that should
    /// be shown to the user.
    ///
    /// # Errors
    ///
    /// Fails if a setting is invalid or a file cannot be used. The message names the setting or file and says
    /// how to fix it.
    pub fn new(side: &TlsSide) -> Result<(TlsConnector, Vec<String>), ClientError> {
        let tls = ClientTls::new(side, &TlsRole::Client);
        tls.map(|(tls, notices)| (TlsConnector(tls), notices)).map_err(|e| ClientError::Config(e.to_string()))
    }

    /// Creates a connector from Java system properties. Returns `None` if they do not enable TLS.
    ///
    /// # Errors
    ///
    /// Fails if a property has an invalid value or a file cannot be used.
    pub fn from_properties(
        property: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Arc<dyn Connector>>, ClientError> {
        if !property(SECURE).is_some_and(|v| v.trim().eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let side = TlsSide::from_properties(property).map_err(ClientError::Config)?;
        Ok(Some(Arc::new(TlsConnector::new(&side)?.0)))
    }
}

impl Connector for TlsConnector {
    fn connect<'a>(&'a self, server: &'a HostPort) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>> {
        Box::pin(async move {
            let stream = Tcp.connect(server).await?;
            let stream =
                self.0.connect(stream, &server.host).await.map_err(|refusal| handshake_error(&refusal))?;
            Ok(Box::new(stream) as Box<dyn ByteStream>)
        })
    }
}

/// Converts a failed TLS handshake into an I/O error whose message gives the reason code, the cause and the
/// remedy.
fn handshake_error(refusal: &AuthRefusal) -> io::Error {
    let AuthRefusal { reason, detail, .. } = refusal;
    io::Error::other(format!("{reason}: {}; {} ({})", reason.cause(), reason.remedy(), escape(detail)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_tls_settings_never_fall_back_to_plaintext() {
        let of = |entries: &'static [(&str, &str)]| {
            let find = |name: &str| entries.iter().find(|(n, _)| *n == name).map(|(_, v)| (*v).to_owned());
            TlsConnector::from_properties(&find).map(|c| c.is_some()).map_err(|e| e.to_string())
        };
        assert_eq!(of(&[]), Ok(false));
        assert_eq!(of(&[(SECURE, "false"), ("zookeeper.ssl.trustStore.location", "/no")]), Ok(false));
        assert!(of(&[(SECURE, "TRUE")]).unwrap_err().contains("ssl.trustStore.location"));
        let missing = of(&[(SECURE, "true"), ("zookeeper.ssl.trustStore.location", "/no/such.pem")]);
        assert!(missing.unwrap_err().contains("/no/such.pem"));
        let unclear = of(&[(SECURE, "true"), ("zookeeper.ssl.hostnameVerification", "maybe")]);
        assert!(
            unclear.unwrap_err().contains("ssl.trustStore.location"),
            "an invalid hostnameVerification value must not disable TLS"
        );
    }
}

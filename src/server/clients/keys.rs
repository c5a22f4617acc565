//! Tracks the TLS keys and certificates of all ports, so that they can be reloaded and their expiry reported.

use std::sync::Arc;

use parking_lot::Mutex;

use super::tls::{self, SecureClients};
use crate::tls::ServerTls;

/// A function that returns the expiry of a certificate as Unix time in seconds, or `None` if there is no
/// certificate.
type NotAfter = Box<dyn Fn() -> Option<i64> + Send>;

/// The TLS keys and certificates in use. Ports other than the client ports register theirs when they open.
pub(crate) struct TlsKeys {
    clients: SecureClients,
    /// The certificate expiry of each port, other than the client ports, that has its own certificate.
    certificates: Mutex<Vec<(&'static str, NotAfter)>>,
    /// The HTTP ports that use TLS, each with its TLS configuration.
    http_tls_ports: Mutex<Vec<(&'static str, Arc<ServerTls>)>>,
}

impl TlsKeys {
    pub(crate) fn new(clients: SecureClients) -> TlsKeys {
        TlsKeys { clients, certificates: Mutex::default(), http_tls_ports: Mutex::default() }
    }

    /// Returns the TLS configuration of the client ports.
    pub(crate) fn clients(&self) -> &SecureClients {
        &self.clients
    }

    /// Registers the certificate of a port, so that its expiry is reported. `not_after` returns the expiry of
    /// the certificate that is currently in use.
    pub(crate) fn register_certificate(
        &self,
        port: &'static str,
        not_after: impl Fn() -> Option<i64> + Send + 'static,
    ) {
        self.certificates.lock().push((port, Box::new(not_after)));
    }

    /// Registers the TLS configuration of an HTTP port, so that its keys are reloaded on SIGHUP and the
    /// expiry of its certificate is reported.
    pub(crate) fn register_http_tls(&self, port: &'static str, tls: &Arc<ServerTls>) {
        self.http_tls_ports.lock().push((port, Arc::clone(tls)));
        let ends = Arc::clone(tls);
        self.register_certificate(port, move || ends.own_not_after());
    }

    /// Returns the HTTP ports that use TLS, each with its TLS configuration.
    pub(crate) fn http_tls_ports(&self) -> Vec<(&'static str, Arc<ServerTls>)> {
        self.http_tls_ports.lock().clone()
    }

    /// Returns the name of each port that has a certificate, and that certificate's expiry as Unix time in
    /// seconds.
    pub(crate) fn certificate_expiries(&self) -> Vec<(&'static str, i64)> {
        let client = self.clients.own_not_after().map(|end| (tls::CLIENT, end));
        let others = self.certificates.lock();
        let others = others.iter().filter_map(|(port, not_after)| Some((*port, not_after()?)));
        client.into_iter().chain(others).collect()
    }
}

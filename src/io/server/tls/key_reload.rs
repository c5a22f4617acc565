//! Reloads the keys, certificates and revocation lists of all ports when their files change. The functions
//! block on file I/O.

use tracing::{info, warn};

use super::keys::TlsKeys;
use crate::metrics::Metrics;
use crate::tls::ReloadOutcome;

/// Reloads the changed files of the ports for which automatic reloading is enabled.
pub(crate) fn reload_watched(keys: &TlsKeys, metrics: &Metrics) {
    for port in keys.ports().iter().filter(|port| port.is_watched) {
        report(metrics, port.name, keys.poll(port));
    }
}

/// Reloads the changed files of all ports.
pub(crate) fn reload_all(keys: &TlsKeys, metrics: &Metrics) {
    for port in &keys.ports() {
        report(metrics, port.name, keys.poll(port));
    }
}

fn report(metrics: &Metrics, port: &str, outcome: ReloadOutcome) {
    match outcome {
        ReloadOutcome::Unchanged => {}
        ReloadOutcome::Reloaded(notices) => {
            metrics.tls.reloaded();
            notices.iter().for_each(|notice| warn!(port, "tls: {notice}"));
            info!(
                port,
                "tls: reloaded the changed key store, trust store or revocation lists; they apply to \
                 new connections"
            );
        }
        ReloadOutcome::Failed(e) => {
            metrics.tls.reload_failed();
            warn!(port, "{e}; the previously loaded keys and certificates remain in use");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;
    use crate::config::Settings;
    use crate::config::settings::ClientAuth;
    use crate::metrics::Provider;
    use crate::server::tls::clients::SecureClients;
    use crate::tls::{ServerTls, TlsRole};

    /// Writes a private key and a certificate that expires in `year`.
    fn write(path: &std::path::Path, year: i32) {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
        params.not_after = date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().expect("a key");
        let text = params.self_signed(&key).expect("a certificate").pem() + &key.serialize_pem();
        std::fs::write(path, text).expect("written");
    }

    /// No polling task runs in this test, so it shows that an explicit reload checks the files of every port
    /// by itself.
    #[test]
    fn a_reload_replaces_the_keys_of_http_ports_unless_the_new_ones_are_invalid() {
        let home = tempfile::tempdir().expect("a directory");
        let settings = Settings::default();
        let metrics = Metrics::new(Provider::Prometheus);
        let clients = SecureClients::new(&settings).expect("no TLS");
        let keys = TlsKeys::new(clients);
        for port in ["admin", "metrics"] {
            let key = home.path().join(port);
            write(&key, 2050);
            let mut side = settings.tls.quorum.clone();
            side.client_auth = ClientAuth::None;
            side.key_store.location = Some(key.clone());
            side.key_store.kind = Some(crate::config::settings::StoreKind::Pem);
            let (tls, _) = ServerTls::new(&side, TlsRole::Http { prefix: "ssl." }).expect("good keys");
            keys.register_http_tls(port, &Arc::new(tls));
        }
        let years = |keys: &TlsKeys| -> Vec<(&str, i64)> {
            let ends = keys.certificate_expiries().into_iter();
            ends.map(|(port, end)| (port, 1970 + (end + 86_400) / 31_556_952)).collect()
        };
        assert_eq!(years(&keys), [("admin", 2050), ("metrics", 2050)]);
        write(&home.path().join("admin"), 2060);
        std::fs::write(home.path().join("metrics"), "no keys").expect("written");
        reload_all(&keys, &metrics);
        assert_eq!(years(&keys), [("admin", 2060), ("metrics", 2050)]);
        assert_eq!(metrics.tls.reloads(), (1, 1));
    }
}

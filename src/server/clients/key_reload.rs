//! Reloads the keys, certificates and revocation lists of the client and HTTP ports when their files change.
//!
//! # Invariants
//!
//! * Checking the files never blocks a thread that serves connections.
//! * If the changed files cannot be used, the previous keys stay in use. The only effects are a metric and
//!   one log line.

use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use super::keys::TlsKeys;
use super::tls::CLIENT;
use crate::limits::TLS_RELOAD_MS;
use crate::metrics::Metrics;
use crate::tls::{ReloadOutcome, ServerTls};

/// Polls the TLS files of the client ports until the task is aborted. Returns at once if the client ports
/// have no TLS or reloading is disabled.
pub(crate) async fn reload_loop(keys: Arc<TlsKeys>, metrics: Arc<Metrics>) {
    if let Some(tls) = keys.clients().tls.clone().filter(|_| keys.clients().reload) {
        reload(metrics, CLIENT, tls).await;
    }
}

/// Polls the TLS files of one port until the task is aborted.
pub(crate) async fn reload(metrics: Arc<Metrics>, port: &'static str, tls: Arc<ServerTls>) {
    loop {
        tokio::time::sleep(Duration::from_millis(TLS_RELOAD_MS)).await;
        let metrics = Arc::clone(&metrics);
        let tls = Arc::clone(&tls);
        if tokio::task::spawn_blocking(move || reload_if_changed(&metrics, port, &tls)).await.is_err() {
            return;
        }
    }
}

/// Checks the TLS files of all client and HTTP ports now, and reloads those that have changed. This blocks on
/// file I/O.
pub(crate) fn reload_all(keys: &TlsKeys, metrics: &Metrics) {
    if let Some(tls) = &keys.clients().tls {
        reload_if_changed(metrics, CLIENT, tls);
    }
    for (port, tls) in keys.http_tls_ports() {
        reload_if_changed(metrics, port, &tls);
    }
}

fn reload_if_changed(metrics: &Metrics, port: &str, tls: &ServerTls) {
    match tls.poll() {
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
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;
    use crate::config::Settings;
    use crate::config::settings::ClientAuth;
    use crate::metrics::Provider;
    use crate::server::clients::tls::SecureClients;
    use crate::tls::TlsRole;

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

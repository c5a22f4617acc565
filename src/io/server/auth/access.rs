//! Builds the name mapping rules and the SASL mechanisms for client authentication from the settings.
//!
//! Startup fails if a mapping rule is invalid, or if the settings require a kind of authentication that they
//! also make impossible. The error message names the problem and its remedy.

use std::sync::Arc;

use tracing::{info, warn};

use super::logins::Mechanisms;
use crate::auth::enforce;
use crate::auth::names::NamePolicy;
use crate::config::Settings;
use crate::error::ExitCode;
use crate::kerberos;
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::pool::AuthThreadPool;
use crate::kerberos::server::{KerberosMetrics, SaslServer};
use crate::metrics::Metrics;
use crate::server::failure::ServerFailure;

/// Minimum clock skew of a client that causes a warning, in milliseconds. Kerberos rejects clients at a skew
/// of 300 seconds.
const SKEW_WARNING_MS: i64 = 60_000;

/// Builds the policy that maps authenticated names to ACL ids.
///
/// # Errors
///
/// Returns an error if a mapping rule is invalid or the authentication settings contradict each other.
pub(crate) fn name_policy(settings: &Settings) -> Result<Arc<NamePolicy>, ServerFailure> {
    let refused = |why: String| ServerFailure::new(ExitCode::Invocation, format!("refused: {why}"));
    let names =
        kerberos::name_policy(settings, &Krb5Conf::of_process()).map_err(|bad| refused(bad.to_string()))?;
    match enforce::configuration_error(&settings.auth, &names) {
        Some(why) => Err(refused(why)),
        None => Ok(Arc::new(names)),
    }
}

/// Creates the SASL server that authenticates clients, or returns `None` if SASL is not configured. This
/// reads the keytab, but does not contact the KDC.
///
/// # Errors
///
/// Returns an error if a JAAS section or the keytab is unusable, because no client could authenticate in that
/// case.
pub(crate) fn sasl_server(
    settings: &Settings,
    names: &Arc<NamePolicy>,
    meters: Arc<dyn KerberosMetrics>,
) -> Result<Option<SaslServer>, ServerFailure> {
    let policy = Arc::clone(names);
    let map: kerberos::server::NameMapper = Arc::new(move |mechanism, name: &str| policy.id(mechanism, name));
    let config = kerberos::config::from_settings(settings, map, meters)?;
    if config.is_empty() {
        return Ok(None);
    }
    Ok(Some(SaslServer::new(config)?))
}

/// Sets up the SASL mechanisms and starts the thread pool that runs them. Returns `None` if SASL is not
/// configured.
///
/// # Errors
///
/// Returns the errors of [`sasl_server`], or an error if the threads cannot be started.
pub(crate) fn mechanisms(
    settings: &Settings,
    names: &Arc<NamePolicy>,
    metrics: &Arc<Metrics>,
) -> Result<Option<Mechanisms>, ServerFailure> {
    if let Some(warning) = kerberos::library_warning() {
        warn!("{warning}");
    }
    if names.own_realm().is_some() {
        for warning in names.warnings(&Krb5Conf::of_process().known_realms()) {
            warn!("security.auth_to_local: {warning}");
        }
    }
    let Some(server) = sasl_server(settings, names, Arc::new(KerberosMeters(Arc::clone(metrics))))? else {
        return Ok(None);
    };
    let realm = names.default_realm().unwrap_or("none");
    let others = if names.allows_other_realms() { "accepted" } else { "refused" };
    let mapped = names.mapped_realms().join(",");
    info!(default_realm = realm, mapped_realms = %mapped, other_realms = others, "SASL authentication is enabled for clients");
    let threads = AuthThreadPool::start()
        .map_err(|e| ServerFailure::new(ExitCode::Unexpected, format!("cannot start a thread: {e}")))?;
    let looking = server.clone();
    let watched = server.clone();
    Ok(Some(Mechanisms {
        problems: Box::new(move || watched.problems()),
        describe_keytab: Box::new(move || looking.describe_keys()),
        begin: Box::new(move || server.exchange()),
        submit: Box::new(move |lane, job| threads.submit(lane, job).is_ok()),
    }))
}

/// Records the clock skew of Kerberos clients and the key versions that they use, and warns about a large
/// skew.
struct KerberosMeters(Arc<Metrics>);

impl KerberosMetrics for KerberosMeters {
    fn skew_ms(&self, ms: i64) {
        if self.0.logins.record_skew(ms, crate::os::clock::mono()) && ms.abs() >= SKEW_WARNING_MS {
            let seconds = ms.abs() / 1000;
            let side = if ms > 0 { "ahead of" } else { "behind" };
            warn!(
                "a client's clock is {seconds} s {side} this server's clock; Kerberos authentication \
                 fails at a difference of 300 s: synchronize both clocks with NTP"
            );
        }
    }

    fn key(&self, service: &str, kvno: u32, _enctype: i32) {
        self.0.logins.key(service, kvno);
    }
}

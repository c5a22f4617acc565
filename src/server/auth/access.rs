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
use crate::kerberos::pool::GssThreads;
use crate::kerberos::server::{Meters, SaslServer};
use crate::kerberos::{self, KerberosError};
use crate::limits::SKEW_WARNING_MS;
use crate::metrics::Metrics;
use crate::server::failure::Failure;

/// Builds the policy that maps authenticated names to ACL ids. `default_realm` is the default realm from
/// krb5.conf, if there is one.
///
/// # Errors
///
/// Returns an error if a mapping rule is invalid or the authentication settings contradict each other.
pub fn names(settings: &Settings, default_realm: Option<&str>) -> Result<Arc<NamePolicy>, Failure> {
    let refused = |why: String| Failure::new(ExitCode::Invocation, format!("refused: {why}"));
    let names = NamePolicy::new(&settings.auth, default_realm).map_err(|bad| refused(bad.to_string()))?;
    match enforce::refusal(&settings.auth, &names) {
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
pub fn logins(
    settings: &Settings,
    names: &Arc<NamePolicy>,
    meters: Arc<dyn Meters>,
) -> Result<Option<SaslServer>, Failure> {
    let refused = |why: KerberosError| Failure::new(ExitCode::Invocation, why.to_string());
    let policy = Arc::clone(names);
    let map: kerberos::server::Names = Arc::new(move |mechanism, name: &str| policy.id(mechanism, name));
    let config = kerberos::config::of(settings, map, meters).map_err(refused)?;
    if config.is_empty() {
        return Ok(None);
    }
    SaslServer::new(config).map(Some).map_err(refused)
}

/// Sets up the SASL mechanisms and starts the thread pool that runs them. Returns `None` if SASL is not
/// configured.
///
/// # Errors
///
/// Returns the errors of [`sasl_server`], or an error if the threads cannot be started.
pub fn mechanisms(
    settings: &Settings,
    names: &Arc<NamePolicy>,
    metrics: &Arc<Metrics>,
) -> Result<Option<Mechanisms>, Failure> {
    let Some(server) = logins(settings, names, Arc::new(Clocks(Arc::clone(metrics))))? else {
        return Ok(None);
    };
    let realm = names.default_realm().unwrap_or("none");
    let others = if names.takes_other_realms() { "by full principal" } else { "refused" };
    let mapped = names.mapped_realms().join(",");
    info!(default_realm = realm, mapped_realms = %mapped, other_realms = others, "SASL authentication is enabled for clients");
    let threads = GssThreads::start()
        .map_err(|e| Failure::new(ExitCode::Unexpected, format!("cannot start a thread: {e}")))?;
    let looking = server.clone();
    Ok(Some(Mechanisms {
        look: Box::new(move || looking.look()),
        begin: Box::new(move || {
            let mut exchange = server.exchange();
            Box::new(move |token| exchange.step(token))
        }),
        submit: Box::new(move |lane, job| threads.submit(lane, job).is_ok()),
    }))
}

/// Records the clock skew of Kerberos clients and the key versions that they use, and warns about a large
/// skew.
struct Clocks(Arc<Metrics>);

impl Meters for Clocks {
    fn skew_ms(&self, ms: i64) {
        if self.0.logins.skew(ms) && ms.abs() >= SKEW_WARNING_MS {
            let (seconds, side) = (ms.abs() / 1000, if ms > 0 { "ahead of" } else { "behind" });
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

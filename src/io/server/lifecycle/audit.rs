//! Opens the audit log during startup, before any request is served.

use std::sync::Arc;

use crate::audit::Trail;
use crate::auth::Providers;
use crate::config::Settings;
use crate::error::ExitCode;
use crate::kerberos;
use crate::metrics::Metrics;
use crate::os::process;
use crate::server::failure::ServerFailure;
use crate::server::runtime::state::ServerState;
use crate::server::telemetry::audit::{AuditBarrier, Auditor};

/// Opens the audit log if it is enabled. With `audit.required`, the server
/// suspends service whenever the log cannot be written.
///
/// # Errors
///
/// Fails if the audit file cannot be opened. The message names the file.
pub(crate) fn open(
    settings: &Settings,
    providers: &Providers,
    state: &Arc<ServerState>,
    metrics: &Arc<Metrics>,
) -> Result<Option<Auditor>, ServerFailure> {
    if !settings.audit.enable {
        return Ok(None);
    }
    let account = kerberos::config::own_principal(settings)
        .or_else(|| process::environment().user_name)
        .unwrap_or_else(|| "<NA>".to_owned());
    let hold = Arc::new(AuditBarrier::default());
    let trail = Trail::start(&settings.audit, account, Arc::clone(metrics), Arc::clone(&hold) as _)
        .map_err(|why| ServerFailure::new(ExitCode::Invocation, why))?;
    let audit = Auditor::new(Arc::new(trail), providers.clone(), Arc::clone(&hold), settings.audit.required);
    if settings.audit.required {
        // `state` can reach `hold` through the core loop, so a strong reference in the callback would form a
        // cycle.
        let held = Arc::downgrade(state);
        hold.on_service(move |may| {
            if let Some(state) = held.upgrade() {
                if may { state.resume() } else { state.suspend() }
            }
        });
    }
    Ok(Some(audit))
}

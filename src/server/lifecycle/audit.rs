//! Opens the audit log during startup, before any request is served.

use std::sync::Arc;

use crate::audit::Trail;
use crate::auth::Providers;
use crate::config::Settings;
use crate::error::ExitCode;
use crate::kerberos;
use crate::os::process;
use crate::server::clients::front::Front;
use crate::server::failure::ServerFailure;
use crate::server::telemetry::audit::{AuditBarrier, Auditor};

/// Opens the audit log if it is enabled, and attaches it to `front`. With `audit.required`, the server
/// suspends service whenever the log cannot be written.
///
/// # Errors
///
/// Fails if the audit file cannot be opened. The message names the file.
pub fn open(
    settings: &Settings,
    providers: &Providers,
    front: Front,
) -> Result<(Arc<Front>, Option<Auditor>), ServerFailure> {
    if !settings.audit.enable {
        return Ok((Arc::new(front), None));
    }
    let account = kerberos::config::own_principal(settings)
        .or_else(|| process::environment().user_name)
        .unwrap_or_else(|| "<NA>".to_owned());
    let hold = Arc::new(AuditBarrier::default());
    let trail = Trail::start(&settings.audit, account, Arc::clone(&front.metrics), Arc::clone(&hold) as _)
        .map_err(|why| ServerFailure::new(ExitCode::Invocation, why))?;
    let required = settings.audit.required.then(|| Arc::clone(&hold));
    let audit = Auditor::new(Arc::new(trail), providers.clone(), required.clone());
    let front = Arc::new(front.with_audit(audit.clone(), required));
    if settings.audit.required {
        // `front` owns `hold`, so a strong reference in the callback would form a cycle.
        let held = Arc::downgrade(&front);
        hold.on_service(move |may| {
            if let Some(front) = held.upgrade() {
                if may { front.resume() } else { front.suspend() }
            }
        });
    }
    Ok((front, Some(audit)))
}

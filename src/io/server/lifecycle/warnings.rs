//! Warns about dangerous settings at every startup, and exposes them as metrics so that they stay visible.
//!
//! Each problem gets one warning, which says how to fix it. Warnings never contain secrets.

use tracing::warn;

use crate::config::Settings;
use crate::error::ExitCode;
use crate::metrics::Metrics;
use crate::os::secrecy::{exposed, forbid_core_dumps, install_redacting_panic_hook};
use crate::server::failure::ServerFailure;

/// Keeps secrets out of core dumps and panic messages, unless `process.coreDumps` is set.
pub(crate) fn protect_secrets(settings: &Settings) {
    install_redacting_panic_hook(settings.safety.core_dumps);
    if settings.safety.core_dumps {
        warn!(
            "core dumps are enabled (process.coreDumps=true) and would contain keys, passwords and \
             data; enable them only while debugging"
        );
    } else if let Err(why) = forbid_core_dumps() {
        warn!("cannot disable core dumps: {why}; set LimitCORE=0 in the systemd unit");
    }
}

/// Warns about settings that bypass ACLs, and about files with secrets that other users can read.
///
/// # Errors
///
/// Fails if other users can read such a file and `secrets.strictPermissions` is set.
pub(crate) fn warn_all(settings: &Settings, metrics: &Metrics) -> Result<(), ServerFailure> {
    if settings.auth.super_digest.is_some() {
        metrics.own.super_digest_enabled.set(1);
        warn!(
            "superDigest is set: anyone who knows its password bypasses all ACLs; remove it, and use \
             `oxkeeper rescue` when you need such access"
        );
    }
    if settings.auth.skip_acl {
        metrics.own.skip_acl_enabled.set(1);
        warn!("skipACL=yes: ACLs are not checked, so every client has full access; remove this setting");
    }
    metrics.own.secrets_readable_by_others.set(check_secret_files(settings)? as u64);
    Ok(())
}

/// Returns the number of files with secrets that other users can read.
pub(super) fn check_secret_files(settings: &Settings) -> Result<usize, ServerFailure> {
    let files = settings.secret_files.iter();
    let open: Vec<_> = files.filter_map(|file| Some((file, exposed(&file.path)?))).collect();
    if open.is_empty() {
        return Ok(0);
    }
    let named: Vec<String> = open
        .iter()
        .map(|(file, e)| format!("{} ({}, mode {:04o})", file.path.display(), file.description, e.mode))
        .collect();
    let remedies: Vec<&str> = open.iter().map(|(_, e)| e.remedy.as_str()).collect();
    let named = named.join(", ");
    let remedies = remedies.join(" && ");
    if settings.safety.strict_permissions {
        let text = format!(
            "config: other users can read files with secrets (secrets.strictPermissions=true): \
                 {named}: run {remedies}"
        );
        return Err(ServerFailure::new(ExitCode::Invocation, text));
    }
    warn!("other users can read files with secrets: {named}: run {remedies}");
    Ok(open.len())
}

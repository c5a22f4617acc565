//! Handles SIGHUP (`systemctl reload`): rereads the key stores, the trust stores, the keytab, and those
//! settings in `zoo.cfg` that can change at run time.
//!
//! # Invariants
//!
//! * If a file cannot be read or is invalid, its previous contents stay in use and a warning is logged.
//! * A reload closes only the connections of clients whose access it takes away.
//! * A SIGHUP that arrives during recovery is handled as soon as the core runs.
//! * Every changed setting that needs a restart is named in the log.

use std::sync::Arc;

use tracing::{info, warn};

use super::session_secrets;
use crate::config::Settings;
use crate::config::keys::{self, by_name};
use crate::error::Code;
use crate::os::clock;
use crate::replica::{close_if_denied, survey_watches};
use crate::server::admin::roles::AdminRoles;
use crate::server::auth::groups::SystemGroups;
use crate::server::auth::logins::SaslAuthenticator;
use crate::server::clients::admission::AdmissionControl;
use crate::server::clients::key_reload;
use crate::server::clients::keys::TlsKeys;
use crate::server::state::ServerState;
use crate::server::telemetry::audit::Auditor;
use crate::server::telemetry::monitor::ServerMonitor;

/// The result of rereading the configuration.
#[derive(Debug)]
pub(crate) struct ReloadedConfig {
    /// The new settings, or `None` if the configuration has errors. The errors have already been logged.
    pub settings: Option<Settings>,
    /// The keys whose values have changed since startup or since the last reload.
    pub changed: Vec<String>,
}

/// Applies a reload to the components whose settings or keys can change at run time.
pub(crate) struct Reloader {
    state: Arc<ServerState>,
    admission: Arc<AdmissionControl>,
    keys: Arc<TlsKeys>,
    monitor: Arc<ServerMonitor>,
    logins: Option<Arc<SaslAuthenticator>>,
    audit: Option<Auditor>,
    groups: Arc<SystemGroups>,
    roles: Arc<AdminRoles>,
}

impl Reloader {
    pub(crate) fn new(
        state: Arc<ServerState>,
        admission: Arc<AdmissionControl>,
        keys: Arc<TlsKeys>,
        monitor: Arc<ServerMonitor>,
        logins: Option<Arc<SaslAuthenticator>>,
        audit: Option<Auditor>,
        groups: Arc<SystemGroups>,
        roles: Arc<AdminRoles>,
    ) -> Reloader {
        Reloader { state, admission, keys, monitor, logins, audit, groups, roles }
    }

    /// Rereads the configuration by calling `read`, and applies what can change at run time. Blocks on
    /// file I/O.
    pub(crate) fn apply(&self, read: &mut dyn FnMut() -> ReloadedConfig) {
        let Some(audit) = &self.audit else {
            self.apply_changes(&read());
            return;
        };
        // The audit record must come first, because reading the configuration already changes the log level.
        if let Err(why) = audit.begin_admin(None, None, "reload", "SIGHUP") {
            return warn!("reload: nothing was changed, because {why}");
        }
        let fresh = read();
        let changes = self.apply_changes(&fresh);
        let code = if fresh.settings.is_some() { Code::Ok } else { Code::BadArguments };
        let applied = changes.applied.join(", ");
        let pending = changes.need_restart.join(", ");
        let detail = format!("SIGHUP; changed keys: [{applied}]; need a restart: [{pending}]");
        audit.admin(None, None, "reload", code, &detail);
    }

    /// Applies the new settings. The key stores, the trust stores and the keytab are checked even if the
    /// configuration has errors.
    fn apply_changes<'a>(&self, fresh: &'a ReloadedConfig) -> KeyChanges<'a> {
        let (applied, need_restart) =
            fresh.changed.iter().map(String::as_str).partition(|key| is_reloadable(key));
        let mut changes = KeyChanges { applied, need_restart };
        match &fresh.settings {
            None => warn!("reload: the configuration has errors; the previous settings stay in effect"),
            Some(settings) => {
                self.groups.before_reload(settings);
                self.apply_settings(settings);
                self.groups.after_reload(settings);
                self.reload_session_secrets(settings, &mut changes.applied);
                changes.log();
            }
        }
        key_reload::reload_all(&self.keys, self.monitor.metrics());
        match self.logins.as_ref().and_then(|logins| logins.describe_keytab()) {
            None => {}
            Some(Ok(keys)) => info!("reload: the keytab holds {keys}"),
            Some(Err(why)) => warn!("reload: {why}"),
        }
        info!("reloaded");
        changes
    }

    /// Rereads `sessionSecret.file`, which counts as applied only if other secrets are now in effect.
    fn reload_session_secrets(&self, settings: &Settings, applied: &mut Vec<&str>) {
        let Some(shared) = self.state.shared() else { return };
        let key = keys::SESSION_SECRET_FILE.id();
        applied.retain(|name| *name != key);
        match session_secrets::reload(settings, shared) {
            Ok(has_changed) => applied.extend(has_changed.then_some(key)),
            Err(why) => warn!("reload: {}; the previous secrets stay in effect", why.text),
        }
    }

    /// Applies the settings whose keys are declared `reloadable`.
    fn apply_settings(&self, settings: &Settings) {
        self.state.listeners().apply_settings(settings);
        self.monitor.apply_settings(settings);
        self.admission.apply_settings(settings);
        self.roles.configure(&settings.admin.auth);
        if let Some(shared) = self.state.shared() {
            shared.config().subtree_limits.set(&settings.fair_share);
            shared.config().memory.configure(settings.safety.data_capacity);
            shared.config().access.configure(&settings.access);
            shared.config().providers.super_users.set(&settings.auth.super_users);
            for conn in shared.connections() {
                if !close_if_denied(shared, &conn) {
                    conn.review_super_user(shared);
                }
            }
            survey_watches(shared, clock::wall_ms());
        }
    }
}

fn is_reloadable(key: &str) -> bool {
    by_name(key).is_some_and(|row| row.is_reloadable)
}

/// The keys that a reload has found changed.
struct KeyChanges<'a> {
    applied: Vec<&'a str>,
    need_restart: Vec<&'a str>,
}

impl KeyChanges<'_> {
    fn log(&self) {
        if !self.applied.is_empty() {
            info!("reload: now in effect: {}", self.applied.join(", "));
        }
        if !self.need_restart.is_empty() {
            warn!("reload: these changes take effect only after a restart: {}", self.need_restart.join(", "));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reloadable_key_is_a_supported_key() {
        for key in keys::all().filter(|key| key.is_reloadable) {
            assert_eq!(key.status, keys::KeySupport::Works, "{}", key.id());
        }
        assert!(is_reloadable("maxCnxns") && is_reloadable("superUser.a"));
        assert!(!is_reloadable("tickTime") && !is_reloadable("unknown"));
    }
}

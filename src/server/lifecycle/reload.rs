//! Handles SIGHUP (`systemctl reload`): rereads the key stores, the trust stores, the keytab, and those
//! settings in `zoo.cfg` that can change at run time.
//!
//! # Invariants
//!
//! * If a file cannot be read or is invalid, its previous contents stay in use and a warning is logged.
//! * A reload never closes a connection or ends a session.
//! * Every changed setting that needs a restart is named in the log.

use tracing::{info, warn};

use crate::config::Settings;
use crate::config::keys::{self, by_name};
use crate::error::Code;
use crate::net::peering::PeerAuth;
use crate::server::clients::front::Front;
use crate::server::clients::key_reload;

/// The settings in `zoo.cfg` that a reload applies. All others need a restart.
pub const RELOADABLE_KEYS: [&str; 5] = [
    keys::FOUR_LETTER_WHITELIST.id(),
    keys::GLOBAL_OUTSTANDING_LIMIT.id(),
    keys::LIMITS.id(),
    keys::MAX_CLIENT_CNXNS.id(),
    keys::MAX_CNXNS.id(),
];

/// The result of rereading the configuration.
#[derive(Debug)]
pub struct ReloadedConfig {
    /// The new settings, or `None` if the configuration has errors. The errors have already been logged.
    pub settings: Option<Settings>,
    /// The keys whose values have changed since startup or since the last reload.
    pub changed: Vec<String>,
}

/// Rereads the configuration by calling `read`, and applies what can change at run time. Blocks on file I/O.
pub fn apply(front: &Front, auth: Option<&PeerAuth>, read: &mut dyn FnMut() -> ReloadedConfig) {
    let Some(audit) = front.audit() else { return apply_changes(front, auth, &read()) };
    // The audit record must come first, because reading the configuration already changes the log level.
    if let Err(why) = audit.begin_admin(None, None, "reload", "SIGHUP") {
        return warn!("reload: nothing was changed, because {why}");
    }
    let fresh = read();
    apply_changes(front, auth, &fresh);
    let code = if fresh.settings.is_some() { Code::Ok } else { Code::BadArguments };
    audit.admin(None, None, "reload", code, &format!("SIGHUP; changed keys: [{}]", fresh.changed.join(", ")));
}

/// Applies the new settings. The stores and the keytab are checked even if the configuration has errors.
fn apply_changes(front: &Front, auth: Option<&PeerAuth>, fresh: &ReloadedConfig) {
    match &fresh.settings {
        None => warn!("reload: the configuration has errors; the previous settings stay in effect"),
        Some(settings) => {
            front.apply_settings(settings);
            log_changed_keys(&fresh.changed);
        }
    }
    key_reload::reload_all(front);
    if let Some(auth) = auth {
        auth.reload_tls();
    }
    match front.logins().and_then(|logins| logins.describe_keytab()) {
        None => {}
        Some(Ok(keys)) => info!("reload: the keytab holds {keys}"),
        Some(Err(why)) => warn!("reload: {why}"),
    }
    info!("reloaded");
}

fn is_reloadable(key: &str) -> bool {
    by_name(key).is_some_and(|row| RELOADABLE_KEYS.contains(&row.id()))
}

/// Logs which of the changed keys have taken effect and which need a restart.
fn log_changed_keys(changed: &[String]) {
    let (taken, later): (Vec<&str>, Vec<&str>) =
        changed.iter().map(String::as_str).partition(|key| is_reloadable(key));
    if !taken.is_empty() {
        info!("reload: now in effect: {}", taken.join(", "));
    }
    if !later.is_empty() {
        warn!("reload: these changes take effect only after a restart: {}", later.join(", "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reloadable_key_is_a_supported_key() {
        for name in RELOADABLE_KEYS {
            let key = keys::by_name(name).expect(name);
            assert_eq!((key.id(), key.status), (name, keys::KeySupport::Works));
        }
    }
}

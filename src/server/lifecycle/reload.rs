//! What SIGHUP (`systemctl reload`) does: keys, trust, keytab and the keys of zoo.cfg that can change in a running
//! server are read again.
//!
//! # Invariants
//!
//! * What cannot be read or used changes nothing: what was in use stays in use, and one line says so.
//! * No connection and no session ends because of a reload.
//! * A changed key that only a start takes over is named.

use tracing::{info, warn};

use crate::config::Settings;
use crate::config::keys::by_name;
use crate::error::Code;
use crate::net::peering::PeerAuth;
use crate::server::clients::front::Front;
use crate::server::clients::key_reload;

/// Keys of zoo.cfg that a reload takes over; all others need a start.
pub const RELOADED: [&str; 5] =
    ["4lw.commands.whitelist", "globalOutstandingLimit", "limit.<name>.<what>", "maxClientCnxns", "maxCnxns"];

/// The configuration as it is now.
#[derive(Debug)]
pub struct Fresh {
    /// The settings; `None` where the configuration has errors, which were logged.
    pub settings: Option<Settings>,
    /// Keys that differ from when the server started, or from the last reload.
    pub changed: Vec<String>,
}

/// Reads the configuration with `read`, and takes over what can change. This blocks on files.
pub fn apply(front: &Front, auth: Option<&PeerAuth>, read: &mut dyn FnMut() -> Fresh) {
    let Some(audit) = front.audit() else { return take_over(front, auth, &read()) };
    // This comes first, because reading the configuration already changes the log level.
    if let Err(why) = audit.begin_admin(None, None, "reload", "SIGHUP") {
        return warn!("reload: nothing was changed, because {why}");
    }
    let fresh = read();
    take_over(front, auth, &fresh);
    let code = if fresh.settings.is_some() { Code::Ok } else { Code::BadArguments };
    audit.admin(None, None, "reload", code, &format!("SIGHUP; changed keys: [{}]", fresh.changed.join(", ")));
}

fn take_over(front: &Front, auth: Option<&PeerAuth>, fresh: &Fresh) {
    match &fresh.settings {
        None => warn!("reload: the configuration has errors; what was in use stays in use"),
        Some(settings) => {
            front.adopt(settings);
            keys(&fresh.changed);
        }
    }
    key_reload::look(front);
    if let Some(auth) = auth {
        auth.look();
    }
    match front.logins().and_then(|logins| logins.look()) {
        None => {}
        Some(Ok(keys)) => info!("reload: the keytab holds {keys}"),
        Some(Err(why)) => warn!("reload: {why}"),
    }
    info!("reloaded");
}

fn is_reloaded(key: &str) -> bool {
    by_name(key).is_some_and(|row| RELOADED.contains(&row.id()))
}

/// Says what became of changed keys.
fn keys(changed: &[String]) {
    let (taken, later): (Vec<&str>, Vec<&str>) =
        changed.iter().map(String::as_str).partition(|key| is_reloaded(key));
    if !taken.is_empty() {
        info!("reload: in force now: {}", taken.join(", "));
    }
    if !later.is_empty() {
        warn!("reload: changed, but taken over at the next start only: {}", later.join(", "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keys;

    #[test]
    fn reloaded_keys_are_keys_that_work() {
        for name in RELOADED {
            let key = keys::by_name(name).expect(name);
            assert_eq!((key.id(), key.status), (name, keys::Status::Works));
        }
    }
}

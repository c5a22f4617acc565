//! Looks up the operating system's groups that rules name. The server knows only those of its present rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::time::Duration;

use crate::kerberos::accounts;

/// Together with the server's answer, this normally stays within the ten seconds that a plan may take.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Each account, with those of the named groups that it is in.
pub(super) type Memberships = BTreeMap<String, Vec<String>>;

/// Returns `None` if the directory does not answer in time.
pub(super) fn look_up(groups: BTreeSet<String>, users: BTreeSet<String>) -> Option<Memberships> {
    if groups.is_empty() || users.is_empty() {
        return Some(Memberships::new());
    }
    let (result, received) = mpsc::channel();
    // A lookup cannot be interrupted, so its thread is left behind if it hangs.
    std::thread::Builder::new().spawn(move || result.send(memberships(&groups, users))).ok()?;
    received.recv_timeout(LOOKUP_TIMEOUT).ok()
}

fn memberships(groups: &BTreeSet<String>, users: BTreeSet<String>) -> Memberships {
    let groups: Vec<_> = groups.iter().filter_map(|name| Some((name, accounts::group(name)?))).collect();
    let groups_of = |user: String| {
        let ids = accounts::group_ids(&user).unwrap_or_default();
        let own = groups.iter().filter(|(_, (id, members))| ids.contains(id) || members.contains(&user));
        let names = own.map(|(name, _)| (*name).clone()).collect();
        (user, names)
    };
    users.into_iter().map(groups_of).collect()
}

//! A Kerberos setup that resembles Active Directory: a machine account whose service principals share its
//! keys, and users in a separate realm.
//!
//! The keytab has the contents that `net ads keytab` and similar tools write. The account's own name comes
//! first, and each name has keys for two passwords and several encryption types. The trust is one-way: users
//! in `users` can get tickets for services in `corp`, but not the reverse.

use std::path::{Path, PathBuf};

use super::kdc::Realm;
use super::skip::Missing;

/// The name of the machine account.
pub const MACHINE: &str = "ZK1$";
/// The machine's DNS name, for clients that canonicalize host names.
pub const CANONICAL: &str = "zk1.corp.test";
/// The machine's service principals, in the order in which they appear in the keytab.
pub const SERVICES: [&str; 5] = [
    "host/localhost",
    "HTTP/localhost",
    "zookeeper/localhost",
    "zkquorum/localhost",
    "zookeeper/zk1.corp.test",
];

/// The two realms and the machine's keytab.
pub struct ActiveDirectory {
    /// The realm of the machines.
    pub corp: Realm,
    /// The realm of the users.
    pub users: Realm,
    /// The machine's keytab.
    pub keytab: PathBuf,
}

impl ActiveDirectory {
    /// Creates the realms `CORP.TEST` and `USERS.TEST` and starts their KDCs.
    ///
    /// # Errors
    /// Fails if MIT Kerberos is not installed.
    pub fn start() -> Result<ActiveDirectory, Missing> {
        let mut corp = Realm::start("CORP.TEST")?;
        let mut users = Realm::start("USERS.TEST")?;
        let keytab = corp.path("machine.keytab");
        join(&corp, MACHINE, &SERVICES, &keytab).unwrap();
        corp.trust(&mut users).unwrap();
        Ok(ActiveDirectory { corp, users, keytab })
    }
}

/// Joins a machine to a realm. Creates an account whose services share its keys, and writes a keytab with the
/// keys of two successive passwords.
///
/// # Errors
/// Returns the output of the Kerberos tool that failed.
pub fn join(realm: &Realm, machine: &str, services: &[&str], keytab: &Path) -> Result<(), String> {
    realm.principals(&[machine])?;
    for password in 0..2 {
        if password > 0 {
            realm.bump_key(machine)?;
        }
        realm.share_keys(machine, services)?;
        for name in [machine].iter().chain(services) {
            realm.export(name, keytab)?;
        }
    }
    Ok(())
}

//! The users who may authenticate with DIGEST-MD5, taken from the `DigestLoginModule` of a JAAS section.
//!
//! # Invariants
//!
//! * Passwords are hashed when the section is read. Only the hashes are stored here.
//! * Looking up a name always yields a hash. An unknown name gets a dummy hash, so that refusing an unknown
//!   name takes as long as refusing a wrong password.

use super::hash::{Ha1, NoMd5};
use super::{CLIENTS, DigestNames, QUORUM};
use crate::config::jaas::LoginModule;
use crate::config::settings::Secret;
use crate::limits::DIGEST_NAME;
use std::collections::BTreeMap;

/// The DIGEST-MD5 user that ZooKeeper treats as the superuser.
const SUPER: &str = "super";

/// A server's DIGEST-MD5 users, and the service names that it expects.
#[derive(Clone, Debug)]
pub struct DigestConfig {
    pub(super) names: DigestNames,
    users: BTreeMap<String, Ha1>,
    dummy_hash: Ha1,
}

impl DigestConfig {
    /// Reads the users for client connections from a module of the `Server` section.
    ///
    /// `super_password` (`SASLAuthenticationProvider.superPassword`) overrides the password of the user
    /// `super`. As in Java, it has no effect unless the section defines that user.
    ///
    /// # Errors
    ///
    /// Fails if a user name is invalid or MD5 is unavailable. The message includes the remedy.
    pub fn of_clients(module: &LoginModule, super_password: Option<&Secret>) -> Result<DigestConfig, String> {
        DigestConfig::new(CLIENTS, module, super_password)
    }

    /// Reads the users for connections between members from a module of the `QuorumServer` section.
    ///
    /// # Errors
    ///
    /// The same as for [`DigestConfig::of_clients`].
    pub(crate) fn of_quorum(module: &LoginModule) -> Result<DigestConfig, String> {
        DigestConfig::new(QUORUM, module, None)
    }

    fn new(
        names: DigestNames,
        module: &LoginModule,
        super_password: Option<&Secret>,
    ) -> Result<DigestConfig, String> {
        let no_md5 = |NoMd5| {
            "MD5 is not available (OpenSSL runs in FIPS mode): remove DigestLoginModule and use Kerberos"
                .to_owned()
        };
        let mut users = BTreeMap::new();
        for (name, password) in module.digest_users() {
            check_name(name)?;
            let password = super_password.filter(|_| name == SUPER).unwrap_or(password);
            let hash = Ha1::of(name, names.host, password.reveal()).map_err(no_md5)?;
            users.insert(name.to_owned(), hash);
        }
        // A user name cannot contain a line feed, so this hash belongs to no real user. Checking a response
        // against it takes as long as checking against a real one.
        let nobody = Ha1::of("\n", names.host, "\n").map_err(no_md5)?;
        Ok(DigestConfig { names, users, dummy_hash: nobody })
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.users.len()
    }

    /// Returns whether there are no users.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    /// Returns whether the user `super` exists. That user has all permissions.
    #[cfg(test)]
    pub(crate) fn has_super(&self) -> bool {
        self.users.contains_key(SUPER)
    }

    /// Returns the hash for a user name, and whether that user exists. For an unknown user, returns the dummy
    /// hash.
    pub(super) fn hash(&self, name: &str) -> (&Ha1, bool) {
        match self.users.get(name) {
            Some(hash) => (hash, true),
            None => (&self.dummy_hash, false),
        }
    }
}

fn check_name(name: &str) -> Result<(), String> {
    let wrong = |what: &str| {
        let shown: String = name.chars().take(40).flat_map(char::escape_default).collect();
        Err(format!("DigestLoginModule: the entry user_{shown} {what}; rename it"))
    };
    match name {
        "" => wrong("has an empty user name"),
        _ if name.len() > DIGEST_NAME => wrong("has a user name that is too long"),
        _ if name.chars().any(char::is_control) => wrong("has a control character in its user name"),
        _ => Ok(()),
    }
}

//! Derives session passwords from the secrets in `sessionSecret.file`.
//!
//! Passwords are not stored, so every member must know every secret that a client's password may come from. Each
//! connect response has a password from the first secret, which is how clients move off an older one.

use super::id::password;
use crate::config::Secret;
use crate::limits::PASSWORD_LENGTH;
use crate::types::SessionId;
use parking_lot::RwLock;
use sha3::{Digest as _, Sha3_256};
use std::sync::atomic::{AtomicBool, Ordering};
use subtle::ConstantTimeEq as _;

/// The line that stands for ZooKeeper's computation.
const ZOOKEEPER: &str = "zookeeper";
const MIN_SECRET_LENGTH: usize = 32;
/// A wrong password costs the core one hash for each secret.
const MAX_SECRETS: usize = 8;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretsError {
    #[error("line {0} has fewer than 32 characters: generate a secret with `openssl rand -hex 32`")]
    TooShort(usize),
    #[error("it has {0} secrets: list between 1 and 8, one on each line")]
    Count(usize),
}

#[derive(Debug, PartialEq, Eq)]
enum Derivation {
    ZooKeeper,
    Keyed(Secret),
}

impl Derivation {
    fn password(&self, id: SessionId) -> [u8; PASSWORD_LENGTH] {
        let Derivation::Keyed(secret) = self else { return password(id) };
        // SHA-3 is not subject to length extension, so a prefixed key makes it a message authentication code.
        let hash = Sha3_256::new().chain_update(secret.reveal()).chain_update(id.0.to_be_bytes()).finalize();
        std::array::from_fn(|at| hash[at])
    }

    /// Identifies the secret without revealing it, by a part of the password for an id that no session has.
    fn fingerprint(&self) -> u32 {
        let [a, b, c, d, ..] = self.password(SessionId::NONE);
        u32::from_be_bytes([a, b, c, d])
    }
}

/// The contents of `sessionSecret.file`. The list is never empty.
#[derive(Debug, PartialEq, Eq)]
pub struct SessionSecrets(Vec<Derivation>);

impl Default for SessionSecrets {
    fn default() -> SessionSecrets {
        SessionSecrets(vec![Derivation::ZooKeeper])
    }
}

impl SessionSecrets {
    pub fn fingerprints(&self) -> Vec<u32> {
        self.0.iter().map(Derivation::fingerprint).collect()
    }

    /// Returns whether every secret is in hexadecimal or Base64. Any other may include a comment or a second secret.
    pub fn are_well_formed(&self) -> bool {
        self.0.iter().all(|derivation| {
            let Derivation::Keyed(secret) = derivation else { return true };
            secret
                .reveal()
                .trim_end_matches('=')
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"+/-_".contains(&b))
        })
    }

    pub fn parse(text: &str) -> Result<SessionSecrets, SecretsError> {
        let mut secrets = Vec::new();
        for (index, line) in text.lines().map(str::trim).enumerate() {
            match line {
                ZOOKEEPER => secrets.push(Derivation::ZooKeeper),
                _ if line.is_empty() || line.starts_with('#') => {}
                _ if line.len() < MIN_SECRET_LENGTH => return Err(SecretsError::TooShort(index + 1)),
                _ => secrets.push(Derivation::Keyed(Secret::new(line))),
            }
        }
        match secrets.len() {
            1..=MAX_SECRETS => Ok(SessionSecrets(secrets)),
            count => Err(SecretsError::Count(count)),
        }
    }
}

/// Issues and verifies session passwords with the secrets that are in effect.
#[derive(Debug, Default)]
pub struct SessionPasswords {
    secrets: RwLock<SessionSecrets>,
    has_changed: AtomicBool,
}

impl SessionPasswords {
    pub fn new(secrets: SessionSecrets) -> SessionPasswords {
        SessionPasswords { secrets: RwLock::new(secrets), has_changed: AtomicBool::new(false) }
    }

    /// Replaces the secrets, and returns whether they differ from the previous ones.
    pub fn replace(&self, secrets: SessionSecrets) -> bool {
        let mut current = self.secrets.write();
        let differs = *current != secrets;
        *current = secrets;
        self.has_changed.fetch_or(differs, Ordering::Relaxed);
        differs
    }

    /// Returns false if all passwords that this server has issued come from the current first secret.
    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    /// Returns the password of a session, and the fingerprint of the secret that it comes from.
    pub(crate) fn issue(&self, id: SessionId) -> ([u8; PASSWORD_LENGTH], u32) {
        let secrets = self.secrets.read();
        (secrets.0[0].password(id), secrets.0[0].fingerprint())
    }

    pub(crate) fn accepts(&self, id: SessionId, presented: &[u8]) -> bool {
        self.secrets.read().0.iter().any(|secret| presented.ct_eq(&secret.password(id)).into())
    }

    /// Returns whether only passwords from secrets are accepted.
    pub(crate) fn are_secret(&self) -> bool {
        !self.secrets.read().0.contains(&Derivation::ZooKeeper)
    }

    /// Returns whether only passwords from secrets are accepted, and `fingerprint` is that of one of these secrets.
    pub(crate) fn proves_ownership(&self, fingerprint: u32) -> bool {
        let secrets = self.secrets.read();
        !secrets.0.contains(&Derivation::ZooKeeper)
            && secrets.0.iter().any(|secret| secret.fingerprint() == fingerprint)
    }

    /// Returns the fingerprints of the secrets, beginning with the one that issues passwords.
    pub fn fingerprints(&self) -> Vec<u32> {
        self.secrets.read().fingerprints()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "0123456789abcdef0123456789abcdef";

    /// Members of different releases must agree on the password.
    #[test]
    fn the_derivation_is_fixed_and_only_the_whole_password_is_accepted() {
        let passwords = SessionPasswords::new(SessionSecrets::parse(SECRET).unwrap());
        let id = SessionId(7);
        let (issued, _) = passwords.issue(id);
        assert_eq!(u128::from_be_bytes(issued), 0xbbc55d983483f3d7c005ba732e2f84bb);
        assert!(passwords.accepts(id, &issued) && !passwords.accepts(SessionId(8), &issued));
        for wrong in [&issued[..15], &issued[..0], &password(id)[..]] {
            assert!(!passwords.accepts(id, wrong));
        }
        assert!(!format!("{passwords:?}").contains(SECRET));
        assert_eq!(SessionPasswords::default().issue(id).0, password(id));
    }

    #[test]
    fn layout_is_ignored_and_unusable_files_are_refused() {
        let parse = SessionSecrets::parse;
        assert_eq!(parse(&format!("# {SECRET}\r\n\r\n {SECRET} \r\n")), parse(SECRET));
        assert_eq!(parse("zookeeper\nshort"), Err(SecretsError::TooShort(2)));
        assert!(parse(&format!("{SECRET}\nzookeeper\n{SECRET}+/==")).unwrap().are_well_formed());
        for line in [format!("{SECRET} # new"), format!("{SECRET},{SECRET}"), format!("secret={SECRET}")] {
            assert!(!parse(&line).unwrap().are_well_formed(), "{line}");
        }
        assert_eq!(parse("\n"), Err(SecretsError::Count(0)));
        assert_eq!(parse(&"zookeeper\n".repeat(9)), Err(SecretsError::Count(9)));
    }
}

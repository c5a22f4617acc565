//! Derives session passwords from the secrets in `sessionSecret.file`, or from the automatic secret.
//!
//! Passwords are not stored, so every member must know every secret that a client's password may come from. Each
//! connect response has a password from the first secret, which is how clients move off an older one.

use super::id::password;
use crate::config::Secret;
use crate::limits::PASSWORD_LENGTH;
use crate::types::session_secret::{AutomaticSecret, SecretKey, SecretStage};
use crate::types::{SessionId, mutant};
use parking_lot::RwLock;
use sha3::{Digest as _, Sha3_256};
use std::sync::atomic::{AtomicBool, Ordering};
use subtle::ConstantTimeEq as _;

/// The line that stands for ZooKeeper's computation and, for a protected session, for the automatic secret.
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

fn automatic_password(key: SecretKey, id: SessionId) -> [u8; PASSWORD_LENGTH] {
    let hash = key.derive("password", id.0);
    std::array::from_fn(|at| hash[at])
}

/// The contents of `sessionSecret.file`. The list is empty only if there is no such file.
#[derive(Debug, PartialEq, Eq, Default)]
pub struct SessionSecrets(Vec<Derivation>);

impl SessionSecrets {
    /// Returns at least one derivation.
    fn derivations(&self) -> &[Derivation] {
        static WITHOUT_FILE: [Derivation; 1] = [Derivation::ZooKeeper];
        if self.0.is_empty() { &WITHOUT_FILE } else { &self.0 }
    }

    fn has_default(&self) -> bool {
        self.derivations().contains(&Derivation::ZooKeeper)
    }

    pub fn fingerprints(&self) -> Vec<u32> {
        self.derivations().iter().map(Derivation::fingerprint).collect()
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

/// Where a client's password has come from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PasswordOrigin {
    /// The fingerprint of the line of `sessionSecret.file`.
    pub fingerprint: u32,
    pub is_automatic: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PasswordCheck {
    Right,
    Wrong,
    /// Another member may know more about the automatic secret, and accept the password.
    Undecided,
}

/// Issues and verifies session passwords with the secrets that are in effect.
#[derive(Debug, Default)]
pub struct SessionPasswords {
    secrets: RwLock<SessionSecrets>,
    has_changed: AtomicBool,
    /// This is locked after `secrets`.
    automatic: RwLock<Option<AutomaticSecret>>,
    has_outdated: AtomicBool,
}

impl SessionPasswords {
    pub fn new(secrets: SessionSecrets) -> SessionPasswords {
        SessionPasswords { secrets: RwLock::new(secrets), ..SessionPasswords::default() }
    }

    /// Replaces the secrets, and returns whether they differ from the previous ones.
    pub fn replace(&self, secrets: SessionSecrets) -> bool {
        let mut current = self.secrets.write();
        let differs = current.derivations() != secrets.derivations();
        *current = secrets;
        self.has_changed.fetch_or(differs, Ordering::Relaxed);
        differs
    }

    /// Returns false if all passwords that this server has issued come from the current first secret.
    pub fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    pub fn has_file(&self) -> bool {
        !self.secrets.read().0.is_empty()
    }

    pub fn automatic(&self) -> Option<AutomaticSecret> {
        *self.automatic.read()
    }

    /// Replaces the automatic secret, and returns whether it differs from the previous one.
    pub fn set_automatic(&self, secret: AutomaticSecret) -> bool {
        let previous = self.automatic.write().replace(secret);
        if secret.is_retired() && previous.is_some_and(|previous| !previous.is_retired()) {
            self.has_outdated.store(true, Ordering::Release);
        }
        previous != Some(secret)
    }

    /// Returns whether connections may still have passwords from the automatic secret, although it is retired.
    #[inline]
    pub fn has_outdated(&self) -> bool {
        self.has_outdated.load(Ordering::Acquire)
    }

    pub(crate) fn finish_renewal(&self) {
        self.has_outdated.store(false, Ordering::Release);
    }

    /// Returns whether a new session gets a protected id.
    pub(crate) fn protects_new_sessions(&self, is_member: bool) -> bool {
        let is_in_effect = |secret: AutomaticSecret| match secret.stage {
            SecretStage::Held => !is_member || mutant::on("secret-used-before-stored"),
            SecretStage::InUse => true,
            SecretStage::Retired => false,
        };
        !self.has_file() && self.automatic().is_some_and(is_in_effect)
    }

    /// Returns the automatic secret if it protects the session `id`.
    fn protecting(&self, id: SessionId) -> Option<AutomaticSecret> {
        self.automatic().filter(|secret| id.is_protected() && !secret.is_retired())
    }

    pub(crate) fn issue(&self, id: SessionId) -> ([u8; PASSWORD_LENGTH], PasswordOrigin) {
        let secrets = self.secrets.read();
        let first = &secrets.derivations()[0];
        let automatic = self.protecting(id).filter(|_| *first == Derivation::ZooKeeper);
        let origin = PasswordOrigin { fingerprint: first.fingerprint(), is_automatic: automatic.is_some() };
        (automatic.map_or_else(|| first.password(id), |secret| automatic_password(secret.key, id)), origin)
    }

    pub(crate) fn check(&self, id: SessionId, presented: &[u8], is_member: bool) -> PasswordCheck {
        let is = |password: [u8; PASSWORD_LENGTH]| bool::from(presented.ct_eq(&password));
        let secrets = self.secrets.read();
        let needs_secret = id.is_protected() && secrets.has_default();
        let mut listed =
            secrets.derivations().iter().filter(|it| !(needs_secret && **it == Derivation::ZooKeeper));
        if listed.any(|derivation| is(derivation.password(id))) {
            return PasswordCheck::Right;
        }
        match self.automatic() {
            _ if !needs_secret => PasswordCheck::Wrong,
            None if mutant::on("member-without-secret-expires") => PasswordCheck::Wrong,
            None => PasswordCheck::Undecided,
            Some(secret) if secret.keys().any(|key| is(automatic_password(key, id))) => PasswordCheck::Right,
            // A secret comes into use only when all members have reported their keys.
            Some(secret) if is_member && secret.stage == SecretStage::Held && !is(password(id)) => {
                PasswordCheck::Undecided
            }
            Some(_) if !is(password(id)) => PasswordCheck::Wrong,
            Some(secret) if secret.is_retired() || mutant::on("computed-password-accepted") => {
                PasswordCheck::Right
            }
            Some(_) => PasswordCheck::Undecided,
        }
    }

    /// Returns whether only passwords from secrets are accepted for the session `id`.
    pub fn is_secret(&self, id: SessionId) -> bool {
        !self.secrets.read().has_default() || self.protecting(id).is_some()
    }

    /// Returns whether [`SessionPasswords::is_secret`] holds, and `fingerprint` is that of an accepted secret.
    pub(crate) fn proves_ownership(&self, id: SessionId, fingerprint: u32) -> bool {
        self.is_secret(id) && self.fingerprints().contains(&fingerprint)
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
        assert_eq!(passwords.check(id, &issued, false), PasswordCheck::Right);
        assert_eq!(passwords.check(SessionId(8), &issued, false), PasswordCheck::Wrong);
        for wrong in [&issued[..15], &issued[..0], &password(id)[..]] {
            assert_eq!(passwords.check(id, wrong, false), PasswordCheck::Wrong);
        }
        assert!(!format!("{passwords:?}").contains(SECRET));
        assert_eq!(SessionPasswords::default().issue(id).0, password(id));
    }

    #[test]
    fn the_id_decides_whether_the_automatic_secret_applies() {
        use PasswordCheck::{Right, Undecided, Wrong};
        mutant::assert_detects(&["member-without-secret-expires", "computed-password-accepted"], || {
            let secret = AutomaticSecret::held(SecretKey([3; 32]));
            let old = SessionId(7);
            let id = old.protected();
            let issued = automatic_password(secret.key, id);
            let passwords = SessionPasswords::default();
            let checks =
                || [issued, password(id), [0; 16]].map(|presented| passwords.check(id, &presented, false));
            assert_eq!(checks(), [Undecided; 3]);

            passwords.set_automatic(secret);
            assert!(passwords.protects_new_sessions(false) && !passwords.protects_new_sessions(true));
            assert_eq!((passwords.issue(id).0, checks()), (issued, [Right, Undecided, Wrong]));
            assert_eq!(
                (passwords.issue(old).0, passwords.check(old, &password(old), false)),
                (password(old), Right)
            );
            assert!(passwords.is_secret(id) && !passwords.is_secret(old));

            passwords.replace(SessionSecrets::parse(&format!("{SECRET}\nzookeeper")).unwrap());
            assert!(!passwords.protects_new_sessions(false) && passwords.issue(id).0 != issued);
            assert_eq!(
                (checks(), passwords.check(id, &passwords.issue(id).0, false)),
                ([Right, Undecided, Wrong], Right)
            );

            passwords.replace(SessionSecrets::default());
            passwords.set_automatic(secret.advanced_to(SecretStage::Retired));
            assert_eq!((passwords.issue(id).0, checks()), (password(id), [Right, Right, Wrong]));
            assert!(passwords.has_outdated() && !passwords.protects_new_sessions(false));
        });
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

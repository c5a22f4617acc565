//! The session secret that a server or an ensemble makes for itself.

use sha3::{Digest as _, Sha3_256};
use std::collections::BTreeSet;
use std::fmt;

/// Enough for seven members that each have a key of their own.
const OTHER_KEYS: usize = 6;

/// Random bytes from the operating system, or bytes that were derived from such.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretKey(pub [u8; 32]);

impl SecretKey {
    /// Returns a value that reveals nothing about the key, or about the values for other arguments.
    pub(crate) fn derive(&self, purpose: &str, number: i64) -> [u8; 32] {
        // SHA-3 is not subject to length extension, so a prefixed key makes it a message authentication code.
        let hash = Sha3_256::new().chain_update(self.0).chain_update(number.to_be_bytes());
        hash.chain_update(purpose).finalize().into()
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// What an [`AutomaticSecret`] is used for. `design.md` has the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SecretStage {
    /// A member serves protected sessions, but opens none. A standalone server opens them.
    Held,
    InUse,
    /// All clients get ZooKeeper's passwords. A secret never leaves this stage.
    Retired,
}

impl SecretStage {
    const ALL: [SecretStage; 3] = [SecretStage::Held, SecretStage::InUse, SecretStage::Retired];

    pub const fn name(self) -> &'static str {
        match self {
            SecretStage::Held => "held",
            SecretStage::InUse => "in-use",
            SecretStage::Retired => "retired",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AutomaticSecret {
    pub key: SecretKey,
    pub stage: SecretStage,
    /// The keys that members had before they met, in ascending order. They issue no passwords, but are accepted,
    /// because data files are copied without their key, and so nothing shows which key a session has come from.
    others: [Option<SecretKey>; OTHER_KEYS],
}

impl AutomaticSecret {
    pub fn held(key: SecretKey) -> AutomaticSecret {
        AutomaticSecret { key, stage: SecretStage::Held, others: [None; OTHER_KEYS] }
    }

    /// Returns all accepted keys, beginning with the one that issues passwords.
    pub(crate) fn keys(&self) -> impl Iterator<Item = SecretKey> + '_ {
        std::iter::once(self.key).chain(self.others.iter().flatten().copied())
    }

    /// Returns the secret with `keys` among its accepted keys.
    #[must_use]
    pub(crate) fn accepting(self, keys: impl Iterator<Item = SecretKey>) -> AutomaticSecret {
        let mut others: BTreeSet<SecretKey> =
            self.keys().chain(keys).filter(|key| *key != self.key).collect();
        AutomaticSecret { others: std::array::from_fn(|_| others.pop_first()), ..self }
    }

    /// Returns the secret in `stage`, unless it is retired.
    #[must_use]
    pub fn advanced_to(self, stage: SecretStage) -> AutomaticSecret {
        if self.is_retired() { self } else { AutomaticSecret { stage, ..self } }
    }

    pub fn is_retired(&self) -> bool {
        self.stage == SecretStage::Retired
    }

    /// Returns the form for the file and for other members: the stage and the keys on one line.
    pub(crate) fn encode(&self) -> String {
        let keys: Vec<String> = self.keys().map(|key| hex::encode(key.0)).collect();
        format!("{} {}\n", self.stage.name(), keys.join(" "))
    }

    /// Ignores further words, so that a later release can add some.
    pub(crate) fn decode(bytes: &[u8]) -> Option<AutomaticSecret> {
        let mut words = std::str::from_utf8(bytes).ok()?.split_ascii_whitespace();
        let name = words.next()?;
        let stage = SecretStage::ALL.into_iter().find(|stage| stage.name() == name)?;
        let mut keys = words.map_while(|word| Some(SecretKey(hex::decode(word).ok()?.try_into().ok()?)));
        Some(AutomaticSecret::held(keys.next()?).advanced_to(stage).accepting(keys))
    }
}

/// What a member reports about itself, or about an observer that it relays to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SecretSupport {
    /// The member runs ZooKeeper or 0.7.0, or is about to.
    Unsupported,
    /// The member has not finished acting on the current secret and stage.
    Pending,
    /// The member has stored them. If the secret is retired, no connection has a password from it any more.
    Settled,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_is_fixed_and_the_key_is_not_printed() {
        let secret = AutomaticSecret::held(SecretKey([0xab; 32])).advanced_to(SecretStage::InUse);
        let line = format!("in-use {}", "ab".repeat(32));
        assert_eq!(secret.encode(), format!("{line}\n"));
        assert_eq!(AutomaticSecret::decode(format!("{line} more\r\n").as_bytes()), Some(secret));
        assert!((0..line.len()).all(|length| AutomaticSecret::decode(&line.as_bytes()[..length]).is_none()));
        assert!(!format!("{secret:?}").contains("171"));
        let merged = secret.accepting((0..=255).rev().map(|byte| SecretKey([byte; 32])));
        assert!(merged.keys().map(|key| key.0[0]).eq([0xab, 0, 1, 2, 3, 4, 5]));
        assert_eq!(AutomaticSecret::decode(merged.encode().as_bytes()), Some(merged));
        let retired = secret.advanced_to(SecretStage::Retired);
        assert_eq!(retired.advanced_to(SecretStage::InUse), retired);
    }
}

//! A string type for passwords and other values that must never be printed.
//!
//! # Invariants
//!
//! * [`Secret`] implements neither `Display` nor `Serialize`, and its `Debug` output is `***`.
//! * The text is accessible only through [`Secret::reveal`], so every use is easy to find.
//! * Clones share one copy of the text, which is zeroed when the last clone is dropped.
//! * Values of equal length are compared in constant time.

use std::fmt;
use std::sync::Arc;

use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

/// A password, digest or passphrase from the configuration. Code that tries to display one does not compile:
///
/// ```compile_fail,E0277
/// println!("{}", oxkeeper::config::Secret::new("hunter2"));
/// ```
#[derive(Clone, Default)]
pub struct Secret(Arc<Zeroizing<String>>);

impl Secret {
    /// Takes ownership of `text`. A borrowed string is copied, and the caller remains responsible for wiping
    /// the original.
    pub fn new(text: impl Into<String>) -> Self {
        Secret(Arc::new(Zeroizing::new(text.into())))
    }

    /// Describes a mistake that editors often leave in the file of a password. The whitespace cannot simply be removed,
    /// because it may really be part of the password.
    pub fn likely_mistake(&self) -> Option<&'static str> {
        match self.reveal().trim().len() {
            0 => Some("contains no password"),
            length if length < self.reveal().len() => {
                Some("has spaces or empty lines around the password, which are treated as part of it")
            }
            _ => None,
        }
    }

    /// Returns the secret text. Call this only where the value itself is needed.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Returns whether the secret is empty, which ZooKeeper treats as "no password".
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether `proof`, as sent by a client, equals the secret. The time taken reveals only whether
    /// the lengths differ.
    pub fn matches(&self, proof: &[u8]) -> bool {
        let text = self.0.as_bytes();
        text.ct_eq(proof).into()
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Secret) -> bool {
        self.matches(other.0.as_bytes())
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_never_printed() {
        let secret = Secret::new("hunter2");
        assert_eq!(format!("{secret:?} {:?}", Some(&secret)), "*** Some(***)");
        assert_eq!(secret.reveal(), "hunter2");
        assert!(!secret.is_empty() && Secret::default().is_empty());
    }

    #[test]
    fn only_the_exact_text_matches() {
        let secret = Secret::new("hunter2");
        assert!(secret.matches(b"hunter2"));
        for wrong in [&b"hunter"[..], b"hunter3", b"Hunter2", b"hunter22", b""] {
            assert!(!secret.matches(wrong), "{wrong:?}");
        }
        assert!(Secret::default().matches(b""));
        assert_ne!(secret, Secret::default());
    }

    #[test]
    fn clones_share_one_text() {
        let secret = Secret::new("hunter2");
        let copy = secret.clone();
        assert!(std::ptr::eq(secret.reveal(), copy.reveal()));
    }
}

//! A parser for Java key stores (JKS), the format of `sun.security.provider.JavaKeyStore`.
//!
//! A file starts with a magic number, a version and the number of entries. Each entry has a type, an alias, a
//! date and its certificates. A key entry also has the private key, XORed with a key stream of chained SHA-1
//! hashes of the password. The file ends with a SHA-1 hash over the password and everything that precedes the
//! hash.
//!
//! # Invariants
//!
//! * [`parse`] verifies the trailing hash before it parses anything else.
//! * Counts are checked against [`TLS_STORE_ENTRIES`], and lengths against the file size, before memory is
//!   allocated.

use sha1::{Digest as _, Sha1};
use zeroize::Zeroizing;

use super::chain::chain_from;
use super::{BadStore, Entries, KeyEntry};
use crate::config::Secret;
use crate::limits::TLS_STORE_ENTRIES;
use crate::types::der::{Der, OCTET_STRING, SEQUENCE};

/// The magic number at the start of a JKS file.
pub const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// The magic number at the start of a JCEKS file.
pub(crate) const JCEKS_MAGIC: [u8; 4] = [0xce, 0xce, 0xce, 0xce];

/// A fixed string that Java includes in the trailing hash.
const WHITENER: &[u8] = b"Mighty Aphrodite";
/// The length of a SHA-1 hash, in bytes.
const HASH: usize = 20;

const KEY_ENTRY: u32 = 1;
const TRUSTED_ENTRY: u32 = 2;

/// Parses a JKS file.
///
/// # Errors
///
/// Returns [`BadStore::Password`] if the trailing hash does not match. A corrupt file cannot be distinguished
/// from a wrong password, so it causes the same error.
pub(crate) fn parse(bytes: &[u8], password: &Secret) -> Result<Entries, BadStore> {
    let (body, hash) =
        bytes.split_last_chunk::<HASH>().ok_or(BadStore::Malformed("is too short to be a JKS file"))?;
    let password = utf16_password(password);
    let mut hasher = Sha1::new();
    hasher.update(&*password);
    hasher.update(WHITENER);
    hasher.update(body);
    if hasher.finalize().as_slice() != hash {
        return Err(BadStore::Password);
    }
    parse_entries(body, &password)
}

/// Parses a JKS file from which the trailing hash has been removed. This exists for fuzzing, because
/// generated input would never pass the hash check.
///
/// # Errors
///
/// The same as for [`parse`], except that the trailing hash is not checked.
pub fn parse_without_hash(body: &[u8], password: &Secret) -> Result<Entries, BadStore> {
    parse_entries(body, &utf16_password(password))
}

/// Parses the part of the file that precedes the trailing hash. `password` is encoded as UTF-16.
fn parse_entries(body: &[u8], password: &[u8]) -> Result<Entries, BadStore> {
    let mut reader = JksReader(body);
    if reader.take(4)? != MAGIC {
        return Err(BadStore::Malformed("is not a JKS file"));
    }
    let version = reader.u32()?;
    if !(1..=2).contains(&version) {
        return Err(BadStore::Malformed("is a JKS file of an unknown version"));
    }
    // Entries and the certificates in their chains count toward the same limit.
    let mut budget = TLS_STORE_ENTRIES;
    let count = charge_entries(reader.u32()?, &mut budget)?;
    let mut found = Entries::default();
    for _ in 0..count {
        let kind = reader.u32()?;
        reader.text()?; // Skip the alias.
        reader.take(8)?; // Skip the creation date.
        match kind {
            KEY_ENTRY => {
                let key = decrypt_key(reader.block()?, password);
                let length = charge_entries(reader.u32()?, &mut budget)?;
                let mut certificates = Vec::new();
                for _ in 0..length {
                    certificates.push(reader.certificate(version)?.to_vec());
                }
                let (own, others) = certificates
                    .split_first()
                    .ok_or(BadStore::Malformed("has a key without certificates"))?;
                match key {
                    Err(BadStore::Password) => found.locked_keys += 1,
                    key => found.keys.push(KeyEntry { key: key?, chain: chain_from(own.clone(), others) }),
                }
            }
            TRUSTED_ENTRY => found.trusted.push(reader.certificate(version)?.to_vec()),
            _ => return Err(BadStore::Malformed("is a JKS file with an entry of an unknown type")),
        }
    }
    if reader.0.is_empty() {
        Ok(found)
    } else {
        Err(BadStore::Malformed("is a JKS file with unexpected bytes after the last entry"))
    }
}

/// Subtracts `n` from the number of entries that are still allowed, and returns `n`.
fn charge_entries(n: u32, budget: &mut usize) -> Result<usize, BadStore> {
    let n = usize::try_from(n).map_err(|_| BadStore::TooLarge)?;
    *budget = budget.checked_sub(n).ok_or(BadStore::TooLarge)?;
    Ok(n)
}

/// Encodes the password as big-endian UTF-16, which is the form that Java hashes.
fn utf16_password(password: &Secret) -> Zeroizing<Vec<u8>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(password.reveal().len() * 2));
    bytes.extend(password.reveal().encode_utf16().flat_map(u16::to_be_bytes));
    bytes
}

/// Decrypts a private key. The encrypted data consists of a salt, the key XORed with a key stream, and a hash
/// of the password and the plaintext key.
fn decrypt_key(sealed: &[u8], password: &[u8]) -> Result<Zeroizing<Vec<u8>>, BadStore> {
    let bad = |_| BadStore::Malformed("has a private key that is not a valid EncryptedPrivateKeyInfo");
    let mut outer = Der(sealed).expect(SEQUENCE).map_err(bad)?.children();
    // Skip the algorithm identifier.
    outer.expect(SEQUENCE).map_err(bad)?;
    let sealed = outer.expect(OCTET_STRING).map_err(bad)?.value;
    let (salt, rest) =
        sealed.split_first_chunk::<HASH>().ok_or(BadStore::Malformed("has a truncated private key"))?;
    let (text, check) =
        rest.split_last_chunk::<HASH>().ok_or(BadStore::Malformed("has a truncated private key"))?;
    let mut key = Zeroizing::new(Vec::with_capacity(text.len()));
    // Each block of the key stream is the hash of the password and the previous block, starting from the
    // salt.
    let mut hash = *salt;
    for block in text.chunks(HASH) {
        let mut hasher = Sha1::new();
        hasher.update(password);
        hasher.update(hash);
        hash = hasher.finalize().into();
        key.extend(block.iter().zip(hash).map(|(a, b)| a ^ b));
    }
    let mut hasher = Sha1::new();
    hasher.update(password);
    hasher.update(&*key);
    // The key must have the same password as the store, because ZooKeeper has no separate setting for the
    // key's password.
    if hasher.finalize().as_slice() == check { Ok(key) } else { Err(BadStore::Password) }
}

/// A cursor over the remaining bytes of the file. Integers are big-endian.
struct JksReader<'a>(&'a [u8]);

impl<'a> JksReader<'a> {
    fn take(&mut self, n: usize) -> Result<&'a [u8], BadStore> {
        let (taken, rest) =
            self.0.split_at_checked(n).ok_or(BadStore::Malformed("is a truncated JKS file"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn u32(&mut self) -> Result<u32, BadStore> {
        Ok(self.take(4)?.iter().fold(0, |n, b| n << 8 | u32::from(*b)))
    }

    /// Reads a string with a 16-bit length prefix.
    fn text(&mut self) -> Result<&'a [u8], BadStore> {
        let length = self.take(2)?.iter().fold(0, |n, b| n << 8 | usize::from(*b));
        self.take(length)
    }

    /// Reads a byte array with a 32-bit length prefix.
    fn block(&mut self) -> Result<&'a [u8], BadStore> {
        let length = usize::try_from(self.u32()?).map_err(|_| BadStore::TooLarge)?;
        self.take(length)
    }

    fn certificate(&mut self, version: u32) -> Result<&'a [u8], BadStore> {
        // Version 2 of the format stores the type of each certificate before its bytes.
        if version == 2 && self.text()? != b"X.509" {
            return Err(BadStore::Malformed("has a certificate that is not X.509"));
        }
        self.block()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Appends the trailing hash to `body`, as Java does.
    fn with_trailing_hash(body: &[u8], password: &str) -> Vec<u8> {
        let mut hasher = Sha1::new();
        hasher.update(&*utf16_password(&Secret::new(password)));
        hasher.update(WHITENER);
        hasher.update(body);
        [body, hasher.finalize().as_slice()].concat()
    }

    fn header(entries: u32) -> Vec<u8> {
        [&MAGIC[..], &2u32.to_be_bytes(), &entries.to_be_bytes()].concat()
    }

    fn trusted(der: &[u8]) -> Vec<u8> {
        let mut entry = TRUSTED_ENTRY.to_be_bytes().to_vec();
        entry.extend([0, 1, b'a', 0, 0, 0, 0, 0, 0, 0, 0, 0, 5]);
        entry.extend(b"X.509");
        entry.extend(u32::try_from(der.len()).unwrap().to_be_bytes());
        entry.extend(der);
        entry
    }

    #[test]
    fn trusted_entries_are_read_with_the_right_password() {
        let file = with_trailing_hash(&[header(1), trusted(b"der")].concat(), "p\u{e4}ss");
        let entries = parse(&file, &Secret::new("p\u{e4}ss")).unwrap();
        assert_eq!((entries.trusted, entries.keys.len()), (vec![b"der".to_vec()], 0));
        assert_eq!(parse(&file, &Secret::new("pass")).unwrap_err(), BadStore::Password);
        assert!(matches!(parse(&file[..10], &Secret::new("x")), Err(BadStore::Malformed(_))));
    }

    #[test]
    fn counts_and_lengths_are_bounded() {
        let with = |body: Vec<u8>| parse(&with_trailing_hash(&body, ""), &Secret::default()).unwrap_err();
        assert_eq!(with(header(u32::MAX)), BadStore::TooLarge);
        assert!(matches!(with(header(1)), BadStore::Malformed(_)));
        assert!(matches!(with([header(0), vec![0]].concat()), BadStore::Malformed(_)));
        let mut key = header(1);
        key.extend(KEY_ENTRY.to_be_bytes());
        key.extend([0; 10]);
        key.extend(u32::MAX.to_be_bytes());
        assert!(matches!(with(key), BadStore::Malformed(_)));
    }

    proptest! {
        #[test]
        fn arbitrary_contents_do_not_panic(body in proptest::collection::vec(any::<u8>(), 0..120), n in 0u32..3) {
            let _ = parse(&with_trailing_hash(&[header(n), body].concat(), ""), &Secret::default());
        }
    }
}

//! Parses PKCS#12 stores with OpenSSL, after checking that key derivation will not take too long.
//!
//! `keytool` and `openssl pkcs12 -nomac` can write stores without a MAC. OpenSSL refuses to open those
//! with a password, so a MAC is added to an in-memory copy first.
//!
//! # Invariants
//!
//! * An iteration count above [`TLS_KEY_ITERATIONS`] is rejected before key derivation starts.
//! * The search for iteration counts stops at a nesting depth of [`TLS_DER_DEPTH`], which is deeper than
//!   OpenSSL reads.

use openssl::error::ErrorStack;
use openssl::hash::{MessageDigest, hash};
use openssl::pkcs12::{ParsedPkcs12_2, Pkcs12};
use openssl::pkey::{PKey, Private};
use openssl::sign::Signer;
use zeroize::Zeroizing;

use super::chain::{certifies, chain_from};
use super::{BadStore, Entries, KeyEntry, ber, ciphers};
use crate::config::Secret;
use crate::limits::{TLS_DER_DEPTH, TLS_KEY_ITERATIONS, TLS_STORE_ENTRIES};
use crate::types::der::{Der, Element, INTEGER, Malformed, OCTET_STRING, OID, SEQUENCE};

/// Parses a PKCS#12 file. Certificates that are not part of a key's chain are returned as trusted.
///
/// # Errors
///
/// Returns an error if the password is wrong, if the file is malformed or too large, or if it needs an
/// algorithm that is not available.
pub(crate) fn parse(bytes: &[u8], password: &Secret) -> Result<Entries, BadStore> {
    check_structure(bytes)?;
    // The password is passed to OpenSSL as a C string, which cannot contain a NUL.
    if password.reveal().contains('\0') {
        return Err(BadStore::Password);
    }
    let no_store = BadStore::Malformed("is not a PKCS#12 file");
    let der = ber::take_as_der(&mut &*bytes).map_err(|_| no_store.clone())?;
    let sealed = ciphers::decrypt(|| with_mac(&der, password), |_| no_store.clone())?;
    let store = Pkcs12::from_der(sealed.as_ref().unwrap_or(&der)).map_err(|_| no_store)?;
    let classify = |errors: &ErrorStack| {
        // A MAC that was added above always verifies, so a wrong password shows up as a decryption failure.
        if is_mac_failure(errors) || is_decryption_failure(errors) {
            BadStore::Password
        } else {
            BadStore::Malformed("is a PKCS#12 file that OpenSSL cannot open")
        }
    };
    let parsed = ciphers::decrypt(|| store.parse2(password.reveal()), classify)?;
    // OpenSSL returns only the first key of a store.
    let encrypted = encrypted_keys(&der).unwrap_or_default();
    if encrypted.len() > TLS_STORE_ENTRIES {
        return Err(BadStore::TooLarge);
    }
    let further_keys = encrypted
        .iter()
        .skip(1)
        .filter_map(|der| PKey::private_key_from_pkcs8_passphrase(der, password.reveal().as_bytes()).ok());
    entries(parsed, further_keys)
}

/// Returns whether `bytes` begin with a `SEQUENCE` whose first element is the version of PKCS#12, which is 3.
pub(super) fn has_header(bytes: &[u8]) -> bool {
    let [SEQUENCE, length, rest @ ..] = bytes else { return false };
    rest.get(usize::from(length.saturating_sub(0x80))..)
        .is_some_and(|rest| rest.starts_with(&[INTEGER, 1, 3]))
}

/// Returns the `EncryptedPrivateKeyInfo` of each key. Keys have their own encryption, so tools put them in the
/// unencrypted parts of a store.
fn encrypted_keys(der: &[u8]) -> Result<Vec<Vec<u8>>, Malformed> {
    const SHROUDED_KEY_BAG: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];
    let mut store = Der(der).expect(SEQUENCE)?.children();
    store.expect(INTEGER)?;
    let safes = ber::take_as_der(&mut plain_content(store.expect(SEQUENCE)?)?)?;
    let mut keys = Vec::new();
    for safe in Der(&safes).expect(SEQUENCE)?.children().elements() {
        let Ok(mut bags) = plain_content(safe) else { continue };
        let bags = ber::take_as_der(&mut bags)?;
        for bag in Der(&bags).expect(SEQUENCE)?.children().elements() {
            let mut fields = bag.children();
            if fields.expect(OID)?.value == SHROUDED_KEY_BAG {
                keys.push(fields.expect(0xa0)?.value.to_vec());
            }
        }
    }
    Ok(keys)
}

/// Returns the data in a `ContentInfo` that is not encrypted.
pub(super) fn plain_content(info: Element<'_>) -> Result<&[u8], Malformed> {
    let mut fields = info.children();
    fields.expect(OID)?;
    Ok(fields.expect(0xa0)?.children().expect(OCTET_STRING)?.value)
}

/// Returns a copy of the store with a MAC for `password` appended. Returns `None` if the store already has a
/// MAC or cannot be parsed, or if the password is empty.
fn with_mac(bytes: &[u8], password: &Secret) -> Result<Option<Zeroizing<Vec<u8>>>, ErrorStack> {
    let parts = || -> Result<_, Malformed> {
        let mut store = Der(bytes).expect(SEQUENCE)?.children();
        let version = store.expect(INTEGER)?;
        let safe = store.expect(SEQUENCE)?;
        Ok((version.whole, safe.whole, plain_content(safe)?, store.is_empty()))
    };
    let Ok((version, safe, content, true)) = parts() else { return Ok(None) };
    if password.reveal().is_empty() {
        return Ok(None);
    }
    let key = PKey::hmac(&mac_key(password)?)?;
    let mac = Signer::new(MessageDigest::sha256(), &key)?.sign_oneshot_to_vec(content)?;
    let inside = [version, safe, &MAC_DATA, &mac, &[OCTET_STRING, 0]].concat();
    // 0x84 announces a length of four bytes.
    let mut store = Zeroizing::new(vec![SEQUENCE, 0x84]);
    store.extend(u32::try_from(inside.len()).unwrap_or(u32::MAX).to_be_bytes());
    store.extend(Zeroizing::new(inside).iter());
    Ok(Some(store))
}

/// The DER encoding of a `MacData` structure for HMAC-SHA-256, up to the MAC value. The MAC and an empty salt
/// follow it. The iteration count is omitted and defaults to 1.
const MAC_DATA: [u8; 21] = [
    SEQUENCE,
    53,
    SEQUENCE,
    49,
    SEQUENCE,
    13,
    OID,
    9,
    0x60,
    0x86,
    0x48,
    1,
    0x65,
    3,
    4,
    2,
    1,
    5,
    0,
    OCTET_STRING,
    32,
];

/// Derives the MAC key for an empty salt and one iteration (RFC 7292, appendix B.2).
///
/// With these parameters the key is a single hash. Its input is one block filled with the purpose byte,
/// followed by the NUL-terminated UTF-16 password, repeated to fill whole blocks.
fn mac_key(password: &Secret) -> Result<Zeroizing<Vec<u8>>, ErrorStack> {
    const BLOCK: usize = 64;
    const PURPOSE: u8 = 3;
    let units = password.reveal().encode_utf16().chain([0]);
    let text: Zeroizing<Vec<u8>> = Zeroizing::new(units.flat_map(u16::to_be_bytes).collect());
    let filled = text.len().next_multiple_of(BLOCK);
    let purpose = std::iter::repeat_n(PURPOSE, BLOCK);
    let input: Zeroizing<Vec<u8>> =
        Zeroizing::new(purpose.chain(text.iter().copied().cycle().take(filled)).collect());
    Ok(Zeroizing::new(hash(MessageDigest::sha256(), &input)?.to_vec()))
}

/// Returns whether OpenSSL failed to verify the MAC, which indicates a wrong password.
fn is_mac_failure(errors: &openssl::error::ErrorStack) -> bool {
    errors.errors().iter().any(|e| e.reason().is_some_and(|r| r.contains("mac verify failure")))
}

/// Returns whether a cipher was available but produced invalid padding or invalid DER, which indicates a
/// wrong password.
fn is_decryption_failure(errors: &ErrorStack) -> bool {
    let mut reasons = errors.errors().iter().filter_map(|e| e.reason());
    reasons.any(|reason| reason.contains("cipherfinal error") || reason == "decode error")
}

fn entries(
    parsed: ParsedPkcs12_2,
    further_keys: impl Iterator<Item = PKey<Private>>,
) -> Result<Entries, BadStore> {
    let unreadable = |_| BadStore::Malformed("has a certificate or key that cannot be read");
    let mut others = Vec::new();
    for certificate in parsed.ca.iter().flatten() {
        if others.len() == TLS_STORE_ENTRIES {
            return Err(BadStore::TooLarge);
        }
        others.push(certificate.to_der().map_err(unreadable)?);
    }
    let mut found = Entries::default();
    if let (Some(key), Some(own)) = (parsed.pkey, parsed.cert) {
        let own = own.to_der().map_err(unreadable)?;
        found.keys.push(KeyEntry::new(&key, chain_from(own.clone(), &others))?);
        others.insert(0, own);
    }
    for key in further_keys {
        // A renewed certificate may have the same key as the one that it replaces.
        let is_unused = |der: &Vec<u8>| found.keys.iter().all(|entry| entry.chain.first() != Some(der));
        if let Some(own) = others.iter().find(|der| is_unused(der) && certifies(der, &key)) {
            found.keys.push(KeyEntry::new(&key, chain_from(own.clone(), &others))?);
        }
    }
    for entry in &found.keys {
        remove_chain(&mut others, &entry.chain);
    }
    found.trusted = others;
    Ok(found)
}

/// Removes one occurrence of each certificate in `chain` from `others`. A second occurrence is kept, because
/// it was added to the store as a trusted certificate.
fn remove_chain(others: &mut Vec<Vec<u8>>, chain: &[Vec<u8>]) {
    for der in chain {
        if let Some(at) = others.iter().position(|other| other == der) {
            others.swap_remove(at);
        }
    }
}

/// Checks the structure of a store without decrypting anything. The store must be a `SEQUENCE` that
/// starts with a version, and all of its iteration counts must be within the limit.
///
/// # Errors
///
/// Returns [`BadStore::TooLarge`] if an iteration count is too high, and [`BadStore::Malformed`] if the file
/// is not PKCS#12.
pub fn check_structure(bytes: &[u8]) -> Result<(), BadStore> {
    let der = ber::take_as_der(&mut &*bytes).ok().filter(|der| has_header(der));
    check_iteration_counts(&der.ok_or(BadStore::Malformed("is not a complete PKCS#12 file"))?)
}

/// Checks that all iteration counts in the DER-encoded `bytes` are within the limit.
///
/// # Errors
///
/// Returns [`BadStore::TooLarge`] if a count is too high.
pub(super) fn check_iteration_counts(bytes: &[u8]) -> Result<(), BadStore> {
    walk(Der(bytes), TLS_DER_DEPTH)
}

/// Searches `elements` for excessive iteration counts, descending at most `depth` levels.
fn walk(mut elements: Der<'_>, depth: usize) -> Result<(), BadStore> {
    // In the parameters for both key derivation and the MAC, the iteration count is an `INTEGER` that
    // directly follows the salt, which is an `OCTET STRING`.
    let mut salt = false;
    while let Ok(element) = elements.element() {
        if salt && element.tag == INTEGER && iteration_count(&element) > TLS_KEY_ITERATIONS {
            return Err(BadStore::TooLarge);
        }
        salt = element.tag == OCTET_STRING;
        if depth == 0 {
            continue;
        }
        if element.is_constructed() {
            walk(element.children(), depth - 1)?;
        } else if let Some(nested) = nested_sequence(&element) {
            walk(Der(&nested), depth - 1)?;
        }
    }
    Ok(())
}

/// Returns the `SEQUENCE` inside an `OCTET STRING`, if there is one. PKCS#12 nests its structures this way.
fn nested_sequence(element: &Element<'_>) -> Option<Zeroizing<Vec<u8>>> {
    let mut contents = element.value;
    let is_nested = element.tag == OCTET_STRING && contents.starts_with(&[SEQUENCE]);
    // A sequence that is only partly valid is still searched as far as possible.
    is_nested.then(|| ber::take_as_der(&mut contents).unwrap_or_else(|_| element.value.to_vec().into()))
}

pub(super) fn iteration_count(number: &Element<'_>) -> u64 {
    number.value.iter().fold(0u64, |n, b| n.saturating_mul(256).saturating_add(u64::from(*b)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use openssl::x509::X509;
    use proptest::prelude::*;

    fn store(password: &str) -> (Vec<u8>, Vec<u8>) {
        let key = rcgen::KeyPair::generate().unwrap();
        let made = rcgen::CertificateParams::new(vec!["a".to_owned()]).unwrap().self_signed(&key).unwrap();
        let own = PKey::private_key_from_pkcs8(&key.serialize_der()).unwrap();
        let certificate = X509::from_der(made.der()).unwrap();
        let mut builder = Pkcs12::builder();
        builder.name("own").pkey(&own).cert(&certificate).key_iter(2048).mac_iter(2048);
        (builder.build2(password).unwrap().to_der().unwrap(), made.der().to_vec())
    }

    #[test]
    fn a_store_opens_only_with_its_password() {
        let (file, der) = store("pw");
        let entries = parse(&file, &Secret::new("pw")).unwrap();
        assert_eq!((entries.keys[0].chain.clone(), entries.trusted.len()), (vec![der], 0));
        for wrong in ["", "no", "p\0w"] {
            assert_eq!(parse(&file, &Secret::new(wrong)).unwrap_err(), BadStore::Password, "{wrong:?}");
        }
        assert!(matches!(parse(b"\x30\x03\x02\x01\x03", &Secret::default()), Err(BadStore::Malformed(_))));
        assert!(matches!(parse(b"text", &Secret::default()), Err(BadStore::Malformed(_))));
    }

    #[test]
    fn a_store_without_a_mac_opens_with_a_password_too() {
        let (file, der) = store("pw");
        let mut inside = Der(&file).expect(SEQUENCE).unwrap().children();
        let parts = [inside.expect(INTEGER).unwrap().whole, inside.expect(SEQUENCE).unwrap().whole].concat();
        let length = u16::try_from(parts.len()).unwrap().to_be_bytes();
        let bare = [&[SEQUENCE, 0x82][..], &length, &parts].concat();
        let entries = parse(&bare, &Secret::new("pw")).unwrap();
        assert_eq!((entries.keys[0].chain.clone(), entries.trusted.len()), (vec![der], 0));
        assert_eq!(parse(&bare, &Secret::new("no")).unwrap_err(), BadStore::Password);
        // The wrong password must be recognized without the legacy provider, which may not be installed.
        let sealed = with_mac(&bare, &Secret::new("no")).unwrap().unwrap();
        let failure = Pkcs12::from_der(&sealed).unwrap().parse2("no").err().unwrap();
        assert!(is_decryption_failure(&failure), "{failure}");
    }

    #[test]
    fn a_high_iteration_count_is_rejected_before_key_derivation() {
        let (mut file, _) = store("pw");
        let mac = file.len() - 2;
        assert_eq!(file[mac..], [8, 0], "the file ends with the iteration count of the MAC");
        assert_eq!(check_structure(&file), Ok(()));
        // Replace the two-byte iteration count with a four-byte one, and increase the enclosing lengths by
        // two.
        file.truncate(mac - 2);
        file.extend([2, 4, 0x7f, 0xff, 0xff, 0xff]);
        let grow = |file: &mut Vec<u8>, at: usize, by: u8| file[at] += by;
        let header = if file[1] == 0x82 { 3 } else { 2 };
        grow(&mut file, header, 2);
        let mac_data = file.len() - 6 - 2 - 8 - 2;
        let sequence =
            (0..mac_data).rev().find(|i| file[*i] == 0x30 && usize::from(file[i + 1]) + i + 4 == file.len());
        grow(&mut file, sequence.unwrap() + 1, 2);
        assert_eq!(check_structure(&file), Err(BadStore::TooLarge));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = check_structure(&bytes);
        }
    }
}

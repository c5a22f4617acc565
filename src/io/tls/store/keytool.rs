//! Finds the certificates of a PKCS#12 store that keytool has marked as trusted.
//!
//! The mark is an attribute that OpenSSL's parser discards, so the certificates are decrypted a second time here.
//! The store must have passed [`super::pkcs12::parse`], which limits the iteration counts and loads legacy ciphers.

use openssl::hash::{MessageDigest, hash};
use openssl::nid::Nid;
use openssl::pkcs5::pbkdf2_hmac;
use openssl::symm::{self, Cipher};
use zeroize::Zeroizing;

use super::ber;
use super::pkcs12::{iteration_count, plain_content};
use crate::config::Secret;
use crate::limits::TLS_KEY_ITERATIONS;
use crate::types::der::{Der, Element, INTEGER, Malformed, OCTET_STRING, OID, SEQUENCE, SET};

/// The attribute of a `trustedCertEntry`, 2.16.840.1.113894.746875.1.1.
const TRUSTED_KEY_USAGE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf9, 0x66, 0xad, 0xca, 0x7b, 1, 1];
/// The prefix 1.2.840.113549 of the OIDs of the encryption schemes and of HMAC.
const RSADSI: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d];
/// The prefix 2.16.840.1.101.3.4.1 of the OIDs of AES.
const AES: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1];

/// Returns the marked certificates. Fails if a part of the store is not encrypted in one of keytool's usual ways.
pub(super) fn trusted_entries(mut bytes: &[u8], password: &Secret) -> Result<Vec<Vec<u8>>, Malformed> {
    let der = ber::take_as_der(&mut bytes)?;
    let mut store = Der(&der).expect(SEQUENCE)?.children();
    store.expect(INTEGER)?;
    let safes = ber::take_as_der(&mut plain_content(store.expect(SEQUENCE)?)?)?;
    let mut marked = Vec::new();
    for safe in Der(&safes).expect(SEQUENCE)?.children().elements() {
        let bags = match plain_content(safe) {
            Ok(mut bags) => ber::take_as_der(&mut bags)?,
            Err(Malformed) => decrypt(safe, password)?,
        };
        let bags = Der(&bags).expect(SEQUENCE)?.children().elements();
        marked.extend(bags.filter_map(marked_certificate).map(<[u8]>::to_vec));
    }
    Ok(marked)
}

fn marked_certificate(bag: Element<'_>) -> Option<&[u8]> {
    let mut fields = bag.children();
    fields.optional(OID)?;
    let certificate = plain_content(fields.optional(0xa0)?.children().optional(SEQUENCE)?).ok()?;
    let mut names = fields
        .optional(SET)?
        .children()
        .elements()
        .filter_map(|attribute| attribute.children().optional(OID));
    names.any(|name| name.value == TRUSTED_KEY_USAGE).then_some(certificate)
}

/// Decrypts a `ContentInfo` that holds `EncryptedData` (RFC 2315, section 13).
fn decrypt(safe: Element<'_>, password: &Secret) -> Result<Zeroizing<Vec<u8>>, Malformed> {
    let mut fields = safe.children();
    fields.expect(OID)?;
    let mut data = fields.expect(0xa0)?.children().expect(SEQUENCE)?.children();
    data.expect(INTEGER)?;
    let mut content = data.expect(SEQUENCE)?.children();
    content.expect(OID)?;
    let (scheme, mut parameters) = algorithm(&mut content, RSADSI)?;
    let parameters = parameters.expect(SEQUENCE)?.children();
    let encrypted = content.expect(0x80)?.value;
    let legacy = |cipher| decrypt_legacy(cipher, parameters, encrypted, password);
    let plain = match scheme {
        [1, 5, 13] => decrypt_pbes2(parameters, encrypted, password),
        [1, 12, 1, 3] => legacy(Nid::DES_EDE3_CBC),
        [1, 12, 1, 5] => legacy(Nid::RC2_CBC),
        [1, 12, 1, 6] => legacy(Nid::RC2_40_CBC),
        _ => Err(Malformed),
    };
    plain.map(Zeroizing::new)
}

/// Reads an `AlgorithmIdentifier`, and returns its OID without `prefix`, and its parameters.
fn algorithm<'a>(from: &mut Der<'a>, prefix: &[u8]) -> Result<(&'a [u8], Der<'a>), Malformed> {
    let mut fields = from.expect(SEQUENCE)?.children();
    Ok((fields.expect(OID)?.value.strip_prefix(prefix).ok_or(Malformed)?, fields))
}

fn salt_and_iterations<'a>(from: &mut Der<'a>) -> Result<(&'a [u8], usize), Malformed> {
    let salt = from.expect(OCTET_STRING)?.value;
    let count = iteration_count(&from.expect(INTEGER)?);
    (1..=TLS_KEY_ITERATIONS).contains(&count).then_some((salt, count as usize)).ok_or(Malformed)
}

/// The scheme of current versions of Java (RFC 8018, section 6.2).
fn decrypt_pbes2(mut parameters: Der<'_>, encrypted: &[u8], password: &Secret) -> Result<Vec<u8>, Malformed> {
    let ([1, 5, 12], mut pbkdf2) = algorithm(&mut parameters, RSADSI)? else { return Err(Malformed) };
    let mut pbkdf2 = pbkdf2.expect(SEQUENCE)?.children();
    let (salt, iterations) = salt_and_iterations(&mut pbkdf2)?;
    let _key_length = pbkdf2.optional(INTEGER);
    let digest = match algorithm(&mut pbkdf2, RSADSI).ok().map(|(hmac, _)| hmac) {
        None | Some([2, 7]) => MessageDigest::sha1(),
        Some([2, 8]) => MessageDigest::sha224(),
        Some([2, 9]) => MessageDigest::sha256(),
        Some([2, 10]) => MessageDigest::sha384(),
        Some([2, 11]) => MessageDigest::sha512(),
        Some(_) => return Err(Malformed),
    };
    let (mode, mut iv) = algorithm(&mut parameters, AES)?;
    let iv = iv.expect(OCTET_STRING)?.value;
    let cipher = match (mode, iv.len()) {
        ([2], 16) => Cipher::aes_128_cbc(),
        ([42], 16) => Cipher::aes_256_cbc(),
        _ => return Err(Malformed),
    };
    let mut key = Zeroizing::new(vec![0; cipher.key_len()]);
    pbkdf2_hmac(password.reveal().as_bytes(), salt, iterations, digest, &mut key).map_err(|_| Malformed)?;
    symm::decrypt(cipher, &key, Some(iv), encrypted).map_err(|_| Malformed)
}

/// The schemes of Java 8 (RFC 7292, appendix C).
fn decrypt_legacy(
    cipher: Nid,
    mut parameters: Der<'_>,
    encrypted: &[u8],
    password: &Secret,
) -> Result<Vec<u8>, Malformed> {
    const KEY: u8 = 1;
    const IV: u8 = 2;
    let cipher = Cipher::from_nid(cipher).ok_or(Malformed)?;
    let (salt, iterations) = salt_and_iterations(&mut parameters)?;
    let key = derive(KEY, cipher.key_len(), salt, iterations, password)?;
    let iv = derive(IV, cipher.block_size(), salt, iterations, password)?;
    symm::decrypt(cipher, &key, Some(&iv), encrypted).map_err(|_| Malformed)
}

/// The key derivation of RFC 7292, appendix B.2, with SHA-1.
fn derive(
    purpose: u8,
    length: usize,
    salt: &[u8],
    iterations: usize,
    password: &Secret,
) -> Result<Zeroizing<Vec<u8>>, Malformed> {
    const BLOCK: usize = 64;
    let sha1 = |bytes: &[u8]| hash(MessageDigest::sha1(), bytes).map_err(|_| Malformed);
    let units = password.reveal().encode_utf16().chain([0]);
    let text: Zeroizing<Vec<u8>> = Zeroizing::new(units.flat_map(u16::to_be_bytes).collect());
    let mut input = Zeroizing::new(vec![purpose; BLOCK]);
    for part in [salt, &text] {
        input.extend(part.iter().cycle().take(part.len().next_multiple_of(BLOCK)));
    }
    let mut output = Zeroizing::new(Vec::new());
    while output.len() < length {
        let digest = (1..iterations).try_fold(sha1(&input)?, |digest, _| sha1(&digest))?;
        output.extend_from_slice(&digest);
        // Each block of salt and password is a big-endian number, which grows by the repeated digest plus one.
        for block in input.chunks_mut(BLOCK).skip(1) {
            let mut carry = 1;
            for (at, byte) in block.iter_mut().enumerate().rev() {
                [carry, *byte] = (u16::from(*byte) + u16::from(digest[at % digest.len()]) + u16::from(carry))
                    .to_be_bytes();
            }
        }
    }
    output.truncate(length);
    Ok(output)
}

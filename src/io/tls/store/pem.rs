//! Parses PEM stores, which contain certificates and optionally a private key.
//!
//! PEM files come from many tools and editors, so the parser tolerates byte-order marks, carriage returns,
//! indentation, overlong lines, and sections with no line break between them. As in ZooKeeper, text outside
//! the sections is ignored. If a file is not PEM at all, the error says what it appears to be instead.
//!
//! # Invariants
//!
//! * An iteration count above [`crate::limits::TLS_KEY_ITERATIONS`] is rejected before key derivation starts.
//! * An encrypted key without a configured password is an error. OpenSSL never prompts for one on the
//!   terminal.
//! * A certificate whose OpenSSL trust settings exclude TLS is not trusted.

use std::cell::Cell;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use openssl::pkey::{PKey, Private};
use zeroize::Zeroizing;

use super::chain::{certifies, chain_from};
use super::pkcs12::check_iteration_counts;
use super::{BadStore, Entries, KeyEntry, bundle, ciphers};
use crate::config::Secret;
use crate::limits::TLS_STORE_ENTRIES;
use crate::types::der::{Der, OID, SEQUENCE};
use crate::types::text_file::TextFile;

const BEGIN: &str = "-----BEGIN ";
/// The longest line of Base64 that all PEM parsers accept.
const MAX_LINE_LENGTH: usize = 64;
/// The labels of sections that hold certificates. CAs also put PKCS#7 bundles under the first one.
const LABELS: [&str; 6] = ["CERTIFICATE", "X509 CERTIFICATE", TRUSTED, "PKCS7", "PKCS #7 SIGNED DATA", "CMS"];
/// OpenSSL's label for a certificate followed by trust settings.
const TRUSTED: &str = "TRUSTED CERTIFICATE";
/// The OIDs of the key usages that apply to TLS: `serverAuth`, `clientAuth` and `anyExtendedKeyUsage`.
const PURPOSES: [&[u8]; 3] =
    [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x2b, 6, 1, 5, 5, 7, 3, 2], &[0x55, 0x1d, 0x25, 0]];
/// The tag of the list of rejected usages in OpenSSL's trust settings.
const REJECTED: u8 = 0xa0;

/// Parses a PEM file. All of its certificates are returned as trusted. If it contains a private key, the
/// chain starts with the first certificate for that key.
///
/// # Errors
///
/// Returns an error if the file is malformed or too large, or if `password` does not decrypt its key.
pub(crate) fn parse(bytes: &[u8], password: &Secret) -> Result<Entries, BadStore> {
    let text = normalize(bytes)?;
    // A key is often concatenated with whatever the CA returned, which may be binary.
    let trusted =
        [bundle::parse(bytes)?, certificates(&text)?, bundle::parse(after_sections(bytes))?].concat();
    if !has_key(&text) {
        return Ok(Entries { trusted, ..Entries::default() });
    }
    encrypted_keys(&text).try_for_each(|der| check_iteration_counts(&der))?;
    let key = parse_private_key(&text, password)?;
    // A certificate for another key is no error here, because the file may serve as a trust store.
    let own = trusted.iter().find(|der| certifies(der, &key)).or(trusted.first());
    let own = own.ok_or(BadStore::Malformed("has a private key but no certificate"))?;
    let keys = vec![KeyEntry::new(&key, chain_from(own.clone(), &trusted))?];
    Ok(Entries { keys, trusted, ..Entries::default() })
}

/// Returns whether `bytes` contain the start of a PEM section.
pub(super) fn has_section(bytes: &[u8]) -> bool {
    bytes.windows(BEGIN.len()).any(|window| window == BEGIN.as_bytes())
}

/// Returns the bytes that follow the last `END` line.
fn after_sections(bytes: &[u8]) -> &[u8] {
    const DASHES: &[u8] = b"-----";
    let last = bytes.windows(DASHES.len()).rposition(|window| window == DASHES);
    last.map_or(&[], |at| bytes[at + DASHES.len()..].trim_ascii_start())
}

/// Normalizes PEM text so that strict parsers accept it. In the result, each `BEGIN` and `END` marker is on
/// its own line, lines have no surrounding whitespace, and Base64 is wrapped at 64 characters.
///
/// # Errors
///
/// Returns an error if there is no PEM section. The error describes what the file contains instead.
pub(crate) fn normalize(bytes: &[u8]) -> Result<Zeroizing<Vec<u8>>, BadStore> {
    let lossy = Zeroizing::new(String::from_utf8_lossy(bytes).into_owned());
    if !has_section(bytes) {
        return Err(diagnose_non_pem(bytes));
    }
    // Reserve an upper bound on the output size. A reallocation would leave a copy of the key in freed
    // memory.
    let mut plain = Zeroizing::new(Vec::with_capacity(lossy.len() * 2 + 2));
    let mut in_headers = false;
    // A line may end with LF, CRLF or CR.
    for line in lossy.split('\n').flat_map(|line| line.strip_suffix('\r').unwrap_or(line).split('\r')) {
        // Files that were concatenated have their byte order marks in the middle.
        let line = line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        // If two files were concatenated without a line break, a `BEGIN` marker is in the middle of a line.
        let (line, next) = line.split_at(line.rfind(BEGIN).unwrap_or(0));
        for line in Some(line).filter(|line| !line.is_empty()).into_iter().chain([next]) {
            let is_base64 = |b: &u8| b.is_ascii_alphanumeric() || b"+/=".contains(b);
            let length = if line.as_bytes().iter().all(is_base64) { MAX_LINE_LENGTH } else { usize::MAX };
            for part in line.as_bytes().chunks(length.min(line.len().max(1))) {
                plain.extend_from_slice(part);
                plain.push(b'\n');
            }
            // Empty lines are dropped, except for the one that terminates the headers of an encrypted key.
            if line.is_empty() && in_headers {
                plain.push(b'\n');
            }
            in_headers = line.contains(':');
        }
    }
    Ok(plain)
}

/// Returns an error that describes a file with no PEM section.
fn diagnose_non_pem(bytes: &[u8]) -> BadStore {
    diagnose_empty_or_utf16(bytes).unwrap_or(BadStore::Malformed(
        "has no -----BEGIN CERTIFICATE----- or -----BEGIN PRIVATE KEY----- line",
    ))
}

/// Returns an error if the file is empty or encoded as UTF-16. Either explains why no PEM section was found.
pub(crate) fn diagnose_empty_or_utf16(bytes: &[u8]) -> Option<BadStore> {
    if bytes.iter().all(|byte| byte.is_ascii_whitespace() || *byte == 0) {
        return Some(BadStore::Malformed("is empty"));
    }
    TextFile::new(bytes).bytes().is_err().then_some(BadStore::Unsupported(
        "is encoded as UTF-16, which is not valid for PEM",
        "convert it with iconv -f UTF-16 -t UTF-8 FILE",
    ))
}

/// Returns the DER-encoded certificates in normalized PEM text.
///
/// # Errors
///
/// Returns an error if a section is malformed or there are too many certificates.
fn certificates(text: &[u8]) -> Result<Vec<Vec<u8>>, BadStore> {
    const BROKEN: BadStore = BadStore::Malformed("has a malformed PEM section");
    let text = std::str::from_utf8(text).map_err(|_| BROKEN)?;
    let mut found = Vec::new();
    for section in text.split(BEGIN).skip(1) {
        let (label, rest) = section.split_once("-----\n").ok_or(BROKEN)?;
        if !LABELS.contains(&label) {
            continue;
        }
        let (body, end) = rest.split_once("-----END ").ok_or(BROKEN)?;
        if !end.starts_with(&format!("{label}-----")) {
            return Err(BROKEN);
        }
        let body: String = body.split_whitespace().collect();
        let der = STANDARD.decode(body).map_err(|_| BROKEN)?;
        if found.len() >= TLS_STORE_ENTRIES {
            return Err(BadStore::TooLarge);
        }
        if label == TRUSTED {
            found.extend(parse_trusted_certificate(&der).ok_or(BROKEN)?);
        } else if bundle::is_pkcs7(&der) {
            found.extend(bundle::parse(&der)?);
        } else {
            found.push(der);
        }
    }
    Ok(found)
}

/// Parses a `TRUSTED CERTIFICATE` section, which is a certificate optionally followed by OpenSSL's trust
/// settings.
///
/// Returns `None` if the section is malformed, and `Some(None)` if the settings do not allow the certificate
/// to be used for TLS.
fn parse_trusted_certificate(der: &[u8]) -> Option<Option<Vec<u8>>> {
    let mut parts = Der(der);
    let certificate = parts.expect(SEQUENCE).ok()?.whole.to_vec();
    let Some(marks) = parts.optional(SEQUENCE) else { return Some(Some(certificate)) };
    let mut marks = marks.children();
    let names_tls = |mut purposes: Der<'_>| {
        std::iter::from_fn(|| purposes.optional(OID)).any(|purpose| PURPOSES.contains(&purpose.value))
    };
    // The settings have optional lists of trusted and rejected usages. If the first list is absent, all
    // usages are trusted.
    let trusted = marks.optional(SEQUENCE).is_none_or(|list| names_tls(list.children()));
    let rejected = marks.optional(REJECTED).is_some_and(|list| names_tls(list.children()));
    Some((trusted && !rejected).then_some(certificate))
}

fn has_key(bytes: &[u8]) -> bool {
    const MARK: &[u8] = b"PRIVATE KEY-----";
    bytes.windows(MARK.len()).any(|window| window == MARK)
}

/// Returns the decoded contents of all `ENCRYPTED PRIVATE KEY` sections, skipping those that are not valid
/// Base64.
fn encrypted_keys(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    const BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
    let text = String::from_utf8_lossy(bytes).into_owned();
    let sections: Vec<Vec<u8>> = text
        .split(BEGIN)
        .skip(1)
        .filter_map(|rest| {
            let body: String = rest.split('-').next()?.split_whitespace().collect();
            STANDARD.decode(body).ok()
        })
        .collect();
    sections.into_iter()
}

/// Returns the first private key, decrypting it if necessary.
fn parse_private_key(bytes: &[u8], password: &Secret) -> Result<PKey<Private>, BadStore> {
    // OpenSSL calls the callback only for an encrypted key, so a failure after that call is attributed to the
    // password. Providing a callback also stops OpenSSL from prompting on the terminal.
    let asked = Cell::new(false);
    let open = || {
        PKey::private_key_from_pem_callback(bytes, |buffer| {
            asked.set(true);
            let password = password.reveal().as_bytes();
            let room = buffer.get_mut(..password.len()).filter(|room| !room.is_empty());
            room.map_or(Ok(0), |room| {
                room.copy_from_slice(password);
                Ok(password.len())
            })
        })
    };
    ciphers::decrypt(open, |_| {
        if asked.get() {
            BadStore::Password
        } else {
            BadStore::Malformed("has a private key that cannot be read")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use openssl::symm::Cipher;

    fn generate_certificate() -> (String, PKey<openssl::pkey::Private>, Vec<u8>) {
        let key = rcgen::KeyPair::generate().unwrap();
        let made = rcgen::CertificateParams::new(vec!["a".to_owned()]).unwrap().self_signed(&key).unwrap();
        let own = PKey::private_key_from_pkcs8(&key.serialize_der()).unwrap();
        (made.pem(), own, made.der().to_vec())
    }

    #[test]
    fn plain_and_encrypted_keys_are_read() {
        let (pem, key, der) = generate_certificate();
        let plain = String::from_utf8(key.private_key_to_pem_pkcs8().unwrap()).unwrap();
        let sealed = key.private_key_to_pem_pkcs8_passphrase(Cipher::aes_256_cbc(), b"pw").unwrap();
        let sealed = String::from_utf8(sealed).unwrap();
        for (text, password) in [(format!("x\n{plain}y\n{pem}"), ""), (format!("{pem}{sealed}"), "pw")] {
            let entries = parse(text.as_bytes(), &Secret::new(password)).unwrap();
            assert_eq!(entries.keys[0].chain, std::slice::from_ref(&der));
            assert_eq!(*entries.keys[0].key, key.private_key_to_pkcs8().unwrap());
            assert!(!format!("{entries:?}").contains("key:"));
        }
        let text = format!("{pem}{sealed}");
        for wrong in ["", "no"] {
            assert_eq!(parse(text.as_bytes(), &Secret::new(wrong)).unwrap_err(), BadStore::Password);
        }
        assert_eq!(parse(pem.as_bytes(), &Secret::default()).unwrap().trusted, [der]);
        assert!(parse(plain.as_bytes(), &Secret::default()).is_err());
    }

    #[test]
    fn a_broken_section_is_refused() {
        let (pem, ..) = generate_certificate();
        for broken in [pem.replace("-----END CERTIFICATE-----", ""), pem.replacen("MII", "M!I", 1)] {
            assert!(parse(broken.as_bytes(), &Secret::default()).is_err());
        }
    }

    #[test]
    fn files_are_read_as_other_tools_and_editors_save_them() {
        let (pem, key, der) = generate_certificate();
        let sealed = key.private_key_to_pem_pkcs8_passphrase(Cipher::aes_256_cbc(), b"pw").unwrap();
        let store = pem.clone() + std::str::from_utf8(&sealed).unwrap();
        let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
        for (saved, count) in [
            (format!("\u{feff}{store}"), 1),
            (format!("\u{feff}{pem}\u{feff}{store}"), 2),
            (store.replace('\n', "\r\n"), 1),
            (store.replace('\n', "\r"), 1),
            (store.replace('\n', "\n    "), 1),
            (pem.trim_end().to_owned() + &store, 2),
            (store.replace(" CERTIFICATE", " X509 CERTIFICATE"), 1),
            (format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n{store}"), 2),
        ] {
            let entries =
                parse(saved.as_bytes(), &Secret::new("pw")).unwrap_or_else(|e| panic!("{e:?}: {saved:?}"));
            assert_eq!(entries.trusted, vec![der.clone(); count], "{saved:?}");
            assert_eq!(*entries.keys[0].key, key.private_key_to_pkcs8().unwrap(), "{saved:?}");
        }
    }

    #[test]
    fn openssl_trust_settings_are_respected() {
        let (.., der) = generate_certificate();
        let with = |marks: &[u8]| {
            let text = STANDARD.encode([&der, marks].concat());
            format!("-----BEGIN TRUSTED CERTIFICATE-----\n{text}\n-----END TRUSTED CERTIFICATE-----\n")
        };
        let purpose = |last| [&[0x30, 10, 6, 8, 0x2b, 6, 1, 5, 5, 7, 3][..], &[last]].concat();
        let marks = |trusted: Option<u8>, rejected: Option<u8>| {
            let mut inside = trusted.map(purpose).unwrap_or_default();
            let mut list = rejected.map(purpose).unwrap_or_default();
            list.iter_mut().take(1).for_each(|tag| *tag = REJECTED);
            inside.extend(list);
            [vec![0x30, u8::try_from(inside.len()).unwrap()], inside].concat()
        };
        // Usage 1 is `serverAuth`, and usage 4 is `emailProtection`.
        for (marks, trusted) in [
            (Vec::new(), true),
            (marks(None, None), true),
            (marks(Some(1), None), true),
            (marks(Some(4), None), false),
            (marks(None, Some(4)), true),
            (marks(Some(4), Some(1)), false),
            (marks(None, Some(1)), false),
        ] {
            let found = parse(with(&marks).as_bytes(), &Secret::default()).unwrap().trusted;
            assert_eq!(found, vec![der.clone(); usize::from(trusted)], "{marks:?}");
        }
    }

    #[test]
    fn the_error_describes_a_file_that_is_not_pem() {
        let (pem, ..) = generate_certificate();
        let utf16 = |to: fn(u16) -> [u8; 2]| pem.encode_utf16().flat_map(to).collect::<Vec<u8>>();
        for (bytes, error_text) in [
            (Vec::new(), "is empty"),
            (b" \r\n".to_vec(), "is empty"),
            (utf16(u16::to_le_bytes), "UTF-16"),
            (utf16(u16::to_be_bytes), "UTF-16"),
            ([&[0xff, 0xfe][..], &utf16(u16::to_le_bytes)].concat(), "UTF-16"),
            (b"MIIB".to_vec(), "-----BEGIN"),
        ] {
            let why =
                parse(&bytes, &Secret::default()).unwrap_err().with_file(std::path::Path::new("ca.pem"));
            assert!(why.to_string().contains(error_text), "{why}");
        }
    }
}

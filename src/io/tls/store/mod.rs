//! Reads key stores and trust stores into a representation that is independent of the file format.
//!
//! | module | format |
//! |---|---|
//! | [`pem`] | PEM, including encrypted keys |
//! | [`pkcs12`] | PKCS#12, including legacy encryption algorithms |
//! | [`keytool`] | the marks of trusted entries in PKCS#12 |
//! | [`jks`] | Java key stores |
//! | [`bundle`] | DER certificates and PKCS#7 bundles |
//!
//! The format is recognized by the file's content, whatever its extension and the store's `type` setting.
//!
//! # Invariants
//!
//! * The size of a file and the number of its entries are limited.
//! * Private keys are zeroed in memory when they are dropped, and passwords are held in [`Secret`]s.

mod ber;
mod bundle;
mod chain;
mod ciphers;
pub mod jks;
mod keytool;
pub(crate) mod pem;
pub mod pkcs12;

use std::io::Read as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use openssl::pkey::{PKey, Private};
use zeroize::Zeroizing;

use super::error::TlsError;
use super::fips::FIPS;
use crate::config::Secret;
use crate::config::settings::TlsStoreSettings;
use crate::limits::TLS_STORE_BYTES;
use crate::types::text_file::TextFile;

/// Maximum size of a password file, in bytes. A larger file is rejected.
const TLS_PASSWORD_BYTES: usize = 4096;

/// A private key with its certificate chain.
pub struct KeyEntry {
    /// The DER-encoded private key, normally in PKCS#8 format.
    pub key: Zeroizing<Vec<u8>>,
    /// The DER-encoded certificate for the key, followed by any intermediate certificates.
    pub chain: Vec<Vec<u8>>,
}

impl KeyEntry {
    fn new(key: &PKey<Private>, chain: Vec<Vec<u8>>) -> Result<KeyEntry, BadStore> {
        let unknown = |_| BadStore::Malformed("has a private key of an unknown type");
        Ok(KeyEntry { key: Zeroizing::new(key.private_key_to_pkcs8().map_err(unknown)?), chain })
    }
}

impl std::fmt::Debug for KeyEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeyEntry(***, {} certificates)", self.chain.len())
    }
}

/// The contents of a store.
#[derive(Debug, Default)]
pub struct Entries {
    /// The private keys, in the order in which they appear in the file.
    pub keys: Vec<KeyEntry>,
    /// The number of keys that have a password of their own. They belong to other users of a shared store.
    pub locked_keys: usize,
    /// The DER-encoded trusted certificates.
    pub trusted: Vec<Vec<u8>>,
}

/// The reason why a store cannot be parsed. The messages never contain a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BadStore {
    /// The password is wrong.
    Password,
    /// The file is not valid in its format. Contains a description of the problem.
    Malformed(&'static str),
    /// The store has more than [`crate::limits::TLS_STORE_ENTRIES`] entries, or its key derivation needs more
    /// than [`crate::limits::TLS_KEY_ITERATIONS`] iterations.
    TooLarge,
    /// The format or encryption is not supported. Contains a description of the problem and the remedy.
    Unsupported(&'static str, &'static str),
}

impl BadStore {
    /// Converts this into an error that names `file`.
    pub fn with_file(self, file: &Path) -> TlsError {
        match self {
            BadStore::Password => TlsError::file(
                file,
                "cannot be opened with the configured password",
                "check this store's password and passwordPath settings; if both are set, passwordPath \
                 is used",
            ),
            BadStore::Malformed(what) => TlsError::file(
                file,
                what,
                "check that the file is complete, and is in PEM, DER, PKCS#7, PKCS#12 or JKS format",
            ),
            BadStore::TooLarge => TlsError::file(
                file,
                "has too many entries, or its key derivation uses too many iterations",
                "recreate the store with only the required certificates and the default iteration count",
            ),
            BadStore::Unsupported(what, remedy) => TlsError::file(file, what, remedy),
        }
    }
}

/// Reads a file of at most `most` bytes into a buffer that is zeroed when dropped.
///
/// # Errors
///
/// Returns an error if the file cannot be read or is too large.
pub fn read_bounded(file: &Path, most: usize) -> Result<Zeroizing<Vec<u8>>, TlsError> {
    let cannot = |e: std::io::Error| {
        TlsError::file(
            file,
            format!("cannot be read: {e}"),
            "check the path, and that the user running the server can read the file",
        )
    };
    let opened = std::fs::File::open(file).map_err(cannot)?;
    let mut bytes = Zeroizing::new(Vec::new());
    // Read one byte more than the limit to detect a file that exceeds it.
    let taken = opened.take(most as u64 + 1).read_to_end(&mut bytes).map_err(cannot)?;
    if taken > most {
        let what = format!("is larger than {most} bytes");
        return Err(TlsError::file(file, what, "check that the path points to the right file"));
    }
    Ok(bytes)
}

/// Returns the password of a store. If `passwordPath` is set, this is the content of that file without a
/// byte-order mark and without one trailing line ending. Otherwise it is the `password` setting.
///
/// # Errors
///
/// Returns an error if the password file cannot be read or is not valid UTF-8.
pub(crate) fn password_of(store: &TlsStoreSettings) -> Result<Secret, TlsError> {
    let Some(path) = &store.password_path else { return Ok(store.password.clone()) };
    let bytes = read_bounded(path, TLS_PASSWORD_BYTES)?;
    let text = TextFile::new(&bytes).utf8().ok_or_else(|| {
        TlsError::file(path, "is not valid UTF-8", "write the password as one line of UTF-8")
    })?;
    let line = text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n'));
    Ok(Secret::new(line.unwrap_or(text)))
}

/// The format of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Pem,
    Der,
    Pkcs7,
    Pkcs12,
    Jks,
    Jceks,
    Bcfks,
    /// One of the other formats in Base64, without PEM's `BEGIN` and `END` lines.
    Base64,
}

impl Format {
    /// Recognizes the format by content. Anything unknown counts as PEM, whose parser describes the file.
    fn of(bytes: &[u8]) -> Format {
        // A BCFKS store starts with its encryption algorithm, PBES2, inside three sequences.
        const PBES2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 13];
        match () {
            () if bytes.starts_with(&jks::MAGIC) => Format::Jks,
            () if bytes.starts_with(&jks::JCEKS_MAGIC) => Format::Jceks,
            () if pkcs12::has_header(bytes) => Format::Pkcs12,
            () if is_base64(bytes) => Format::Base64,
            () if !bundle::is_binary(bytes) || pem::has_section(bytes) => Format::Pem,
            () if bundle::is_pkcs7(bytes) => Format::Pkcs7,
            () if bytes.windows(PBES2.len()).take(16).skip(10).any(|id| id == PBES2) => Format::Bcfks,
            () => Format::Der,
        }
    }

    /// Returns the format of `file`.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn of_file(file: &Path) -> Result<Format, TlsError> {
        Ok(Format::of(&read_bounded(file, TLS_STORE_BYTES)?))
    }
}

/// Reads the store in `file`, using the password from the settings in `store`.
///
/// # Errors
///
/// Returns an error if the store or its password file cannot be read, or if the store cannot be parsed.
pub(crate) fn load(store: &TlsStoreSettings, file: &Path) -> Result<Entries, TlsError> {
    load_with(store, file, parse)
}

/// Like [`load`], for a trust store. Also returns the roots that are not trusted although they are in the file.
///
/// PKCS#12 keeps the root of a key's chain in the same list as the trusted certificates. If keytool has marked
/// entries as trusted, an unmarked root is there only as part of that chain. A store that OpenSSL wrote has no marks,
/// and its roots are all that it can trust.
pub(super) fn load_trusted(
    store: &TlsStoreSettings,
    file: &Path,
) -> Result<(Entries, Vec<Vec<u8>>), TlsError> {
    load_with(store, file, |bytes, password| {
        let mut entries = parse(bytes, password)?;
        if entries.keys.is_empty() || Format::of(bytes) != Format::Pkcs12 {
            return Ok((entries, Vec::new()));
        }
        let marked = keytool::trusted_entries(bytes, password).unwrap_or_default();
        let is_dropped = |der: &mut Vec<u8>| {
            !marked.is_empty()
                && !marked.contains(der)
                && entries.keys.iter().any(|key| chain::is_root_of(der, &key.chain))
        };
        let dropped = entries.trusted.extract_if(.., is_dropped).collect();
        Ok((entries, dropped))
    })
}

fn load_with<T>(
    store: &TlsStoreSettings,
    file: &Path,
    parse: fn(&[u8], &Secret) -> Result<T, BadStore>,
) -> Result<T, TlsError> {
    let bytes = read_bounded(file, TLS_STORE_BYTES)?;
    let password = password_of(store)?;
    parse(&bytes, &password).map_err(|bad| {
        let from = store.password_path.as_deref().filter(|_| bad == BadStore::Password);
        from.and_then(|from| diagnose_password_file(from, &password, file))
            .unwrap_or_else(|| bad.with_file(file))
    })
}

/// Returns an error that points at the password file `from` if the password is empty or has whitespace around
/// it. Editors often add such whitespace.
///
/// Like ZooKeeper, the server removes only one trailing line ending, because a password may really end in a
/// space. Whitespace is therefore reported only after the password has failed to open the store.
fn diagnose_password_file(from: &Path, password: &Secret, store: &Path) -> Option<TlsError> {
    let what = password.likely_mistake()?;
    let what = format!("{what}, and {} cannot be opened", store.display());
    Some(TlsError::file(from, what, "write only the password to this file, on a single line"))
}

/// Returns whether `bytes` consist only of Base64 characters and whitespace. This is never true of a binary
/// store.
fn is_base64(bytes: &[u8]) -> bool {
    let known = |b: &u8| b.is_ascii_alphanumeric() || b.is_ascii_whitespace() || b"+/=".contains(b);
    !bytes.trim_ascii().is_empty() && bytes.iter().all(known)
}

/// Parses the contents of a store.
///
/// # Errors
///
/// Returns an error if the password is wrong, or if the store is malformed, too large or in an unsupported
/// format.
pub fn parse(bytes: &[u8], password: &Secret) -> Result<Entries, BadStore> {
    match Format::of(bytes) {
        Format::Pem => pem::parse(bytes, password),
        Format::Der | Format::Pkcs7 => Ok(Entries { trusted: bundle::parse(bytes)?, ..Entries::default() }),
        Format::Pkcs12 => pkcs12::parse(bytes, password),
        Format::Jks if FIPS => Err(BadStore::Unsupported(
            "is a JKS store, which the FIPS build does not support because JKS relies on SHA-1",
            "convert it with keytool -importkeystore -srcstoretype JKS -deststoretype PKCS12",
        )),
        Format::Jks => jks::parse(bytes, password),
        Format::Jceks => Err(BadStore::Unsupported(
            "is a JCEKS store, which is not supported",
            "convert it with keytool -importkeystore -srcstoretype JCEKS -deststoretype PKCS12",
        )),
        Format::Bcfks => Err(BadStore::Unsupported(
            "is a BCFKS store (a format of the Bouncy Castle library for Java), which is not supported",
            "convert it with keytool -importkeystore -srcstoretype BCFKS -deststoretype PKCS12",
        )),
        Format::Base64 => {
            let mut text = Zeroizing::new(bytes.to_vec());
            text.retain(|byte| !byte.is_ascii_whitespace());
            match STANDARD.decode(&*text).map(Zeroizing::new) {
                Ok(decoded) if !is_base64(&decoded) => parse(&decoded, password),
                _ => pem::parse(bytes, password),
            }
        }
    }
}

/// Returns all DER-encoded certificates in a file of any supported format that needs no password.
///
/// # Errors
///
/// The same as for [`parse`].
pub fn read_certificates(bytes: &[u8]) -> Result<Vec<Vec<u8>>, BadStore> {
    let Entries { keys, mut trusted, .. } = parse(bytes, &Secret::default())?;
    let mut certificates: Vec<_> = keys.into_iter().flat_map(|entry| entry.chain).collect();
    trusted.retain(|der| !certificates.contains(der));
    certificates.append(&mut trusted);
    Ok(certificates)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    #[test]
    fn the_format_is_recognized_by_content() {
        let made = rcgen::generate_simple_self_signed(["a".to_owned()]).unwrap();
        let der = made.cert.der().to_vec();
        let key = made.signing_key.serialize_pem().into_bytes();
        let header = b"\x30\x80\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02\xa0\x80\x30\x80";
        let pkcs7 = [header, &b"\x02\x01\x01\x31\0\x30\0\xa0\x80"[..], &der, &[0; 8]].concat();
        let armored = |label: &str| {
            format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(&pkcs7))
                .into_bytes()
        };
        for file in [
            made.cert.pem().into_bytes(),
            der.clone(),
            pkcs7.clone(),
            armored("PKCS7"),
            armored("CERTIFICATE"),
        ] {
            for alone in [&file[..], STANDARD.encode(&file).as_bytes()] {
                assert_eq!(read_certificates(alone), Ok(vec![der.clone()]));
            }
            for with_key in [[&key[..], &file].concat(), [&file[..], &key].concat()] {
                let entries = parse(&with_key, &Secret::default()).unwrap();
                assert_eq!(entries.keys[0].chain, std::slice::from_ref(&der));
            }
        }
        let bcfks = b"\x30\x82\x09\0\x30\x82\x08\0\x30\x81\x90\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x05\x0d";
        for (file, format) in [
            (&bcfks[..], "BCFKS"),
            (&jks::JCEKS_MAGIC, "JCEKS"),
            (&der[..99], "DER"),
            (&pkcs7[..99], "PKCS#7"),
        ] {
            let error = read_certificates(file).unwrap_err().with_file(Path::new("a"));
            assert!(error.problem.contains(format), "{error}");
        }
    }

    #[test]
    fn whitespace_around_a_password_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("password");
        let file = dir.path().join("own.p12");
        let key = openssl::pkey::PKey::from_rsa(openssl::rsa::Rsa::generate(2048).unwrap()).unwrap();
        let sealed =
            openssl::pkcs12::Pkcs12::builder().pkey(&key).build2("secret").unwrap().to_der().unwrap();
        std::fs::write(&file, &sealed).unwrap();
        let store = TlsStoreSettings { password_path: Some(path.clone()), ..TlsStoreSettings::default() };
        for (text, at, what) in [
            ("secret\n\n", &path, "around the password"),
            ("secret \n", &path, "around the password"),
            ("\n", &path, "contains no password"),
            ("other", &file, "cannot be opened"),
        ] {
            std::fs::write(&path, text).unwrap();
            let error_text = load(&store, &file).unwrap_err();
            assert!(
                error_text.file.as_ref() == Some(at) && error_text.problem.contains(what),
                "{error_text}"
            );
        }
        std::fs::write(&path, "secret\n").unwrap();
        assert!(load(&store, &file).is_ok());
    }

    #[test]
    fn a_password_file_takes_precedence_and_one_line_ending_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("password");
        std::fs::write(&path, "from file\n\n").unwrap();
        let mut store = TlsStoreSettings { password: Secret::new("from key"), ..TlsStoreSettings::default() };
        assert_eq!(password_of(&store).unwrap().reveal(), "from key");
        store.password_path = Some(path.clone());
        assert_eq!(password_of(&store).unwrap().reveal(), "from file\n");
        std::fs::write(&path, "\u{feff}from Windows\r\n").unwrap();
        assert_eq!(password_of(&store).unwrap().reveal(), "from Windows");
        std::fs::write(&path, vec![b'x'; TLS_PASSWORD_BYTES + 1]).unwrap();
        assert!(password_of(&store).unwrap_err().to_string().contains("larger"));
        store.password_path = Some(PathBuf::from("/does/not/exist"));
        assert!(password_of(&store).is_err());
    }
}

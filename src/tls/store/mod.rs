//! Reads key stores and trust stores into a representation that is independent of the file format.
//!
//! | module | format |
//! |---|---|
//! | [`pem`] | PEM, including encrypted keys |
//! | [`pkcs12`] | PKCS#12, including legacy encryption algorithms |
//! | [`jks`] | Java key stores |
//!
//! As in ZooKeeper, the format is taken from the store's `type` setting or, if that is not set, from the file
//! extension. As in Java 9 and later, a store that is declared as JKS may actually be PKCS#12, and vice
//! versa.
//!
//! # Invariants
//!
//! * The size of a file and the number of its entries are limited.
//! * Private keys are zeroed in memory when they are dropped, and passwords are held in [`Secret`]s.

pub mod jks;
pub(crate) mod pem;
pub mod pkcs12;

use std::io::Read as _;
use std::path::Path;

use zeroize::Zeroizing;

use super::certificate::Certificate;
use super::error::TlsError;
use super::fips::FIPS;
use crate::config::Secret;
use crate::config::settings::{StoreKind, TlsStoreSettings};
use crate::limits::{TLS_PASSWORD_BYTES, TLS_STORE_BYTES};

/// A private key with its certificate chain.
pub struct KeyEntry {
    /// The DER-encoded private key, normally in PKCS#8 format.
    pub key: Zeroizing<Vec<u8>>,
    /// The DER-encoded certificate for the key, followed by any intermediate certificates.
    pub chain: Vec<Vec<u8>>,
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
    pub(crate) fn with_file(self, file: &Path) -> TlsError {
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
                "check that the file is complete and matches the configured store type",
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
pub(crate) fn read_bounded(file: &Path, most: usize) -> Result<Zeroizing<Vec<u8>>, TlsError> {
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
    let text = std::str::from_utf8(&bytes)
        .map_err(|_| TlsError::file(path, "is not valid UTF-8", "write the password as one line of UTF-8"))?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let line = text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n'));
    Ok(Secret::new(line.unwrap_or(text)))
}

/// Returns the configured format of a store or, if none is configured, the format that its file extension
/// implies.
///
/// # Errors
///
/// Returns an error if the format cannot be determined or is BCFKS.
pub(crate) fn kind_of(store: &TlsStoreSettings, file: &Path) -> Result<StoreKind, TlsError> {
    let name = file.to_string_lossy().to_ascii_lowercase();
    let by_name = [
        (".jks", StoreKind::Jks),
        (".pem", StoreKind::Pem),
        (".p12", StoreKind::Pkcs12),
        (".bcfks", StoreKind::Bcfks),
    ];
    let found =
        store.kind.or_else(|| by_name.iter().find(|(ext, _)| name.ends_with(ext)).map(|(_, kind)| *kind));
    match found {
        Some(StoreKind::Bcfks) => Err(TlsError::file(
            file,
            "is a BCFKS store (a format of the Bouncy Castle library for Java), which is not supported",
            "convert it with keytool -importkeystore -srcstoretype BCFKS -deststoretype PKCS12",
        )),
        Some(kind) => Ok(kind),
        None => Err(TlsError::file(
            file,
            "has no recognized extension, so its format is unknown",
            "rename it to end in .jks, .pem or .p12, or set the store's type setting to JKS, PEM or PKCS12",
        )),
    }
}

/// Reads the store in `file`, using the format and password from the settings in `store`.
///
/// # Errors
///
/// Returns an error if the store or its password file cannot be read, or if the store cannot be parsed.
pub(crate) fn load(store: &TlsStoreSettings, file: &Path) -> Result<Entries, TlsError> {
    let kind = kind_of(store, file)?;
    let bytes = read_bounded(file, TLS_STORE_BYTES)?;
    let password = password_of(store)?;
    parse(kind, &bytes, &password).map_err(|bad| {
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
    let text = password.reveal();
    let what = match text.trim().len() {
        0 => "contains no password",
        length if length < text.len() => {
            "has spaces or empty lines around the password, which are treated as part of it"
        }
        _ => return None,
    };
    let what = format!("{what}, and {} cannot be opened", store.display());
    Some(TlsError::file(from, what, "write only the password to this file, on a single line"))
}

/// Returns whether `bytes` consist only of Base64 characters and whitespace. This is never true of a binary
/// store.
fn is_base64(bytes: &[u8]) -> bool {
    let known = |b: &u8| b.is_ascii_alphanumeric() || b.is_ascii_whitespace() || b"+/=".contains(b);
    !bytes.is_empty() && bytes.iter().all(known)
}

/// Parses the contents of a store.
///
/// # Errors
///
/// Returns an error if the password is wrong, or if the store is malformed, too large or in an unsupported
/// format.
pub fn parse(kind: StoreKind, bytes: &[u8], password: &Secret) -> Result<Entries, BadStore> {
    // JKS and PKCS#12 are distinguished by content, whichever of the two was configured.
    match kind {
        StoreKind::Pem => pem::parse(bytes, password),
        StoreKind::Bcfks => Err(BadStore::Unsupported("is a BCFKS store", "convert it to PKCS12")),
        StoreKind::Jks | StoreKind::Pkcs12 if bytes.starts_with(&jks::JCEKS_MAGIC) => {
            Err(BadStore::Unsupported(
                "is a JCEKS store, which is not supported",
                "convert it with keytool -importkeystore -srcstoretype JCEKS -deststoretype PKCS12",
            ))
        }
        StoreKind::Jks | StoreKind::Pkcs12 if FIPS && bytes.starts_with(&jks::MAGIC) => {
            Err(BadStore::Unsupported(
                "is a JKS store, which the FIPS build does not support because JKS relies on SHA-1",
                "convert it with keytool -importkeystore -srcstoretype JKS -deststoretype PKCS12",
            ))
        }
        StoreKind::Jks | StoreKind::Pkcs12 if bytes.starts_with(&jks::MAGIC) => jks::parse(bytes, password),
        StoreKind::Jks | StoreKind::Pkcs12 if is_base64(bytes) => {
            Err(BadStore::Unsupported("is Base64 text, not a binary store", "decode it with base64 -d FILE"))
        }
        StoreKind::Jks | StoreKind::Pkcs12 => pkcs12::parse(bytes, password),
    }
}

/// Builds a certificate chain that starts with `own` and continues with each successive issuer found in
/// `others`. The root certificate is omitted, because peers must already have it in their trust store.
pub(super) fn chain_from(own: Vec<u8>, others: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let mut chain = vec![own];
    while chain.len() <= others.len() {
        let Some(last) = chain.last().and_then(|der| Certificate::read(der).ok()) else { break };
        if last.is_self_issued() {
            break;
        }
        let issuer = others.iter().find(|der| {
            let signs = |c: Certificate<'_>| c.subject == last.issuer && !c.is_self_issued();
            Certificate::read(der).is_ok_and(signs) && !chain.contains(der)
        });
        let Some(issuer) = issuer.cloned() else { break };
        chain.push(issuer);
    }
    chain
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    #[test]
    fn the_type_comes_from_the_setting_or_the_extension() {
        let store = |kind| TlsStoreSettings { kind, ..TlsStoreSettings::default() };
        let kind = |given, name: &str| kind_of(&store(given), Path::new(name)).ok();
        assert_eq!(kind(None, "/x/a.JKS"), Some(StoreKind::Jks));
        assert_eq!(kind(None, "a.pem"), Some(StoreKind::Pem));
        assert_eq!(kind(None, "a.p12"), Some(StoreKind::Pkcs12));
        assert_eq!(kind(Some(StoreKind::Pem), "a.jks"), Some(StoreKind::Pem));
        assert_eq!(kind(None, "a.pfx"), None);
        let bcfks = kind_of(&store(None), Path::new("a.bcfks")).unwrap_err().to_string();
        assert!(bcfks.contains("Bouncy Castle") && bcfks.contains("keytool"), "{bcfks}");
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
        let text = openssl::base64::encode_block(&sealed);
        let error_text = parse(StoreKind::Pkcs12, text.as_bytes(), &Secret::new("secret")).unwrap_err();
        assert!(
            matches!(error_text, BadStore::Unsupported("is Base64 text, not a binary store", _)),
            "{error_text:?}"
        );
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

//! A parser for keytab files.
//!
//! The server passes the parsed keys to libkrb5. They are also used to explain refusals, to export key versions
//! as metrics, and by `oxkeeper doctor keytab`.
//!
//! # Invariants
//!
//! * Parsing never panics: any input yields either a [`Keytab`] or a [`BadKeytab`]. Memory use is
//!   proportional to the file size, which is limited to [`KEYTAB_BYTES`].
//! * Keys are zeroed when they are dropped, and are never printed.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use zeroize::Zeroizing;

use super::names;

/// Maximum size of a keytab, in bytes. A larger file is rejected. One key takes about 100 bytes.
const KEYTAB_BYTES: usize = 1 << 20;

/// The maximum number of components in a principal name. Real names have one or two. The limit bounds memory
/// use, because an empty component takes much more space in memory than in the file.
const MAX_COMPONENTS: u16 = 16;

/// The first two bytes of a keytab in format version 2, which is big-endian. Version 1 used the host's byte
/// order. It is obsolete and not supported.
const VERSION: [u8; 2] = [5, 2];

/// The contents of a keytab.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keytab {
    /// The keys, in file order.
    pub entries: Vec<KeytabEntry>,
    /// The number of gaps left in the file by deleted entries.
    pub holes: usize,
}

/// One key of one principal.
#[derive(Clone, PartialEq, Eq)]
pub struct KeytabEntry {
    /// The principal name without the realm, escaped as libkrb5 prints it.
    pub name: String,
    pub realm: String,
    /// When the entry was written, in seconds since the Unix epoch.
    pub written: u32,
    /// The key version number.
    pub kvno: u32,
    /// The encryption type. See [`enctype_name`].
    pub enctype: i32,
    pub(super) key: Zeroizing<Vec<u8>>,
}

impl KeytabEntry {
    /// Returns the full principal, `name@REALM`.
    pub fn principal(&self) -> String {
        names::full(&self.name, &self.realm)
    }

    /// Returns the first component of the name. For a service principal, this is the service name.
    pub fn primary(&self) -> &str {
        names::primary(&self.name)
    }

    /// Returns whether `other` decrypts the same tickets.
    pub fn has_same_key(&self, other: &KeytabEntry) -> bool {
        self.enctype == other.enctype && self.key == other.key
    }

    /// Returns the length of the key in bytes.
    pub fn key_length(&self) -> usize {
        self.key.len()
    }
}

impl fmt::Debug for KeytabEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} kvno {} {}", self.principal(), self.kvno, enctype_name(self.enctype))
    }
}

/// An error in parsing a keytab.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a keytab: {what} at byte {at}")]
pub struct BadKeytab {
    /// The byte offset of the invalid entry, or 0 if the error concerns the file as a whole.
    pub at: usize,
    /// A description of the problem.
    pub what: &'static str,
}

/// An error in loading a keytab file.
#[derive(Debug, thiserror::Error)]
pub enum KeytabError {
    /// The file cannot be read.
    #[error("{0}")]
    Io(io::Error),
    /// The file is not a valid keytab.
    #[error("{0}")]
    Bad(BadKeytab),
}

impl Keytab {
    /// Returns the keys that have the given encryption type.
    pub fn of_type(&self, enctype: i32) -> impl Iterator<Item = &KeytabEntry> {
        self.entries.iter().filter(move |e| e.enctype == enctype)
    }

    /// Returns the keys of the given service, for any host.
    pub fn of_service<'a>(&'a self, primary: &'a str) -> impl Iterator<Item = &'a KeytabEntry> {
        self.entries.iter().filter(move |e| e.primary() == primary)
    }

    /// Finds a key of `principal`, which may be given with or without its realm.
    ///
    /// If there is no exact match, case is ignored, because Java and Active Directory do not distinguish
    /// names by case.
    pub fn find_principal(&self, principal: &str) -> Option<&KeytabEntry> {
        let realm = principal.contains('@');
        let name = |e: &KeytabEntry| if realm { e.principal() } else { e.name.clone() };
        let spelled = self.entries.iter().find(|e| name(e) == principal);
        spelled.or_else(|| self.entries.iter().find(|e| name(e).eq_ignore_ascii_case(principal)))
    }

    /// Returns the keys with which `principal` logs in: the last of each type among those with the highest version
    /// number. `principal` must include its realm.
    pub(super) fn newest_keys(&self, principal: &str) -> impl Iterator<Item = &KeytabEntry> {
        let own = self.entries.iter().filter(move |entry| entry.principal() == principal);
        let highest = own.clone().map(|entry| entry.kvno).max();
        let mut types = BTreeSet::new();
        own.rev().filter(move |entry| Some(entry.kvno) == highest && types.insert(entry.enctype))
    }

    /// Returns the distinct principals, in file order.
    pub fn principals(&self) -> Vec<String> {
        let mut names = Vec::new();
        for name in self.entries.iter().map(KeytabEntry::principal) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}

/// Reads and parses a keytab file.
///
/// # Errors
///
/// Fails if the file cannot be read or is not a valid keytab.
pub fn read(path: &Path) -> Result<Keytab, KeytabError> {
    let mut bytes = Zeroizing::new(Vec::new());
    let file = File::open(path).map_err(KeytabError::Io)?;
    let limit = u64::try_from(KEYTAB_BYTES).unwrap_or(u64::MAX);
    // Read one byte more than the limit, so that `parse` can detect an oversized file.
    file.take(limit.saturating_add(1)).read_to_end(&mut bytes).map_err(KeytabError::Io)?;
    parse(&bytes).map_err(KeytabError::Bad)
}

/// Parses the contents of a keytab file.
///
/// # Errors
///
/// Fails if `bytes` is too long or is not a valid keytab.
pub fn parse(bytes: &[u8]) -> Result<Keytab, BadKeytab> {
    let bad = |at, what| Err(BadKeytab { at, what });
    if bytes.len() > KEYTAB_BYTES {
        return bad(0, "the file is too large");
    }
    match bytes.first_chunk() {
        Some(&VERSION) => {}
        Some([5, 1]) => return bad(0, "unsupported format version 1"),
        _ => return bad(0, "no keytab header"),
    }
    let mut keytab = Keytab::default();
    let mut input = KeytabCursor(bytes.get(2..).unwrap_or_default());
    while !input.0.is_empty() {
        let at = bytes.len() - input.0.len();
        let Some(size) = input.take::<4>().map(i32::from_be_bytes) else {
            return bad(at, "a truncated entry length");
        };
        let length = usize::try_from(size.unsigned_abs()).unwrap_or(usize::MAX);
        // libkrb5 treats a length of zero as the end of the keytab.
        if length == 0 {
            break;
        }
        let Some(inside) = input.bytes(length) else {
            return bad(at, "a truncated entry");
        };
        // A negative length marks the space of a deleted entry.
        if size < 0 {
            keytab.holes += 1;
            continue;
        }
        match parse_entry(KeytabCursor(inside)) {
            Some(entry) => keytab.entries.push(entry),
            None => return bad(at, "a malformed entry"),
        }
    }
    Ok(keytab)
}

fn parse_entry(mut input: KeytabCursor<'_>) -> Option<KeytabEntry> {
    let components = u16::from_be_bytes(input.take()?);
    if components > MAX_COMPONENTS {
        return None;
    }
    let realm = names::text(input.length_prefixed()?);
    let mut name = Vec::new();
    for _ in 0..components {
        name.push(names::text(input.length_prefixed()?));
    }
    let _type = input.take::<4>()?;
    let written = u32::from_be_bytes(input.take()?);
    let [short] = input.take()?;
    let enctype = i32::from(i16::from_be_bytes(input.take()?));
    let key = Zeroizing::new(input.length_prefixed()?.to_vec());
    // The original key version field has only 8 bits. Newer writers append a 32-bit version, which takes
    // precedence unless it is zero.
    let long = input.take().map_or(0, u32::from_be_bytes);
    let kvno = if long == 0 { u32::from(short) } else { long };
    Some(KeytabEntry { name: names::join(&name), realm, written, kvno, enctype, key })
}

/// The part of a keytab that has not been parsed yet.
struct KeytabCursor<'a>(&'a [u8]);

impl<'a> KeytabCursor<'a> {
    fn bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    /// Reads a byte string that is preceded by its 16-bit length.
    fn length_prefixed(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take()?);
        self.bytes(usize::from(length))
    }
}

/// Returns the name of an encryption type, as the MIT tools print it.
pub fn enctype_name(enctype: i32) -> String {
    let name = match enctype {
        1 => "des-cbc-crc",
        3 => "des-cbc-md5",
        16 => "des3-cbc-sha1",
        17 => "aes128-cts-hmac-sha1-96",
        18 => "aes256-cts-hmac-sha1-96",
        19 => "aes128-cts-hmac-sha256-128",
        20 => "aes256-cts-hmac-sha384-192",
        23 => "arcfour-hmac",
        24 => "arcfour-hmac-exp",
        25 => "camellia128-cts-cmac",
        26 => "camellia256-cts-cmac",
        _ => return format!("enctype {enctype}"),
    };
    name.to_owned()
}

#[cfg(test)]
mod tests;

//! The digests of RFC 2831, section 2.1.2.1, for the algorithm `md5-sess` and the quality of protection
//! `auth`.
//!
//! MD5 is provided by OpenSSL. If OpenSSL runs in FIPS mode, MD5 is unavailable and authentication fails.

use openssl::hash::{Hasher, MessageDigest};
use std::fmt;
use zeroize::Zeroize;

/// The error returned when OpenSSL does not provide MD5.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NoMd5;

/// The hash `H(user:realm:password)`. It is all that a server needs to store. Within that realm, the hash is
/// equivalent to the password, so it is never printed and is zeroed on drop.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Ha1([u8; 16]);

impl fmt::Debug for Ha1 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

impl Drop for Ha1 {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl Ha1 {
    /// Computes the hash for a user. Each part is encoded as ISO 8859-1 if possible, and as UTF-8 otherwise
    /// (section 2.1.2.1).
    pub(crate) fn of(user: &str, realm: &str, password: &str) -> Result<Ha1, NoMd5> {
        let mut password = octets(password);
        let hash = md5(&[&octets(user), b":", &octets(realm), b":", &password]);
        password.zeroize();
        Ok(Ha1(hash?))
    }
}

/// Encodes text as ISO 8859-1 if possible, and as UTF-8 otherwise.
fn octets(text: &str) -> Vec<u8> {
    let latin: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    latin.unwrap_or_else(|| text.as_bytes().to_vec())
}

/// The values from the challenge and the response that are hashed together with the password.
pub(crate) struct DigestInputs<'a> {
    /// The server's nonce, as it appears in the challenge.
    pub nonce: &'a [u8],
    /// The client's nonce.
    pub cnonce: &'a [u8],
    /// The `digest-uri`, exactly as the client sent it.
    pub uri: &'a [u8],
    /// The authorization id. It is part of the digest only if the client sent one.
    pub authzid: Option<&'a [u8]>,
}

/// The nonce count. It is always 1, because a nonce is never reused.
pub(crate) const NC: &str = "00000001";

impl DigestInputs<'_> {
    /// Computes `response`, the client's proof that it knows the password.
    pub(crate) fn response(&self, ha1: &Ha1) -> Result<[u8; 32], NoMd5> {
        self.value(ha1, b"AUTHENTICATE:")
    }

    /// Computes `rspauth`, the server's proof that it knows the password.
    pub(crate) fn rspauth(&self, ha1: &Ha1) -> Result<[u8; 32], NoMd5> {
        self.value(ha1, b":")
    }

    /// Computes the `response-value` of the RFC. The two proofs differ only in `method`, the prefix of `A2`.
    fn value(&self, ha1: &Ha1, method: &[u8]) -> Result<[u8; 32], NoMd5> {
        let mut a1: Vec<&[u8]> = vec![&ha1.0, b":", self.nonce, b":", self.cnonce];
        if let Some(authzid) = self.authzid {
            a1.extend([&b":"[..], authzid]);
        }
        let a1 = hex(md5(&a1)?);
        let a2 = hex(md5(&[method, self.uri])?);
        let parts: [&[u8]; 9] =
            [&a1, b":", self.nonce, b":", NC.as_bytes(), b":", self.cnonce, b":auth:", &a2];
        md5(&parts).map(hex)
    }
}

fn md5(parts: &[&[u8]]) -> Result<[u8; 16], NoMd5> {
    let mut hasher = Hasher::new(MessageDigest::md5()).map_err(|_| NoMd5)?;
    for part in parts {
        hasher.update(part).map_err(|_| NoMd5)?;
    }
    hasher.finish().ok().and_then(|hash| <[u8; 16]>::try_from(&*hash).ok()).ok_or(NoMd5)
}

fn hex(bytes: [u8; 16]) -> [u8; 32] {
    let mut out = [0; 32];
    hex::encode_to_slice(bytes, &mut out).expect("two digits for each byte");
    out
}

/// Compares two byte strings in a time that does not depend on where they differ.
pub(crate) fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && openssl::memcmp::eq(a, b)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 2831, section 4 (IMAP).
    #[test]
    fn the_example_of_the_rfc_holds() {
        let ha1 = Ha1::of("chris", "elwood.innosoft.com", "secret").unwrap();
        let said = DigestInputs {
            nonce: b"OA6MG9tEQGm2hh",
            cnonce: b"OA6MHXh6VqTrRk",
            uri: b"imap/elwood.innosoft.com",
            authzid: None,
        };
        assert_eq!(&said.response(&ha1).unwrap(), b"d388dad90d4bbd760a152321f2143af7");
        assert_eq!(&said.rspauth(&ha1).unwrap(), b"ea40f60335c427b5527b84dbabcdfffd");
    }

    #[test]
    fn latin_text_is_hashed_as_latin_and_other_text_as_utf8() {
        assert_eq!(octets("é"), [0xe9]);
        assert_eq!(octets("€é"), "€é".as_bytes());
        assert_eq!(format!("{:?}", Ha1::of("a", "b", "c").unwrap()), "***");
    }

    #[test]
    fn comparison_needs_equal_length_and_content() {
        assert!(
            constant_time_eq(b"ab", b"ab")
                && !constant_time_eq(b"ab", b"ac")
                && !constant_time_eq(b"ab", b"abc")
                && constant_time_eq(b"", b"")
        );
    }
}

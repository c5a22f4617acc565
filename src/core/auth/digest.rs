//! The `digest` scheme, whose IDs have the form `user:base64(hash("user:password"))`.
//!
//! The hash covers the whole credential string. The user name ends at the first colon, so a password may
//! contain colons.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1::Digest;
use shake::ExtendableOutput;
use zeroize::Zeroizing;

use crate::config::settings::{DigestAlgorithm, DigestCharsets};

/// Returns the digest ID for credentials of the form `user:password`.
pub fn generate(algorithm: DigestAlgorithm, user_password: &str) -> String {
    id_of(algorithm, user_password, user_password.as_bytes())
}

/// Returns the digest ID for the credentials that a client has sent.
pub(super) fn of_credentials(algorithm: DigestAlgorithm, charsets: DigestCharsets, sent: &[u8]) -> String {
    let text = Zeroizing::new(charsets.password.decode(sent));
    id_of(algorithm, &text, &Zeroizing::new(charsets.hash.encode(&text)))
}

fn id_of(algorithm: DigestAlgorithm, user_password: &str, hashed: &[u8]) -> String {
    let user = user_password.split(':').next().unwrap_or_default();
    let hash = match algorithm {
        DigestAlgorithm::Md2 => encoded::<md2::Md2>,
        DigestAlgorithm::Md5 => encoded::<md5::Md5>,
        DigestAlgorithm::Sha1 => encoded::<sha1::Sha1>,
        DigestAlgorithm::Sha224 => encoded::<sha2::Sha224>,
        DigestAlgorithm::Sha256 => encoded::<sha2::Sha256>,
        DigestAlgorithm::Sha384 => encoded::<sha2::Sha384>,
        DigestAlgorithm::Sha512 => encoded::<sha2::Sha512>,
        DigestAlgorithm::Sha512_224 => encoded::<sha2::Sha512_224>,
        DigestAlgorithm::Sha512_256 => encoded::<sha2::Sha512_256>,
        DigestAlgorithm::Sha3_224 => encoded::<sha3::Sha3_224>,
        DigestAlgorithm::Sha3_256 => encoded::<sha3::Sha3_256>,
        DigestAlgorithm::Sha3_384 => encoded::<sha3::Sha3_384>,
        DigestAlgorithm::Sha3_512 => encoded::<sha3::Sha3_512>,
        DigestAlgorithm::Shake128 => encoded_with_length::<shake::Shake128, 32>,
        DigestAlgorithm::Shake256 => encoded_with_length::<shake::Shake256, 64>,
    };
    format!("{user}:{}", hash(hashed))
}

/// Returns whether `id` may come from credentials without a colon. Their whole text, which may be a password,
/// takes the place of the user name.
pub fn may_reveal_password(id: &str) -> bool {
    use DigestAlgorithm as A;
    /// Longer names are not hashed, which bounds the cost of listing clients.
    const CHECKED_NAME_BYTES: usize = 1024;
    let Some((name, hash)) = id.split_once(':') else { return false };
    let candidates: &[A] = match hash.len() {
        24 => &[A::Md2, A::Md5],
        28 => &[A::Sha1],
        40 => &[A::Sha224, A::Sha512_224, A::Sha3_224],
        44 => &[A::Sha256, A::Sha512_256, A::Sha3_256, A::Shake128],
        64 => &[A::Sha384, A::Sha3_384],
        88 => &[A::Sha512, A::Sha3_512, A::Shake256],
        _ => return false,
    };
    name.len() > CHECKED_NAME_BYTES || candidates.iter().any(|algorithm| generate(*algorithm, name) == id)
}

fn encoded<D: Digest>(text: &[u8]) -> String {
    STANDARD.encode(D::digest(text))
}

fn encoded_with_length<D: ExtendableOutput + Default, const BYTES: usize>(text: &[u8]) -> String {
    let mut hash = [0; BYTES];
    D::digest_xof(text, &mut hash);
    STANDARD.encode(hash)
}

/// Returns whether `id` consists of exactly two colon-separated parts. Trailing empty parts are not counted,
/// because Java's `String.split` drops them.
pub(crate) fn valid(id: &str) -> bool {
    let mut parts: Vec<&str> = id.split(':').collect();
    while parts.len() > 1 && parts.last() == Some(&"") {
        parts.pop();
    }
    parts.len() == 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_match_those_of_zookeeper() {
        // This is the example from ZooKeeper's administrator's guide.
        assert_eq!(generate(DigestAlgorithm::Sha1, "super:admin"), "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=");
    }

    /// Uses fixed values, because the tests of the settings compare with the installed JDK, which may be too
    /// old to support SHAKE.
    #[test]
    fn sha3_and_shake_match_known_values() {
        for (name, hash) in [
            ("SHA3-256", "cRy/KPYuDpW/dtsepniTMpuiuupnWgdU9txltIfv3hA="),
            ("SHAKE128-256", "g9g5J2/zTRqgit63GARmx2ICQdGPBsJl1FOLUvtVSEY="),
            (
                "SHAKE256-512",
                "gwPVS/nQc6xPOLd34qojwGWQ89vD/cOHf2AXDsCa+qqeoGdJSTZSV0cUKgrZ7RleEyt8k2s82Nxk5Ggh+sFRiQ==",
            ),
        ] {
            let algorithm = DigestAlgorithm::from_name(name).unwrap();
            assert_eq!(generate(algorithm, "super:test"), format!("super:{hash}"));
        }
    }

    #[test]
    fn credentials_without_a_colon_are_recognized_with_every_algorithm() {
        for name in DigestAlgorithm::standard_names().split(", ") {
            let algorithm = DigestAlgorithm::from_name(name).unwrap();
            for (credentials, is_bare) in [("secret", true), ("bob:secret", false), ("bob:", false)] {
                assert_eq!(may_reveal_password(&generate(algorithm, credentials)), is_bare, "{name}");
            }
        }
    }

    #[test]
    fn validity_follows_javas_split() {
        for (id, ok) in [
            ("a:b", true),
            ("a:b:", true),
            ("a", false),
            ("a:", false),
            (":b", true),
            ("a:b:c", false),
            ("", false),
            (":", false),
        ] {
            assert_eq!(valid(id), ok, "{id:?}");
        }
    }
}

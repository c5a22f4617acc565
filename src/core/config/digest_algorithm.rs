//! The hash algorithms that `DigestAuthenticationProvider.digestAlg` accepts, under the names that the JDK's
//! `MessageDigest` uses.

/// A hash function for the `digest` scheme.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DigestAlgorithm {
    Md2,
    Md5,
    #[default]
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    /// SHA-512/224.
    Sha512_224,
    /// SHA-512/256.
    Sha512_256,
    Sha3_224,
    Sha3_256,
    Sha3_384,
    Sha3_512,
    /// SHAKE128 with 256 bits of output.
    Shake128,
    /// SHAKE256 with 512 bits of output.
    Shake256,
}

/// Each algorithm with its object identifier and its names. The first name is the standard one.
const NAMES: [(DigestAlgorithm, &str, &[&str]); 15] = [
    (DigestAlgorithm::Md2, "1.2.840.113549.2.2", &["MD2"]),
    (DigestAlgorithm::Md5, "1.2.840.113549.2.5", &["MD5"]),
    (DigestAlgorithm::Sha1, "1.3.14.3.2.26", &["SHA-1", "SHA1", "SHA"]),
    (DigestAlgorithm::Sha224, "2.16.840.1.101.3.4.2.4", &["SHA-224", "SHA224"]),
    (DigestAlgorithm::Sha256, "2.16.840.1.101.3.4.2.1", &["SHA-256", "SHA256"]),
    (DigestAlgorithm::Sha384, "2.16.840.1.101.3.4.2.2", &["SHA-384", "SHA384"]),
    (DigestAlgorithm::Sha512, "2.16.840.1.101.3.4.2.3", &["SHA-512", "SHA512"]),
    (DigestAlgorithm::Sha512_224, "2.16.840.1.101.3.4.2.5", &["SHA-512/224", "SHA512/224"]),
    (DigestAlgorithm::Sha512_256, "2.16.840.1.101.3.4.2.6", &["SHA-512/256", "SHA512/256"]),
    (DigestAlgorithm::Sha3_224, "2.16.840.1.101.3.4.2.7", &["SHA3-224"]),
    (DigestAlgorithm::Sha3_256, "2.16.840.1.101.3.4.2.8", &["SHA3-256"]),
    (DigestAlgorithm::Sha3_384, "2.16.840.1.101.3.4.2.9", &["SHA3-384"]),
    (DigestAlgorithm::Sha3_512, "2.16.840.1.101.3.4.2.10", &["SHA3-512"]),
    (DigestAlgorithm::Shake128, "2.16.840.1.101.3.4.2.11", &["SHAKE128-256", "SHAKE128"]),
    (DigestAlgorithm::Shake256, "2.16.840.1.101.3.4.2.12", &["SHAKE256-512", "SHAKE256"]),
];

impl DigestAlgorithm {
    /// Looks up a standard name, an alias or an object identifier (with or without `OID.`), ignoring case.
    pub(crate) fn from_name(name: &str) -> Option<DigestAlgorithm> {
        let name = name.to_ascii_uppercase();
        let as_oid = name.strip_prefix("OID.").unwrap_or(&name);
        let entry = NAMES.iter().find(|(_, oid, names)| *oid == as_oid || names.contains(&name.as_str()));
        entry.map(|(algorithm, ..)| *algorithm)
    }

    /// Returns the standard names of all algorithms, separated by commas.
    pub fn standard_names() -> String {
        NAMES.map(|(_, _, names)| names[0]).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_the_jdk_rejects_are_rejected() {
        for name in ["", "SHA3", "SHA3256", "SHA_256", "MD-5", "MD4", "OID.SHA1", "OID."] {
            assert_eq!(DigestAlgorithm::from_name(name), None, "{name}");
        }
    }
}

//! Constants for the FIPS build (`--features fips`), which uses the FIPS module of AWS-LC for TLS.
//!
//! That build rejects some algorithms and store formats. The server logs [`NOTE`] at startup so that
//! operators know which.

/// Whether this is the FIPS build.
pub(crate) const FIPS: bool = cfg!(feature = "fips");

/// The message that the FIPS build logs at startup. It must list everything that the build rejects.
pub(crate) const NOTE: &str = "FIPS build: TLS uses the FIPS module of AWS-LC. This build rejects ChaCha20-Poly1305, X25519, TLS \
     1.2 without extended master secret, JKS stores (which are protected by SHA-1), PKCS#12 stores \
     encrypted with RC2 or Triple DES, and DIGEST-MD5 authentication";

//! Supports RSA keys that are restricted to PSS signatures, as made by `keytool -keyalg RSASSA-PSS`.
//!
//! TLS gives such keys their own signature schemes, which rustls does not know. The signatures are computed
//! exactly like those of ordinary RSA keys (RFC 8446, section 4.2.3), so only the schemes' numbers are
//! translated. This works only in TLS 1.3, because rustls filters out unknown schemes in TLS 1.2.

use std::sync::Arc;

use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use crate::types::der::{Der, INTEGER, OCTET_STRING, OID, SEQUENCE};

/// The OID of `id-RSASSA-PSS`.
pub(super) const RSASSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10];
/// The common prefix of the OIDs of the SHA-2 family.
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];

/// A signature scheme for PSS keys.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scheme {
    pub own: SignatureScheme,
    /// The equivalent for ordinary RSA keys.
    pub ordinary: SignatureScheme,
    /// The last component of the hash function's OID.
    hash: u8,
}

pub(super) const SCHEMES: [Scheme; 3] = [
    Scheme { own: SignatureScheme::Unknown(0x0809), ordinary: SignatureScheme::RSA_PSS_SHA256, hash: 1 },
    Scheme { own: SignatureScheme::Unknown(0x080a), ordinary: SignatureScheme::RSA_PSS_SHA384, hash: 2 },
    Scheme { own: SignatureScheme::Unknown(0x080b), ordinary: SignatureScheme::RSA_PSS_SHA512, hash: 3 },
];

/// Returns the schemes that a key may use, given the contents of its `AlgorithmIdentifier`. There are none
/// unless it is a PSS key, and only one if its parameters prescribe a hash function.
pub(super) fn schemes(key_type: &[u8]) -> impl Iterator<Item = Scheme> {
    let mut fields = Der(key_type);
    let is_pss = fields.optional(OID).is_some_and(|id| id.value == RSASSA_PSS);
    let hash = fields.optional(SEQUENCE).map(|parameters| {
        let algorithm = parameters.children().optional(0xa0)?.children().optional(SEQUENCE)?;
        algorithm.children().optional(OID)?.value.strip_prefix(SHA2)
    });
    SCHEMES
        .into_iter()
        .filter(move |scheme| is_pss && hash.is_none_or(|hash| hash == Some(&[scheme.hash][..])))
}

/// Loads a private key in PKCS#8 format, if it is a usable PSS key.
pub(super) fn signing_key(pkcs8: &[u8]) -> Option<Arc<dyn SigningKey>> {
    let mut fields = Der(pkcs8).optional(SEQUENCE)?.children();
    fields.optional(INTEGER)?;
    let schemes: Vec<Scheme> = schemes(fields.optional(SEQUENCE)?.value).collect();
    let pkcs1 = fields.optional(OCTET_STRING).filter(|_| !schemes.is_empty())?.value;
    let rsa = any_supported_type(&PrivateKeyDer::Pkcs1(pkcs1.into())).ok()?;
    Some(Arc::new(PssKey { rsa, schemes }))
}

#[derive(Debug)]
struct PssKey {
    rsa: Arc<dyn SigningKey>,
    schemes: Vec<Scheme>,
}

impl SigningKey for PssKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme = self.schemes.iter().find(|scheme| offered.contains(&scheme.own))?;
        Some(Box::new(PssSigner { rsa: self.rsa.choose_scheme(&[scheme.ordinary])?, scheme: scheme.own }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        self.rsa.public_key()
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

#[derive(Debug)]
struct PssSigner {
    rsa: Box<dyn Signer>,
    scheme: SignatureScheme,
}

impl Signer for PssSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.rsa.sign(message)
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}

//! Checks whether a certificate may be used by a server or by a client.

use webpki::{
    ExtendedKeyUsageValidator, KeyPurposeId, KeyPurposeIdIter, KeyUsage, RequiredEkuNotFoundContext,
};

use super::certificate::{self, Certificate};

/// An extended key usage, represented by its OID without tag and length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Purpose(&'static [u8]);

impl Purpose {
    /// `serverAuth`: the certificate may be used to accept connections.
    pub const SERVER: Purpose = Purpose(&[0x2b, 6, 1, 5, 5, 7, 3, 1]);
    /// `clientAuth`: the certificate may be used to open connections.
    pub const CLIENT: Purpose = Purpose(&[0x2b, 6, 1, 5, 5, 7, 3, 2]);
    /// `anyExtendedKeyUsage`: the certificate may be used for any purpose.
    const ANY: Purpose = Purpose(&[0x55, 0x1d, 0x25, 0]);

    /// Returns whether the certificate has no extended key usages, or has one that includes this purpose.
    pub(super) fn is_allowed_by(self, certificate: &Certificate<'_>) -> bool {
        const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x25];
        certificate.extension(EXTENDED_KEY_USAGE).is_none()
            || certificate
                .extension_items(EXTENDED_KEY_USAGE)
                .any(|id| [self.0, Purpose::ANY.0].contains(&id.value))
    }

    /// Returns whether the key usage and the Netscape type of a peer's own certificate permit this purpose.
    pub(super) fn suits_peer(self, own: &Certificate<'_>) -> bool {
        const NETSCAPE_TYPE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1];
        const SSL_CLIENT: u8 = 0x80;
        const SSL_SERVER: u8 = 0x40;
        if self == Purpose::CLIENT {
            own.allows_bit(NETSCAPE_TYPE, SSL_CLIENT) && own.allows(certificate::KeyUsage::DigitalSignature)
        } else {
            // The key usage that Java requires of a server depends on the cipher suite.
            own.allows_bit(NETSCAPE_TYPE, SSL_SERVER)
        }
    }
}

impl ExtendedKeyUsageValidator for Purpose {
    fn validate(&self, listed: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        let mut present = Vec::new();
        for id in listed {
            let id = id?;
            if [*self, Purpose::ANY].iter().any(|purpose| KeyPurposeId::new(purpose.0) == id) {
                return Ok(());
            }
            present.push(id.to_decoded_oid());
        }
        if present.is_empty() {
            return Ok(()); // A certificate without extended key usages is valid for any purpose.
        }
        let required = KeyUsage::required_if_present(self.0);
        Err(webpki::Error::RequiredEkuNotFoundContext(RequiredEkuNotFoundContext { required, present }))
    }
}

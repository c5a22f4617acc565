//! Keys, signing requests and certificates for the members, and the certificate authority that signs them.
//!
//! A member is a TLS server for clients, and both a server and a client for other members, so its certificate
//! allows both uses.

use clap::ValueEnum;
use openssl::asn1::Asn1Time;
use openssl::bn::{BigNum, MsbOption};
use openssl::ec::{EcGroup, EcKey};
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{Id, PKey, Private};
use openssl::rsa::Rsa;
use openssl::stack::Stack;
use openssl::x509::extension::{
    AuthorityKeyIdentifier, BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAlternativeName,
    SubjectKeyIdentifier,
};
use openssl::x509::{X509, X509Builder, X509Extension, X509Name, X509NameRef, X509Req, X509v3Context};
use serde::{Deserialize, Serialize};

use super::names::{Host, Realm};
use crate::os::clock;

const AUTHORITY_DAYS: u16 = 7300;
const SECONDS_PER_DAY: i64 = 24 * 60 * 60;
/// Certificates are valid from this many seconds in the past, because the hosts' clocks may lag behind the
/// local clock.
const BACKDATING: i64 = 60 * 60;
/// The maximum length of a common name in X.509.
const LONGEST_COMMON_NAME: usize = 64;
/// The value of the version field for X.509 v3. The field counts from zero.
const VERSION_3: i32 = 2;

/// A self-signed certificate authority that issues the members' certificates.
pub(crate) struct CertificateAuthority {
    key: PKey<Private>,
    certificate: X509,
}

impl CertificateAuthority {
    pub(crate) fn generate(realm: Option<&Realm>) -> Result<Self, ErrorStack> {
        let key = KeyType::default().generate()?;
        // Two authorities share a trust store during a rotation, and Java's PEM reader keeps only one
        // certificate per subject.
        let mut tag = BigNum::new()?;
        tag.rand(32, MsbOption::ONE, false)?;
        let site = realm.map(|realm| format!(" of {realm}")).unwrap_or_default();
        let name = subject(&format!("Oxkeeper CA {}{site}", tag.to_hex_str()?))?;
        let mut builder = begin_certificate(&name, &name, &key, AUTHORITY_DAYS)?;
        builder.append_extension(BasicConstraints::new().critical().ca().pathlen(0).build()?)?;
        builder.append_extension(KeyUsage::new().critical().key_cert_sign().crl_sign().build()?)?;
        builder.sign(&key, MessageDigest::sha256())?;
        Ok(CertificateAuthority { key, certificate: builder.build() })
    }

    /// Returns `None` if the key does not belong to the certificate.
    pub(crate) fn from_pem(key: &[u8], certificate: &[u8]) -> Result<Option<Self>, ErrorStack> {
        let key = PKey::private_key_from_pem(key)?;
        let certificate = X509::from_pem(certificate)?;
        Ok(certificate.public_key()?.public_eq(&key).then_some(CertificateAuthority { key, certificate }))
    }

    pub(crate) fn key_pem(&self) -> Result<Vec<u8>, ErrorStack> {
        self.key.private_key_to_pem_pkcs8()
    }

    pub(crate) fn certificate_pem(&self) -> Result<Vec<u8>, ErrorStack> {
        self.certificate.to_pem()
    }

    /// Issues a certificate for a member and returns it in PEM format.
    pub(crate) fn issue(
        &self,
        hosts: &[&Host],
        key: &PKey<Private>,
        days: u16,
    ) -> Result<Vec<u8>, ErrorStack> {
        let name = subject(hosts[0].as_str())?;
        let mut builder = begin_certificate(&name, self.certificate.subject_name(), key, days)?;
        let context = builder.x509v3_context(Some(&self.certificate), None);
        let mut extensions = member_extensions(hosts, key, &context)?;
        extensions.push(AuthorityKeyIdentifier::new().keyid(false).build(&context)?);
        for extension in extensions {
            builder.append_extension(extension)?;
        }
        builder.sign(&self.key, MessageDigest::sha256())?;
        builder.build().to_pem()
    }
}

/// The algorithm and size of a key. Every ZooKeeper TLS client supports the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum KeyType {
    #[default]
    EcP256,
    EcP384,
    Rsa2048,
    Rsa3072,
    Rsa4096,
}

impl KeyType {
    pub(crate) fn generate(self) -> Result<PKey<Private>, ErrorStack> {
        let curve = match self {
            Self::EcP256 => EcGroup::from_curve_name(Nid::X9_62_PRIME256V1)?,
            Self::EcP384 => EcGroup::from_curve_name(Nid::SECP384R1)?,
            Self::Rsa2048 | Self::Rsa3072 | Self::Rsa4096 => {
                return PKey::from_rsa(Rsa::generate(self.bits())?);
            }
        };
        PKey::from_ec_key(EcKey::generate(&curve)?)
    }

    pub(crate) fn matches(self, key: &PKey<Private>) -> bool {
        key.bits() == self.bits()
    }

    fn bits(self) -> u32 {
        match self {
            Self::EcP256 => 256,
            Self::EcP384 => 384,
            Self::Rsa2048 => 2048,
            Self::Rsa3072 => 3072,
            Self::Rsa4096 => 4096,
        }
    }
}

/// Returns a certificate signing request for a member, in PEM format.
pub(crate) fn signing_request(hosts: &[&Host], key: &PKey<Private>) -> Result<Vec<u8>, ErrorStack> {
    let mut builder = X509Req::builder()?;
    let name = subject(hosts[0].as_str())?;
    builder.set_subject_name(&name)?;
    builder.set_pubkey(key)?;
    let mut extensions = Stack::new()?;
    for extension in member_extensions(hosts, key, &builder.x509v3_context(None))? {
        extensions.push(extension)?;
    }
    builder.add_extensions(&extensions)?;
    builder.sign(key, MessageDigest::sha256())?;
    builder.build().to_pem()
}

fn member_extensions(
    hosts: &[&Host],
    key: &PKey<Private>,
    context: &X509v3Context<'_>,
) -> Result<Vec<X509Extension>, ErrorStack> {
    let mut names = SubjectAlternativeName::new();
    for host in hosts {
        if host.is_address() {
            names.ip(host.as_str());
        } else {
            names.dns(host.as_str());
        }
    }
    let mut usage = KeyUsage::new();
    usage.critical().digital_signature();
    if key.id() == Id::RSA {
        usage.key_encipherment();
    }
    Ok(vec![
        BasicConstraints::new().critical().build()?,
        usage.build()?,
        ExtendedKeyUsage::new().server_auth().client_auth().build()?,
        names.build(context)?,
    ])
}

/// Builds a subject from a common name. A name that is too long is truncated, which is harmless because peers
/// check the subject alternative name.
fn subject(common_name: &str) -> Result<X509Name, ErrorStack> {
    let shortened: String = common_name.chars().take(LONGEST_COMMON_NAME).collect();
    let mut name = X509Name::builder()?;
    name.append_entry_by_nid(Nid::COMMONNAME, &shortened)?;
    Ok(name.build())
}

fn begin_certificate(
    subject: &X509NameRef,
    issuer: &X509NameRef,
    key: &PKey<Private>,
    days: u16,
) -> Result<X509Builder, ErrorStack> {
    let mut serial = BigNum::new()?;
    // A random 127-bit serial number is positive in 16 bytes and needs no record of earlier certificates.
    serial.rand(127, MsbOption::ONE, false)?;
    let serial = serial.to_asn1_integer()?;
    let now = clock::wall_ms() / 1000;
    let not_before = Asn1Time::from_unix(now - BACKDATING)?;
    let not_after = Asn1Time::from_unix(now + i64::from(days) * SECONDS_PER_DAY)?;

    let mut builder = X509::builder()?;
    builder.set_version(VERSION_3)?;
    builder.set_serial_number(&serial)?;
    builder.set_subject_name(subject)?;
    builder.set_issuer_name(issuer)?;
    builder.set_pubkey(key)?;
    builder.set_not_before(&not_before)?;
    builder.set_not_after(&not_after)?;
    let key_id = SubjectKeyIdentifier::new().build(&builder.x509v3_context(None, None))?;
    builder.append_extension(key_id)?;
    Ok(builder)
}

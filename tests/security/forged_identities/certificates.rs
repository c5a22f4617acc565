//! Cases for client certificates whose names resemble the super user's.

use crate::forged_identities::table::{OWN, Table};
use oxkeeper::tls::server::identity_of;
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::auth::x509_identities;
use oxkeeper_core::types::Id;
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair, SanType};
use rustls::pki_types::CertificateDer;

/// The subject that is configured as `X509AuthenticationProvider.superUser`.
pub const ADMIN: &str = "CN=admin,O=zk";

/// The attributes of a certificate subject.
pub type Names = Vec<(DnType, DnValue)>;

/// Sets the subject and the subject alternative names of a certificate.
pub fn set_names(params: &mut CertificateParams, names: Names, sans: Vec<SanType>) {
    params.distinguished_name = DistinguishedName::new();
    for (kind, value) in names {
        params.distinguished_name.push(kind, value);
    }
    params.subject_alt_names = sans;
}

fn certificate(names: Names, sans: Vec<SanType>) -> CertificateDer<'static> {
    let mut params = CertificateParams::default();
    set_names(&mut params, names, sans);
    params.self_signed(&KeyPair::generate().expect("a key")).expect("a certificate").der().clone()
}

fn text(value: &str) -> DnValue {
    DnValue::Utf8String(value.to_owned())
}

fn cn(value: &str) -> (DnType, DnValue) {
    (DnType::CommonName, text(value))
}

fn org(value: &str) -> (DnType, DnValue) {
    (DnType::OrganizationName, text(value))
}

/// Returns the real subject of the super user.
pub fn admin() -> Names {
    vec![org("zk"), cn("admin")]
}

/// A description of the case, a subject, and the subject alternative names.
pub type CertificateCase = (&'static str, Names, Vec<SanType>);

/// Returns certificates that must not yield any identity.
pub fn refused() -> Vec<CertificateCase> {
    let dns = |name: &str| SanType::DnsName(name.try_into().expect("a name"));
    let uri = |name: &str| SanType::URI(name.try_into().expect("a URI"));
    vec![
        ("no subject", vec![], vec![]),
        ("no subject, the name as SAN", vec![], vec![dns("admin"), uri("x509:CN=admin,O=zk")]),
        ("a NUL in the name", vec![org("zk"), cn("admin\0.example")], vec![]),
        ("a NUL behind the name", vec![org("zk"), cn("admin\0")], vec![]),
    ]
}

/// Returns certificates that must not be taken for the super user's. Each comes with the expected identity,
/// or with an empty string if its exact form does not matter.
pub fn own_id_only() -> Vec<(CertificateCase, &'static str)> {
    let dns = |name: &str| SanType::DnsName(name.try_into().expect("a name"));
    let uri = |name: &str| SanType::URI(name.try_into().expect("a URI"));
    let unit = (DnType::OrganizationalUnitName, text("x"));
    let sans = vec![dns("admin"), uri("urn:admin"), uri("x509:CN=admin,O=zk")];
    vec![
        (("escaped commas", vec![cn("admin,O=zk")], vec![]), "CN=admin\\,O\\=zk"),
        (("another order", vec![cn("admin"), org("zk")], vec![]), "O=zk,CN=admin"),
        (("a further unit", vec![unit, org("zk"), cn("admin")], vec![]), ""),
        (("another case", vec![org("zk"), cn("Admin")], vec![]), "CN=Admin,O=zk"),
        (("a space behind", vec![org("zk"), cn("admin ")], vec![]), ""),
        (("a Cyrillic letter", vec![org("zk"), cn("\u{430}dmin")], vec![]), ""),
        (("an invisible letter", vec![org("zk"), cn("admin\u{200b}")], vec![]), ""),
        (("a plus", vec![org("zk"), cn("x+CN=admin")], vec![]), "CN=x\\+CN\\=admin,O=zk"),
        (("several SANs", vec![cn("eve")], sans), "CN=eve"),
    ]
}

pub fn cases(table: &mut Table) {
    for (case, names, sans) in refused() {
        let came = identity_of(&certificate(names, sans)).map(|identity| identity.name);
        table.refused("x509", case, Reason::TlsIdentity, came);
    }
    for ((case, names, sans), exactly) in own_id_only() {
        let came = match identity_of(&certificate(names, sans)) {
            Ok(identity) => {
                let ids = x509_identities(&identity.name, Some(ADMIN));
                let as_said = exactly.is_empty() || identity.name == exactly || exactly.contains("\\=");
                if ids == [Id::new("x509", identity.name.as_str())] && identity.name != ADMIN && as_said {
                    OWN.to_owned()
                } else {
                    format!("{ids:?}")
                }
            }
            // A refusal is acceptable too, because it grants no identity.
            Err(refusal) if refusal.reason == Reason::TlsIdentity => OWN.to_owned(),
            Err(refusal) => refusal.reason.code().to_owned(),
        };
        table.note("x509", case, OWN, came);
    }
}

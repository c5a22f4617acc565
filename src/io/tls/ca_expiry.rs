//! Determines when the CA that the server's own certificate depends on expires.
//!
//! Oxkeeper and Java ignore the dates of a trust anchor, but clients that use OpenSSL or Go do not. The other CAs of a
//! trust store are of no interest here: a copy of the JDK's `cacerts` always has some that have expired.

use openssl::x509::X509;

use super::certificate::Certificate;
use super::material::Material;
use super::purpose::Purpose;

/// The earliest warning, in seconds. It precedes that for a certificate, because a new CA must reach every client.
const CA_WARNING_SECONDS: i64 = 90 * 86_400;

/// Returns whether it is time to replace `ca`. `now` is in seconds since the Unix epoch.
pub fn is_due(ca: &Certificate<'_>, now: i64) -> bool {
    ca.not_after - now < CA_WARNING_SECONDS.min((ca.not_after - ca.not_before) / 4)
}

/// Returns the CA that expires first among those that the presented chains depend on, but do not contain.
pub fn limiting_ca(material: &Material) -> Option<Certificate<'_>> {
    let mut purposes = vec![Purpose::SERVER, Purpose::CLIENT];
    purposes.dedup_by_key(|purpose| material.chain_for(*purpose));
    // A renewed root in the key store does not help the peers, which have the one in the trust store.
    let of_chain = |purpose| {
        let chain = material.chain_for(purpose);
        let trusted = material.trusted_for(purpose);
        let both_stores = trusted.iter().chain(&material.keys.certificates);
        [limiting_ca_of(chain, trusted.iter()), limiting_ca_of(chain, both_stores)]
    };
    purposes.into_iter().flat_map(of_chain).flatten().min_by_key(|ca| ca.not_after)
}

/// Always continues with the longest-lived issuer of any certificate reached so far. A CA that has been renewed or
/// cross-signed therefore counts only if there is no better path to a root.
fn limiting_ca_of<'a>(
    chain: &'a [impl AsRef<[u8]>],
    stored: impl Iterator<Item = &'a Vec<u8>>,
) -> Option<Certificate<'a>> {
    let chain: Vec<&[u8]> = chain.iter().map(AsRef::as_ref).collect();
    let mut current = Link::read(chain.first()?)?;
    let others = stored.map(Vec::as_slice).filter(|der| !chain.contains(der));
    let mut unused: Vec<_> = chain[1..].iter().copied().chain(others).filter_map(Link::read).collect();
    let mut issuers = Vec::new();
    let mut needed = Vec::new();
    while !current.has_issued(&current) {
        issuers.extend(unused.extract_if(.., |issuer| issuer.has_issued(&current)));
        issuers.sort_by_key(|issuer| issuer.fields.not_after);
        let Some(latest) = issuers.pop() else { break };
        // A renewed certificate replaces the earlier ones for the same key from the same issuer.
        issuers.retain(|old| {
            (old.fields.public_key, old.fields.issuer) != (latest.fields.public_key, latest.fields.issuer)
        });
        if !chain.contains(&latest.der) {
            needed.push(latest.fields.clone());
        }
        current = latest;
    }
    needed.into_iter().min_by_key(|ca| ca.not_after)
}

struct Link<'a> {
    der: &'a [u8],
    fields: Certificate<'a>,
}

impl<'a> Link<'a> {
    fn read(der: &'a [u8]) -> Option<Link<'a>> {
        Some(Link { der, fields: Certificate::read(der).ok()? })
    }

    /// The name is not enough, because the old and the new CA of a rotation often share it.
    fn has_issued(&self, other: &Link<'_>) -> bool {
        if self.fields.subject != other.fields.issuer {
            return false;
        }
        let (Ok(issuer), Ok(subject)) = (X509::from_der(self.der), X509::from_der(other.der)) else {
            return false;
        };
        // Key identifiers come first, because a host's policy may forbid verifying a SHA-1 signature.
        let key_ids = issuer.subject_key_id().zip(subject.authority_key_id());
        key_ids.is_some_and(|(own, wanted)| own.as_slice() == wanted.as_slice())
            || issuer.public_key().and_then(|key| subject.verify(&key)).unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};

    use super::*;

    type Party = (&'static str, KeyPair);

    fn certify(subject: &Party, issuer: &Party, until: i32) -> Vec<u8> {
        let params = |name: &str| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.not_after = date_time_ymd(until, 1, 1);
            params
        };
        params(subject.0)
            .signed_by(&subject.1, &Issuer::new(params(issuer.0), &issuer.1))
            .unwrap()
            .der()
            .to_vec()
    }

    #[test]
    fn the_root_in_a_key_store_counts_only_if_the_trust_store_lacks_it() {
        let [own, root, other] = ["own", "root", "other"].map(|name| (name, KeyPair::generate().unwrap()));
        let pem = |der: Vec<u8>| X509::from_der(&der).unwrap().to_pem().unwrap();
        let home = tempfile::tempdir().unwrap();
        let mut side = crate::config::Settings::default().tls.client;
        let key_store = [
            own.1.serialize_pem().into_bytes(),
            pem(certify(&own, &root, 2050)),
            pem(certify(&root, &root, 2040)),
        ];
        std::fs::write(side.key_store.location.insert(home.path().join("key.pem")), key_store.concat())
            .unwrap();
        for (trusted, year) in [(&root, 2030), (&other, 2040)] {
            std::fs::write(
                side.trust_store.location.insert(home.path().join("ca.pem")),
                pem(certify(trusted, trusted, 2030)),
            )
            .unwrap();
            let material = Material::load(&side, "ssl.").unwrap();
            assert_eq!(limiting_ca(&material).unwrap().not_after, date_time_ymd(year, 1, 1).unix_timestamp());
        }
    }

    #[test]
    fn only_a_ca_without_a_longer_lived_alternative_counts() {
        let [own, middle, root, namesake, other] =
            ["own", "middle", "root", "root", "other"].map(|name| (name, KeyPair::generate().unwrap()));
        let chain = [certify(&own, &middle, 2050), certify(&middle, &root, 2045)];
        let root_of = |party, until| certify(party, party, until);
        for (case, length, stored, year) in [
            ("unused root", 2, vec![root_of(&other, 2020), root_of(&root, 2040)], Some(2040)),
            ("unknown root", 2, vec![root_of(&other, 2020)], None),
            ("renewed root", 2, vec![root_of(&root, 2020), root_of(&root, 2040)], Some(2040)),
            ("rotation begun", 2, vec![root_of(&root, 2020), root_of(&namesake, 2040)], Some(2020)),
            ("rotation done", 2, vec![root_of(&namesake, 2020), root_of(&root, 2040)], Some(2040)),
            (
                "cross-signed",
                2,
                vec![certify(&root, &other, 2044), root_of(&other, 2020), root_of(&root, 2040)],
                Some(2040),
            ),
            ("trusted issuer", 1, vec![certify(&middle, &root, 2030), root_of(&root, 2040)], Some(2030)),
            (
                "renewed issuer",
                1,
                vec![certify(&middle, &root, 2020), certify(&middle, &root, 2030)],
                Some(2030),
            ),
        ] {
            let found = limiting_ca_of(&chain[..length], stored.iter()).map(|ca| ca.not_after);
            assert_eq!(found, year.map(|year| date_time_ymd(year, 1, 1).unix_timestamp()), "{case}");
        }
    }
}

//! Parses a certificate revocation list (RFC 5280, section 5).
//!
//! rustls-webpki reads only the profile of the public web, and OpenSSL's Rust binding does not expose the scope
//! of a list. Java also uses version 1 lists, lists without extensions, indirect lists, and lists for some
//! reasons or some kinds of certificates.

use std::collections::{BTreeMap, BTreeSet};

use super::scope::{IssuerName, Scope, directory_names};
use crate::tls::certificate::parse_time;
use crate::types::der::{BOOLEAN, Der, Element, INTEGER, Malformed, OCTET_STRING, OID, SEQUENCE};

const CRL_NUMBER: &[u8] = &[0x55, 0x1d, 20];
const DELTA_CRL_INDICATOR: &[u8] = &[0x55, 0x1d, 27];
const ISSUING_DISTRIBUTION_POINT: &[u8] = &[0x55, 0x1d, 28];
const CERTIFICATE_ISSUER: &[u8] = &[0x55, 0x1d, 29];
const AUTHORITY_KEY_IDENTIFIER: &[u8] = &[0x55, 0x1d, 35];

/// How long a list remains in use after its `nextUpdate`, in seconds. Java allows the same.
const GRACE_SECONDS: i64 = 15 * 60;

/// Why a list cannot be used. Java does not use such a list either.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(in crate::tls) enum UnusableList {
    #[error("is malformed")]
    Malformed,
    #[error("does not say when the next one is due")]
    NoNextUpdate,
    #[error("is a delta list")]
    Delta,
    #[error("has an unknown critical extension")]
    CriticalExtension,
}

impl From<Malformed> for UnusableList {
    fn from(_: Malformed) -> UnusableList {
        UnusableList::Malformed
    }
}

/// The fields of a list, with its entries left unparsed. Times are in seconds since the Unix epoch.
pub(in crate::tls) struct ListFields<'a> {
    /// The OID of the signature algorithm.
    pub algorithm: &'a [u8],
    /// The contents of the issuer's `SEQUENCE`.
    pub issuer: &'a [u8],
    pub this_update: i64,
    pub next_update: i64,
    /// The value of the extension `issuingDistributionPoint`.
    pub encoded_scope: Option<&'a [u8]>,
    /// The value of the extension `authorityKeyIdentifier`, which distinguishes the keys of one CA.
    pub key_id: Option<&'a [u8]>,
    entries: Der<'a>,
}

impl<'a> ListFields<'a> {
    pub(in crate::tls) fn read(der: &'a [u8]) -> Result<ListFields<'a>, UnusableList> {
        let mut fields = Der(der).expect(SEQUENCE)?.children().expect(SEQUENCE)?.children();
        // A version 1 list omits its version.
        fields.optional(INTEGER);
        let algorithm = fields.expect(SEQUENCE)?.children().expect(OID)?.value;
        let issuer = fields.expect(SEQUENCE)?.value;
        let this_update = parse_time(fields.element()?)?;
        let next_update = fields.element().and_then(parse_time).map_err(|_| UnusableList::NoNextUpdate)?;
        let entries = fields.optional(SEQUENCE).map_or(Der(&[]), |entries| entries.children());
        let listed = fields.optional(0xa0).map(|tagged| tagged.children().expect(SEQUENCE)).transpose()?;
        if !fields.is_empty() {
            return Err(UnusableList::Malformed);
        }
        let mut encoded_scope = None;
        let mut key_id = None;
        for extension in extensions(listed)? {
            match extension.id {
                ISSUING_DISTRIBUTION_POINT => encoded_scope = Some(extension.value),
                DELTA_CRL_INDICATOR => return Err(UnusableList::Delta),
                AUTHORITY_KEY_IDENTIFIER => key_id = Some(extension.value),
                CRL_NUMBER => {}
                _ if extension.is_critical => return Err(UnusableList::CriticalExtension),
                _ => {}
            }
        }
        Ok(ListFields { algorithm, issuer, this_update, next_update, encoded_scope, key_id, entries })
    }

    /// Returns the time from which the list no longer shows that a certificate is good.
    pub(in crate::tls) fn expiry(&self) -> i64 {
        self.next_update + GRACE_SECONDS
    }

    pub(super) fn scope(&self) -> Result<Scope, Malformed> {
        self.encoded_scope.map_or(Ok(Scope::ALL), |encoded| Scope::read(encoded, self.issuer))
    }

    /// Returns the serial numbers of the revoked certificates, by their issuer.
    pub(super) fn revoked(&self) -> Result<BTreeMap<IssuerName, BTreeSet<Vec<u8>>>, Malformed> {
        let mut revoked = BTreeMap::<_, BTreeSet<_>>::new();
        // In an indirect list, an issuer that an entry names also applies to the following entries.
        let mut serials = revoked.entry(IssuerName::new(self.issuer)).or_default();
        let mut entries = self.entries;
        while !entries.is_empty() {
            let mut entry = entries.expect(SEQUENCE)?.children();
            let serial = entry.expect(INTEGER)?.value;
            let _date = entry.element()?;
            // No other extension of an entry can make its certificate good.
            let named =
                extensions(entry.optional(SEQUENCE))?.into_iter().find(|e| e.id == CERTIFICATE_ISSUER);
            if let Some(named) = named {
                let name = directory_names(Der(named.value).expect(SEQUENCE)?).next().ok_or(Malformed)?;
                serials = revoked.entry(IssuerName::new(name)).or_default();
            }
            serials.insert(serial.to_vec());
        }
        Ok(revoked)
    }
}

struct Extension<'a> {
    id: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
}

fn extensions(list: Option<Element<'_>>) -> Result<Vec<Extension<'_>>, Malformed> {
    let mut unread = list.map_or(Der(&[]), |list| list.children());
    let mut all = Vec::new();
    while !unread.is_empty() {
        let mut fields = unread.expect(SEQUENCE)?.children();
        let id = fields.expect(OID)?.value;
        let is_critical = fields.optional(BOOLEAN).is_some_and(|flag| flag.value != [0]);
        all.push(Extension { id, is_critical, value: fields.expect(OCTET_STRING)?.value });
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let contents = parts.concat();
        let length = u8::try_from(contents.len()).unwrap();
        let header = if length < 0x80 { vec![tag, length] } else { vec![tag, 0x81, length] };
        [header, contents].concat()
    }

    fn time() -> Vec<u8> {
        der(0x17, &[b"250101000000Z"])
    }

    /// Returns the contents of a name that has only a common name.
    fn name(common: &[u8]) -> Vec<u8> {
        der(0x31, &[&der(SEQUENCE, &[&der(OID, &[&[0x55, 4, 3]]), &der(0x0c, &[common])])])
    }

    fn one_extension(id: &[u8], is_critical: bool, value: &[u8]) -> Vec<u8> {
        let flag: &[u8] = if is_critical { &[1, 1, 0xff] } else { &[] };
        der(SEQUENCE, &[&der(SEQUENCE, &[&der(OID, &[id]), flag, &der(0x04, &[value])])])
    }

    /// Returns an unsigned list from the CA `a`, in which `rest` follows the times.
    fn list(rest: &[u8]) -> Vec<u8> {
        let algorithm = der(SEQUENCE, &[&der(OID, &[&[42]])]);
        der(
            SEQUENCE,
            &[&der(SEQUENCE, &[&algorithm, &der(SEQUENCE, &[&name(b"a")]), &time(), &time(), rest])],
        )
    }

    #[test]
    fn a_list_that_may_be_incomplete_is_not_used() {
        let fault = |id, is_critical| {
            ListFields::read(&list(&der(0xa0, &[&one_extension(id, is_critical, &[])]))).err()
        };
        assert_eq!(fault(DELTA_CRL_INDICATOR, false), Some(UnusableList::Delta));
        assert_eq!(fault(&[42], true), Some(UnusableList::CriticalExtension));
        assert_eq!(fault(&[42], false), None);
    }

    #[test]
    fn the_issuer_of_an_entry_also_applies_to_the_following_entries() {
        let names = der(SEQUENCE, &[&der(0xa4, &[&der(SEQUENCE, &[&name(b"b")])])]);
        let entry =
            |serial: u8, extensions: &[u8]| der(SEQUENCE, &[&[INTEGER, 1, serial], &time(), extensions]);
        let of_b = entry(2, &one_extension(CERTIFICATE_ISSUER, true, &names));
        let encoded = list(&der(SEQUENCE, &[&entry(1, &[]), &of_b, &entry(3, &[])]));
        let revoked = ListFields::read(&encoded).unwrap().revoked().unwrap();
        assert_eq!(revoked[&IssuerName::new(&name(b"a"))], BTreeSet::from([vec![1]]));
        assert_eq!(revoked[&IssuerName::new(&name(b"b"))], BTreeSet::from([vec![2], vec![3]]));
    }
}

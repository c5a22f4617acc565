//! Parses the unencrypted fields of a client's first GSSAPI token, which contains a Kerberos AP-REQ.
//!
//! The GSSAPI library parses the token again and decides whether it is valid. The server uses the fields
//! parsed here to select the mechanism and the credential, and to report the service, key version and
//! encryption type of a rejected ticket.
//!
//! # Invariants
//!
//! * Parsing never panics. Callers limit the size of a token to [`crate::limits::SASL_TOKEN`].
//! * The parsed fields are not authenticated and must not be trusted. Kerberos does not protect the service
//!   name or the key version of a ticket.

use super::der::{DerReader, tag};
use super::names;

/// The object identifier of Kerberos 5, 1.2.840.113554.1.2.2.
pub(super) const KERBEROS: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
/// The object identifiers of other common mechanisms, so that an error message can name them.
const OTHER_MECHANISMS: [(&[u8], &str); 3] = [
    (b"\x2b\x06\x01\x05\x05\x02", "SPNEGO"),
    (b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a", "NTLM"),
    (b"\x2a\x86\x48\x82\xf7\x12\x01\x02\x02", "Microsoft's old Kerberos identifier"),
];
/// The tag of the framing around an initial GSSAPI token (RFC 2743, section 3.1).
pub(super) const FRAMED: u8 = 0x60;
/// The token identifier of an AP-REQ (RFC 4121, section 4.1).
const AP_REQ: [u8; 2] = [0x01, 0x00];
/// The maximum number of components in a principal name. A name with more is treated as malformed.
const MAX_COMPONENTS: usize = 8;

/// The fields of an AP-REQ that can be read without a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApReq<'a> {
    /// The service principal that the ticket was issued for, without the realm, escaped as libkrb5 prints it.
    pub service: String,
    /// The realm that issued the ticket.
    pub realm: String,
    /// The part of the ticket that is encrypted with the service's key.
    pub ticket: Encrypted<'a>,
    /// The authenticator, which is encrypted with the session key.
    pub authenticator: Encrypted<'a>,
}

/// The relevant contents of a ticket and its authenticator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DecryptedTicket {
    /// The client principal.
    pub client: String,
    /// The principal of the keytab entry that decrypted the ticket.
    pub service: String,
    /// The key version of that keytab entry.
    pub kvno: u32,
    /// When the ticket becomes valid, in seconds since the Unix epoch.
    pub begins: i64,
    /// When the ticket expires, in seconds since the Unix epoch.
    pub ends: i64,
    /// The authenticator's timestamp, taken from the client's clock, in milliseconds since the Unix epoch. It
    /// is `None` if the ticket's session key does not decrypt the authenticator.
    pub client_time_ms: Option<i64>,
}

/// A Kerberos `EncryptedData` value: a ciphertext and the description of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encrypted<'a> {
    /// The encryption type.
    pub enctype: i32,
    /// The key version number, if the sender included one.
    pub kvno: Option<u32>,
    /// The ciphertext.
    pub cipher: &'a [u8],
}

/// Parses the first token of a GSSAPI client.
///
/// # Errors
///
/// Fails if the token is not a Kerberos 5 AP-REQ. The error describes what was found instead.
pub fn ap_req(token: &[u8]) -> Result<ApReq<'_>, &'static str> {
    let mut outer = DerReader(token);
    let mut rest = DerReader(token);
    let mut framed = outer.expect(FRAMED).ok_or("no GSSAPI framing")?;
    let mechanism = framed.expect(tag::OID).ok_or("no mechanism in the GSSAPI framing")?.0;
    if mechanism != KERBEROS {
        let known = OTHER_MECHANISMS.iter().find(|(oid, _)| *oid == mechanism);
        return Err(known.map_or("a mechanism other than Kerberos 5", |(_, name)| name));
    }
    if !outer.0.is_empty() {
        return Err("extra bytes after the GSSAPI token");
    }
    let (kind, inner) = framed.0.split_first_chunk::<2>().ok_or("an empty Kerberos token")?;
    if *kind != AP_REQ {
        return Err("a Kerberos token that is not an AP-REQ");
    }
    rest.0 = inner;
    parse_request(rest).ok_or("a malformed AP-REQ")
}

/// Parses an `AP-REQ` (RFC 4120, section 5.5.1).
fn parse_request(mut der: DerReader<'_>) -> Option<ApReq<'_>> {
    let mut fields = der.expect(tag::application(14))?.expect(tag::SEQUENCE)?;
    let version = fields.expect(tag::context(0))?.integer()?;
    let kind = fields.expect(tag::context(1))?.integer()?;
    fields.expect(tag::context(2))?.expect(tag::BIT_STRING)?;
    let (service, realm, ticket) = parse_ticket(fields.expect(tag::context(3))?)?;
    let authenticator = encrypted(fields.expect(tag::context(4))?)?;
    // 5 is the Kerberos protocol version, and 14 is the message type `KRB_AP_REQ`.
    (version == 5 && kind == 14).then_some(ApReq { service, realm, ticket, authenticator })
}

/// Returns the encrypted part of a `Ticket`.
pub(super) fn ticket(encoded: &[u8]) -> Option<Encrypted<'_>> {
    parse_ticket(DerReader(encoded)).map(|(_, _, sealed)| sealed)
}

/// Parses a `Ticket` (RFC 4120, section 5.3) into its service, its realm and its encrypted part.
fn parse_ticket(mut der: DerReader<'_>) -> Option<(String, String, Encrypted<'_>)> {
    let mut fields = der.expect(tag::application(1))?.expect(tag::SEQUENCE)?;
    fields.expect(tag::context(0))?.integer()?;
    let realm = names::text(fields.expect(tag::context(1))?.string()?);
    let service = principal(fields.expect(tag::context(2))?)?;
    Some((service, realm, encrypted(fields.expect(tag::context(3))?)?))
}

/// Parses an `EncryptedData` value.
pub(super) fn encrypted(mut der: DerReader<'_>) -> Option<Encrypted<'_>> {
    let mut fields = der.expect(tag::SEQUENCE)?;
    let enctype = i32::try_from(fields.expect(tag::context(0))?.integer()?).ok()?;
    let kvno = match fields.optional(tag::context(1)) {
        // Some implementations encode key versions of 2^31 and above as negative numbers. The cast restores
        // them.
        Some(mut number) => Some(number.integer()? as u32),
        None => None,
    };
    let cipher = fields.expect(tag::context(2))?.octets()?;
    Some(Encrypted { enctype, kvno, cipher })
}

/// Parses a `PrincipalName` and formats it as libkrb5 does.
pub(super) fn principal(mut der: DerReader<'_>) -> Option<String> {
    let mut fields = der.expect(tag::SEQUENCE)?;
    fields.expect(tag::context(0))?.integer()?;
    let mut parts = fields.expect(tag::context(1))?.expect(tag::SEQUENCE)?;
    let mut components = Vec::new();
    while !parts.0.is_empty() {
        if components.len() == MAX_COMPONENTS {
            return None;
        }
        components.push(names::text(parts.string()?));
    }
    (!components.is_empty()).then(|| names::join(&components))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn element(tag: u8, inside: &[u8]) -> Vec<u8> {
        let length = u16::try_from(inside.len()).unwrap().to_be_bytes();
        [&[tag, 0x82], &length[..], inside].concat()
    }

    fn field(n: u8, inside: Vec<u8>) -> Vec<u8> {
        element(tag::context(n), &inside)
    }

    fn name(parts: &[&str]) -> Vec<u8> {
        let parts: Vec<u8> = parts.iter().flat_map(|p| element(tag::GENERAL_STRING, p.as_bytes())).collect();
        let fields = [field(0, element(tag::INTEGER, &[2])), field(1, element(tag::SEQUENCE, &parts))];
        element(tag::SEQUENCE, &fields.concat())
    }

    fn data(enctype: u8, kvno: Option<u8>) -> Vec<u8> {
        let mut fields = field(0, element(tag::INTEGER, &[enctype]));
        fields.extend(kvno.into_iter().flat_map(|n| field(1, element(tag::INTEGER, &[n]))));
        fields.extend(field(2, element(tag::OCTETS, b"secret")));
        element(tag::SEQUENCE, &fields)
    }

    /// Builds an AP-REQ for `service`, in the GSSAPI framing of `mechanism`.
    fn token(mechanism: &[u8], service: &[&str]) -> Vec<u8> {
        let integer = |n: u8| element(tag::INTEGER, &[n]);
        let ticket = [
            field(0, integer(5)),
            field(1, element(tag::GENERAL_STRING, b"ZK.TEST")),
            field(2, name(service)),
            field(3, data(18, Some(7))),
        ];
        let ticket = element(tag::application(1), &element(tag::SEQUENCE, &ticket.concat()));
        let bits = element(tag::BIT_STRING, &[0, 0, 0, 0, 0]);
        let request = [
            field(0, integer(5)),
            field(1, integer(14)),
            field(2, bits),
            field(3, ticket),
            field(4, data(17, None)),
        ];
        let request = element(tag::application(14), &element(tag::SEQUENCE, &request.concat()));
        element(FRAMED, &[element(tag::OID, mechanism), AP_REQ.to_vec(), request].concat())
    }

    #[test]
    fn the_readable_part_of_an_ap_req_is_read() {
        let token = token(KERBEROS, &["zookeeper", "zk1/x"]);
        let read = ap_req(&token).unwrap();
        assert_eq!((read.service.as_str(), read.realm.as_str()), ("zookeeper/zk1\\/x", "ZK.TEST"));
        assert_eq!((read.ticket.enctype, read.ticket.kvno, read.authenticator.kvno), (18, Some(7), None));
        for end in 0..token.len() {
            assert!(ap_req(&token[..end]).is_err(), "cut at {end}");
        }
        assert_eq!(ap_req(&[&token[..], b"x"].concat()), Err("extra bytes after the GSSAPI token"));
    }

    #[test]
    fn other_mechanisms_are_named() {
        assert_eq!(ap_req(&token(OTHER_MECHANISMS[0].0, &["zookeeper"])), Err("SPNEGO"));
        assert_eq!(ap_req(&token(b"\x2a\x03", &["zookeeper"])), Err("a mechanism other than Kerberos 5"));
        assert_eq!(ap_req(b"realm=x"), Err("no GSSAPI framing"));
        assert_eq!(ap_req(&token(KERBEROS, &[])), Err("a malformed AP-REQ"));
    }
}

//! Decrypts an AP-REQ independently of the GSSAPI library, for diagnostics and metrics.
//!
//! The library decides whether a ticket is valid, but reveals few details. For an accepted ticket, the server
//! records the client's clock skew as a metric. For a rejected one, the server logs the ticket's owner, its
//! expiry time, and how far off the client's clock is.
//!
//! # Invariants
//!
//! * Nothing decrypted here is used to decide whether a client is accepted.
//! * Buffers that contain a session key are zeroed when they are dropped.

use super::der::{DerReader, tag};
use super::ffi::{KeyUsage, decrypt};
use super::keytab::{Keytab, KeytabEntry};
use super::names;
use super::token::{ApReq, DecryptedTicket, Encrypted, principal};

/// Decrypts an AP-REQ. Returns `None` if no key in `keytab` decrypts its ticket.
pub(super) fn decrypt_ap_req(request: &ApReq<'_>, keytab: &Keytab, service: &str) -> Option<DecryptedTicket> {
    let mut keys: Vec<&KeytabEntry> = keytab.of_type(request.ticket.enctype).collect();
    // Try the keys of this server's service first, because other principals may share the same key. Among
    // those, prefer the key version and the principal that the ticket names. `false` sorts before `true`.
    keys.sort_by_key(|e| {
        (e.primary() != service, Some(e.kvno) != request.ticket.kvno, e.name != request.service)
    });
    keys.into_iter().find_map(|entry| {
        let plain = decrypt(&entry.key, KeyUsage::Ticket, &request.ticket)?;
        parse_ticket(DerReader(&plain), entry, &request.authenticator)
    })
}

/// Parses an `EncTicketPart` (RFC 4120, section 5.3), and decrypts the authenticator `sealed` with the
/// ticket's session key.
fn parse_ticket(
    mut der: DerReader<'_>,
    entry: &KeytabEntry,
    sealed: &Encrypted<'_>,
) -> Option<DecryptedTicket> {
    let mut fields = der.expect(tag::application(3))?.expect(tag::SEQUENCE)?;
    fields.expect(tag::context(0))?;
    let mut key = fields.expect(tag::context(1))?.expect(tag::SEQUENCE)?;
    let enctype = i32::try_from(key.expect(tag::context(0))?.integer()?).ok()?;
    let session = key.expect(tag::context(1))?.octets()?;
    let realm = names::text(fields.expect(tag::context(2))?.string()?);
    let client = names::full(&principal(fields.expect(tag::context(3))?)?, &realm);
    fields.expect(tag::context(4))?;
    let authenticated = fields.expect(tag::context(5))?.time()?;
    // The start time is optional. Without it, the ticket is valid from the time of authentication.
    let begins = fields.optional(tag::context(6)).and_then(|mut time| time.time()).unwrap_or(authenticated);
    let ends = fields.expect(tag::context(7))?.time()?;
    let sealed = Encrypted { enctype, ..*sealed };
    let stamped_ms = decrypt(session, KeyUsage::Authenticator, &sealed)
        .and_then(|plain| authenticator_time_ms(DerReader(&plain)));
    Some(DecryptedTicket {
        client,
        service: entry.principal(),
        kvno: entry.kvno,
        begins,
        ends,
        client_time_ms: stamped_ms,
    })
}

/// Parses an `Authenticator` (RFC 4120, section 5.5.1) and returns its timestamp in milliseconds since the
/// Unix epoch.
fn authenticator_time_ms(mut der: DerReader<'_>) -> Option<i64> {
    let mut fields = der.expect(tag::application(2))?.expect(tag::SEQUENCE)?;
    // Skip the version, the client's realm and name, and the optional checksum.
    for field in 0..=2 {
        fields.expect(tag::context(field))?;
    }
    fields.optional(tag::context(3));
    let micros = fields.expect(tag::context(4))?.integer()?;
    let seconds = fields.expect(tag::context(5))?.time()?;
    Some(seconds * 1000 + micros.clamp(0, 999_999) / 1000)
}

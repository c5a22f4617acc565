//! Finds out which key the KDC has for a service, by requesting a ticket and decrypting it.

use super::ffi::{KeyUsage, decrypt};
use super::keytab::KeytabEntry;
use super::krb5_ffi::{self, KrbError, MemoryCache};
use super::token;

/// The key with which the KDC has encrypted a service ticket.
#[derive(Debug, Clone, Copy)]
pub struct TicketKey {
    pub enctype: i32,
    pub kvno: Option<u32>,
    /// Whether one of the caller's keys decrypts the ticket.
    pub is_held: bool,
}

impl TicketKey {
    /// Requests a ticket for `service`, and tries `keys` on it. Blocks on the KDC.
    ///
    /// # Errors
    ///
    /// Fails if the KDC is unreachable or does not issue the ticket.
    pub fn request<'k>(
        granting: &MemoryCache,
        service: &str,
        keys: impl Iterator<Item = &'k KeytabEntry>,
    ) -> Result<TicketKey, KrbError> {
        let issued = krb5_ffi::service_ticket(Some(granting.name()), service)?;
        let ticket = token::ticket(&issued.encoded).ok_or_else(|| KrbError {
            code: libc::EBADMSG,
            text: "the KDC's ticket is malformed".to_owned(),
        })?;
        let is_held = keys
            .filter(|entry| entry.enctype == ticket.enctype)
            .any(|entry| decrypt(&entry.key, KeyUsage::Ticket, &ticket).is_some());
        Ok(TicketKey { enctype: ticket.enctype, kvno: ticket.kvno, is_held })
    }
}

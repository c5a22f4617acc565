//! Kerberos setup errors, and the translation of GSSAPI failures into refusals that an operator can act on.
//!
//! The library's own messages rarely identify the cause. When no key decrypts a ticket, for example, the
//! refusal built here shows the ticket's principal, key version and encryption type next to the keys in the
//! keytab.
//!
//! # Invariants
//!
//! * A server-side or temporary problem is never reported to the client as `AUTHFAILED`, because clients do
//!   not retry after that error.

use std::path::{Path, PathBuf};

use libgssapi::error::Error;

use super::auth_error::AuthError;
use super::keytab::{Keytab, KeytabEntry, enctype_name};
use super::names;
use super::token::{ApReq, DecryptedTicket};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::error::Culprit;

/// An error in setting up Kerberos or SASL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{culprit}: {problem}; {remedy}")]
pub struct KerberosError {
    /// Whether the configuration or Oxkeeper itself is at fault.
    pub culprit: Culprit,
    /// A description of the problem, with the relevant names, files and lines.
    pub problem: String,
    /// What the operator should do about it.
    pub remedy: String,
    /// The file that cannot be opened or loaded, if that is the problem.
    pub(crate) file: Option<PathBuf>,
}

impl KerberosError {
    /// Creates an error caused by the configuration, or by a file that it refers to.
    pub(crate) fn config(what: impl Into<String>, remedy: impl Into<String>) -> KerberosError {
        KerberosError { culprit: Culprit::Config, problem: what.into(), remedy: remedy.into(), file: None }
    }

    pub(crate) fn with_file(self, file: &Path) -> KerberosError {
        KerberosError { file: Some(file.to_owned()), ..self }
    }

    /// Creates an error caused by a bug in Oxkeeper.
    pub(super) fn bug(what: impl Into<String>) -> KerberosError {
        KerberosError {
            culprit: Culprit::Bug,
            problem: what.into(),
            remedy: "please report this as a bug".to_owned(),
            file: None,
        }
    }
}

/// GSSAPI routine errors (RFC 2744, section 3.9.1). They are numbers stored in bits 16 to 23 of the major
/// status, and must not be tested as bit flags.
mod routine {
    pub(crate) const BAD_MECH: u32 = 1;
    pub(crate) const DEFECTIVE_TOKEN: u32 = 9;
    pub(crate) const CREDENTIALS_EXPIRED: u32 = 11;
}

/// Error codes of libkrb5, from `krb5.h`.
mod krb5 {
    pub(crate) const ETYPE_NOSUPP: i32 = -1_765_328_370;
    pub(crate) const BAD_INTEGRITY: i32 = -1_765_328_353;
    pub(crate) const TKT_EXPIRED: i32 = -1_765_328_352;
    pub(crate) const TKT_NYV: i32 = -1_765_328_351;
    pub(crate) const REPEAT: i32 = -1_765_328_350;
    pub(crate) const NOT_US: i32 = -1_765_328_349;
    pub(crate) const BADMATCH: i32 = -1_765_328_348;
    pub(crate) const SKEW: i32 = -1_765_328_347;
    pub(crate) const BADVERSION: i32 = -1_765_328_345;
    pub(crate) const MSG_TYPE: i32 = -1_765_328_344;
    pub(crate) const MODIFIED: i32 = -1_765_328_343;
    pub(crate) const ILL_CR_TKT: i32 = -1_765_328_341;
    pub(crate) const BADKEYVER: i32 = -1_765_328_340;
    pub(crate) const NOKEY: i32 = -1_765_328_339;
    pub(crate) const INAPP_CKSUM: i32 = -1_765_328_334;
    pub(crate) const PATH_NOT_ACCEPTED: i32 = -1_765_328_333;
    pub(crate) const WRONG_PRINC: i32 = -1_765_328_240;
    pub(crate) const PROG_ETYPE_NOSUPP: i32 = -1_765_328_234;
    pub(crate) const RC_REPLAY: i32 = -1_765_328_221;
    /// The range of replay cache errors (`KRB5_RC_*`). It includes `RC_REPLAY`, which must therefore be
    /// matched first.
    pub(crate) const RC: std::ops::RangeInclusive<i32> = -1_765_328_225..=-1_765_328_212;
    pub(crate) const KT_NOTFOUND: i32 = -1_765_328_203;
    pub(crate) const BAD_ENCTYPE: i32 = -1_765_328_196;
    pub(crate) const KT_KVNONOTFOUND: i32 = -1_765_328_154;
    pub(crate) const NOPERM_ETYPE: i32 = -1_765_328_148;
}

/// Everything that is known about an AP-REQ that the library has rejected.
pub(super) struct RejectedApReq<'a> {
    /// The error that the library returned.
    pub error: Error,
    /// The unencrypted fields of the request.
    pub request: &'a ApReq<'a>,
    /// The keys that the library was given.
    pub keytab: &'a Keytab,
    /// The contents of the ticket, if any key in the keytab decrypts it. Keys of this server's service are
    /// tried first.
    pub decrypted: Option<&'a DecryptedTicket>,
    /// This server's service name.
    pub service: &'a str,
    /// The current time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
}

impl RejectedApReq<'_> {
    /// Determines why the request was rejected, and whether the client or the server is at fault.
    pub(crate) fn explain(&self) -> AuthError {
        let major = self.error.major.bits();
        let minor = self.error.minor as i32;
        // The minor status holds the libkrb5 error code, which is more specific than the routine error.
        let no = match (minor, (major >> 16) & 0xff) {
            (krb5::SKEW, _) => self.skew_refusal().into(),
            (krb5::REPEAT | krb5::RC_REPLAY, _) => self.library_refusal(Reason::KrbReplay).into(),
            (krb5::TKT_EXPIRED, _) | (_, routine::CREDENTIALS_EXPIRED) => self.expired_refusal().into(),
            (krb5::TKT_NYV, _) => self.not_yet_valid_refusal().into(),
            (krb5::ILL_CR_TKT | krb5::PATH_NOT_ACCEPTED, _) => {
                self.library_refusal(Reason::KrbTransit).into()
            }
            (krb5::ETYPE_NOSUPP | krb5::PROG_ETYPE_NOSUPP | krb5::NOPERM_ETYPE | krb5::BAD_ENCTYPE, _) => {
                self.library_refusal(Reason::KrbEnctype).into()
            }
            (
                krb5::BAD_INTEGRITY
                | krb5::NOT_US
                | krb5::BADKEYVER
                | krb5::NOKEY
                | krb5::WRONG_PRINC
                | krb5::KT_NOTFOUND
                | krb5::KT_KVNONOTFOUND,
                _,
            ) => self.explain_missing_key(),
            (code, _) if krb5::RC.contains(&code) => {
                let detail = format!("the replay cache cannot be used: {}", self.error);
                AuthError::Broken(AuthRefusal::new(Reason::KrbOther, detail))
            }
            (krb5::BADMATCH | krb5::BADVERSION | krb5::MSG_TYPE | krb5::MODIFIED | krb5::INAPP_CKSUM, _)
            | (_, routine::BAD_MECH | routine::DEFECTIVE_TOKEN) => {
                self.library_refusal(Reason::KrbBadToken).into()
            }
            // Small positive codes are `errno` values: the library could not open, read or write a file.
            (1..=200, _) => AuthError::Broken(self.file_refusal()),
            _ => self.library_refusal(Reason::KrbOther).into(),
        };
        // If the ticket could be decrypted, name the client in the refusal.
        match (no, self.decrypted) {
            (AuthError::Refused(refusal), Some(opened)) => {
                AuthError::Refused(refusal.with_peer_name(&opened.client))
            }
            (AuthError::Broken(refusal), Some(opened)) => {
                AuthError::Broken(refusal.with_peer_name(&opened.client))
            }
            (no, None) => no,
        }
    }

    /// Builds a refusal from the library's error message. This must run on the thread that got the error,
    /// because MIT Kerberos stores the message per thread and only until the next error.
    fn library_refusal(&self, reason: Reason) -> AuthRefusal {
        AuthRefusal::new(reason, format!("{}; ticket {}", self.error, self.describe_ticket()))
    }

    /// Builds the refusal for an I/O error in the library.
    fn file_refusal(&self) -> AuthRefusal {
        AuthRefusal::new(
            Reason::KrbOther,
            format!("krb5.conf or the replay cache cannot be used: {}", self.error),
        )
    }

    fn skew_refusal(&self) -> AuthRefusal {
        let stamped = self.decrypted.and_then(|o| o.client_time_ms);
        let detail = match stamped {
            Some(stamped) => format!(
                "client clock is {} this server's (the limit is clockskew in krb5.conf, 300 s by default)",
                describe_skew(stamped - self.now_ms)
            ),
            None => self.error.to_string(),
        };
        AuthRefusal::new(Reason::KrbSkew, detail)
    }

    fn expired_refusal(&self) -> AuthRefusal {
        let Some(opened) = self.decrypted else { return self.library_refusal(Reason::KrbTicketExpired) };
        let ago = self.now_ms / 1000 - opened.ends;
        AuthRefusal::new(
            Reason::KrbTicketExpired,
            format!("the ticket expired {ago} s ago; ticket {}", self.describe_ticket()),
        )
    }

    fn not_yet_valid_refusal(&self) -> AuthRefusal {
        let Some(opened) = self.decrypted else { return self.library_refusal(Reason::KrbTicketEarly) };
        let ahead = opened.begins - self.now_ms / 1000;
        AuthRefusal::new(
            Reason::KrbTicketEarly,
            format!("the ticket becomes valid in {ahead} s; ticket {}", self.describe_ticket()),
        )
    }

    /// Explains why the library found no key for the ticket. The mismatch may be in the principal, the
    /// encryption type, the key version or the key itself.
    fn explain_missing_key(&self) -> AuthError {
        let keytab = self.keytab;
        match self.decrypted {
            // A key in the keytab decrypts the ticket, but it belongs to another service.
            Some(opened) if names::primary(&opened.service) != self.service => {
                return wrong_service(&opened.service, self.service).into();
            }
            // Both the ticket and the authenticator decrypt correctly, so the library must have skipped the
            // key because krb5.conf does not permit its encryption type.
            Some(DecryptedTicket { client_time_ms: Some(_), .. }) => {
                let detail = format!(
                    "the keytab has the right key, but krb5.conf does not permit its encryption \
                         type; ticket {}",
                    self.describe_ticket()
                );
                return AuthRefusal::new(Reason::KrbEnctype, detail).into();
            }
            // The ticket decrypts but the authenticator does not, so the token was corrupted in transit.
            Some(_) => return self.library_refusal(Reason::KrbBadToken).into(),
            None => {}
        }
        let ticket = &self.request.ticket;
        let ours = |e: &&KeytabEntry| e.name == self.request.service && e.realm == self.request.realm;
        let keys: Vec<&KeytabEntry> = keytab.entries.iter().filter(ours).collect();
        if keys.is_empty() {
            let detail = format!(
                "ticket {}; the keytab has {}",
                self.describe_ticket(),
                format_list(&keytab.principals())
            );
            return AuthRefusal::new(Reason::KrbWrongService, detail).into();
        }
        let mut held: Vec<String> =
            keys.iter().map(|e| format!("kvno {} {}", e.kvno, enctype_name(e.enctype))).collect();
        held.dedup();
        let detail = format!(
            "ticket {}; for that principal, the keytab has {}",
            self.describe_ticket(),
            format_list(&held)
        );
        let numbers = || keys.iter().filter(|e| e.enctype == ticket.enctype).map(|e| e.kvno);
        match (ticket.kvno, numbers().max()) {
            (_, None) => AuthRefusal::new(Reason::KrbNoKey, detail).into(),
            // The KDC has a newer key than the keytab. The client is not at fault and should keep retrying,
            // because its ticket will be accepted once the keytab is updated.
            (Some(kvno), Some(newest)) if kvno > newest => {
                AuthError::Broken(AuthRefusal::new(Reason::KrbNoKey, detail))
            }
            (Some(kvno), _) if !numbers().any(|n| n == kvno) => {
                AuthRefusal::new(Reason::KrbNoKey, detail).into()
            }
            _ => AuthRefusal::new(Reason::KrbWrongKey, detail).into(),
        }
    }

    /// Describes the ticket by its unencrypted fields: service principal, key version and encryption type.
    fn describe_ticket(&self) -> String {
        let service = names::full(&self.request.service, &self.request.realm);
        let kvno = self.request.ticket.kvno.map_or_else(|| "none".to_owned(), |n| n.to_string());
        format!("for {service}, kvno {kvno}, {}", enctype_name(self.request.ticket.enctype))
    }
}

/// Builds the refusal for a ticket that was issued for the principal `ticket`, which does not belong to this
/// server's `service`.
pub(super) fn wrong_service(ticket: &str, service: &str) -> AuthRefusal {
    let detail = format!("the ticket is for {ticket}, but this server's service name is {service}");
    AuthRefusal::new(Reason::KrbWrongService, detail)
}

/// Formats a list for a message, and abbreviates it if it is long.
fn format_list(items: &[String]) -> String {
    const SHOWN: usize = 6;
    let shown = items.iter().take(SHOWN).map(String::as_str).collect::<Vec<_>>().join(", ");
    match items.len() {
        0 => "nothing".to_owned(),
        n if n > SHOWN => format!("{shown} and {} more", n - SHOWN),
        _ => shown,
    }
}

/// Formats a clock difference for use in a sentence, such as `412 s ahead of`.
fn describe_skew(ms: i64) -> String {
    let seconds = ms.unsigned_abs() / 1000;
    if ms >= 0 { format!("{seconds} s ahead of") } else { format!("{seconds} s behind") }
}

#[cfg(test)]
mod tests;

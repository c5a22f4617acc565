//! Obtains real tickets through libkrb5, as a server or a client would.
//!
//! # Invariants
//!
//! * Once the KDC has rejected a key, no further key is presented. Several names may belong to one account, and each
//!   rejection brings it closer to being locked.
//! * The user's ticket cache is only read.

use std::path::Path;

use super::kdc::now;
use crate::kerberos::TicketKey;
use crate::kerberos::keytab::KeytabEntry;
use crate::kerberos::krb5_ffi::{self, KrbError, MemoryCache};
use crate::kerberos::tickets::ServiceTicket;

pub(super) enum LoginOutcome {
    /// The KDC may have issued the ticket to another name than the requested one.
    Accepted {
        issued_to: String,
    },
    Failed(KrbError),
    NotTried,
}

/// The ticket-granting tickets of one run.
pub(super) struct DoctorTickets {
    /// Each ticket with its client principal. That of the user comes first.
    granting: Vec<(String, MemoryCache)>,
    has_rejection: bool,
}

impl DoctorTickets {
    /// Starts with the ticket in the user's default cache, if it is valid.
    pub(super) fn of_user() -> DoctorTickets {
        let valid = krb5_ffi::read_tgt(None).ok().filter(|tgt| tgt.end > now());
        let copy = valid.and_then(|tgt| Some((tgt.principal, krb5_ffi::copy_tgt(None).ok()?)));
        DoctorTickets { granting: Vec::from_iter(copy), has_rejection: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.granting.is_empty()
    }

    pub(super) fn has_rejection(&self) -> bool {
        self.has_rejection
    }

    pub(super) fn log_in(&mut self, principal: &str, keytab: &Path) -> LoginOutcome {
        if self.has_rejection {
            return LoginOutcome::NotTried;
        }
        match krb5_ffi::login(principal, keytab) {
            Ok((cache, tgt)) => {
                self.granting.push((tgt.principal.clone(), cache));
                LoginOutcome::Accepted { issued_to: tgt.principal }
            }
            Err(error) => {
                self.has_rejection = error.is_wrong_key();
                LoginOutcome::Failed(error)
            }
        }
    }

    /// Records the rejection of a key that was presented without libkrb5.
    pub(super) fn record_rejection(&mut self) {
        self.has_rejection = true;
    }

    /// Requests a ticket for `service`, and tries `keys` on it. Returns `None` without a ticket-granting ticket.
    pub(super) fn request(&self, service: &str, keys: &[KeytabEntry]) -> Option<Result<TicketKey, KrbError>> {
        self.try_clients(service, |_, cache| TicketKey::request(cache, service, keys.iter()))
    }

    /// Requests a ticket that can be presented to `service`. Returns `None` without a ticket-granting ticket.
    pub(super) fn service_ticket(&self, service: &str) -> Option<Result<ServiceTicket, KrbError>> {
        self.try_clients(service, |client, cache| ServiceTicket::request(client, Some(cache.name()), service))
    }

    fn try_clients<T>(
        &self,
        service: &str,
        request: impl Fn(&str, &MemoryCache) -> Result<T, KrbError>,
    ) -> Option<Result<T, KrbError>> {
        // A ticket of the service's own realm does not depend on a trust. The KDC may refuse one client and serve
        // another, for example if only the latter has used pre-authentication.
        let local = self.granting.iter().rev().filter(|(client, _)| realm_of(client) == realm_of(service));
        let mut result = None;
        for (client, cache) in local {
            result = Some(request(client, cache));
            if !matches!(&result, Some(Err(error)) if error.kdc_code().is_some()) {
                break;
            }
        }
        result.or_else(|| self.granting.first().map(|(client, cache)| request(client, cache)))
    }
}

pub(super) fn realm_of(principal: &str) -> &str {
    principal.rsplit_once('@').map_or("", |(_, realm)| realm)
}

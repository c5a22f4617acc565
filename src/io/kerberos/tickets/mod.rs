//! Keeps a valid ticket-granting ticket available for authenticating to servers.
//!
//! The ticket is either obtained with a keytab or read from an external cache that another program, such as
//! `kinit`, has filled. A background thread renews it before it expires. Everything is done through libkrb5:
//! no external command is run, and there is no password prompt.
//!
//! # Invariants
//!
//! * The ticket-granting ticket in an external cache is never replaced. A renewed ticket is stored in this
//!   process's memory. GSSAPI may still add service tickets to the external cache.
//! * An expired ticket is never handed out. The caller gets an error with the remedy instead.
//! * A ticket stays in use until a new one has been obtained, because the KDC may be down.

mod failure;
mod plan;

pub(crate) use failure::failure;
pub(crate) use plan::{TicketAction, TicketLifetime};

use super::krb5_ffi::{self, IssuedTicket, KrbError, MemoryCache, Tgt};
use super::store::KeytabFile;
use super::{lockout, names, token};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::limits::TICKET_CHECK_MIN_S;
use crate::os::clock::unix_seconds;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

/// Where the tickets come from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TicketSource {
    /// Tickets are obtained from the KDC with a key from a keytab.
    Keytab {
        /// The path of the keytab.
        path: PathBuf,
        /// The principal to authenticate as.
        principal: String,
    },
    /// Tickets are read from an external cache of any type that libkrb5 supports, such as `FILE`, `DIR`,
    /// `KEYRING`, `KCM` or `MEMORY`.
    Cache {
        /// The name of the cache. `None` selects the user's default cache.
        name: Option<String>,
        /// The principal that the tickets must belong to, if one is configured.
        principal: Option<String>,
    },
}

/// A ticket that is ready for use. It is a ticket-granting ticket, except in a `ServiceTicket`.
#[derive(Clone, Debug)]
pub struct ValidTicket {
    /// The client principal.
    pub principal: String,
    /// When the ticket expires, in seconds since the Unix epoch.
    pub ends: i64,
    cache: Option<String>,
    /// If the ticket is in an in-memory cache, this keeps that cache from being destroyed while it is in use.
    _own: Option<Arc<MemoryCache>>,
}

impl ValidTicket {
    /// Returns the name of the cache that holds the ticket. `None` means the default cache.
    pub fn cache(&self) -> Option<&str> {
        self.cache.as_deref()
    }

    /// Uses this ticket-granting ticket to obtain a ticket for the principal `service`. May block on the KDC.
    pub(crate) fn service_ticket(&self, service: String) -> Result<ServiceTicket, AuthRefusal> {
        ServiceTicket::request(&self.principal, self.cache(), &service)
            .map_err(|e| failure(&e, &format!("requesting a ticket for {service}")))
    }
}

/// A ticket for one server. Its cache has no ticket-granting ticket, so using it never contacts the KDC.
#[derive(Clone, Debug)]
pub struct ServiceTicket {
    /// The server's principal.
    pub service: String,
    pub ticket: ValidTicket,
    /// The version of the server's key that the ticket is encrypted with, if the KDC names it.
    pub key_version: Option<u32>,
}

impl ServiceTicket {
    /// Obtains a ticket for `service` with the ticket-granting ticket of `client` in `granting`. May block on the KDC.
    pub fn request(client: &str, granting: Option<&str>, service: &str) -> Result<ServiceTicket, KrbError> {
        let IssuedTicket { cache, ends, encoded } = krb5_ffi::service_ticket(granting, service)?;
        let ticket = ValidTicket {
            principal: client.to_owned(),
            ends,
            cache: Some(cache.name().to_owned()),
            _own: Some(Arc::new(cache)),
        };
        let key_version = token::ticket(&encoded).and_then(|sealed| sealed.kvno);
        Ok(ServiceTicket { service: service.to_owned(), ticket, key_version })
    }

    /// Returns when the ticket expires, in seconds since the Unix epoch.
    pub(crate) fn ends(&self) -> i64 {
        self.ticket.ends
    }
}

/// Provides tickets from one source, and keeps them valid until it is dropped.
#[derive(Debug)]
pub struct Tickets {
    inner: Arc<SharedTickets>,
    /// Closing this channel stops the renewal thread.
    _running: Sender<()>,
    /// The receiving end of that channel. It is stored here until the renewal thread is started.
    unstarted: Mutex<Option<Receiver<()>>>,
}

/// The state that is shared with the renewal thread.
#[derive(Debug)]
struct SharedTickets {
    source: TicketSource,
    /// The keytab of the source, once it has been usable.
    keytab: OnceLock<Arc<KeytabFile>>,
    state: Mutex<TicketState>,
}

#[derive(Debug, Default)]
struct TicketState {
    /// The in-memory cache and its ticket, once this process has obtained or renewed one.
    own: Option<(Arc<MemoryCache>, Tgt)>,
}

impl Tickets {
    /// Creates a provider for `source`. Nothing is read until the first call to [`Tickets::ready`].
    pub fn new(source: TicketSource) -> Tickets {
        let (sender, receiver) = channel();
        Tickets {
            inner: Arc::new(SharedTickets { source, keytab: OnceLock::new(), state: Mutex::default() }),
            _running: sender,
            unstarted: Mutex::new(Some(receiver)),
        }
    }

    /// Returns a valid ticket, after obtaining or renewing one if necessary. The first successful call starts
    /// the renewal thread. May block on the KDC.
    ///
    /// # Errors
    ///
    /// Fails if a ticket is needed and cannot be obtained. The refusal gives the cause and the remedy.
    pub fn ready(&self) -> Result<ValidTicket, AuthRefusal> {
        let ready = self.inner.refresh(&mut self.inner.lock(), unix_seconds())?;
        if let Some(running) = self.unstarted.lock().unwrap_or_else(PoisonError::into_inner).take() {
            let inner = Arc::downgrade(&self.inner);
            let named = std::thread::Builder::new().name("tickets".to_owned());
            // If the thread cannot be spawned, this method still renews the tickets on demand.
            let _ = named.spawn(move || run_renewal_thread(&inner, &running));
        }
        Ok(ready)
    }

    /// Obtains a new ticket-granting ticket now, and renews or keeps the current one if that fails. Blocks on the
    /// KDC.
    ///
    /// # Errors
    ///
    /// Fails if a keytab yields no ticket, even if the renewal succeeds, because a restart would need the keytab.
    pub(crate) fn replace(&self) -> Result<(), AuthRefusal> {
        self.inner.replace()
    }
}

/// The body of the renewal thread. It renews the tickets when they are due, until the [`Tickets`] value is
/// dropped.
fn run_renewal_thread(tickets: &Weak<SharedTickets>, running: &Receiver<()>) {
    let mut wait = TICKET_CHECK_MIN_S;
    while running.recv_timeout(Duration::from_secs(wait)) == Err(RecvTimeoutError::Timeout) {
        let Some(inner) = tickets.upgrade() else { return };
        let now = unix_seconds();
        // An error is not logged here. The next caller of `ready` tries again and receives it.
        wait = match inner.refresh(&mut inner.lock(), now) {
            Ok(ready) => ready.next_check_in(now),
            Err(_) => TICKET_CHECK_MIN_S,
        };
    }
}

impl ValidTicket {
    fn next_check_in(&self, now: i64) -> u64 {
        TicketLifetime { start: now, end: self.ends, renew_till: None }.next_check_in(now)
    }
}

impl SharedTickets {
    fn lock(&self) -> MutexGuard<'_, TicketState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Obtains or renews the ticket if that is due at `now`, and returns the best one available.
    fn refresh(&self, state: &mut TicketState, now: i64) -> Result<ValidTicket, AuthRefusal> {
        let foreign = self.external_ticket(state)?;
        // Choose the action based on the ticket that expires last. The external one is newer if the user has
        // run `kinit` since the last renewal.
        let known = match (&state.own, &foreign) {
            (Some((_, own)), Some(foreign)) if own.end >= foreign.end => Some(own),
            (_, Some(foreign)) => Some(foreign),
            (own, None) => own.as_ref().map(|(_, tgt)| tgt),
        };
        let keytab = matches!(self.source, TicketSource::Keytab { .. });
        let plan = known.map_or(TicketAction::Login, |tgt| life(tgt).plan(now, keytab));
        let ours = known.is_some_and(|k| state.own.as_ref().is_some_and(|(_, own)| own == k));
        match plan {
            TicketAction::Keep => {}
            TicketAction::Renew => self.renew(state, ours, now)?,
            TicketAction::Login => self.login_or_keep(state, now)?,
            TicketAction::Expired => return Err(expired_refusal(known, now)),
        }
        self.best(state, foreign).ok_or_else(|| expired_refusal(None, now))
    }

    /// Switches to a new in-memory cache, which discards the cached service tickets.
    ///
    /// The lock is not held while the KDC is contacted, so an unreachable KDC does not delay authentications
    /// that the old tickets are still good for.
    fn replace(&self) -> Result<(), AuthRefusal> {
        let own = self.lock().own.as_ref().map(|(cache, _)| Arc::clone(cache));
        let fresh = match &self.source {
            TicketSource::Keytab { .. } => self.login().map(Some),
            TicketSource::Cache { name, .. } => Ok(renew_cache(name.as_deref()).ok()),
        };
        // Renewal needs no long-term key, so it works even if this host's keytab is out of date.
        let next = fresh.clone().ok().flatten().or_else(|| renew_cache(Some(own?.name())).ok());
        if next.is_some() {
            self.lock().own = next;
        }
        fresh.map(drop)
    }

    /// Reads the ticket from the external cache. Returns `None` if the source is a keytab.
    fn external_ticket(&self, state: &TicketState) -> Result<Option<Tgt>, AuthRefusal> {
        let TicketSource::Cache { name, principal } = &self.source else { return Ok(None) };
        let found = match krb5_ffi::read_tgt(name.as_deref()) {
            Ok(found) => found,
            // The in-memory ticket remains usable even if the external cache that it came from has been
            // removed.
            Err(_) if state.own.is_some() => return Ok(None),
            Err(e) => return Err(failure(&e, &cache_name(name.as_deref()))),
        };
        match principal {
            Some(wanted) if !principal_matches(&found.principal, wanted) => Err(AuthRefusal::new(
                Reason::KrbOther,
                format!(
                    "{} holds tickets for {} instead of {wanted}; run kinit {wanted}, or select another \
                     cache",
                    cache_name(name.as_deref()),
                    found.principal
                ),
            )),
            _ => Ok(Some(found)),
        }
    }

    /// Obtains a new ticket-granting ticket from the KDC. This is possible only with a keytab.
    fn login(&self) -> Result<(Arc<MemoryCache>, Tgt), AuthRefusal> {
        match &self.source {
            TicketSource::Keytab { path, principal } => self.login_with_keytab(path, principal),
            TicketSource::Cache { name, .. } => {
                let text = format!("{} holds no ticket; run kinit", cache_name(name.as_deref()));
                Err(AuthRefusal::new(Reason::KrbTicketExpired, text))
            }
        }
    }

    fn login_with_keytab(
        &self,
        path: &Path,
        principal: &str,
    ) -> Result<(Arc<MemoryCache>, Tgt), AuthRefusal> {
        // Check the keytab first. If the KDC is unreachable too, libkrb5 would report only that.
        if self.keytab.get().is_none() {
            std::fs::File::open(path).map_err(|e| {
                let remedy = "check that the file exists and that this user can read it";
                AuthRefusal::new(Reason::KrbKeytab, format!("{}: {e}; {remedy}", path.display()))
                    .with_peer_name(principal)
            })?;
            if let Ok(file) = KeytabFile::open_for_login(path, principal) {
                self.keytab.get_or_init(|| file);
            }
        }
        let held = self.keytab.get().map(|file| file.current()).unwrap_or_default();
        // libkrb5 matches the principal case-sensitively, so use the spelling from the keytab.
        let spelled = held.find_principal(principal).map_or(principal.to_owned(), |entry| {
            let default_realm = (!principal.contains('@')).then(krb5_ffi::default_realm).and_then(Result::ok);
            names::full(&entry.name, default_realm.as_ref().unwrap_or(&entry.realm))
        });
        let result = match self.keytab.get() {
            Some(file) => file.login(&spelled),
            None => krb5_ffi::login(&spelled, path),
        };
        let what = format!("authenticating as {principal} with the keytab {}", path.display());
        result.map(|(cache, tgt)| (Arc::new(cache), tgt)).map_err(|e| failure(&e, &what))
    }

    /// Replaces the in-memory ticket with a new one from the KDC. The KDC may be down temporarily, so a
    /// failure is logged but not returned as an error while the current ticket is still valid.
    fn login_or_keep(&self, state: &mut TicketState, now: i64) -> Result<(), AuthRefusal> {
        let is_valid = state.own.as_ref().is_some_and(|(_, own)| now < own.end);
        match self.login() {
            Ok(own) => state.own = Some(own),
            Err(refusal) if is_valid => {
                let detail = refusal.detail;
                tracing::warn!(detail, "cannot obtain a new ticket; using the current one until it expires");
            }
            Err(refusal) => return Err(refusal),
        }
        Ok(())
    }

    /// Renews the ticket: the in-memory one if `ours` is true, and the external one otherwise.
    ///
    /// If renewal fails and the source is a keytab, a new ticket is requested instead. An error is returned
    /// only if that fails too and the current ticket has expired. With an external cache, a failure is only
    /// logged.
    fn renew(&self, state: &mut TicketState, ours: bool, now: i64) -> Result<(), AuthRefusal> {
        let from = match (&self.source, &state.own) {
            (_, Some((own, _))) if ours => Some(own.name().to_owned()),
            (TicketSource::Cache { name, .. }, _) => name.clone(),
            (TicketSource::Keytab { .. }, _) => None,
        };
        match renew_cache(from.as_deref()) {
            Ok(renewed) => state.own = Some(renewed),
            Err(e) => match &self.source {
                TicketSource::Keytab { .. } => self.login_or_keep(state, now)?,
                TicketSource::Cache { name, .. } => {
                    tracing::warn!(cause = %e, cache = %cache_name(name.as_deref()), "a ticket could not be renewed");
                }
            },
        }
        Ok(())
    }

    /// Returns whichever of the in-memory and the external ticket expires last.
    fn best(&self, state: &TicketState, foreign: Option<Tgt>) -> Option<ValidTicket> {
        let own = state.own.as_ref();
        match (own, foreign) {
            (Some((cache, own)), foreign) if foreign.as_ref().is_none_or(|f| own.end >= f.end) => {
                Some(ValidTicket {
                    principal: own.principal.clone(),
                    ends: own.end,
                    cache: Some(cache.name().to_owned()),
                    _own: Some(cache.clone()),
                })
            }
            (_, Some(foreign)) => {
                let TicketSource::Cache { name, .. } = &self.source else { return None };
                Some(ValidTicket {
                    principal: foreign.principal,
                    ends: foreign.end,
                    cache: name.clone(),
                    _own: None,
                })
            }
            (_, None) => None,
        }
    }
}

fn renew_cache(name: Option<&str>) -> Result<(Arc<MemoryCache>, Tgt), KrbError> {
    let (cache, tgt) = krb5_ffi::renew(name)?;
    lockout::record_renewal(&tgt.principal, &cache);
    Ok((Arc::new(cache), tgt))
}

fn life(tgt: &Tgt) -> TicketLifetime {
    TicketLifetime { start: tgt.start, end: tgt.end, renew_till: tgt.renew_till }
}

fn cache_name(name: Option<&str>) -> String {
    name.map_or_else(|| "the default ticket cache".to_owned(), |name| format!("the ticket cache {name}"))
}

/// Returns whether the principal `full` is the `wanted` one, which may be given without a realm.
fn principal_matches(full: &str, wanted: &str) -> bool {
    full == wanted || (!wanted.contains('@') && full.rsplit_once('@').is_some_and(|(name, _)| name == wanted))
}

fn expired_refusal(tgt: Option<&Tgt>, now: i64) -> AuthRefusal {
    match tgt {
        Some(tgt) => AuthRefusal::new(
            Reason::KrbTicketExpired,
            format!("the ticket expired {} s ago; run kinit, or use a keytab", now.saturating_sub(tgt.end)),
        )
        .with_peer_name(&*tgt.principal),
        None => AuthRefusal::new(Reason::KrbTicketExpired, "there is no ticket; run kinit, or use a keytab"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principal_matches_with_or_without_realm() {
        assert!(
            principal_matches("a@R", "a@R")
                && principal_matches("a@R", "a")
                && principal_matches("a/h@R", "a/h")
        );
        assert!(
            !principal_matches("a@R", "a@S")
                && !principal_matches("ab@R", "a")
                && !principal_matches("a/h@R", "a")
        );
    }

    #[test]
    fn missing_cache_is_reported_with_the_remedy() {
        let source = TicketSource::Cache { name: Some("FILE:/nonexistent/cc".into()), principal: None };
        let refusal = Tickets::new(source).ready().unwrap_err();
        assert!(
            refusal.detail.contains("/nonexistent/cc") && refusal.detail.contains("kinit"),
            "{refusal:?}"
        );
    }

    #[test]
    fn a_keytab_that_is_not_there_is_named() {
        let source =
            TicketSource::Keytab { path: "/nonexistent/keytab".into(), principal: "a@NOWHERE".into() };
        let refusal = Tickets::new(source).ready().unwrap_err();
        assert_eq!(refusal.reason, Reason::KrbKeytab, "{refusal:?}");
        assert!(refusal.detail.contains("/nonexistent/keytab"), "{refusal:?}");
    }

    #[test]
    fn a_ticket_that_cannot_be_replaced_is_used_until_it_expires() {
        let source =
            TicketSource::Keytab { path: "/nonexistent/keytab".into(), principal: "a@NOWHERE".into() };
        let tickets = SharedTickets { source, keytab: OnceLock::new(), state: Mutex::default() };
        let tgt = Tgt { principal: "a@NOWHERE".into(), start: 1000, end: 2000, renew_till: None };
        let mut state = TicketState { own: Some((Arc::new(MemoryCache::empty()), tgt)) };
        assert_eq!(tickets.refresh(&mut state, 1999).unwrap().ends, 2000);
        assert_eq!(tickets.refresh(&mut state, 2000).unwrap_err().reason, Reason::KrbKeytab);
    }
}

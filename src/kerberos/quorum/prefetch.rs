//! Obtains service tickets for all members in advance, so that an election needs neither the KDC nor DNS.
//!
//! Each ticket is stored in a cache of its own, together with the principal that the member's host was mapped
//! to. It therefore outlasts the renewal of the ticket-granting ticket, which starts an empty cache.
//!
//! # Invariants
//!
//! * No lock is held while the KDC or DNS is contacted.
//! * A ticket is used until it expires or its replacement has been obtained.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::{info, warn};

use super::HostNaming;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::initiator::{Conversation, Initiator, ServiceRule};
use crate::kerberos::tickets::{ServiceTicket, TicketOffer, ValidTicket, unix_seconds};
use crate::limits::TICKET_REPLACE_PAUSE_S;

/// Number of times per ticket lifetime that a member replaces its tickets for the other members. With four,
/// elections work during a KDC outage of up to three quarters of that lifetime.
const PEER_TICKET_RENEWALS: i64 = 4;

/// Maximum interval between two checks of those tickets, and between two attempts to obtain one, in seconds.
const PEER_TICKET_CHECK_MAX_S: u64 = 60;

/// Maps the host of a member to its principal.
#[derive(Debug)]
pub(super) struct MemberNaming {
    /// `quorum.auth.kerberos.servicePrincipal`.
    pub service: String,
    pub realm: Option<String>,
    pub hosts: HostNaming,
}

impl MemberNaming {
    fn rule(&self, name: &str) -> ServiceRule {
        ServiceRule::between_servers(&self.service, name, self.realm.clone())
    }

    /// Obtains a ticket for the first known name of `host` that has a principal, and returns it with its rule.
    /// `previous` is the rule of the ticket that is being replaced, and is the last resort.
    fn ticket(
        &self,
        granting: &ValidTicket,
        host: &str,
        previous: Option<ServiceRule>,
    ) -> Result<(ServiceTicket, ServiceRule), AuthRefusal> {
        let mut rules: Vec<ServiceRule> = self.hosts.names(host).iter().map(|name| self.rule(name)).collect();
        rules.extend(previous.filter(|rule| !rules.contains(rule)));
        rules.dedup();
        let fetch = |rule: ServiceRule| {
            Ok((granting.service_ticket(Initiator::principal_of(granting, &rule, host))?, rule))
        };
        let mut attempts = rules.into_iter().map(fetch);
        let preferred = attempts.next().expect("a host has at least its configured name");
        preferred.or_else(|refusal| attempts.find_map(Result::ok).ok_or(refusal))
    }
}

#[derive(Debug, Clone)]
struct PrefetchedTicket {
    ticket: ServiceTicket,
    rule: ServiceRule,
    /// When to replace the ticket, in seconds since the Unix epoch.
    due: i64,
}

/// The state that is shared with the prefetch thread.
#[derive(Debug)]
struct PeerTickets {
    initiator: Initiator,
    naming: MemberNaming,
    /// The host of every member, with its ticket once one has been obtained.
    by_host: Mutex<BTreeMap<String, Option<PrefetchedTicket>>>,
}

/// Authenticates this member to other members.
#[derive(Debug)]
pub struct LearnerLogin {
    tickets: Arc<PeerTickets>,
    /// Asks the prefetch thread to replace all tickets. Closing the channel stops that thread.
    requests: Arc<SyncSender<()>>,
    /// The receiving end of `requests`, until the prefetch thread is started.
    unstarted: Mutex<Option<Receiver<()>>>,
}

impl LearnerLogin {
    pub(super) fn new(initiator: Initiator, naming: MemberNaming) -> LearnerLogin {
        let (sender, receiver) = sync_channel(1);
        LearnerLogin {
            tickets: Arc::new(PeerTickets { initiator, naming, by_host: Mutex::default() }),
            requests: Arc::new(sender),
            unstarted: Mutex::new(Some(receiver)),
        }
    }

    /// Starts an authentication to the member at `host`. Blocks on the KDC or on DNS only if there is no valid
    /// prefetched ticket for that member.
    ///
    /// # Errors
    ///
    /// Fails if there are no usable credentials.
    pub fn begin(&self, host: &str) -> Result<Conversation, AuthRefusal> {
        let PeerTickets { initiator, naming, by_host } = &*self.tickets;
        let prefetched = by_host.lock().get(host).cloned().flatten();
        if let Some(held) = prefetched.filter(|held| unix_seconds() < held.ticket.ends()) {
            return initiator.begin_with(held.ticket, TicketOffer::new(&self.requests));
        }
        let (Some(source), HostNaming::Canonical) = (initiator.tickets(), naming.hosts) else {
            return initiator.begin_for(&naming.rule(host), host);
        };
        let granting = source.ready()?;
        if !naming.hosts.is_resolved(host) {
            naming.hosts.refresh(host);
        }
        let (ticket, _) = naming.ticket(&granting, host, None)?;
        initiator.begin_with(ticket, source.offer())
    }

    /// Sets the hosts for which tickets are kept ready. The tickets are obtained in the background.
    pub(crate) fn set_hosts<'a>(&self, hosts: impl Iterator<Item = &'a str>) {
        if self.tickets.initiator.tickets().is_none() {
            return;
        }
        let mut by_host = self.tickets.by_host.lock();
        let previous = std::mem::take(&mut *by_host);
        by_host.extend(hosts.map(|host| (host.to_owned(), previous.get(host).cloned().flatten())));
        let has_new_host = by_host.keys().any(|host| !previous.contains_key(host));
        drop(by_host);
        if let Some(requests) = self.unstarted.lock().take() {
            let tickets = Arc::downgrade(&self.tickets);
            let thread = std::thread::Builder::new().name("peer-tickets".to_owned());
            if let Err(e) = thread.spawn(move || run_prefetch_thread(&tickets, &requests)) {
                warn!(
                    "cannot start the thread that obtains tickets in advance: {e}; elections will need the KDC"
                );
            }
        } else if has_new_host {
            // If the channel is full, a replacement has already been requested.
            let _ = self.requests.try_send(());
        }
    }
}

/// Keeps the tickets up to date until the [`LearnerLogin`] is dropped.
fn run_prefetch_thread(tickets: &Weak<PeerTickets>, requests: &Receiver<()>) {
    let mut replace_all = false;
    // The delay after the latest round in seconds, if that round failed.
    let mut backoff: Option<u64> = None;
    while let Some(tickets) = tickets.upgrade() {
        match (tickets.fetch_due(replace_all), backoff.take()) {
            (Ok(()), None) => {}
            (Ok(()), Some(_)) => info!("obtained Kerberos tickets for all members"),
            (Err(_), Some(delay)) => backoff = Some((delay * 2).min(PEER_TICKET_CHECK_MAX_S)),
            (Err(refusal), None) => {
                warn!(
                    detail = refusal.detail,
                    "cannot obtain a Kerberos ticket for a member in advance; any current ticket is used until it expires"
                );
                backoff = Some(TICKET_REPLACE_PAUSE_S);
            }
        }
        if replace_all {
            // If a rejection has another cause, new tickets will be rejected too. Do not flood the KDC.
            std::thread::sleep(Duration::from_secs(TICKET_REPLACE_PAUSE_S));
        }
        let wait = tickets.seconds_until_next_round(backoff);
        drop(tickets);
        replace_all = requests.recv_timeout(Duration::from_secs(wait)).is_ok();
    }
}

impl PeerTickets {
    fn seconds_until_next_round(&self, backoff: Option<u64>) -> u64 {
        let now = unix_seconds();
        let overdue = backoff.unwrap_or(1);
        let wait = |held: &Option<PrefetchedTicket>| match held {
            Some(held) if held.due > now => held.due.abs_diff(now),
            _ => overdue,
        };
        self.by_host.lock().values().map(wait).fold(PEER_TICKET_CHECK_MAX_S, u64::min)
    }

    /// Obtains the tickets that are missing or due. A failure for one member does not affect the others.
    fn fetch_due(&self, replace_all: bool) -> Result<(), AuthRefusal> {
        let now = unix_seconds();
        let mut due = self.by_host.lock().clone();
        due.retain(|_, held| replace_all || held.as_ref().is_none_or(|held| held.due <= now));
        let Some(source) = self.initiator.tickets().filter(|_| !due.is_empty()) else { return Ok(()) };
        due.keys().for_each(|host| self.naming.hosts.refresh(host));
        if due.values().any(Option::is_some) {
            // A service ticket expires no later than the ticket-granting ticket that it was obtained with.
            // If that one cannot be replaced, it may still be good for a new service ticket.
            let _ = source.replace();
        }
        let granting = source.ready()?;
        let mut outcome = Ok(());
        for (host, held) in due {
            match self.naming.ticket(&granting, &host, held.map(|held| held.rule)) {
                Ok((ticket, rule)) => {
                    let interval = (ticket.ends() - now) / PEER_TICKET_RENEWALS;
                    let due = now + interval.max(TICKET_REPLACE_PAUSE_S.cast_signed());
                    let fetched = PrefetchedTicket { ticket, rule, due };
                    // The old ticket is dropped after the lock is released, because that reads krb5.conf.
                    let _old = self.by_host.lock().get_mut(&host).and_then(|held| held.replace(fetched));
                }
                Err(refusal) => outcome = Err(refusal),
            }
        }
        outcome
    }
}

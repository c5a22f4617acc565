//! Chooses among the service tickets that a member holds for another member.
//!
//! After a key change at the KDC, a new ticket works only if the other member already has the new keytab, and
//! an old one only until that member has discarded the old key. A refusal does not say which is the case, so
//! both tickets are kept, and a refused one goes to the end of the line.

/// The most tickets that are kept for one member.
const MAX_TICKETS: usize = 4;

/// Identifies a ticket among those for one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TicketId(u64);

#[derive(Debug)]
struct Entry<T> {
    id: TicketId,
    ticket: T,
    key_version: Option<u32>,
    /// In seconds since the Unix epoch.
    ends: i64,
}

#[derive(Debug)]
pub(super) struct HeldTickets<T> {
    /// In the order in which they are offered.
    entries: Vec<Entry<T>>,
    last_accepted: Option<TicketId>,
    added: u64,
}

impl<T> Default for HeldTickets<T> {
    fn default() -> HeldTickets<T> {
        HeldTickets { entries: Vec::new(), last_accepted: None, added: 0 }
    }
}

impl<T> HeldTickets<T> {
    /// Returns the ticket to offer at `now`.
    pub(super) fn best(&self, now: i64) -> Option<(TicketId, &T)> {
        self.entries.iter().find(|entry| now < entry.ends).map(|entry| (entry.id, &entry.ticket))
    }

    /// Returns the ticket that was obtained last, even if it has expired.
    pub(super) fn latest(&self) -> Option<&T> {
        self.entries.iter().max_by_key(|entry| entry.id.0).map(|entry| &entry.ticket)
    }

    /// Adds a ticket, and returns the one that it displaces.
    ///
    /// It takes the place of a ticket for the same key, so that a refused key does not come first again. The
    /// last accepted ticket always stays, because a principal that is created again reuses version numbers.
    pub(super) fn add(&mut self, ticket: T, key_version: Option<u32>, ends: i64) -> Option<T> {
        self.added += 1;
        let new = Entry { id: TicketId(self.added), ticket, key_version, ends };
        let is_spare = |entry: &Entry<T>| Some(entry.id) != self.last_accepted;
        if let Some(at) = self.entries.iter().position(|old| is_spare(old) && old.key_version == key_version)
        {
            return Some(std::mem::replace(&mut self.entries[at], new).ticket);
        }
        let last_spare =
            self.entries.iter().rposition(is_spare).filter(|_| self.entries.len() == MAX_TICKETS);
        let displaced = last_spare.map(|at| self.entries.remove(at).ticket);
        self.entries.insert(0, new);
        displaced
    }

    pub(super) fn record_acceptance(&mut self, id: TicketId) {
        self.last_accepted = Some(id);
    }

    pub(super) fn record_refusal(&mut self, id: TicketId) {
        if let Some(at) = self.entries.iter().position(|entry| entry.id == id) {
            self.entries[at..].rotate_left(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offers the best ticket to a member that accepts only `good`, and returns that ticket.
    fn offer(held: &mut HeldTickets<&'static str>, good: &str) -> &'static str {
        let (id, &ticket) = held.best(0).unwrap();
        if ticket.starts_with(good) {
            held.record_acceptance(id)
        } else {
            held.record_refusal(id)
        }
        ticket
    }

    #[test]
    fn the_old_and_the_new_key_each_cost_one_refusal() {
        for (new_version, was_used) in [(2, false), (2, true), (1, true)] {
            let mut held = HeldTickets::default();
            held.add("old", Some(1), 100);
            if was_used {
                offer(&mut held, "old");
            }
            held.add("new 1", Some(new_version), 200);
            assert_eq!(offer(&mut held, "old"), "new 1");
            held.add("new 2", Some(new_version), 200);
            assert_eq!([offer(&mut held, "old"), offer(&mut held, "old")], ["old"; 2]);
            assert_eq!(held.best(100).map(|(_, ticket)| *ticket), Some("new 2"));
            assert_eq!([offer(&mut held, "new"), offer(&mut held, "new")], ["old", "new 2"]);
        }
    }

    #[test]
    fn many_key_changes_do_not_displace_the_accepted_ticket() {
        let mut held = HeldTickets::default();
        held.add("old", Some(1), 100);
        offer(&mut held, "old");
        for version in 2..20 {
            held.add("new", Some(version), 200);
        }
        assert_eq!([(); MAX_TICKETS].map(|()| offer(&mut held, "old")), ["new", "new", "new", "old"]);
    }
}

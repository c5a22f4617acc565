//! Decides when to renew or replace a ticket-granting ticket. The decision depends only on the times that the
//! caller passes in.

use crate::limits::TICKET_CHECK_MIN_S;

/// Maximum interval between two checks of whether a Kerberos ticket needs renewal, in seconds. It ensures
/// that a change of the system clock does not let a ticket expire unnoticed.
const TICKET_CHECK_MAX_S: u64 = 600;

/// The validity of a ticket. Times are in seconds since the Unix epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TicketLifetime {
    /// When the ticket becomes valid.
    pub start: i64,
    /// When the ticket expires.
    pub end: i64,
    /// The deadline for renewing the ticket, or `None` if it is not renewable.
    pub renew_till: Option<i64>,
}

/// What to do with a ticket.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TicketAction {
    /// Keep using the ticket.
    Keep,
    Renew,
    /// Obtain a new ticket with the keytab.
    Login,
    /// The ticket has expired, and there is no keytab to obtain a new one with.
    Expired,
}

impl TicketLifetime {
    /// Returns the time at which 80% of the lifetime has passed. The Java client renews at the same point.
    pub(crate) fn due(self) -> i64 {
        let length = self.end.saturating_sub(self.start).max(0);
        self.start.saturating_add(length / 5 * 4)
    }

    /// Decides what to do at `now`. `keytab` is true if a keytab is available to obtain a new ticket.
    pub(crate) fn plan(self, now: i64, keytab: bool) -> TicketAction {
        let alive = now < self.end;
        if alive && now < self.due() {
            return TicketAction::Keep;
        }
        // Renewal is possible only before the ticket expires, and useful only if it extends the lifetime.
        match (alive && self.renew_till.is_some_and(|till| till > self.end), keytab, alive) {
            (true, _, _) => TicketAction::Renew,
            (false, true, _) => TicketAction::Login,
            (false, false, true) => TicketAction::Keep,
            (false, false, false) => TicketAction::Expired,
        }
    }

    /// Returns the number of seconds until the ticket should be checked again.
    pub(crate) fn next_check_in(self, now: i64) -> u64 {
        let due = if now < self.due() { self.due() } else { self.end };
        let wait = u64::try_from(due.saturating_sub(now)).unwrap_or(0);
        wait.clamp(TICKET_CHECK_MIN_S, TICKET_CHECK_MAX_S)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn life(renew_till: Option<i64>) -> TicketLifetime {
        TicketLifetime { start: 1000, end: 2000, renew_till }
    }

    #[test]
    fn a_ticket_is_renewed_at_four_fifths_of_its_life() {
        for (now, keytab, till, want) in [
            (1000, false, Some(9000), TicketAction::Keep),
            (1799, true, Some(9000), TicketAction::Keep),
            (1800, false, Some(9000), TicketAction::Renew),
            (1800, true, Some(9000), TicketAction::Renew),
            // The ticket is not renewable, or cannot be extended further. The keytab is used if there is one.
            (1800, true, Some(2000), TicketAction::Login),
            (1800, true, None, TicketAction::Login),
            (1800, false, Some(2000), TicketAction::Keep),
            (1999, false, None, TicketAction::Keep),
            (2000, false, None, TicketAction::Expired),
            // An expired ticket cannot be renewed.
            (2000, false, Some(9000), TicketAction::Expired),
            (2000, true, Some(9000), TicketAction::Login),
            (900, true, None, TicketAction::Keep),
        ] {
            assert_eq!(life(till).plan(now, keytab), want, "{now} {keytab} {till:?}");
        }
    }

    #[test]
    fn check_interval_stays_within_its_limits() {
        assert_eq!(life(None).next_check_in(1500), 300.min(TICKET_CHECK_MAX_S));
        assert_eq!(life(None).next_check_in(1800), 200.min(TICKET_CHECK_MAX_S));
        assert_eq!(life(None).next_check_in(5000), TICKET_CHECK_MIN_S);
        let long = TicketLifetime { start: 0, end: i64::MAX, renew_till: None };
        assert_eq!(long.next_check_in(0), TICKET_CHECK_MAX_S);
        assert_eq!(long.plan(i64::MAX - 1, false), TicketAction::Keep);
        assert_eq!(
            TicketLifetime { start: 5, end: 1, renew_till: None }.plan(9, false),
            TicketAction::Expired
        );
    }
}

//! Decides how long a key that the KDC has rejected must wait. This module does no I/O.

use std::time::Duration;

use crate::config::Settings;
use crate::types::Instant;

/// A common policy forgets failed attempts after 30 minutes.
const WAIT: Duration = Duration::from_secs(31 * 60);
/// The first waits with an account of this member's own. A replica KDC rarely lags longer.
const EARLY_WAITS: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(300)];
/// The number of rejected keys that are remembered. The oldest is forgotten first.
const MAX_KEYS: usize = 64;

/// A hash of a principal and its keys.
pub(super) type KeyId = [u8; 32];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Account {
    Own,
    /// Other processes may add their failed attempts to those of this one.
    Shared,
}

impl Account {
    pub(super) fn of_member(settings: &Settings) -> Account {
        let quorum = &settings.quorum;
        let members = &quorum.ensemble.members;
        let hosts = |is_own: bool| {
            let selected = members.iter().filter(move |(id, _)| (Some(**id) == quorum.my_id) == is_own);
            selected.flat_map(|(_, member)| &member.addresses).map(|address| address.host.to_lowercase())
        };
        let is_alone = hosts(true).all(|own| hosts(false).all(|other| other != own));
        // Without a list, a member is admitted only if its principal names its own host.
        let listed = quorum.sasl.allowed_principals.len();
        let is_per_host =
            listed == 0 || (listed >= members.len() && quorum.sasl.service_principal.contains("/_HOST"));
        if is_alone && is_per_host { Account::Own } else { Account::Shared }
    }
}

struct Rejection {
    key: KeyId,
    count: usize,
    retry_at: Instant,
    /// Whether the key had just decrypted a new ticket. The KDCs then disagree, so another match proves nothing.
    had_matched: bool,
}

pub(super) struct Rejections {
    account: Account,
    keys: Vec<Rejection>,
}

impl Rejections {
    pub(super) const fn new(account: Account) -> Rejections {
        Rejections { account, keys: Vec::new() }
    }

    fn find(&self, key: KeyId) -> Option<&Rejection> {
        self.keys.iter().find(|rejection| rejection.key == key)
    }

    /// Returns how long `key` still has to wait. `has_matched` means that it has just decrypted a new ticket.
    pub(super) fn wait(&self, key: KeyId, has_matched: bool, now: Instant) -> Option<Duration> {
        let last = self.find(key)?;
        let has_kdc_caught_up = has_matched && !last.had_matched;
        (now < last.retry_at && !has_kdc_caught_up).then(|| last.retry_at.since(now))
    }

    pub(super) fn record(&mut self, key: KeyId, had_matched: bool, now: Instant) {
        let earlier = self.find(key).map_or(0, |last| last.count);
        let wait = EARLY_WAITS.get(earlier).filter(|_| self.account == Account::Own).unwrap_or(&WAIT);
        self.forget(key);
        if self.keys.len() == MAX_KEYS {
            self.keys.remove(0);
        }
        self.keys.push(Rejection { key, count: earlier + 1, retry_at: now + *wait, had_matched });
    }

    pub(super) fn forget(&mut self, key: KeyId) {
        self.keys.retain(|rejection| rejection.key != key);
    }

    /// Allows one more attempt with each key. The early waits do not start again.
    pub(super) fn end_waits(&mut self, now: Instant) {
        for rejection in &mut self.keys {
            rejection.retry_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::quorum::parse_member;

    const KEY: KeyId = [1; 32];
    const START: Instant = Instant(0);

    /// Returns the minutes in which a wrong key is presented, if a ticket is wanted all the time.
    fn attempts(account: Account, reload_at: Option<u64>) -> Vec<u64> {
        let mut rejections = Rejections::new(account);
        let mut minutes = Vec::new();
        for minute in 0..70 {
            let now = START + Duration::from_secs(minute * 60);
            if reload_at == Some(minute) {
                rejections.end_waits(now);
            }
            if rejections.wait(KEY, false, now).is_none() {
                rejections.record(KEY, false, now);
                minutes.push(minute);
            }
        }
        minutes
    }

    #[test]
    fn a_rejected_key_is_retried_after_its_wait_or_a_reload() {
        assert_eq!(attempts(Account::Shared, None), [0, 31, 62]);
        assert_eq!(attempts(Account::Own, None), [0, 1, 6, 37, 68]);
        assert_eq!(attempts(Account::Own, Some(10)), [0, 1, 6, 10, 41]);
    }

    #[test]
    fn another_key_does_not_wait_and_a_match_ends_the_wait_once() {
        let mut rejections = Rejections::new(Account::Shared);
        rejections.record(KEY, false, START);
        assert_eq!(rejections.wait([2; 32], false, START), None);
        assert_eq!(rejections.wait(KEY, true, START), None);
        rejections.record(KEY, true, START);
        assert_eq!(rejections.wait(KEY, true, START), Some(WAIT));
    }

    #[test]
    fn an_account_is_shared_unless_each_host_needs_its_own() {
        for (other_host, listed, service, expected) in [
            ("zk2", 0, "zk/_HOST", Account::Own),
            ("zk2", 2, "zk/_HOST", Account::Own),
            ("ZK1", 0, "zk/_HOST", Account::Shared),
            ("zk2", 1, "zk/_HOST", Account::Shared),
            ("zk2", 2, "zk/hadoop", Account::Shared),
        ] {
            let mut settings = Settings::default();
            let quorum = &mut settings.quorum;
            quorum.my_id = Some(1);
            for (id, host) in [(1, "zk1"), (2, other_host)] {
                quorum.ensemble.members.insert(id, parse_member(&format!("{host}:2888:3888")).unwrap());
            }
            quorum.sasl.allowed_principals = (0..listed).map(|n| format!("zk{n}@R")).collect();
            quorum.sasl.service_principal = service.to_owned();
            assert_eq!(Account::of_member(&settings), expected, "{other_host} {listed} {service}");
        }
    }
}

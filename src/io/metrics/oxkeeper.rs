//! Counters and gauges without labels that only Oxkeeper has.
//!
//! # Invariants
//!
//! * Every name starts with `oxkeeper_`, so it cannot collide with one of ZooKeeper's metrics.
//! * `mntr` omits these metrics while they are zero, so a server that uses none of Oxkeeper's extensions
//!   prints the same keys as ZooKeeper. A Prometheus scrape always includes them.

use std::sync::atomic::{AtomicU64, Ordering};

use super::kinds::Kind;

/// The value of a counter or a gauge. All threads share one atomic, so it should not be updated on a path
/// where contention matters.
#[derive(Debug, Default)]
pub struct Number(AtomicU64);

impl Number {
    /// Increments the value by one.
    pub(crate) fn inc(&self) {
        self.add(1);
    }

    /// Increments the value by `n`.
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    /// Decrements a gauge by one.
    pub(crate) fn dec(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }

    /// Sets a gauge to `n`.
    pub(crate) fn set(&self, n: u64) {
        self.0.store(n, Ordering::Relaxed);
    }

    /// Returns the current value.
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

macro_rules! own {
    ($($field:ident $kind:ident $meaning:literal;)*) => {
        /// Oxkeeper's own counters and gauges. Each is exported under its field name with the prefix
        /// `oxkeeper_`.
        #[derive(Debug, Default)]
        pub struct OxkeeperMetrics {
            $(#[doc = $meaning] pub $field: Number,)*
        }

        /// Returns the description of each metric, in the same order as [`OxkeeperMetrics::all`].
#[cfg(test)]
        pub(crate) fn meanings() -> &'static [&'static str] {
            &[$($meaning,)*]
        }

        /// Returns the description of the metric that is exported as `name`.
        pub(crate) fn meaning(name: &str) -> Option<&'static str> {
            match name.strip_prefix("oxkeeper_")? {
                $(stringify!($field) => Some($meaning),)*
                _ => None,
            }
        }

        impl OxkeeperMetrics {
            /// Returns the name, the kind and the current value of each metric.
            pub fn all(&self) -> Vec<(&'static str, Kind, u64)> {
                vec![$((concat!("oxkeeper_", stringify!($field)), Kind::$kind, self.$field.get()),)*]
            }
        }
    };
}

own! {
    audit_records Counter "Number of records that the audit log has accepted.";
    audit_lost Counter "Number of audit records that were lost because the queue was full or a disk write failed.";
    audit_dropped_early_until_seconds Gauge "Unix time at which the problem `audit_dropped_early` ends, or 0 if it has not occurred.";
    audit_unwritable Gauge "1 while the audit file cannot be written, otherwise 0.";
    secrets_readable_by_others Gauge "Number of files that contain secrets and are readable by users other than their owner.";
    super_digest_enabled Gauge "1 if `superDigest` is set, which gives one user all permissions, otherwise 0.";
    skip_acl_enabled Gauge "1 if ACL checks are disabled by `skipACL`, otherwise 0.";
    access_refused Counter "Number of requests and watch events that a policy or `access.anonymous` has refused.";
    access_reported Counter "Number of operations and watch events that a rule in report mode would have refused, \
         counted once for each rule.";
    relearning Gauge "1 while this member has no trustworthy data, otherwise 0. Such a member does not vote until it \
         has resynchronized from a leader.";
    history_incomplete Gauge "1 if this server started with fewer transactions than it once had, and no leader could supply \
         them, otherwise 0.";
    damaged_sets_kept Gauge "Number of sets of damaged files that were moved aside and are still in the data directories \
         (`version-2.damaged-*`).";
    damaged_tails_kept Gauge "Number of `oxkeeper/cut/damaged.*` files. Each holds the damaged end of a transaction log, which \
         was cut off at startup and may contain acknowledged transactions.";
    digest_mismatches_ignored Counter "Number of epochs in which the tree did not match a digest that a ZooKeeper leader had \
         computed. Such a mismatch does not show that the tree is wrong.";
    memory_limit_bytes Gauge "The smallest of the host's memory, the limits of the process's control groups, and its resource \
         limits, in bytes.";
    memory_data_bytes Gauge "Memory in use for znodes and their ACLs, in bytes.";
    memory_data_max_bytes Gauge "Memory that this server has for znodes and their ACLs (see `memory.maxDataMb`), in bytes, or 0 if \
         it is unlimited. It falls as watches grow.";
    memory_watch_bytes Gauge "Memory in use for watches, in bytes.";
    memory_watch_max_bytes Gauge "Memory that this server has for watches, in bytes, or 0 if it is unlimited. It falls as the tree \
         grows.";
    memory_output_bytes Gauge "Memory in use for replies, watch events and requests that wait for full sockets, in bytes.";
    memory_low Gauge "1 while znodes take more than 80% of the memory that this server has for them, otherwise 0.";
    memory_refused_writes Counter "Number of writes that this server refused because the memory for znodes was full.";
    memory_refused_watches Counter "Number of requests that this server refused because the memory for watches was full.";
    disk_stalled Gauge "1 while a disk write has been pending for longer than `peerSilenceMs` and for at least one \
         second, otherwise 0.";
    leader_refused Gauge "1 while this member refuses to follow a leader that lacks committed transactions, otherwise 0.";
    connections_held Counter "Number of client connections that were kept open (see `electionHoldMs`) when this member lost its \
         role as leader, follower or observer.";
    held_connections_closed Counter "Number of client connections that were kept open during an election (see `electionHoldMs`), but \
         had to be closed before this member resumed serving.";
    apply_lag_seconds Gauge "On a follower or observer, how long the oldest committed transaction has been waiting to be \
         applied, in whole seconds.";
    apply_backlog_bytes Gauge "On a follower or observer, the memory used by committed transactions that are not applied yet.";
    lagging Gauge "1 while this member applies transactions too late to count as synchronized, 2 while it also refuses \
         clients for that reason, otherwise 0.";
    cut_off Gauge "1 while this member keeps its role but has had no confirmed contact with a leader and a quorum \
         for `peerSilenceMs`, otherwise 0.";
    output_held Counter "Number of times that this member held back replies and watch events for a client \
         because it could not confirm that it was still in contact with the ensemble.";
    site_generation Gauge "Number of site promotions so far. While the number is odd, the voters are the members listed in \
         `secondSite.servers`. While it is even, the voters are the members of the first site.";
    site_unconfirmed Gauge "1 while this member does not vote because the other site may have been promoted, otherwise 0.";
    site_lag_seconds Gauge "On a member of the standby site, the time since its copy of the data was last known to be \
         complete, in whole seconds.";
    site_lag_transactions Gauge "On a member of the standby site, the number of transactions that it was missing at the \
         leader's last heartbeat.";
    site_standby_away Gauge "Number of members of the standby site that are unreachable or not serving.";
    rescue_sessions Gauge "Number of sessions that have superuser permissions granted through the rescue socket.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_listed_under_their_names() {
        let own = OxkeeperMetrics::default();
        own.audit_lost.add(2);
        own.audit_lost.inc();
        own.skip_acl_enabled.set(1);
        own.rescue_sessions.inc();
        own.rescue_sessions.dec();
        let set: Vec<_> =
            own.all().into_iter().filter(|(_, _, n)| *n > 0).map(|(name, _, n)| (name, n)).collect();
        assert_eq!(set, [("oxkeeper_audit_lost", 3), ("oxkeeper_skip_acl_enabled", 1)]);
    }
}

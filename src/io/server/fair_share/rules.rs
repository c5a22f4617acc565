//! The set of active limits, and the lookup of the meters that apply to a client or a path.
//!
//! # Invariants
//!
//! * No limit applies to a client that has authenticated as a superuser, so a bad limit cannot lock out the
//!   administrator who has to fix it.
//! * All connections of a subject share one [`Meter`]. The meter outlives the subject's last connection until
//!   its allowance is full again, so reconnecting does not clear a debt.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::meter::{ActiveLimit, Meter};
use crate::auth::{Identities, Providers, is_super};
use crate::config::fair_share::{Limit, LimitSubject};
use crate::os::clock;
use crate::types::Id;
use crate::types::path::is_at_or_below;

/// The minimum number of meters at which the table is swept for meters that are no longer needed.
const MIN_SWEEP_SIZE: usize = 1024;

/// The set of active limits, with their meters.
#[derive(Debug, Default)]
pub struct ActiveLimits {
    /// All limits, sorted by name.
    pub all: Vec<Arc<ActiveLimit>>,
    /// The meter of each limit that has a single subject, at the same index as in `all`. The entry is `None`
    /// for other limits.
    single_meters: Vec<Option<Arc<Meter>>>,
    /// The meters of the limits that give each identity its own allowance.
    per_identity_meters: Mutex<MeterTable>,
}

/// Meters that are created on demand, keyed by the index of the limit and by the identity.
#[derive(Debug, Default)]
struct MeterTable {
    meters: HashMap<(usize, Id), Arc<Meter>>,
    /// The table size at which the next sweep takes place.
    sweep_at: usize,
}

impl MeterTable {
    fn meter(&mut self, at: usize, rule: &Arc<ActiveLimit>, held: &Id) -> Arc<Meter> {
        if let Some(meter) = self.meters.get(&(at, held.clone())) {
            return Arc::clone(meter);
        }
        if self.meters.len() >= self.sweep_at.max(MIN_SWEEP_SIZE) {
            let now = clock::mono();
            // Keep the meters that a connection still refers to, and those whose allowance is not full yet.
            self.meters.retain(|_, meter| Arc::strong_count(meter) > 1 || !meter.has_full_allowance(now));
            // Waiting until the table has doubled keeps the amortized cost of sweeping constant.
            self.sweep_at = self.meters.len() * 2;
        }
        let meter = Meter::new(rule, held.to_string());
        self.meters.insert((at, held.clone()), Arc::clone(&meter));
        meter
    }
}

impl ActiveLimits {
    /// Activates `limits`, with a full allowance for every subject.
    pub fn new(limits: &[Limit]) -> ActiveLimits {
        let all: Vec<Arc<ActiveLimit>> = limits.iter().cloned().map(ActiveLimit::new).collect();
        let one = all.iter().map(|rule| match &rule.limit.subject {
            LimitSubject::Identity(who) => Some(Meter::new(rule, who.to_string())),
            LimitSubject::Path(path) => Some(Meter::new(rule, path.clone())),
            LimitSubject::Group(name) => Some(Meter::new(rule, format!("group:{name}"))),
            LimitSubject::EachIdentity(_) => None,
        });
        ActiveLimits { single_meters: one.collect(), all, per_identity_meters: Mutex::default() }
    }

    /// Returns the meters that apply to a client with these identities.
    pub fn of_client(
        &self,
        identities: &Identities,
        providers: &Providers,
        is_in_group: impl Fn(&str) -> bool,
    ) -> Vec<Arc<Meter>> {
        if is_super(identities) {
            return Vec::new();
        }
        let mut meters = Vec::new();
        for (at, rule) in self.all.iter().enumerate() {
            match &rule.limit.subject {
                LimitSubject::Identity(who) => {
                    let mut held = identities.iter().filter(|held| held.scheme == who.scheme());
                    if held.any(|held| providers.matches(who.scheme(), &held.id, who.id().reveal())) {
                        meters.extend(self.single_meters.get(at).cloned().flatten());
                    }
                }
                LimitSubject::EachIdentity(scheme) => {
                    let held = identities.iter().filter(|held| held.scheme == *scheme);
                    let mut table = self.per_identity_meters.lock();
                    meters.extend(held.map(|held| table.meter(at, rule, held)));
                }
                LimitSubject::Group(name) if is_in_group(name) => {
                    meters.extend(self.single_meters.get(at).cloned().flatten());
                }
                LimitSubject::Group(_) | LimitSubject::Path(_) => {}
            }
        }
        meters
    }

    /// Returns the meters of all subjects.
    pub(crate) fn meters(&self) -> Vec<Arc<Meter>> {
        self.single_meters
            .iter()
            .flatten()
            .chain(self.per_identity_meters.lock().meters.values())
            .cloned()
            .collect()
    }

    /// Returns whether any limit applies to a path.
    pub(crate) fn has_paths(&self) -> bool {
        self.all.iter().any(|rule| matches!(rule.limit.subject, LimitSubject::Path(_)))
    }

    /// Returns the meters of the limits that are set on `path` or on one of its ancestors.
    pub(crate) fn of_path<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a Arc<Meter>> {
        self.single_meters.iter().flatten().filter(move |meter| match &meter.rule.limit.subject {
            LimitSubject::Path(top) => is_at_or_below(path, top),
            _ => false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConfiguredId;
    use crate::config::fair_share::LimitAllowances;
    use crate::server::fair_share::meter::Cost;

    fn limit(name: &str, subject: LimitSubject) -> Limit {
        Limit {
            name: name.to_owned(),
            subject,
            allowances: LimitAllowances { writes: Some(5), ..LimitAllowances::default() },
        }
    }

    fn who(scheme: &str, id: &str) -> LimitSubject {
        LimitSubject::Identity(ConfiguredId::new(scheme, id))
    }

    #[test]
    fn a_client_gets_the_meters_of_matching_ids_and_its_per_identity_meter() {
        let rules = ActiveLimits::new(&[
            limit("batch", who("sasl", "batch")),
            limit("each", LimitSubject::EachIdentity("sasl".to_owned())),
            limit("net", who("ip", "10.0.0.0/8")),
            limit("path", LimitSubject::Path("/a".to_owned())),
        ]);
        let providers = Providers { sasl: true, ..Providers::default() };
        let of = |ids: &[(&str, &str)]| {
            let identities: Identities = ids.iter().map(|(scheme, id)| Id::new(*scheme, *id)).collect();
            rules.of_client(&identities, &providers, |_| false)
        };
        let names = |meters: &[Arc<Meter>]| meters.iter().map(|m| m.who.clone()).collect::<Vec<_>>();
        let batch = of(&[("ip", "10.1.2.3"), ("sasl", "batch")]);
        assert_eq!(names(&batch), ["sasl:batch", "sasl:batch", "ip:10.0.0.0/8"]);
        let other = of(&[("ip", "11.1.2.3"), ("sasl", "hbase")]);
        assert_eq!(names(&other), ["sasl:hbase"]);
        assert!(of(&[("ip", "10.1.2.3"), ("sasl", "batch"), ("super", "")]).is_empty());
        let again = of(&[("sasl", "batch")]);
        assert!(batch.iter().take(2).zip(&again).all(|(a, b)| Arc::ptr_eq(a, b)));
    }

    #[test]
    fn a_path_falls_under_the_znodes_above_it() {
        let rules = ActiveLimits::new(
            &["/", "/a", "/a/b", "/ab"].map(|path| limit(path, LimitSubject::Path(path.to_owned()))),
        );
        let of = |path| rules.of_path(path).map(|meter| meter.who.clone()).collect::<Vec<_>>();
        assert_eq!(of("/a/b/c"), ["/", "/a", "/a/b"]);
        assert_eq!(of("/ab"), ["/", "/ab"]);
        assert_eq!(of("/b"), ["/"]);
    }

    #[test]
    fn a_subject_keeps_its_debt_when_it_reconnects() {
        let rules = ActiveLimits::new(&[limit("each", LimitSubject::EachIdentity("sasl".to_owned()))]);
        let connect = |name: String| {
            let identities: Identities = Arc::from([Id::new("sasl", name)]);
            rules.of_client(&identities, &Providers::default(), |_| false).remove(0)
        };
        let large_multi = Cost { writes: 50_000, ..Cost::default() };
        connect("batch".to_owned()).charge(&large_multi, clock::mono());
        (0..2 * MIN_SWEEP_SIZE).for_each(|n| drop(connect(n.to_string())));
        assert!(!connect("batch".to_owned()).wait(&large_multi, clock::mono()).is_zero());
    }

    #[test]
    fn subjects_that_are_gone_are_forgotten() {
        let rules = ActiveLimits::new(&[limit("each", LimitSubject::EachIdentity("ip".to_owned()))]);
        for n in 0..10 * MIN_SWEEP_SIZE {
            let identities: Identities = Arc::from([Id::new("ip", format!("10.0.{}.{}", n / 256, n % 256))]);
            assert_eq!(rules.of_client(&identities, &Providers::default(), |_| false).len(), 1);
        }
        assert!(rules.per_identity_meters.lock().meters.len() <= MIN_SWEEP_SIZE);
    }
}

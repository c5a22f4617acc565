//! Reports the configured value and the current use of each `limit.<name>.*` setting, for the console's Usage
//! page.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::admin::console::usage::{LimitFigure, LimitLine, Unit};
use crate::auth::Providers;
use crate::config::fair_share::LimitSubject;
use crate::os::clock;
use crate::replica::Shared;
use crate::server::fair_share::meter::{ActiveLimit, Cost};
use crate::server::fair_share::rules::ActiveLimits;
use crate::types::Usage;

/// The highest current use among the subjects (identities or paths) that one limit applies to.
#[derive(Debug, Clone, Copy, Default)]
struct Peak {
    rates: Cost,
    connections: u64,
    watches: u64,
}

/// Builds one table row for each configured limit.
pub(crate) fn limit_lines(rules: &ActiveLimits, shared: &Shared, providers: &Providers) -> Vec<LimitLine> {
    let mut peaks = vec![Peak::default(); rules.all.len()];
    let index = |rule: &Arc<ActiveLimit>| rules.all.iter().position(|other| Arc::ptr_eq(other, rule));
    let now = clock::mono();
    for meter in rules.meters() {
        let Some(peak) = index(&meter.rule).and_then(|at| peaks.get_mut(at)) else { continue };
        let rates = meter.rates(now);
        peak.rates.reads = peak.rates.reads.max(rates.reads);
        peak.rates.writes = peak.rates.writes.max(rates.writes);
        peak.rates.bytes = peak.rates.bytes.max(rates.bytes);
        peak.connections = peak.connections.max(meter.connections.load(Relaxed));
    }
    // Counting watches visits every connection, so it is skipped unless some limit restricts watches.
    if rules.all.iter().any(|rule| rule.limit.allowances.watches.is_some()) {
        for conn in shared.connections() {
            let watches = shared.with_watches(|watches| watches.count_of(conn.id)) as u64;
            if watches == 0 {
                continue;
            }
            for meter in rules.of_client(&conn.identities(), providers, |name| conn.is_in_group(shared, name))
            {
                let Some(peak) = index(&meter.rule).and_then(|at| peaks.get_mut(at)) else { continue };
                peak.watches = peak.watches.max(watches);
            }
        }
    }
    rules.all.iter().zip(peaks).map(|(rule, peak)| line(rule, peak, shared)).collect()
}

fn line(rule: &ActiveLimit, peak: Peak, shared: &Shared) -> LimitLine {
    let (subject, stored) = match &rule.limit.subject {
        LimitSubject::Identity(who) => (who.to_string(), Usage::default()),
        LimitSubject::EachIdentity(scheme) => (format!("each {scheme} identity"), Usage::default()),
        LimitSubject::Group(name) => (format!("group:{name}"), Usage::default()),
        LimitSubject::Path(path) => (path.clone(), shared.store().tree.usage(path).unwrap_or_default()),
    };
    let limits = rule.limit.allowances;
    let figures = [
        ("reads", Unit::PerSecond, limits.reads, peak.rates.reads),
        ("writes", Unit::PerSecond, limits.writes, peak.rates.writes),
        ("bytes", Unit::BytesPerSecond, limits.bytes, peak.rates.bytes),
        ("sessions", Unit::Count, limits.sessions, peak.connections),
        ("watches", Unit::Count, limits.watches, peak.watches),
        ("znodes", Unit::Count, limits.znodes, stored.znodes),
        ("stored", Unit::Bytes, limits.stored, stored.bytes),
    ];
    let figures = figures
        .into_iter()
        .filter_map(|(key, unit, limit, used)| Some(LimitFigure { key, unit, limit: limit?, used }));
    LimitLine {
        name: rule.limit.name.clone(),
        subject,
        figures: figures.collect(),
        delayed: rule.delayed.load(Relaxed),
        refused: rule.refused.load(Relaxed),
    }
}

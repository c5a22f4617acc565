//! Selects cases: named scenarios in each ensemble size, random pairs of them, and cases drawn from seeds.

use std::collections::BTreeSet;

use crate::defects::{Defect, Harm};
use crate::draw::Family;
use crate::fault::{Fault, Members};
use crate::release::{Release, Variant};
use crate::scenarios::{self, Scenario};
use crate::setup::{Failover, Ticks};
use crate::support::rng::Rng;
use crate::support::size;
use crate::{Result, draw, manual};

const DEFAULT_SEEDS: &str = "seed-0-99,zookeeper-led-0-9,no-leases-0-9,raised-silence-0-9";

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Origin {
    Named,
    Pair,
    Drawn { faults: String },
}

#[derive(Clone, Debug)]
pub struct Case {
    pub scenario: Scenario,
    pub voters: usize,
    pub origin: Origin,
    pub defect: Option<&'static Defect>,
}

impl Case {
    pub fn name(&self) -> String {
        match self.origin {
            Origin::Drawn { .. } => self.scenario.name.clone(),
            _ => format!("{}.{}", self.scenario.name, self.voters),
        }
    }

    pub fn size(&self) -> usize {
        self.voters + self.scenario.setup.observers
    }

    pub fn indexes(&self, members: Members) -> Vec<usize> {
        members.indexes(self.voters, self.size())
    }

    pub fn releases(&self, variant: Variant) -> Vec<Release> {
        let release = |index: usize| self.scenario.mix.get(index).copied().unwrap_or(Release::Tested);
        (0..self.size()).map(|index| variant.substitute(release(index))).collect()
    }

    pub fn harm(&self, variant: Variant) -> Option<Harm> {
        self.defect.filter(|_| variant == Variant::Tested).map(|defect| defect.harm)
    }

    pub fn has_zookeeper_leader(&self) -> bool {
        self.scenario.mix.first() == Some(&Release::ZooKeeper)
    }

    /// Without leases, the binary under test is meant to serve as long as ZooKeeper does.
    pub fn has_leases(&self) -> bool {
        !self.has_zookeeper_leader() && self.scenario.setup.failover != Failover::WithoutLeases
    }

    /// Whether every member must disconnect a client before another one can take its lock.
    pub fn guarantees_one_holder(&self) -> bool {
        self.has_leases() && !self.scenario.mix.contains(&Release::ZooKeeper)
    }

    pub fn controls(&self) -> &'static [Variant] {
        if self.has_leases() { &Variant::CONTROLS } else { &[Variant::ZooKeeper] }
    }

    pub fn variants(&self) -> impl Iterator<Item = Variant> {
        [Variant::Tested].into_iter().chain(self.controls().iter().copied())
    }

    pub fn faults(&self) -> impl Iterator<Item = Fault> {
        self.scenario.steps.iter().map(|step| step.fault)
    }

    pub fn kills(&self, index: usize) -> bool {
        self.faults().any(|fault| match fault {
            Fault::Crash(members) | Fault::PowerLoss(members) => self.indexes(members).contains(&index),
            _ => false,
        })
    }

    fn matches(&self, selector: &str) -> bool {
        match selector {
            "named" => self.origin == Origin::Named,
            "pairs" => self.origin == Origin::Pair,
            "manual" => manual::ROWS.iter().any(|(name, _)| *name == self.name()),
            _ => selector == self.scenario.name || selector == self.name(),
        }
    }
}

/// Returns the cases for a value of `OXKEEPER_FAULTS`.
pub fn select(selectors: &str) -> Result<Vec<Case>> {
    let listed = named_and_pairs();
    let mut cases = Vec::new();
    for selector in selectors.split(',') {
        let selected = drawn(selector)
            .unwrap_or_else(|| listed.iter().filter(|case| case.matches(selector)).cloned().collect());
        if selected.is_empty() {
            let names: Vec<String> = listed.iter().map(Case::name).collect();
            return Err(format!("no case matches {selector}; use seed-N or {}", names.join(", ")).into());
        }
        cases.extend(selected);
    }
    let mut names = BTreeSet::new();
    cases.retain(|case| names.insert(case.name()));
    Ok(cases)
}

fn drawn(selector: &str) -> Option<Vec<Case>> {
    if selector == "drawn" {
        return select(DEFAULT_SEEDS).ok();
    }
    let (family, range) =
        Family::ALL.into_iter().find_map(|family| Some((family, selector.strip_prefix(family.prefix())?)))?;
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    Some((first.parse().ok()?..=last.parse().ok()?).map(|seed| draw::case(family, seed)).collect())
}

fn named_and_pairs() -> Vec<Case> {
    let mut cases = Vec::new();
    for scenario in scenarios::named() {
        let case = |&voters| Case { scenario: scenario.clone(), voters, origin: Origin::Named, defect: None };
        cases.extend(scenario.sizes.iter().map(case));
    }
    let seed = size::count("OXKEEPER_FAULTS_SEED", 1, 1);
    cases.extend(pairs(seed as u64, size::count("OXKEEPER_FAULTS_PAIRS", 40, 40)));
    cases
}

/// Draws up to `count` different pairs.
fn pairs(seed: u64, count: usize) -> Vec<Case> {
    let mut named = scenarios::named();
    // Pairs use the default setup, which does not suit the scenarios for long ticks.
    named.retain(|scenario| scenario.setup.ticks == Ticks::DEFAULT);
    let mut rng = Rng::new(seed);
    let mut candidates = Vec::new();
    for (index, one) in named.iter().enumerate() {
        for other in named[..index].iter().filter(|other| can_combine(one, other)) {
            let (first, second) = if rng.chance(50) { (one, other) } else { (other, one) };
            candidates.push(combine(first, second, &mut rng));
        }
    }
    (0..count.min(candidates.len())).map(|_| candidates.swap_remove(rng.below(candidates.len()))).collect()
}

/// A process can be killed only once, and can have only one tracer that delays its syncs.
fn can_combine(one: &Scenario, other: &Scenario) -> bool {
    let conflict = |faults| match faults {
        (Fault::Crash(a) | Fault::PowerLoss(a), Fault::Crash(b) | Fault::PowerLoss(b)) => a == b,
        (Fault::SlowSyncs(..), Fault::SlowSyncs(..)) => true,
        _ => false,
    };
    !one.steps.iter().any(|a| other.steps.iter().any(|b| conflict((a.fault, b.fault))))
}

/// Starts the second scenario while the ensemble is still reacting to the first. The goals of neither apply.
fn combine(first: &Scenario, second: &Scenario, rng: &mut Rng) -> Case {
    let delay = *rng.pick(&[0, 500, 1000, 1500, 2000, 3000]);
    let mut steps = first.steps.clone();
    steps.extend(second.steps.iter().map(|step| step.delayed(delay)));
    let sizes: Vec<usize> = first.sizes.iter().copied().filter(|size| second.sizes.contains(size)).collect();
    let name = format!("{}+{}", first.name, second.name);
    Case {
        scenario: Scenario::new(&name, &steps),
        voters: *rng.pick(&sizes),
        origin: Origin::Pair,
        defect: None,
    }
}

#[test]
fn pairs_are_distinct_and_depend_only_on_the_seed() {
    let names = |seed| pairs(seed, 40).iter().map(Case::name).collect::<BTreeSet<_>>();
    assert_eq!(names(1).len(), 40);
    assert_eq!(names(1), names(1));
    assert_ne!(names(1), names(2));
}

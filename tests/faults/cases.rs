//! Builds the cases: each named scenario in each ensemble size, and seeded random pairs of scenarios.

use crate::fault::Fault;
use crate::scenarios::{self, Scenario, Setup};
use crate::support::ensemble::size;
use crate::support::rng::Rng;

#[derive(Clone, Debug)]
pub struct Case {
    pub scenario: Scenario,
    pub members: usize,
}

impl Case {
    pub fn name(&self) -> String {
        format!("{}.{}", self.scenario.name, self.members)
    }

    pub fn matches(&self, selector: &str) -> bool {
        let group = if self.scenario.name.contains('+') { "pairs" } else { "named" };
        [group, &self.scenario.name, &self.name()].contains(&selector)
    }
}

pub fn all() -> Vec<Case> {
    let mut cases = Vec::new();
    for scenario in scenarios::named() {
        cases.extend(scenario.sizes.iter().map(|&members| Case { scenario: scenario.clone(), members }));
    }
    let seed = size::count("OXKEEPER_FAULTS_SEED", 1, 1);
    cases.extend(pairs(seed as u64, size::count("OXKEEPER_FAULTS_PAIRS", 40, 40)));
    cases
}

/// Draws up to `count` different pairs.
fn pairs(seed: u64, count: usize) -> Vec<Case> {
    let mut named = scenarios::named();
    // Pairs use the default setup, in which this variant would be a duplicate.
    named.retain(|scenario| scenario.setup != Setup::LongTicks);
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
    Case { scenario: Scenario::new(&name, &steps), members: *rng.pick(&sizes) }
}

#[test]
fn pairs_are_distinct_and_depend_only_on_the_seed() {
    let names = |seed| pairs(seed, 40).iter().map(Case::name).collect::<std::collections::BTreeSet<_>>();
    assert_eq!(names(1).len(), 40);
    assert_eq!(names(1), names(1));
    assert_ne!(names(1), names(2));
}

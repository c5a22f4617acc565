//! A bounded model check of the production ZAB state machines.
//!
//! The model has three members, one transaction, and one crash with a restart. The checker explores the
//! possible orders of message deliveries and disk completions.
//!
//! The protocol is not reimplemented here. The `member` module drives `zab::{Election, Leader, Learner}` in
//! the same way as the server's `Member`, over links and disks that the checker can delay arbitrarily. The
//! clock does not advance. Instead, a timeout is a step that is enabled whenever the event that the member is
//! waiting for cannot happen. Each step is atomic, and does one thing, such as a delivery, a disk completion,
//! a timeout or a crash.
//!
//! The search is not exhaustive. It stops after `OXKEEPER_MODEL_STATES` states (100,000 by default), and
//! prints the number of states and the depth that it reached.

mod member;
mod world;

use stateright::{Checker, Model, Property};
use world::{Ensemble, Start, Step, World};

/// The safety violations that the checker looks for. `World::broken` is set to one of them when it occurs.
const VIOLATIONS: [&str; 5] = [
    "two members lead one epoch",
    "a leader lacks a committed transaction",
    "a promise is not durable",
    "an epoch goes back, or the current one is ahead of the accepted one",
    "two transactions have one zxid",
];

impl Model for Ensemble {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(self)]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        world.steps(self, steps);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        set_mutant(self.mutant);
        let mut next = world.clone();
        next.take(step);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(VIOLATIONS[0], |_, w: &World| w.broken != Some(VIOLATIONS[0])),
            Property::always(VIOLATIONS[1], |_, w: &World| w.broken != Some(VIOLATIONS[1])),
            Property::always(VIOLATIONS[2], |_, w: &World| w.broken != Some(VIOLATIONS[2])),
            Property::always(VIOLATIONS[3], |_, w: &World| w.broken != Some(VIOLATIONS[3])),
            Property::always(VIOLATIONS[4], |_, w: &World| w.broken != Some(VIOLATIONS[4])),
            Property::sometimes("the transaction is committed", |_, w: &World| w.is_committed()),
        ]
    }
}

/// Enables `mutant` in the current thread of the checker, or disables mutants if it is `None`.
fn set_mutant(mutant: Option<&'static str>) {
    #[cfg(feature = "mutants")]
    oxkeeper_core::types::mutant::here(mutant);
    assert!(cfg!(feature = "mutants") || mutant.is_none());
}

fn states() -> usize {
    std::env::var("OXKEEPER_MODEL_STATES").ok().and_then(|n| n.parse().ok()).unwrap_or(100_000)
}

fn check(name: &str, ensemble: Ensemble) {
    let wanted = states();
    // A bounded breadth-first search covers only short executions, while a depth-first search also reaches
    // the end of long ones. Each gets half of the states.
    let breadth = ensemble.clone().checker().threads(2).target_state_count(wanted / 2).spawn_bfs().join();
    report(name, "breadth first", &breadth);
    let depth = ensemble.checker().threads(2).target_state_count(wanted / 2).spawn_dfs().join();
    report(name, "depth first", &depth);
    assert!(
        breadth.discovery("the transaction is committed").is_some()
            || depth.discovery("the transaction is committed").is_some(),
        "{name}: no path commits the transaction: the model is stuck"
    );
}

fn report(name: &str, order: &str, checker: &impl Checker<Ensemble>) {
    println!(
        "{name}, {order}: {} states, {} different, depth {}",
        checker.state_count(),
        checker.unique_state_count(),
        checker.max_depth()
    );
    for never in VIOLATIONS {
        if let Some(path) = checker.discovery(never) {
            let steps: Vec<String> = path.into_actions().iter().map(|step| format!("{step:?}")).collect();
            panic!("{name}: {never}, after\n{}", steps.join("\n"));
        }
    }
}

#[test]
fn from_a_cold_start_no_interleaving_violates_safety() {
    check("from the first start", Ensemble::new(Start::Cold, 1));
}

#[test]
fn from_an_established_leader_no_crash_loses_the_transaction() {
    check("from an established leader", Ensemble::new(Start::Serving, 1));
}

/// Checks that the model is able to detect a member that reports data as durable too early.
#[cfg(feature = "mutants")]
#[test]
fn every_mutant_of_the_model_is_found() {
    for (mutant, start, never) in [
        ("ack-before-sync", Start::Serving, VIOLATIONS[2]),
        ("epoch-told-unwritten", Start::Cold, VIOLATIONS[2]),
        ("epoch-acked-unwritten", Start::Cold, VIOLATIONS[2]),
    ] {
        let ensemble = Ensemble { mutant: Some(mutant), ..Ensemble::new(start, 1) };
        let checker = ensemble.checker().threads(2).target_state_count(states()).spawn_bfs().join();
        println!("{mutant}: {} states, depth {}", checker.state_count(), checker.max_depth());
        assert!(checker.discovery(never).is_some(), "{mutant} was not found");
    }
    set_mutant(None);
}

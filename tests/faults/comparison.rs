//! Reaches the verdict on one case with as few runs as possible.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use crate::cases::{Case, Origin};
use crate::judge::{self, Outcomes, Problem};
use crate::outcome::Outcome;
use crate::release::Variant;
use crate::support::size;
use crate::{Result, run, store};

/// How often to try a run that yields no outcome, for example because a busy machine delayed a fault.
const ATTEMPTS: usize = 2;

/// The runs to execute.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All variants, side by side. Their stored outcomes are replaced.
    All,
    /// The runs that the verdict needs and that are not stored.
    Missing,
    None,
}

impl Scope {
    pub fn parse(name: &str) -> Result<Scope> {
        match name {
            "all" => Ok(Scope::All),
            "missing" => Ok(Scope::Missing),
            "none" => Ok(Scope::None),
            _ => Err("OXKEEPER_FAULTS_RUN must be all, missing or none".into()),
        }
    }
}

pub struct Comparison<'a> {
    pub case: &'a Case,
    /// The outcomes of the first runs.
    pub outcomes: Outcomes,
    pub problems: Vec<Problem>,
    /// The problems of the first run that a later run did not have.
    pub unrepeated: Vec<Problem>,
}

impl<'a> Comparison<'a> {
    pub fn of(case: &'a Case, scope: Scope) -> Result<Self> {
        let outcomes = first_outcomes(case, scope)?;
        let problems = judge::problems(case, &outcomes);
        let mut comparison = Comparison { case, outcomes, problems, unrepeated: Vec::new() };
        for repeat in 1..=size::count("OXKEEPER_FAULTS_REPEATS", 2, 2) {
            if comparison.problems.iter().any(|problem| problem.needs_confirmation()) {
                comparison.repeat(repeat, scope)?;
            }
        }
        Ok(comparison)
    }

    pub fn has_failed(&self) -> bool {
        self.problems.iter().any(|problem| !matches!(problem, Problem::Excepted(..)))
    }

    /// Runs the tested ensemble again, side by side with the controls that did better.
    fn repeat(&mut self, repeat: usize, scope: Scope) -> Result<()> {
        let did_better = |control: &Variant| {
            self.problems.iter().any(|problem| matches!(problem, Problem::Worse(_, than) if than == control))
        };
        let variants = [Variant::Tested].into_iter().chain(Variant::CONTROLS.into_iter().filter(did_better));
        let runs = variants.map(|variant| Ok((variant, store::repeat_dir(self.case, variant, repeat)?)));
        let mut outcomes = self.outcomes.clone();
        outcomes.extend(obtain_all(self.case, &runs.collect::<Result<Vec<_>>>()?, scope));
        self.confirm(&judge::problems(self.case, &outcomes));
        Ok(())
    }

    fn confirm(&mut self, again: &[Problem]) {
        if again.contains(&Problem::MemberExited) && !self.problems.contains(&Problem::MemberExited) {
            self.problems.push(Problem::MemberExited);
        }
        let is_gone = |problem: &mut Problem| problem.needs_confirmation() && !again.contains(problem);
        self.unrepeated.extend(self.problems.extract_if(.., is_gone));
    }
}

fn first_outcomes(case: &Case, scope: Scope) -> Result<Outcomes> {
    let runs = Variant::ALL.into_iter().map(|variant| Ok((variant, store::dir(case, variant)?)));
    let runs = runs.collect::<Result<Vec<_>>>()?;
    let mut needed = runs.clone();
    let tested_dir = store::dir(case, Variant::Tested)?;
    // The binary under test may be the previous release itself.
    needed.retain(|(variant, dir)| *variant == Variant::Tested || *dir != tested_dir);
    if scope == Scope::All {
        needed.iter().try_for_each(|(_, dir)| store::remove(dir))?;
    } else {
        let tested = obtain(case, Variant::Tested, &tested_dir, scope);
        needed.retain(|(variant, _)| {
            // The manual quotes ZooKeeper's figures for named cases.
            let is_quoted = *variant == Variant::ZooKeeper && case.origin == Origin::Named;
            tested.as_ref().is_some_and(|tested| is_quoted || judge::needs_control(case, tested, *variant))
        });
    }
    obtain_all(case, &needed, scope);
    // The ceiling of an exception may rest on a control that was not needed for anything else.
    let problems = judge::problems(case, &obtain_all(case, &runs, Scope::None));
    if problems.iter().any(|problem| matches!(problem, Problem::Worse(..))) {
        obtain_all(case, &runs, scope);
    }
    Variant::ALL.into_iter().try_for_each(|variant| store::link(case, variant))?;
    Ok(obtain_all(case, &runs, Scope::None))
}

fn obtain_all(case: &Case, runs: &[(Variant, PathBuf)], scope: Scope) -> Outcomes {
    thread::scope(|threads| {
        let running: Vec<_> = runs
            .iter()
            .map(|(variant, dir)| {
                threads.spawn(move || Some((*variant, obtain(case, *variant, dir, scope)?)))
            })
            .collect();
        running.into_iter().filter_map(|thread| thread.join().expect("a run does not panic")).collect()
    })
}

/// Returns the stored outcome, or else executes the run if the scope allows that.
fn obtain(case: &Case, variant: Variant, dir: &Path, scope: Scope) -> Option<Outcome> {
    let attempts = if scope == Scope::None { 0 } else { ATTEMPTS };
    let attempt = |_| {
        let started = Instant::now();
        let result = run::execute(case, variant, dir);
        let text = result.as_ref().map_or_else(ToString::to_string, |outcome| format!("{outcome:?}"));
        println!("{} {} ({:.0?}): {text}", case.name(), variant.name(), started.elapsed());
        result.ok()
    };
    store::load(dir).or_else(|| (0..attempts).find_map(attempt))
}

#[test]
fn a_difference_counts_only_if_it_repeats_but_an_exit_always_counts() {
    let case = crate::draw::case(0);
    let worse = Problem::Worse(judge::Figure::Expired, Variant::Previous);
    let problems = vec![worse, Problem::NoRecovery];
    let mut comparison =
        Comparison { case: &case, outcomes: Outcomes::new(), problems, unrepeated: Vec::new() };
    comparison.confirm(&[worse, Problem::MemberExited]);
    comparison.confirm(&[worse, Problem::NoRecovery]);
    assert_eq!(comparison.problems, [worse, Problem::MemberExited]);
    assert_eq!(comparison.unrepeated, [Problem::NoRecovery]);
}

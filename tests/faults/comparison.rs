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

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    /// Worse than a control, but only as an exception allows.
    Excused,
    Failed,
}

pub struct Comparison<'a> {
    pub case: &'a Case,
    pub rounds: Vec<Outcomes>,
    pub problems: Vec<Problem>,
}

impl<'a> Comparison<'a> {
    pub fn of(case: &'a Case, scope: Scope) -> Result<Self> {
        let mut rounds = vec![first_outcomes(case, scope)?];
        let mut problems = judge::problems(case, &rounds);
        let is_acceptable = problems.iter().all(|problem| problem.is_excused());
        let repeats = if is_acceptable { 0 } else { size::count("OXKEEPER_FAULTS_REPEATS", 2, 2) };
        // Stopping as soon as the totals look good would favor the tested ensemble.
        for repeat in 1..=repeats {
            if problems.iter().any(|problem| problem.is_final()) {
                break;
            }
            let runs =
                case.variants().map(|variant| Ok((variant, store::repeat_dir(case, variant, repeat)?)));
            rounds.push(obtain_all(case, &runs.collect::<Result<Vec<_>>>()?, scope));
            problems = judge::problems(case, &rounds);
        }
        Ok(Comparison { case, rounds, problems })
    }

    pub fn verdict(&self) -> Verdict {
        if self.problems.is_empty() {
            Verdict::Passed
        } else if self.problems.iter().all(|problem| problem.is_excused()) {
            Verdict::Excused
        } else {
            Verdict::Failed
        }
    }
}

fn first_outcomes(case: &Case, scope: Scope) -> Result<Outcomes> {
    let runs = case.variants().map(|variant| Ok((variant, store::dir(case, variant)?)));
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
    // The totals and the ceiling of an exception may rest on a control that was not needed for anything else.
    let problems = judge::problems(case, &[obtain_all(case, &runs, Scope::None)]);
    if problems.iter().any(|problem| matches!(problem, Problem::Worse(..) | Problem::Missed(_))) {
        obtain_all(case, &runs, scope);
    }
    case.variants().try_for_each(|variant| store::link(case, variant))?;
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

//! Compares a control with itself, which shows how often the verdict fails a build that is no worse.

use crate::cases::Case;
use crate::comparison::{self, Comparison, Scope, Verdict};
use crate::judge::Figure;
use crate::outcome::Outcome;
use crate::release::Variant;
use crate::support::rng::Rng;
use crate::{Result, noise, report, store};

/// How often the runs are divided at random between the tested ensemble and the control.
const SHUFFLES: usize = 1000;
const MAX_FAILURES: usize = SHUFFLES / 50;

pub struct SelfComparison<'a> {
    pub case: &'a Case,
    control: Variant,
    runs: Vec<Outcome>,
    verdicts: Vec<Verdict>,
}

impl<'a> SelfComparison<'a> {
    /// Uses the control that this build should equal: the previous release if the case has that control.
    pub fn of(case: &'a Case, scope: Scope) -> Result<Self> {
        let control = *case.controls().last().ok_or("the case has no control")?;
        let runs = obtain_runs(case, control, scope)?;
        let mut rng = Rng::new(1);
        let verdicts = (0..SHUFFLES).map(|_| judge_shuffled(case, runs.clone(), &mut rng));
        let verdicts = verdicts.collect::<Result<_>>()?;
        Ok(SelfComparison { case, control, runs, verdicts })
    }

    pub fn fails_too_often(&self) -> bool {
        self.count(Verdict::Failed) > MAX_FAILURES
    }

    fn count(&self, verdict: Verdict) -> usize {
        self.verdicts.iter().filter(|reached| **reached == verdict).count()
    }

    fn row(&self) -> String {
        let mut cells = vec![format!("`{}`", self.case.name()), self.control.name().to_owned()];
        cells.extend(Figure::ALL.map(|figure| {
            let values = || self.runs.iter().map(|run| figure.of(run));
            let ends = [values().min(), values().max()];
            ends.map(|end| report::number(figure, end.unwrap_or(0))).join(" to ")
        }));
        let share = |verdict| format!("{:.1}%", 100.0 * self.count(verdict) as f64 / SHUFFLES as f64);
        cells.extend([Verdict::WithinNoise, Verdict::Failed].map(share));
        report::row(&cells)
    }
}

pub fn table(comparisons: &[SelfComparison]) -> String {
    let titles = [&["Case", "Control"][..], &Figure::ALL.map(Figure::name), &["Within noise", "Failed"]];
    report::header(&titles.concat()) + &comparisons.iter().map(SelfComparison::row).collect::<String>()
}

fn obtain_runs(case: &Case, control: Variant, scope: Scope) -> Result<Vec<Outcome>> {
    if scope == Scope::All {
        store::remove(&store::dir(case, control)?)?;
    }
    let runs: Vec<_> = (0..2 * noise::ROUNDS).map(|round| (control, round)).collect();
    let mut outcomes = Vec::new();
    // This loads the machine as much as an ordinary comparison does.
    for batch in runs.chunks(Variant::ALL.len()) {
        for outcome in comparison::obtain_side_by_side(case, batch, scope)? {
            outcomes.push(outcome.ok_or("a run of the control has no result")?);
        }
    }
    Ok(outcomes)
}

fn judge_shuffled(case: &Case, mut runs: Vec<Outcome>, rng: &mut Rng) -> Result<Verdict> {
    let mut draw = || runs.swap_remove(rng.below(runs.len()));
    let comparison = Comparison::of_rounds(case, comparison::max_rounds(), |_| {
        let theirs = draw();
        let controls = case.controls().iter().map(|control| (*control, theirs.clone()));
        Ok(controls.chain([(Variant::Tested, draw())]).collect())
    });
    Ok(comparison?.verdict())
}

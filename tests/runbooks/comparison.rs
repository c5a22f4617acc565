//! Runs one sequence on both products, repeats it if they differ, and prints the result.

use crate::action::Sequence;
use crate::judge::{self, Problem};
use crate::outcome::Observation;
use crate::run::Run;
use crate::settings::{Controls, Settings};
use crate::site::Product;
use crate::{control, way_out};

const SHOWN_LOG_LINES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// All members ended up serving all the data without a command.
    Served,
    /// All members ended up serving, but dropped a batch, and ZooKeeper did not serve all the data either.
    ServedWithLoss,
    /// A member refused for a reason, and its message led to a serving ensemble.
    Resolved,
    /// Like `Resolved`, but the refusal is acceptable only because ZooKeeper lost data or members.
    ResolvedWhereZooKeeperFails,
    Failed,
}

pub fn compare(sequence: &Sequence, settings: &Settings) -> Verdict {
    let name = &sequence.name;
    for attempt in 0..=settings.repeats {
        let run = Run::new(sequence, Product::Oxkeeper, attempt).expect("the directories can be created");
        let mut comparison = Comparison { sequence, attempt, run, control: Vec::new() };
        match comparison.execute(settings.controls) {
            Ok(verdict) => {
                println!("{name}: {verdict:?}");
                if settings.keeps_all {
                    println!("{}", comparison.report(None));
                }
                return verdict;
            }
            // No timing excuses members that serve different data.
            Err(problem) if attempt == settings.repeats || matches!(problem, Problem::Disagreement(_)) => {
                println!("{name}: FAILED: {problem}\n{}", comparison.report(problem.step()));
                break;
            }
            Err(problem) => println!("{name}: will be repeated: {problem}"),
        }
    }
    Verdict::Failed
}

struct Comparison<'a> {
    sequence: &'a Sequence,
    attempt: u32,
    run: Run,
    control: Vec<Observation>,
}

impl Comparison<'_> {
    fn execute(&mut self, controls: Controls) -> Result<Verdict, Problem> {
        self.run.execute(&self.sequence.actions)?;
        let tested = &self.run.observations;
        if controls == Controls::Needed && tested.iter().all(judge::is_perfect) {
            return Ok(Verdict::Served);
        }
        self.control = control::observations(self.sequence, self.attempt)?;
        assert_eq!(tested.len(), self.control.len());
        tested.iter().try_for_each(judge::check_agreement)?;
        tested.iter().zip(&self.control).try_for_each(|(tested, control)| judge::compare(tested, control))?;

        let end = self.run.latest();
        if end.refusing().is_empty() {
            return Ok(if end.serving(&end.all_data) > 0 {
                Verdict::Served
            } else {
                Verdict::ServedWithLoss
            });
        }
        let verdict = judge::reason(end).map_or(Verdict::ResolvedWhereZooKeeperFails, |_| Verdict::Resolved);
        let mut wanted = &self.control[tested.len() - 1].leaders_data() & &end.acknowledged;
        // If ZooKeeper chose the other branch, the later writes went to different histories in the two runs.
        if !end.members.values().any(|member| member.on_disk.is_superset(&wanted)) {
            let is_conflict =
                |seen: &&_| judge::reason(seen) == Some(judge::Reason::BothBranchesChangedZnodes);
            let noticed_at = tested.iter().find(is_conflict).map_or(usize::MAX, |seen| seen.step);
            wanted.retain(|batch| *batch < noticed_at);
        }
        way_out::follow(&mut self.run, &wanted)?;
        judge::check_agreement(self.run.latest())?;
        Ok(verdict)
    }

    /// Describes both runs, with the logs at `step` or else at the end, and keeps the directory.
    fn report(&mut self, step: Option<usize>) -> String {
        let tested = &self.run.observations;
        let table =
            |observations: &[Observation]| String::from_iter(observations.iter().map(ToString::to_string));
        let mut text =
            format!("{} Oxkeeper:\n{} ZooKeeper:\n{}", self.sequence, table(tested), table(&self.control));
        let relevant = tested.iter().find(|observation| Some(observation.step) == step).or(tested.last());
        for (id, member) in relevant.iter().flat_map(|observation| &observation.members) {
            let is_routine = |line: &str| line.contains("INFO") || line.contains("Connection refused");
            let lines: Vec<_> = member.log.lines().filter(|line| !is_routine(line)).collect();
            for line in &lines[lines.len().saturating_sub(SHOWN_LOG_LINES)..] {
                text += &format!(" log of {id}: {line}\n");
            }
        }
        text + &format!(" kept for inspection: {}\n", self.run.site.keep().display())
    }
}

//! Formats the outcomes and their verdicts as Markdown.

use crate::cases::{Case, Origin};
use crate::comparison::Comparison;
use crate::exceptions::EXCEPTIONS;
use crate::judge::{Figure, Problem};
use crate::release::{Release, Variant};

const INTRODUCTION: &str = "# Results of `make faults`

Each cell shows the first run of the tested ensemble / ZooKeeper 3.9.6 / the previous release. Times are in seconds.
A dash marks a control that was not run because it could not change the verdict. The
[README](../README.md#comparing-availability-with-zookeeper) explains the figures and when a result is \"ok\".

The members are listed with the leader first, and observers after a plus sign. They run the tested binary (T),
ZooKeeper (Z), the previous release (P) or the one before it (O).";

pub fn page(comparisons: &[Comparison]) -> String {
    let failed = comparisons.iter().filter(|comparison| comparison.has_failed()).count();
    let mut page = format!("{INTRODUCTION}\n\nOf {} cases, {failed} failed.\n\n", comparisons.len());
    page +=
        &header(&[&["Case", "Members"][..], &Figure::ALL.map(Figure::name), &["Result", "Details"]].concat());
    for comparison in comparisons {
        let case = comparison.case;
        let mut cells = vec![format!("`{}`", case.name()), members(case)];
        cells.extend(Figure::ALL.map(|figure| cell(comparison, figure, &Variant::ALL)));
        cells.extend([verdict(comparison), details(case)]);
        page += &row(&cells);
    }
    for (number, exception) in (1..).zip(EXCEPTIONS) {
        page += &format!("\nException {number}: {}\n", exception.reason);
    }
    page
}

pub fn header(titles: &[&str]) -> String {
    format!("| {} |\n{}|\n", titles.join(" | "), "|---".repeat(titles.len()))
}

pub fn row(cells: &[String]) -> String {
    format!("| {} |\n", cells.join(" | "))
}

pub fn cell(comparison: &Comparison, figure: Figure, variants: &[Variant]) -> String {
    if figure == Figure::ReadOnlyOutage && !comparison.case.scenario.setup.has_read_only_mode {
        return String::new();
    }
    let value = |variant| match comparison.outcomes.get(variant).map(|outcome| figure.of(outcome)) {
        None => "-".to_owned(),
        Some(count) if matches!(figure, Figure::Disconnects | Figure::Expired) => count.to_string(),
        Some(time) => format!("{:.1}", time as f64 / 1000.0),
    };
    variants.iter().map(value).collect::<Vec<_>>().join(" / ")
}

pub fn verdict(comparison: &Comparison) -> String {
    let mut parts = vec![if comparison.has_failed() { "**failed**" } else { "ok" }.to_owned()];
    parts.extend(comparison.problems.iter().map(Problem::to_string));
    parts.extend(comparison.unrepeated.iter().map(|problem| format!("{problem} (did not repeat)")));
    parts.join("; ")
}

fn members(case: &Case) -> String {
    let mut letters: String = case.releases(Variant::Tested).into_iter().map(Release::letter).collect();
    if case.scenario.setup.observers > 0 {
        letters.insert(case.voters, '+');
    }
    letters
}

fn details(case: &Case) -> String {
    match &case.origin {
        Origin::Drawn { faults } => format!("{}: `{faults}`", case.scenario.setup),
        _ => case.scenario.goals.iter().map(|goal| format!("goal: {goal}")).collect::<Vec<_>>().join(", "),
    }
}

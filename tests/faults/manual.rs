//! Writes the table in the manual's page on availability.

use std::fs;

use crate::comparison::Comparison;
use crate::judge::Figure;
use crate::release::{Release, Variant};
use crate::{Result, conditions, report};

const PAGE: &str = "docs/reference/failover.md";
const TABLE_START: &str = "| Fault |";
const SOURCE_START: &str = "The figures come from";
const FIGURES: [Figure; 4] = [Figure::WriteOutage, Figure::ReadOutage, Figure::Disconnects, Figure::Expired];

/// The cases that the manual shows, with their descriptions.
pub const ROWS: &[(&str, &str)] = &[
    ("crash.3", "The leader crashes"),
    ("crash-dns-silent.3", "The leader crashes while DNS is down"),
    ("crash-kdc-silent.3", "The leader crashes while the KDC is down"),
    ("power-loss.3", "The leader loses power"),
    ("leader-paused-2s.3", "The leader pauses for 2 s"),
    ("leader-disk-stalled.3", "The leader's disk stalls"),
    ("leader-loses-three.5", "The leader reaches only one follower"),
    ("blip-3s.3", "All members lose contact for 3 s"),
    ("maintenance-partition.3", "Long ticks: one member is down, and the others lose contact for 30 s"),
    ("power-loss-zookeeper-observer.3", "Long ticks: the leader loses power, and an observer runs ZooKeeper"),
    ("zookeeper-leader-power-loss.3", "Long ticks: a ZooKeeper leader with Oxkeeper followers loses power"),
    ("read-only-cut-off.3", "Long ticks: a member in read-only mode is cut off (reads at that member)"),
    ("crash-during-promotion.3", "Long ticks: the leader crashes while an observer becomes a voter"),
    (
        "older-follower-blip.3",
        "Long ticks: one follower is lost, and one with an older release loses contact for 2 s",
    ),
];

pub fn update(comparisons: &[Comparison]) -> Result<()> {
    let mut table = report::header(&[&["Fault", "Voters"][..], &FIGURES.map(Figure::name)].concat());
    for (name, description) in ROWS {
        let comparison = comparisons.iter().find(|comparison| comparison.case.name() == *name);
        let comparison = comparison.ok_or(format!("{PAGE} needs {name}; add `manual` to OXKEEPER_FAULTS"))?;
        let case = comparison.case;
        let figures = FIGURES.map(|figure| match figure {
            Figure::ReadOutage if case.scenario.setup.has_read_only_mode => Figure::ReadOnlyOutage,
            _ => figure,
        });
        let mut cells = vec![(*description).to_owned(), case.voters.to_string()];
        cells.extend(
            figures.map(|figure| report::cell(comparison, figure, &[Variant::Tested, Variant::ZooKeeper])),
        );
        table += &report::row(&cells);
    }
    let source = format!(
        "{SOURCE_START} `make faults` with Oxkeeper {} on {}.\nThe machine had {}.\n\
         Each is a single run, unless plus signs join several.",
        Release::Tested.version(),
        conditions::date(),
        conditions::machine()
    );
    let page = replace_block(&fs::read_to_string(PAGE)?, TABLE_START, table.trim_end())?;
    Ok(fs::write(PAGE, replace_block(&page, SOURCE_START, &source)?)?)
}

fn replace_block(page: &str, start: &str, new: &str) -> Result<String> {
    let old = page.split("\n\n").find(|block| block.starts_with(start));
    Ok(page.replace(old.ok_or(format!("no paragraph of {PAGE} starts with `{start}`"))?, new))
}

#[test]
fn the_page_has_the_blocks_that_are_rewritten() {
    let page = fs::read_to_string(PAGE).unwrap();
    for start in [TABLE_START, SOURCE_START] {
        assert!(replace_block(&page, start, "new").unwrap().contains("\n\nnew\n\n"));
    }
}

#[test]
fn each_row_names_a_case() {
    assert_eq!(crate::cases::select("manual").unwrap().len(), ROWS.len());
}

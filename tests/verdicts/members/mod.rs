//! The verdicts on running members: `status`, `check`, `doctor` and `reload`.
//!
//! A row of [`states`] describes a [`state`] of a secured ensemble, the [`lab`]. A [`trial`] asks each
//! [`question`], performs the actions, and follows the remedy. `OXKEEPER_STATES` selects the rows whose names
//! contain one of its comma-separated texts.

mod lab;
mod question;
mod reloads;
mod rolling;
mod state;
mod states;
mod trial;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use parking_lot::Mutex;

use crate::need;
use crate::support::ensemble::site::available;
use crate::support::{Kind, java, repository, size, skip};
use crate::table::Table;

/// The problems that no row can produce, with the reason.
const WITHOUT_ROW: [(&str, &str); 3] = [
    ("storage_failed", "the server exits at once, and is then a member that is down"),
    ("replay_cache_full", "it takes 3.5 million authentications within ten minutes"),
    ("lagging", "it lasts only while the load exceeds one member's processor, which no test can hold steady"),
];

fn prerequisites() -> Result<(), String> {
    skip::root().and_then(|()| available()).and_then(|()| java::classpath(Kind::Java396).map(drop))
}

fn is_selected(name: &str, is_in_short_form: bool) -> bool {
    match std::env::var("OXKEEPER_STATES") {
        Ok(texts) => texts.split(',').any(|text| name.contains(text)),
        Err(_) => is_in_short_form || size::is_full(),
    }
}

/// Tries several rows at a time, because they mostly wait. One that panics does not keep the others from counting.
fn try_all<Row: Sync>(title: &str, rows: &[Row], name: fn(&Row) -> &str, try_row: fn(&Row, &Table)) {
    let table = Table::default();
    let pending = Mutex::new(rows.iter());
    let next = || pending.lock().next();
    let broken = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..size::count("OXKEEPER_STATES_JOBS", 2, 4) {
            scope.spawn(|| {
                while let Some(row) = next() {
                    if catch_unwind(AssertUnwindSafe(|| try_row(row, &table))).is_err() {
                        println!("The row \"{}\" has panicked.", name(row));
                        broken.lock().push(name(row));
                    }
                }
            });
        }
    });
    table.finish(title);
    assert_eq!(broken.into_inner(), [""; 0], "these rows have panicked");
}

#[test]
fn verdicts_on_members_come_true() {
    need!(
        "verdicts on members",
        prerequisites().and_then(|()| crate::support::slow_disk::SlowDisk::possible())
    );
    let mut rows = states::all();
    rows.retain(|row| is_selected(row.name, row.is_in_short_form));
    try_all("Members", &rows, |row| row.name, trial::run);
}

#[test]
fn every_problem_has_a_row_or_a_reason() {
    let declares_kind = |line: &&str| line.contains("\" Critical ") || line.contains("\" Warning ");
    let declarations = repository::read("src/types/problem.rs").lines().filter(declares_kind);
    let mut declared: Vec<_> = declarations.filter_map(|line| line.split('"').nth(1)).collect();
    let mut covered: Vec<_> =
        states::all().iter().flat_map(|row| row.problems.clone()).map(|(_, code)| code).collect();
    covered.sort_unstable();
    covered.dedup();
    covered.extend(WITHOUT_ROW.map(|(code, _)| code));
    covered.sort_unstable();
    declared.sort_unstable();
    assert_eq!(covered, declared);
}

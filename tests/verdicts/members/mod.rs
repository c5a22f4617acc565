//! The verdicts on running members: `status`, `check`, `doctor` and `reload`.
//!
//! A row of [`states`] describes a [`state`] of a secured ensemble, the [`lab`]. A [`trial`] asks each
//! [`question`], performs the actions, and follows the remedy.

mod lab;
mod question;
mod reloads;
mod rolling;
mod state;
mod states;
mod trial;

use crate::need;
use crate::runner::{is_selected, try_all};
use crate::support::ensemble::site::available;
use crate::support::skip::Missing;
use crate::support::{Kind, java, repository, skip};

/// The problems that no row can produce, with the reason.
const WITHOUT_ROW: [(&str, &str); 6] = [
    ("storage_failed", "the server exits at once, and is then a member that is down"),
    ("replay_cache_full", "it takes 3.5 million authentications within ten minutes"),
    ("lagging", "it lasts only while the load exceeds one member's processor, which no test can hold steady"),
    ("learner_refused", "it takes a server that is not a member; see tests/process/ensemble/protections"),
    ("learner_irregular", "it takes a server that is not a member; see tests/process/ensemble/protections"),
    ("secret_unsupported", "it takes a member that has gone back; see tests/process/ensemble/protections"),
];

fn prerequisites() -> Result<(), Missing> {
    skip::root().and_then(|()| available()).and_then(|()| java::classpath(Kind::Java396).map(drop))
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
    let declarations = repository::read("src/io/control/problem.rs").lines().filter(declares_kind);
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

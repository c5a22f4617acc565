//! Judges `reload` by whether a new rule takes a client's access away.

use super::lab::{PATIENCE, SUBJECT};
use super::prerequisites;
use super::state::healthy;
use crate::need;
use crate::runner::{is_selected, try_all};
use crate::support::wait::within;
use crate::table::{Outcome, Table, Verdict};

/// The name of a row, the lines at the start, and those that are reloaded.
type Rule = (&'static str, &'static str, &'static str);

const RULES: [Rule; 5] = [
    ("a denied principal", "", "access.deny.leak=sasl:alice@ZK.TEST"),
    ("a denied group", "", "access.group.staff=sasl:alice\naccess.deny.leak=group:staff"),
    ("a denied system group", "", "access.deny.leak=group:root, sasl:alice"),
    ("a misspelled denied group", "access.group.staff=sasl:alice", "access.deny.leak=group:stafff"),
    (
        "a rule with a retired group",
        "access.deny.leak=group:retired",
        "access.deny.leak=group:retired, sasl:alice",
    ),
];

fn try_rule((name, before, lines): &Rule, table: &Table) {
    let mut lab =
        healthy(name, |lab| assert!(lab.accepts_client(SUBJECT, PATIENCE))).settings(before).reach();
    lab.configure(SUBJECT, lines);
    let answer = lab.reload(SUBJECT);
    let is_denied = || lab.member(SUBJECT).log().contains("ACCESS_DENIED");
    within(PATIENCE, || lab.accepts_client(SUBJECT, std::time::Duration::ZERO) || is_denied());
    table.record(name, "reload", Verdict::of(answer.is_success), Outcome::of(is_denied()), &answer.text);
}

#[test]
fn verdicts_on_reloads_come_true() {
    need!("verdicts on reloads", prerequisites());
    let rows: Vec<_> = RULES.into_iter().filter(|(name, ..)| is_selected(name, true)).collect();
    try_all("Reloads", &rows, |(name, ..)| name, try_rule);
}

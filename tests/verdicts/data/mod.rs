//! The verdicts on stored data: backups, restores, `fsck` and the audit log.
//!
//! The rows are in [`states`] and [`audit`].

mod answer;
mod audit;
mod disks;
mod judge;
mod model;
mod scene;
mod states;
mod zookeeper;

use crate::runner::{is_selected, try_all};
use crate::support::ensemble::site;
use crate::support::{skip, turns};
use crate::table::Table;

/// The shortest form of the suite that includes a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Short,
    Full,
}

/// The error names what the machine lacks for a row.
type Prepared = Result<(), String>;

/// Runs all selected rows, even if some of them panic, and prints their table.
fn run_rows<R: Sync>(
    title: &str,
    rows: &[R],
    label: fn(&R) -> (&str, Form),
    run: fn(&R, &Table) -> Prepared,
) {
    crate::need!(title, site::available());
    let rows: Vec<&R> =
        rows.iter().filter(|row| is_selected(label(row).0, label(row).1 == Form::Short)).collect();
    let try_row = |row: &&R, table: &Table| {
        let _turn = turns::run_beside_others();
        if let Err(why) = run(row, table) {
            skip::not_run(label(row).0, &why);
        }
    };
    try_all(title, &rows, |row| label(row).0, try_row);
}

#[test]
fn verdicts_on_backups_and_data_files_agree_with_what_is_served() {
    run_rows("Stored data", states::STATES, |state| (state.name, state.form), judge::run);
}

#[test]
fn verdicts_on_the_audit_log_agree_with_the_acknowledged_writes() {
    run_rows("Audit log", audit::STATES, |&(name, form, _)| (name, form), audit::run);
}

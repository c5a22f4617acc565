//! The verdicts on stored data: backups, restores, `fsck` and the audit log.
//!
//! The rows are in [`states`] and [`audit`]. `OXKEEPER_STATE` selects those whose names contain its value.

mod answer;
mod audit;
mod disks;
mod judge;
mod model;
mod scene;
mod states;
mod zookeeper;

use std::panic::{AssertUnwindSafe, catch_unwind};

use parking_lot::Mutex;

use crate::support::ensemble::site;
use crate::support::{size, skip, turns};
use crate::table::Table;

/// The ensembles mostly wait, so two run at a time.
const WORKERS: usize = 2;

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
    let wanted = std::env::var("OXKEEPER_STATE").ok();
    let pending = Mutex::new(rows.iter().filter(|row| match (&wanted, label(row)) {
        (Some(part), (name, _)) => name.contains(part),
        (None, (_, form)) => form == Form::Short || size::is_full(),
    }));
    let table = Table::default();
    let aborted = Mutex::new(Vec::new());
    let work = || {
        for row in std::iter::from_fn(|| pending.lock().next()) {
            let _turn = turns::run_beside_others();
            let (name, _) = label(row);
            match catch_unwind(AssertUnwindSafe(|| run(row, &table))) {
                Ok(Ok(())) => {}
                Ok(Err(why)) => skip::not_run(name, &why),
                Err(_) => {
                    eprintln!("aborted: {name}");
                    aborted.lock().push(name);
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(work);
        }
    });
    table.finish(title);
    let aborted = aborted.into_inner();
    assert!(aborted.is_empty(), "aborted: {aborted:?}");
}

#[test]
fn verdicts_on_backups_and_data_files_agree_with_what_is_served() {
    run_rows("Stored data", states::STATES, |state| (state.name, state.form), judge::run);
}

#[test]
fn verdicts_on_the_audit_log_agree_with_the_acknowledged_writes() {
    run_rows("Audit log", audit::STATES, |&(name, form, _)| (name, form), audit::run);
}

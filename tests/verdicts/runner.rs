//! Selects and runs the rows of a table. `OXKEEPER_STATES` selects those whose names contain one of its
//! comma-separated texts.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use parking_lot::Mutex;

use crate::support::size;
use crate::table::Table;

pub fn is_selected(name: &str, is_in_short_form: bool) -> bool {
    match std::env::var("OXKEEPER_STATES") {
        Ok(texts) => texts.split(',').any(|text| name.contains(text)),
        Err(_) => is_in_short_form || size::is_full(),
    }
}

/// Tries several rows at a time, because they mostly wait. One that panics does not keep the others from counting.
pub fn try_all<Row: Sync>(
    title: &str,
    rows: &[Row],
    name: impl Fn(&Row) -> &str + Sync,
    try_row: impl Fn(&Row, &Table) + Sync,
) {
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

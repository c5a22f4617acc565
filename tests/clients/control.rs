//! What Java's servers came to: run beside ours, or taken from the record.
//!
//! # Invariants
//! * The long runs (`OXKEEPER_CLIENTS=full`) always run Java's servers. `make test` compares ours with the record in
//!   `tests/clients/recorded`, which `OXKEEPER_RECORD=1` makes it write anew from Java's servers.

use std::fs;
use std::path::Path;
use std::thread;

use crate::clients::outcomes::Outcomes;
use crate::support::Kind;

/// What a run came to, as a text that stays the same from run to run.
pub trait Recorded: Send {
    /// Reads [`Recorded::text`].
    fn read(text: &str) -> Self;
    /// One line for each thing that is compared.
    fn text(&self) -> String;
}

impl Recorded for Vec<String> {
    fn read(text: &str) -> Self {
        text.lines().map(str::to_owned).collect()
    }

    fn text(&self) -> String {
        self.iter().map(|line| format!("{line}\n")).collect()
    }
}

impl Recorded for Outcomes {
    fn read(text: &str) -> Self {
        Self::parse(text)
    }

    fn text(&self) -> String {
        self.lines()
    }
}

/// What Java's servers came to, and what ours do.
pub fn beside_java<T: Recorded>(name: &str, run: impl Fn(Kind) -> T + Sync) -> (T, T) {
    let file = name.to_lowercase().replace(' ', "-");
    let record = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/clients/recorded/{file}.txt"));
    let renew = std::env::var_os("OXKEEPER_RECORD").is_some();
    if !crate::clients::full() && !renew {
        let text = fs::read_to_string(&record).unwrap_or_else(|e| panic!("{}: {e}", record.display()));
        return (T::read(&text), run(crate::clients::OURS));
    }
    let (control, ours) = thread::scope(|scope| {
        let control = scope.spawn(|| run(Kind::Java396));
        let ours = run(crate::clients::OURS);
        (control.join().expect("the control ran"), ours)
    });
    if renew {
        fs::write(&record, control.text()).unwrap_or_else(|e| panic!("{}: {e}", record.display()));
    }
    (control, ours)
}

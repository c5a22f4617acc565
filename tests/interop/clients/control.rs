//! Provides the results of Java ZooKeeper, which serve as the control for Oxkeeper's.
//!
//! With `OXKEEPER_FULL=1`, the Java servers run in parallel with Oxkeeper. Otherwise, as in
//! CI, their results are read from `tests/interop/clients/recorded`. Set `OXKEEPER_RECORD=1` to run
//! the Java servers and regenerate those files.

use std::fs;
use std::path::Path;
use std::thread;

use crate::clients::outcomes::Outcomes;
use crate::support::Kind;
use crate::support::size::is_full;

/// A result that can be stored as text, in a form that is stable between runs.
pub trait Recorded: Send {
    /// Parses the output of [`Recorded::text`].
    fn read(text: &str) -> Self;
    /// Formats the result with one line per compared item.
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

/// Returns the results of `run` for Java and for Oxkeeper, in that order. Java's may come from the recording.
pub fn run_with_control<T: Recorded>(name: &str, run: impl Fn(Kind) -> T + Sync) -> (T, T) {
    let file = name.to_lowercase().replace(' ', "-");
    let record =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/interop/clients/recorded/{file}.txt"));
    let renew = std::env::var_os("OXKEEPER_RECORD").is_some();
    if !is_full() && !renew {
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

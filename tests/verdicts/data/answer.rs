//! Runs a command, and reads its output as an operator would.

use std::process::Command;
use std::time::Duration;

use crate::support::{ox, process};
use crate::table::Verdict;

/// A backup lowers its own priority, so it takes very long on a busy machine.
const LIMIT: Duration = Duration::from_secs(1800);

pub struct Answer {
    pub is_yes: bool,
    pub text: String,
}

/// Returns the `oxkeeper` command with the words of `line`.
pub fn command(line: &str) -> Command {
    ox::command(&line.split_whitespace().collect::<Vec<_>>())
}

pub fn zxid(word: &str) -> Option<i64> {
    i64::from_str_radix(word.strip_prefix("0x")?, 16).ok()
}

impl Answer {
    pub fn of(command: Command) -> Answer {
        let (status, text) = process::run(command, None, LIMIT).unwrap();
        Answer { is_yes: status.success(), text }
    }

    pub fn verdict(&self) -> Verdict {
        if self.is_yes && self.text.contains("not verified") {
            Verdict::NotChecked
        } else {
            Verdict::of(self.is_yes)
        }
    }

    /// Returns the word after the first `label`.
    pub fn word_after(&self, label: &str) -> Option<&str> {
        self.text.split_once(label)?.1.split([' ', '\n', ')', ':']).next()
    }

    /// Returns the last zxid that `backup` has saved.
    pub fn covered_end(&self) -> Option<i64> {
        zxid(self.text.split_once("covers zxids ")?.1.split_whitespace().nth(2)?)
    }

    /// Returns whether `backup` or `backup verify` has said that the archive covers this point.
    pub fn promises(&self, point: i64) -> bool {
        let first = self.word_after("covers zxids ").or(self.word_after("\nsnapshot ")).and_then(zxid);
        let excludes = |line: &str| match line.split(' ').filter_map(zxid).collect::<Vec<_>>()[..] {
            [after, before] => line.contains("cannot be restored") && after < point && point < before,
            _ => false,
        };
        first.is_some_and(|first| first <= point) && !self.text.lines().any(excludes)
    }
}

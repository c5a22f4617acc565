//! The exit status of a command. Scripts depend on the numbers, so they never change.

use crate::error::ExitCode;

/// How a command ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExitStatus {
    /// The command did all that was asked.
    Success,
    /// The command found a problem, failed, or did only a part of its work.
    Failure,
    /// The command line, the configuration or an input file is invalid.
    Usage,
    /// The command could not read or reach what it works on, so it has no result to report.
    NoResult,
    /// The shell does not know the command.
    UnknownCommand,
    /// The server stopped with this status, or would do so.
    Server(ExitCode),
}

impl ExitStatus {
    pub(crate) fn success_if(has_succeeded: bool) -> ExitStatus {
        if has_succeeded { ExitStatus::Success } else { ExitStatus::Failure }
    }

    pub(crate) fn failure_if(has_failed: bool) -> ExitStatus {
        ExitStatus::success_if(!has_failed)
    }

    /// Returns the status with the higher number.
    pub(crate) fn worse(self, other: ExitStatus) -> ExitStatus {
        if other.number() > self.number() { other } else { self }
    }

    /// Returns the number with which the process exits.
    pub fn number(self) -> i32 {
        match self {
            ExitStatus::Success => 0,
            ExitStatus::Failure => 1,
            ExitStatus::Usage | ExitStatus::NoResult => 2,
            ExitStatus::UnknownCommand => 127,
            ExitStatus::Server(code) => code.number(),
        }
    }
}

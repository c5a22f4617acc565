//! Why a step of a trial has no result.

use std::io;
use std::path::{Path, PathBuf};

use crate::commands::check::draft::DraftError;
use crate::control::reload_socket::FactsError;

#[derive(Debug, thiserror::Error)]
pub(super) enum TrialError {
    #[error(transparent)]
    Server(#[from] FactsError),
    #[error(transparent)]
    Draft(#[from] DraftError),
    #[error("{0} has errors; run oxkeeper check")]
    Config(&'static str),
    #[error("{} holds no baseline; run oxkeeper trial begin before the change", .0.display())]
    NoBaseline(PathBuf),
    #[error("cannot use {}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
}

impl TrialError {
    pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> TrialError + use<> {
        let path = path.to_owned();
        move |error| TrialError::File(path.clone(), error)
    }
}

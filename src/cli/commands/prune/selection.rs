//! Decides which of the stale children the operator has allowed to be deleted.

use super::components::Components;
use super::list::ChildList;
use super::plan::{KeepReason, PlannedZnode};
use crate::client::Blocking;
use crate::common::error::CommandError;

/// The lists on the command line.
pub(super) struct Selection {
    pub only: Option<ChildList>,
    pub spare: Option<ChildList>,
}

impl Selection {
    /// A misspelled name in `--spare` would let the intended child be deleted, so it stops the command. A name in
    /// `--only` may just have been deleted by an interrupted run.
    pub(super) fn check(&self, session: &Blocking) -> Result<(), CommandError> {
        if let Some(spare) = &self.spare
            && let Some(mistake) = spare.find_mistake(session)?
        {
            return Err(CommandError::Refused(format!(
                "{mistake}; correct the list for --spare, with one name on each line; nothing was changed"
            )));
        }
        if let Some(only) = &self.only
            && let Some(mistake) = only.find_mistake(session)?
        {
            eprintln!("warning: {mistake}");
        }
        Ok(())
    }

    /// Returns why a stale subtree stays, given its znodes with the root first.
    pub(super) fn keep_reason(&self, znodes: &[PlannedZnode], components: &Components) -> Option<KeepReason> {
        let root = &znodes[0].path;
        if self.spare.as_ref().is_some_and(|spare| spare.contains(root)) {
            return Some(KeepReason::Spared);
        }
        match &self.only {
            Some(only) => (!only.contains(root)).then_some(KeepReason::NotListed),
            None => {
                znodes.iter().any(|znode| components.contains(&znode.path)).then_some(KeepReason::Unconfirmed)
            }
        }
    }
}

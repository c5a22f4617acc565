//! What the I/O layer has learned about the operating system's groups, and what it is still waiting for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Whether a client may be in groups that are not known yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupLookup {
    Complete,
    /// The client's login has stopped waiting for a lookup that is still in progress.
    Overdue,
    /// The directory has never found the client's account, or one of the named groups. An outage looks the same as
    /// a name that does not exist, so this may or may not end.
    NotFound,
}

#[derive(Debug, Default)]
pub(super) struct KnownGroups {
    by_account: BTreeMap<String, Arc<[String]>>,
    /// The accounts that are not in lower case, by their folded name.
    spellings: BTreeMap<String, BTreeSet<String>>,
    /// The accounts whose lookup is [`GroupLookup::Overdue`].
    pub overdue: BTreeSet<String>,
    pub has_unknown_groups: bool,
}

/// Returns the lower-case form that all spellings of a name have in common.
fn fold_case(name: &str) -> String {
    name.to_uppercase().to_lowercase()
}

/// Returns the further name to look up for rules that deny, if the user's part of `account` is not in lower case.
/// A group's entry does not list the users whose primary group it is.
pub fn lower_case_account(account: &str) -> Option<String> {
    let user = account.split('@').next()?;
    (fold_case(user) != user).then(|| fold_case(account))
}

impl KnownGroups {
    /// Returns whether the groups of `account` have changed.
    pub(super) fn set(&mut self, account: &str, groups: &[String]) -> bool {
        let folded = fold_case(account);
        if folded != account {
            self.spellings.entry(folded).or_default().insert(account.to_owned());
        }
        self.by_account.insert(account.to_owned(), groups.into()).as_deref().unwrap_or_default() != groups
    }

    /// Like [`KnownGroups::groups_of`], for all known spellings of `accounts`.
    pub(super) fn groups_of_any_spelling(&self, accounts: &[String]) -> Vec<String> {
        let mut all = Vec::new();
        for folded in accounts.iter().map(|name| fold_case(name)) {
            all.extend(self.spellings.get(&folded).into_iter().flatten().cloned());
            all.push(folded);
        }
        self.groups_of(&all)
    }

    /// Returns the groups that any of a client's `accounts` is in.
    pub(super) fn groups_of(&self, accounts: &[String]) -> Vec<String> {
        accounts
            .iter()
            .filter_map(|name| self.by_account.get(name))
            .flat_map(|groups| groups.to_vec())
            .collect()
    }

    pub(super) fn lookup_of(&self, accounts: &[String]) -> GroupLookup {
        let is_found = accounts.iter().any(|name| self.by_account.contains_key(name));
        if accounts.iter().any(|name| self.overdue.contains(name)) {
            GroupLookup::Overdue
        } else if !accounts.is_empty() && (self.has_unknown_groups || !is_found) {
            GroupLookup::NotFound
        } else {
            GroupLookup::Complete
        }
    }
}

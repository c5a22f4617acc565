//! Access policies: restrictions from the configuration that apply in addition to the ACLs of the znodes.
//!
//! The client's own member decides on the path of a request and the identities of its connection alone. Neither
//! the tree nor another member is involved, so the log and the quorum protocol know nothing of policies.
//!
//! Matching identities is too slow to repeat for each request. A connection therefore keeps its [`Grants`] until
//! its identities or the *generation* of the [`AccessControl`] change.
//!
//! # Invariants
//!
//! * A policy never grants anything that an ACL does not.
//! * A rule in report mode changes no decision of another rule.
//! * Super users are exempt from policies, but not from `access.deny`.

mod client;
mod filter;
mod grants;
pub mod report;
mod subtrees;
mod system_groups;
pub mod violations;

#[cfg(test)]
mod tests;

pub use client::Client;
pub use grants::Grants;
pub(crate) use grants::Objection;
pub use grants::Verdict;
pub use system_groups::GroupLookup;
pub use system_groups::lower_case_account;

use crate::config::access::{AccessSettings, PolicyMode};
use crate::config::selector::Selector;
use parking_lot::{Mutex, RwLock};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use subtrees::Subtrees;
use system_groups::KnownGroups;
use violations::ViolationLog;

/// One version of the rules, with the violations that have occurred under it.
#[derive(Debug, Default)]
pub struct AccessRules {
    pub settings: AccessSettings,
    subtrees: Subtrees,
    /// See [`AccessSettings::checksum`].
    pub checksum: Option<u32>,
    pub violations: Mutex<ViolationLog>,
}

/// The rules that are in effect on a server.
#[derive(Debug, Default)]
pub struct AccessControl {
    rules: RwLock<Arc<AccessRules>>,
    /// Incremented after each change that makes [`Grants`] outdated. It is 0 until there are any rules.
    generation: AtomicU64,
    system_groups: RwLock<KnownGroups>,
}

impl AccessControl {
    pub fn new(settings: &AccessSettings) -> AccessControl {
        let access = AccessControl::default();
        access.configure(settings);
        access
    }

    /// Applies `settings` to all requests that arrive from now on. A change also clears the violations.
    pub fn configure(&self, settings: &AccessSettings) {
        if self.rules().settings != *settings {
            let subtrees = Subtrees::new(&settings.policies);
            let violations = Mutex::new(self.rules().violations.lock().successor());
            let checksum = settings.checksum();
            let rules = AccessRules { settings: settings.clone(), subtrees, checksum, violations };
            *self.rules.write() = Arc::new(rules);
            self.generation.fetch_add(1, Ordering::Release);
        }
    }

    /// Records the groups that the operating system reports for a user.
    pub fn set_system_groups(&self, user: &str, groups: &[String]) {
        if self.system_groups.write().set(user, groups) {
            self.generation.fetch_add(1, Ordering::Release);
        }
    }

    /// Records that a login proceeds without the answer for `account`. Only grants that are evaluated from now on
    /// need to know, so the generation stays.
    pub fn set_lookup_overdue(&self, account: &str) {
        self.system_groups.write().overdue.insert(account.to_owned());
    }

    pub fn set_lookup_finished(&self, account: &str) {
        if self.system_groups.write().overdue.remove(account) {
            self.generation.fetch_add(1, Ordering::Release);
        }
    }

    /// Records whether the settings name a group that the directory has not found yet. Such a group is added only
    /// together with new rules, which make all grants outdated anyway.
    pub fn set_has_unknown_groups(&self, has_unknown: bool) {
        let had_unknown = std::mem::replace(&mut self.system_groups.write().has_unknown_groups, has_unknown);
        if had_unknown && !has_unknown && self.is_active() {
            self.generation.fetch_add(1, Ordering::Release);
        }
    }

    /// Identifies the policies that apply to `path` under the current rules.
    pub(crate) fn subtree_of(&self, path: &str) -> Option<usize> {
        self.rules.read().subtrees.find(path.as_bytes()).map(|(index, _)| index)
    }

    pub fn rules(&self) -> Arc<AccessRules> {
        self.rules.read().clone()
    }

    /// Returns whether any rule is in report mode.
    pub(crate) fn is_reporting(&self) -> bool {
        let rules = self.rules();
        rules.settings.policies.iter().any(|policy| policy.mode == PolicyMode::Report)
            || rules.settings.anonymous.as_ref().is_some_and(|rule| rule.mode == PolicyMode::Report)
    }

    /// Returns false if no request needs to be checked.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.generation() != 0
    }

    #[inline]
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Returns whether `group:<name>` means this client.
    pub fn is_member(&self, client: &Client<'_>, name: &str) -> bool {
        let groups = self.system_groups.read().groups_of(&client.system_accounts());
        client.matches(&Selector::Group(name.to_owned()), &self.rules().settings, &groups)
    }

    /// Evaluates the rules for a client.
    pub fn grants(&self, client: &Client<'_>) -> Grants {
        // The generation is read first, so a concurrent change makes the result outdated instead of wrong.
        let generation = self.generation();
        let accounts = client.system_accounts();
        let (groups, deniable_groups, lookup) = {
            let known = self.system_groups.read();
            (known.groups_of(&accounts), known.groups_of_any_spelling(&accounts), known.lookup_of(&accounts))
        };
        Grants::new(self.rules(), generation, client, &groups, &deniable_groups, lookup)
    }
}

//! Keeps [`AccessControl`] informed of who is in the operating system's groups that the settings name.
//!
//! # Invariants
//!
//! * If the settings name no such group, nothing is looked up and no file is written.
//! * A lookup can hang, so it runs on a thread of this module, without a lock. Every wait for it has a deadline.
//! * An outage looks like an unknown name, so a membership ends only if the directory still knows the group.

mod table;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::warn;

use crate::auth::AclCaller;
use crate::auth::policy::{AccessControl, Client, lower_case_account};
use crate::config::Settings;
use crate::config::fair_share::LimitSubject;
use crate::config::selector::Selector;
use crate::kerberos::accounts;
use crate::os::clock;
use crate::replica::close_if_denied;
use crate::server::runtime::state::ServerState;
use crate::storage::names::GROUP_CACHE;
use crate::types::Instant;
use table::{Group, GroupTable};

/// How often the groups and the connected users are looked up again.
const REFRESH_EVERY: Duration = Duration::from_secs(60);
/// How long after its start a lookup delays logins. Clients with a 4 s session give up a little later.
const LOGIN_WAIT: Duration = Duration::from_secs(2);
/// How long a reload that names a new group waits for the directory.
const RELOAD_WAIT: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(10);
const MAX_THREADS: usize = 4;
/// Bounds the memory that a hanging directory can take up. Further users keep their last known groups.
const MAX_QUEUED: usize = 65_536;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    User(String),
    Group(String),
}

enum Lookup {
    PendingSince(Instant),
    Finished,
}

#[derive(Default)]
struct Cache {
    named: BTreeSet<String>,
    table: GroupTable,
    /// The lookups that are pending, or have finished since the last refresh.
    lookups: BTreeMap<Subject, Lookup>,
    queue: VecDeque<Subject>,
    threads: usize,
}

impl Cache {
    fn unknown_groups(&self) -> impl Iterator<Item = &String> {
        self.named.iter().filter(|name| !self.table.groups.contains_key(*name))
    }

    fn pending_since(&self, subject: &Subject) -> Option<Instant> {
        match self.lookups.get(subject)? {
            Lookup::PendingSince(start) => Some(*start),
            Lookup::Finished => None,
        }
    }
}

pub(crate) struct SystemGroups {
    access: Arc<AccessControl>,
    state: Arc<ServerState>,
    cache: Mutex<Cache>,
    file: PathBuf,
    /// The contents of `file`. This is locked before `cache`.
    saved: Mutex<GroupTable>,
}

impl SystemGroups {
    /// Applies the saved memberships, which hold until the directory answers.
    pub(crate) fn open(
        settings: &Settings,
        access: Arc<AccessControl>,
        state: Arc<ServerState>,
    ) -> Arc<SystemGroups> {
        let file = settings.storage.data_dir.join(GROUP_CACHE);
        let named = named_groups(settings);
        let mut table = GroupTable::load(&file).unwrap_or_else(|e| {
            warn!("cannot read {}: {e}; groups are unknown until they have been looked up", file.display());
            GroupTable::default()
        });
        table.groups.retain(|name, _| named.contains(name));
        for user in table.groups.values().flat_map(|group| &group.members).chain(table.users.keys()) {
            access.set_system_groups(user, &table.groups_of(user));
        }
        let saved = Mutex::new(table.clone());
        let cache = Mutex::new(Cache { named, table, ..Cache::default() });
        let groups = Arc::new(SystemGroups { access, state, cache, file, saved });
        groups.refresh();
        groups
    }

    pub(crate) fn access(&self) -> &AccessControl {
        &self.access
    }

    pub(crate) async fn refresh_periodically(self: Arc<Self>) {
        loop {
            tokio::time::sleep(REFRESH_EVERY).await;
            self.refresh();
        }
    }

    /// Looks up the groups that `settings` add, so that their members are known when the new rules take effect.
    pub(crate) fn before_reload(self: &Arc<Self>, settings: &Settings) {
        let named = named_groups(settings);
        if named.is_subset(&self.cache.lock().named) {
            return;
        }
        self.cache.lock().named.extend(named);
        self.refresh();
        let deadline = clock::mono() + RELOAD_WAIT;
        while self.cache.lock().lookups.values().any(|lookup| matches!(lookup, Lookup::PendingSince(_))) {
            if clock::mono() >= deadline {
                return warn!(
                    "reload: the directory is slow; new groups are incomplete until it has answered"
                );
            }
            thread::sleep(POLL_EVERY);
        }
    }

    /// Returns whether the lookup of a named group has finished, and no lookup has ever found it.
    pub(crate) fn is_unknown(&self, name: &str) -> bool {
        let cache = self.cache.lock();
        cache.unknown_groups().any(|unknown| unknown == name)
            && cache.pending_since(&Subject::Group(name.to_owned())).is_none()
    }

    /// Forgets the groups that are no longer named, and starts refreshing the others.
    pub(crate) fn after_reload(self: &Arc<Self>, settings: &Settings) {
        let named = named_groups(settings);
        let before = std::mem::replace(&mut self.cache.lock().named, named.clone());
        for name in before.difference(&named) {
            self.set_group(name, None);
        }
        self.refresh();
    }

    /// Starts looking up a client's `accounts` unless that was done recently, and returns whether its login should
    /// wait. If the login proceeds without an answer, its watch events wait for that answer instead.
    pub(crate) fn delays_login(self: &Arc<Self>, accounts: &[String]) -> bool {
        let mut cache = self.cache.lock();
        if cache.named.is_empty() || accounts.is_empty() {
            return false;
        }
        // The newest lookup comes first, and the first name is the most likely one.
        for account in accounts.iter().rev() {
            self.request(&mut cache, Subject::User(account.clone()));
        }
        // Once the account's name is known, a directory that is slow to reject the other names delays nobody.
        let is_known = |account: &String| cache.table.users.contains_key(account);
        let has_known = accounts.iter().any(is_known);
        let awaited = accounts.iter().filter(|account| !has_known || is_known(account));
        let groups = cache.unknown_groups().cloned().map(Subject::Group);
        let subjects = groups.chain(awaited.clone().cloned().map(Subject::User));
        let now = clock::mono();
        if subjects.filter_map(|subject| cache.pending_since(&subject)).any(|start| now < start + LOGIN_WAIT)
        {
            return true;
        }
        for account in awaited {
            if cache.pending_since(&Subject::User(account.clone())).is_some() {
                self.access.set_lookup_overdue(account);
            }
        }
        false
    }

    pub(crate) async fn wait_for(self: &Arc<Self>, accounts: &[String]) {
        while self.delays_login(accounts) {
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    pub(crate) fn blocking_wait_for(self: &Arc<Self>, accounts: &[String]) {
        while self.delays_login(accounts) {
            thread::sleep(POLL_EVERY);
        }
    }

    fn refresh(self: &Arc<Self>) {
        let named = {
            let cache = self.cache.lock();
            self.report_unknown_groups(&cache);
            cache.named.clone()
        };
        if named.is_empty() {
            return;
        }
        let users = self.connected_users();
        let mut cache = self.cache.lock();
        cache.lookups.retain(|_, lookup| matches!(lookup, Lookup::PendingSince(_)));
        for subject in users.into_iter().map(Subject::User).chain(named.into_iter().map(Subject::Group)) {
            self.request(&mut cache, subject);
        }
    }

    fn connected_users(&self) -> BTreeSet<String> {
        let Some(shared) = self.state.shared() else { return BTreeSet::new() };
        let users = shared.connections().into_iter().flat_map(|conn| {
            let identities = conn.identities();
            let login = conn.login();
            let caller = AclCaller { providers: &shared.config().providers, identities: &identities };
            Client::new(caller, login.as_ref().map(|login| login.principal.as_str())).system_accounts()
        });
        users.collect()
    }

    fn request(self: &Arc<Self>, cache: &mut Cache, subject: Subject) {
        if !cache.lookups.contains_key(&subject) && cache.queue.len() < MAX_QUEUED {
            cache.lookups.insert(subject.clone(), Lookup::PendingSince(clock::mono()));
            // The newest lookup comes first, so that a login does not wait for a whole refresh.
            cache.queue.push_front(subject);
        }
        if !cache.queue.is_empty() && cache.threads < MAX_THREADS {
            let groups = Arc::clone(self);
            // After a failure, the next request tries again.
            let spawned = thread::Builder::new().name("groups".to_owned()).spawn(move || groups.work());
            cache.threads += usize::from(spawned.is_ok());
        }
    }

    /// Returns the next lookup. If there is none, the calling thread no longer counts as running.
    fn next_subject(&self) -> Option<Subject> {
        let mut cache = self.cache.lock();
        let subject = cache.queue.pop_front();
        cache.threads -= usize::from(subject.is_none());
        subject
    }

    fn work(&self) {
        while let Some(subject) = self.next_subject() {
            let generation = self.access.generation();
            match &subject {
                Subject::User(user) => self.look_up_spellings(user),
                Subject::Group(name) => match accounts::group(name) {
                    Some((id, members)) => self.set_group(name, Some(Group { id, members })),
                    None => warn!(
                        "cannot find the group \"{name}\", so it keeps its last known members; check the name and \
                         the directory with getent group"
                    ),
                },
            }
            self.finish_lookup(subject);
            if let Some(shared) = self.state.shared().filter(|_| self.access.generation() != generation) {
                for conn in shared.connections() {
                    if !close_if_denied(shared, &conn) {
                        conn.release_events(shared);
                    }
                }
            }
            if self.cache.lock().queue.is_empty() {
                self.save();
            }
        }
    }

    fn finish_lookup(&self, subject: Subject) {
        // The lock keeps a login from marking the lookup as overdue in between.
        let mut cache = self.cache.lock();
        if let Subject::User(account) = &subject {
            self.access.set_lookup_finished(account);
        }
        cache.lookups.insert(subject, Lookup::Finished);
    }

    fn report_unknown_groups(&self, cache: &Cache) {
        self.access.set_has_unknown_groups(cache.unknown_groups().next().is_some());
    }

    fn look_up_spellings(&self, user: &str) {
        self.look_up_user(user);
        if !self.access.rules().settings.denied.is_empty()
            && let Some(other) = lower_case_account(user)
        {
            self.look_up_user(&other);
        }
    }

    fn look_up_user(&self, user: &str) {
        let Some(mut ids) = accounts::group_ids(user) else { return };
        let lost = self.cache.lock().table.lost_groups(user, &ids);
        for (name, id) in lost {
            // During an outage, a local account is still found, but without its groups from the directory. The
            // user is looked up a second time in case the outage has ended in between.
            if accounts::group(&name).is_none()
                || accounts::group_ids(user).is_none_or(|again| again.contains(&id))
            {
                ids.insert(id);
            }
        }
        let mut cache = self.cache.lock();
        cache.table.users.insert(user.to_owned(), ids);
        self.access.set_system_groups(user, &cache.table.groups_of(user));
    }

    fn set_group(&self, name: &str, group: Option<Group>) {
        let mut cache = self.cache.lock();
        let group = group.filter(|_| cache.named.contains(name));
        for user in cache.table.set_group(name, group) {
            self.access.set_system_groups(&user, &cache.table.groups_of(&user));
        }
        self.report_unknown_groups(&cache);
    }

    fn save(&self) {
        let mut saved = self.saved.lock();
        if self.cache.lock().table == *saved {
            return;
        }
        let table = self.cache.lock().table.clone();
        match table.save(&self.file) {
            Ok(()) => *saved = table,
            // On the first start, the data directory may not exist yet.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
            Err(e) => {
                warn!("cannot write {}: {e}; a restart would forget the known groups", self.file.display())
            }
        }
    }
}

/// Returns the groups that the settings name but do not define.
pub fn named_groups(settings: &Settings) -> BTreeSet<String> {
    let access = &settings.access;
    let entries = access.policies.iter().flat_map(|policy| &policy.entries).map(|(selector, _)| selector);
    let lists = access.groups.values().chain(access.denied.values()).flatten();
    let exempt = access.anonymous.iter().flat_map(|rule| &rule.exempt);
    let in_rules = entries.chain(lists).chain(exempt).filter_map(|selector| match selector {
        Selector::Group(name) => Some(name.as_str()),
        _ => None,
    });
    let in_limits = settings.fair_share.iter().filter_map(|limit| match &limit.subject {
        LimitSubject::Group(name) => Some(name.as_str()),
        _ => None,
    });
    let in_roles = settings.admin.auth.role_holders().filter_map(|holder| holder.group());
    let all = in_rules.chain(in_limits).chain(in_roles);
    all.filter(|name| !access.groups.contains_key(*name)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::Providers;
    use crate::auth::policy::{GroupLookup, Verdict};
    use crate::config::ConfiguredId;
    use crate::config::access::AccessSettings;
    use crate::types::{Id, perms};

    fn open(directory: &tempfile::TempDir, readers: &[&str]) -> Arc<SystemGroups> {
        let mut settings = Settings::default();
        settings.storage.data_dir = directory.path().to_owned();
        settings.admin.auth.readers = readers.iter().copied().map(ConfiguredId::parse).collect();
        SystemGroups::open(&settings, Arc::default(), Arc::new(ServerState::new(&settings)))
    }

    #[test]
    fn nothing_is_looked_up_unless_a_group_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let groups = open(&directory, &["sasl:root"]);
        assert!(!groups.delays_login(&["root".to_owned()]));
        assert!(groups.cache.lock().lookups.is_empty() && !groups.access.is_active());
    }

    #[test]
    fn a_hanging_lookup_stops_delaying_logins_and_delays_decisions_instead() {
        let directory = tempfile::tempdir().unwrap();
        let groups = open(&directory, &["group:root"]);
        let rules = [("policy.a.path", "/a"), ("policy.a.read", "group:root")];
        groups.access.configure(
            &AccessSettings::parse(rules.into_iter().map(|(key, value)| (key.to_owned(), value))).0,
        );
        let lookup = || {
            let caller =
                AclCaller { providers: &Providers::default(), identities: &[Id::new("sasl", "nobody")] };
            let grants = groups.access.grants(&Client::new(caller, None));
            let Verdict::Refused(objection) = grants.check("/a", perms::READ) else { panic!("not refused") };
            grants.lookup_for(objection, perms::READ)
        };
        let user = Subject::User("nobody".to_owned());
        groups.cache.lock().lookups.insert(user.clone(), Lookup::PendingSince(clock::mono()));
        thread::sleep(LOGIN_WAIT);
        assert_eq!(lookup(), GroupLookup::NotFound);
        assert!(!groups.delays_login(&["nobody".to_owned()]));
        assert_eq!(lookup(), GroupLookup::Overdue);
        groups.look_up_user("nobody");
        groups.finish_lookup(user);
        assert_eq!(lookup(), GroupLookup::Complete);
    }

    #[test]
    fn a_login_does_not_wait_for_other_names_of_a_known_account() {
        let directory = tempfile::tempdir().unwrap();
        let groups = open(&directory, &["group:root"]);
        groups.blocking_wait_for(&["root".to_owned()]);
        let qualified = Subject::User("root@r".to_owned());
        groups.cache.lock().lookups.insert(qualified, Lookup::PendingSince(clock::mono()));
        assert!(!groups.delays_login(&["root", "root@r"].map(str::to_owned)));
    }

    #[test]
    fn saved_memberships_end_only_if_the_directory_knows_user_and_group() {
        const REMOTE: u32 = 987_654;
        let directory = tempfile::tempdir().unwrap();
        let mut table = GroupTable::default();
        table
            .set_group("remote group", Some(Group { id: REMOTE, members: ["never-seen".to_owned()].into() }));
        table.set_group("root", Some(Group { id: 0, members: BTreeSet::new() }));
        table.users =
            ["nobody", "remote-user"].map(|user| (user.to_owned(), BTreeSet::from([0, REMOTE]))).into();
        table.save(&directory.path().join(GROUP_CACHE)).unwrap();

        let groups = open(&directory, &["group:remote group", "group:root"]);
        for (user, expected) in [
            ("remote-user", [true, true]),
            ("nobody", [true, false]),
            ("never-seen", [true, false]),
            ("root", [false, true]),
            ("unknown-user", [false, false]),
        ] {
            groups.look_up_user(user);
            let caller = AclCaller { providers: &Providers::default(), identities: &[Id::new("sasl", user)] };
            let client = Client::new(caller, None);
            assert_eq!(
                ["remote group", "root"].map(|name| groups.access.is_member(&client, name)),
                expected,
                "{user}"
            );
        }
        groups.save();
        assert_eq!(GroupTable::load(&groups.file).unwrap().groups_of("nobody"), ["remote group"]);
    }
}

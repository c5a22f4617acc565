//! What the rules permit one client.

use super::AccessRules;
use super::client::Client;
use super::filter::SubtreeFilter;
use super::system_groups::GroupLookup;
use super::violations::{Violation, ViolationLog};
use crate::config::access::{Policy, PolicyMode};
use crate::config::selector::Selector;
use crate::types::path::{is_at_or_below, split};
use crate::types::{mutant, perms};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const QUOTAS: &str = "/zookeeper/quota";

/// The names of the znodes that hold a quota and its usage.
const QUOTA_ZNODES: [&str; 2] = ["zookeeper_limits", "zookeeper_stats"];

/// The least length of the number that a sequential create appends.
const SEQUENCE_DIGITS: usize = 10;

/// The rule that does not permit a request. In report mode a policy must compare greater than `Anonymous`, which
/// [`Grants::record`] can find again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Objection {
    /// `access.anonymous.*`.
    Anonymous,
    /// A policy and the subtree in which it applies, by their indexes.
    Policy { policy: usize, subtree: usize },
    /// `access.deny.*`.
    Denied,
}

/// A decision on a request. A stricter one compares greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verdict {
    Permitted,
    /// The request proceeds, but only because the rule is in report mode.
    Reported(Objection),
    Refused(Objection),
}

impl Verdict {
    pub fn is_refusal(self) -> bool {
        matches!(self, Verdict::Refused(_))
    }
}

/// How the rules other than the policies treat a client.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Standing {
    /// The client has authenticated, or does not have to.
    Regular,
    Anonymous(PolicyMode),
    /// The client is listed in the `access.deny` key of this name.
    Denied(String),
}

#[derive(Debug)]
pub struct Grants {
    rules: Arc<AccessRules>,
    generation: u64,
    client_name: String,
    standing: Standing,
    /// Whether `access.anonymous.*` is enforced against the client, even if it is also denied.
    pub lacks_authentication: bool,
    group_lookup: GroupLookup,
    /// The client's permission bits under each policy.
    permissions: Box<[u8]>,
    /// The subtrees in which a rule may object to a read.
    restricted: SubtreeFilter,
    /// The index of a subtree that the client has recently read, and may read entirely. A client mostly stays in
    /// one subtree, so this reduces the check of a read to one comparison.
    readable: AtomicUsize,
}

impl Grants {
    pub(super) fn new(
        rules: Arc<AccessRules>,
        generation: u64,
        client: &Client<'_>,
        groups: &[String],
        deniable_groups: &[String],
        group_lookup: GroupLookup,
    ) -> Grants {
        let settings = &rules.settings;
        let is_super = client.is_super();
        let matches = |selector: &Selector| client.matches(selector, settings, groups);
        let is_anonymous = !is_super && !client.is_authenticated();
        let restriction =
            settings.anonymous.as_ref().filter(|rule| is_anonymous && !rule.exempt.iter().any(matches));
        let denies = |selector: &Selector| client.is_denied_by(selector, settings, deniable_groups);
        let denial = settings.denied.iter().find(|(_, clients)| clients.iter().any(denies));
        // Report mode must not lift a requirement that ZooKeeper's settings already enforce.
        let mode = restriction
            .map(|rule| if client.required_schemes.is_some() { PolicyMode::Enforce } else { rule.mode });
        let standing = match (denial, mode) {
            (Some((name, _)), _) => Standing::Denied(name.clone()),
            (None, Some(mode)) => Standing::Anonymous(mode),
            (None, None) => Standing::Regular,
        };
        let permissions_under = |policy: &Policy| {
            let entries = policy.entries.iter().filter(|(selector, _)| matches(selector));
            let bits = if is_super { perms::ALL } else { entries.fold(0, |all, (_, bits)| all | bits) };
            bits as u8
        };
        let permissions: Box<[u8]> = settings.policies.iter().map(permissions_under).collect();
        let mut restricted = SubtreeFilter::default();
        restricted.insert(if standing == Standing::Regular { QUOTAS } else { "/" });
        for subtree in rules.subtrees.iter().filter(|subtree| !subtree.is_readable(&permissions)) {
            restricted.insert(&subtree.root);
        }
        Grants {
            rules,
            generation,
            client_name: client.name(),
            standing,
            lacks_authentication: mode == Some(PolicyMode::Enforce),
            group_lookup,
            permissions,
            restricted,
            readable: usize::MAX.into(),
        }
    }

    #[inline]
    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the name of the `access.deny` key that lists the client.
    pub fn denied_by(&self) -> Option<&str> {
        match &self.standing {
            Standing::Denied(name) => Some(name),
            Standing::Regular | Standing::Anonymous(_) => None,
        }
    }

    /// Returns whether `access.anonymous.*` lets this client stay connected although it has not authenticated as
    /// ZooKeeper's settings require.
    pub fn waives_authentication(&self) -> bool {
        self.rules.settings.anonymous.as_ref().is_some_and(|rule| match self.standing {
            Standing::Regular => true,
            Standing::Anonymous(_) => !rule.readable.is_empty(),
            Standing::Denied(_) => false,
        })
    }

    /// The fast path for reads. If it returns false, [`Grants::check`] has to decide.
    #[inline]
    pub(crate) fn is_known_readable(&self, path: &[u8]) -> bool {
        if !self.restricted.may_contain(path) {
            return true;
        }
        let recent = self.rules.subtrees.get(self.readable.load(Ordering::Relaxed));
        let rest = recent.and_then(|subtree| path.strip_prefix(subtree.root.as_bytes()));
        matches!(rest, Some([] | [b'/', ..])) || self.look_up_readable(path)
    }

    /// The path need not be decoded, because no root contains the character that replaces malformed UTF-8.
    #[inline(never)]
    fn look_up_readable(&self, path: &[u8]) -> bool {
        if !matches!(self.standing, Standing::Regular) || path.starts_with(b"/zookeeper") {
            return false;
        }
        let Some((index, subtree)) = self.rules.subtrees.find(path) else { return true };
        let is_readable = subtree.is_readable(&self.permissions);
        if is_readable && !subtree.has_nested {
            self.readable.store(index, Ordering::Relaxed);
        }
        is_readable
    }

    /// Decides on an operation that needs one of the permission `bits`. Unlike with an ACL, `path` is that of the
    /// znode itself even if it is created or deleted, so that a policy protects its own root.
    pub fn check(&self, path: &str, bits: i32) -> Verdict {
        match self.check_standing(path, bits) {
            refusal @ Verdict::Refused(_) => refusal,
            standing => standing.max(self.check_policies(path, bits)).max(self.check_quota(path, bits)),
        }
    }

    /// Decides on a sequential create. The name of the znode is not known yet, and could be the root of a policy.
    pub(crate) fn check_sequential(&self, prefix: &str) -> Verdict {
        let is_number = |text: &str| text.len() >= SEQUENCE_DIGITS && text.parse::<i32>().is_ok();
        let roots =
            self.rules.subtrees.roots_with_prefix(prefix).filter(|root| is_number(&root[prefix.len()..]));
        // No root contains a NUL, so this path stands for all other names.
        let other = self.check(&format!("{prefix}\0"), perms::CREATE);
        roots.map(|root| self.check(root, perms::CREATE)).fold(other, Verdict::max)
    }

    fn check_standing(&self, path: &str, bits: i32) -> Verdict {
        let (mode, rule) = match (&self.standing, &self.rules.settings.anonymous) {
            (Standing::Denied(_), _) => return Verdict::Refused(Objection::Denied),
            (Standing::Anonymous(mode), Some(rule)) => (mode, rule),
            _ => return Verdict::Permitted,
        };
        if bits & perms::READ != 0 && rule.readable.iter().any(|root| is_at_or_below(path, root)) {
            return Verdict::Permitted;
        }
        match mode {
            PolicyMode::Enforce => Verdict::Refused(Objection::Anonymous),
            PolicyMode::Report => Verdict::Reported(Objection::Anonymous),
        }
    }

    fn check_policies(&self, path: &str, bits: i32) -> Verdict {
        let Some((index, subtree)) = self.rules.subtrees.find(path.as_bytes()) else {
            return Verdict::Permitted;
        };
        let objection = |policy: Option<usize>| {
            let policy = policy.filter(|policy| i32::from(self.permissions[*policy]) & bits == 0)?;
            Some(Objection::Policy { policy, subtree: index })
        };
        if let Some(objection) = objection(subtree.enforced) {
            return Verdict::Refused(objection);
        }
        objection(subtree.reported).map_or(Verdict::Permitted, Verdict::Reported)
    }

    /// A quota can stop all writes to its subtree, so changing one needs ADMIN wherever the quota applies.
    fn check_quota(&self, path: &str, bits: i32) -> Verdict {
        let target = path.strip_prefix(QUOTAS).filter(|rest| rest.starts_with('/'));
        let Some(target) = target.filter(|_| !mutant::on("policy-ignores-quotas")) else {
            return Verdict::Permitted;
        };
        if bits & perms::READ != 0 {
            return self.check_policies(target, bits);
        }
        let limited = split(target).filter(|(_, name)| QUOTA_ZNODES.contains(name));
        let nested = limited.into_iter().flat_map(|(parent, _)| self.rules.subtrees.roots_below(parent));
        let verdicts = nested.chain([target]).map(|path| self.check_policies(path, perms::ADMIN));
        verdicts.fold(Verdict::Permitted, Verdict::max)
    }

    /// Returns the state of the lookup that could still lift a refusal of the permission `bits`. It counts as
    /// complete if the refusal does not depend on the operating system's groups.
    pub fn lookup_for(&self, objection: Objection, bits: i32) -> GroupLookup {
        let Objection::Policy { policy, .. } = objection else { return GroupLookup::Complete };
        let settings = &self.rules.settings;
        let is_group = |selector: &Selector| matches!(selector, Selector::Group(_));
        let has_system_group = |selector: &Selector| match selector {
            Selector::Group(name) => {
                settings.groups.get(name).is_none_or(|members| members.iter().any(is_group))
            }
            _ => false,
        };
        let mut entries = settings.policies[policy].entries.iter();
        let may_change = self.group_lookup != GroupLookup::Complete
            && entries.any(|(selector, given)| given & bits != 0 && has_system_group(selector));
        if may_change { self.group_lookup } else { GroupLookup::Complete }
    }

    /// Returns the configuration key of the rule, without its last component if it has several keys.
    pub fn rule_name(&self, objection: Objection) -> String {
        match objection {
            Objection::Policy { policy, .. } => {
                format!("policy.{}", self.rules.settings.policies[policy].name)
            }
            Objection::Anonymous => "access.anonymous".to_owned(),
            Objection::Denied => format!("access.deny.{}", self.denied_by().unwrap_or_default()),
        }
    }

    /// Adds a request to the violations unless it was permitted, and returns whether it may proceed.
    pub fn record(&self, verdict: Verdict, path: &str, bits: i32, address: IpAddr) -> bool {
        self.log(verdict, path, bits, address, ViolationLog::record);
        !verdict.is_refusal()
    }

    /// Records a watch as a read wherever a rule in report mode would withhold its events. Returns the number of
    /// paths that were checked.
    pub(crate) fn record_watch(&self, path: &str, is_recursive: bool, address: IpAddr) -> u64 {
        let nested = is_recursive.then(|| self.rules.subtrees.roots_below(path));
        let mut checked = 0;
        for path in nested.into_iter().flatten().chain([path]) {
            self.record_need(path, perms::READ, address);
            checked += 1;
        }
        checked
    }

    /// Records an ephemeral znode as a create, which its owner will repeat in its next session.
    pub(crate) fn record_ephemeral(&self, path: &str, address: IpAddr) {
        self.record_need(path, perms::CREATE, address);
    }

    fn record_need(&self, path: &str, bits: i32, address: IpAddr) {
        if let verdict @ Verdict::Reported(_) = self.check(path, bits) {
            self.log(verdict, path, bits, address, ViolationLog::record_if_new);
        }
    }

    fn log(
        &self,
        verdict: Verdict,
        path: &str,
        bits: i32,
        address: IpAddr,
        add: fn(&mut ViolationLog, &Violation<'_>),
    ) {
        let (Verdict::Reported(objection) | Verdict::Refused(objection)) = verdict else { return };
        // An anonymous client needs an exception from both rules.
        if matches!(verdict, Verdict::Reported(Objection::Policy { .. })) {
            self.log(self.check_standing(path, bits), path, bits, address, add);
        }
        let root = match objection {
            Objection::Policy { subtree, .. } => {
                self.rules.subtrees.get(subtree).map(|subtree| &*subtree.root)
            }
            Objection::Anonymous | Objection::Denied => None,
        };
        let violation = Violation {
            client: &self.client_name,
            rule: &self.rule_name(objection),
            root: root.unwrap_or("/"),
            is_refused: verdict.is_refusal(),
            path,
            bits,
            address,
        };
        add(&mut self.rules.violations.lock(), &violation);
    }
}

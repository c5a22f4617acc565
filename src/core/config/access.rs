//! Parses the keys `policy.*` and `access.*`, which restrict clients beyond the ACLs of the znodes.
//!
//! A key that cannot have the intended effect is an error, because ignoring it would leave data open. An unusual name
//! that something could have gets a warning from [`super::grammar`].

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Findings, clip};
use super::identity::without_hash;
use super::keys;
use super::parsed_values::ParsedValues;
use super::selector::{Selector, SelectorError};
use crate::types::path::{self, PathError};
use crate::types::perms;

/// Each connection keeps a byte for each policy.
const MAX_POLICIES: usize = 2048;

/// The settings of a policy that list clients, and the permissions that they stand for.
pub const PERMISSION_NAMES: [(&str, i32); 6] = [
    ("read", perms::READ),
    ("write", perms::WRITE),
    ("create", perms::CREATE),
    ("delete", perms::DELETE),
    ("admin", perms::ADMIN),
    ("all", perms::ALL),
];

/// Keys, each with the items of its value. Password hashes are masked.
pub type AccessKeys = BTreeMap<String, BTreeSet<String>>;

/// What happens to a request that a rule does not permit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum PolicyMode {
    /// It is refused and recorded.
    #[default]
    Enforce,
    /// It is only recorded.
    Report,
}

/// The keys `policy.<name>.*` of one name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Policy {
    pub name: String,
    /// The roots of the subtrees that the policy covers.
    pub paths: Vec<String>,
    pub mode: PolicyMode,
    /// Clients, with the permission bits that the policy leaves them.
    pub entries: Vec<(Selector, i32)>,
}

/// The keys `access.anonymous.*`, which restrict the clients that have not authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AnonymousAccess {
    pub mode: PolicyMode,
    /// The subtrees that such clients may read.
    pub readable: Vec<String>,
    /// The clients that need not authenticate at all.
    pub exempt: Vec<Selector>,
}

/// All keys `policy.*` and `access.*`. The default value restricts nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessSettings {
    /// Sorted by name.
    pub policies: Vec<Policy>,
    /// `access.group.<name>`. The members are not groups of this map.
    pub groups: BTreeMap<String, Vec<Selector>>,
    /// `access.deny.<name>`.
    pub denied: BTreeMap<String, Vec<Selector>>,
    pub anonymous: Option<AnonymousAccess>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessKeyError {
    #[error("this is not a known setting of a policy")]
    UnknownPolicyKey,
    #[error("this is not a known access setting")]
    UnknownAccessKey,
    #[error(transparent)]
    Selector(#[from] SelectorError),
    #[error("\"{0}\" would match no client")]
    MatchesNobody(String),
    #[error("digest:* selects every client, because the digest scheme accepts any password")]
    AnyDigest,
    #[error("\"{0}\" is not a valid znode path: {1}")]
    Path(String, PathError),
    #[error("this is not a mode")]
    Mode,
    #[error("the policy does not say which path it applies to")]
    NoPath,
    #[error("{0} already has a policy in the same mode")]
    DuplicatePath(String),
    #[error("the member group:{0} is itself defined by an access.group key")]
    NestedGroup(String),
    #[error("at most {MAX_POLICIES} policies are allowed")]
    TooMany,
}

impl AccessKeyError {
    fn remedy(&self) -> &'static str {
        match self {
            Self::UnknownPolicyKey => {
                "use policy.<name>. followed by path, mode, read, write, create, delete, admin or all"
            }
            Self::UnknownAccessKey => {
                "use access.group.<name>, access.deny.<name>, or access.anonymous. followed by mode, read or exempt"
            }
            Self::Selector(_) | Self::MatchesNobody(_) => {
                "list clients with commas and without quotes or comments, such as sasl:hbase, group:hadoop, \
                 ip:10.0.0.0/8; * can only stand for a whole id"
            }
            Self::AnyDigest => "list the users as digest:<user>:<hash>, or write world:anyone",
            Self::Path(..) | Self::NoPath => {
                "list absolute paths without a trailing slash, such as /hbase, /kafka"
            }
            Self::Mode => "use enforce or report",
            Self::DuplicatePath(_) | Self::TooMany => {
                "combine policies; each can have several paths and clients"
            }
            Self::NestedGroup(_) => "list the members of that group instead",
        }
    }
}

impl AccessSettings {
    /// Parses keys with their values, and also returns the invalid keys.
    pub fn parse<'a>(
        lines: impl IntoIterator<Item = (String, &'a str)>,
    ) -> (AccessSettings, Vec<(String, AccessKeyError)>) {
        let mut settings = AccessSettings::default();
        let mut policies: BTreeMap<String, Policy> = BTreeMap::new();
        let mut errors = Vec::new();
        for (key, value) in lines {
            let outcome = match key.strip_prefix(keys::POLICIES.prefix()).map(|rest| rest.rsplit_once('.')) {
                Some(Some((name, setting))) => {
                    policies.entry(name.to_owned()).or_default().set(setting, value)
                }
                Some(None) => Err(AccessKeyError::UnknownPolicyKey),
                None => settings.set(key.trim_start_matches(keys::ACCESS.prefix()), value),
            };
            errors.extend(outcome.err().map(|error| (key, error)));
        }
        settings.policies = policies.into_iter().map(|(name, policy)| Policy { name, ..policy }).collect();
        if errors.is_empty() {
            errors.extend(settings.contradiction());
        }
        (settings, errors)
    }

    /// Returns the keys that describe these settings, in a form that does not depend on how they were written.
    pub fn keys(&self) -> AccessKeys {
        fn texts<T: ToString>(items: impl IntoIterator<Item = T>) -> BTreeSet<String> {
            items.into_iter().map(|item| item.to_string()).collect()
        }
        let mode = |mode| texts([if mode == PolicyMode::Report { "report" } else { "enforce" }]);
        let mut all = AccessKeys::new();
        for policy in &self.policies {
            let key = |setting: &str| format!("policy.{}.{setting}", policy.name);
            all.extend([(key("path"), texts(&policy.paths)), (key("mode"), mode(policy.mode))]);
            all.extend(PERMISSION_NAMES.map(|(name, bits)| (key(name), texts(policy.clients(bits)))));
        }
        for (kind, lists) in [("group", &self.groups), ("deny", &self.denied)] {
            all.extend(lists.iter().map(|(name, clients)| (format!("access.{kind}.{name}"), texts(clients))));
        }
        if let Some(rule) = &self.anonymous {
            let values =
                [("mode", mode(rule.mode)), ("read", texts(&rule.readable)), ("exempt", texts(&rule.exempt))];
            all.extend(values.map(|(name, items)| (format!("access.anonymous.{name}"), items)));
        }
        all
    }

    /// Returns a checksum with which members' rules are compared, or `None` if there are no rules. Any client can
    /// read it, so it does not depend on password hashes.
    pub fn checksum(&self) -> Option<u32> {
        let all = self.keys();
        (!all.is_empty()).then(|| crc32fast::hash(&serde_json::to_vec(&all).expect("the keys are strings")))
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), AccessKeyError> {
        match key.split_once('.') {
            Some(("group", name)) => drop(self.groups.insert(name.to_owned(), parse_clients(value)?)),
            Some(("deny", name)) => drop(self.denied.insert(name.to_owned(), parse_clients(value)?)),
            Some(("anonymous", "mode")) => self.anonymous.get_or_insert_default().mode = parse_mode(value)?,
            Some(("anonymous", "read")) => {
                self.anonymous.get_or_insert_default().readable = parse_paths(value)?
            }
            Some(("anonymous", "exempt")) => {
                self.anonymous.get_or_insert_default().exempt = parse_clients(value)?
            }
            _ => return Err(AccessKeyError::UnknownAccessKey),
        }
        Ok(())
    }

    /// Returns the first key that is invalid only in combination with others.
    fn contradiction(&self) -> Option<(String, AccessKeyError)> {
        let mut covered = BTreeSet::new();
        for (index, policy) in self.policies.iter().enumerate() {
            let error = match policy.paths.iter().find(|path| !covered.insert((*path, policy.mode))) {
                Some(path) => AccessKeyError::DuplicatePath(path.clone()),
                None if policy.paths.is_empty() => AccessKeyError::NoPath,
                None if index == MAX_POLICIES => AccessKeyError::TooMany,
                None => continue,
            };
            return Some((format!("policy.{}.path", policy.name), error));
        }
        self.groups.iter().find_map(|(name, members)| {
            members.iter().find_map(|member| match member {
                Selector::Group(inner) if self.groups.contains_key(inner) => {
                    Some((format!("access.group.{name}"), AccessKeyError::NestedGroup(inner.clone())))
                }
                _ => None,
            })
        })
    }
}

impl Policy {
    /// Returns the clients in the setting that stands for `bits`.
    pub fn clients(&self, bits: i32) -> impl Iterator<Item = &Selector> {
        self.entries.iter().filter(move |(_, given)| *given == bits).map(|(selector, _)| selector)
    }

    fn set(&mut self, setting: &str, value: &str) -> Result<(), AccessKeyError> {
        match setting {
            "path" => self.paths = parse_paths(value)?,
            "mode" => self.mode = parse_mode(value)?,
            _ => {
                let named = PERMISSION_NAMES.iter().find(|(name, _)| *name == setting);
                let (_, bits) = named.ok_or(AccessKeyError::UnknownPolicyKey)?;
                self.entries.extend(parse_clients(value)?.into_iter().map(|selector| (selector, *bits)));
            }
        }
        Ok(())
    }
}

fn parse_mode(text: &str) -> Result<PolicyMode, AccessKeyError> {
    match text.trim().to_ascii_lowercase().as_str() {
        "enforce" => Ok(PolicyMode::Enforce),
        "report" => Ok(PolicyMode::Report),
        _ => Err(AccessKeyError::Mode),
    }
}

pub fn parse_paths(text: &str) -> Result<Vec<String>, AccessKeyError> {
    let parse = |item: &str| {
        // Znodes may have such names, but here they are a pattern, a comment or a missing comma, and the intended
        // subtree would stay open.
        let mistake =
            [("*", '*'), (" #", '#'), (" /", ' ')].into_iter().find(|(text, _)| item.contains(text));
        let outcome = mistake.map_or_else(|| path::validate(item), |(_, c)| Err(PathError::Character(c)));
        outcome.map(|()| item.to_owned()).map_err(|why| AccessKeyError::Path(clip(&without_hash(item)), why))
    };
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(parse).collect()
}

pub fn parse_clients(text: &str) -> Result<Vec<Selector>, AccessKeyError> {
    let selectors = Selector::parse_list(text)?;
    for selector in &selectors {
        let matches_nobody = match selector {
            Selector::Scheme(scheme) if scheme == "digest" => return Err(AccessKeyError::AnyDigest),
            Selector::Identity(who) => match (who.scheme(), who.id().reveal()) {
                ("sasl", id) => id.contains([' ', '\t', '*', '"', ';']),
                ("digest", id) => !id.contains(':') || id.contains(" #"),
                ("x509", id) => !id.contains('=') || id.contains(" #"),
                _ => false,
            },
            Selector::Group(name) => name.contains([':', '*', '#', '"']),
            Selector::Anyone | Selector::Scheme(_) => false,
        };
        if matches_nobody {
            return Err(AccessKeyError::MatchesNobody(clip(&without_hash(&selector.to_string()))));
        }
    }
    Ok(selectors)
}

fn lines(given: &ParsedValues) -> impl Iterator<Item = (String, &str)> {
    [keys::POLICIES, keys::ACCESS].into_iter().flat_map(|family| {
        given.family(family).map(move |(key, value)| (format!("{}{key}", family.prefix()), value))
    })
}

/// Returns the settings, which are meaningful only if [`check`] finds no error.
pub(super) fn read(given: &ParsedValues) -> AccessSettings {
    AccessSettings::parse(lines(given)).0
}

pub(super) fn check(given: &ParsedValues, findings: &mut Findings) {
    for (key, error) in AccessSettings::parse(lines(given)).1 {
        findings.error(&given.location_of_name(&key), &key, error.to_string(), error.remedy());
    }
}

//! Parses the `limit.<name>.<what>` keys, which cap the resources that a client or a subtree may use.
//!
//! All keys with the same `<name>` form one [`Limit`]. If any of them is invalid, that key is reported as an
//! error and the whole limit is discarded.
//!
//! # Invariants
//!
//! * A [`Limit`] has exactly one subject and sets at least one value. No value is less than 1.

use std::collections::BTreeMap;

use super::finding::{Findings, clip};
use super::identity::{ConfiguredId, without_hash};
use super::keys;
use super::parsed_values::ParsedValues;
use super::selector::Selector;

/// Maximum number of configured limits, which is bounded because every client request is checked against all
/// of them. Further limits are reported as configuration errors.
const FAIR_SHARE_LIMITS: usize = 64;

/// A named resource limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limit {
    /// The name that the administrator chose: the `<name>` part of the keys.
    pub name: String,
    /// The clients or the subtree that the limit applies to.
    pub subject: LimitSubject,
    pub allowances: LimitAllowances,
}

/// The clients or the subtree that a limit applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LimitSubject {
    /// All clients with this identity share one allowance. The identity is written as in an ACL.
    Identity(ConfiguredId),
    /// Each identity of this scheme has its own allowance (`<scheme>:*`).
    EachIdentity(String),
    /// All members of this group share one allowance (`group:<name>`).
    Group(String),
    /// A znode and its descendants, regardless of which client accesses them.
    Path(String),
}

/// The amounts that a limit allows. `None` means unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LimitAllowances {
    /// Reads per second.
    pub reads: Option<u64>,
    /// Writes per second. Each operation of a multi counts as one.
    pub writes: Option<u64>,
    /// Bytes of requests and replies per second.
    pub bytes: Option<u64>,
    /// Connections to this server.
    pub sessions: Option<u64>,
    /// Watches per session.
    pub watches: Option<u64>,
    /// Znodes at and below the path.
    pub znodes: Option<u64>,
    /// Bytes of data at and below the path.
    pub stored: Option<u64>,
}

impl LimitAllowances {
    /// Looks up a field by the `<what>` part of its key. Returns the field and two flags: whether a limit on
    /// clients may set it, and whether a limit on a path may set it.
    fn field_mut(&mut self, name: &str) -> Option<(&mut Option<u64>, bool, bool)> {
        Some(match name {
            "reads" => (&mut self.reads, true, true),
            "writes" => (&mut self.writes, true, true),
            "bytes" => (&mut self.bytes, true, false),
            "sessions" => (&mut self.sessions, true, false),
            "watches" => (&mut self.watches, true, false),
            "znodes" => (&mut self.znodes, false, true),
            "stored" => (&mut self.stored, false, true),
            _ => return None,
        })
    }
}

/// An invalid limit key, with a message and a remedy for the operator.
struct LimitKeyError {
    key: String,
    message: String,
    remedy: &'static str,
}

/// Returns the valid limits. [`check`] reports the invalid ones.
pub(super) fn read(given: &ParsedValues) -> Vec<Limit> {
    parse(given).0
}

/// Adds an error to `findings` for each invalid limit.
pub(super) fn check(given: &ParsedValues, findings: &mut Findings) {
    for fault in parse(given).1 {
        findings.error(&given.location_of_name(&fault.key), &fault.key, fault.message, fault.remedy);
    }
}

fn parse(given: &ParsedValues) -> (Vec<Limit>, Vec<LimitKeyError>) {
    let prefix = keys::LIMITS.prefix();
    let mut by_name: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
    let mut faults = Vec::new();
    for (key, text) in given.family(keys::LIMITS) {
        // Split at the last dot, because the name of a limit may itself contain dots.
        match key.rsplit_once('.') {
            Some((name, what)) if !name.is_empty() => by_name.entry(name).or_default().push((what, text)),
            _ => faults.push(LimitKeyError {
                key: format!("{prefix}{key}"),
                message: "the key must have the form limit.<name>.<what>".to_owned(),
                remedy: "for example, set limit.<name>.who=sasl:batch and limit.<name>.writes=100",
            }),
        }
    }
    let mut limits = Vec::new();
    for (name, keys) in by_name {
        match parse_limit(name, &keys) {
            Ok(_) if limits.len() == FAIR_SHARE_LIMITS => faults.push(LimitKeyError {
                key: format!("{prefix}{name}.{}", keys.first().map_or("", |(what, _)| what)),
                message: format!(
                    "at most {FAIR_SHARE_LIMITS} limits are allowed, because every request is checked \
                     against all of them"
                ),
                remedy: "combine some of the limits, or use sasl:* to give each principal its own allowance",
            }),
            Ok(limit) => limits.push(limit),
            Err((what, fault, remedy)) => {
                faults.push(LimitKeyError { key: format!("{prefix}{name}.{what}"), message: fault, remedy });
            }
        }
    }
    (limits, faults)
}

/// Builds one limit from its `(<what>, value)` pairs. On failure, returns the `<what>` of the offending key,
/// a message and a remedy.
fn parse_limit<'a>(
    name: &str,
    keys: &[(&'a str, &'a str)],
) -> Result<Limit, (&'a str, String, &'static str)> {
    let first = keys.first().map_or("", |(what, _)| *what);
    let text = |wanted: &str| keys.iter().find(|(what, _)| *what == wanted).map(|(_, text)| *text);
    let subject = match (text("who"), text("path")) {
        (Some(who), None) => self::parse_who(who).map_err(|(what, remedy)| ("who", what, remedy))?,
        (None, Some(path)) => self::parse_path(path).map_err(|(what, remedy)| ("path", what, remedy))?,
        (Some(_), Some(_)) => {
            return Err((
                "path",
                "a limit cannot have both who and path".to_owned(),
                "split it into two limits",
            ));
        }
        (None, None) => {
            let remedy = "add limit.<name>.who=sasl:<principal> or limit.<name>.path=/<znode>";
            return Err((
                first,
                "the limit does not say which clients or which path it applies to".to_owned(),
                remedy,
            ));
        }
    };
    let mut figures = LimitAllowances::default();
    let by_path = matches!(subject, LimitSubject::Path(_));
    for (what, text) in keys.iter().filter(|(what, _)| !matches!(*what, "who" | "path")) {
        let Some((figure, of_clients, of_paths)) = figures.field_mut(what) else {
            let remedy = "use one of: who, path, reads, writes, bytes, sessions, watches, znodes, stored";
            return Err((what, "this is not a known setting of a limit".to_owned(), remedy));
        };
        match (by_path, of_clients, of_paths) {
            (true, _, false) => {
                return Err((
                    what,
                    "this setting is not available in a limit on a path".to_owned(),
                    "move it to a limit that has limit.<name>.who",
                ));
            }
            (false, false, _) => {
                return Err((
                    what,
                    "this setting is not available in a limit on clients".to_owned(),
                    "move it to a limit that has limit.<name>.path",
                ));
            }
            _ => {}
        }
        let number = text.parse().ok().filter(|number| *number > 0);
        let wrong =
            || (*what, format!("\"{}\" is not a positive integer", quoted(text)), "use a number such as 100");
        *figure = Some(number.ok_or_else(wrong)?);
    }
    if figures == LimitAllowances::default() {
        return Err((
            first,
            "the limit does not restrict anything".to_owned(),
            "add a setting such as limit.<name>.writes=100, or remove the limit",
        ));
    }
    Ok(Limit { name: name.to_owned(), subject, allowances: figures })
}

fn parse_who(text: &str) -> Result<LimitSubject, (String, &'static str)> {
    let remedy = "use scheme:id as in an ACL, such as sasl:batch or ip:10.0.0.0/8; the id * gives each \
                  identity its own allowance";
    match Selector::parse(text).map_err(|why| (why.to_string(), remedy))? {
        Selector::Identity(who) => Ok(LimitSubject::Identity(who)),
        Selector::Scheme(scheme) => Ok(LimitSubject::EachIdentity(scheme)),
        Selector::Group(name) if name.contains([':', '*', ',']) => {
            Err((format!("\"{}\" is not the name of one group", quoted(text)), remedy))
        }
        Selector::Group(name) => Ok(LimitSubject::Group(name)),
        Selector::Anyone => Err((
            format!("\"{}\" does not use one of the schemes sasl, x509, digest, ip or group", quoted(text)),
            remedy,
        )),
    }
}

/// Prepares an invalid value for an error message by masking any password hash and truncating the result.
fn quoted(text: &str) -> String {
    clip(&without_hash(text))
}

fn parse_path(text: &str) -> Result<LimitSubject, (String, &'static str)> {
    let parts = text.strip_prefix('/').map(|rest| rest.split('/').all(|part| !part.is_empty()));
    match parts {
        Some(whole) if whole || text == "/" => Ok(LimitSubject::Path(text.to_owned())),
        _ => Err((
            format!("\"{}\" is not a valid znode path", quoted(text)),
            "use an absolute path without a trailing slash, such as /hbase",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::finding::ConfigLocation;
    use crate::config::values::ConfigValue;

    fn parsed(keys: &[(&str, &str)]) -> (Vec<Limit>, Vec<String>) {
        let mut given = ParsedValues::default();
        for (key, text) in keys {
            given.insert(
                format!("limit.{key}"),
                ConfigValue::Text((*text).to_owned()),
                ConfigLocation::whole("zoo.cfg"),
            );
        }
        let (limits, faults) = parse(&given);
        (limits, faults.into_iter().map(|fault| format!("{}: {}", fault.key, fault.message)).collect())
    }

    #[test]
    fn limits_are_about_clients_or_paths() {
        let (limits, faults) = parsed(&[
            ("batch.who", "sasl:batch@EXAMPLE.COM"),
            ("batch.writes", "100"),
            ("batch.bytes", "1000000"),
            ("every.one.who", "ip:*"),
            ("every.one.sessions", "50"),
            ("hbase.path", "/hbase"),
            ("hbase.znodes", "1000000"),
        ]);
        assert_eq!(faults, Vec::<String>::new());
        let subjects: Vec<_> = limits.iter().map(|l| (l.name.as_str(), l.subject.clone())).collect();
        let batch = LimitSubject::Identity(ConfiguredId::new("sasl", "batch@EXAMPLE.COM"));
        let hbase = LimitSubject::Path("/hbase".into());
        assert_eq!(
            subjects,
            [("batch", batch), ("every.one", LimitSubject::EachIdentity("ip".into())), ("hbase", hbase)]
        );
        let figures =
            LimitAllowances { writes: Some(100), bytes: Some(1_000_000), ..LimitAllowances::default() };
        assert_eq!(limits[0].allowances, figures);
    }

    #[test]
    fn invalid_limits_are_reported_with_their_key() {
        for (keys, fault) in [
            (&[("writes", "5")][..], "limit.writes: the key must have the form limit.<name>.<what>"),
            (
                &[("a.writes", "5")],
                "limit.a.writes: the limit does not say which clients or which path it applies to",
            ),
            (&[("a.who", "sasl:x")], "limit.a.who: the limit does not restrict anything"),
            (&[("a.who", "sasl:x"), ("a.path", "/x")], "limit.a.path: a limit cannot have both who and path"),
            (&[("a.who", "sasl:x"), ("a.writes", "0")], "limit.a.writes: \"0\" is not a positive integer"),
            (
                &[("a.who", "sasl:x"), ("a.writes", "5/s")],
                "limit.a.writes: \"5/s\" is not a positive integer",
            ),
            (
                &[("a.who", "sasl:x"), ("a.znodes", "5")],
                "limit.a.znodes: this setting is not available in a limit on clients",
            ),
            (
                &[("a.path", "/x"), ("a.sessions", "5")],
                "limit.a.sessions: this setting is not available in a limit on a path",
            ),
            (
                &[("a.who", "sasl:x"), ("a.write", "5")],
                "limit.a.write: this is not a known setting of a limit",
            ),
            (&[("a.who", "batch"), ("a.reads", "5")], "limit.a.who: \"batch\" is not of the form scheme:id"),
            (
                &[("a.who", "ip:10.0.0.0/33"), ("a.reads", "5")],
                "limit.a.who: \"ip:10.0.0.0/33\" is not a valid IP address or network",
            ),
            (
                &[("a.who", "super:"), ("a.reads", "5")],
                "limit.a.who: \"super:\" is not of the form scheme:id",
            ),
            (&[("a.path", "x"), ("a.reads", "5")], "limit.a.path: \"x\" is not a valid znode path"),
            (&[("a.path", "/x/"), ("a.reads", "5")], "limit.a.path: \"/x/\" is not a valid znode path"),
        ] {
            assert_eq!(parsed(keys), (Vec::new(), vec![fault.to_owned()]));
        }
    }

    #[test]
    fn the_number_of_limits_is_capped() {
        let keys: Vec<(String, &str)> = (0..FAIR_SHARE_LIMITS + 1)
            .flat_map(|n| [(format!("l{n:04}.who"), "sasl:*"), (format!("l{n:04}.reads"), "1")])
            .collect();
        let keys: Vec<(&str, &str)> = keys.iter().map(|(key, text)| (key.as_str(), *text)).collect();
        let (limits, faults) = parsed(&keys);
        assert_eq!((limits.len(), faults.len()), (FAIR_SHARE_LIMITS, 1));
    }
}

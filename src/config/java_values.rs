//! The value that ZooKeeper's server uses where a text is none that the key knows.
//!
//! Most keys become system properties of Java, which are read by methods that never fail: whatever is not `true` is
//! false, whatever is no number is the default. So a zoo.cfg that has run for years may say `skipACL=true` or
//! `preAllocSize=64M`. A server starts from it with the value that ZooKeeper used, and one warning names that value.
//!
//! # Invariants
//!
//! * A protection is off only where the text says so: `yes` switches it on here, although ZooKeeper leaves it off.
//! * What ZooKeeper refuses stays refused, and so does a wrong value of a key that it does not know.

use super::finding::clip;
use super::keys::{Key, Kind, Status};
use super::values::{Checked, Value, check};

/// Keys of Oxkeeper alone, or what they begin with: whoever writes one means it, so a wrong value stops the start.
const OWN: &[&str] = &[
    "acl.compare.shortName",
    "admin.auth.",
    "audit.file",
    "audit.layout",
    "audit.required",
    "audit.whenFull",
    "compatibleErrorCodes",
    "electionHoldMs",
    "emptyMemberWait",
    "kerberos.allowedRealms",
    "kerberos.keytab",
    "kerberos.principal",
    "leader.epochEnd",
    "limit.",
    "linearizableSync",
    "metricsProvider.jvmAliases",
    "peerSilenceMs",
    "process.coreDumps",
    "quorum.auth.allowedPrincipals",
    "rescue.socket",
    "secondSite.",
    "secrets.",
    "selfRepair",
    "sessionsWithoutLogin.",
    "shutdownDrainMs",
    "slow.operations.",
    "ssl.allowedNames",
    "ssl.crlPath",
    "ssl.quorum.allowedNames",
    "ssl.quorum.crlPath",
];
const OWN_WORD: &str = "systemd.readyWhen";

/// Switches that keep somebody out.
const PROTECTIONS: [&str; 14] = [
    "admin.needClientAuth",
    "enforce.auth.enabled",
    "fips-mode",
    "metricsProvider.ssl.need.client.auth",
    "metricsProvider.ssl.want.client.auth",
    "sessionRequireClientSASLAuth",
    "ssl.clientHostnameVerification",
    "ssl.crl",
    "ssl.hostnameVerification",
    "ssl.ocsp",
    "ssl.quorum.clientHostnameVerification",
    "ssl.quorum.crl",
    "ssl.quorum.hostnameVerification",
    "ssl.quorum.ocsp",
];

/// Keys that become properties, but only after ZooKeeper has checked them.
const CHECKED_BY_JAVA: [&str; 4] = [
    "multiAddress.enabled",
    "multiAddress.reachabilityCheckEnabled",
    "multiAddress.reachabilityCheckTimeoutMs",
    "syncEnabled",
];

/// Switches that are on for `true` in small letters alone.
const EXACT: [&str; 5] = [
    "follower.nodelay",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "leader.nodelay",
    "requireKerberosConfig",
];

/// Numbers that ZooKeeper reads as decimal ones only: 010 is ten.
const DECIMAL: [&str; 4] = ["admin.rateLimiterIntervalInMS", "cnxTimeout", "commitLogCount", "preAllocSize"];

/// Numbers too small for their key that do what its smallest does.
const AS_SMALLEST: [&str; 7] = [
    "flushDelay",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "maxWriteQueuePollTime",
    "observer.election.DelayMs",
    "observer.reconnectDelayMs",
    "preAllocSize",
];

/// What a switch says that is off.
const NO: [&str; 9] = ["0", "disable", "disabled", "f", "false", "n", "no", "none", "off"];

/// Checks `text` (already trimmed) against `key`, as ZooKeeper's server takes it.
pub fn take(key: &Key, text: &str) -> Checked {
    let id = key.id();
    if EXACT.contains(&id) && text != "true" && text.eq_ignore_ascii_case("true") {
        return counts_as(
            text,
            Value::Bool(false),
            "only true in small letters is true",
            "write true or false",
        );
    }
    if DECIMAL.contains(&id) {
        let Ok(number) = text.parse::<i64>() else { return unset(key, "not a decimal number", text) };
        return read(key, &number.to_string());
    }
    read(key, text)
}

fn read(key: &Key, text: &str) -> Checked {
    match check(key, text) {
        Checked::Wrong(..) if is_read_leniently(key) => {
            replace(key, text).unwrap_or_else(|| check(key, text))
        }
        Checked::Good(Value::Text(host)) if key.kind == Kind::Host && host.is_empty() => {
            let what = "an empty address counts as 127.0.0.1, as in ZooKeeper: only this machine connects";
            let cure = "drop the line for all addresses, or write one";
            Checked::Adjusted(Value::Text("127.0.0.1".to_owned()), what.to_owned(), cure.to_owned())
        }
        checked => checked,
    }
}

/// Is it a key of ZooKeeper that it never refuses to read?
fn is_read_leniently(key: &Key) -> bool {
    let id = key.id();
    let by_provider = id.starts_with("metricsProvider.");
    (by_provider || !key.property.is_empty()) && !is_own(id) && !CHECKED_BY_JAVA.contains(&id)
}

/// Does ZooKeeper not know it?
fn is_own(id: &str) -> bool {
    id == OWN_WORD || OWN.iter().any(|own| id.starts_with(own))
}

/// The value in the place of a wrong one; `None` where ZooKeeper refuses, too.
fn replace(key: &Key, text: &str) -> Option<Checked> {
    match key.kind {
        Kind::Bool => Some(switch(key, text)),
        Kind::Int { min, .. }
            if AS_SMALLEST.contains(&key.id()) && text.parse().is_ok_and(|n: i64| n < min) =>
        {
            let cure = format!("write a number from {min}");
            Some(clamped(text, Value::Int(min), cure))
        }
        Kind::Int { .. } if key.id() == "admin.serverPort" && text.parse::<i32>().is_ok() => {
            let what = format!("{text} is no port: the admin server does not run, as in ZooKeeper");
            let cure = "write admin.enableServer=false, or a port";
            Some(Checked::Adjusted(Value::Int(-1), what, cure.to_owned()))
        }
        Kind::Host if key.id() == "admin.serverAddress" => {
            let what =
                format!("\"{}\" is no address: the admin server does not run, as in ZooKeeper", clip(text));
            Some(Checked::Adjusted(Value::Text(text.to_owned()), what, "write an address".to_owned()))
        }
        Kind::Int { .. } => Some(unset(key, "not a number that it takes", text)),
        Kind::Float(min, max) => match text.parse::<f64>() {
            Ok(n) if key.id() != "snapshotSizeFactor" && !n.is_nan() => {
                let cure = format!("write a number from {min} to {max}");
                Some(clamped(text, Value::Float(n.clamp(min, max)), cure))
            }
            Err(_) if key.status == Status::Works && key.id() != "snapshotSizeFactor" => None,
            _ => Some(unset(key, "not a number that it takes", text)),
        },
        Kind::Word { .. } => word(key, text),
        Kind::Path if text.is_empty() => {
            let what = "an empty path counts as none, as in ZooKeeper";
            Some(Checked::Unset(what.to_owned(), "drop the line".to_owned()))
        }
        _ => None,
    }
}

fn switch(key: &Key, text: &str) -> Checked {
    let id = key.id();
    // Quotes and a comment change nothing about what is meant.
    let word = text.split_whitespace().next().unwrap_or_default().trim_matches(['"', '\'']);
    let says_no = NO.iter().any(|no| no.eq_ignore_ascii_case(word));
    if id == "admin.enableServer" {
        return counts_as(text, Value::Bool(true), "the admin server runs", "write false to switch it off");
    }
    let is_protection = PROTECTIONS.contains(&id);
    if is_protection && text.is_empty() {
        let what = format!("an empty value counts as {}: nothing is said", key.default);
        return Checked::Unset(what, "drop the line".to_owned());
    }
    if is_protection && !says_no {
        let text = clip(text);
        let what = format!(
            "\"{text}\" counts as true here, though ZooKeeper takes it for false and protects nothing"
        );
        let cure = "write true, or false to go on without";
        return Checked::Adjusted(Value::Bool(true), what, cure.to_owned());
    }
    counts_as(text, Value::Bool(false), "", "write true or false")
}

fn word(key: &Key, text: &str) -> Option<Checked> {
    let (value, means) = match key.id() {
        "skipACL" => ("no", "ACLs are checked"),
        "forceSync" => ("yes", "the log is synced"),
        "leaderServes" => ("yes", "a leader takes clients"),
        "snapshot.compression.method" => return Some(unset(key, "not a known method", text)),
        _ if matches!(key.status, Status::NoMeaning(_)) => return Some(unset(key, "not a known word", text)),
        _ => return None,
    };
    Some(counts_as(text, Value::Text(value.to_owned()), means, &format!("write {value}")))
}

/// A value in the place of a text.
fn counts_as(text: &str, value: Value, means: &str, cure: &str) -> Checked {
    let colon = if means.is_empty() { "" } else { ": " };
    let what = format!("\"{}\" counts as {value}, as in ZooKeeper{colon}{means}", clip(text));
    Checked::Adjusted(value, what, cure.to_owned())
}

/// The nearest number within the range of a key.
fn clamped(text: &str, value: Value, cure: String) -> Checked {
    let what = format!("\"{}\" counts as {value}", clip(text));
    Checked::Adjusted(value, what, cure)
}

/// A text that counts as if the line were not there.
fn unset(key: &Key, why: &str, text: &str) -> Checked {
    let default = match key.default.strip_prefix("= ").unwrap_or(key.default) {
        "" => "none",
        words => words,
    };
    let what = match text {
        "" => format!("an empty value counts as {default}, as in ZooKeeper"),
        _ => format!("\"{}\" is {why}: {default} is used", clip(text)),
    };
    let cure = match (text, key.unit, key.kind) {
        ("", ..) => "drop the line".to_owned(),
        (_, "" | "port", Kind::Int { .. }) => "write a number".to_owned(),
        (_, unit, Kind::Int { .. }) => format!("write a number of {unit} without a unit"),
        _ => "drop the line, or write a value that it takes".to_owned(),
    };
    Checked::Unset(what, cure)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::keys::{all, by_id};
    use super::*;

    fn taken(id: &str, text: &str) -> String {
        match take(by_id(id).unwrap(), text) {
            Checked::Good(value) => value.to_string(),
            Checked::Adjusted(value, what, _) => format!("{value} ({what})"),
            Checked::Unset(what, _) => format!("unset ({what})"),
            Checked::Wrong(what, _) => format!("refused ({what})"),
        }
    }

    #[test]
    fn words_that_people_write_mean_what_they_mean_in_zookeeper() {
        for (id, text, value) in [
            ("skipACL", "true", "no (\"true\" counts as no, as in ZooKeeper: ACLs are checked)"),
            ("skipACL", "yes", "yes"),
            ("forceSync", "false", "yes (\"false\" counts as yes, as in ZooKeeper: the log is synced)"),
            ("leaderServes", "true", "yes (\"true\" counts as yes, as in ZooKeeper: a leader takes clients)"),
            (
                "admin.enableServer",
                "no",
                "true (\"no\" counts as true, as in ZooKeeper: the admin server runs)",
            ),
            ("admin.serverPort", "", "unset (an empty value counts as 8080, as in ZooKeeper)"),
            ("digest.enabled", "yes", "false (\"yes\" counts as false, as in ZooKeeper)"),
            ("globalOutstandingLimit", "0", "1 (\"0\" counts as 1)"),
        ] {
            assert_eq!(taken(id, text), value, "{id}={text}");
        }
        let size = take(by_id("preAllocSize").unwrap(), "64M");
        let what = "\"64M\" is not a decimal number: 65536 is used";
        let cure = "write a number of KiB without a unit";
        assert_eq!(size, Checked::Unset(what.to_owned(), cure.to_owned()));
        assert!(taken("clientPortAddress", "").starts_with("127.0.0.1 ("));
    }

    #[test]
    fn a_protection_is_off_only_where_the_text_says_so() {
        for id in PROTECTIONS {
            let on = |text| taken(id, text).starts_with("true");
            assert!(on("yes") && on("1") && on("TRUE") && on("\"true\""), "{id}");
            assert!(!on("no") && !on("0") && !on("OFF") && !on("\"False\"") && !on("no # yet"), "{id}");
        }
        for id in PROTECTIONS {
            assert!(taken(id, "").starts_with("unset"), "{id}: an empty line changes nothing");
        }
    }

    #[test]
    fn what_zookeeper_refuses_and_what_it_does_not_know_is_refused() {
        for (id, text) in [
            ("tickTime", "2s"),
            ("clientPort", ""),
            ("sslQuorum", "yes"),
            ("syncEnabled", "1"),
            ("dataLogDir", ""),
            ("connection_throttle_drop_increase", "x"),
            ("audit.required", "yes"),
            ("secrets.strictPermissions", "1"),
        ] {
            assert!(taken(id, text).starts_with("refused"), "{id}={text}: {}", taken(id, text));
        }
    }

    #[test]
    fn the_keys_of_oxkeeper_alone_are_those_that_zookeeper_does_not_have() {
        let reference = include_str!("../../tests/data/config-keys.txt");
        let javas: BTreeSet<&str> = reference
            .lines()
            .filter_map(|line| line.split_once('\t'))
            .map(|(name, property)| if name.is_empty() { property } else { name })
            .collect();
        for key in all().filter(|key| !key.is_environment()) {
            assert_eq!(is_own(key.id()), !javas.contains(key.id()), "{}", key.id());
        }
    }
}

//! Interprets invalid values the way ZooKeeper does.
//!
//! ZooKeeper turns most keys into Java system properties and reads them with methods that never fail:
//! anything other than `true` is false, and anything that is not a number yields the default. A zoo.cfg that
//! has been in production for years may therefore contain `skipACL=true` or `preAllocSize=64M`. Oxkeeper
//! starts from such a file with the value that ZooKeeper used, and names that value in a warning.
//!
//! # Invariants
//!
//! * An invalid value disables a security feature only if it clearly means "no". For example, `yes` enables
//!   the feature in Oxkeeper, although ZooKeeper leaves it disabled.
//! * A value that ZooKeeper rejects is rejected here too, and so is an invalid value for an Oxkeeper-only
//!   key.

use super::finding::clip;
use super::keys::{Key, Kind, Status};
use super::values::{Checked, Value, check};

/// Names and prefixes of the Oxkeeper-only keys. No existing ZooKeeper deployment depends on them, so an
/// invalid value is an error.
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
/// One more Oxkeeper-only key, which is matched by its full name.
const OWN_WORD: &str = "systemd.readyWhen";

/// Boolean keys that enable a security feature.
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

/// Keys that have a system property, but whose values ZooKeeper validates strictly when it parses zoo.cfg.
const CHECKED_BY_JAVA: [&str; 4] = [
    "multiAddress.enabled",
    "multiAddress.reachabilityCheckEnabled",
    "multiAddress.reachabilityCheckTimeoutMs",
    "syncEnabled",
];

/// Boolean keys that ZooKeeper enables only for a lower-case `true`.
const EXACT: [&str; 5] = [
    "follower.nodelay",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "leader.nodelay",
    "requireKerberosConfig",
];

/// Keys that ZooKeeper always parses as decimal, so that `010` means ten rather than eight.
const DECIMAL: [&str; 4] = ["admin.rateLimiterIntervalInMS", "cnxTimeout", "commitLogCount", "preAllocSize"];

/// Keys for which a number below the minimum is treated as the minimum.
const AS_SMALLEST: [&str; 7] = [
    "flushDelay",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "maxWriteQueuePollTime",
    "observer.election.DelayMs",
    "observer.reconnectDelayMs",
    "preAllocSize",
];

/// Words that clearly mean "disabled".
const NO: [&str; 9] = ["0", "disable", "disabled", "f", "false", "n", "no", "none", "off"];

/// Validates `text`, which must already be trimmed, for `key`. Where ZooKeeper tolerates an invalid value,
/// this substitutes the value that ZooKeeper would use.
pub fn take(key: &Key, text: &str) -> Checked {
    let id = key.id();
    if EXACT.contains(&id) && text != "true" && text.eq_ignore_ascii_case("true") {
        return counts_as(
            text,
            Value::Bool(false),
            "this key accepts true only in lower case",
            "use true or false",
        );
    }
    if DECIMAL.contains(&id) {
        let Ok(number) = text.parse::<i64>() else { return unset(key, "not a decimal number", text) };
        // Formatting the number again removes leading zeros, which the general parser would read as octal.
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
            let what = "an empty address is treated as 127.0.0.1, as in ZooKeeper, so only local connections \
                 are possible";
            let cure = "set an address, or remove the line to listen on all addresses";
            Checked::Adjusted(Value::Text("127.0.0.1".to_owned()), what.to_owned(), cure.to_owned())
        }
        checked => checked,
    }
}

/// Returns whether ZooKeeper reads this key without validating its value.
fn is_read_leniently(key: &Key) -> bool {
    let id = key.id();
    let by_provider = id.starts_with("metricsProvider.");
    (by_provider || !key.property.is_empty()) && !is_own(id) && !CHECKED_BY_JAVA.contains(&id)
}

/// Returns whether the key exists only in Oxkeeper.
fn is_own(id: &str) -> bool {
    id == OWN_WORD || OWN.iter().any(|own| id.starts_with(own))
}

/// Returns the substitute for an invalid value, or `None` if the value must be rejected, as it is in
/// ZooKeeper.
fn replace(key: &Key, text: &str) -> Option<Checked> {
    match key.kind {
        Kind::Bool => Some(switch(key, text)),
        Kind::Int { min, .. }
            if AS_SMALLEST.contains(&key.id()) && text.parse().is_ok_and(|n: i64| n < min) =>
        {
            let cure = format!("use a number of at least {min}");
            Some(clamped(text, Value::Int(min), cure))
        }
        Kind::Int { .. } if key.id() == "admin.serverPort" && text.parse::<i32>().is_ok() => {
            let what = format!("{text} is not a valid port, so the admin server is not started, as in ZooKeeper");
            let cure = "set a valid port, or set admin.enableServer=false";
            // The settings treat a value outside the port range as "admin server disabled".
            Some(Checked::Adjusted(Value::Int(-1), what, cure.to_owned()))
        }
        Kind::Host if key.id() == "admin.serverAddress" => {
            let what =
                format!("\"{}\" is not a valid address, so the admin server is not started, as in ZooKeeper", clip(text));
            Some(Checked::Adjusted(Value::Text(text.to_owned()), what, "use a host name or an IP address".to_owned()))
        }
        Kind::Int { .. } => Some(unset(key, "not a valid number for this key", text)),
        Kind::Float(min, max) => match text.parse::<f64>() {
            Ok(n) if key.id() != "snapshotSizeFactor" && !n.is_nan() => {
                let cure = format!("use a number from {min} to {max}");
                Some(clamped(text, Value::Float(n.clamp(min, max)), cure))
            }
            Err(_) if key.status == Status::Works && key.id() != "snapshotSizeFactor" => None,
            _ => Some(unset(key, "not a valid number for this key", text)),
        },
        Kind::Word { .. } => word(key, text),
        Kind::Path if text.is_empty() => {
            let what = "an empty path is treated as unset, as in ZooKeeper";
            Some(Checked::Unset(what.to_owned(), "remove the line".to_owned()))
        }
        _ => None,
    }
}

/// Interprets a value of a boolean key that is neither `true` nor `false`.
fn switch(key: &Key, text: &str) -> Checked {
    let id = key.id();
    // Ignore surrounding quotes and a trailing comment when deciding what the operator meant.
    let word = text.split_whitespace().next().unwrap_or_default().trim_matches(['"', '\'']);
    let says_no = NO.iter().any(|no| no.eq_ignore_ascii_case(word));
    // ZooKeeper disables its admin server only for `false`, so any other word leaves it running.
    if id == "admin.enableServer" {
        return counts_as(text, Value::Bool(true), "the admin server is enabled", "use false to disable it");
    }
    let is_protection = PROTECTIONS.contains(&id);
    if is_protection && text.is_empty() {
        let what = format!("the value is empty, so the default ({}) is used", key.default);
        return Checked::Unset(what, "remove the line".to_owned());
    }
    if is_protection && !says_no {
        let text = clip(text);
        let what = format!(
            "\"{text}\" is treated as true, whereas ZooKeeper treats it as false and leaves this \
             security feature disabled"
        );
        let cure = "use true, or false to keep the feature disabled";
        return Checked::Adjusted(Value::Bool(true), what, cure.to_owned());
    }
    counts_as(text, Value::Bool(false), "", "use true or false")
}

/// Interprets an unknown word for a key that takes one of a fixed set of words.
fn word(key: &Key, text: &str) -> Option<Checked> {
    let (value, means) = match key.id() {
        "skipACL" => ("no", "ACLs are checked"),
        "forceSync" => ("yes", "the transaction log is synced to disk"),
        "leaderServes" => ("yes", "the leader accepts client connections"),
        "snapshot.compression.method" => return Some(unset(key, "not a known compression method", text)),
        _ if matches!(key.status, Status::NoMeaning(_)) => return Some(unset(key, "not one of the allowed values", text)),
        _ => return None,
    };
    Some(counts_as(text, Value::Text(value.to_owned()), means, &format!("use {value}")))
}

/// Substitutes `value` for `text`, with a warning. `means` describes the consequence and may be empty.
fn counts_as(text: &str, value: Value, means: &str, cure: &str) -> Checked {
    let colon = if means.is_empty() { "" } else { ": " };
    let what = format!("\"{}\" is treated as {value}, as in ZooKeeper{colon}{means}", clip(text));
    Checked::Adjusted(value, what, cure.to_owned())
}

/// Substitutes `value`, the nearest number within the key's range, with a warning.
fn clamped(text: &str, value: Value, cure: String) -> Checked {
    let what = format!("\"{}\" is out of range, so {value} is used", clip(text));
    Checked::Adjusted(value, what, cure)
}

/// Ignores the setting so that the key's default applies, with a warning. `why` says what is wrong with
/// `text`.
fn unset(key: &Key, why: &str, text: &str) -> Checked {
    let default = match key.default.strip_prefix("= ").unwrap_or(key.default) {
        "" => "none",
        words => words,
    };
    let what = match text {
        "" => format!("the value is empty, so the default ({default}) is used, as in ZooKeeper"),
        _ => format!("\"{}\" is {why}, so the default ({default}) is used", clip(text)),
    };
    let cure = match (text, key.unit, key.kind) {
        ("", ..) => "remove the line".to_owned(),
        (_, "" | "port", Kind::Int { .. }) => "use a valid number".to_owned(),
        (_, unit, Kind::Int { .. }) => format!("give the value in {unit}, without a unit suffix"),
        _ => "use a valid value, or remove the line".to_owned(),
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

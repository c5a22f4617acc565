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
//!   the feature in Oxkeeper, although ZooKeeper treats `yes` as false.
//! * A value that ZooKeeper rejects is rejected here too, and so is an invalid value for an Oxkeeper-only
//!   key.

use super::finding::clip;
use super::keys::{self, ConfigValueKind, Key, KeySupport};
use super::values::{ConfigValue, ValueCheck, check};

/// Boolean keys that enable a security feature.
const SECURITY_SWITCHES: [&str; 14] = [
    keys::ADMIN_NEED_CLIENT_AUTH.id(),
    keys::ENFORCE_AUTH_ENABLED.id(),
    keys::FIPS_MODE.id(),
    keys::METRICS_PROVIDER_SSL_NEED_CLIENT_AUTH.id(),
    keys::METRICS_PROVIDER_SSL_WANT_CLIENT_AUTH.id(),
    keys::SESSION_REQUIRE_CLIENT_SASL_AUTH.id(),
    keys::CLIENT_TLS.client_hostname_verification.id(),
    keys::CLIENT_TLS.crl.id(),
    keys::CLIENT_TLS.hostname_verification.id(),
    keys::CLIENT_TLS.ocsp.id(),
    keys::QUORUM_TLS.client_hostname_verification.id(),
    keys::QUORUM_TLS.crl.id(),
    keys::QUORUM_TLS.hostname_verification.id(),
    keys::QUORUM_TLS.ocsp.id(),
];

/// Keys that have a system property, but whose values ZooKeeper validates strictly when it parses zoo.cfg.
const CHECKED_BY_JAVA: [&str; 4] = [
    keys::MULTI_ADDRESS_ENABLED.id(),
    keys::MULTI_ADDRESS_REACHABILITY_CHECK_ENABLED.id(),
    keys::MULTI_ADDRESS_REACHABILITY_CHECK_TIMEOUT_MS.id(),
    keys::SYNC_ENABLED.id(),
];

/// Boolean keys that ZooKeeper enables only for a lower-case `true`.
const CASE_SENSITIVE: [&str; 5] = [
    keys::FOLLOWER_NODELAY.id(),
    keys::KERBEROS_REMOVE_HOST_FROM_PRINCIPAL.id(),
    keys::KERBEROS_REMOVE_REALM_FROM_PRINCIPAL.id(),
    keys::LEADER_NODELAY.id(),
    keys::REQUIRE_KERBEROS_CONFIG.id(),
];

/// Keys that ZooKeeper always parses as decimal, so that `010` means ten rather than eight.
const DECIMAL: [&str; 4] = [
    keys::ADMIN_RATE_LIMITER_INTERVAL_IN_MS.id(),
    keys::CNX_TIMEOUT.id(),
    keys::COMMIT_LOG_COUNT.id(),
    keys::PRE_ALLOC_SIZE.id(),
];

/// Keys for which a number below the minimum is treated as the minimum.
const CLAMPED_TO_MINIMUM: [&str; 7] = [
    keys::FLUSH_DELAY.id(),
    keys::FSYNC_WARNING_THRESHOLD_MS.id(),
    keys::GLOBAL_OUTSTANDING_LIMIT.id(),
    keys::MAX_WRITE_QUEUE_POLL_TIME.id(),
    keys::OBSERVER_ELECTION_DELAY_MS.id(),
    keys::OBSERVER_RECONNECT_DELAY_MS.id(),
    keys::PRE_ALLOC_SIZE.id(),
];

/// Words that clearly mean "disabled".
const NEGATIVE_WORDS: [&str; 9] = ["0", "disable", "disabled", "f", "false", "n", "no", "none", "off"];

/// Validates `text`, which must already be trimmed, for `key`. Where ZooKeeper tolerates an invalid value,
/// this substitutes the value that ZooKeeper would use.
pub(crate) fn interpret(key: &Key, text: &str) -> ValueCheck {
    let id = key.id();
    if CASE_SENSITIVE.contains(&id) && text != "true" && text.eq_ignore_ascii_case("true") {
        return treated_as(
            text,
            ConfigValue::Bool(false),
            "this key accepts true only in lower case",
            "use true or false",
        );
    }
    if DECIMAL.contains(&id) {
        let Ok(number) = text.parse::<i64>() else { return unset(key, "not a decimal number", text) };
        // Formatting the number again removes leading zeros, which the general parser would read as octal.
        return check_leniently(key, &number.to_string());
    }
    check_leniently(key, text)
}

fn check_leniently(key: &Key, text: &str) -> ValueCheck {
    match check(key, text) {
        ValueCheck::Invalid(..) if is_read_leniently(key) => {
            substitute(key, text).unwrap_or_else(|| check(key, text))
        }
        ValueCheck::Valid(ConfigValue::Text(host))
            if key.kind == ConfigValueKind::Host && host.is_empty() =>
        {
            let what = "an empty address is treated as 127.0.0.1, as in ZooKeeper, so only local connections \
                 are possible";
            let remedy = "set an address, or remove the line to listen on all addresses";
            ValueCheck::Adjusted(
                ConfigValue::Text("127.0.0.1".to_owned()),
                what.to_owned(),
                remedy.to_owned(),
            )
        }
        checked => checked,
    }
}

/// Returns whether ZooKeeper reads this key without validating its value.
fn is_read_leniently(key: &Key) -> bool {
    let id = key.id();
    let by_provider = id.starts_with("metricsProvider.");
    (by_provider || !key.property.is_empty()) && !key.is_oxkeeper_only && !CHECKED_BY_JAVA.contains(&id)
}

/// Returns the substitute for an invalid value, or `None` if ZooKeeper rejects the value too.
fn substitute(key: &Key, text: &str) -> Option<ValueCheck> {
    match key.kind {
        ConfigValueKind::Bool => Some(substitute_bool(key, text)),
        ConfigValueKind::Int { min, .. }
            if CLAMPED_TO_MINIMUM.contains(&key.id()) && text.parse().is_ok_and(|n: i64| n < min) =>
        {
            let remedy = format!("use a number of at least {min}");
            Some(clamped(text, ConfigValue::Int(min), remedy))
        }
        ConfigValueKind::Int { .. }
            if key.id() == keys::ADMIN_SERVER_PORT.id() && text.parse::<i32>().is_ok() =>
        {
            let what =
                format!("{text} is not a valid port, so the admin server is not started, as in ZooKeeper");
            let remedy = "set a valid port, or set admin.enableServer=false";
            // The settings treat a value outside the port range as "admin server disabled".
            Some(ValueCheck::Adjusted(ConfigValue::Int(-1), what, remedy.to_owned()))
        }
        ConfigValueKind::Host if key.id() == keys::ADMIN_SERVER_ADDRESS.id() => {
            let what = format!(
                "\"{}\" is not a valid address, so the admin server is not started, as in ZooKeeper",
                clip(text)
            );
            Some(ValueCheck::Adjusted(
                ConfigValue::Text(text.to_owned()),
                what,
                "use a host name or an IP address".to_owned(),
            ))
        }
        ConfigValueKind::Int { .. } => Some(unset(key, "not a valid number for this key", text)),
        ConfigValueKind::Float(min, max) => match text.parse::<f64>() {
            Ok(n) if key.id() != keys::SNAPSHOT_SIZE_FACTOR.id() && !n.is_nan() => {
                let remedy = format!("use a number from {min} to {max}");
                Some(clamped(text, ConfigValue::Float(n.clamp(min, max)), remedy))
            }
            Err(_) if key.status == KeySupport::Works && key.id() != keys::SNAPSHOT_SIZE_FACTOR.id() => None,
            _ => Some(unset(key, "not a valid number for this key", text)),
        },
        ConfigValueKind::Word { .. } => substitute_word(key, text),
        ConfigValueKind::Path if text.is_empty() => {
            let what = "an empty path is treated as unset, as in ZooKeeper";
            Some(ValueCheck::Unset(what.to_owned(), "remove the line".to_owned()))
        }
        _ => None,
    }
}

/// Interprets a value of a boolean key that is neither `true` nor `false`.
fn substitute_bool(key: &Key, text: &str) -> ValueCheck {
    let id = key.id();
    // Ignore surrounding quotes and a trailing comment when deciding what the operator meant.
    let word = text.split_whitespace().next().unwrap_or_default().trim_matches(['"', '\'']);
    let says_no = NEGATIVE_WORDS.iter().any(|no| no.eq_ignore_ascii_case(word));
    // ZooKeeper disables its admin server only for `false`, so any other word leaves it running.
    if id == keys::ADMIN_ENABLE_SERVER.id() {
        return treated_as(
            text,
            ConfigValue::Bool(true),
            "the admin server is enabled",
            "use false to disable it",
        );
    }
    let is_protection = SECURITY_SWITCHES.contains(&id);
    if is_protection && text.is_empty() {
        let what = format!("the value is empty, so the default ({}) is used", key.default);
        return ValueCheck::Unset(what, "remove the line".to_owned());
    }
    if is_protection && !says_no {
        let text = clip(text);
        let what = format!(
            "\"{text}\" is treated as true, whereas ZooKeeper treats it as false and leaves this \
             security feature disabled"
        );
        let remedy = "use true, or false to keep the feature disabled";
        return ValueCheck::Adjusted(ConfigValue::Bool(true), what, remedy.to_owned());
    }
    treated_as(text, ConfigValue::Bool(false), "", "use true or false")
}

/// Interprets an unknown word for a key that takes one of a fixed set of words.
fn substitute_word(key: &Key, text: &str) -> Option<ValueCheck> {
    let (value, means) = match key.id() {
        id if id == keys::SKIP_ACL.id() => ("no", "ACLs are checked"),
        id if id == keys::FORCE_SYNC.id() => ("yes", "the transaction log is synced to disk"),
        id if id == keys::LEADER_SERVES.id() => ("yes", "the leader accepts client connections"),
        id if id == keys::SNAPSHOT_COMPRESSION_METHOD.id() => {
            return Some(unset(key, "not a known compression method", text));
        }
        _ if matches!(key.status, KeySupport::NoMeaning(_)) => {
            return Some(unset(key, "not one of the allowed values", text));
        }
        _ => return None,
    };
    Some(treated_as(text, ConfigValue::Text(value.to_owned()), means, &format!("use {value}")))
}

/// Substitutes `value` for `text`, with a warning. `means` describes the consequence and may be empty.
fn treated_as(text: &str, value: ConfigValue, means: &str, remedy: &str) -> ValueCheck {
    let colon = if means.is_empty() { "" } else { ": " };
    let what = format!("\"{}\" is treated as {value}, as in ZooKeeper{colon}{means}", clip(text));
    ValueCheck::Adjusted(value, what, remedy.to_owned())
}

/// Substitutes `value`, the nearest number within the key's range, with a warning.
fn clamped(text: &str, value: ConfigValue, remedy: String) -> ValueCheck {
    let what = format!("\"{}\" is out of range, so {value} is used", clip(text));
    ValueCheck::Adjusted(value, what, remedy)
}

/// Ignores the setting so that the key's default applies, with a warning. `why` says what is wrong with
/// `text`.
fn unset(key: &Key, why: &str, text: &str) -> ValueCheck {
    let default = match key.default.strip_prefix("= ").unwrap_or(key.default) {
        "" => "none",
        words => words,
    };
    let what = match text {
        "" => format!("the value is empty, so the default ({default}) is used, as in ZooKeeper"),
        _ => format!("\"{}\" is {why}, so the default ({default}) is used", clip(text)),
    };
    let remedy = match (text, key.unit, key.kind) {
        ("", ..) => "remove the line".to_owned(),
        (_, "" | "port", ConfigValueKind::Int { .. }) => "use a valid number".to_owned(),
        (_, unit, ConfigValueKind::Int { .. }) => format!("give the value in {unit}, without a unit suffix"),
        _ => "use a valid value, or remove the line".to_owned(),
    };
    ValueCheck::Unset(what, remedy)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::keys::{all, by_id};
    use super::*;

    fn taken(id: &str, text: &str) -> String {
        match interpret(by_id(id).unwrap(), text) {
            ValueCheck::Valid(value) => value.to_string(),
            ValueCheck::Adjusted(value, what, _) => format!("{value} ({what})"),
            ValueCheck::Unset(what, _) => format!("unset ({what})"),
            ValueCheck::Invalid(what, _) => format!("refused ({what})"),
        }
    }

    #[test]
    fn common_invalid_values_are_interpreted_as_in_zookeeper() {
        for (id, text, value) in [
            ("skipACL", "true", "no (\"true\" is treated as no, as in ZooKeeper: ACLs are checked)"),
            ("skipACL", "yes", "yes"),
            (
                "forceSync",
                "false",
                "yes (\"false\" is treated as yes, as in ZooKeeper: the transaction log is synced to disk)",
            ),
            (
                "leaderServes",
                "true",
                "yes (\"true\" is treated as yes, as in ZooKeeper: the leader accepts client connections)",
            ),
            (
                "admin.enableServer",
                "no",
                "true (\"no\" is treated as true, as in ZooKeeper: the admin server is enabled)",
            ),
            (
                "admin.serverPort",
                "",
                "unset (the value is empty, so the default (8080) is used, as in ZooKeeper)",
            ),
            ("digest.enabled", "yes", "false (\"yes\" is treated as false, as in ZooKeeper)"),
            ("globalOutstandingLimit", "0", "1 (\"0\" is out of range, so 1 is used)"),
        ] {
            assert_eq!(taken(id, text), value, "{id}={text}");
        }
        let size = interpret(by_id("preAllocSize").unwrap(), "64M");
        let what = "\"64M\" is not a decimal number, so the default (65536) is used";
        let remedy = "give the value in KiB, without a unit suffix";
        assert_eq!(size, ValueCheck::Unset(what.to_owned(), remedy.to_owned()));
        assert!(taken("clientPortAddress", "").starts_with("127.0.0.1 ("));
    }

    #[test]
    fn a_security_feature_is_disabled_only_by_a_clear_no() {
        for id in SECURITY_SWITCHES {
            let on = |text| taken(id, text).starts_with("true");
            assert!(on("yes") && on("1") && on("TRUE") && on("\"true\""), "{id}");
            assert!(!on("no") && !on("0") && !on("OFF") && !on("\"False\"") && !on("no # yet"), "{id}");
        }
        for id in SECURITY_SWITCHES {
            assert!(taken(id, "").starts_with("unset"), "{id}: an empty line changes nothing");
        }
    }

    #[test]
    fn strict_and_oxkeeper_only_keys_reject_invalid_values() {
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
    fn exactly_the_keys_that_zookeeper_lacks_are_oxkeeper_only() {
        let reference = include_str!("../../../tests/data/config-keys.txt");
        let javas: BTreeSet<&str> = reference
            .lines()
            .filter_map(|line| line.split_once('\t'))
            .map(|(name, property)| if name.is_empty() { property } else { name })
            .collect();
        for key in all().filter(|key| !key.is_environment()) {
            assert_eq!(key.is_oxkeeper_only, !javas.contains(key.id()), "{}", key.id());
        }
    }
}

//! Validates a single value strictly against its entry in the key table. The `java_values` module adds
//! ZooKeeper's leniency on top of this.
//!
//! # Invariants
//!
//! * An error message never quotes the value of a secret.

use super::digest_algorithm::DigestAlgorithm;
use super::finding::clip;
use super::interval;
use super::keys::{ConfigValueKind, Key};

/// A validated value.
#[derive(Clone, PartialEq)]
pub enum ConfigValue {
    /// The value of a boolean key.
    Bool(bool),
    /// The value of an integer key.
    Int(i64),
    /// The value of a floating-point key.
    Float(f64),
    /// The value of any other key. A word from a fixed set is normalized to its spelling in the key table.
    Text(String),
}

impl std::fmt::Display for ConfigValue {
    /// Formats the value as it would appear in zoo.cfg. Do not use this for values that may be secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ConfigValue::Bool(v) => write!(f, "{v}"),
            ConfigValue::Int(v) => write!(f, "{v}"),
            ConfigValue::Float(v) => write!(f, "{v}"),
            ConfigValue::Text(v) => f.write_str(v),
        }
    }
}

impl std::fmt::Debug for ConfigValue {
    // A text value may be a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ConfigValue::Bool(v) => write!(f, "{v}"),
            ConfigValue::Int(v) => write!(f, "{v}"),
            ConfigValue::Float(v) => write!(f, "{v}"),
            ConfigValue::Text(_) => f.write_str("***"),
        }
    }
}

/// The result of validating a value.
#[derive(Debug, Clone, PartialEq)]
pub enum ValueCheck {
    /// The value is valid.
    Valid(ConfigValue),
    /// The value is usable after an adjustment. Holds the adjusted value, a warning and a remedy, which may
    /// be empty.
    Adjusted(ConfigValue, String, String),
    /// The setting is ignored and the default applies. Holds a warning and a remedy.
    Unset(String, String),
    /// The value is invalid. Holds an error message and a remedy.
    Invalid(String, String),
}

/// Validates `text`, which must already be trimmed, as a value of `key`.
pub fn check(key: &Key, text: &str) -> ValueCheck {
    match key.kind {
        ConfigValueKind::Bool => match () {
            () if text.eq_ignore_ascii_case("true") => ValueCheck::Valid(ConfigValue::Bool(true)),
            () if text.eq_ignore_ascii_case("false") => ValueCheck::Valid(ConfigValue::Bool(false)),
            () => invalid(text, "neither true nor false", "use true or false"),
        },
        ConfigValueKind::Int { min, max, raise } => check_int(key, text, min, max, raise),
        ConfigValueKind::Float(min, max) => match text.parse::<f64>() {
            Ok(v) if (min..=max).contains(&v) => ValueCheck::Valid(ConfigValue::Float(v)),
            Ok(_) => invalid(text, "out of range", &format!("use a number from {min} to {max}")),
            Err(_) => invalid(text, "not a number", "use a number such as 0.5"),
        },
        ConfigValueKind::Word { of, exact } => {
            let same = |w: &&&str| {
                if exact { **w == text } else { w.eq_ignore_ascii_case(text) }
            };
            match of.iter().find(same) {
                Some(word) => ValueCheck::Valid(ConfigValue::Text((*word).to_owned())),
                None => {
                    let words: Vec<&str> = of.iter().filter(|w| !w.is_empty()).copied().collect();
                    let remedy = format!("use one of: {}", words.join(", "));
                    invalid(text, "not one of the allowed values", &remedy)
                }
            }
        }
        ConfigValueKind::Class { known, strict } => check_class(text, known, strict),
        // Control characters usually come from a Windows path such as `C:\temp`, in which `\t` was read as an
        // escape.
        ConfigValueKind::Path if text.contains(|c: char| c.is_control()) => {
            let what = "the path contains control characters";
            let remedy = "separate directories with /, or write \\\\ for a literal backslash";
            ValueCheck::Invalid(what.to_owned(), remedy.to_owned())
        }
        ConfigValueKind::Path if text.is_empty() => {
            ValueCheck::Invalid("the path is empty".to_owned(), "set a path, or remove the line".to_owned())
        }
        ConfigValueKind::Host if !is_host(text) => invalid(
            text,
            "neither a host name nor an IP address",
            "correct the value, or remove the line to listen on all addresses",
        ),
        ConfigValueKind::Digest if DigestAlgorithm::from_name(text).is_none() => invalid(
            text,
            "not a known hash function",
            &format!("use one of: {}", DigestAlgorithm::standard_names()),
        ),
        ConfigValueKind::Interval if interval::parse(text).is_none() => {
            let remedy =
                "use a whole number of hours, or a number with the unit ms, s, m, h or d, such as 30m";
            invalid(text, "not a time interval", remedy)
        }
        ConfigValueKind::Digest
        | ConfigValueKind::Interval
        | ConfigValueKind::Path
        | ConfigValueKind::Text
        | ConfigValueKind::Host
        | ConfigValueKind::List
        | ConfigValueKind::Secret
        | ConfigValueKind::Member
        | ConfigValueKind::Environment => ValueCheck::Valid(ConfigValue::Text(text.to_owned())),
    }
}

/// Returns whether `text` could be a host name or an IP address. This checks only the syntax and does not
/// resolve the name.
pub(crate) fn is_host(text: &str) -> bool {
    !text.contains(|c: char| c.is_whitespace() || "\"'/,;#=*".contains(c))
}

/// Returns the default value of `key`, or `None` if it has no default or the table only describes the default
/// in words.
pub(crate) fn default_of(key: &Key) -> Option<ConfigValue> {
    if key.default.starts_with("= ") {
        return None;
    }
    match check(key, key.default) {
        ValueCheck::Valid(value) => Some(value).filter(|v| *v != ConfigValue::Text(String::new())),
        ValueCheck::Adjusted(..) | ValueCheck::Unset(..) | ValueCheck::Invalid(..) => None,
    }
}

fn invalid(text: &str, what: &str, remedy: &str) -> ValueCheck {
    ValueCheck::Invalid(format!("\"{}\" is {what}", clip(text)), remedy.to_owned())
}

fn check_int(key: &Key, text: &str, min: i64, max: i64, raise: Option<i64>) -> ValueCheck {
    // ZooKeeper reads system properties with `Integer.decode`, which accepts `0x10` and `010`. It reads its
    // zoo.cfg-only keys as decimal.
    let number = if key.property.is_empty() { text.parse().ok() } else { decode(text) };
    match number {
        None => invalid(text, "not a whole number", &example(key)),
        Some(n) if n < min || n > max => {
            invalid(text, "out of range", &format!("use a number from {min} to {max}"))
        }
        Some(n) => match raise {
            Some(least) if n < least => {
                let what = format!("{n} is too small, so {least} is used");
                ValueCheck::Adjusted(ConfigValue::Int(least), what, String::new())
            }
            _ => ValueCheck::Valid(ConfigValue::Int(n)),
        },
    }
}

fn example(key: &Key) -> String {
    match key.default.parse::<i64>() {
        // The default of these keys means that they are not set, which an ensemble does not allow.
        _ if key.id() == super::keys::INIT_LIMIT.id() => "use a number such as 10".to_owned(),
        _ if key.id() == super::keys::SYNC_LIMIT.id() => "use a number such as 5".to_owned(),
        Ok(default) => format!("use a number such as {default}"),
        Err(_) => "use a whole number".to_owned(),
    }
}

fn check_class(text: &str, known: &[&str], strict: bool) -> ValueCheck {
    if known.contains(&text) {
        return ValueCheck::Valid(ConfigValue::Text(text.to_owned()));
    }
    let what = format!("the Java class {} cannot be loaded", clip(text));
    if strict {
        // A common mistake is to omit the package name.
        let meant = known.iter().find(|class| class.rsplit('.').next() == Some(text));
        let remedy = match meant {
            Some(class) => format!("use the fully qualified name {class}"),
            None => format!("use one of the built-in classes: {}", known.join(", ")),
        };
        return ValueCheck::Invalid(what, remedy);
    }
    ValueCheck::Adjusted(
        ConfigValue::Text(text.to_owned()),
        format!("{what}, so it is ignored"),
        String::new(),
    )
}

/// Parses an integer like Java's `Integer.decode`: an optional sign followed by a decimal number, a
/// hexadecimal number after `0x` or `#`, or an octal number after a leading `0`.
pub fn decode(text: &str) -> Option<i64> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let hex = ["0x", "0X", "#"].iter().find_map(|p| digits.strip_prefix(p));
    let (radix, digits) = match hex {
        Some(hex) => (16, hex),
        None if digits.len() > 1 && digits.starts_with('0') => (8, digits),
        None => (10, digits),
    };
    // `from_str_radix` would accept a second sign here, which Java rejects.
    if !digits.starts_with(|c: char| c.is_ascii_hexdigit()) {
        return None;
    }
    i64::from_str_radix(&format!("{sign}{digits}"), radix).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::keys::{all, by_name};
    use super::*;

    fn checked(name: &str, text: &str) -> ValueCheck {
        check(by_name(name).unwrap(), text)
    }

    fn what(name: &str, text: &str) -> String {
        match checked(name, text) {
            ValueCheck::Valid(value) => format!("{value:?}"),
            ValueCheck::Adjusted(_, what, _) | ValueCheck::Unset(what, _) | ValueCheck::Invalid(what, _) => {
                what
            }
        }
    }

    #[test]
    fn integers_are_bounded_and_raised() {
        assert_eq!(what("tickTime", "2000"), "2000");
        assert_eq!(what("tickTime", "+2000"), "2000");
        assert_eq!(what("tickTime", "0"), "\"0\" is out of range");
        assert_eq!(what("tickTime", "2s"), "\"2s\" is not a whole number");
        assert_eq!(what("tickTime", "0x10"), "\"0x10\" is not a whole number");
        assert_eq!(what("snapCount", "0x10"), "16");
        assert_eq!(what("snapCount", "010"), "8");
        assert_eq!(what("snapCount", "#ff"), "255");
        assert_eq!(what("snapCount", "0x-1"), "\"0x-1\" is not a whole number");
        assert_eq!(what("snapCount", "1"), "1 is too small, so 2 is used");
        assert_eq!(what("globalOutstandingLimit", "-1"), "\"-1\" is out of range");
        assert_eq!(what("largeRequestThreshold", "-1"), "-1");
        assert_eq!(what("clientPort", "65536"), "\"65536\" is out of range");
        assert_eq!(
            what("maxCnxns", "99999999999999999999"),
            "\"99999999999999999999\" is not a whole number"
        );
    }

    #[test]
    fn words_and_classes_are_known_ones() {
        assert_eq!(checked("peerType", "OBSERVER"), ValueCheck::Valid(ConfigValue::Text("observer".into())));
        assert_eq!(what("forceSync", "No"), "\"No\" is not one of the allowed values");
        assert_eq!(
            checked("snapshot.compression.method", ""),
            ValueCheck::Valid(ConfigValue::Text(String::new()))
        );
        assert!(what("serverCnxnFactory", "my.Factory").contains("cannot be loaded"));
        assert!(matches!(checked("authProvider.1", "my.Provider"), ValueCheck::Adjusted(..)));
        assert_eq!(what("reconfigEnabled", "yes"), "\"yes\" is neither true nor false");
        assert_eq!(what("reconfigEnabled", "TRUE"), "true");
        assert_eq!(what("connection_throttle_drop_increase", "NaN"), "\"NaN\" is out of range");
        assert_eq!(what("dataDir", "C:\temp"), "the path contains control characters");
    }

    #[test]
    fn every_default_is_a_valid_value() {
        for key in all().filter(|k| !k.default.is_empty() && !k.default.starts_with("= ")) {
            assert!(matches!(check(key, key.default), ValueCheck::Valid(_)), "{}", key.id());
            assert!(default_of(key).is_some(), "{}", key.id());
        }
    }

    proptest! {
        #[test]
        fn any_text_is_checked_without_panic(text in "[-+#0xX1-9a-f]{0,24}|\\PC{0,40}") {
            for key in all() {
                let _ = check(key, &text);
            }
        }

        #[test]
        fn integers_round_trip(n: i32) {
            prop_assert_eq!(decode(&n.to_string()), Some(i64::from(n)));
            prop_assert_eq!(decode(&format!("0x{:x}", n.unsigned_abs())), Some(i64::from(n.unsigned_abs())));
        }
    }
}

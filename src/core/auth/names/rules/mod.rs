//! Parses and applies the `security.auth_to_local` rules, which map a Kerberos principal to a short name.
//!
//! ```text
//! RULE:[2:$1@$0](nn@EXAMPLE\.COM)s/.*/hdfs/
//! RULE:[1:$1@$0](.*@OTHER\.REALM)s/@.*///L
//! DEFAULT
//! ```
//!
//! A rule has the form `RULE:[n:format](pattern)s/from/to/`, in which the pattern and the substitution are
//! optional. It applies to principals with `n` components. The format builds a string from the realm (`$0`)
//! and the components (`$1` and `$2`). If that string matches the pattern, the substitution turns it into the
//! short name.
//!
//! This is the syntax of MIT's krb5.conf as ZooKeeper's `KerberosName` reads it. The suffixes `/L` and `/U`
//! from Hadoop and Kafka, which convert the result to lower or upper case, are also supported.
//!
//! # Invariants
//!
//! * As in ZooKeeper, an invalid `$` reference affects only the principals to which its rule is applied.
//! * No input causes a panic. The total size of the rules is limited to [`AUTH_TO_LOCAL_BYTES`], their number
//!   to [`AUTH_TO_LOCAL_RULES`], and the length of each result to [`PRINCIPAL_MAX`].

mod analysis;

pub(crate) use analysis::RuleDefect;

use super::pattern::{MatchLimit, Pattern, Replacement, ReplacementError, StepBudget};
use super::principal::Principal;
use crate::limits::{AUTH_TO_LOCAL_RULES, PRINCIPAL_MAX, QUOTED_INPUT};
use std::fmt;

/// Maximum length of `security.auth_to_local`, in bytes, which is enough for hundreds of rules. With a longer
/// value, the server refuses to start.
const AUTH_TO_LOCAL_BYTES: usize = 64 << 10;

/// An error in `security.auth_to_local`.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("security.auth_to_local: rule {number} ({rule:?}): {problem}")]
pub struct BadRules {
    /// The position of the invalid rule, counting from 1.
    pub number: usize,
    /// An excerpt that starts at the invalid rule. It may include later rules, because the end of an invalid
    /// rule is not known.
    pub rule: String,
    /// A description of the problem.
    pub problem: String,
}

/// The rules, in the order in which they are tried.
#[derive(Clone, Debug)]
pub(super) struct MappingRules(Vec<MappingRule>);

/// A single `auth_to_local` rule.
#[derive(Clone, Debug)]
pub(super) struct MappingRule {
    /// The rule as it appears in the configuration.
    pub text: String,
    kind: RuleKind,
}

#[derive(Clone, Debug)]
enum RuleKind {
    /// `DEFAULT`, which maps a principal of the default realm to its first component.
    Default,
    Map(Box<Transformation>),
}

/// The parts of a `RULE:[n:format](pattern)s/from/to/` rule.
#[derive(Clone, Debug)]
struct Transformation {
    /// The number of components that a principal must have.
    components: u32,
    format: Result<Vec<FormatPart>, BadReference>,
    /// The pattern that the formatted name must match in full.
    pattern: Option<Pattern>,
    substitution: Option<Substitution>,
    case: Option<LetterCase>,
}

/// The `s/from/to/` part of a rule.
#[derive(Clone, Debug)]
struct Substitution {
    from: Pattern,
    to: Result<Replacement, ReplacementError>,
    /// Whether every match is replaced (the `g` flag).
    all: bool,
}

/// The digits of a `$n` in a format that refers to no part of the principal.
#[derive(Clone, Debug, thiserror::Error)]
#[error("${0} in its format is neither the realm nor a component")]
struct BadReference(String);

#[derive(Clone, Debug)]
enum FormatPart {
    Text(String),
    /// A `$n` reference to the realm or a component.
    Part(usize),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LetterCase {
    Lower,
    Upper,
}

/// The outcome of applying a rule to a principal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RuleOutcome {
    /// The rule applies to principals with a different number of components.
    ComponentCountMismatch,
    /// The rule is `DEFAULT`, and the principal is not in the default realm.
    OtherRealm,
    /// The rule's pattern does not match. Contains the string that the rule's format produced.
    NoMatch(String),
    /// The rule applies and produces this short name.
    ShortName(String),
    /// The rule applies, but its result is not a valid short name. As in ZooKeeper, no further rules are
    /// tried.
    InvalidShortName(String),
    /// The rule produces this short name regardless of the realm, so a user of another realm does not get it.
    RealmNotSelected(String),
    /// The rule's format is invalid. As in ZooKeeper, the principal keeps its full name.
    InvalidFormat(String),
    /// The rule cannot be evaluated for the given reason, and the principal is refused.
    Failed(String),
}

impl MappingRules {
    /// Parses the value of `security.auth_to_local`.
    pub(super) fn parse(text: &str) -> Result<MappingRules, BadRules> {
        let mut rules = Vec::new();
        let mut rest = text.trim_matches(|c| c <= ' ');
        let bad = |number: usize, rule: &str, what: String| BadRules {
            number: number + 1,
            rule: rule.chars().take(QUOTED_INPUT).collect(),
            problem: what,
        };
        if text.len() > AUTH_TO_LOCAL_BYTES {
            return Err(bad(0, "", format!("the rules are longer than {AUTH_TO_LOCAL_BYTES} bytes")));
        }
        while !rest.is_empty() {
            if rules.len() == AUTH_TO_LOCAL_RULES {
                return Err(bad(
                    rules.len(),
                    rest,
                    format!("there are more than {AUTH_TO_LOCAL_RULES} rules"),
                ));
            }
            rest = rest.trim_start_matches([' ', '\t', '\n', '\u{b}', '\u{c}', '\r']);
            let (rule, behind) = parse_rule(rest).map_err(|what| bad(rules.len(), rest, what))?;
            rules.push(rule);
            rest = behind;
        }
        Ok(MappingRules(rules))
    }

    pub(super) fn iter(&self) -> std::slice::Iter<'_, MappingRule> {
        self.0.iter()
    }

    /// Returns the realms that the rules' patterns name literally.
    pub(super) fn realms(&self) -> impl Iterator<Item = String> {
        self.0.iter().flat_map(MappingRule::named_realms)
    }
}

/// Splits `text` at the first `end`, and returns the parts before and after it.
fn until(text: &str, end: char) -> Option<(&str, &str)> {
    text.split_once(end)
}

/// Parses the rule at the start of `text`, and returns it with the remaining text.
fn parse_rule(text: &str) -> Result<(MappingRule, &str), String> {
    if let Some(rest) = text.strip_prefix("DEFAULT") {
        let rest = parse_case_suffix(rest).1;
        return Ok((MappingRule { text: "DEFAULT".to_owned(), kind: RuleKind::Default }, rest));
    }
    let rest = text.strip_prefix("RULE:[").ok_or("expected RULE:[n:format] or DEFAULT")?;
    let (number, rest) = until(rest, ':').ok_or("expected a colon after the number of components")?;
    let components = number.parse::<i32>().ok().filter(|_| number.chars().all(|c| c.is_ascii_digit()));
    let components = components.ok_or("the number of components is not a valid number")?.unsigned_abs();
    let (format, rest) = until(rest, ']').ok_or("the format has no closing bracket")?;
    // As in ZooKeeper, the pattern ends at the first closing parenthesis, so it cannot contain groups.
    let (accepts, rest) = match rest.strip_prefix('(') {
        Some(inside) => {
            let (pattern, rest) = until(inside, ')').ok_or("the pattern has no closing parenthesis")?;
            (Some(pattern), rest)
        }
        None => (None, rest),
    };
    let (change, rest) = match rest.strip_prefix("s/") {
        Some(inside) => {
            let (from, rest) = until(inside, '/').ok_or("expected pattern/replacement/ after s/")?;
            let (to, rest) = until(rest, '/').ok_or("the replacement has no closing slash")?;
            let all = rest.starts_with('g');
            (Some((from, to, all)), rest.strip_prefix('g').unwrap_or(rest))
        }
        None => (None, rest),
    };
    let (case, rest) = parse_case_suffix(rest);
    let written = text.strip_suffix(rest).unwrap_or(text).to_owned();
    let map = Transformation {
        components,
        format: parse_format(format, components),
        pattern: accepts.map(compile).transpose()?,
        substitution: change.map(|(from, to, all)| compile_substitution(from, to, all)).transpose()?,
        case,
    };
    Ok((MappingRule { text: written, kind: RuleKind::Map(Box::new(map)) }, rest))
}

fn compile(pattern: &str) -> Result<Pattern, String> {
    Pattern::compile(pattern).map_err(|error| error.to_string())
}

fn compile_substitution(from: &str, to: &str, all: bool) -> Result<Substitution, String> {
    let from = compile(from)?;
    Ok(Substitution { to: Replacement::parse(to, &from), from, all })
}

/// Parses an optional `/L` or `/U` suffix, and returns it with the remaining text. The slash may be omitted,
/// as in Hadoop.
fn parse_case_suffix(rest: &str) -> (Option<LetterCase>, &str) {
    let behind = rest.strip_prefix('/').unwrap_or(rest);
    match behind.chars().next() {
        Some('L') => (Some(LetterCase::Lower), behind.strip_prefix('L').unwrap_or(behind)),
        Some('U') => (Some(LetterCase::Upper), behind.strip_prefix('U').unwrap_or(behind)),
        _ => (None, rest),
    }
}

/// Parses a rule's format, which consists of literal text and `$n` references.
fn parse_format(format: &str, components: u32) -> Result<Vec<FormatPart>, BadReference> {
    let mut pieces = Vec::new();
    let mut rest = format;
    while let Some((before, behind)) = rest.split_once('$') {
        pieces.push(FormatPart::Text(before.to_owned()));
        let end = behind.find(|c: char| !c.is_ascii_digit()).unwrap_or(behind.len());
        let (digits, after) = behind.split_at(end);
        let part = digits.parse::<u32>().ok().filter(|n| *n <= components);
        let part = part.ok_or_else(|| BadReference(digits.to_owned()))?;
        pieces.push(FormatPart::Part(part as usize));
        rest = after;
    }
    if !rest.is_empty() {
        pieces.push(FormatPart::Text(rest.to_owned()));
    }
    Ok(pieces)
}

impl MappingRule {
    /// Applies the rule to a principal.
    pub(super) fn apply(
        &self,
        name: &Principal,
        default_realm: Option<&str>,
        budget: &mut StepBudget,
    ) -> RuleOutcome {
        let result = match &self.kind {
            RuleKind::Default if default_realm == Some(name.realm.as_str()) => name.primary.clone(),
            RuleKind::Default => return RuleOutcome::OtherRealm,
            RuleKind::Map(map) => match map.apply(&name.parts(), budget) {
                Ok(result) => result,
                Err(tried) => return tried,
            },
        };
        if result.is_empty() || result.contains(['/', '@']) {
            RuleOutcome::InvalidShortName(result)
        } else {
            RuleOutcome::ShortName(result)
        }
    }
}

impl Transformation {
    fn apply(&self, parts: &[&str], budget: &mut StepBudget) -> Result<String, RuleOutcome> {
        // `parts` contains the realm in addition to the components.
        if parts.len() != self.components as usize + 1 {
            return Err(RuleOutcome::ComponentCountMismatch);
        }
        // ZooKeeper fails the authentication only for the number that directly follows the last component.
        let format = self.format.as_ref().map_err(|bad| match bad.0.parse::<usize>() {
            Ok(number) if number == parts.len() => failed(bad),
            _ => RuleOutcome::InvalidFormat(bad.to_string()),
        })?;
        let mut base = String::new();
        for piece in format {
            match piece {
                FormatPart::Text(text) => base.push_str(text),
                FormatPart::Part(n) => base.push_str(parts.get(*n).copied().unwrap_or_default()),
            }
            if base.len() > PRINCIPAL_MAX {
                return Err(failed(MatchLimit::Length));
            }
        }
        if let Some(pattern) = &self.pattern
            && !pattern.matches(&base, budget).map_err(failed)?
        {
            return Err(RuleOutcome::NoMatch(base));
        }
        let short = match &self.substitution {
            Some(Substitution { from, to: Ok(to), all }) => {
                to.replace(&base, from, *all, budget).map_err(failed)?
            }
            Some(Substitution { from, to: Err(bad), .. })
                if from.occurs_in(&base, budget).map_err(failed)? =>
            {
                return Err(failed(bad));
            }
            _ => base,
        };
        Ok(match self.case {
            Some(LetterCase::Lower) => short.to_lowercase(),
            Some(LetterCase::Upper) => short.to_uppercase(),
            None => short,
        })
    }
}

fn failed(reason: impl fmt::Display) -> RuleOutcome {
    RuleOutcome::Failed(reason.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(rules: &str, name: &str) -> RuleOutcome {
        let rules = MappingRules::parse(rules).unwrap();
        let name = Principal::parse(name).unwrap();
        rules.iter().next().unwrap().apply(&name, Some("R.COM"), &mut StepBudget::default())
    }

    fn short(text: &str) -> RuleOutcome {
        RuleOutcome::ShortName(text.to_owned())
    }

    #[test]
    fn rules_map_as_written() {
        assert_eq!(first("DEFAULT", "hdfs/h@R.COM"), short("hdfs"));
        assert_eq!(first("DEFAULT", "hdfs/h@S.COM"), RuleOutcome::OtherRealm);
        assert_eq!(first(r"RULE:[2:$1@$0](nn@R\.COM)s/.*/hdfs/", "nn/h@R.COM"), short("hdfs"));
        assert_eq!(first("RULE:[1:$1@$0](.*@S)s/@.*//", "nn@R.COM"), RuleOutcome::NoMatch("nn@R.COM".into()));
        assert_eq!(first("RULE:[1:$1]", "nn/h@R.COM"), RuleOutcome::ComponentCountMismatch);
        assert_eq!(first("RULE:[2:$1.$2]s/a/b/g", "aa/a@R"), short("bb.b"));
        assert_eq!(first("RULE:[1:$1@$0]", "a@R"), RuleOutcome::InvalidShortName("a@R".into()));
        assert_eq!(first("RULE:[1:$1]s/.*//", "a@R"), RuleOutcome::InvalidShortName(String::new()));
        for lower in ["RULE:[1:$1]/L", "RULE:[1:$1]L", "RULE:[1:$1]s/x/y//L", "RULE:[1:$1]s/x/y/gL"] {
            assert_eq!(first(lower, "HDFS@R"), short("hdfs"), "{lower}");
        }
        assert_eq!(first("RULE:[1:$1]/U", "hdfs@R"), short("HDFS"));
    }

    #[test]
    fn several_rules_are_parsed_with_or_without_whitespace() {
        let rules = MappingRules::parse(" RULE:[1:$1](a)\nRULE:[2:$1]s/a/b/DEFAULT\tDEFAULT ").unwrap();
        let texts: Vec<&str> = rules.iter().map(|r| r.text.as_str()).collect();
        assert_eq!(texts, ["RULE:[1:$1](a)", "RULE:[2:$1]s/a/b/", "DEFAULT", "DEFAULT"]);
        assert!(MappingRules::parse("").unwrap().iter().next().is_none());
    }

    #[test]
    fn literal_realms_are_extracted_from_patterns() {
        let rules =
            r"RULE:[1:$1@$0](.*@OTHER\.REALM)s/@.*// RULE:[1:$1@$0](.*@.*)s/@.*// RULE:[2:$1] DEFAULT";
        let rules = MappingRules::parse(rules).unwrap();
        assert_eq!(rules.realms().collect::<Vec<_>>(), ["OTHER.REALM"]);
        let rules = MappingRules::parse(r"RULE:[1:$1@$0](.*@\QA.B\E$|x@C[.]D|y@E.F\z|z@G+)").unwrap();
        assert_eq!(rules.realms().collect::<Vec<_>>(), ["A.B", "C.D", "E.F"]);
    }

    #[test]
    fn invalid_rules_are_rejected_when_parsed() {
        for bad in [
            "RULE",
            "RULE:[1:$1",
            "RULE:[:$1]",
            "RULE:[x:$1]",
            "RULE:[99999999999:$1]",
            "RULE:[1:$1](a",
            "RULE:[1:$1]s/a/b",
            "RULE:[1:$1]s/a",
            "RULE:[1:$1]((a))",
            "DEFAULT x",
            "default",
            "RULE:[+1:$1]",
        ] {
            assert!(MappingRules::parse(bad).is_err(), "{bad}");
        }
        let bad = MappingRules::parse("DEFAULT RULE:[x:$1]").unwrap_err();
        assert_eq!((bad.number, bad.rule.as_str()), (2, "RULE:[x:$1]"));
        assert!(MappingRules::parse(&"DEFAULT ".repeat(AUTH_TO_LOCAL_RULES + 1)).is_err());
    }

    #[test]
    fn results_are_bounded() {
        let rule = format!("RULE:[1:{}]", "$1".repeat(10_000));
        assert!(matches!(first(&rule, "abcdef@R"), RuleOutcome::Failed(text) if text.len() < 100));
    }
}

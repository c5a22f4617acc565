//! Tests of the limits of patterns. Their meaning is compared with Java's in `tests/interop/principal_names`.

use super::*;
use crate::limits::{NAME_PATTERN_DEPTH, PRINCIPAL_MAX};

fn matches(pattern: &str, text: &str) -> Result<bool, MatchLimit> {
    Pattern::compile(pattern).unwrap().matches(text, &mut StepBudget::default())
}

#[test]
fn unsupported_and_malformed_patterns_are_rejected() {
    for bad in r"a** ( ) [a *a \u12 a{ a{2 a{2, a{x} a{2,1} a)(b \ [b-a] \E (?z) \k<a> \p{L]}".split(' ') {
        assert!(Pattern::compile(bad).is_err(), "{bad}");
    }
    for unsupported in [r"\X", r"\b{g}", r"\N{DIGIT ONE}", r"\p{InGreek}", "(?c)a"] {
        let error = Pattern::compile(unsupported).unwrap_err();
        assert!(error.to_string().contains("is not supported: write"), "{error}");
    }
}

#[test]
fn nesting_and_backtracking_are_limited() {
    let nested = |depth| format!("{}a{}", "(?>".repeat(depth), ")++".repeat(depth));
    assert_eq!(matches(&nested(NAME_PATTERN_DEPTH), "a"), Ok(true));
    assert!(Pattern::compile(&nested(NAME_PATTERN_DEPTH + 1)).is_err());
    assert!(Pattern::compile(&"[".repeat(50_000)).is_err());
    assert_eq!(matches("(a+)+b", &"a".repeat(60)), Err(MatchLimit::Backtracking));
    assert_eq!(matches("(){2000000000}a", "a"), Ok(true));
}

#[test]
fn the_longest_name_stays_within_the_limits() {
    let name = "a".repeat(PRINCIPAL_MAX);
    assert_eq!(matches("((a|b)c?)*", &name), Ok(true));
    assert_eq!(matches(".*.*@R", &name), Ok(false));
}

#[test]
fn replacement_behaves_as_in_java() {
    let replace = |base: &str, from: &str, to: &str| {
        let from = Pattern::compile(from).unwrap();
        Replacement::parse(to, &from).unwrap().replace(base, &from, true, &mut StepBudget::default())
    };
    assert_eq!(replace("baaac", "a*", "X").unwrap(), "XbXXcX");
    assert_eq!(replace("a1b1", "(?<c>.)1", r"$11\$${c}").unwrap(), "a1$ab1$b");
    assert_eq!(replace(&"a".repeat(PRINCIPAL_MAX), "a", "xx"), Err(MatchLimit::Length));
    for bad in ["$", "$x", "${a}", "$2", "\\"] {
        assert!(Replacement::parse(bad, &Pattern::compile("(a)").unwrap()).is_err(), "{bad}");
    }
}

//! Replacement strings, in the syntax of Java's `Matcher.appendReplacement`.

use std::iter::Peekable;
use std::str::Chars;

use super::{MatchLimit, Pattern, StepBudget};
use crate::limits::PRINCIPAL_MAX;

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(in crate::auth::names) enum ReplacementError {
    #[error("its replacement ends with a backslash")]
    Backslash,
    #[error("a $ in its replacement does not refer to a group of the pattern after s/")]
    UnknownGroup,
}

#[derive(Clone, Debug)]
pub(in crate::auth::names) struct Replacement(Vec<ReplacementPart>);

#[derive(Clone, Copy, Debug)]
enum ReplacementPart {
    Char(char),
    Group(usize),
}

impl Replacement {
    /// Parses the replacement for the matches of `from`.
    pub(in crate::auth::names) fn parse(text: &str, from: &Pattern) -> Result<Replacement, ReplacementError> {
        let mut parts = Vec::new();
        let mut chars = text.chars().peekable();
        while let Some(c) = chars.next() {
            parts.push(match c {
                '\\' => ReplacementPart::Char(chars.next().ok_or(ReplacementError::Backslash)?),
                '$' => ReplacementPart::Group(
                    parse_group(&mut chars, from).ok_or(ReplacementError::UnknownGroup)?,
                ),
                other => ReplacementPart::Char(other),
            });
        }
        Ok(Replacement(parts))
    }

    /// Returns the text of a replacement that refers to no group.
    pub(in crate::auth::names) fn literal(&self) -> Option<String> {
        let literal = |part: &ReplacementPart| match *part {
            ReplacementPart::Char(c) => Some(c),
            ReplacementPart::Group(_) => None,
        };
        self.0.iter().map(literal).collect()
    }

    /// Replaces the first match of `from` in `base`, or every match if `all` is true.
    pub(in crate::auth::names) fn replace(
        &self,
        base: &str,
        from: &Pattern,
        all: bool,
        budget: &mut StepBudget,
    ) -> Result<String, MatchLimit> {
        let text: Vec<char> = base.chars().collect();
        let mut out = String::with_capacity(base.len());
        let mut append = |chars: &[char]| {
            out.extend(chars);
            if out.len() > PRINCIPAL_MAX { Err(MatchLimit::Length) } else { Ok(()) }
        };
        let mut copied = 0;
        let mut previous = None;
        while let Some(found) = from.program.find(&text, previous.as_ref(), budget)? {
            append(&text[copied..found.range.start])?;
            for part in &self.0 {
                match *part {
                    ReplacementPart::Char(c) => append(&[c])?,
                    ReplacementPart::Group(n) => append(&text[found.groups[n].clone().unwrap_or_default()])?,
                }
            }
            copied = found.range.end;
            previous = Some(found.range);
            if !all {
                break;
            }
        }
        append(&text[copied..])?;
        Ok(out)
    }
}

/// Parses the `{name}` or the number after a `$`. Digits after the first are consumed only while they form
/// the number of an existing group.
fn parse_group(chars: &mut Peekable<Chars<'_>>, from: &Pattern) -> Option<usize> {
    if chars.next_if_eq(&'{').is_some() {
        let name: String = std::iter::from_fn(|| chars.next_if(|c| *c != '}')).collect();
        chars.next()?;
        return from.groups.iter().position(|known| known.as_ref() == Some(&name));
    }
    let exists = |number: &usize| *number < from.groups.len();
    let digit = |c: &char| c.to_digit(10).map(|d| d as usize);
    let mut number = digit(&chars.next()?).filter(exists)?;
    while let Some(longer) = chars.peek().and_then(digit).map(|d| number * 10 + d).filter(exists) {
        chars.next();
        number = longer;
    }
    Some(number)
}

//! The regular expressions in `auth_to_local` rules, with the syntax and meaning of Java's `Pattern`.
//!
//! The results of the rules are stored in ACLs, so they must be the same as in ZooKeeper. The `regex` crate
//! cannot provide that: it has no back references, look-around or possessive quantifiers, and it reads some
//! of the remaining syntax differently. It is used only for its Unicode tables.
//!
//! [`parse`] builds a syntax tree, which [`matcher`] compiles and runs by backtracking, as Java does. Where
//! Java versions differ, the latest one is followed.
//!
//! # Invariants
//!
//! * Syntax that is not implemented is rejected, and never given another meaning.
//! * Names contain no line terminators, so the flags `d`, `m` and `s` have no effect.
//! * Matching stops when its [`StepBudget`] is used up. The depth of recursion depends only on the nesting of
//!   the pattern, which is limited.

mod char_set;
mod matcher;
mod parse;
mod replacement;
mod syntax;
#[cfg(test)]
mod tests;

pub(super) use matcher::{MatchLimit, StepBudget};
pub(super) use replacement::{Replacement, ReplacementError};

use matcher::Program;
use syntax::Node;

/// A compiled regular expression.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    tree: Node,
    /// The name of each capture group, if it has one. Group 0 is the whole match.
    groups: Vec<Option<String>>,
    program: Program,
}

impl Pattern {
    pub(super) fn compile(text: &str) -> Result<Pattern, syntax::PatternError> {
        let (tree, groups) = parse::parse(text)?;
        let program = Program::compile(&tree, groups.len());
        Ok(Pattern { tree, groups, program })
    }

    /// Returns whether the pattern matches all of `text`.
    pub(super) fn matches(&self, text: &str, budget: &mut StepBudget) -> Result<bool, MatchLimit> {
        self.program.matches(&text.chars().collect::<Vec<_>>(), budget)
    }

    /// Returns whether the pattern matches anywhere in `text`.
    pub(super) fn occurs_in(&self, text: &str, budget: &mut StepBudget) -> Result<bool, MatchLimit> {
        Ok(self.program.find(&text.chars().collect::<Vec<_>>(), None, budget)?.is_some())
    }

    /// Returns false if no text with exactly `count` occurrences of `separator` can match.
    pub(super) fn allows_count(&self, separator: char, count: usize) -> bool {
        let (min, max) = self.tree.occurrences(separator);
        (min..=max).contains(&count)
    }

    /// Returns, for each alternative, the realm that it ends with literally. For example, `.*@A\.COM|bob`
    /// gives `A.COM` and `None`.
    pub(super) fn literal_realms(&self) -> Vec<Option<String>> {
        self.tree.alternatives().iter().map(Node::literal_realm).collect()
    }

    /// Returns whether an alternative ends with `@.*` or `@.+`.
    pub(super) fn accepts_any_realm(&self) -> bool {
        self.tree.alternatives().iter().any(Node::accepts_any_realm)
    }
}

//! The syntax tree of a pattern, and what can be concluded from it without matching.

use super::char_set::{CaseFolding, CharSet};

/// The reason why a pattern is rejected.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(in crate::auth::names) enum PatternError {
    #[error("the pattern has {0}")]
    Malformed(&'static str),
    #[error("the pattern lacks a {0}")]
    Missing(char),
    #[error(r"\{0} is not a valid escape at this position")]
    Escape(char),
    #[error("{0} is not supported: write the characters themselves, or a range such as [a-z]")]
    Unsupported(String),
}

#[derive(Clone, Debug)]
pub(super) enum Node {
    Char(CharSet),
    Sequence(Vec<Node>),
    Alternatives(Vec<Node>),
    Capture(usize, Box<Node>),
    Repeat(Repetition, Box<Node>),
    Isolated(Isolation, Box<Node>),
    Anchor(Anchor),
    BackReference(usize, CaseFolding),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Repetition {
    pub min: usize,
    pub max: usize,
    pub is_lazy: bool,
}

/// The kinds of group that the matcher does not backtrack into once they have matched.
#[derive(Clone, Copy, Debug)]
pub(super) enum Isolation {
    Atomic,
    LookAhead { expected: bool },
    LookBehind { expected: bool },
}

#[derive(Clone, Debug)]
pub(super) enum Anchor {
    Start,
    End,
    /// `\G`, the end of the previous match.
    PreviousMatch,
    WordBoundary {
        word: CharSet,
        expected: bool,
    },
}

impl Node {
    pub(super) fn alternatives(&self) -> &[Node] {
        match self {
            Node::Alternatives(nodes) => nodes,
            other => std::slice::from_ref(other),
        }
    }

    /// Returns a lower and an upper bound for the number of times that `c` occurs in a match.
    pub(super) fn occurrences(&self, c: char) -> (usize, usize) {
        match self {
            Node::Char(set) => (usize::from(set.literal() == Some(c)), usize::from(set.contains(c))),
            Node::Sequence(nodes) => nodes
                .iter()
                .map(|node| node.occurrences(c))
                .fold((0, 0), |sum, next| (sum.0.saturating_add(next.0), sum.1.saturating_add(next.1))),
            Node::Alternatives(nodes) => nodes
                .iter()
                .map(|node| node.occurrences(c))
                .fold((usize::MAX, 0), |all, next| (all.0.min(next.0), all.1.max(next.1))),
            Node::Repeat(times, node) => {
                let (min, max) = node.occurrences(c);
                (min.saturating_mul(times.min), max.saturating_mul(times.max))
            }
            Node::Capture(_, node) | Node::Isolated(Isolation::Atomic, node) => node.occurrences(c),
            Node::Isolated(..) | Node::Anchor(_) => (0, 0),
            Node::BackReference(..) => (0, usize::MAX),
        }
    }

    /// Returns the text after the last `@`, if it is literal. An unescaped dot counts as a dot, because most
    /// rules are written that way.
    pub(super) fn literal_realm(&self) -> Option<String> {
        let literal = |node: &Node| match node {
            Node::Char(CharSet::Any) => Some('.'),
            Node::Char(set) => set.literal(),
            _ => None,
        };
        self.realm_part().filter(|nodes| !nodes.is_empty())?.iter().map(literal).collect()
    }

    pub(super) fn accepts_any_realm(&self) -> bool {
        matches!(self.realm_part(), Some([Node::Repeat(_, node)]) if matches!(**node, Node::Char(CharSet::Any)))
    }

    /// Returns the part of a sequence that follows its last `@`, without a final `$`.
    fn realm_part(&self) -> Option<&[Node]> {
        let Node::Sequence(nodes) = self else { return None };
        let at =
            nodes.iter().rposition(|node| matches!(node, Node::Char(set) if set.literal() == Some('@')))?;
        match nodes.get(at + 1..)? {
            [rest @ .., Node::Anchor(Anchor::End)] => Some(rest),
            rest => Some(rest),
        }
    }
}

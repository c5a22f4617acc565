//! Compiles a syntax tree to instructions, and runs them by backtracking.
//!
//! The bounds of groups and the counters of loops are kept in registers. One stack holds both the
//! alternatives that are still to be tried and the previous values of registers, so returning to an
//! alternative also restores the state in which it was recorded.

use std::ops::Range;

use super::char_set::{CaseFolding, CharSet};
use super::syntax::{Anchor, Isolation, Node, Repetition};
use crate::limits::{NAME_MATCH_STACK, PRINCIPAL_MAX};

/// Maximum number of steps for matching one principal against all rules, after which it is refused with
/// `NAME_NO_RULE`. A usual rule takes a few hundred steps.
const NAME_MATCH_STEPS: usize = 10_000_000;

/// The limit that was reached while a rule was applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(in crate::auth::names) enum MatchLimit {
    #[error("its pattern needs too much backtracking; remove nested or adjacent repetitions")]
    Backtracking,
    #[error("its result is longer than {PRINCIPAL_MAX} bytes")]
    Length,
}

/// The number of instructions that may still be executed for one principal.
pub(in crate::auth::names) struct StepBudget(usize);

impl Default for StepBudget {
    fn default() -> StepBudget {
        StepBudget(NAME_MATCH_STEPS)
    }
}

#[derive(Clone, Debug)]
enum Instruction {
    Char(CharSet),
    Anchor(Anchor),
    BackReference(usize, CaseFolding),
    /// Continues with the next instruction, and with the given one if that fails.
    Fork(usize),
    Jump(usize),
    /// Stores the current position in a register.
    Mark(usize),
    /// Sets a group to the text since the position in the register `start`.
    Capture {
        group: usize,
        start: usize,
    },
    Clear(usize),
    /// Decides between another iteration and `exit`. The registers hold the number of iterations, and the
    /// position at which the latest one began.
    Loop {
        times: Repetition,
        count: usize,
        start: usize,
        exit: usize,
    },
    /// Runs the following instructions as a separate match, and then continues with the given one.
    Isolated(Isolation, usize),
    Accept,
}

#[derive(Clone, Debug)]
pub(super) struct Program {
    code: Vec<Instruction>,
    groups: usize,
    /// The number of registers. Group `n` uses `2n` and `2n + 1`.
    registers: usize,
}

/// The positions of a match and of its groups, including group 0.
pub(super) struct Match {
    pub range: Range<usize>,
    pub groups: Vec<Option<Range<usize>>>,
}

impl Program {
    pub(super) fn compile(tree: &Node, groups: usize) -> Program {
        let mut program = Program { code: Vec::new(), groups, registers: 2 * groups };
        program.emit_capture(0, tree);
        program.code.push(Instruction::Accept);
        program
    }

    pub(super) fn matches(&self, text: &[char], budget: &mut StepBudget) -> Result<bool, MatchLimit> {
        Ok(Matcher::new(self, text, 0, budget).run(0, 0, Some(text.len()))?.is_some())
    }

    /// Finds the first match after `previous`. As in Java, an empty match may directly follow a longer one.
    pub(super) fn find(
        &self,
        text: &[char],
        previous: Option<&Range<usize>>,
        budget: &mut StepBudget,
    ) -> Result<Option<Match>, MatchLimit> {
        let previous_end = previous.map_or(0, |range| range.end);
        let first = previous_end + usize::from(previous.is_some_and(Range::is_empty));
        let mut matcher = Matcher::new(self, text, previous_end, budget);
        for start in first..=text.len() {
            if let Some(end) = matcher.run(0, start, None)? {
                let groups = (0..self.groups).map(|group| matcher.group(group)).collect();
                return Ok(Some(Match { range: start..end, groups }));
            }
        }
        Ok(None)
    }

    fn emit(&mut self, node: &Node) {
        match node {
            Node::Char(set) => self.code.push(Instruction::Char(set.clone())),
            Node::Anchor(anchor) => self.code.push(Instruction::Anchor(anchor.clone())),
            Node::BackReference(group, case) => self.code.push(Instruction::BackReference(*group, *case)),
            Node::Sequence(nodes) => nodes.iter().for_each(|node| self.emit(node)),
            Node::Alternatives(nodes) => self.emit_alternatives(nodes),
            Node::Capture(group, body) => self.emit_capture(*group, body),
            Node::Repeat(times, body) => {
                let count = self.new_register();
                let start = self.new_register();
                self.code.extend([Instruction::Clear(count), Instruction::Clear(start)]);
                let head = self.reserve();
                self.emit(body);
                self.code.push(Instruction::Jump(head));
                self.code[head] = Instruction::Loop { times: *times, count, start, exit: self.code.len() };
            }
            Node::Isolated(kind, body) => {
                let head = self.reserve();
                self.emit(body);
                self.code.push(Instruction::Accept);
                self.code[head] = Instruction::Isolated(*kind, self.code.len());
            }
        }
    }

    fn emit_alternatives(&mut self, nodes: &[Node]) {
        let Some((last, others)) = nodes.split_last() else { return };
        let mut exits = Vec::new();
        for node in others {
            let fork = self.reserve();
            self.emit(node);
            exits.push(self.reserve());
            self.code[fork] = Instruction::Fork(self.code.len());
        }
        self.emit(last);
        for exit in exits {
            self.code[exit] = Instruction::Jump(self.code.len());
        }
    }

    fn emit_capture(&mut self, group: usize, body: &Node) {
        let start = self.new_register();
        self.code.push(Instruction::Mark(start));
        self.emit(body);
        self.code.push(Instruction::Capture { group, start });
    }

    /// Adds a placeholder for an instruction whose target is not yet known.
    fn reserve(&mut self) -> usize {
        self.code.push(Instruction::Accept);
        self.code.len() - 1
    }

    fn new_register(&mut self) -> usize {
        self.registers += 1;
        self.registers - 1
    }
}

/// The index of an instruction, and a position in the text.
type Cursor = (usize, usize);

enum Undo {
    Retry(Cursor),
    Restore { register: usize, value: Option<usize> },
}

struct Matcher<'a> {
    program: &'a Program,
    text: &'a [char],
    previous_end: usize,
    registers: Vec<Option<usize>>,
    stack: Vec<Undo>,
    budget: &'a mut StepBudget,
}

impl<'a> Matcher<'a> {
    fn new(program: &'a Program, text: &'a [char], previous_end: usize, budget: &'a mut StepBudget) -> Self {
        let registers = vec![None; program.registers];
        Matcher { program, text, previous_end, registers, stack: Vec::new(), budget }
    }

    /// Runs from instruction `pc` and position `at`, and returns the end of the first match. If `end` is set,
    /// only a match that ends there counts.
    fn run(&mut self, mut pc: usize, mut at: usize, end: Option<usize>) -> Result<Option<usize>, MatchLimit> {
        let base = self.stack.len();
        loop {
            if self.budget.0 == 0 || self.stack.len() > NAME_MATCH_STACK {
                return Err(MatchLimit::Backtracking);
            }
            self.budget.0 -= 1;
            if matches!(self.program.code[pc], Instruction::Accept) && end.is_none_or(|end| end == at) {
                // As in Java, what an isolated group has captured is not undone later.
                self.stack.truncate(base);
                return Ok(Some(at));
            }
            let Some(next) = self.step(pc, at)?.or_else(|| self.backtrack(base)) else { return Ok(None) };
            (pc, at) = next;
        }
    }

    /// Executes one instruction. Returns `None` if it fails.
    fn step(&mut self, pc: usize, at: usize) -> Result<Option<Cursor>, MatchLimit> {
        let advance = |length: Option<usize>| Ok(length.map(|length| (pc + 1, at + length)));
        match self.program.code[pc] {
            Instruction::Char(ref set) => return advance(self.is_in(set, at).then_some(1)),
            Instruction::Anchor(ref anchor) => return advance(self.is_at(anchor, at).then_some(0)),
            Instruction::BackReference(group, case) => return advance(self.repeated(group, case, at)),
            Instruction::Jump(target) => return Ok(Some((target, at))),
            Instruction::Isolated(kind, next) => {
                return Ok(self.run_isolated(kind, pc + 1, at)?.map(|at| (next, at)));
            }
            Instruction::Accept => return Ok(None),
            Instruction::Fork(other) => self.stack.push(Undo::Retry((other, at))),
            Instruction::Mark(register) => self.set(register, Some(at)),
            Instruction::Clear(register) => self.set(register, None),
            Instruction::Capture { group, start } => {
                self.set(2 * group, self.registers[start]);
                self.set(2 * group + 1, Some(at));
            }
            Instruction::Loop { times, count, start, exit } => {
                let done = self.registers[count].unwrap_or(0);
                // An iteration that has consumed nothing is the last one.
                if done == times.max || self.registers[start] == Some(at) {
                    return Ok(Some((exit, at)));
                }
                self.set(count, Some(done + 1));
                self.set(start, Some(at));
                if done >= times.min {
                    let (first, second) = if times.is_lazy { (exit, pc + 1) } else { (pc + 1, exit) };
                    self.stack.push(Undo::Retry((second, at)));
                    return Ok(Some((first, at)));
                }
            }
        }
        advance(Some(0))
    }

    /// Returns the position at which matching continues after the group.
    fn run_isolated(&mut self, kind: Isolation, pc: usize, at: usize) -> Result<Option<usize>, MatchLimit> {
        match kind {
            Isolation::Atomic => self.run(pc, at, None),
            Isolation::LookAhead { expected } => {
                Ok((self.run(pc, at, None)?.is_some() == expected).then_some(at))
            }
            Isolation::LookBehind { expected } => {
                for start in (0..=at).rev() {
                    if self.run(pc, start, Some(at))?.is_some() {
                        return Ok(expected.then_some(at));
                    }
                }
                Ok((!expected).then_some(at))
            }
        }
    }

    fn backtrack(&mut self, base: usize) -> Option<Cursor> {
        while self.stack.len() > base {
            match self.stack.pop()? {
                Undo::Retry(cursor) => return Some(cursor),
                Undo::Restore { register, value } => self.registers[register] = value,
            }
        }
        None
    }

    fn set(&mut self, register: usize, value: Option<usize>) {
        let value = std::mem::replace(&mut self.registers[register], value);
        self.stack.push(Undo::Restore { register, value });
    }

    /// Returns `None` if the group has not matched, or does not exist, which Java allows in a back reference.
    fn group(&self, group: usize) -> Option<Range<usize>> {
        if group >= self.program.groups {
            return None;
        }
        Some(self.registers[2 * group]?..self.registers[2 * group + 1]?)
    }

    /// Returns the length of a group's text if that text occurs again at `at`.
    fn repeated(&self, group: usize, case: CaseFolding, at: usize) -> Option<usize> {
        let captured = self.text.get(self.group(group)?)?;
        let here = self.text.get(at..at + captured.len())?;
        captured.iter().zip(here).all(|(a, b)| case.variants(*a) == case.variants(*b)).then_some(here.len())
    }

    fn is_in(&self, set: &CharSet, at: usize) -> bool {
        self.text.get(at).is_some_and(|c| set.contains(*c))
    }

    fn is_at(&self, anchor: &Anchor, at: usize) -> bool {
        match anchor {
            Anchor::Start => at == 0,
            Anchor::End => at == self.text.len(),
            Anchor::PreviousMatch => at == self.previous_end,
            Anchor::WordBoundary { word, expected } => {
                let is_after_word = at > 0 && self.is_in(word, at - 1);
                (is_after_word != self.is_in(word, at)) == *expected
            }
        }
    }
}

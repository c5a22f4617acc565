//! A recursive-descent parser for the syntax of Java's `Pattern`.

use super::char_set::{CaseFolding, CharSet};
use super::syntax::PatternError::{self, Escape, Malformed, Missing, Unsupported};
use super::syntax::{Anchor, Isolation, Node, Repetition};
use crate::limits::NAME_PATTERN_DEPTH;

type Parsed<T> = Result<T, PatternError>;

/// Returns the syntax tree of `text`, and the names of its capture groups.
pub(super) fn parse(text: &str) -> Parsed<(Node, Vec<Option<String>>)> {
    let text = expand_quotes(text);
    let mut parser = Parser { rest: &text, flags: Flags::default(), groups: vec![None], depth: 0 };
    let tree = parser.alternatives()?;
    match parser.peek() {
        None => Ok((tree, parser.groups)),
        Some(_) => Err(Missing('(')),
    }
}

/// Replaces each character between `\Q` and `\E` by an escape. A quotation is not a group: it may appear in a
/// class, and a quantifier after it repeats only its last character. The final `\E` is optional.
fn expand_quotes(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if let Some(quoted) = chars.as_str().strip_prefix('Q').filter(|_| c == '\\') {
            let (quoted, rest) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            out.extend(quoted.chars().map(|c| format!(r"\x{{{:x}}}", u32::from(c))));
            chars = rest.chars();
            continue;
        }
        out.push(c);
        if c == '\\' {
            out.extend(chars.next());
        }
    }
    out
}

/// The flags that `(?i)`, `(?u)`, `(?U)` and `(?x)` set.
#[derive(Clone, Copy, Default)]
struct Flags {
    ignore_case: bool,
    unicode_case: bool,
    unicode_classes: bool,
    comments: bool,
}

impl Flags {
    fn folding(self) -> CaseFolding {
        match (self.ignore_case, self.unicode_case) {
            (false, _) => CaseFolding::None,
            (true, false) => CaseFolding::Ascii,
            (true, true) => CaseFolding::Unicode,
        }
    }
}

struct Parser<'a> {
    rest: &'a str,
    flags: Flags,
    groups: Vec<Option<String>>,
    /// The number of open groups and classes.
    depth: usize,
}

impl<'a> Parser<'a> {
    /// Skips white space and comments if the flag `x` is set, and returns the next character.
    fn peek(&mut self) -> Option<char> {
        while self.flags.comments {
            self.rest = self.rest.trim_start_matches(|c| matches!(c, ' ' | '\t'..='\r'));
            let Some(comment) = self.rest.strip_prefix('#') else { break };
            self.rest = comment.trim_start_matches(|c| !matches!(c, '\n' | '\r'));
        }
        self.rest.chars().next()
    }

    fn take(&mut self) -> Option<char> {
        self.peek();
        self.take_verbatim()
    }

    fn take_verbatim(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let c = chars.next();
        self.rest = chars.as_str();
        c
    }

    /// Consumes `token` if it comes next.
    fn eat(&mut self, token: &str) -> bool {
        self.peek();
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, c: char) -> Parsed<()> {
        if self.take() == Some(c) { Ok(()) } else { Err(Missing(c)) }
    }

    fn take_until(&mut self, end: char) -> Parsed<&'a str> {
        let (text, rest) = self.rest.split_once(end).ok_or(Missing(end))?;
        self.rest = rest;
        Ok(text)
    }

    /// Consumes up to `digits` digits, for as long as their value does not exceed `max`.
    fn number(&mut self, radix: u32, digits: usize, max: u32) -> Option<u32> {
        let mut value: Option<u32> = None;
        for _ in 0..digits {
            let digit = self.peek().and_then(|c| c.to_digit(radix));
            let longer = digit.and_then(|digit| value.unwrap_or(0).checked_mul(radix)?.checked_add(digit));
            if longer.is_none_or(|longer| longer > max) {
                break;
            }
            value = longer;
            self.take();
        }
        value
    }

    fn nested<T>(&mut self, parse: fn(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.depth == NAME_PATTERN_DEPTH {
            return Err(Malformed("too many levels of groups or classes"));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    fn alternatives(&mut self) -> Parsed<Node> {
        let mut nodes = vec![self.sequence()?];
        while self.eat("|") {
            nodes.push(self.sequence()?);
        }
        Ok(Node::Alternatives(nodes))
    }

    fn sequence(&mut self) -> Parsed<Node> {
        let mut nodes = Vec::new();
        while let Some(c) = self.peek().filter(|c| !matches!(c, '|' | ')')) {
            if c != '{' {
                self.take();
            }
            let atom = match c {
                '(' => match self.nested(Self::group)? {
                    Some(group) => group,
                    None => continue,
                },
                '[' => Node::Char(self.nested(Self::class)?),
                '\\' => self.escape()?,
                '.' => Node::Char(CharSet::Any),
                '^' => Node::Anchor(Anchor::Start),
                '$' => Node::Anchor(Anchor::End),
                '*' | '+' | '?' => return Err(Malformed("a quantifier with nothing to repeat")),
                // Java applies a count that has nothing to repeat to the empty string.
                '{' => Node::Sequence(Vec::new()),
                c => Node::Char(self.single(c)),
            };
            nodes.push(self.quantified(atom)?);
        }
        Ok(Node::Sequence(nodes))
    }

    fn single(&self, c: char) -> CharSet {
        CharSet::Range(c, c, self.flags.folding())
    }

    fn quantified(&mut self, atom: Node) -> Parsed<Node> {
        if !matches!(self.peek(), Some('?' | '*' | '+' | '{')) {
            return Ok(atom);
        }
        let (min, max) = match self.take() {
            Some('?') => (0, 1),
            Some('*') => (0, usize::MAX),
            Some('+') => (1, usize::MAX),
            _ => self.counts().ok_or(Malformed("a malformed {n,m} quantifier"))?,
        };
        let times = Repetition { min, max, is_lazy: self.eat("?") };
        if !times.is_lazy && self.eat("+") {
            let atomic = |node| Node::Isolated(Isolation::Atomic, Box::new(node));
            return Ok(atomic(Node::Repeat(times, Box::new(atomic(atom)))));
        }
        Ok(Node::Repeat(times, Box::new(atom)))
    }

    fn counts(&mut self) -> Option<(usize, usize)> {
        const LARGEST: u32 = i32::MAX.unsigned_abs();
        let min = self.number(10, usize::MAX, LARGEST)?;
        let max = if self.eat(",") { self.number(10, usize::MAX, LARGEST).unwrap_or(LARGEST) } else { min };
        (self.eat("}") && min <= max).then_some((min as usize, max as usize))
    }

    /// Parses what follows a `(`. Returns `None` for flags, which last until the enclosing group ends.
    fn group(&mut self) -> Parsed<Option<Node>> {
        const ISOLATED: [(&str, Isolation); 5] = [
            ("?>", Isolation::Atomic),
            ("?=", Isolation::LookAhead { expected: true }),
            ("?!", Isolation::LookAhead { expected: false }),
            ("?<=", Isolation::LookBehind { expected: true }),
            ("?<!", Isolation::LookBehind { expected: false }),
        ];
        let outer = self.flags;
        let node = if let Some((_, kind)) = ISOLATED.iter().find(|(token, _)| self.eat(token)) {
            Node::Isolated(*kind, Box::new(self.alternatives()?))
        } else if self.eat("?<") {
            let name = self.take_until('>')?;
            let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic())
                && name.chars().all(|c| c.is_ascii_alphanumeric());
            if !is_valid || self.group_named(name).is_some() {
                return Err(Malformed("an invalid or repeated group name"));
            }
            self.capture(Some(name))?
        } else if self.eat("?") {
            self.set_flags()?;
            if self.eat(")") {
                return Ok(None);
            }
            self.expect(':')?;
            self.alternatives()?
        } else {
            self.capture(None)?
        };
        self.expect(')')?;
        self.flags = outer;
        Ok(Some(node))
    }

    fn capture(&mut self, name: Option<&str>) -> Parsed<Node> {
        let number = self.groups.len();
        self.groups.push(name.map(str::to_owned));
        Ok(Node::Capture(number, Box::new(self.alternatives()?)))
    }

    fn group_named(&self, name: &str) -> Option<usize> {
        self.groups.iter().position(|known| known.as_deref() == Some(name))
    }

    fn set_flags(&mut self) -> Parsed<()> {
        let mut enable = true;
        while let Some(flag) = self.peek().filter(|c| !matches!(c, ')' | ':')) {
            self.take();
            match flag {
                '-' if enable => enable = false,
                'i' => self.flags.ignore_case = enable,
                'u' => self.flags.unicode_case = enable,
                'U' => self.flags = Flags { unicode_case: enable, unicode_classes: enable, ..self.flags },
                'x' => self.flags.comments = enable,
                'd' | 'm' | 's' => {}
                'c' => return Err(Unsupported("(?c)".to_owned())),
                _ => return Err(Malformed("an unknown flag or kind of group")),
            }
        }
        Ok(())
    }

    /// Parses what follows a `[`. A `^` negates the whole class, and `&&` has the lowest precedence.
    fn class(&mut self) -> Parsed<CharSet> {
        let negate = self.rest.starts_with('^') && self.eat("^");
        let mut operands = Vec::new();
        let mut items = Vec::new();
        loop {
            // A `]` in the first position is a literal.
            let is_first = items.is_empty() && operands.is_empty();
            let is_end = !is_first && self.eat("]");
            if !is_end && !self.eat("&&") {
                items.push(if self.eat("[") { self.nested(Self::class)? } else { self.class_range()? });
                continue;
            }
            if !items.is_empty() {
                operands.push(CharSet::Union(std::mem::take(&mut items)));
            }
            if is_end {
                return Ok(CharSet::Intersection(operands).complement_if(negate));
            }
        }
    }

    fn class_range(&mut self) -> Parsed<CharSet> {
        let first = self.class_item()?;
        let CharSet::Range(low, _, folding) = first else { return Ok(first) };
        if self.peek() != Some('-') || self.rest.starts_with("-]") || self.rest.starts_with("-[") {
            return Ok(first);
        }
        self.take();
        match self.class_item()? {
            CharSet::Range(high, ..) if low <= high => Ok(CharSet::Range(low, high, folding)),
            _ => Err(Malformed("an invalid range in a character class")),
        }
    }

    fn class_item(&mut self) -> Parsed<CharSet> {
        match self.take().ok_or(Missing(']'))? {
            '\\' => {
                let letter = self.take_verbatim().ok_or(Missing(']'))?;
                self.escaped_set(letter)
            }
            c => Ok(self.single(c)),
        }
    }

    /// Parses what follows a backslash outside a class.
    fn escape(&mut self) -> Parsed<Node> {
        if self.rest.starts_with(|c| matches!(c, '1'..='9')) {
            // Digits after the first belong to the reference only if that group has been opened.
            let last = u32::try_from(self.groups.len() - 1).unwrap_or(u32::MAX);
            let group = self.number(10, usize::MAX, last.max(9)).unwrap_or_default();
            return Ok(Node::BackReference(group as usize, self.flags.folding()));
        }
        Ok(match self.take_verbatim().ok_or(Malformed("a backslash at its end"))? {
            'A' => Node::Anchor(Anchor::Start),
            'z' | 'Z' => Node::Anchor(Anchor::End),
            'G' => Node::Anchor(Anchor::PreviousMatch),
            'b' if self.eat("{g}") => return Err(Unsupported(r"\b{g}".to_owned())),
            letter @ ('b' | 'B') => {
                Node::Anchor(Anchor::WordBoundary { word: self.escaped_set('w')?, expected: letter == 'b' })
            }
            'R' => Node::Char(self.escaped_set('v')?),
            'k' => {
                self.expect('<')?;
                let name = self.take_until('>')?;
                let group = self.group_named(name).ok_or(Malformed("a reference to an unknown group"))?;
                Node::BackReference(group, self.flags.folding())
            }
            letter => Node::Char(self.escaped_set(letter)?),
        })
    }

    /// Parses the rest of an escape that matches one character.
    fn escaped_set(&mut self, letter: char) -> Parsed<CharSet> {
        let code = match letter {
            'p' | 'P' => return Ok(self.property()?.complement_if(letter == 'P')),
            'N' | 'X' => return Err(Unsupported(format!(r"\{letter}"))),
            'a' => Some(0x07),
            't' => Some(0x09),
            'n' => Some(0x0a),
            'f' => Some(0x0c),
            'r' => Some(0x0d),
            'e' => Some(0x1b),
            'c' => self.take().map(|c| u32::from(c) ^ 0x40),
            '0' => self.number(8, 3, 0o377),
            'x' if self.eat("{") => self.number(16, usize::MAX, u32::MAX).filter(|_| self.eat("}")),
            'x' => self.hexadecimal(2),
            'u' => self.utf16(),
            _ if letter.is_ascii_alphanumeric() => {
                return CharSet::predefined(letter, self.flags.unicode_classes).ok_or(Escape(letter));
            }
            _ => Some(u32::from(letter)),
        };
        code.and_then(char::from_u32).map(|c| self.single(c)).ok_or(Escape(letter))
    }

    fn hexadecimal(&mut self, digits: usize) -> Option<u32> {
        (0..digits).try_fold(0, |value, _| Some(value * 16 + self.take()?.to_digit(16)?))
    }

    /// Parses the digits of a `\u` escape, and a second escape if the two form a surrogate pair.
    fn utf16(&mut self) -> Option<u32> {
        let first = self.hexadecimal(4)?;
        if char::from_u32(first).is_some() || !self.eat(r"\u") {
            return Some(first);
        }
        let units = [u16::try_from(first).ok()?, u16::try_from(self.hexadecimal(4)?).ok()?];
        char::decode_utf16(units).next()?.ok().map(u32::from)
    }

    fn property(&mut self) -> Parsed<CharSet> {
        let name = match self.take().ok_or(Escape('p'))? {
            '{' => self.take_until('}')?.to_owned(),
            letter => letter.to_string(),
        };
        CharSet::property(&name, self.flags.unicode_classes, self.flags.ignore_case)
            .ok_or_else(|| Unsupported(format!(r"\p{{{name}}}")))
    }
}

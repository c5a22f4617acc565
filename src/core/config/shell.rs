//! Reads variable assignments from shell files such as `conf/java.env` and `zookeeper-env.sh`, without
//! running a shell.
//!
//! The parser supports `[export] NAME=word ...`, `NAME+=word`, comments, quotes, escapes, line continuations,
//! `$NAME`, `${NAME}`, `${NAME:-word}` and `${NAME-word}`. Anything that would need a real shell, such as a
//! command substitution, a conditional or a loop, is skipped and reported.
//!
//! # Invariants
//!
//! * Parsing never panics, and the total size of the expanded text is limited to [`CONFIG_MAX_BYTES`].
//! * No command is ever executed, and a conditional assignment is never applied.

use std::collections::BTreeMap;

use crate::limits::CONFIG_MAX_BYTES;

/// The assignments found in a shell file.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Assignments {
    /// The last value of each variable and the line of that assignment, by variable name.
    pub vars: BTreeMap<String, (String, usize)>,
    /// The lines that were skipped because they need a shell, each with the reason.
    pub skipped: Vec<(usize, &'static str)>,
}

impl std::fmt::Debug for Assignments {
    // A value may contain a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<&String> = self.vars.keys().collect();
        write!(f, "Assignments({names:?}, skipped {:?})", self.skipped)
    }
}

/// The file, or the text produced by expanding its variables, exceeds [`CONFIG_MAX_BYTES`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooLarge;

/// Parses the assignments in `text`. `environment` looks up variables that the text itself has not assigned.
///
/// # Errors
///
/// Returns [`TooLarge`] if the text or its expansion exceeds the size limit.
pub fn parse_assignments(
    text: &str,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Assignments, TooLarge> {
    if text.len() > CONFIG_MAX_BYTES {
        return Err(TooLarge);
    }
    let mut reader = ShellParser {
        chars: text.chars().peekable(),
        line: 1,
        depth: 0,
        budget: CONFIG_MAX_BYTES,
        environment,
        out: Assignments::default(),
    };
    while reader.chars.peek().is_some() {
        reader.command()?;
    }
    Ok(reader.out)
}

/// One word of a command, after quote removal and expansion.
#[derive(Default)]
struct Word {
    text: String,
    /// The reason why the word cannot be evaluated without a shell, if any.
    unsupported: Option<&'static str>,
}

struct ShellParser<'a> {
    chars: std::iter::Peekable<std::str::Chars<'a>>,
    line: usize,
    /// The number of enclosing `if`, `case`, loop and brace blocks.
    depth: usize,
    /// How many more bytes of expanded text may be produced.
    budget: usize,
    environment: &'a dyn Fn(&str) -> Option<String>,
    out: Assignments,
}

const SUBSTITUTION: &str = "the assignment was skipped, because command substitution needs a shell";
const CONDITION: &str = "the assignment was skipped, because evaluating its condition needs a shell";
pub const SKIPPED_COMMAND: &str = "the command was skipped, because only variable assignments are read";
const EXPANSION: &str = "the assignment was skipped, because this form of ${...} needs a shell";

impl ShellParser<'_> {
    fn bump(&mut self) -> Option<char> {
        let c = self.chars.next()?;
        self.line += usize::from(c == '\n');
        Some(c)
    }

    /// Parses one command, up to a newline or semicolon, and applies its assignments.
    fn command(&mut self) -> Result<(), TooLarge> {
        let line = self.line;
        let mut words = Vec::new();
        let mut joined = false;
        loop {
            match self.chars.peek() {
                None => break,
                Some(' ' | '\t' | '\r') => {
                    self.bump();
                }
                Some('#') => {
                    while self.chars.peek().is_some_and(|&c| c != '\n') {
                        self.bump();
                    }
                }
                Some('\n' | ';') => {
                    self.bump();
                    break;
                }
                // Operators such as `a && b`, `a || b`, `a | b`, `a &`, `(a)` and redirections. An assignment
                // in such a command is treated as conditional.
                Some('&' | '|' | '(' | ')' | '<' | '>') => {
                    self.bump();
                    joined = true;
                }
                Some(_) => words.push(self.word()?),
            }
        }
        self.apply_command(line, &words, joined)
    }

    /// Applies the assignments of one command, or records why they were skipped. `joined` is set if the
    /// command contains an operator.
    fn apply_command(&mut self, line: usize, words: &[Word], joined: bool) -> Result<(), TooLarge> {
        let keyword = words.first().map_or("", |w| w.text.as_str());
        let opens_body = words.last().is_some_and(|w| w.text == "{");
        if opens_body || matches!(keyword, "if" | "case" | "for" | "while" | "until") {
            self.depth += 1;
            return Ok(());
        }
        if matches!(keyword, "fi" | "esac" | "done" | "}") {
            self.depth = self.depth.saturating_sub(1);
            return Ok(());
        }
        let introduces = |w: &&Word| matches!(w.text.as_str(), "then" | "else" | "do");
        let words: Vec<&Word> = words.iter().skip_while(introduces).collect();
        let exported = words.first().is_some_and(|w| w.text == "export");
        let words = words.get(usize::from(exported)..).unwrap_or_default();
        let pairs: Vec<_> = words.iter().map(|w| (w, assignment(&w.text))).collect();
        // In `NAME=value command`, the assignment applies only to that command. `export NAME` without a value
        // is harmless.
        if !exported && pairs.iter().any(|(_, pair)| pair.is_none()) {
            self.out.skipped.push((line, SKIPPED_COMMAND));
            return Ok(());
        }
        for (word, (name, append, value)) in pairs.into_iter().filter_map(|(w, p)| Some((w, p?))) {
            let condition = (joined || self.depth > 0).then_some(CONDITION);
            if let Some(why) = word.unsupported.or(condition) {
                self.out.skipped.push((line, why));
                continue;
            }
            let mut text = if append { self.lookup(name).unwrap_or_default() } else { String::new() };
            self.budget = self.budget.checked_sub(text.len()).ok_or(TooLarge)?;
            text.push_str(value);
            self.out.vars.insert(name.to_owned(), (text, line));
        }
        Ok(())
    }

    /// Parses one word, removing quotes and expanding variables.
    fn word(&mut self) -> Result<Word, TooLarge> {
        let mut word = Word::default();
        let mut quoted = false;
        while let Some(&c) = self.chars.peek() {
            match c {
                '"' => {
                    self.bump();
                    quoted = !quoted;
                }
                '\'' if !quoted => {
                    self.bump();
                    while let Some(c) = self.bump().filter(|&c| c != '\'') {
                        self.push(&mut word, c)?;
                    }
                }
                '\\' => self.backslash(&mut word, quoted)?,
                '$' => self.dollar(&mut word)?,
                '`' => {
                    self.bump();
                    word.unsupported = Some(SUBSTITUTION);
                    while self.bump().is_some_and(|c| c != '`') {}
                }
                ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | '(' | ')' | '<' | '>' if !quoted => {
                    break;
                }
                _ => {
                    self.bump();
                    self.push(&mut word, c)?;
                }
            }
        }
        Ok(word)
    }

    fn backslash(&mut self, word: &mut Word, quoted: bool) -> Result<(), TooLarge> {
        self.bump();
        match self.bump() {
            Some('\n') | None => Ok(()),
            Some(c) if quoted && !matches!(c, '"' | '\\' | '$' | '`') => {
                self.push(word, '\\')?;
                self.push(word, c)
            }
            Some(c) => self.push(word, c),
        }
    }

    /// Parses `$NAME`, `${...}` or `$(...)`.
    fn dollar(&mut self, word: &mut Word) -> Result<(), TooLarge> {
        self.bump();
        match self.chars.peek() {
            Some('{') => {
                self.bump();
                let name = self.name();
                let mut rest = String::new();
                while let Some(c) = self.bump().filter(|&c| c != '}') {
                    rest.push(c);
                }
                let default = match rest.strip_prefix(':').unwrap_or(&rest).strip_prefix('-') {
                    Some(text) if !text.contains(['$', '`', '"', '\'']) => text,
                    None if rest.is_empty() => "",
                    _ => {
                        word.unsupported = Some(EXPANSION);
                        return Ok(());
                    }
                };
                // `${NAME:-word}` replaces an empty value too, whereas `${NAME-word}` keeps it.
                let keeps_empty = !rest.starts_with(':');
                let value = self.lookup(&name).filter(|value| keeps_empty || !value.is_empty());
                self.push_str(word, value.as_deref().unwrap_or(default))
            }
            Some('(') => {
                word.unsupported = Some(SUBSTITUTION);
                let mut open = 0usize;
                while let Some(c) = self.bump() {
                    open = match c {
                        '(' => open + 1,
                        ')' => open.saturating_sub(1),
                        _ => open,
                    };
                    if open == 0 {
                        break;
                    }
                }
                Ok(())
            }
            _ => {
                let name = self.name();
                if name.is_empty() {
                    return self.push(word, '$');
                }
                let value = self.lookup(&name).unwrap_or_default();
                self.push_str(word, &value)
            }
        }
    }

    fn name(&mut self) -> String {
        let mut name = String::new();
        while let Some(c) = self.chars.next_if(|c| c.is_ascii_alphanumeric() || *c == '_') {
            name.push(c);
        }
        name
    }

    fn lookup(&self, name: &str) -> Option<String> {
        match self.out.vars.get(name) {
            Some((value, _)) => Some(value.clone()),
            None => (self.environment)(name),
        }
    }

    fn push(&mut self, word: &mut Word, c: char) -> Result<(), TooLarge> {
        self.push_str(word, c.encode_utf8(&mut [0; 4]))
    }

    fn push_str(&mut self, word: &mut Word, text: &str) -> Result<(), TooLarge> {
        self.budget = self.budget.checked_sub(text.len()).ok_or(TooLarge)?;
        word.text.push_str(text);
        Ok(())
    }
}

/// Splits `NAME=value` or `NAME+=value` into the name, whether it appends, and the value.
fn assignment(word: &str) -> Option<(&str, bool, &str)> {
    let (left, value) = word.split_once('=')?;
    let (name, append) = match left.strip_suffix('+') {
        Some(name) => (name, true),
        None => (left, false),
    };
    is_name(name).then_some((name, append, value))
}

fn is_name(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Assignments {
        parse_assignments(text, &|name| (name == "HOME").then(|| "/home/zk".to_owned())).unwrap()
    }

    fn value(text: &str, name: &str) -> Option<String> {
        read(text).vars.get(name).map(|(v, _)| v.clone())
    }

    #[test]
    fn a_java_env_is_read_without_a_shell() {
        let text = r#"
# java.env
JAAS=/etc/zk/jaas.conf   # the file
export SERVER_JVMFLAGS="-Xmx1g -Djava.security.auth.login.config=${JAAS} \
  -Da=\"x\" $SERVER_JVMFLAGS"
export JVMFLAGS='-Db=$HOME' ZOO_LOG_DIR=$HOME/log
SERVER_JVMFLAGS+=" -Dc=${MISSING:-d}"
"#;
        let env = read(text);
        assert_eq!(env.skipped, []);
        assert_eq!(
            env.vars["SERVER_JVMFLAGS"],
            ("-Xmx1g -Djava.security.auth.login.config=/etc/zk/jaas.conf   -Da=\"x\"  -Dc=d".to_owned(), 7)
        );
        assert_eq!(env.vars["JVMFLAGS"].0, "-Db=$HOME");
        assert_eq!(env.vars["ZOO_LOG_DIR"], ("/home/zk/log".to_owned(), 6));
    }

    #[test]
    fn lines_that_need_a_shell_are_skipped_and_reported() {
        let text = "A=$(hostname)\nB=`id`\n[ -z \"$C\" ] && C=1\nif true; then\n  D=1\nfi\nulimit -n 10\nE=ok; F=${G%x}\n. other\nf() {\nH=1\n}\nI=1 cmd\nexport E";
        let env = read(text);
        let names: Vec<&String> = env.vars.keys().collect();
        assert_eq!(names, ["E"]);
        let lines: Vec<usize> = env.skipped.iter().map(|s| s.0).collect();
        assert_eq!(lines, [1, 2, 3, 5, 7, 8, 9, 11, 13]);
    }

    #[test]
    fn a_default_replaces_an_empty_value_only_with_a_colon() {
        assert_eq!(value("E=\nA=${E-word}", "A").unwrap(), "");
        assert_eq!(value("E=\nA=${E:-word}", "A").unwrap(), "word");
        assert_eq!(value("A=${UNSET-word}", "A").unwrap(), "word");
        assert_eq!(value("A=${UNSET:-word}", "A").unwrap(), "word");
        assert_eq!(value("A=${HOME-word}", "A").unwrap(), "/home/zk");
    }

    #[test]
    fn expansion_is_bounded() {
        let mut text = "A=xxxxxxxxxxxxxxxx\n".to_owned();
        text.push_str(&"A=$A$A\n".repeat(40));
        assert_eq!(parse_assignments(&text, &|_| None), Err(TooLarge));
        let text = "A=xxxxxxxxxxxxxxxx\n".to_owned() + &"A+=$A\n".repeat(40);
        assert_eq!(parse_assignments(&text, &|_| None), Err(TooLarge));
    }

    #[test]
    fn quotes_and_escapes_follow_shell_rules() {
        assert_eq!(value(r#"A=a\ b"#, "A").unwrap(), "a b");
        assert_eq!(value(r#"A="a\d\$x""#, "A").unwrap(), r"a\d$x");
        assert_eq!(value("A='a\"b'c\"d\"", "A").unwrap(), "a\"bcd");
        assert_eq!(value("A=5$", "A").unwrap(), "5$");
        assert_eq!(value("A=x\n", "B"), None);
    }

    proptest! {
        #[test]
        fn any_text_is_read_without_panic(text in "[ \\n\"'$(){}A-C=;&|`+#:.-]{0,60}|\\PC{0,80}") {
            let _ = parse_assignments(&text, &|_| None);
        }

        #[test]
        fn single_quoted_text_round_trips(text in "[^']{0,40}") {
            let out = value(&format!("export A='{text}'"), "A");
            prop_assert_eq!(out, Some(text));
        }
    }
}

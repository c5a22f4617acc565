//! Parses JAAS login configuration files, which consist of sections that list login modules and their
//! options.
//!
//! ```text
//! Server {
//!   com.sun.security.auth.module.Krb5LoginModule required
//!   useKeyTab=true keyTab="/etc/zk.keytab" principal="zookeeper/host@REALM";
//! };
//! ```
//!
//! A file that Java's `ConfigFile` accepts has the same meaning here, which `tests/interop/jaas` checks. In addition, a
//! `#` after whitespace starts a comment, and a value such as a number or a path needs no quotes. Java takes the slash in
//! such a value for the start of a comment, so its line is recorded in [`Jaas::bare_slashes`].
//!
//! `${name}` in a value expands to a system property. The options of Sun's and IBM's Kerberos
//! modules (see [`LoginModule::kerberos`]) and of ZooKeeper's digest module are understood.
//!
//! # Invariants
//!
//! * Parsing never panics and takes linear time. The input is limited to [`CONFIG_MAX_BYTES`].
//! * Every option value is stored as a [`Secret`], because any of them may be a password.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::limits::CONFIG_MAX_BYTES;
use crate::types::text_file::TextFile;

use super::finding::clip;
use super::properties::{BadProperties, decode_text};
use super::secret::Secret;

/// A parsed JAAS file, with its sections in file order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Jaas {
    pub sections: Vec<JaasSection>,
    /// The lines on which a word without quotes contains a slash.
    pub bare_slashes: BTreeSet<usize>,
    /// The line of a `/*` that only the end of the file closes.
    pub unclosed_comment: Option<usize>,
    /// The first line on which a value ends elsewhere than its author probably meant: at `//` or `/*` in the middle of
    /// a word, or at the end of the line for lack of a closing quote.
    pub cut_value: Option<usize>,
}

/// One section, such as `Server`, `Client`, `QuorumServer` or `QuorumLearner`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JaasSection {
    pub name: String,
    /// The line on which the section starts.
    pub line: usize,
    /// The section's login modules, in file order.
    pub modules: Vec<LoginModule>,
}

/// One login module with its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginModule {
    /// The Java class name of the module.
    pub class: String,
    /// The control flag, such as `required`.
    pub flag: JaasControlFlag,
    /// The line on which the module starts.
    pub line: usize,
    /// Options by name.
    pub options: BTreeMap<String, Secret>,
}

/// The JAAS control flag, which says how a module's result affects the overall authentication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JaasControlFlag {
    /// The module must succeed. Later modules run even if it fails.
    Required,
    /// The module must succeed. If it fails, later modules do not run.
    Requisite,
    /// If the module succeeds, later modules do not run.
    Sufficient,
    /// The module may fail.
    Optional,
}

/// The kind of login module that a class name refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginModuleKind {
    /// Sun's or OpenJDK's Kerberos module.
    Kerberos,
    /// IBM's Kerberos module, which uses different option names.
    IbmKerberos,
    /// ZooKeeper's DIGEST-MD5 module, or one of the Kafka modules that store user names and passwords in the
    /// same options. ZooKeeper also accepts the Kafka modules if their jar is on its class path.
    Digest,
    /// Any other class. Oxkeeper cannot run it, because there is no JVM.
    Other,
}

/// The options of a Kerberos login module, in a vendor-independent form.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KerberosLoginOptions {
    /// `principal`.
    pub principal: Option<String>,
    /// `keyTab` with `useKeyTab=true`, or IBM's `useKeytab="file:..."`.
    pub keytab: Option<PathBuf>,
    /// `useKeyTab=true` without `keyTab`, which selects the default keytab from krb5.conf.
    pub default_keytab: bool,
    /// `useTicketCache` (IBM: `useCcache` or `useDefaultCcache`).
    pub use_ticket_cache: bool,
    /// `ticketCache`.
    pub ticket_cache: Option<PathBuf>,
    /// Whether the key can be used to authenticate incoming connections: `storeKey` or `useKeyTab` (IBM:
    /// `credsType` is `both` or `acceptor`).
    pub accepts: bool,
    /// Whether the module obtains tickets for outgoing connections: `isInitiator` (IBM: any `credsType` other
    /// than `acceptor`).
    pub initiates: bool,
}

/// A syntax error in a JAAS file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadJaas {
    /// Line number, starting at 1.
    pub line: usize,
    /// What the parser expected. In the error message, this text follows the word "expected".
    pub expected: String,
}

impl Jaas {
    /// Returns the line, the description and the remedy for each kind of valid syntax that is probably a mistake.
    pub(crate) fn syntax_warnings(&self) -> impl Iterator<Item = (usize, &'static str, &'static str)> {
        let slash = self.bare_slashes.first().map(|line| {
            let what = "a value with a slash has no quotes, so ZooKeeper would ignore the rest of this line";
            (*line, what, "put the value in double quotes")
        });
        let comment = self.unclosed_comment.map(|line| {
            (line, "this comment has no end, so the rest of the file is ignored", "end the comment with */")
        });
        let cut = self.cut_value.map(|line| {
            let what =
                "a value ends at a comment or at the end of this line, and may differ from what was meant";
            (line, what, "put the whole value in double quotes")
        });
        slash.into_iter().chain(comment).chain(cut)
    }

    pub fn section(&self, name: &str) -> Option<&JaasSection> {
        self.sections.iter().find(|s| s.name == name)
    }
}

impl JaasSection {
    /// Returns the module that this section authenticates with.
    ///
    /// Java runs the modules in order until a `sufficient` one succeeds, and ZooKeeper uses Kerberos if any
    /// module that ran performed a Kerberos login. A Kerberos module is therefore chosen if it is preceded
    /// only by digest modules that are not `sufficient`. Otherwise the first module is chosen.
    pub fn login_module(&self) -> Option<&LoginModule> {
        let goes_on = |module: &&LoginModule| {
            module.kind() == LoginModuleKind::Digest && module.flag != JaasControlFlag::Sufficient
        };
        let behind_digests = self.modules.iter().find(|module| !goes_on(module));
        behind_digests.filter(|module| module.kerberos().is_some()).or(self.modules.first())
    }

    /// Returns the options of the section's login module, if that is a Kerberos module.
    pub fn kerberos(&self) -> Option<KerberosLoginOptions> {
        self.login_module()?.kerberos()
    }
}

impl LoginModule {
    /// Classifies the module by its class name.
    pub fn kind(&self) -> LoginModuleKind {
        match self.class.rsplit('.').next() {
            Some("Krb5LoginModule") if self.class.starts_with("com.ibm.") => LoginModuleKind::IbmKerberos,
            Some("Krb5LoginModule") => LoginModuleKind::Kerberos,
            Some("DigestLoginModule" | "PlainLoginModule" | "ScramLoginModule") => LoginModuleKind::Digest,
            _ => LoginModuleKind::Other,
        }
    }

    /// Returns the module's Kerberos options, or `None` if it is not a Kerberos module.
    pub fn kerberos(&self) -> Option<KerberosLoginOptions> {
        let text = |name: &str| self.option(name).map(str::to_owned).filter(|t| !t.is_empty());
        let is = |name: &str| self.option(name).is_some_and(|v| v.eq_ignore_ascii_case("true"));
        match self.kind() {
            LoginModuleKind::Kerberos => Some(KerberosLoginOptions {
                principal: text("principal"),
                keytab: text("keyTab").filter(|_| is("useKeyTab")).map(|t| path(&t)),
                default_keytab: is("useKeyTab") && text("keyTab").is_none(),
                use_ticket_cache: is("useTicketCache"),
                ticket_cache: text("ticketCache").map(|t| path(&t)),
                accepts: is("storeKey") || is("useKeyTab"),
                initiates: !self.option("isInitiator").is_some_and(|v| v.eq_ignore_ascii_case("false")),
            }),
            LoginModuleKind::IbmKerberos => {
                let creds = self.option("credsType").unwrap_or("initiator").to_ascii_lowercase();
                Some(KerberosLoginOptions {
                    principal: text("principal"),
                    keytab: text("useKeytab").map(|t| path(&t)),
                    default_keytab: false,
                    use_ticket_cache: text("useCcache").is_some() || is("useDefaultCcache"),
                    ticket_cache: text("useCcache").map(|t| path(&t)),
                    accepts: creds == "both" || creds == "acceptor",
                    initiates: creds != "acceptor",
                })
            }
            LoginModuleKind::Digest | LoginModuleKind::Other => None,
        }
    }

    /// Returns the users and passwords of a DIGEST-MD5 server section (`user_<name>="password"`).
    pub fn digest_users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        let digest = self.kind() == LoginModuleKind::Digest;
        let users = self.options.iter().filter(move |_| digest);
        users.filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password)))
    }

    /// Returns the user name and password of a DIGEST-MD5 client section.
    pub fn digest_login(&self) -> Option<(&str, &Secret)> {
        let digest = self.kind() == LoginModuleKind::Digest;
        let password = self.options.get("password").filter(|_| digest)?;
        Some((self.option("username")?, password))
    }

    fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(Secret::reveal)
    }
}

/// Decodes a JAAS file. Java reads it as UTF-8, so a comment in another character set does not change the values.
///
/// # Errors
///
/// Fails for the same files as [`decode_text`].
pub fn decode_jaas(bytes: &[u8]) -> Result<String, BadProperties> {
    decode_text(bytes).map(|_| TextFile::new(bytes).lossy().into_owned())
}

/// Converts a plain path, or one with a `file:` or `FILE:` prefix, to a file system path.
pub fn path(text: &str) -> PathBuf {
    let text = text.strip_prefix("FILE:").unwrap_or(text);
    let Some(rest) = text.strip_prefix("file:") else {
        return PathBuf::from(text);
    };
    // Accept `file:/a`, `file:///a` and also `file://a`, which IBM's manual uses to mean `/a`.
    let rest = rest.trim_start_matches('/');
    PathBuf::from(format!("/{rest}"))
}

/// Parses a JAAS configuration. `property` looks up the system properties that `${name}` refers to.
///
/// # Errors
///
/// Returns the first syntax error as a [`BadJaas`].
pub fn parse_jaas(text: &str, property: &dyn Fn(&str) -> Option<String>) -> Result<Jaas, BadJaas> {
    if text.len() > CONFIG_MAX_BYTES {
        let what = format!("a file of at most {CONFIG_MAX_BYTES} bytes");
        return Err(BadJaas { line: 1, expected: what });
    }
    let mut reader = JaasParser {
        rest: text,
        line: 1,
        at_start: true,
        budget: CONFIG_MAX_BYTES,
        bare_slashes: BTreeSet::new(),
        unclosed_comment: None,
        cut_value: None,
        property,
    };
    let mut jaas = Jaas::default();
    let mut names = BTreeSet::new();
    while let Some(token) = reader.next(Position::Section)? {
        let line = reader.line;
        let name = reader.word(token, "the name of a section")?;
        reader.expect('{')?;
        let mut section = JaasSection { name, line, modules: Vec::new() };
        loop {
            let token = reader.require_token(Position::Name, "a login module or '}'")?;
            if token == JaasToken::Punctuation('}') {
                break;
            }
            section.modules.push(reader.module(token)?);
        }
        reader.expect(';')?;
        if !names.insert(section.name.clone()) {
            let what = format!("section {} to appear only once", clip(&section.name));
            return Err(BadJaas { line, expected: what });
        }
        jaas.sections.push(section);
    }
    let JaasParser { bare_slashes, unclosed_comment, cut_value, .. } = reader;
    Ok(Jaas { bare_slashes, unclosed_comment, cut_value, ..jaas })
}

/// What the next word would be.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Section,
    /// A class, a control flag or the name of an option.
    Name,
    Value,
}

#[derive(Debug, PartialEq, Eq)]
enum JaasToken {
    Word(String),
    Punctuation(char),
}

struct JaasParser<'a> {
    rest: &'a str,
    line: usize,
    /// Whether the parser is at the start of the file, where `#` begins a comment even without preceding
    /// whitespace.
    at_start: bool,
    /// How many more bytes `${name}` expansions may add.
    budget: usize,
    bare_slashes: BTreeSet<usize>,
    unclosed_comment: Option<usize>,
    cut_value: Option<usize>,
    property: &'a dyn Fn(&str) -> Option<String>,
}

impl JaasParser<'_> {
    /// Parses `class flag option=value ... ;`. The caller has already read the class name as `first`.
    fn module(&mut self, first: JaasToken) -> Result<LoginModule, BadJaas> {
        let line = self.line;
        let class = self.word(first, "the class name of a login module")?;
        let what = "required, requisite, sufficient or optional";
        let token = self.require_token(Position::Name, what)?;
        let flag = match self.word(token, what)?.to_ascii_lowercase().as_str() {
            "required" => JaasControlFlag::Required,
            "requisite" => JaasControlFlag::Requisite,
            "sufficient" => JaasControlFlag::Sufficient,
            "optional" => JaasControlFlag::Optional,
            _ => return Err(self.error(what)),
        };
        let mut options = BTreeMap::new();
        loop {
            let token = self.require_token(Position::Name, "an option or ';'")?;
            if token == JaasToken::Punctuation(';') {
                return Ok(LoginModule { class, flag, line, options });
            }
            let name = self.word(token, "an option or ';'")?;
            self.expect('=')?;
            let token = self.require_token(Position::Value, "the value of an option")?;
            let value = self.word(token, "the value of an option")?;
            options.insert(name, Secret::new(value));
        }
    }

    fn error(&self, expected: &str) -> BadJaas {
        BadJaas { line: self.line, expected: expected.to_owned() }
    }

    fn word(&self, token: JaasToken, expected: &str) -> Result<String, BadJaas> {
        match token {
            JaasToken::Word(word) => Ok(word),
            JaasToken::Punctuation(_) => Err(self.error(expected)),
        }
    }

    /// Returns the next token, or an error if the input has ended.
    fn require_token(&mut self, position: Position, expected: &str) -> Result<JaasToken, BadJaas> {
        self.next(position)?.ok_or_else(|| self.error(expected))
    }

    fn expect(&mut self, mark: char) -> Result<(), BadJaas> {
        match self.next(Position::Name)? {
            Some(JaasToken::Punctuation(c)) if c == mark => Ok(()),
            _ => Err(self.error(&format!("'{mark}'"))),
        }
    }

    fn advance(&mut self, by: usize) {
        let (done, rest) = self.rest.split_at(by);
        self.line += done.bytes().filter(|&b| b == b'\n').count();
        self.rest = rest;
    }

    /// Skips whitespace and comments.
    fn skip(&mut self, position: Position) {
        let mut after_blank = std::mem::take(&mut self.at_start);
        loop {
            let blanks = self.rest.len() - self.rest.trim_start_matches(is_blank).len();
            after_blank |= blanks > 0;
            self.advance(blanks);
            let starts_comment = |after: &str| {
                position != Position::Value || after.starts_with('/') || after.starts_with(is_blank)
            };
            let end = if let Some(body) = self.rest.strip_prefix("/*") {
                // As in Java's `StreamTokenizer`, the opening `*` cannot also close the comment, but the end of the file can.
                let after = body.split_once("*/").map(|(_, after)| after);
                self.unclosed_comment = after.is_none().then_some(self.line);
                self.rest.len() - after.map_or(0, str::len)
            } else if self.rest.strip_prefix('/').is_some_and(starts_comment) {
                // Java skips the character after a slash unseen, so a slash at the end of a line hides the next line.
                let mut after = self.rest.char_indices().skip(2);
                after.find(|(_, c)| matches!(c, '\n' | '\r')).map_or(self.rest.len(), |(at, _)| at)
            } else if after_blank && self.rest.starts_with('#') {
                self.rest.find(['\n', '\r']).unwrap_or(self.rest.len())
            } else {
                return;
            };
            self.advance(end);
        }
    }

    fn next(&mut self, position: Position) -> Result<Option<JaasToken>, BadJaas> {
        self.skip(position);
        let (word, length) = match self.rest.chars().next() {
            None => return Ok(None),
            Some(mark @ ('{' | '}' | ';' | '=')) => {
                self.advance(1);
                return Ok(Some(JaasToken::Punctuation(mark)));
            }
            Some(quote @ ('"' | '\'')) => match unquote(self.rest, quote) {
                (text, length) if position == Position::Value => (self.expand(&text)?, length),
                literal => literal,
            },
            Some(_) => {
                let word = bare_word(self.rest, position);
                if word.contains('/') {
                    self.bare_slashes.insert(self.line);
                }
                (self.expand(word)?, word.len())
            }
        };
        if position == Position::Value && is_cut(self.rest.split_at(length)) {
            self.cut_value.get_or_insert(self.line);
        }
        self.advance(length);
        Ok(Some(JaasToken::Word(word)))
    }

    /// Expands `${name}` references to system properties. As in Java, an undefined property is an error.
    fn expand(&mut self, text: &str) -> Result<String, BadJaas> {
        let mut out = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("${") {
            // Java leaves `${{...}}` as it is.
            if after.starts_with('{') {
                let (literal, tail) =
                    rest.split_at(rest.len() - after.split_once("}}").map_or(0, |(_, tail)| tail.len()));
                out.push_str(literal);
                rest = tail;
                continue;
            }
            let Some((name, tail)) = after.split_once('}') else {
                break;
            };
            out.push_str(before);
            // In Java, `${/}` is shorthand for the file separator.
            let value = match name {
                "/" => Some("/".to_owned()),
                _ => (self.property)(name),
            };
            let unknown = || self.error(&format!("the system property in ${{{}}} to be defined", clip(name)));
            let value = value.ok_or_else(unknown)?;
            out.push_str(&value);
            rest = tail;
            self.budget = self
                .budget
                .checked_sub(value.len() + 1)
                .ok_or_else(|| self.error("properties that expand to less than the size limit"))?;
        }
        out.push_str(rest);
        Ok(out)
    }
}

fn is_blank(c: char) -> bool {
    c <= ' ' || c.is_whitespace()
}

/// Returns whether a value, as it is written, lacks its closing quote, or runs into a comment without any white space.
fn is_cut((written, rest): (&str, &str)) -> bool {
    match written.strip_prefix(['"', '\'']) {
        Some(quoted) => !quoted.ends_with(&written[..1]),
        None if matches!(written, "true" | "false") => false,
        None => rest
            .strip_prefix("//")
            .or(rest.strip_prefix("/*"))
            .is_some_and(|comment| !comment.starts_with(is_blank)),
    }
}

/// Returns the word without quotes at the start of `text`.
fn bare_word(text: &str, position: Position) -> &str {
    let mut end = 0;
    // Whether Java has read the same word so far. Otherwise it may be a URL, in which `//` is no comment.
    let mut is_javas = true;
    while let Some(c) = text[end..].chars().next() {
        let rest = &text[end..];
        // A `${name}` reference is part of the word, although braces otherwise end it.
        if let Some(close) =
            rest.strip_prefix("${").and_then(closing_brace).filter(|_| position != Position::Section)
        {
            end += close + 3;
            is_javas = false;
            continue;
        }
        let ends_for_java = match position {
            Position::Value => rest.starts_with("//") || rest.starts_with("/*"),
            Position::Section | Position::Name => matches!(c, '/' | '\''),
        };
        if is_blank(c) || matches!(c, '{' | '}' | ';' | '=' | '"') || (is_javas && ends_for_java) {
            break;
        }
        is_javas &= c.is_ascii_alphanumeric() || !c.is_ascii() || matches!(c, '$' | '_' | '-' | '*' | '.');
        end += c.len_utf8();
    }
    &text[..end]
}

/// Returns the value and the length of the string at the start of `text`. As in Java, the end of the line also ends it.
fn unquote(text: &str, quote: char) -> (String, usize) {
    let mut value = String::new();
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((at, c)) = chars.next() {
        match c {
            '\n' | '\r' => return (value, at),
            c if c == quote => return (value, at + 1),
            '\\' => value.extend(chars.next().map(|(_, escaped)| match escaped {
                'a' => '\x07',
                'b' => '\x08',
                'f' => '\x0c',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'v' => '\x0b',
                '0'..='7' => {
                    let most = if escaped <= '3' { 2 } else { 1 };
                    let more = std::iter::from_fn(|| chars.next_if(|(_, c)| c.is_digit(8))).take(most);
                    char::from(
                        more.fold(escaped as u8 - b'0', |code, (_, digit)| code * 8 + (digit as u8 - b'0')),
                    )
                }
                other => other,
            })),
            c => value.push(c),
        }
    }
    (value, text.len())
}

/// Returns the offset of the brace that closes a `${name}`. The search is limited to 256 bytes, which keeps
/// parsing linear.
fn closing_brace(text: &str) -> Option<usize> {
    text.bytes().take(256).position(|b| b == b'}')
}

#[cfg(test)]
mod tests;

//! Parses and writes the comma-separated `name=value` lists that make up challenges and responses (RFC 2831,
//! section 7.1). Each pair is called a directive.
//!
//! The parser is strict, and rejects input that different implementations could interpret differently. The
//! one exception is that a quoted value may contain control characters, which the grammar forbids. Java
//! accepts them, and real clients send them (a nonce padded with NUL bytes). Code that displays a value must
//! reject control characters itself.
//!
//! # Invariants
//!
//! * Parsing takes a single pass and never panics. Input is limited to [`DIGEST_TOKEN`] bytes and
//!   [`DIGEST_DIRECTIVES`] directives.

/// Maximum size of a DIGEST-MD5 token, in bytes, as in Java. With a larger token, the authentication fails.
const DIGEST_TOKEN: usize = 4096;

/// Maximum number of directives in a DIGEST-MD5 token. A token with more is rejected as malformed. RFC 2831
/// defines 14.
const DIGEST_DIRECTIVES: usize = 32;

/// The reason why a token is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct MalformedToken(pub &'static str);

/// The directives of a token, in order. Names are converted to lower case.
pub(crate) struct Directives(Vec<(String, Vec<u8>)>);

impl Directives {
    /// Parses a token.
    pub(crate) fn parse(text: &[u8]) -> Result<Directives, MalformedToken> {
        if text.len() > DIGEST_TOKEN {
            return Err(MalformedToken("the token is too long"));
        }
        let mut list = Vec::new();
        let mut rest = DirectiveCursor(text);
        rest.skip_separators();
        while !rest.0.is_empty() {
            if list.len() == DIGEST_DIRECTIVES {
                return Err(MalformedToken("too many directives"));
            }
            let name = rest.token().ok_or(MalformedToken("a directive without a name"))?;
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            rest.skip_whitespace();
            rest.expect_byte(b'=').ok_or(MalformedToken("a directive without '='"))?;
            rest.skip_whitespace();
            let value = match rest.0.first() {
                Some(b'"') => rest.quoted()?,
                _ => rest.token().ok_or(MalformedToken("a directive without a value"))?.to_vec(),
            };
            list.push((name, value));
            rest.skip_whitespace();
            if !rest.0.is_empty() {
                rest.expect_byte(b',').ok_or(MalformedToken("extra text after a value"))?;
                rest.skip_separators();
            }
        }
        Ok(Directives(list))
    }

    /// Returns the values of all directives with this name.
    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.0.iter().filter(move |(n, _)| n == name).map(|(_, v)| v.as_slice())
    }

    /// Returns the value of an optional directive. Fails if the directive appears more than once.
    pub(crate) fn optional(&self, name: &str) -> Result<Option<&[u8]>, MalformedToken> {
        let mut values = self.all(name);
        let first = values.next();
        match values.next() {
            Some(_) => Err(MalformedToken("a duplicate directive")),
            None => Ok(first),
        }
    }

    /// Returns the value of a directive that must appear exactly once.
    pub(crate) fn required(&self, name: &str) -> Result<&[u8], MalformedToken> {
        self.optional(name)?.ok_or(MalformedToken("a directive is missing"))
    }
}

/// The part of a token that has not been parsed yet.
struct DirectiveCursor<'a>(&'a [u8]);

impl<'a> DirectiveCursor<'a> {
    fn split(&mut self, at: usize) -> &'a [u8] {
        let (head, tail) = self.0.split_at_checked(at).unwrap_or((self.0, &[]));
        self.0 = tail;
        head
    }

    fn take_while(&mut self, is: impl Fn(u8) -> bool) -> &'a [u8] {
        let end = self.0.iter().position(|b| !is(*b)).unwrap_or(self.0.len());
        self.split(end)
    }

    fn skip_whitespace(&mut self) {
        self.take_while(|b| matches!(b, b' ' | b'\t' | b'\r' | b'\n'));
    }

    /// Skips whitespace and commas. The grammar allows empty list elements.
    fn skip_separators(&mut self) {
        self.take_while(|b| matches!(b, b' ' | b'\t' | b'\r' | b'\n' | b','));
    }

    fn expect_byte(&mut self, mark: u8) -> Option<()> {
        self.0 = self.0.strip_prefix(&[mark])?;
        Some(())
    }

    fn token(&mut self) -> Option<&'a [u8]> {
        let token = self.take_while(is_token);
        (!token.is_empty()).then_some(token)
    }

    /// Reads a quoted string. The next byte must be the opening quote. A backslash escapes the byte that
    /// follows it.
    fn quoted(&mut self) -> Result<Vec<u8>, MalformedToken> {
        let mut out = Vec::new();
        let mut bytes = self.0.iter().enumerate().skip(1);
        while let Some((at, byte)) = bytes.next() {
            out.push(match byte {
                b'"' => {
                    self.split(at + 1);
                    return Ok(out);
                }
                b'\\' => bytes.next().map(|(_, b)| *b).ok_or(MalformedToken("a backslash at the end"))?,
                byte => *byte,
            });
        }
        Err(MalformedToken("an unterminated quoted string"))
    }
}

/// Returns whether a byte may appear in an unquoted name or value (a `token` in RFC 2616). Control characters
/// and separators may not.
fn is_token(b: u8) -> bool {
    b.is_ascii_graphic() && !b"()<>@,;:\\\"/[]?={}".contains(&b)
}

/// Appends the directive `name="value"`, escaping quotes and backslashes in the value.
pub(crate) fn quote(out: &mut Vec<u8>, name: &str, value: &[u8]) {
    if !out.is_empty() {
        out.push(b',');
    }
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"=\"");
    for byte in value {
        if matches!(byte, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(*byte);
    }
    out.push(b'"');
}

/// Appends the directive `name=value`. The value must not need quoting.
pub(crate) fn plain(out: &mut Vec<u8>, name: &str, value: &str) {
    if !out.is_empty() {
        out.push(b',');
    }
    out.extend_from_slice(name.as_bytes());
    out.push(b'=');
    out.extend_from_slice(value.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn lists_are_read_as_the_grammar_says() {
        let d = Directives::parse(b" , Realm=\"a \\\"b\\\\\" ,\tqop = auth,,charset=utf-8").unwrap();
        assert_eq!(d.optional("realm"), Ok(Some(&b"a \"b\\"[..])));
        assert_eq!(d.required("qop"), Ok(&b"auth"[..]));
        assert_eq!(d.optional("nonce"), Ok(None));
        assert!(Directives::parse(b"").unwrap().optional("x").unwrap().is_none());
        let twice = Directives::parse(b"realm=a,realm=b").unwrap();
        assert!(twice.optional("realm").is_err());
        assert_eq!(twice.all("realm").count(), 2);
    }

    #[test]
    fn malformed_lists_are_refused() {
        for wrong in ["a", "=b", "a=", "a=\"b", "a=\"b\\", "a=\"b\"c", "a=b c", "a=\x01", "a=b=c", "a=(b)"] {
            assert!(Directives::parse(wrong.as_bytes()).is_err(), "{wrong:?}");
        }
        assert!(Directives::parse(&vec![b','; DIGEST_TOKEN + 1]).is_err());
        assert!(Directives::parse("a=b,".repeat(DIGEST_DIRECTIVES).as_bytes()).is_ok());
        assert!(Directives::parse("a=b,".repeat(DIGEST_DIRECTIVES + 1).as_bytes()).is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = Directives::parse(&bytes);
        }

        #[test]
        fn what_is_quoted_is_read_back(value in "[ -~]{0,40}") {
            let mut out = Vec::new();
            plain(&mut out, "a", "b");
            quote(&mut out, "v", value.as_bytes());
            let read = Directives::parse(&out).unwrap();
            prop_assert_eq!(read.required("v").unwrap(), value.as_bytes());
        }
    }
}

//! Parses JVM flags, as found in `JVMFLAGS` and in ZooKeeper's start scripts.
//!
//! Only `-Dname=value` flags affect Oxkeeper. The names of all other flags are kept so that they can be
//! listed as ignored. Parsing never fails and takes linear time.

/// A single JVM flag.
#[derive(Clone, PartialEq, Eq)]
pub enum JvmFlag {
    /// `-Dname=value`, or `-Dname` for an empty value.
    Property {
        /// Name of the system property.
        name: String,
        value: String,
    },
    /// A flag that has no effect in Oxkeeper, such as `-Xmx1g`, `-XX:...` or `-javaagent:...`.
    Ignored(String),
}

impl std::fmt::Debug for JvmFlag {
    // The value may be a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            JvmFlag::Property { name, .. } => write!(f, "-D{name}=***"),
            JvmFlag::Ignored(text) => f.write_str(text),
        }
    }
}

/// Parses a string of flags. Flags are separated by whitespace, and single or double quotes group words and
/// are removed. A backslash is literal, except inside double quotes when it precedes a double quote or
/// another backslash.
pub fn parse_flags(text: &str) -> Vec<JvmFlag> {
    split_words(text).into_iter().map(|word| parse_flag(&word)).collect()
}

/// Splits one command-line argument, `-Dname=value` or `name=value`, into name and value.
pub fn parse_property(text: &str) -> (String, String) {
    let text = text.strip_prefix("-D").unwrap_or(text);
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    (name.trim().to_owned(), value.trim().to_owned())
}

fn parse_flag(word: &str) -> JvmFlag {
    match word.strip_prefix("-D") {
        Some(text) => {
            let (name, value) = parse_property(text);
            JvmFlag::Property { name, value }
        }
        // The options of an agent or of an unknown flag may contain a password, so keep only the part up to
        // the first `=`.
        None => {
            let end = word.find('=').map_or(word.len(), |at| at + 1);
            let (shown, hidden) = word.split_at(end);
            let dots = if hidden.is_empty() { "" } else { "..." };
            JvmFlag::Ignored(format!("{}{dots}", super::finding::clip(shown)))
        }
    }
}

fn split_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    // `None` between words. An `Option` is needed because an empty pair of quotes is an empty word, which
    // must be distinguished from no word at all.
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match quote {
            Some(q) if c == q => quote = None,
            Some('"') if c == '\\' => {
                let escaped = chars.next_if(|&n| n == '"' || n == '\\');
                word.get_or_insert_default().push(escaped.unwrap_or(c));
            }
            Some(_) => word.get_or_insert_default().push(c),
            None if c == '"' || c == '\'' => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            None if c.is_whitespace() => words.extend(word.take()),
            None => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn property(name: &str, value: &str) -> JvmFlag {
        JvmFlag::Property { name: name.to_owned(), value: value.to_owned() }
    }

    #[test]
    fn properties_are_read_and_the_rest_is_listed() {
        let text = r#"-Xmx1g -Dzookeeper.snapCount=10 '-Da=b c' "-Dq=\"x\"" -Dbare -javaagent:/a.jar=pw -Dr=s/@.*// -De=\d"#;
        assert_eq!(
            parse_flags(text),
            [
                JvmFlag::Ignored("-Xmx1g".to_owned()),
                property("zookeeper.snapCount", "10"),
                property("a", "b c"),
                property("q", "\"x\""),
                property("bare", ""),
                JvmFlag::Ignored("-javaagent:/a.jar=...".to_owned()),
                property("r", "s/@.*//"),
                property("e", "\\d"),
            ]
        );
    }

    #[test]
    fn a_value_is_not_in_debug_output() {
        assert_eq!(format!("{:?}", parse_flags("-Dp=hunter2")), "[-Dp=***]");
    }

    #[test]
    fn an_empty_text_has_no_flags() {
        assert!(parse_flags(" \t\n").is_empty());
        assert_eq!(parse_flags("''"), [JvmFlag::Ignored(String::new())]);
    }

    proptest! {
        #[test]
        fn quoted_words_round_trip(words in proptest::collection::vec("[^']{0,10}", 0..6)) {
            let text: String = words.iter().map(|w| format!("'-Dk={w}' ")).collect();
            let read = parse_flags(&text);
            prop_assert_eq!(read.len(), words.len());
            for (flag, word) in read.iter().zip(&words) {
                prop_assert_eq!(flag, &property("k", word.trim()));
            }
        }
    }
}

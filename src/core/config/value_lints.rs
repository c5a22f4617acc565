//! Detects common mistakes in property values: surrounding quotes, trailing comments and look-alike Unicode
//! characters.
//!
//! Java's properties format treats all of these as part of the value. To stay compatible with ZooKeeper,
//! Oxkeeper reports them but never corrects them.

use super::keys::ConfigValueKind;

/// The opening and the closing quotation marks, including the typographic ones that word processors insert.
const QUOTES: [&[char]; 2] = [&['"', '\'', '\u{201c}', '\u{201e}'], &['"', '\'', '\u{201c}', '\u{201d}']];

/// Returns a message if `text` contains an invisible character or one that resembles an ASCII character.
/// These typically come from input methods, word processors or web pages.
pub(crate) fn odd_character(text: &str) -> Option<&'static str> {
    text.chars().find_map(|c| match c {
        '\u{ff01}'..='\u{ff5e}' => Some("the text contains a full-width character"),
        '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}' => {
            Some("the text contains a non-ASCII space")
        }
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            Some("the text contains an invisible character")
        }
        _ => None,
    })
}

/// Returns a message and a remedy if the value looks like a mistake. Secrets may contain anything, so they are not
/// checked, and text such as a certificate's name may contain any character.
pub(crate) fn lint(kind: ConfigValueKind, text: &str) -> Option<(&'static str, &'static str)> {
    if matches!(kind, ConfigValueKind::Secret | ConfigValueKind::Environment) {
        return None;
    }
    let commented = text.split_once('#').is_some_and(|(before, _)| before.ends_with([' ', '\t']));
    if commented {
        return Some(("the text after # is part of the value", "put comments on their own lines"));
    }
    if let Some(odd) = odd_character(text).filter(|_| kind != ConfigValueKind::Text) {
        return Some((odd, "retype the value"));
    }
    let [open, close] = QUOTES;
    let quoted = text.chars().count() > 1 && text.starts_with(open) && text.ends_with(close);
    quoted.then_some(("the quotes are part of the value", "remove them"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_comments_and_odd_characters_are_detected() {
        let odd = |kind, text| lint(kind, text).map(|(what, _)| what.contains('#'));
        assert_eq!(odd(ConfigValueKind::Path, "/data   # fast disk"), Some(true));
        assert_eq!(odd(ConfigValueKind::Bool, "true\t#yes"), Some(true));
        for text in ["\"/data\"", "'/data'", "\u{201c}/data\u{201d}", "\u{201e}/data\u{201c}"] {
            assert_eq!(odd(ConfigValueKind::Path, text), Some(false), "{text}");
        }
        for text in ["/data#1", "/da\"ta", "\"", "", "#"] {
            assert_eq!(odd(ConfigValueKind::Path, text), None, "{text}");
        }
        assert_eq!(odd(ConfigValueKind::Text, "CN=\u{ff08}a\u{ff09}"), None);
        assert_eq!(odd(ConfigValueKind::Secret, "\"a #b\""), None);
        for text in ["\u{ff12}\u{ff10}", "2181\u{a0}", "/data\u{200b}", "/da\u{3000}ta"] {
            assert_eq!(odd(ConfigValueKind::Path, text), Some(false), "{text:?}");
        }
    }
}

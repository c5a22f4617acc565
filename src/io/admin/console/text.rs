//! Shows text that a client has chosen exactly as it is, so that two different names never look the same.

use std::fmt::Write as _;

use maud::{Html, html};

/// Returns whether a browser would show nothing for `c`, show it like a space, or let it change the text around it.
fn is_invisible(c: char) -> bool {
    c.is_control()
        || (c.is_whitespace() && c != ' ')
        || matches!(c,
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
            | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff9}'..='\u{fffb}'
            | '\u{e0000}'..='\u{e0fff}')
}

/// Renders one line of text. It marks the spaces that a browser would drop, and the line breaks and tabs, which
/// [`reveal_invisible`] leaves alone.
pub(super) fn exact(text: &str) -> Html {
    let is_dropped = |at: usize| {
        let (before, after) = (&text[..at], &text[at + 1..]);
        before.is_empty() || after.is_empty() || before.ends_with(' ') || after.starts_with(' ')
    };
    let marked = text.match_indices([' ', '\n', '\t']).filter(|(at, found)| *found != " " || is_dropped(*at));
    let mut pieces = Vec::new();
    let mut start = 0;
    for (at, found) in marked {
        pieces.push((&text[start..at], found));
        start = at + 1;
    }
    html! {
        @for (before, found) in pieces {
            (before)
            @if found == " " { u { " " } } @else { mark { (found.escape_unicode().to_string()) } }
        }
        (&text[start..])
    }
}

/// Like [`exact`], but also marks a space at either end of a component.
pub(super) fn exact_path(path: &str) -> Html {
    html! { @for (at, name) in path.split('/').enumerate() { @if at > 0 { "/" } (exact(name)) } }
}

/// Replaces each invisible character in the text of a finished page with a marked escape, such as `\u{202e}`. The
/// mark tells it from a name that contains such an escape literally.
///
/// In an attribute, the character becomes a reference instead, so that a form submits it unchanged. `maud` has escaped
/// all angle brackets in values, so those that remain delimit tags.
pub(super) fn reveal_invisible(page: &str) -> String {
    let body = page.find("<body").unwrap_or(0);
    let mut out = String::with_capacity(page.len());
    let mut is_in_tag = false;
    for (at, c) in page.char_indices() {
        is_in_tag = c == '<' || (is_in_tag && c != '>');
        // Writing to a string cannot fail.
        let _ = match c {
            ' '..='~' | '\n' | '\t' => out.write_char(c),
            _ if !is_invisible(c) => out.write_char(c),
            // HTML has no references for most control characters, and no path contains one.
            _ if is_in_tag && !c.is_control() => write!(out, "&#x{:x};", u32::from(c)),
            _ if is_in_tag || at < body => write!(out, "{}", c.escape_unicode()),
            _ => write!(out, "<mark>{}</mark>", c.escape_unicode()),
        };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spaces_that_would_vanish_are_marked() {
        let shown = ["a b", "a  b", " ", "a\n"].map(|text| exact(text).into_string());
        assert_eq!(shown, ["a b", "a<u> </u><u> </u>b", "<u> </u>", "a<mark>\\u{a}</mark>"]);
        assert_eq!(exact_path("/a /b c").into_string(), "/a<u> </u>/b c");
    }

    #[test]
    fn an_invisible_character_is_shown_in_text_and_kept_in_a_form() {
        assert_eq!(
            reveal_invisible("<title>\u{200c}</title><body><input value=\"\u{200c}\">\u{a0}é"),
            "<title>\\u{200c}</title><body><input value=\"&#x200c;\"><mark>\\u{a0}</mark>é"
        );
    }
}

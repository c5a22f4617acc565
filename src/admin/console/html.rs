//! The parts that all pages share: cells, tables and the frame.

use std::fmt::Write as _;

use maud::{DOCTYPE, Markup, Render, html};

use super::units;
use crate::limits::{CONSOLE_PATH_CHARS, HTTP_HEAD_BYTES};

/// Where a browser forgets its password.
pub const LOGOUT: &str = "/console/logout";

/// Tables with more columns become a list of cards on a phone.
const NARROW_COLUMNS: usize = 3;

const NAVIGATION: [(&str, &str); 5] = [
    ("/", "Overview"),
    ("/console/sessions", "Sessions"),
    ("/console/watches", "Watches"),
    ("/console/tree", "Tree"),
    ("/console/usage", "Usage"),
];

/// Percent-encodes a value of a query.
pub fn encode(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 8);
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'/' => out.push(char::from(byte)),
            byte => _ = write!(out, "%{byte:02X}"),
        }
    }
    out
}

/// A cell of a table.
#[derive(Debug, Clone)]
pub enum Cell {
    Empty,
    Text(String),
    /// Aligned to the right.
    Number(String),
    /// An id or a time, which is never wrapped.
    Code(String),
    /// A link to a znode.
    Znode {
        path: String,
        text: String,
    },
    Link {
        target: String,
        text: &'static str,
    },
    /// A deadline in milliseconds from now, which the script counts down.
    Left(i64),
    Good(String),
    Bad(String),
    /// How much of a limit is used.
    Share {
        used: u64,
        limit: u64,
    },
}

impl Cell {
    pub fn text(text: impl Into<String>) -> Cell {
        Cell::Text(text.into())
    }

    pub fn optional(text: Option<impl Into<String>>) -> Cell {
        text.map_or(Cell::Empty, Cell::text)
    }

    pub fn count(n: u64) -> Cell {
        Cell::Number(units::count(n))
    }

    pub fn bytes(n: u64) -> Cell {
        Cell::Number(units::bytes(n))
    }

    pub fn znode(path: &str) -> Cell {
        Cell::Znode { path: path.to_owned(), text: path.to_owned() }
    }

    pub fn state(is_good: bool, text: impl Into<String>) -> Cell {
        if is_good { Cell::Good(text.into()) } else { Cell::Bad(text.into()) }
    }
}

impl Render for Cell {
    fn render(&self) -> Markup {
        match self {
            Cell::Empty => html! {},
            Cell::Text(text) | Cell::Number(text) => html! { (text) },
            Cell::Code(text) => html! { code { (text) } },
            Cell::Znode { path, text } => znode_link(path, text),
            Cell::Link { target, text } => html! { a.action href=(target) { (text) } },
            Cell::Left(ms) => html! {
                span data-left=(ms) { @if *ms > 0 { "in " (units::span(*ms)) } @else { "over" } }
            },
            Cell::Good(text) => html! { span.good { (text) } },
            Cell::Bad(text) => html! { span.bad { (text) } },
            Cell::Share { used, limit } => {
                let percent = used.saturating_mul(100) / (*limit).max(1);
                html! {
                    span.share { meter max="100" high="79.5" optimum="0" value=(percent) {} " " (percent) " %" }
                }
            }
        }
    }
}

fn znode_link(path: &str, text: &str) -> Markup {
    let text = match text.char_indices().nth(CONSOLE_PATH_CHARS) {
        Some((end, _)) => html! { (text.split_at(end).0) "…" },
        None => html! { (text) },
    };
    if path.len() > HTTP_HEAD_BYTES {
        // No request could follow the link.
        return text;
    }
    html! { a href={ "/console/tree?path=" (encode(path)) } { (text) } }
}

/// A table, without the columns that are empty in every row.
pub fn table<const N: usize>(heads: [&str; N], rows: impl IntoIterator<Item = [Cell; N]>) -> Markup {
    let rows: Vec<[Cell; N]> = rows.into_iter().collect();
    if rows.is_empty() {
        return note("none");
    }
    let has = |column: usize, test: fn(&Cell) -> bool| rows.iter().any(|row| test(&row[column]));
    let columns: Vec<(usize, Option<&str>)> = (0..N)
        .filter(|column| has(*column, |cell| !matches!(cell, Cell::Empty)))
        .map(|column| (column, has(column, |cell| matches!(cell, Cell::Number(_))).then_some("n")))
        .collect();
    let is_wide = columns.len() > NARROW_COLUMNS;
    html! {
        table class=[is_wide.then_some("wide")] {
            thead { tr { @for (column, class) in &columns { th class=[class] { (heads[*column]) } } } }
            tbody {
                @for row in &rows {
                    tr {
                        @for (column, class) in &columns {
                            td class=[class] data-label=[is_wide.then_some(heads[*column])] { (row[*column]) }
                        }
                    }
                }
            }
        }
    }
}

/// Names and values.
pub fn facts(rows: &[(&str, Cell)]) -> Markup {
    html! { dl { @for (name, value) in rows { div { dt { (name) } dd { (value) } } } } }
}

pub fn note(text: &str) -> Markup {
    html! { p.note { (text) } }
}

/// Links to the first and the next page of a list.
pub fn pager(first: Option<String>, next: Option<String>) -> Markup {
    html! {
        @if first.is_some() || next.is_some() {
            p.pager {
                @if let Some(first) = first { a href=(first) { "« First page" } }
                @if let Some(next) = next { a rel="next" href=(next) { "Next page »" } }
            }
        }
    }
}

/// What surrounds every page.
#[derive(Debug, Default)]
pub struct Frame<'a> {
    pub title: &'a str,
    /// The path of the current entry of the navigation.
    pub at: &'a str,
    /// The name of the user who is logged in.
    pub user: Option<&'a str>,
    pub can_log_out: bool,
    /// Which server this is, and its role. Pages that need no login have neither this nor the navigation.
    pub server: Option<Cell>,
    /// The path of the admin commands.
    pub commands: &'a str,
    /// The interval at which the page reloads its content, in seconds.
    pub refresh: Option<u32>,
    pub now_ms: i64,
}

impl Frame<'_> {
    pub fn page(&self, content: &Markup) -> String {
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    title { (self.title) " - Oxkeeper" }
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    @if self.server.is_some() {
                        link rel="stylesheet" href="/console/style.css";
                        script src="/console/script.js" defer {}
                    }
                }
                body data-refresh=[self.refresh] {
                    (self.header())
                    p #stale .bad hidden { "This server does not answer. The page is out of date." }
                    main { h1 { (self.title) } (content) }
                    footer.note {
                        "As of " (units::date_time(self.now_ms)) ". All times are UTC."
                        @if let Some(seconds) = self.refresh { " Refreshes every " (seconds) " s." }
                    }
                }
            }
        };
        reveal(&page.into_string())
    }

    fn header(&self) -> Markup {
        html! {
            header {
                strong { "Oxkeeper" }
                @if let Some(server) = &self.server {
                    (server)
                    nav {
                        @for (path, name) in NAVIGATION {
                            a href=(path) aria-current=[(path == self.at).then_some("page")] { (name) }
                        }
                        a href={ (self.commands) "/" } { "Commands" }
                    }
                    span.who {
                        (self.user.unwrap_or("not logged in"))
                        @if self.can_log_out { " · " a #logout href=(LOGOUT) { "Log out" } }
                    }
                }
            }
        }
    }
}

/// Replaces control characters, and characters that are invisible or change the direction of text, by their numbers.
/// HTML escaping leaves them alone, but a name that contains them can pass for another one.
fn reveal(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        let is_invisible = matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
        if is_invisible || (c.is_control() && !matches!(c, '\n' | '\t')) {
            out.extend(c.escape_unicode());
        } else {
            out.push(c);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn queries_hold_any_path() {
        assert_eq!(encode("/a b/ü&x=1?#"), "/a%20b/%C3%BC%26x%3D1%3F%23");
    }

    #[test]
    fn empty_columns_are_left_out() {
        let html = table(["a", "b"], [[Cell::count(1500), Cell::Empty]]).into_string();
        assert!(html.contains("<td class=\"n\">1,500</td></tr>") && !html.contains(">b<"), "{html}");
    }

    proptest! {
        #[test]
        fn no_text_leaves_its_place(text in ".{0,40}") {
            let page = |text: &str| {
                let cells = [Cell::text(text), Cell::znode(text)];
                Frame { title: text, ..Frame::default() }.page(&table(["a", "b"], [cells]))
            };
            let hostile = page(&format!("{text}<\"\u{202e}"));
            for sign in ['<', '>', '"', '\u{202e}'] {
                prop_assert_eq!(hostile.matches(sign).count(), page("x").matches(sign).count());
            }
        }
    }
}

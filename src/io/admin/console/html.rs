//! The building blocks that all console pages share: cells, tables and the page layout.

use maud::{DOCTYPE, Markup, Render, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::units;
use crate::limits::{CONSOLE_PATH_CHARS, HTTP_HEAD_BYTES};

/// The URL path for logging out. A request to it makes the browser discard its cached password.
pub(crate) const LOGOUT: &str = "/console/logout";

/// On a narrow screen, a table with more columns than this is displayed as a list of cards.
const NARROW_COLUMNS: usize = 3;

/// The URL path and the label of each entry in the navigation bar.
const NAVIGATION: [(&str, &str); 5] = [
    ("/", "Overview"),
    ("/console/sessions", "Sessions"),
    ("/console/watches", "Watches"),
    ("/console/tree", "Tree"),
    ("/console/usage", "Usage"),
];

/// Percent-encodes the value of a URL query parameter.
pub(crate) fn encode(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// A value to display in a table cell or in a list of facts.
#[derive(Debug, Clone)]
pub(crate) enum Cell {
    Empty,
    Text(String),
    /// A formatted number. A column that contains numbers is right-aligned.
    Number(String),
    /// An ID or a timestamp, which is never wrapped across lines.
    Code(String),
    /// A link to a znode in the tree browser.
    Znode {
        path: String,
        text: String,
    },
    Link {
        target: String,
        text: &'static str,
    },
    /// A deadline, in milliseconds from now. The page's script counts it down.
    Countdown(i64),
    Good(String),
    Bad(String),
    /// The used percentage of a limit, displayed as a meter.
    Utilization {
        used: u64,
        limit: u64,
    },
}

impl Cell {
    pub(crate) fn text(text: impl Into<String>) -> Cell {
        Cell::Text(text.into())
    }

    pub(crate) fn optional(text: Option<impl Into<String>>) -> Cell {
        text.map_or(Cell::Empty, Cell::text)
    }

    pub(crate) fn count(n: u64) -> Cell {
        Cell::Number(units::count(n))
    }

    pub(crate) fn bytes(n: u64) -> Cell {
        Cell::Number(units::bytes(n))
    }

    pub(crate) fn znode(path: &str) -> Cell {
        Cell::Znode { path: path.to_owned(), text: path.to_owned() }
    }

    pub(crate) fn state(is_good: bool, text: impl Into<String>) -> Cell {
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
            Cell::Countdown(ms) => html! {
                span data-left=(ms) { @if *ms > 0 { "in " (units::span(*ms)) } @else { "over" } }
            },
            Cell::Good(text) => html! { span.good { (text) } },
            Cell::Bad(text) => html! { span.bad { (text) } },
            Cell::Utilization { used, limit } => {
                let percent = used.saturating_mul(100) / (*limit).max(1);
                html! {
                    span.share { meter max="100" high="79.5" optimum="0" value=(percent) {} " " (percent) " %" }
                }
            }
        }
    }
}

/// Renders a link to the znode at `path`. A very long `text` is truncated.
fn znode_link(path: &str, text: &str) -> Markup {
    let text = match text.char_indices().nth(CONSOLE_PATH_CHARS) {
        Some((end, _)) => html! { (text.split_at(end).0) "…" },
        None => html! { (text) },
    };
    if path.len() > HTTP_HEAD_BYTES {
        // The URL would exceed the size limit for an HTTP request head, so the link could never work.
        return text;
    }
    html! { a href={ "/console/tree?path=" (encode(path)) } { (text) } }
}

/// Renders a table. Columns that are empty in every row are omitted.
pub(crate) fn table<const N: usize>(heads: [&str; N], rows: impl IntoIterator<Item = [Cell; N]>) -> Markup {
    let rows: Vec<[Cell; N]> = rows.into_iter().collect();
    if rows.is_empty() {
        return note("none");
    }
    let has = |column: usize, test: fn(&Cell) -> bool| rows.iter().any(|row| test(&row[column]));
    // Collect the index and the CSS class of each visible column. The class `n` right-aligns numbers.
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

/// Renders a list of labeled values.
pub(crate) fn facts(rows: &[(&str, Cell)]) -> Markup {
    html! { dl { @for (name, value) in rows { div { dt { (name) } dd { (value) } } } } }
}

/// Renders a paragraph of explanatory text.
pub(crate) fn note(text: &str) -> Markup {
    html! { p.note { (text) } }
}

/// Renders the links to the first and the next page of a list. A link is omitted if its URL is `None`.
pub(crate) fn pager(first: Option<String>, next: Option<String>) -> Markup {
    html! {
        @if first.is_some() || next.is_some() {
            p.pager {
                @if let Some(first) = first { a href=(first) { "« First page" } }
                @if let Some(next) = next { a rel="next" href=(next) { "Next page »" } }
            }
        }
    }
}

/// The layout around the content of every page: the header with the navigation bar, and the footer.
#[derive(Debug, Default)]
pub(crate) struct Frame<'a> {
    pub title: &'a str,
    /// The URL path of the navigation entry to highlight.
    pub current_path: &'a str,
    /// The name of the user who is logged in.
    pub user: Option<&'a str>,
    pub can_log_out: bool,
    /// A label with this server's identity and role. It is `None` on pages that require no login, which show
    /// neither the label nor the navigation bar.
    pub server: Option<Cell>,
    /// The URL path under which the admin commands are served.
    pub commands: &'a str,
    /// The interval at which the page reloads its content, in seconds.
    pub refresh: Option<u32>,
    /// When the page was rendered, in milliseconds since the Unix epoch.
    pub now_ms: i64,
}

impl Frame<'_> {
    /// Renders a complete HTML document around `content`.
    pub(crate) fn page(&self, content: &Markup) -> String {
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
                    p #stale .bad hidden { "The server is not responding. This page is out of date." }
                    main { h1 { (self.title) } (content) }
                    footer.note {
                        "As of " (units::date_time(self.now_ms)) ". All times are UTC."
                        @if let Some(seconds) = self.refresh { " Refreshes every " (seconds) " s." }
                    }
                }
            }
        };
        escape_invisible(&page.into_string())
    }

    fn header(&self) -> Markup {
        html! {
            header {
                strong { "Oxkeeper" }
                @if let Some(server) = &self.server {
                    (server)
                    nav {
                        @for (path, name) in NAVIGATION {
                            a href=(path) aria-current=[(path == self.current_path).then_some("page")] { (name) }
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

/// Replaces control characters, invisible characters and bidirectional formatting characters with Unicode
/// escapes such as `\u{202e}`.
///
/// HTML escaping does not change these characters, but they can make two different names look the same.
fn escape_invisible(text: &str) -> String {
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
    fn any_path_can_be_encoded_in_a_query() {
        assert_eq!(encode("/a b/ü&x=1?#"), "/a%20b/%C3%BC%26x%3D1%3F%23");
    }

    #[test]
    fn empty_columns_are_left_out() {
        let html = table(["a", "b"], [[Cell::count(1500), Cell::Empty]]).into_string();
        assert!(html.contains("<td class=\"n\">1,500</td></tr>") && !html.contains(">b<"), "{html}");
    }

    proptest! {
        #[test]
        fn text_cannot_inject_markup(text in ".{0,40}") {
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

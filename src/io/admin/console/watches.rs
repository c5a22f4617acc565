//! The console's Watches page, which shows who watches which znode.

use maud::{Html, html};

use super::gaps::Gaps;
use super::html::{Cell, encode, note, pager};
use crate::control::views::Excerpt;
use crate::control::views::watches::WatchRow;

pub(crate) struct WatchesPage<'a> {
    pub find: &'a str,
    pub is_first: bool,
    pub watches: Excerpt<WatchRow>,
    pub gaps: Gaps,
}

/// Returns the URL of the watches that `find` selects.
pub(super) fn watches_url(find: &str) -> String {
    format!("/console/watches?find={}", encode(find))
}

impl WatchesPage<'_> {
    pub(crate) fn html(&self) -> Html {
        let rows = self.watches.rows.iter().map(|row| {
            let path = &row.position.path;
            [
                if row.is_path_shortened { Cell::text(format!("{path}…")) } else { Cell::znode(path) },
                Cell::text(&*row.kind),
                Cell::Session(row.session),
                Cell::optional(row.identity.as_deref()),
                Cell::text(&*row.address),
                Cell::member(row.position.member),
            ]
        });
        let url = watches_url(self.find);
        let last = self.watches.rows.last().filter(|_| self.watches.has_more);
        let next = last.map(|row| format!("{url}&after={}", encode(&row.position.parameter())));
        html! {
            form action="/console/watches" method="get" {
                input name="find" value=(self.find) placeholder="/path, part of a path, or session" aria-label="Search";
                button { "Find" }
            }
            (self.gaps.html("list its watches"))
            (self.gaps.table(["Path", "Kind", "Session", "Identity", "Client", "Member"], rows))
            (pager((!self.is_first).then_some(url), next))
            (note("A search that begins with / finds the watches on that znode, those below it, and the recursive \
                 watches above it. A client that is not connected has no watches."))
        }
    }
}

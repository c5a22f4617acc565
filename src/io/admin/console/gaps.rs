//! Says which members a page lacks, and where the operator can look instead.

use maud::{Html, html};

use super::html::{Cell, note, table};
use crate::control::member_report::ConsolePort;
use crate::control::views::MissingMember;

/// The console of another member.
#[derive(Debug, Clone)]
pub(crate) struct OtherConsole {
    pub member: u64,
    /// The host in the member's server line.
    pub host: String,
    pub port: ConsolePort,
}

impl OtherConsole {
    /// Renders a sentence with a link to `target` on that console, or with the reason why a link would not work.
    pub(crate) fn link(&self, target: &str) -> Html {
        let ConsolePort { port, has_https, is_loopback } = self.port;
        let ip = self.host.parse::<std::net::IpAddr>();
        let is_this_host = ip.as_ref().map_or(self.host == "localhost", |ip| ip.is_loopback());
        let host =
            if ip.is_ok_and(|ip| ip.is_ipv6()) { format!("[{}]", self.host) } else { self.host.clone() };
        let scheme = if has_https { "https" } else { "http" };
        html! {
            @if is_loopback && !is_this_host {
                "Its console can be opened only on " (host) " itself, at port " (port) " of localhost."
            } @else {
                a href={ (scheme) "://" (host) ":" (port) (target) } { "Open the console of member " (self.member) } "."
            }
        }
    }
}

/// The members that have not contributed to a page.
#[derive(Debug, Default)]
pub(crate) struct Gaps {
    pub missing: Vec<MissingMember>,
    /// The consoles of those that would show their part only there.
    pub consoles: Vec<OtherConsole>,
    /// The path and the query of the page.
    pub target: String,
}

impl Gaps {
    pub(super) fn is_empty(&self) -> bool {
        self.missing.is_empty()
    }

    /// Renders a warning for each member. `what` completes the sentence "Member 2 did not".
    pub(super) fn html(&self, what: &str) -> Html {
        html! {
            @for MissingMember { member, reason } in &self.missing {
                p.warning {
                    @if let Some(id) = member { "Member " (id) } @else { "This server" }
                    " did not " (what) ": " (reason) "."
                    @if let Some(console) = self.consoles.iter().find(|console| Some(console.member) == *member) {
                        " " (console.link(&self.target))
                    }
                }
            }
        }
    }

    /// Renders a table that does not claim to be empty while a member is missing.
    pub(super) fn table<const N: usize>(
        &self,
        heads: [&str; N],
        rows: impl IntoIterator<Item = [Cell; N]>,
    ) -> Html {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() && !self.is_empty() {
            return note("Unknown: nothing was found, but not every member has answered.");
        }
        table(heads, rows)
    }
}

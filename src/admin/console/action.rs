//! What an operator may do in the console. A link leads to a question, and only its form changes anything.

use maud::{Markup, html};

use super::html::{Cell, note};
use crate::types::{ServerId, SessionId};

/// Where sessions are ended.
pub const END_SESSION: &str = "/console/end-session";
/// Where the leadership is handed over.
pub const TRANSFER: &str = "/console/transfer";

/// Something that an operator does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    EndSession(SessionId),
    /// Hand the leadership over to this member.
    Transfer(ServerId),
}

impl Action {
    /// The title of its page, and the text of its button.
    pub fn title(self) -> String {
        match self {
            Action::EndSession(id) => format!("End session {id}"),
            Action::Transfer(to) => format!("Hand the leadership over to {to}"),
        }
    }

    /// The page that offers it.
    pub fn origin(self) -> &'static str {
        match self {
            Action::EndSession(_) => "/console/sessions",
            Action::Transfer(_) => "/",
        }
    }

    fn target(self) -> String {
        match self {
            Action::EndSession(id) => format!("{END_SESSION}?session={id}"),
            Action::Transfer(to) => format!("{TRANSFER}?to={}", to.0),
        }
    }

    /// The link to its question.
    pub fn link(self) -> Cell {
        let text = match self {
            Action::EndSession(_) => "end…",
            Action::Transfer(_) => "make leader…",
        };
        Cell::Link { target: self.target(), text }
    }

    /// What it will do, and the button that does it.
    pub fn question(self) -> Markup {
        let effect = note(match self {
            Action::EndSession(_) => {
                "Its ephemeral znodes are deleted, so its client loses its locks. This cannot be undone."
            }
            Action::Transfer(_) => {
                "Writes pause for some milliseconds, and clients connect again. Sessions go on."
            }
        });
        html! {
            (effect)
            form method="post" action=(self.target()) {
                button { (self.title()) }
                a href=(self.origin()) { "Cancel" }
            }
        }
    }

    /// What became of it.
    pub fn outcome(self, outcome: &Result<(), String>) -> Markup {
        let text = outcome.as_ref().map_or_else(|why| format!("Not done: {why}."), |()| "Done.".to_owned());
        html! { p { (Cell::state(outcome.is_ok(), text)) " " a href=(self.origin()) { "Back" } } }
    }
}

//! Confirms and performs the console's actions. A member that does not lead passes a transfer on to its leader.

use std::collections::BTreeSet;

use maud::{Html, html};

use super::members::NoAnswer;
use super::session_lists;
use super::visit::ConsoleRequest;
use crate::admin::console::action::{Action, refusal, session_to_end};
use crate::admin::console::html::note;
use crate::control::member_report::{ConsoleResponse, ReportRequest};
use crate::server::runtime::actions::{self, ActionError};
use crate::types::ServerId;

#[derive(Debug, thiserror::Error)]
pub(crate) enum OperationError {
    #[error(transparent)]
    Local(#[from] ActionError),
    #[error("member {} leads, and did not accept the request from this console: {why}", .leader.0)]
    NotAccepted { leader: ServerId, why: String },
    #[error("{0}")]
    AtLeader(String),
}

/// The result of an action, with the new leader after a transfer.
pub(crate) type Outcome = Result<Option<ServerId>, OperationError>;

/// Renders what the action would do, with its button unless it is certain to fail.
pub(super) fn confirmation(visit: &ConsoleRequest<'_>, action: Action) -> Html {
    if visit.context.state().serving().is_none() {
        return refusal(&ActionError::NotServing);
    }
    match action {
        Action::EndSession(id) => match session_lists::session(visit, id) {
            (Some(row), gaps) => html! { (session_to_end(&row, &gaps)) (action.confirmation()) },
            (None, _) => note("This session does not exist. It may have ended already."),
        },
        Action::Transfer(_) => {
            let Some((leader, _)) = other_leader(visit) else { return action.confirmation() };
            match ask_leader(visit, leader, &ReportRequest::MayTransfer { viewer: visit.viewer() }) {
                Ok(ConsoleResponse::MayTransfer) => action.confirmation(),
                answer => {
                    let error = not_accepted(leader, answer);
                    html! { (refusal(&error)) (other_way(visit, &error)) }
                }
            }
        }
    }
}

pub(super) fn perform(visit: &ConsoleRequest<'_>, action: Action) -> Outcome {
    let state = visit.context.state();
    let to = match action {
        Action::EndSession(id) => return Ok(actions::end_session(state, id).map(|()| None)?),
        Action::Transfer(to) => to,
    };
    let Some((leader, epoch)) = other_leader(visit) else {
        return Ok(Some(actions::transfer(state, Some(to))?));
    };
    let question = ReportRequest::Transfer {
        viewer: visit.viewer(),
        to: to.0,
        user: visit.user.map(|user| user.name.clone()).unwrap_or_default(),
        address: visit.request.peer.ip(),
    };
    match ask_leader(visit, leader, &question) {
        Ok(ConsoleResponse::Transferred(result)) => {
            result.map(|id| Some(ServerId(id))).map_err(OperationError::AtLeader)
        }
        // An election can take longer than an inquiry, and the leader may have received the request.
        Err(NoAnswer::Failed(_)) => Ok(Some(actions::next_leader(state, epoch)?)),
        answer => Err(not_accepted(leader, answer)),
    }
}

/// Renders where a transfer can be made that the leader did not accept from here.
pub(super) fn other_way(visit: &ConsoleRequest<'_>, error: &OperationError) -> Html {
    let OperationError::NotAccepted { leader, .. } = error else { return html! {} };
    html! {
        // A link from another site must not lead to an action, so this one leads to the page that offers it.
        @for console in visit.consoles(&BTreeSet::from([leader.0.cast_unsigned()])) { p { (console.link("/")) } }
        (note("The command oxkeeper transfer works from any host."))
    }
}

/// Returns the leader and its epoch, if that is another member.
fn other_leader(visit: &ConsoleRequest<'_>) -> Option<(ServerId, u32)> {
    let status = visit.context.state().ensemble_status()?;
    let role = status.role();
    Some((role.leader.filter(|leader| *leader != status.me)?, role.epoch))
}

fn ask_leader(
    visit: &ConsoleRequest<'_>,
    leader: ServerId,
    question: &ReportRequest,
) -> Result<ConsoleResponse, NoAnswer> {
    let id = leader.0.cast_unsigned();
    visit
        .ask_members(question, |member| member == id, || ())
        .remove(&id)
        .unwrap_or(Err(NoAnswer::Unsupported))
}

fn not_accepted(leader: ServerId, answer: Result<ConsoleResponse, NoAnswer>) -> OperationError {
    let why = match answer {
        Ok(ConsoleResponse::Withheld(why)) => why.to_string(),
        Ok(_) => NoAnswer::Unsupported.to_string(),
        Err(why) => why.to_string(),
    };
    OperationError::NotAccepted { leader, why }
}

//! Remembers who held the sessions that most recently lost their connection to this server, so that a principal
//! that is denied between two connections can still be made to give up its session.

use crate::auth::sasl::SaslLogin;
use crate::types::SessionId;
use std::collections::VecDeque;
use std::sync::Arc;

const MAX_HOLDERS: usize = 1024;

/// The newest entry comes first.
#[derive(Default)]
pub(super) struct FormerHolders(VecDeque<(SessionId, Arc<SaslLogin>)>);

impl FormerHolders {
    pub(super) fn add(&mut self, session: SessionId, login: Arc<SaslLogin>) {
        self.0.truncate(MAX_HOLDERS - 1);
        self.0.push_front((session, login));
    }

    pub(super) fn principal(&self, session: SessionId) -> Option<&str> {
        self.0.iter().find(|(id, _)| *id == session).map(|(_, login)| login.principal.as_str())
    }
}

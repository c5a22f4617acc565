//! What only the core knows of sessions. Their time is kept by the tracker that connections share.

use super::conn::Conn;
use crate::session::{IdSource, Silence};
use crate::types::SessionId;
use std::collections::HashMap;
use std::sync::Arc;

pub(super) struct Sessions {
    pub ids: IdSource,
    /// Which connection holds a session.
    pub conns: HashMap<SessionId, Arc<Conn>>,
    /// What this node knew of silent sessions when it led last.
    pub silence: Option<Silence>,
}

impl Sessions {
    pub fn new(ids: IdSource) -> Sessions {
        Sessions { ids, conns: HashMap::new(), silence: None }
    }
}

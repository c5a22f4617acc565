//! The client session that doctor checks use to read ACLs from a running server.
//!
//! # Invariants
//!
//! * No znode is modified.
//! * Every wait has a timeout, and a walk stops after `MAX_WALK_ZNODES` znodes or `MAX_WALK_TIME`.

use std::time::{Duration, Instant};

use super::codes::Doc;
use super::context::DoctorContext;
use super::report::{DoctorReport, Finding};
use crate::client::{Blocking, ClientError};
use crate::ensemble::connection::ConnectionArgs;
use crate::error::Code;
use crate::types::Acl;

/// How long to wait for the session to be established.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of znodes that a walk visits.
pub(crate) const MAX_WALK_ZNODES: usize = 20_000;
/// Maximum duration of a walk.
const MAX_WALK_TIME: Duration = Duration::from_secs(5);

/// A session with the server under examination. It is closed on drop.
pub(crate) struct DoctorSession {
    session: Blocking,
    /// The connect string, for use in messages.
    pub server: String,
}

/// Opens a session. On failure, adds a finding and returns `None`.
pub(crate) fn open(
    args: &ConnectionArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Option<DoctorSession> {
    let settings = here.server.config.is_some().then(|| here.server.settings.clone());
    let connection = args.with_settings(settings, properties);
    let server = connection.connect_string();
    report.add_fact("server", &server);
    match connection.open_within(&server, CONNECT_TIMEOUT) {
        Ok(session) => Some(DoctorSession { session, server }),
        Err(error @ (ClientError::AuthFailed(_) | ClientError::Config(_))) => {
            report.add_finding(Finding::error(Doc::ServerRefused, format!("{server}: {error}")));
            None
        }
        Err(error) => {
            report.add_finding(Finding::error(Doc::ServerUnreachable, format!("{server}: {error}")));
            None
        }
    }
}

impl DoctorSession {
    pub(crate) fn session(&self) -> &Blocking {
        &self.session
    }

    /// Reads the ACL of a znode.
    ///
    /// # Errors
    ///
    /// Fails if the server refuses the request or the connection is lost.
    pub(crate) fn acl(&self, path: &str) -> Result<Vec<Acl>, ClientError> {
        self.session.wait(self.session.client().get_acl(path)).map(|(list, _)| list)
    }

    /// Calls `visit` for `root` and each descendant whose ACL is readable. Returns `false` if a limit ended
    /// the walk early.
    ///
    /// Unlike [`Walk`](crate::ensemble::walking::Walk), this is breadth-first, so that an incomplete walk still
    /// covers the top of the tree.
    pub(crate) fn walk(&self, root: &str, mut visit: impl FnMut(&str, &[Acl])) -> bool {
        let begun = Instant::now();
        let mut paths = vec![root.to_owned()];
        let mut at = 0;
        while let Some(path) = paths.get(at).cloned() {
            if at >= MAX_WALK_ZNODES || begun.elapsed() > MAX_WALK_TIME {
                return false;
            }
            at += 1;
            if let Ok(list) = self.acl(&path) {
                visit(&path, &list);
            }
            let children =
                self.session.wait(self.session.client().children(&path, false)).unwrap_or_default();
            let parent = if path == "/" { "" } else { path.as_str() };
            paths.extend(children.iter().map(|name| format!("{parent}/{name}")));
        }
        true
    }
}

impl Drop for DoctorSession {
    fn drop(&mut self) {
        self.session.close();
    }
}

/// Adds a finding that explains why the ACL of `path` could not be read.
pub(crate) fn report_unreadable_acl(path: &str, error: &ClientError, report: &mut DoctorReport) {
    let what = format!("{path}: {error}");
    report.add_finding(match error.code() {
        Code::NoNode => Finding::error(Doc::NoNode, what),
        Code::NoAuth => Finding::error(Doc::ServerRefused, what).with_remedy(
            "the caller must be allowed to read the znode's ACL: authenticate as the super user, or run \
             oxkeeper acl can PRINCIPAL PERMISSION PATH --config zoo.cfg on a member, which reads the data \
             directory",
        ),
        Code::AuthFailed | Code::SessionClosedRequireSaslAuth => Finding::error(Doc::ServerRefused, what),
        _ => Finding::error(Doc::ServerUnreachable, what),
    });
}

//! Looking into a running server: a session of our own, with or without a login, and walks over znodes.
//!
//! # Invariants
//!
//! * Only reads are sent.
//! * Every wait is bounded; a walk ends after [`MOST`] znodes or [`WALK`].

use std::time::{Duration, Instant};

use super::codes::Doc;
use super::context::DoctorContext;
use super::report::{Finding, Report};
use crate::cli::connection::ConnectionArgs;
use crate::client::{Blocking, ClientError};
use crate::error::Code;
use crate::types::Acl;

/// Longest wait for a session.
const CONNECT: Duration = Duration::from_secs(5);
/// Most znodes of a walk.
pub const MOST: usize = 20_000;
/// Longest walk.
const WALK: Duration = Duration::from_secs(5);

/// A session to look with.
pub struct Link {
    session: Blocking,
    /// How the server was named.
    pub server: String,
}

/// Opens a session; what keeps it from opening is a finding.
pub fn open(
    args: &ConnectionArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut Report,
) -> Option<Link> {
    let settings = here.config.is_some().then(|| here.settings.clone());
    let connection = args.with_settings(settings, properties);
    let server = connection.connect_string();
    report.fact("server", &server);
    match connection.open_within(&server, CONNECT) {
        Ok(session) => Some(Link { session, server }),
        Err(error @ (ClientError::AuthFailed(_) | ClientError::Config(_))) => {
            report.find(Finding::error(Doc::ServerRefused, format!("{server}: {error}")));
            None
        }
        Err(error) => {
            report.find(Finding::error(Doc::ServerUnreachable, format!("{server}: {error}")));
            None
        }
    }
}

impl Link {
    pub fn session(&self) -> &Blocking {
        &self.session
    }

    /// A znode's ACL.
    ///
    /// # Errors
    ///
    /// What the server said.
    pub fn acl(&self, path: &str) -> Result<Vec<Acl>, ClientError> {
        self.session.wait(self.session.client().get_acl(path)).map(|(list, _)| list)
    }

    /// Visits `root` and what is below it, as far as it may be read; false if the walk was cut short. It goes level by
    /// level, unlike [`Walk`](crate::cli::walking::Walk): a sample has to show the top of the tree.
    pub fn walk(&self, root: &str, mut visit: impl FnMut(&str, &[Acl])) -> bool {
        let begun = Instant::now();
        let (mut paths, mut at) = (vec![root.to_owned()], 0);
        while let Some(path) = paths.get(at).cloned() {
            if at >= MOST || begun.elapsed() > WALK {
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

impl Drop for Link {
    fn drop(&mut self) {
        self.session.close();
    }
}

/// Says why a znode's ACL cannot be had.
pub fn unreadable(path: &str, error: &ClientError, report: &mut Report) {
    let what = format!("{path}: {error}");
    report.find(match error.code() {
        Code::NoNode => Finding::error(Doc::NoNode, what),
        Code::NoAuth | Code::AuthFailed | Code::SessionClosedRequireSaslAuth => {
            Finding::error(Doc::ServerRefused, what)
        }
        _ => Finding::error(Doc::ServerUnreachable, what),
    });
}

//! Walks the tree of a running ensemble depth-first, fetching many znodes concurrently.
//!
//! The walk sends only read requests. It keeps in memory the child names of the znodes along the current
//! path, and one batch of fetched znodes per level.
//!
//! # Invariants
//!
//! * A znode that is deleted during the walk is skipped.
//! * A znode whose ACL denies access is counted, and never skipped silently.

use crate::client::{Blocking, Client, ClientError, pipeline};
use crate::common::error::CommandError;
use crate::common::limits::WALK_AHEAD;
use crate::error::Code;
use crate::types::{Acl, Stat};
use bytes::Bytes;
use std::collections::VecDeque;

/// Specifies what to fetch for each znode, in addition to its ACL, stat and children.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WalkOptions {
    pub data: bool,
}

/// A znode that was fetched from the ensemble.
#[derive(Clone, Debug)]
pub struct FetchedZnode {
    pub path: String,
    /// The znode's data, if [`WalkOptions::data`] is set.
    pub data: Option<Bytes>,
    pub acl: Vec<Acl>,
    pub stat: Stat,
    /// The names of the children, or `None` if the session may read the ACL but may not list the children.
    children: Option<Vec<String>>,
}

/// The children of one znode that the walk has not returned yet.
struct WalkLevel {
    parent: String,
    /// Children that have not been fetched yet, in order of name.
    names: VecDeque<String>,
    /// Children that have been fetched. They come before those in `names`.
    ready: VecDeque<FetchedZnode>,
}

/// An in-progress walk over a subtree.
pub struct Walk<'s> {
    session: &'s Blocking,
    ask: WalkOptions,
    levels: Vec<WalkLevel>,
    /// The root of the subtree, until it has been fetched.
    first: Option<String>,
    /// The number of znodes so far that the session was not allowed to read or list.
    pub forbidden: u64,
}

impl<'s> Walk<'s> {
    /// Starts a walk over `top` and its descendants.
    pub fn new(session: &'s Blocking, top: &str, ask: WalkOptions) -> Walk<'s> {
        Walk { session, ask, levels: Vec::new(), first: Some(top.to_owned()), forbidden: 0 }
    }

    /// Returns the next znode, or `None` at the end. Parents come before their children, and siblings are in
    /// order of name.
    pub fn step(&mut self) -> Result<Option<FetchedZnode>, CommandError> {
        if let Some(top) = self.first.take() {
            let mut found = self.fetch(vec![top.clone()])?;
            return match found.pop_front() {
                Some(znode) => Ok(Some(self.enter(znode))),
                None => Err(CommandError::Refused(format!(
                    "the znode {top} does not exist, or its ACL denies access; check the path, or \
                     authenticate as a user who can read it"
                ))),
            };
        }
        while let Some(level) = self.levels.last_mut() {
            if let Some(znode) = level.ready.pop_front() {
                // In a deep chain, the paths of all levels together would need the square of its depth.
                if level.ready.is_empty() && level.names.is_empty() {
                    self.levels.pop();
                }
                return Ok(Some(self.enter(znode)));
            }
            let some: Vec<String> = level
                .names
                .drain(..level.names.len().min(WALK_AHEAD))
                .map(|n| format!("{}/{n}", level.parent))
                .collect();
            if some.is_empty() {
                self.levels.pop();
                continue;
            }
            let ready = self.fetch(some)?;
            if let Some(level) = self.levels.last_mut() {
                level.ready = ready;
            }
        }
        Ok(None)
    }

    /// Schedules the children of a znode to be visited next, and returns the znode.
    fn enter(&mut self, mut znode: FetchedZnode) -> FetchedZnode {
        let Some(mut names) = znode.children.take() else {
            self.forbidden += 1;
            return znode;
        };
        names.sort_unstable();
        if !names.is_empty() {
            let parent = if znode.path == "/" { String::new() } else { znode.path.clone() };
            self.levels.push(WalkLevel { parent, names: names.into(), ready: VecDeque::new() });
        }
        znode
    }

    fn fetch(&mut self, paths: Vec<String>) -> Result<VecDeque<FetchedZnode>, CommandError> {
        let mut found = VecDeque::with_capacity(paths.len());
        let ask = self.ask;
        let answers = pipeline(self.session.client(), paths, |client, path| fetch_znode(client, path, ask));
        for answer in self.session.wait(answers) {
            match answer {
                Ok(znode) => found.push_back(znode),
                Err(ClientError::Refused { code: Code::NoNode, .. }) => {}
                Err(ClientError::Refused { code: Code::NoAuth, .. }) => self.forbidden += 1,
                Err(e) => return Err(e.into()),
            }
        }
        Ok(found)
    }
}

async fn fetch_znode(client: Client, path: String, ask: WalkOptions) -> Result<FetchedZnode, ClientError> {
    let (acl, stat) = client.get_acl(&path).await?;
    let (data, stat) = if ask.data { client.get(&path, false).await? } else { (None, stat) };
    let listed = if stat.num_children > 0 { client.children(&path, false).await } else { Ok(Vec::new()) };
    let children = match listed {
        Err(ClientError::Refused { code: Code::NoAuth, .. }) => None,
        listed => Some(listed?),
    };
    Ok(FetchedZnode { path, data, acl, stat, children })
}

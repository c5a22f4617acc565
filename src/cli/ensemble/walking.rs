//! Walks the tree of a running ensemble depth-first, fetching many znodes concurrently.
//!
//! The walk sends only read requests. [`LookAhead`] chooses the znodes of each batch, and bounds the memory.
//!
//! # Invariants
//!
//! * A znode that is deleted during the walk is skipped.
//! * A znode whose ACL denies access is counted, and never skipped silently.

use super::look_ahead::{Fetched, LookAhead};
use crate::client::{Blocking, Client, ClientError, pipeline};
use crate::common::error::CommandError;
use crate::common::limits::WALK_AHEAD;
use crate::error::Code;
use crate::types::{Acl, Stat};
use bytes::Bytes;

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
    /// False if the session may read the ACL, but may not list the children.
    is_listed: bool,
}

impl FetchedZnode {
    fn heap_bytes(&self) -> usize {
        let acl = self.acl.iter().map(|entry| size_of::<Acl>() + entry.id.scheme.len() + entry.id.id.len());
        self.path.len() + self.data.as_ref().map_or(0, Bytes::len) + acl.sum::<usize>()
    }
}

/// An in-progress walk over a subtree.
pub struct Walk<'s> {
    session: &'s Blocking,
    ask: WalkOptions,
    top: String,
    order: LookAhead<Result<FetchedZnode, ClientError>>,
    /// The number of znodes so far that the session was not allowed to read or list.
    pub forbidden: u64,
    /// The number of znodes that have been requested, including those that have not been returned yet.
    pub(crate) requested: usize,
}

impl<'s> Walk<'s> {
    /// Starts a walk over `top` and its descendants.
    pub fn new(session: &'s Blocking, top: &str, ask: WalkOptions) -> Walk<'s> {
        let order = LookAhead::new(top, WALK_AHEAD);
        Walk { session, ask, top: top.to_owned(), order, forbidden: 0, requested: 0 }
    }

    /// Returns the next znode, or `None` at the end. Parents come before their children, and siblings are in
    /// order of name.
    pub fn step(&mut self) -> Result<Option<FetchedZnode>, CommandError> {
        while let Some((path, answer)) = self.next_answer() {
            match answer {
                Ok(znode) => {
                    self.forbidden += u64::from(!znode.is_listed);
                    return Ok(Some(znode));
                }
                Err(ClientError::Refused { code: Code::NoNode | Code::NoAuth, .. }) if path == self.top => {
                    return Err(CommandError::Refused(format!(
                        "the znode {path} does not exist, or its ACL denies access; check the path, or \
                         authenticate as a user who can read it"
                    )));
                }
                Err(ClientError::Refused { code: Code::NoNode, .. }) => {}
                Err(ClientError::Refused { code: Code::NoAuth, .. }) => self.forbidden += 1,
                Err(e) => return Err(e.into()),
            }
        }
        Ok(None)
    }

    fn next_answer(&mut self) -> Option<(String, Result<FetchedZnode, ClientError>)> {
        let client = self.session.client();
        self.order.step(|paths| {
            self.requested += paths.len();
            self.session.wait(pipeline(paths.iter().map(async |path| {
                match fetch_znode(client, path, self.ask).await {
                    Ok((znode, children)) => {
                        Fetched { bytes: znode.heap_bytes(), value: Ok(znode), children }
                    }
                    Err(e) => Fetched { bytes: 0, value: Err(e), children: Vec::new() },
                }
            })))
        })
    }
}

/// Returns a znode and the sorted names of its children, in at most two round trips.
async fn fetch_znode(
    client: &Client,
    path: &str,
    ask: WalkOptions,
) -> Result<(FetchedZnode, Vec<String>), ClientError> {
    let get_data = async { if ask.data { Some(client.get(path, false).await) } else { None } };
    let (acl, data) = tokio::join!(biased; client.get_acl(path), get_data);
    let (acl, stat) = acl?;
    let (data, stat) = data.transpose()?.unwrap_or((None, stat));
    // A reply shares the connection's input buffer, all of which would stay allocated while the znode waits.
    let data = data.as_deref().map(Bytes::copy_from_slice);
    let listed = if stat.num_children > 0 { client.children(path, false).await } else { Ok(Vec::new()) };
    let (mut children, is_listed) = match listed {
        Err(ClientError::Refused { code: Code::NoAuth, .. }) => (Vec::new(), false),
        listed => (listed?, true),
    };
    children.sort_unstable();
    Ok((FetchedZnode { path: path.to_owned(), data, acl, stat, is_listed }, children))
}

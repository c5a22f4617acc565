//! `setAcl -R`, which sets the ACL of every znode in a subtree.
//!
//! `zkCli.sh` lists a znode, sets the ACLs of its children, and then descends into each of them. It reports a
//! refused ACL and continues, but it stops at a znode that it cannot list. This module sends the same requests in
//! the same order, but in windows.
//!
//! To do so, it has to know the result of a listing before the reply arrives. A read-only walk therefore runs
//! ahead, and *predicts* each listing. If a znode can be listed before its ACL is set, it can be listed
//! afterwards too: either its ACL is unchanged, or it has the ACL with which the root was listed. A listing without
//! a prediction ends its window.
//!
//! # Invariants
//!
//! * A znode is listed after its ACL has been set, so a child that was created under the old ACL is not missed.
//! * No ACL is sent after a listing that may be denied, until that listing has succeeded. Only a concurrent change of
//!   permissions can make a predicted listing fail.

use std::collections::{HashSet, VecDeque};

use super::Shell;
use super::answer::{ShellError, ShellOutput};
use super::messages::keeper_error;
use super::walk::{Listing, child, list, list_all};
use crate::client::{ClientError, pipeline};
use crate::common::limits::WALK_AHEAD;
use crate::ensemble::look_ahead::{Fetched, LookAhead};
use crate::error::Code;
use crate::types::Acl;

enum Request {
    SetAcl(String),
    List { path: String, predicted: Option<Vec<String>> },
}

/// A recursive change in progress.
struct RecursiveChange<'a> {
    acl: &'a [Acl],
    version: i32,
    /// Whether the root has the new ACL. If not, nothing shows that the new ACL allows this session to list a znode.
    may_predict: bool,
    /// Has no value for a znode that it has not tried to list.
    predictions: LookAhead<Option<Listing>>,
    queue: VecDeque<Request>,
}

pub(super) fn run(sh: &mut Shell, root: &str, acl: &[Acl], version: i32) -> Result<(), ShellError> {
    let zk = sh.zk();
    // This read fails if the root does not exist.
    sh.run(root, zk.get(root, false))?;
    let outcome = sh.wait(zk.set_acl(root, acl, version));
    if let Err(e) = &outcome {
        report_failure(sh, root, e);
    }
    let mut change = RecursiveChange {
        acl,
        version,
        may_predict: outcome.is_ok(),
        predictions: LookAhead::new(root, WALK_AHEAD),
        queue: VecDeque::new(),
    };
    loop {
        change.fill_queue(sh);
        if change.queue.is_empty() {
            return Ok(());
        }
        change.send_window(sh)?;
    }
}

impl RecursiveChange<'_> {
    /// Queues requests until they fill a window, or until the next ones depend on a reply.
    fn fill_queue(&mut self, sh: &Shell) {
        while self.queue.len() < WALK_AHEAD {
            let next = self.predictions.step(|paths| predict(sh, paths, self.may_predict));
            let Some((path, listing)) = next else { return };
            let Some(Ok(names)) = listing else {
                self.queue.push_back(Request::List { path, predicted: None });
                return;
            };
            let changes: Vec<_> = names.iter().map(|name| Request::SetAcl(child(&path, name))).collect();
            self.queue.push_back(Request::List { path, predicted: Some(names) });
            self.queue.extend(changes);
        }
    }

    /// Sends the first requests of the queue. Reports every ACL that failed, even if a listing failed before it.
    fn send_window(&mut self, sh: &mut Shell) -> Result<(), ShellError> {
        let window: Vec<Request> = self.queue.drain(..self.queue.len().min(WALK_AHEAD)).collect();
        let mut replies = self.send(sh, &window);
        // One lost connection fails a whole window, so the requests from the first lost one are repeated in order.
        if let Some(lost) =
            replies.iter().position(|reply| matches!(reply, Err(ClientError::ConnectionLost(_))))
        {
            let repeated = window[lost..].iter().zip(self.send(sh, &window[lost..]));
            for (reply, (request, again)) in replies[lost..].iter_mut().zip(repeated) {
                // A change that has taken effect fails the second time if it names a version or gives up the ADMIN
                // permission. Such a failure says nothing about the first attempt.
                let code = again.as_ref().err().map(ClientError::code);
                if !matches!((request, code), (Request::SetAcl(_), Some(Code::BadVersion | Code::NoAuth))) {
                    *reply = again;
                }
            }
        }
        let mut result = Ok(());
        for (request, reply) in window.into_iter().zip(replies) {
            match (request, reply) {
                // A predicted child may have been deleted long before its turn.
                (_, Err(e)) if e.code() == Code::NoNode => {}
                (Request::SetAcl(_), Ok(_)) => {}
                (Request::SetAcl(path), Err(e)) => report_failure(sh, &path, &e),
                (Request::List { path, predicted }, Ok(names)) => {
                    self.queue_unpredicted(&path, names, &predicted.unwrap_or_default());
                }
                (Request::List { path, .. }, Err(e)) => {
                    result = result.and(Err(ShellError::from_client_error(&e, &path)));
                }
            }
        }
        result
    }

    /// Returns one reply for each request. The reply to a change of ACL is an empty listing.
    fn send(&self, sh: &Shell, requests: &[Request]) -> Vec<Listing> {
        let zk = sh.zk();
        sh.wait(pipeline(requests.iter().map(async |request| match request {
            Request::SetAcl(path) => zk.set_acl(path, self.acl, self.version).await.map(|_| Vec::new()),
            Request::List { path, .. } => list(&zk, path, false).await,
        })))
    }

    /// Queues those children of `parent` that were not predicted, and adds their subtrees to the walk.
    fn queue_unpredicted(&mut self, parent: &str, mut names: Vec<String>, predicted: &[String]) {
        let predicted: HashSet<&String> = predicted.iter().collect();
        names.retain(|name| !predicted.contains(name));
        self.queue.extend(names.iter().map(|name| Request::SetAcl(child(parent, name))));
        self.predictions.descend(parent, names);
    }
}

fn predict(sh: &Shell, paths: &[String], may_predict: bool) -> Vec<Fetched<Option<Listing>>> {
    if !may_predict {
        return paths.iter().map(|_| Fetched { value: None, bytes: 0, children: Vec::new() }).collect();
    }
    let listings = list_all(sh, paths, false).into_iter();
    listings
        .map(|Fetched { value, bytes, children }| Fetched { value: Some(value), bytes, children })
        .collect()
}

fn report_failure(sh: &mut Shell, path: &str, error: &ClientError) {
    sh.print_failure(ShellOutput::Line("failed", keeper_error(error.code(), path)));
}

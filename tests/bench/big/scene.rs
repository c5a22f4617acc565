//! What all events share.

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::procfs::rss;
use crate::session::{Session, bulk};
use crate::trio::members::Trio;
use crate::wire;

/// How long any event may take.
pub const LIMIT: Duration = Duration::from_secs(900);
pub const NODE_EXISTS: i32 = -110;
pub const EPHEMERAL: i32 = 1;

/// What an event has prepared.
pub type State = Box<dyn Any>;

pub fn taken<T: 'static>(state: State) -> io::Result<T> {
    state.downcast().map(|state| *state).map_err(|_| io::Error::other("bug: another event's state"))
}

/// What an event showed.
#[derive(Default)]
pub struct Outcome {
    /// What else is to be told, such as bytes a watch.
    pub notes: Vec<String>,
}

/// What an event works with.
pub struct Scene<'a> {
    /// The ensemble.
    pub trio: &'a mut Trio,
    /// How many times the usual size.
    pub times: f64,
    /// How long it took until all members served.
    pub start: Duration,
}

impl Scene<'_> {
    /// So many, at this size.
    pub fn count(&self, usual: usize) -> usize {
        ((usual as f64 * self.times) as usize).max(1)
    }

    /// Where the leader serves clients.
    pub fn leader(&self) -> io::Result<SocketAddr> {
        self.trio.addresses()?.get(self.trio.leader()?).copied().ok_or(io::ErrorKind::NotFound.into())
    }

    /// Resident memory of all members.
    pub fn memory(&self) -> io::Result<u64> {
        self.trio.pids().into_iter().map(rss).sum()
    }

    pub fn create(&self, path: &str) -> io::Result<()> {
        let mut session = Session::open(self.leader()?)?;
        session.expect(&wire::create(path, b""), &[NODE_EXISTS])?;
        session.close()
    }

    /// A parent with so many children; their paths.
    pub fn children(&self, parent: &str, usual: usize) -> io::Result<Vec<String>> {
        self.create(parent)?;
        let paths: Vec<String> = (0..self.count(usual)).map(|n| format!("{parent}/child-{n:010}")).collect();
        let creates = paths.chunks(100).map(|paths| wire::multi_create(paths, &[b'd'; 20], 0));
        bulk(self.trio.follower()?, creates, &[])?;
        Ok(paths)
    }
}

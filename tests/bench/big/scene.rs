//! The context and the helpers that all events share.

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::procfs::rss;
use crate::session::{Session, bulk};
use crate::trio::members::Trio;
use crate::wire;

/// Timeout for any event.
pub const EVENT_TIMEOUT: Duration = Duration::from_secs(900);
pub const NODE_EXISTS: i32 = -110;
pub const EPHEMERAL: i32 = 1;

/// The state that an event's `prepare` function passes to its `run` function.
pub type State = Box<dyn Any>;

pub fn downcast_state<T: 'static>(state: State) -> io::Result<T> {
    state
        .downcast()
        .map(|state| *state)
        .map_err(|_| io::Error::other("bug: the prepared state has the wrong type for this event"))
}

/// The event-specific part of a result.
#[derive(Default)]
pub struct Outcome {
    /// Additional figures for the table, such as bytes per watch.
    pub notes: Vec<String>,
}

/// The context in which an event runs.
pub struct Scene<'a> {
    /// The ensemble.
    pub trio: &'a mut Trio,
    /// Scale factor for the size of the event, from `--times`.
    pub scale: f64,
    /// How long it took until all members were serving.
    pub startup_time: Duration,
}

impl Scene<'_> {
    /// Multiplies `usual` by the scale factor. The result is at least 1.
    pub fn scaled(&self, usual: usize) -> usize {
        ((usual as f64 * self.scale) as usize).max(1)
    }

    /// Returns the leader's client address.
    pub fn leader(&self) -> io::Result<SocketAddr> {
        self.trio.addresses()?.get(self.trio.leader()?).copied().ok_or(io::ErrorKind::NotFound.into())
    }

    /// Returns the total resident memory of all members, in bytes.
    pub fn memory(&self) -> io::Result<u64> {
        self.trio.pids().into_iter().map(rss).sum()
    }

    pub fn create(&self, path: &str) -> io::Result<()> {
        let mut session = Session::open(self.leader()?)?;
        session.expect(&wire::create(path, b""), &[NODE_EXISTS])?;
        session.close()
    }

    /// Creates `parent` with `usual` children, adjusted by the scale factor, and returns the children's
    /// paths.
    pub fn children(&self, parent: &str, usual: usize) -> io::Result<Vec<String>> {
        self.create(parent)?;
        let paths: Vec<String> = (0..self.scaled(usual)).map(|n| format!("{parent}/child-{n:010}")).collect();
        let creates = paths.chunks(100).map(|paths| wire::multi_create(paths, &[b'd'; 20], 0));
        bulk(self.trio.follower()?, creates, &[])?;
        Ok(paths)
    }
}

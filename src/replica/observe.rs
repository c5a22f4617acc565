//! The events that the node reports, from which the metrics, the log and the audit trail are made.
//!
//! # Invariants
//!
//! * Observing never changes a decision, and costs one virtual call.
//! * Events contain paths and identities, but no secrets.

use super::conn::Conn;
use crate::auth::sasl::Refusal;
use crate::error::Code;
use crate::proto::{EventKind, OpCode};
use crate::tree::QuotaExceeded;
use crate::types::decision::Decision;
use crate::types::stages::StageTimes;
use crate::types::{Id, Instant, ServerId, ServerRole, SessionEnd, SessionId, Zxid};
use std::time::Duration;

/// An event for [`Observe::note`].
#[derive(Debug)]
pub enum Event<'a> {
    /// A request was answered.
    Answered {
        /// On this connection.
        conn: &'a Conn,
        /// What was asked.
        op: OpCode,
        /// Its path, empty where there is none.
        path: &'a str,
        /// Outcome.
        code: Code,
        /// When it reached each stage.
        stages: StageTimes,
        /// Size of the reply's frame.
        bytes: usize,
    },
    /// An ACL, or the requirement to authenticate, refused a request.
    Denied {
        /// On this connection.
        conn: &'a Conn,
        /// What was asked.
        op: OpCode,
        /// On this path.
        path: &'a str,
        /// The answer.
        code: Code,
    },
    /// An auth packet or a SASL exchange was decided, or a request came before either.
    Authenticated {
        /// On this connection.
        conn: &'a Conn,
        /// Scheme as sent; empty where nothing was tried.
        scheme: &'a str,
        /// The name that was proven, or that the refused one claims.
        principal: Option<&'a str>,
        /// Why it was refused.
        refused: Option<&'a Refusal>,
    },
    /// Watchers were notified of a change.
    Fired {
        /// What.
        kind: EventKind,
        /// Connections that were notified.
        told: usize,
        /// Connections that may not read the znode and were not notified.
        withheld: usize,
        /// Bytes of all notifications.
        bytes: usize,
    },
    /// A transaction was admitted.
    Admitted {
        zxid: Zxid,
        /// The number of transactions in flight.
        under_way: usize,
        /// Changes of single znodes that admission has to remember for it.
        changes: usize,
    },
    /// A learner has a proposal of its leader.
    Proposed {
        /// How old its transaction is, ms by the wall clocks of two servers.
        age_ms: i64,
    },
    /// A proposal is durable on this member: its acknowledgement leaves.
    Logged {
        /// How old its transaction is, ms.
        age_ms: i64,
    },
    /// A member has acknowledged a proposal. Only a sample is reported (`leader.ackLoggingFrequency`).
    Acknowledged {
        /// Who; the leader itself among them.
        server: ServerId,
        /// How old its transaction is, ms.
        age_ms: i64,
    },
    /// A znode was created, changed or deleted. Consecutive similar parts of a multi are reported together.
    Written {
        path: &'a str,
        /// Its data now, bytes; 0 for a deleted one.
        bytes: usize,
        /// The number of znodes. They have the same top-level ancestor, path length and data length.
        times: usize,
    },
    /// A transaction was applied, and its client was answered. Consecutive transactions with equal figures are
    /// reported together, at the latest when their round ends.
    Applied {
        /// The figures of each.
        applied: &'a Applied,
        /// The number of transactions.
        times: usize,
    },
    /// Work begins, and [`Event::Ends`] follows on the same thread. The observer times it, since the node has no clock.
    Begins(Work),
    Ends(Work),
    /// Everything that was committed has been applied. Follows the end of [`Work::Round`].
    Round(Round),
    /// A leader without a quorum gives up, because a member that voted for it has started a new election.
    LeftByVoter,
    /// Connections are held between two roles.
    Hold(HoldEvent),
    /// The synchronization of a learner begins or ends.
    Sync {
        /// Whether it includes a snapshot.
        snapshot: bool,
        /// How many of this kind are in progress now.
        in_flight: usize,
        /// False when it ends.
        begins: bool,
    },
    /// A session was opened, renewed, refused, closed or expired.
    Session {
        /// Which.
        id: SessionId,
        /// What happened.
        what: SessionEvent,
        /// The connection that holds it, or asked for it.
        conn: Option<&'a Conn>,
    },
    /// The socket of a connection is closed, and its session lives on.
    Disconnected(&'a Conn),
    /// On a leader: a client of another member creates a znode. The identities include the hashes of digests, which
    /// their `Display` and `Debug` leave out.
    Identified {
        id: SessionId,
        identities: &'a [Id],
    },
    /// This member has decided to end a session.
    Ending {
        id: SessionId,
        cause: SessionEnd,
        /// When the timeout of an expired session began to count.
        silent_since: Option<Instant>,
    },
    /// A session has ended. Every member reports this for a global session.
    Ended(SessionEnded<'a>),
    /// The tree's digest differs from the transaction's.
    DigestMismatch {
        /// At this zxid.
        zxid: Zxid,
        /// In the transaction.
        expected: i64,
        /// Of the tree.
        found: i64,
    },
    /// The transaction's digest is wrong in a way that is known of ZooKeeper leaders. The tree is not in doubt.
    DigestMispredicted {
        /// At this zxid.
        zxid: Zxid,
    },
    /// A connection is closed by decision of the node.
    Dropped {
        /// The connection.
        conn: &'a Conn,
        /// Why, one clause for the log.
        why: &'static str,
    },
    /// A connection's output is held back, because this member may be cut off from the ensemble.
    OutputHeld {
        /// The time since its contact with the ensemble was last confirmed.
        unconfirmed_for: Duration,
    },
    /// An operation goes beyond a quota; a hard one refuses it.
    QuotaExceeded(&'a QuotaExceeded),
}

/// What a member knows about a session at its end.
#[derive(Debug)]
pub struct SessionEnded<'a> {
    pub id: SessionId,
    /// The connection that held it on this member.
    pub conn: Option<&'a Conn>,
    /// Whether its client asked for the close.
    pub by_client: bool,
    /// Milliseconds since 1970.
    pub at_ms: i64,
    pub timeout_ms: Option<u32>,
    /// The first of its ephemerals, if the transaction names them.
    pub ephemeral: Option<&'a str>,
}

/// An applied transaction, as numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Applied {
    /// What this server is.
    pub role: ServerRole,
    /// Whether a client of this server waits for it.
    pub own: bool,
    /// Whether it changes the configuration of the ensemble.
    pub reconfigures: bool,
    /// How old it is, ms by the wall clocks of two servers.
    pub age_ms: i64,
    /// When it reached each stage.
    pub stages: StageTimes,
    /// Changes of single znodes that admission need not remember any more.
    pub changes: usize,
    /// On a learner, of a transaction of its own client: the queue of its session.
    pub queue: Option<SessionQueue>,
}

/// The queue of a session on a learner, when the commit of its first write comes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionQueue {
    /// Requests in it, the write included.
    pub requests: usize,
    /// Sessions that have one.
    pub sessions: usize,
    /// Reads that were answered because of the commit.
    pub reads_after: usize,
}

/// Work whose duration is measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Work {
    /// Applying everything that is committed, and answering the clients that wait.
    Round,
    /// Making the transaction that closes a session.
    CloseSession,
    /// Taking a proposal, on a follower that serves observers.
    RelayProposal,
    /// Taking a commit, and passing it on to observers.
    RelayCommit,
}

/// What was waiting when a round began, and what it did.
#[derive(Clone, Copy, Debug, Default)]
pub struct Round {
    /// What this server is.
    pub role: ServerRole,
    /// Transactions that waited for their commit.
    pub waiting_writes: usize,
    /// Reads and syncs that waited for them.
    pub waiting_reads: usize,
    /// Transactions applied.
    pub writes: usize,
    /// Reads answered.
    pub reads: usize,
    /// Transactions that were first in a session's queue.
    pub drained: usize,
}

/// What happened to a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SessionEvent {
    /// A new one is committed.
    Opened,
    /// A connection took an existing one over.
    Renewed,
    /// A connection asked for one that is unknown, closing, or whose password differs.
    Refused,
    /// Closed by its client.
    Closed,
    /// Silent for longer than its time-out.
    Expired,
}

/// Receives the node's events.
pub trait Observe: Send + Sync {
    /// Takes note. Called on the threads that serve requests: must be quick and must not block.
    fn note(&self, event: &Event<'_>);

    /// Whether [`Observe::decided`] is to be called. Asked once, at the start, so that it costs nothing otherwise.
    fn audits(&self) -> bool {
        false
    }

    /// Takes a decision for the audit, before the reply to `conn` (if it was made for one) is
    /// among the bytes that may leave. The wall time and the names of users are not in it yet.
    fn decided(&self, _conn: Option<&Conn>, _decision: &Decision<'_>) {}

    /// Takes a tree or a table of sessions that is no longer used. Freeing a large one takes seconds, so it must not
    /// happen on the calling thread, which is the core's.
    fn discard(&self, _entries: usize, _table: Box<dyn Send>) {}
}

/// An observer that ignores every event.
#[derive(Debug)]
pub struct Silent;

impl Observe for Silent {
    fn note(&self, _: &Event<'_>) {}
}

/// What happens to the connections that a member keeps open through an election.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HoldEvent {
    /// The role has ended.
    Begins { connections: usize },
    /// These connections cannot be kept any longer.
    Closes { connections: usize, why: &'static str },
    /// A new role serves the remaining connections, beginning with the requests that have waited.
    Resumes { connections: usize, requests: usize },
}

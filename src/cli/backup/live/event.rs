//! What a restore into a running ensemble reports while it works.

use std::fmt;

use serde::Serialize;

use crate::client::ClientError;
use crate::error::Code;
use crate::types::text::counted;

/// Receives each event as it happens. A restore can concern millions of znodes, so events are not collected.
pub(crate) trait EventSink {
    fn report(&self, event: Event<'_>);
}

/// Something that has happened to a znode, or that would happen if this were not a dry run.
pub(crate) enum Event<'a> {
    Created(&'a str),
    DataSet(&'a str),
    AclSet(&'a str),
    /// The znode exists with other contents, and is left unchanged.
    Differs(&'a str),
    Unreadable(&'a str),
    Refused {
        path: &'a str,
        code: Code,
    },
    /// An error has ended the work before all znodes were recreated.
    RecreationStopped(&'a RecreateCounts),
    VersionTooLow {
        path: &'a str,
        current: i32,
        wanted: i32,
        why: &'a RaiseError,
    },
    /// An error has ended the work before all versions were raised.
    VersionsStopped,
    CounterAdvanced {
        path: &'a str,
        wanted: u64,
    },
    CounterTooLow {
        path: &'a str,
        wanted: u64,
        why: &'a AdvanceError,
    },
}

/// Counts what was done, or what would be done in a dry run.
#[derive(Default, Serialize)]
pub(crate) struct RecreateCounts {
    pub created: u64,
    pub data_updated: u64,
    pub acls_updated: u64,
    pub identical: u64,
    /// Existing znodes that differ and were left unchanged.
    pub conflicts: u64,
    /// Znodes that the ensemble did not allow to be compared or written.
    pub failed: u64,
}

impl RecreateCounts {
    pub(crate) fn is_complete(&self) -> bool {
        self.conflicts == 0 && self.failed == 0
    }
}

impl fmt::Display for RecreateCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "znodes created: {}, data updated: {}, ACLs updated: {}, already identical: {}",
            self.created, self.data_updated, self.acls_updated, self.identical
        )
    }
}

/// The reason why a version stays lower than it was.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RaiseError {
    #[error(
        "restoring it needs {}, which exceeds what remains of the --version-steps limit; run the command \
         again with a higher limit",
        counted(.0, "step")
    )]
    TooManySteps(u64),
    #[error("a client changed the znode at the same time; stop that client, and run the command again")]
    Changed,
    #[error(
        "the znode may not be read or written; authenticate as the super user, and run the command again"
    )]
    Denied,
    #[error("the znode cannot be written: {0}")]
    Refused(ClientError),
}

/// The reason why a counter could not be advanced to its value in the backup.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdvanceError {
    #[error(
        "this needs {}, which exceeds what remains of the --sequence-steps limit; run the command again \
         with a higher limit",
        counted(.0, "step")
    )]
    TooManySteps(u64),
    #[error("cannot create and delete a temporary child of that znode: {0}")]
    Refused(ClientError),
}

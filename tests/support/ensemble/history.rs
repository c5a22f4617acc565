//! The history of the operations that clients performed. Every load generator, whatever its language, writes
//! one line of JSON per operation.
//!
//! Times are nanoseconds on the machine's monotonic clock, so they are comparable between processes. An
//! operation whose outcome is unknown to its client has no end time.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// The type of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Act {
    /// An unconditional write of a znode's data.
    Set,
    /// A conditional write that expects the version to be one less than [`Op::version`].
    Cas,
    /// A read of a znode's data.
    Get,
    /// The creation of a znode. Each path is created only once.
    Create,
    /// The server reported that the session had expired.
    Expired,
    /// The session connected or reconnected.
    Connected,
}

/// One operation of one client.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Op {
    /// The name of the client. Each client performs one operation at a time.
    pub client: String,
    /// The id of the client's session.
    pub session: i64,
    /// The type of the operation.
    pub act: Act,
    /// The path of the znode.
    pub key: String,
    /// The data that was written or read. Every write uses a unique value.
    #[serde(default)]
    pub value: String,
    /// When the request was issued.
    pub begin: u64,
    /// When the reply arrived, or `None` if it never did.
    #[serde(default)]
    pub end: Option<u64>,
    /// The mzxid of the data that was written or read, or the czxid of the created znode. 0 if unknown.
    #[serde(default)]
    pub zxid: i64,
    /// The version of the data after the operation.
    #[serde(default)]
    pub version: i32,
    /// The server's error, or the reason why the outcome is unknown. Empty on success.
    #[serde(default)]
    pub failure: String,
}

impl Op {
    /// Returns whether the operation succeeded.
    pub fn done(&self) -> bool {
        self.end.is_some() && self.failure.is_empty()
    }

    /// Returns whether the client cannot know if the operation took effect.
    pub fn unknown(&self) -> bool {
        self.end.is_none()
    }

    /// Returns whether the operation sets the data of an existing znode. Creates do not count.
    pub fn writes(&self) -> bool {
        matches!(self.act, Act::Set | Act::Cas)
    }
}

/// The operations of many clients, in no particular order.
#[derive(Clone, Debug, Default)]
pub struct History(pub Vec<Op>);

impl History {
    /// Reads the history file of one load, ignoring an incomplete last line.
    ///
    /// # Errors
    /// Fails if the file cannot be read or a line cannot be parsed.
    pub fn read(path: &Path) -> Result<History, String> {
        let text = std::fs::read_to_string(path).map_err(|e| format!("{}: {e}", path.display()))?;
        let complete = text.rfind('\n').map_or("", |end| &text[..end]);
        let parse = |line: &str| serde_json::from_str(line).map_err(|e| format!("{line}: {e}"));
        complete.lines().filter(|line| !line.is_empty()).map(parse).collect::<Result<_, _>>().map(History)
    }

    /// Adds the operations that another load recorded.
    pub fn add(&mut self, other: History) {
        self.0.extend(other.0);
    }

    /// Returns the number of successful operations of this type.
    pub fn count(&self, act: Act) -> usize {
        self.0.iter().filter(|op| op.act == act && op.done()).count()
    }

    /// Returns the number of acknowledged writes, including creates.
    pub fn acknowledged(&self) -> usize {
        self.0.iter().filter(|op| (op.writes() || op.act == Act::Create) && op.done()).count()
    }

    /// Returns the number of sessions that expired.
    pub fn expired(&self) -> usize {
        self.0.iter().filter(|op| op.act == Act::Expired).count()
    }

    /// Returns the latency in milliseconds of each acknowledged write that was issued after `moment`.
    pub fn waits_after(&self, moment: u64) -> Vec<f64> {
        let writes = self.0.iter().filter(|op| (op.writes() || op.act == Act::Create) && op.done());
        let waited = writes.filter(|op| op.begin > moment).filter_map(|op| Some(op.end? - op.begin));
        waited.map(|nanos| nanos as f64 / 1e6).collect()
    }

    /// Returns the milliseconds from `moment` until the first acknowledgement of a write that was issued
    /// after it.
    pub fn gap_after(&self, moment: u64) -> Option<f64> {
        let acknowledged = self.0.iter().filter(|op| (op.writes() || op.act == Act::Create) && op.done());
        // Ignore writes issued before `moment`, because the old leader may have acknowledged them just before
        // it failed.
        let first =
            acknowledged.filter_map(|op| op.end.filter(|end| *end > moment && op.begin > moment)).min();
        first.map(|end| (end - moment) as f64 / 1e6)
    }
}

/// Returns the current time on the clock that all records use.
pub fn now() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

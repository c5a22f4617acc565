//! The result types that replies are decoded into.

use crate::error::Code;
use crate::types::Stat;
use bytes::Bytes;

/// The data and stat of a znode. The data is `None` if it is null, which ZooKeeper distinguishes from empty
/// data.
pub(crate) type DataAndStat = (Option<Bytes>, Stat);

/// The result of one operation in a successful multi.
#[derive(Clone, PartialEq, Debug)]
pub enum OpResult {
    /// A znode was created with this path.
    Created(String),
    /// A znode was created with this path and stat. The server returns this form for containers and TTL
    /// znodes.
    Created2(String, Stat),
    Deleted,
    Set(Stat),
    /// The znode has the expected version.
    Checked,
}

/// The result of one read in a `multiRead`.
#[derive(Clone, PartialEq, Debug)]
pub enum ReadResult {
    /// The data and stat of the znode.
    Data(DataAndStat),
    /// The names of the znode's children.
    Children(Vec<String>),
    /// The read failed with this error code.
    Refused(Code),
}

//! What requests give: the values that replies are read into.

use crate::error::Code;
use crate::types::Stat;
use bytes::Bytes;

/// Data of a znode (`None` is null) and its stat.
pub type Data = (Option<Bytes>, Stat);

/// What one operation of a successful multi did.
#[derive(Clone, PartialEq, Debug)]
pub enum OpResult {
    /// Created, under this path.
    Created(String),
    /// Created, with its stat (containers and TTL nodes).
    Created2(String, Stat),
    Deleted,
    Set(Stat),
    /// The version is right.
    Checked,
}

/// What one read gave.
#[derive(Clone, PartialEq, Debug)]
pub enum ReadResult {
    /// Data and stat.
    Data(Data),
    /// Names of children.
    Children(Vec<String>),
    /// This read was refused.
    Refused(Code),
}

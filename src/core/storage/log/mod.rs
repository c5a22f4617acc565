//! The transaction log, in exactly the format that ZooKeeper's `FileTxnLog` reads and writes.
//!
//! The log consists of *segments*. A segment is a file named `log.<zxid of its first record>` that contains a
//! 16-byte header, the records, and zeros up to its preallocated length. The *live* segment is the one being
//! appended to.
//!
//! A *record* wraps one *entry*, which is an encoded transaction. It consists of the entry's Adler-32
//! checksum, the entry's length, the entry itself and an end-of-record byte.
//!
//! # Invariants
//!
//! * The zxids of consecutive records satisfy [`follows`]. Both the writer and the readers check this.
//! * A reader returns only complete records with a valid checksum, never a part of a torn one.

pub mod coverage;
pub mod format;
pub mod index;
pub(crate) mod iter;
pub(crate) mod position;
mod range_sum;
pub mod read;
pub(crate) mod tail;
pub mod walk;
pub mod write;

use crate::types::Zxid;

/// Returns whether `next` may come directly after `last` in the log.
///
/// `next` must be either `last + 1` or the first transaction of a later epoch. That transaction has counter
/// 1, because counter 0 belongs to NEWLEADER, which is never logged.
///
/// A standalone server has no epochs and lets the counter overflow into the epoch bits. The `last + 1` case
/// covers that.
pub fn follows(last: Zxid, next: Zxid) -> bool {
    last.0.checked_add(1) == Some(next.0) || (next.epoch() > last.epoch() && next.counter() == 1)
}

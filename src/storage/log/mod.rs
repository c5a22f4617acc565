//! The transaction log, bit for bit as `FileTxnLog` writes and reads it.
//!
//! A segment is a file `log.<zxid of its first record>`: a header of 16 bytes, records, zeros
//! of the preallocation. A record is the Adler-32 of its entry, the entry's length, the entry
//! and a closing byte.
//!
//! # Invariants
//!
//! * Zxids of consecutive records follow each other ([`follows`]); reader and writer check it.
//! * A record is either whole or it does not exist: nothing of a torn one is ever handed on.

pub mod format;
pub mod index;
pub mod iter;
pub mod position;
mod range_sum;
pub mod read;
pub mod tail;
pub mod write;

use crate::types::Zxid;

/// May `next` stand directly behind `last`? The next number, or the first one of a later epoch
/// (counter 0 is NEWLEADER's, which is never logged). A standalone server, which has no epochs, counts
/// on from the last counter into what would be the next one.
pub fn follows(last: Zxid, next: Zxid) -> bool {
    last.0.checked_add(1) == Some(next.0) || (next.epoch() > last.epoch() && next.counter() == 1)
}

//! A cache of encoded child names for parents with many children, shared by all clients that are listing
//! them.
//!
//! The parent's child list is divided into *pieces* of `NAMES_PER_PIECE` names. A reader encodes a few pieces
//! each time it acquires the tree's read lock, so that writes can proceed in between. A write that adds or
//! removes a child invalidates the pieces it affects, and those are encoded again. Once no piece is missing,
//! the pieces form a consistent listing as of that moment.
//!
//! # Invariants
//!
//! * A cached piece contains exactly the names at its positions in the parent's child list. Code that changes
//!   a position must call [`ChildNameCache::invalidate`].
//! * The pieces of a parent are freed as soon as no reader holds its [`ChildNames`], unless it is among the most
//!   recently listed ones that fit into [`RECENT_BYTES`].

use crate::jute::Writer;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

/// Number of child names in one cached piece of a long listing, typically 15 KiB. Creating or deleting a
/// child causes the affected pieces to be encoded again.
const NAMES_PER_PIECE: usize = 1024;

/// The total size of the listings that are kept for a client that lists the same parent again. That is room for
/// eight of the largest that a client with the default `jute.maxbuffer` can read.
const RECENT_BYTES: usize = 8 << 20;

/// The encoded child names of one parent, possibly still incomplete. Each reader that is listing the parent
/// keeps this alive.
#[derive(Debug, Default)]
pub(crate) struct ChildNames(Mutex<EncodedPieces>);

#[derive(Debug, Default)]
struct EncodedPieces {
    /// `None` marks a piece that has not been encoded yet or has been invalidated.
    list: Vec<Option<Bytes>>,
    /// Number of pieces encoded since the listing was last complete.
    encoded: usize,
}

impl ChildNames {
    /// Encodes missing pieces, normally at most `limit` of them. Returns all pieces if the listing is then
    /// complete, and `None` otherwise.
    pub(super) fn encode_missing(
        &self,
        children: &[u32],
        limit: usize,
        encode: impl Fn(&[u32]) -> Bytes,
    ) -> Option<Vec<Bytes>> {
        let mut pieces = self.0.lock();
        let EncodedPieces { list, encoded: made } = &mut *pieces;
        list.resize(children.len().div_ceil(NAMES_PER_PIECE), None);
        // Writes could invalidate pieces as fast as they are encoded. To guarantee that the listing
        // completes, double the limit each time a full listing's worth of pieces has been encoded without
        // finishing.
        let doublings = (*made / list.len().max(1)).min(16);
        let mut left = limit.saturating_mul(1 << doublings);
        for (piece, children) in list.iter_mut().zip(children.chunks(NAMES_PER_PIECE)) {
            if piece.is_none() {
                left = left.checked_sub(1)?;
                *piece = Some(encode(children));
                *made += 1;
            }
        }
        *made = 0;
        Some(list.iter().flatten().cloned().collect())
    }

    /// Discards the piece that covers `position`, because the child at that position has changed.
    fn invalidate(&self, position: usize) {
        if let Some(piece) = self.0.lock().list.get_mut(position / NAMES_PER_PIECE) {
            *piece = None;
        }
    }
}

/// Encodes the names of `children` as consecutive jute strings, as they appear in a reply.
pub(super) fn encode_names<'n>(children: &[u32], name: impl Fn(u32) -> &'n [u8]) -> Bytes {
    let mut out = Vec::with_capacity(children.iter().map(|child| name(*child).len() + 4).sum());
    let mut w = Writer::new(&mut out);
    for child in children {
        w.utf8(name(*child));
    }
    Bytes::from(out)
}

/// The listings in progress and the recent ones.
#[derive(Debug, Default)]
pub(super) struct ChildNameCache(Mutex<Listings>);

#[derive(Debug, Default)]
struct Listings {
    /// By the node ID of the parent.
    by_parent: HashMap<u32, Weak<ChildNames>>,
    /// Each with its size when it was last used, which its pieces cannot exceed. The least recently used is first.
    recent: VecDeque<(Arc<ChildNames>, usize)>,
}

impl Listings {
    fn keep(&mut self, names: &Arc<ChildNames>, bytes: usize) {
        self.recent.retain(|(kept, _)| !Arc::ptr_eq(kept, names));
        if bytes <= RECENT_BYTES {
            self.recent.push_back((Arc::clone(names), bytes));
        }
        while self.recent.iter().map(|(_, bytes)| bytes).sum::<usize>() > RECENT_BYTES {
            self.recent.pop_front();
        }
    }
}

impl ChildNameCache {
    /// Returns the encoded names that all readers of `parent` share, creating an empty set if there is none.
    /// `bytes` is the size of the complete listing.
    pub(super) fn get_or_create(&self, parent: u32, bytes: usize) -> Arc<ChildNames> {
        let mut listings = self.0.lock();
        let names = listings.by_parent.get(&parent).and_then(Weak::upgrade).unwrap_or_else(|| {
            // Remove the entries of listings that have been freed.
            listings.by_parent.retain(|_, names| names.strong_count() > 0);
            let names = Arc::<ChildNames>::default();
            listings.by_parent.insert(parent, Arc::downgrade(&names));
            names
        });
        listings.keep(&names, bytes);
        names
    }

    /// Records that a child was added, removed or replaced at `position` in the child list of `parent`.
    #[inline(always)]
    pub(super) fn invalidate(&mut self, parent: u32, position: usize) {
        let all = &self.0.get_mut().by_parent;
        if !all.is_empty()
            && let Some(names) = all.get(&parent).and_then(Weak::upgrade)
        {
            names.invalidate(position);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_most_recent_listings_that_fit_are_kept() {
        let cache = ChildNameCache::default();
        let list = |parent, bytes| Arc::downgrade(&cache.get_or_create(parent, bytes));
        let third = RECENT_BYTES / 3;
        let listings = [list(1, third), list(2, third), list(3, third), list(1, third), list(4, third)];
        let too_large = list(5, RECENT_BYTES + 1);
        assert_eq!(listings.map(|names| names.strong_count()), [1, 0, 1, 1, 1]);
        assert_eq!(too_large.strong_count(), 0);
    }
}

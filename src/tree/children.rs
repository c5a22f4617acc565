//! Names of the children of large parents as answers have them: encoded once, shared by all who list them.
//!
//! A listing is made in steps, each under a hold of the tree of its own. What changes between two steps makes the
//! pieces that it touches anew: when the last step ends, all pieces are of that moment.
//!
//! # Invariants
//!
//! * A piece has the names at its positions in the parent's list. Whatever changes a position says so.
//! * Nothing is kept of a parent that nobody lists.

use crate::jute::Writer;
use crate::limits::NAMES_IN_A_PIECE;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Names of one parent's children, as far as they are made. Whoever waits for the rest holds it.
#[derive(Debug, Default)]
pub struct ChildNames(Mutex<Pieces>);

#[derive(Debug, Default)]
struct Pieces {
    list: Vec<Option<Bytes>>,
    /// Pieces made since the listing was complete last.
    made: usize,
}

impl ChildNames {
    /// Makes up to `limit` missing pieces; all of them, if none is missing then.
    pub(super) fn make(
        &self,
        children: &[u32],
        limit: usize,
        encode: impl Fn(&[u32]) -> Bytes,
    ) -> Option<Vec<Bytes>> {
        let mut pieces = self.0.lock();
        let Pieces { list, made } = &mut *pieces;
        list.resize(children.len().div_ceil(NAMES_IN_A_PIECE), None);
        // Twice as many for each time that the whole was made: it ends however fast children come and go.
        let doublings = (*made / list.len().max(1)).min(16);
        let mut left = limit.saturating_mul(1 << doublings);
        for (piece, children) in list.iter_mut().zip(children.chunks(NAMES_IN_A_PIECE)) {
            if piece.is_none() {
                left = left.checked_sub(1)?;
                *piece = Some(encode(children));
                *made += 1;
            }
        }
        *made = 0;
        Some(list.iter().flatten().cloned().collect())
    }

    /// The child at a position is another one, or none any more.
    fn changed(&self, position: usize) {
        if let Some(piece) = self.0.lock().list.get_mut(position / NAMES_IN_A_PIECE) {
            *piece = None;
        }
    }
}

pub(super) fn encode_names<'n>(children: &[u32], name: impl Fn(u32) -> &'n [u8]) -> Bytes {
    let mut out = Vec::with_capacity(children.iter().map(|child| name(*child).len() + 4).sum());
    let mut w = Writer::new(&mut out);
    for child in children {
        // Names come from texts, so none is ever replaced by the default.
        w.string(Some(std::str::from_utf8(name(*child)).unwrap_or_default()));
    }
    Bytes::from(out)
}

/// The names that somebody is listing, by the parent's number.
#[derive(Debug, Default)]
pub(super) struct Listed(Mutex<HashMap<u32, Weak<ChildNames>>>);

impl Listed {
    /// Those of a parent, made by all of its readers together.
    pub(super) fn of(&self, parent: u32) -> Arc<ChildNames> {
        let mut all = self.0.lock();
        if let Some(names) = all.get(&parent).and_then(Weak::upgrade) {
            return names;
        }
        all.retain(|_, names| names.strong_count() > 0);
        let names = Arc::<ChildNames>::default();
        all.insert(parent, Arc::downgrade(&names));
        names
    }

    /// Something else is at a position of a parent's list, or nothing.
    #[inline]
    pub(super) fn changed(&mut self, parent: u32, position: usize) {
        let all = self.0.get_mut();
        if !all.is_empty()
            && let Some(names) = all.get(&parent).and_then(Weak::upgrade)
        {
            names.changed(position);
        }
    }
}

//! Lets the replies that wait for their clients share one copy of a large znode's data.
//!
//! Their memory then depends on the data that is being read, and not on the number of reads, so no reader has
//! to wait or be disconnected. A copy is freed with the last reply that contains it.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

/// The copies, by the address of the original in the tree.
#[derive(Default)]
pub(super) struct SharedValues(Mutex<HashMap<usize, Weak<Vec<u8>>>>);

struct Value(Arc<Vec<u8>>);

impl AsRef<[u8]> for Value {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl SharedValues {
    /// Returns a copy of `data`, and the number of bytes that were reused instead of allocated.
    pub(super) fn share(&self, data: &[u8]) -> (Bytes, usize) {
        let address = data.as_ptr().addr();
        let known = self.0.lock().get(&address).and_then(Weak::upgrade);
        // The address may hold other data by now.
        if let Some(copy) = known.filter(|copy| copy.as_slice() == data) {
            return (Bytes::from_owner(Value(copy)), data.len());
        }
        let copy = Arc::new(data.to_vec());
        let mut copies = self.0.lock();
        if copies.len() == copies.capacity() {
            copies.retain(|_, copy| copy.strong_count() > 0);
            // The spare room amortizes the cost of that pass.
            let live = copies.len();
            copies.reserve(live);
        }
        copies.insert(address, Arc::downgrade(&copy));
        (Bytes::from_owner(Value(copy)), 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_reused_only_while_it_is_in_use_and_current() {
        let values = SharedValues::default();
        let mut data = [1; 4];
        let (first, _) = values.share(&data);
        assert_eq!(values.share(&data), (first.clone(), 4));
        data.fill(2);
        assert_eq!(values.share(&data), (Bytes::from_static(&[2; 4]), 0));
        assert_eq!(values.share(&data).1, 0);
        assert_eq!(*first, [1; 4]);
    }
}

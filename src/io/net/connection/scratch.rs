//! The buffers that a connection borrows from its thread for one poll.

use std::cell::RefCell;

use crate::limits::READ_BUFFER;

/// Maximum capacity of an output buffer that a worker thread keeps for reuse, in bytes. Larger buffers are
/// freed.
const SCRATCH_OUT_KEPT: usize = 1 << 20;

/// The I/O buffers of one worker thread, shared by all connections that run on it.
pub(super) struct Scratch {
    /// The destination of socket reads.
    pub input: Box<[u8]>,
    /// An empty buffer with spare capacity. It is lent to the service to collect the replies for the
    /// connection being polled.
    pub output: Vec<u8>,
}

thread_local! {
    /// The current thread's buffers.
    pub(super) static SCRATCH: RefCell<Scratch> = RefCell::new(Scratch {
        input: vec![0; READ_BUFFER].into_boxed_slice(),
        output: Vec::with_capacity(READ_BUFFER),
    });
}

impl Scratch {
    /// Recycles `buffer` as the output buffer if it is larger than the current one but no larger than
    /// `SCRATCH_OUT_KEPT`. Otherwise the buffer is freed.
    pub(super) fn recycle(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() > self.output.capacity() && buffer.capacity() <= SCRATCH_OUT_KEPT {
            buffer.clear();
            self.output = buffer;
        }
    }
}

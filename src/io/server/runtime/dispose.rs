//! Frees large data structures on a separate thread.
//!
//! Freeing a tree of 20 million znodes takes seconds, which is too long to block the core loop or a link.

/// Drops `value` on a new thread.
pub(crate) fn dispose<T: Send + 'static>(value: T) {
    // If the thread cannot be spawned, the closure and `value` are dropped on this thread instead.
    let _ = std::thread::Builder::new().name("dispose".to_owned()).spawn(move || drop(value));
}

//! Reads or changes many znodes with one round trip for each window of [`WALK_AHEAD`].

use super::limits::WALK_AHEAD;
use crate::client::{Blocking, pipeline};

/// Runs `request` for each item, and yields the items with their replies, in order.
///
/// The requests of a window are sent together and in order, so its writes can share a sync of the log. A window
/// is sent only when the caller asks for its first reply. If the caller stops at an error, the rest of that window
/// may therefore have taken effect, but no later request has.
pub(crate) fn in_windows<I: IntoIterator, T>(
    session: &Blocking,
    items: I,
    request: impl AsyncFn(&I::Item) -> T,
) -> impl Iterator<Item = (I::Item, T)> {
    let mut items = items.into_iter().fuse();
    let windows = std::iter::from_fn(move || {
        let window: Vec<I::Item> = items.by_ref().take(WALK_AHEAD).collect();
        let replies = session.wait(pipeline(window.iter().map(|item| request(item))));
        (!window.is_empty()).then(|| window.into_iter().zip(replies))
    });
    windows.flatten()
}

//! Sends many requests without waiting for each reply.

use std::future::poll_fn;
use std::task::Poll;

/// Runs the futures of [`Client`](super::Client) methods concurrently, and returns their outputs in order.
///
/// The futures are polled in order within one task. Their first requests are therefore sent in that order, and
/// a server executes the requests of a session in the order in which it receives them.
///
/// Each wake-up polls all unfinished futures, so this suits dozens of requests, but not thousands.
pub async fn pipeline<F: Future>(requests: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut slots: Vec<_> = requests.into_iter().map(|request| (Box::pin(request), None)).collect();
    poll_fn(|cx| {
        let mut progress = Poll::Ready(());
        for (request, output) in slots.iter_mut().filter(|(_, output)| output.is_none()) {
            match request.as_mut().poll(cx) {
                Poll::Ready(reply) => *output = Some(reply),
                Poll::Pending => progress = Poll::Pending,
            }
        }
        progress
    })
    .await;
    slots.into_iter().filter_map(|(_, output)| output).collect()
}

//! The task that runs a client connection, and moves it to another runtime when the service asks for that.
//!
//! The server uses this to move the connections of clients that are over their fair-share limit to a
//! lower-priority thread, and back again.
//!
//! A connection moves only between two polls. No wakeup is lost, because a newly spawned task is always
//! polled once. The socket stays registered with the I/O driver of the runtime that accepted it.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite};

use super::connection::Connection;
use super::service::Service;

/// A future that completes when the connection has closed or has moved to a task on another runtime.
pub(super) struct ConnectionTask<S, V: Service>(Option<Connection<S, V>>);

impl<S, V: Service> ConnectionTask<S, V> {
    pub(crate) fn new(connection: Connection<S, V>) -> Self {
        ConnectionTask(Some(connection))
    }
}

impl<S, V> Future for ConnectionTask<S, V>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    V: Service,
{
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(connection) = &mut self.0 else { return Poll::Ready(()) };
        let Some(runtime) = connection.target_runtime() else { return Pin::new(connection).poll(cx) };
        runtime.spawn(ConnectionTask(self.0.take()));
        Poll::Ready(())
    }
}

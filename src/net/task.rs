//! The task of a connection, which moves to the runtime that its service names.
//!
//! # Invariants
//!
//! * A connection moves between two polls, and its new task polls it at once: no wake is lost.
//! * Its socket stays registered with the runtime that accepted it.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite};

use super::connection::Connection;
use super::service::Service;

/// Ready when the connection has ended or moved.
pub(super) struct ConnectionTask<S, V: Service>(Option<Connection<S, V>>);

impl<S, V: Service> ConnectionTask<S, V> {
    pub fn new(connection: Connection<S, V>) -> Self {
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
        let Some(runtime) = connection.moves_to() else { return Pin::new(connection).poll(cx) };
        runtime.spawn(ConnectionTask(self.0.take()));
        Poll::Ready(())
    }
}

//! A small HTTP/1.1 server built on hyper, used by the admin server and the metrics endpoint.
//!
//! | module | purpose |
//! |---|---|
//! | [`listener`] | binds a port, accepts connections and performs TLS handshakes |
//! | `connection` | serves the requests of one connection |
//! | [`target`] | decodes and validates paths and queries |
//! | [`request`] | the request type |
//! | [`reply`] | the reply type |
//! | `pace` | the deadline of a connection |
//!
//! Requests are answered by an [`HttpHandler`], which runs on blocking threads with limited concurrency.
//!
//! # Invariants
//!
//! * Header size, buffered body size, the number of connections, the number of concurrent replies and the
//!   duration of each phase are all limited (see [`crate::limits`]).
//! * A path is percent-decoded exactly once. A request whose path has dot segments or control characters is
//!   rejected before it reaches the handler.
//! * The peer address is always taken from the socket. Forwarding headers are ignored.
//! * A streamed request body is read only if the handler asks for it.

mod connection;
pub(crate) mod listener;
mod pace;
pub(crate) mod reply;
pub(crate) mod request;
pub mod target;
#[cfg(test)]
mod tests;

pub use hyper::Method;
pub(crate) use hyper::StatusCode;
pub use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
pub(crate) use listener::{HttpListener, HttpSecurity, serve};
pub(crate) use reply::{Reply, ReplyBody};
pub use request::{Body, HttpRequest};

use crate::auth::sasl::AuthRefusal;
use std::net::SocketAddr;

/// Whether a request and its reply are buffered or streamed. This depends only on the method and the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum TransferMode {
    /// The request body is limited in size and is read completely before the handler is called.
    #[default]
    Buffered,
    /// The handler reads the request body itself, or the reply is long. The request may take up to
    /// [`HTTP_STREAM_MS`](crate::limits::HTTP_STREAM_MS) milliseconds, provided that data keeps flowing. Once
    /// a streamed reply has started, only the stall timeout applies.
    Streamed,
}

/// Answers the requests that arrive on an HTTP port.
pub(crate) trait HttpHandler: Send + Sync + 'static {
    /// Answers a request. This runs on a blocking thread, and only a few calls run concurrently.
    fn answer(&self, asked: HttpRequest) -> Reply;

    /// Returns whether a request is buffered or streamed.
    fn transfer_mode(&self, _method: &Method, _path: &str) -> TransferMode {
        TransferMode::Buffered
    }

    /// Answers a request that needs neither blocking work nor a request body, such as a health probe. Returns
    /// `None` for all other requests.
    ///
    /// This bypasses the concurrency limit, so it works even when the port is busy. It must not block.
    fn answer_immediately(&self, _method: &Method, _path: &str) -> Option<Reply> {
        None
    }

    /// Reports that a client connected without TLS to a port that accepts both HTTP and HTTPS.
    fn plaintext_accepted(&self) {}

    /// Reports that a TLS handshake was refused.
    fn tls_refused(&self, _peer: SocketAddr, _refusal: &AuthRefusal) {}
}

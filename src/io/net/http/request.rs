//! HTTP requests, as passed to a handler.
//!
//! A streamed body is requested from the client only when the handler first reads it. Until then, a client
//! that sent `Expect: 100-continue` is not told to continue.

use std::io::{self, Read};
use std::net::SocketAddr;

use bytes::{Buf as _, Bytes};
use hyper::Method;
use hyper::header::{AsHeaderName, HeaderMap};
use tokio::sync::{mpsc, oneshot};

use crate::os::local_peer::LocalPeer;
use crate::tls::X509Identity;

#[derive(Debug)]
pub struct HttpRequest {
    pub method: Method,
    /// The percent-decoded path. It has no dot segments or control characters.
    pub path: String,
    /// The decoded query parameters, in their original order.
    pub query: Vec<(String, String)>,
    pub headers: HeaderMap,
    pub body: Body,
    /// The client's address, taken from the socket.
    pub peer: SocketAddr,
    /// The connection, if it uses loopback.
    pub local_peer: Option<LocalPeer>,
    /// Whether the request arrived over TLS.
    pub secure: bool,
    /// The identity from the client's certificate, if it presented one.
    pub certificate: Option<X509Identity>,
}

impl HttpRequest {
    /// Returns the value of the first query parameter with this name.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of a header, provided that the header appears exactly once and contains only visible
    /// ASCII characters.
    pub(crate) fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        let mut all = self.headers.get_all(name).iter();
        let first = all.next()?;
        first.to_str().ok().filter(|_| all.next().is_none())
    }
}

/// The body of a request.
#[derive(Debug, Default)]
pub struct Body {
    ready: Bytes,
    stream: Option<BodyStream>,
}

/// The part of a streamed body that the handler has not received yet.
#[derive(Debug)]
struct BodyStream {
    /// Tells the connection to start reading the body. The first read takes this sender and sends the signal.
    start: Option<oneshot::Sender<()>>,
    parts: mpsc::Receiver<io::Result<Bytes>>,
}

impl Body {
    /// Creates a body that is already in memory.
    pub(crate) fn whole(bytes: Bytes) -> Body {
        Body { ready: bytes, stream: None }
    }

    /// Creates a body whose chunks arrive on `parts` after a signal has been sent on `ask`.
    pub(super) fn streamed(ask: oneshot::Sender<()>, parts: mpsc::Receiver<io::Result<Bytes>>) -> Body {
        Body { ready: Bytes::new(), stream: Some(BodyStream { start: Some(ask), parts }) }
    }
}

impl Read for Body {
    /// Reads from the body. For a streamed body, this blocks until the next chunk arrives.
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty() {
            let Some(rest) = &mut self.stream else { return Ok(0) };
            if let Some(ask) = rest.start.take() {
                // Sending fails if the connection has closed. In that case `parts` is closed too.
                let _ = ask.send(());
            }
            match rest.parts.blocking_recv() {
                Some(Ok(part)) => self.ready = part,
                Some(Err(e)) => return Err(e),
                None => return Ok(0),
            }
        }
        let n = self.ready.len().min(into.len());
        let (part, _) = into.split_at_mut(n);
        self.ready.copy_to_slice(part);
        Ok(n)
    }
}

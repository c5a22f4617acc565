//! Serves one HTTP connection: converts hyper's requests to [`HttpRequest`], calls the handler and sends its
//! replies.
//!
//! # Invariants
//!
//! * Only a few handler calls run concurrently on each port. A request that waits too long for its turn gets
//!   status 503.
//! * The number of large replies held in memory until their clients have read them is limited. Further ones
//!   are replaced by status 503.
//! * A connection is closed when its deadline passes. If it has not sent a request by then, it first gets
//!   status 408.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::header::{CONTENT_LENGTH, HeaderValue, RETRY_AFTER, STRICT_TRANSPORT_SECURITY};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::pace::ConnectionDeadline;
use super::reply::{Reply, ReplyBody};
use super::request::{Body, HttpRequest};
use super::target;
use super::{HttpHandler, TransferMode};
use crate::limits::{
    HTTP_ANSWERS, HTTP_BODY_BYTES, HTTP_BODY_MS, HTTP_HEAD_BYTES, HTTP_HEADERS, HTTP_QUEUE_TIMEOUT_MS,
    HTTP_STALL_MS,
};
use crate::os::local_peer::LocalPeer;
use crate::tls::X509Identity;

/// Minimum size, in bytes, of a response that counts toward [`HTTP_LARGE_ANSWERS`].
const HTTP_LARGE: usize = 256 << 10;

/// Maximum number of large responses that may be held in memory while their clients read them. A request for
/// a further one gets status 503.
const HTTP_LARGE_ANSWERS: usize = 8;

/// Maximum number of bytes of a response body that are passed to the connection at a time.
const HTTP_CHUNK: usize = 64 << 10;

/// Maximum number of buffered chunks of a streamed body, such as a snapshot upload or download. When the
/// buffer is full, the producer waits.
const HTTP_CHUNKS_AHEAD: usize = 4;

/// The value of the `Strict-Transport-Security` header, the same as in ZooKeeper's admin server.
const HSTS_POLICY: &str = "max-age=86400; includeSubDomains";

/// The state shared by all connections of one HTTP port.
pub(super) struct PortContext {
    pub handler: Arc<dyn HttpHandler>,
    idle: Duration,
    /// Limits the number of concurrent handler calls.
    handler_permits: Arc<Semaphore>,
    /// Limits the number of large replies that are being sent.
    large_reply_permits: Arc<Semaphore>,
}

impl PortContext {
    pub(crate) fn new(site: Arc<dyn HttpHandler>, idle: Duration) -> PortContext {
        let turns = Semaphore::new(HTTP_ANSWERS);
        let large = Semaphore::new(HTTP_LARGE_ANSWERS);
        PortContext {
            handler: site,
            idle,
            handler_permits: Arc::new(turns),
            large_reply_permits: Arc::new(large),
        }
    }

    async fn take_turn(&self, queueing: Queueing) -> Option<OwnedSemaphorePermit> {
        let permits = Arc::clone(&self.handler_permits);
        let limit = Duration::from_millis(HTTP_QUEUE_TIMEOUT_MS);
        match queueing {
            Queueing::Allowed => tokio::time::timeout(limit, permits.acquire_owned()).await.ok()?.ok(),
            Queueing::Refused => permits.try_acquire_owned().ok(),
        }
    }
}

/// Whether the requests of a connection may wait for their turn.
#[derive(Debug, Clone, Copy)]
pub(super) enum Queueing {
    Allowed,
    Refused,
}

/// The client of a connection.
struct HttpCaller {
    peer: SocketAddr,
    local_peer: Option<LocalPeer>,
    secure: bool,
    certificate: Option<X509Identity>,
    queueing: Queueing,
}

/// Serves the requests of one connection. `tls` is `None` for plaintext. For TLS it holds the identity from
/// the client's certificate, if there is one.
pub(super) async fn run<S>(
    stream: S,
    peer: SocketAddr,
    local_peer: Option<LocalPeer>,
    tls: Option<Option<X509Identity>>,
    queueing: Queueing,
    context: Arc<PortContext>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let pace = Arc::new(ConnectionDeadline::new(context.idle));
    let caller = Arc::new(HttpCaller {
        peer,
        local_peer,
        secure: tls.is_some(),
        certificate: tls.flatten(),
        queueing,
    });
    let service = {
        let pace = Arc::clone(&pace);
        service_fn(move |request| {
            let context = Arc::clone(&context);
            let caller = Arc::clone(&caller);
            let pace = Arc::clone(&pace);
            async move { Ok::<_, Infallible>(answer(request, &context, &caller, pace).await) }
        })
    };
    let mut builder = http1::Builder::new();
    // Disable hyper's own header timeout, because `ConnectionDeadline` covers all phases.
    builder.max_buf_size(HTTP_HEAD_BYTES).max_headers(HTTP_HEADERS).header_read_timeout(None);
    // Probes that pipe a request into `nc` or `socat` close their sending side before they read the answer.
    builder.half_close(true);
    let mut connection = builder.serve_connection(TokioIo::new(stream), service);
    let asked = tokio::select! {
        // An error here affects only this client, and hyper has already sent it an error status if possible.
        _ = &mut connection => return,
        asked = pace.expired() => asked,
    };
    if !asked {
        let mut stream = connection.into_parts().io.into_inner();
        let written = stream
            .write_all(b"HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        // Ignore errors, because the client may have disconnected.
        let _ = tokio::time::timeout(Duration::from_millis(HTTP_STALL_MS), written).await;
    }
}

async fn answer(
    request: Request<Incoming>,
    context: &Arc<PortContext>,
    caller: &HttpCaller,
    pace: Arc<ConnectionDeadline>,
) -> Response<ResponseBody> {
    let is_head = request.method() == Method::HEAD;
    let reply = match dispatch(request, context, caller, &pace).await {
        Ok(reply) | Err(reply) => reply,
    };
    let mut response = respond(reply, is_head, context, pace);
    if caller.secure {
        response.headers_mut().insert(STRICT_TRANSPORT_SECURITY, HeaderValue::from_static(HSTS_POLICY));
    }
    response
}

/// Validates a request and passes it to the handler. `Err` holds an error reply that this module generated in
/// place of the handler's.
async fn dispatch(
    request: Request<Incoming>,
    context: &Arc<PortContext>,
    caller: &HttpCaller,
    pace: &ConnectionDeadline,
) -> Result<Reply, Reply> {
    let (head, incoming) = request.into_parts();
    let uri = &head.uri;
    let target = target::parse(uri.path(), uri.query());
    let target = target.map_err(|what| Reply::text(StatusCode::BAD_REQUEST, format!("{what}\n")))?;
    if let Some(reply) = context.handler.answer_immediately(&head.method, &target.path) {
        pace.request_started(false);
        return Ok(reply);
    }
    let taken = context.handler.transfer_mode(&head.method, &target.path);
    pace.request_started(taken == TransferMode::Streamed);
    let (body, pump) = match taken {
        TransferMode::Buffered => (Body::whole(read_body(incoming).await?), None),
        TransferMode::Streamed => {
            let (ask, asked) = oneshot::channel();
            let (parts, received) = mpsc::channel(HTTP_CHUNKS_AHEAD);
            (Body::streamed(ask, received), Some(pump(incoming, asked, parts)))
        }
    };
    let asked = HttpRequest {
        method: head.method,
        path: target.path,
        query: target.query,
        headers: head.headers,
        body,
        peer: caller.peer,
        local_peer: caller.local_peer,
        secure: caller.secure,
        certificate: caller.certificate.clone(),
    };
    let turn = context.take_turn(caller.queueing).await.ok_or_else(busy)?;
    let site = Arc::clone(&context.handler);
    let mut work = tokio::task::spawn_blocking(move || {
        // The permit moves into the closure, so that it stays taken even if the connection closes while the
        // handler is still running.
        let _turn = turn;
        site.answer(asked)
    });
    // Feed a streamed body to the handler while it runs. The handler may finish without reading all of it.
    let done = match pump {
        None => work.await,
        Some(pump) => tokio::select! {
            done = &mut work => done,
            () = pump => work.await,
        },
    };
    done.map_err(|_| {
        Reply::text(StatusCode::INTERNAL_SERVER_ERROR, "bug: the request handler failed unexpectedly\n")
    })
}

fn busy() -> Reply {
    Reply::text(StatusCode::SERVICE_UNAVAILABLE, "too many requests are in progress; try again later\n")
        .with(RETRY_AFTER, "1")
}

/// Returns the next chunk of a request body, or `None` at its end.
async fn next_chunk(incoming: &mut Incoming) -> Option<io::Result<Bytes>> {
    loop {
        let frame = poll_fn(|cx| Pin::new(&mut *incoming).poll_frame(cx)).await?;
        match frame.map(Frame::into_data) {
            Ok(Ok(data)) => return Some(Ok(data)),
            // Ignore trailers.
            Ok(Err(_)) => {}
            Err(e) => return Some(Err(io::Error::other(e))),
        }
    }
}

/// Reads a request body into memory, subject to the size and time limits.
async fn read_body(mut incoming: Incoming) -> Result<Bytes, Reply> {
    let refuse = |status, text: &str| Err(Reply::text(status, text));
    let announced = incoming.size_hint().lower();
    if announced > HTTP_BODY_BYTES as u64 {
        return refuse(StatusCode::PAYLOAD_TOO_LARGE, "the request body is too large\n");
    }
    let read = async {
        let mut body = BytesMut::new();
        while let Some(part) = next_chunk(&mut incoming).await {
            let Ok(part) = part else {
                return refuse(StatusCode::BAD_REQUEST, "the request body is incomplete or malformed\n");
            };
            if body.len() + part.len() > HTTP_BODY_BYTES {
                return refuse(StatusCode::PAYLOAD_TOO_LARGE, "the request body is too large\n");
            }
            body.extend_from_slice(&part);
        }
        Ok(body.freeze())
    };
    let read = tokio::time::timeout(Duration::from_millis(HTTP_BODY_MS), read).await;
    read.unwrap_or_else(|_| refuse(StatusCode::REQUEST_TIMEOUT, "timed out while reading the request body\n"))
}

/// Forwards a streamed request body to the handler, chunk by chunk.
async fn pump(mut incoming: Incoming, asked: oneshot::Receiver<()>, parts: mpsc::Sender<io::Result<Bytes>>) {
    // Wait for the handler's first read. Polling the body makes hyper send `100 Continue`, which must not
    // happen for a request that the handler refuses.
    if asked.await.is_err() {
        return;
    }
    loop {
        let next =
            tokio::time::timeout(Duration::from_millis(HTTP_STALL_MS), next_chunk(&mut incoming)).await;
        let next = match next {
            Ok(Some(next)) => next,
            Ok(None) => return,
            Err(_) => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "timed out while reading the request body"))
            }
        };
        let broken = next.is_err();
        if parts.send(next).await.is_err() || broken {
            return;
        }
    }
}

/// Converts a [`Reply`] to a hyper response. A large reply is replaced by status 503 if too many are already
/// being sent.
fn respond(
    reply: Reply,
    is_head: bool,
    context: &PortContext,
    pace: Arc<ConnectionDeadline>,
) -> Response<ResponseBody> {
    let mut reply = reply;
    let mut large = None;
    if let ReplyBody::Bytes(bytes) = &reply.body
        && bytes.len() >= HTTP_LARGE
    {
        match Arc::clone(&context.large_reply_permits).try_acquire_owned() {
            Ok(permit) => large = Some(permit),
            Err(_) => reply = busy(),
        }
    }
    let length = match &reply.body {
        ReplyBody::Bytes(bytes) => Some(bytes.len() as u64),
        ReplyBody::Stream { length, .. } => *length,
    };
    let source = match reply.body {
        _ if is_head => BodySource::Bytes(Bytes::new()),
        ReplyBody::Bytes(bytes) => BodySource::Bytes(bytes),
        ReplyBody::Stream { from, .. } => BodySource::Parts(stream(from)),
    };
    let left = if is_head { Some(0) } else { length };
    let mut response = Response::new(ResponseBody { source, remaining: left, deadline: pace, _large: large });
    *response.status_mut() = reply.status;
    let headers = response.headers_mut();
    for (name, value) in reply.headers {
        headers.append(name, value);
    }
    // A reply to HEAD has no body, but reports the length that the body would have.
    if let (true, Some(length)) = (is_head, length) {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    response
}

/// Reads `from` on a dedicated thread, staying at most a few chunks ahead of the client.
fn stream(mut from: Box<dyn io::Read + Send>) -> mpsc::Receiver<io::Result<Bytes>> {
    let (parts, received) = mpsc::channel(HTTP_CHUNKS_AHEAD);
    let on_failure = parts.clone();
    let read = move || {
        loop {
            let mut chunk = Vec::new();
            let mut limited = (&mut from).take(HTTP_CHUNK as u64);
            let part = match limited.read_to_end(&mut chunk) {
                Ok(0) => return,
                Ok(_) => Ok(Bytes::from(chunk)),
                Err(e) => Err(e),
            };
            let broken = part.is_err();
            if parts.blocking_send(part).is_err() || broken {
                return;
            }
        }
    };
    if let Err(e) = std::thread::Builder::new().name("http-stream".to_owned()).spawn(read) {
        // An error aborts the response, so that the client cannot take an empty body for a complete one.
        let _ = on_failure.try_send(Err(e));
    }
    received
}

enum BodySource {
    Bytes(Bytes),
    Parts(mpsc::Receiver<io::Result<Bytes>>),
}

/// A response body in the form that hyper polls.
struct ResponseBody {
    source: BodySource,
    /// The number of bytes still to be sent, if known.
    remaining: Option<u64>,
    deadline: Arc<ConnectionDeadline>,
    /// The permit for a large reply, released when the body is dropped.
    _large: Option<OwnedSemaphorePermit>,
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let part = match &mut self.source {
            BodySource::Bytes(bytes) if bytes.is_empty() => return Poll::Ready(None),
            BodySource::Bytes(bytes) => Ok(bytes.split_to(bytes.len().min(HTTP_CHUNK))),
            BodySource::Parts(parts) => match parts.poll_recv(cx) {
                Poll::Ready(Some(part)) => {
                    self.deadline.chunk_sent();
                    part
                }
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Pending => return Poll::Pending,
            },
        };
        if let (Ok(part), Some(left)) = (&part, &mut self.remaining) {
            *left = left.saturating_sub(part.len() as u64);
        }
        Poll::Ready(Some(part.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining.map(SizeHint::with_exact).unwrap_or_default()
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        // hyper drops the body when it has taken the last chunk, so the idle timeout starts here.
        self.deadline.reply_finished();
    }
}

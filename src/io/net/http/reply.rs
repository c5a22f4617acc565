//! HTTP replies, as returned by a handler.
//!
//! The constructors add headers that forbid caching and content type sniffing.

use std::fmt;
use std::io::Read;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue, X_CONTENT_TYPE_OPTIONS};

/// An HTTP reply.
#[derive(Debug)]
pub(crate) struct Reply {
    pub status: StatusCode,
    /// The headers, except for those that describe the body's length.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    pub body: ReplyBody,
}

/// The body of an HTTP reply.
pub(crate) enum ReplyBody {
    /// A body that is held in memory.
    Bytes(Bytes),
    /// A body that is read on a dedicated thread, as fast as the client receives it.
    Stream {
        /// The length in bytes, if known.
        length: Option<u64>,
        /// The source of the data.
        from: Box<dyn Read + Send>,
    },
}

impl fmt::Debug for ReplyBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplyBody::Bytes(bytes) => write!(f, "{} bytes", bytes.len()),
            ReplyBody::Stream { length, .. } => write!(f, "a stream of {length:?} bytes"),
        }
    }
}

impl Reply {
    /// Creates a reply with the given content type.
    pub(crate) fn new(status: StatusCode, content_type: &'static str, body: ReplyBody) -> Reply {
        let headers = vec![
            (CONTENT_TYPE, HeaderValue::from_static(content_type)),
            (CACHE_CONTROL, HeaderValue::from_static("no-store")),
            (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        ];
        Reply { status, headers, body }
    }

    /// Creates a plain text reply.
    pub(crate) fn text(status: StatusCode, text: impl Into<String>) -> Reply {
        Reply::new(status, "text/plain; charset=utf-8", ReplyBody::Bytes(Bytes::from(text.into())))
    }

    /// Creates a JSON reply.
    pub(crate) fn json(status: StatusCode, text: impl Into<String>) -> Reply {
        Reply::new(status, "application/json", ReplyBody::Bytes(Bytes::from(text.into())))
    }

    /// Creates an HTML reply.
    pub(crate) fn html(status: StatusCode, text: impl Into<String>) -> Reply {
        Reply::new(status, "text/html; charset=utf-8", ReplyBody::Bytes(Bytes::from(text.into())))
    }

    /// Adds a header. The header is omitted if `value` is not a valid header value.
    #[must_use]
    pub(crate) fn with(mut self, name: HeaderName, value: &str) -> Reply {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.push((name, value));
        }
        self
    }
}

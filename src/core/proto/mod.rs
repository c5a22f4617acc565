//! The wire format of ZooKeeper's client protocol: the connect handshake, requests, replies and watch events.
//!
//! Each message is a *frame*: a 4-byte length followed by a body in Jute encoding. Decoded requests borrow
//! their paths and data from the frame instead of copying them. A reply is appended to the connection's
//! output buffer as one complete frame.

mod connect;
mod error_codes;
mod multi;
mod op;
mod reply;
mod request;

pub use connect::{ConnectRequest, ConnectResponse};
pub(crate) use error_codes::ErrorCodes;
pub use multi::MultiCursor;
pub use multi::{MULTI_END, MultiHeader, MultiOp, write_multi_end, write_multi_header};
pub(crate) use multi::{ReadPart, write_multi_error};
pub use op::OpCode;
pub use reply::{EventKind, FrameBuilder, ReplyHeader, WatcherEvent, error_reply, event_frame};
pub use request::WatcherType;
pub use request::{AddWatchMode, AuthSecret, CreateKind, Request, RequestHeader, SetWatches};

/// Reserved xids (ZooKeeper's `ClientCnxn`).
pub mod xid {
    /// A watch notification.
    pub const NOTIFICATION: i32 = -1;
    /// A ping and its reply.
    pub const PING: i32 = -2;
    /// An auth packet and its reply.
    pub const AUTH: i32 = -4;
    /// A `setWatches` request and its reply.
    pub const SET_WATCHES: i32 = -8;
}

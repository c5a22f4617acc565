//! The connect handshake: the first frame that a client sends, and the server's response. Neither has a
//! request or reply header.
//!
//! The response contains the read-only flag only if the request did. Clients from ZooKeeper 3.3 and older do
//! not send it.

use super::reply::FrameBuilder;
use crate::jute::{JuteError, Reader, Writer};
use crate::limits::PASSWORD_LENGTH;
use crate::types::SessionId;

/// ZooKeeper's `ConnectRequest`. The `Debug` output omits the password.
#[derive(Clone, PartialEq, Eq)]
pub struct ConnectRequest {
    /// Always 0 in existing clients.
    pub protocol_version: i32,
    /// The highest zxid that the client has seen. A server that has not reached it must refuse the
    /// connection.
    pub last_zxid_seen: i64,
    /// The requested session timeout in milliseconds.
    pub timeout: i32,
    /// The session to resume, or 0 to create a new one.
    pub session_id: i64,
    /// The password of the session to resume.
    pub password: Vec<u8>,
    /// Whether the client accepts a read-only server. `None` for clients older than 3.4.
    pub read_only: Option<bool>,
}

impl std::fmt::Debug for ConnectRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectRequest")
            .field("session_id", &SessionId(self.session_id))
            .field("last_zxid_seen", &self.last_zxid_seen)
            .field("timeout", &self.timeout)
            .field("read_only", &self.read_only)
            .finish_non_exhaustive()
    }
}

impl ConnectRequest {
    /// Decodes the body of a frame.
    pub fn decode(body: &[u8]) -> Result<ConnectRequest, JuteError> {
        let mut r = Reader::new(body);
        let protocol_version = r.i32()?;
        let last_zxid_seen = r.i64()?;
        let timeout = r.i32()?;
        let session_id = r.i64()?;
        let password = r.buffer()?.unwrap_or_default().to_vec();
        let read_only = if r.is_empty() { None } else { Some(r.bool()?) };
        Ok(ConnectRequest { protocol_version, last_zxid_seen, timeout, session_id, password, read_only })
    }

    /// Appends the request as a complete frame. Used by clients.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let frame = FrameBuilder::begin(out);
        let mut w = Writer::new(out);
        w.i32(self.protocol_version);
        w.i64(self.last_zxid_seen);
        w.i32(self.timeout);
        w.i64(self.session_id);
        w.buffer(Some(&self.password));
        if let Some(ro) = self.read_only {
            w.bool(ro);
        }
        frame.finish(out);
    }
}

/// ZooKeeper's `ConnectResponse`. The `Debug` output omits the password.
#[derive(Clone, PartialEq, Eq)]
pub struct ConnectResponse {
    /// The negotiated session timeout in milliseconds, or 0 if the session was refused.
    pub timeout: i32,
    /// The session id, or 0 if the session was refused and the client has to create a new one.
    pub session_id: i64,
    pub password: [u8; PASSWORD_LENGTH],
    /// Whether this server is read-only. If it is `None`, the flag is omitted from the frame.
    pub read_only: Option<bool>,
}

impl std::fmt::Debug for ConnectResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectResponse")
            .field("session_id", &SessionId(self.session_id))
            .field("timeout", &self.timeout)
            .field("read_only", &self.read_only)
            .finish_non_exhaustive()
    }
}

impl ConnectResponse {
    /// Creates the response for a session that cannot be resumed.
    pub fn refused(read_only: Option<bool>) -> ConnectResponse {
        ConnectResponse { timeout: 0, session_id: 0, password: [0; PASSWORD_LENGTH], read_only }
    }

    /// Appends the response as a complete frame.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let frame = FrameBuilder::begin(out);
        let mut w = Writer::new(out);
        // The first field is the protocol version.
        w.i32(0);
        w.i32(self.timeout);
        w.i64(self.session_id);
        w.buffer(Some(&self.password));
        if let Some(ro) = self.read_only {
            w.bool(ro);
        }
        frame.finish(out);
    }

    /// Decodes the body of a frame. Used by clients.
    pub fn decode(body: &[u8]) -> Result<ConnectResponse, JuteError> {
        let mut r = Reader::new(body);
        // Skip the protocol version.
        r.i32()?;
        let timeout = r.i32()?;
        let session_id = r.i64()?;
        let bytes = r.buffer()?.unwrap_or_default();
        let mut password = [0u8; PASSWORD_LENGTH];
        if bytes.len() == PASSWORD_LENGTH {
            password.copy_from_slice(bytes);
        }
        let read_only = if r.is_empty() { None } else { Some(r.bool()?) };
        Ok(ConnectResponse { timeout, session_id, password, read_only })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_read_only_byte_is_optional_both_ways() {
        for ro in [None, Some(false), Some(true)] {
            let req = ConnectRequest {
                protocol_version: 0,
                last_zxid_seen: 4,
                timeout: 30000,
                session_id: 0,
                password: vec![0; 16],
                read_only: ro,
            };
            let mut out = Vec::new();
            req.encode(&mut out);
            assert_eq!(ConnectRequest::decode(&out[4..]), Ok(req));
            let res = ConnectResponse { timeout: 4000, session_id: 7, password: [3; 16], read_only: ro };
            let mut out = Vec::new();
            res.encode(&mut out);
            assert_eq!(out.len(), 4 + 36 + usize::from(ro.is_some()));
            assert_eq!(ConnectResponse::decode(&out[4..]), Ok(res));
        }
    }
}

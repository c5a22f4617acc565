//! Clients that open sessions and authenticate with Kerberos (GSSAPI).
//!
//! Every authentication is a complete exchange with a fresh authenticator. These clients never replay a
//! token.

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::PathBuf;

use oxkeeper::kerberos::digest_md5::CLIENTS;
use oxkeeper::kerberos::initiator::{
    Initiator, InitiatorConfig, InitiatorCredentials, InitiatorStep, ServiceRule,
};
use oxkeeper_core::auth::sasl::AuthRefusal;

use super::environment::{HOST, SecureEnv};
use crate::session::Session;
use crate::wire::{self, Replies};

/// Op code of a SASL request.
pub const SASL: i32 = 102;

/// Opens sessions that all authenticate as the same principal.
pub struct Clients {
    initiator: Initiator,
}

impl Clients {
    /// Uses the client keytab and principal of the environment.
    pub fn new(secure_env: &SecureEnv) -> Self {
        Self::with_keytab(secure_env.client_keytab.clone(), secure_env.client())
    }

    /// Uses the given keytab and principal. Like Java's clients, these do not request mutual authentication.
    pub fn with_keytab(path: PathBuf, principal: String) -> Self {
        let credentials = InitiatorCredentials::Keytab { path, principal };
        let service = ServiceRule { canonicalize: false, ..ServiceRule::default() };
        let outward = InitiatorConfig { credentials, service, names: CLIENTS, mutual: false, fips: None };
        Self { initiator: Initiator::new(outward) }
    }

    /// Connects, authenticates and closes the session.
    pub fn log_in(&self, addr: SocketAddr) -> io::Result<()> {
        self.open(addr, 8 << 10)?.close()
    }

    /// Opens an authenticated session with a read buffer of `buffer` bytes.
    pub fn open(&self, addr: SocketAddr, buffer: usize) -> io::Result<Session> {
        let mut session = Session::open_sized(addr, buffer)?;
        self.authenticate(&mut session.stream, &mut session.replies).map(|_| session)
    }

    /// Authenticates once and returns the first token. Any further use of that token is a replay.
    pub fn record_token(&self, addr: SocketAddr) -> io::Result<Vec<u8>> {
        let mut session = Session::open_sized(addr, 8 << 10)?;
        let token = self.authenticate(&mut session.stream, &mut session.replies)?;
        session.close()?;
        Ok(token)
    }

    /// Runs the whole SASL exchange and returns its first token.
    pub fn authenticate(
        &self,
        stream: &mut (impl Read + Write),
        replies: &mut Replies,
    ) -> io::Result<Vec<u8>> {
        let mut conversation = self.initiator.begin(HOST).map_err(refused)?;
        let mut first = None;
        let mut from_server = None;
        let mut xid = 0;
        loop {
            let next = conversation.step(from_server.as_deref()).map_err(refused)?;
            let (token, last) = match next {
                InitiatorStep::Send(token) => (token, false),
                InitiatorStep::Last(token) => (token, true),
                InitiatorStep::Done => break,
            };
            xid += 1;
            from_server = exchange(stream, replies, xid, &token)?;
            first.get_or_insert(token);
            if last {
                break;
            }
        }
        first.ok_or_else(|| io::Error::other("a login without a token"))
    }
}

/// Sends a token and returns the token in the reply, if there is one.
fn exchange(
    stream: &mut (impl Read + Write),
    replies: &mut Replies,
    xid: i32,
    token: &[u8],
) -> io::Result<Option<Vec<u8>>> {
    stream.write_all(&wire::request(xid, SASL, |out| {
        out.buf(token);
    }))?;
    loop {
        if let Some(frame) = replies.frame() {
            let err = frame.get(12..16).and_then(|b| b.try_into().ok()).map_or(-1, i32::from_be_bytes);
            if err != 0 {
                return Err(io::Error::other(format!("the login was refused with error {err}")));
            }
            return Ok(frame.get(20..).filter(|token| !token.is_empty()).map(<[u8]>::to_vec));
        }
        replies.fill(stream)?;
    }
}

fn refused(refusal: AuthRefusal) -> io::Error {
    io::Error::other(format!("{}: {}", refusal.reason, refusal.detail))
}

//! *Call-backs*: a master asks the server at a learner's listed address whether a link is really its own.
//!
//! The question opens a separate connection to the election port, which is open in every role. It precedes SASL,
//! because it is needed only for learners that have not authenticated. With sizes in bytes:
//!
//! ```text
//! → MAGIC, the token of the link or zeros (8), end of stream
//! ← MAGIC, id (8), whether the token is the member's own (1), length (4), its server lines if so
//! ```
//!
//! ZooKeeper and 0.7.0 close the connection instead. ZooKeeper 3.4 does so only at the end of the stream.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};

use bytes::Buf as _;
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::{PeerAuth, PeerConnection};
use crate::config::quorum::Ensemble;
use crate::limits::PEER_NOTIFICATION_BYTES;
use crate::peer_proto::LinkToken;
use crate::types::ServerId;
use crate::zab::admission::{ServerLines, server_lines};

/// Read as the first field of an election connection, these bytes are a protocol version that does not exist.
pub(crate) const MAGIC: &[u8; 8] = b"\xffoxkown1";

/// What the election port and the quorum port have to know of each other for the admission of learners.
#[derive(Debug, Default)]
pub(crate) struct CallBacks {
    /// The token of the link that this member has dialed last.
    own_token: Mutex<Option<LinkToken>>,
    /// The configuration in each member's latest vote, and the address from which it came.
    votes: Mutex<BTreeMap<ServerId, (IpAddr, String)>>,
}

/// The answer to a call-back.
pub(crate) struct Reply {
    pub server: ServerId,
    pub is_own_link: bool,
    pub lines: ServerLines,
}

impl CallBacks {
    pub(crate) fn set_own_token(&self, token: LinkToken) {
        *self.own_token.lock() = Some(token);
    }

    /// `voter` must be a configured member, which bounds the table.
    pub(crate) fn record_vote(&self, voter: ServerId, from: IpAddr, config: &str) {
        self.votes.lock().insert(voter, (from, config.to_owned()));
    }

    /// Returns the server lines in the latest vote of `voter`, and the address from which it came.
    pub(crate) fn vote_of(&self, voter: ServerId) -> Option<(IpAddr, ServerLines)> {
        let (from, config) = self.votes.lock().get(&voter).cloned()?;
        Some((from, server_lines(config.as_bytes())))
    }

    /// Answers the question on a connection whose read buffer starts with [`MAGIC`].
    pub(crate) async fn answer(
        &self,
        mut conn: PeerConnection,
        me: ServerId,
        active: Option<&Ensemble>,
    ) -> io::Result<()> {
        conn.fill(MAGIC.len() + size_of::<LinkToken>()).await?;
        conn.read_buffer.advance(MAGIC.len());
        let token = LinkToken(conn.read_buffer.get_u64().to_be_bytes());
        let is_own_link = *self.own_token.lock() == Some(token);
        let lines = active.filter(|_| is_own_link).map(Ensemble::to_string).unwrap_or_default();
        let length = u32::try_from(lines.len()).map_err(io::Error::other)?.to_be_bytes();
        conn.write(
            &[&MAGIC[..], &me.0.to_be_bytes(), &[is_own_link.into()], &length, lines.as_bytes()].concat(),
        )
        .await
    }
}

/// Asks the election port at `address`, which belongs to `host`. Returns `None` if there is no valid answer.
pub(crate) async fn ask(
    auth: &PeerAuth,
    host: &str,
    address: SocketAddr,
    token: Option<LinkToken>,
) -> Option<Reply> {
    let stream = TcpStream::connect(address).await.ok()?;
    let mut conn = auth.encrypt_dialled(stream, host).await.ok()?;
    conn.write(&[*MAGIC, token.map(|token| token.0).unwrap_or_default()].concat()).await.ok()?;
    // Some proxies end both directions at once, so a member that is known to understand the question is spared this.
    if token.is_none() {
        conn.stream.shutdown().await.ok()?;
    }
    conn.fill(MAGIC.len() + size_of::<i64>() + 1 + size_of::<u32>()).await.ok()?;
    if conn.read_buffer.split_to(MAGIC.len()) != MAGIC[..] {
        return None;
    }
    let server = ServerId(conn.read_buffer.get_i64());
    let is_own_link = conn.read_buffer.get_u8() == 1;
    let length =
        Some(conn.read_buffer.get_u32() as usize).filter(|length| *length <= PEER_NOTIFICATION_BYTES)?;
    conn.fill(length).await.ok()?;
    Some(Reply { server, is_own_link, lines: server_lines(&conn.read_buffer[..length]) })
}

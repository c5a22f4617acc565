//! The notification that carries a vote in a leader election (ZooKeeper's `FastLeaderElection.ToSend`).
//!
//! Each version of the format extends the previous one:
//!
//! ```text
//! state (4)   leader (8)   zxid (8)   round (8)                    28 bytes: before 3.4
//! epoch (8)   version (4), ignored if the message ends here        40 bytes: 3.4
//! length (4) and text of the configuration                         version 2: since 3.5
//! summary of the sender's history                                  Oxkeeper only
//! ```
//!
//! # Invariants
//!
//! * The zxid and epoch in a vote describe what the candidate has on disk, never a write that is still
//!   pending.
//! * Bytes after the last known field are ignored, because a later version may add fields.

use super::BadPacket;
use crate::jute::{JuteError, Reader, Writer};
use crate::limits::PEER_NOTIFICATION_BYTES;
use crate::lineage::HistorySummary;
use crate::types::{ServerId, Zxid};
use std::sync::Arc;

/// The role of a member (ZooKeeper's `QuorumPeer.ServerState`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum PeerState {
    /// The member has no leader, and is taking part in an election.
    #[default]
    Looking,
    /// The member is a follower.
    Following,
    /// The member is the leader.
    Leading,
    /// The member is an observer, which follows the leader without voting.
    Observing,
}

impl PeerState {
    /// The number that represents this state on the wire.
    pub const fn number(self) -> i32 {
        match self {
            PeerState::Looking => 0,
            PeerState::Following => 1,
            PeerState::Leading => 2,
            PeerState::Observing => 3,
        }
    }

    /// Decodes a state, or returns `None` if the number is unknown.
    pub(crate) const fn from_number(number: i32) -> Option<PeerState> {
        Some(match number {
            0 => PeerState::Looking,
            1 => PeerState::Following,
            2 => PeerState::Leading,
            3 => PeerState::Observing,
            _ => return None,
        })
    }
}

/// The size of the oldest format, which has no epoch.
const LEN_BEFORE_3_4: usize = 28;
/// The size of the ZooKeeper 3.4 format, whose version field is ignored.
const LEN_3_4: usize = 40;

/// One member's vote, together with its state and its configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Notification {
    /// The state of the sender.
    pub state: PeerState,
    /// The candidate that the sender votes for.
    pub leader: ServerId,
    /// The candidate's last zxid.
    pub zxid: Zxid,
    /// The sender's election round.
    pub election_epoch: i64,
    /// The candidate's epoch.
    pub peer_epoch: i64,
    /// The text of the sender's configuration, or `None` if its format does not include one.
    pub config: Option<String>,
    /// The sender's own history, whichever candidate it votes for. It is sent only after a configuration.
    pub history: Option<Arc<HistorySummary>>,
}

impl Notification {
    /// Returns whether the sender takes part in an election without supporting any candidate.
    pub(crate) fn abstains(&self) -> bool {
        self.state == PeerState::Looking && self.zxid == Zxid(-1)
    }

    /// Appends the encoded notification to `out`. It uses version 2 if there is a configuration and version 1
    /// otherwise, because ZooKeeper cannot handle an empty configuration.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        w.i32(self.state.number());
        w.i64(self.leader.0);
        w.i64(self.zxid.0);
        w.i64(self.election_epoch);
        w.i64(self.peer_epoch);
        match &self.config {
            Some(config) => {
                w.i32(2);
                w.buffer(Some(config.as_bytes()));
                if let Some(history) = &self.history {
                    history.encode(out);
                }
            }
            None => w.i32(1),
        }
    }

    /// Decodes a notification, without its length prefix. Returns `None` if it is too short or has an unknown
    /// state. ZooKeeper ignores such messages, and the caller should too.
    ///
    /// # Errors
    ///
    /// Fails if the notification is too long or truncated, or if the length of its configuration is invalid.
    pub fn decode(bytes: &[u8]) -> Result<Option<Notification>, BadPacket> {
        if bytes.len() > PEER_NOTIFICATION_BYTES {
            let length = i64::try_from(bytes.len()).unwrap_or(i64::MAX);
            return Err(BadPacket::Length("a notification", length));
        }
        if bytes.len() < LEN_BEFORE_3_4 {
            return Ok(None);
        }
        let read = Notification::read(bytes)
            .map_err(|_| BadPacket::Form("a notification is truncated or malformed"))?;
        let Some(state) = PeerState::from_number(read.0) else { return Ok(None) };
        Ok(Some(Notification { state, ..read.1 }))
    }

    /// Reads all fields. The state is returned separately as a raw number, because it may be unknown.
    fn read(bytes: &[u8]) -> Result<(i32, Notification), JuteError> {
        let mut r = Reader::new(bytes);
        let state = r.i32()?;
        let leader = ServerId(r.i64()?);
        let zxid = Zxid(r.i64()?);
        let election_epoch = r.i64()?;
        let mut note = Notification {
            state: PeerState::Looking,
            leader,
            zxid,
            election_epoch,
            // The oldest format has no epoch field, so the epoch comes from the zxid. The shift is
            // arithmetic, as in Java, so a zxid of -1 gives an epoch of -1.
            peer_epoch: zxid.0 >> 32,
            config: None,
            history: None,
        };
        if bytes.len() > LEN_BEFORE_3_4 {
            note.peer_epoch = r.i64()?;
        }
        let version = if matches!(bytes.len(), LEN_BEFORE_3_4 | LEN_3_4) { 0 } else { r.i32()? };
        if version > 1 {
            let text = r.buffer()?.ok_or(JuteError::Null("config"))?;
            note.config = Some(String::from_utf8_lossy(text).into_owned());
            note.history = HistorySummary::read(&mut r).map(Arc::new);
        }
        Ok((state, note))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn note(config: Option<&str>) -> Notification {
        Notification {
            state: PeerState::Leading,
            leader: ServerId(3),
            zxid: Zxid(0x5_0000_0002),
            election_epoch: 7,
            peer_epoch: 6,
            config: config.map(str::to_owned),
            history: None,
        }
    }

    fn encoded(config: Option<&str>) -> Vec<u8> {
        let mut out = Vec::new();
        note(config).encode(&mut out);
        out
    }

    #[test]
    fn every_version_is_read() {
        let bytes = encoded(Some("version=0"));
        assert_eq!(bytes.len(), 44 + 9);
        assert_eq!(encoded(None).len(), LEN_3_4);
        assert_eq!(bytes[36..44], [&2i32.to_be_bytes()[..], &9i32.to_be_bytes()].concat());
        assert_eq!(Notification::decode(&bytes), Ok(Some(note(Some("version=0")))));
        assert_eq!(Notification::decode(&encoded(None)), Ok(Some(note(None))));
        let oldest = Notification { peer_epoch: 5, ..note(None) };
        assert_eq!(Notification::decode(&bytes[..28]), Ok(Some(oldest)));
        // In a message of 40 bytes, the version in the last four bytes is ignored, whatever its value.
        assert_eq!(Notification::decode(&bytes[..40]), Ok(Some(note(None))));
    }

    #[test]
    fn short_or_unknown_messages_are_ignored_and_truncated_ones_are_rejected() {
        let bytes = encoded(Some("version=0"));
        for n in 0..bytes.len() {
            let read = Notification::decode(&bytes[..n]);
            match n {
                0..28 => assert_eq!(read, Ok(None), "{n}"),
                28 | 40 => assert!(matches!(read, Ok(Some(_))), "{n}"),
                _ => assert!(read.is_err(), "{n}"),
            }
        }
        for state in [-1, 4, i32::MAX] {
            let foreign = [&state.to_be_bytes()[..], &bytes[4..]].concat();
            assert_eq!(Notification::decode(&foreign), Ok(None));
        }
        for length in [-1, -2, i32::MAX, 10] {
            let wrong = [&bytes[..40], &length.to_be_bytes(), b"version=0"].concat();
            assert!(Notification::decode(&wrong).is_err(), "{length}");
        }
        let more = [&bytes[..], b"more"].concat();
        assert_eq!(Notification::decode(&more), Ok(Some(note(Some("version=0")))));
        assert!(Notification::decode(&vec![0; PEER_NOTIFICATION_BYTES + 1]).is_err());
    }

    proptest! {
        #[test]
        fn notifications_round_trip(state in 0i32..4, a: i64, b: i64, c: i64, d: i64, config in proptest::option::of("\\PC{0,60}")) {
            let state = PeerState::from_number(state).unwrap();
            let sent = Notification { state, leader: ServerId(a), zxid: Zxid(b), election_epoch: c, peer_epoch: d, config, history: None };
            let mut bytes = Vec::new();
            sent.encode(&mut bytes);
            prop_assert_eq!(Notification::decode(&bytes), Ok(Some(sent)));
        }

        #[test]
        fn the_decoder_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let _ = Notification::decode(&bytes);
        }
    }
}

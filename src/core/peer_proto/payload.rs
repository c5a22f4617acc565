//! Encodes and decodes the payload of each type of packet.
//!
//! # Invariants
//!
//! * No decoder panics on any input, and none allocates more memory than the size of its input warrants.
//! * Trailing bytes are ignored where ZooKeeper ignores them, and rejected elsewhere.

use super::{Activation, BadPacket, ForwardedRequest, LearnerInfo, Revalidation, SessionMove, Touch};
use crate::jute::{Reader, Writer};
use crate::types::{ServerId, SessionId, Zxid};
use bytes::Bytes;

/// The protocol version of Oxkeeper, and of every ZooKeeper release since 3.4 (ZAB 1.0).
pub const PROTOCOL: i32 = 0x1_0000;

/// The encoded size of a session id and its timeout, in bytes.
const TOUCH: usize = 12;

fn short(what: &'static str) -> BadPacket {
    BadPacket::Form(what)
}

fn bytes(write: impl FnOnce(&mut Writer<'_, Vec<u8>>)) -> Bytes {
    let mut out = Vec::new();
    write(&mut Writer::new(&mut out));
    out.into()
}

/// Encodes a payload of one 32-bit number. In LEADERINFO this is the protocol version. In ACKEPOCH it is the
/// learner's `currentEpoch`, or -1 if the acknowledgement must not be counted.
pub fn encode_number(number: i32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// Decodes the payload of LEADERINFO or ACKEPOCH. See [`encode_number`].
///
/// # Errors
///
/// Fails if there are fewer than 4 bytes.
pub fn decode_number(data: &[u8]) -> Result<i32, BadPacket> {
    data.first_chunk()
        .map(|b| i32::from_be_bytes(*b))
        .ok_or(short("the payload of LEADERINFO or ACKEPOCH is shorter than 4 bytes"))
}

/// Encodes the payload of COMMITANDACTIVATE, which is the leader of the new configuration.
pub fn encode_designated(leader: ServerId) -> Bytes {
    Bytes::copy_from_slice(&leader.0.to_be_bytes())
}

/// Decodes the id of the designated leader. See [`encode_designated`].
///
/// # Errors
///
/// Fails if there are fewer than 8 bytes.
pub fn decode_designated(data: &[u8]) -> Result<ServerId, BadPacket> {
    let first = data.first_chunk().ok_or(short("the id of the designated leader is shorter than 8 bytes"))?;
    Ok(ServerId(i64::from_be_bytes(*first)))
}

impl LearnerInfo {
    /// The information that this server sends about itself.
    pub const fn ours(server: ServerId, config_version: i64) -> LearnerInfo {
        LearnerInfo { server: Some(server), protocol: PROTOCOL, config_version: Some(config_version) }
    }

    /// Encodes the fields that are present, which gives 8, 12 or 20 bytes. Without an id, the payload is
    /// empty.
    pub fn encode(&self) -> Bytes {
        bytes(|w| {
            let Some(server) = self.server else { return };
            w.i64(server.0);
            if self.protocol == 0 && self.config_version.is_none() {
                return;
            }
            w.i32(self.protocol);
            if let Some(version) = self.config_version {
                w.i64(version);
            }
        })
    }

    /// Decodes as many fields as are present, as ZooKeeper does. An empty payload means a learner without an
    /// id.
    ///
    /// # Errors
    ///
    /// Fails if the payload is not empty but has fewer than 8 bytes.
    pub fn decode(data: &Bytes) -> Result<LearnerInfo, BadPacket> {
        let mut r = Reader::new(data);
        let server = match r.i64() {
            Ok(id) => Some(ServerId(id)),
            Err(_) if data.is_empty() => None,
            Err(_) => return Err(short("the id of the learner is shorter than 8 bytes")),
        };
        let protocol = r.i32().unwrap_or(0);
        Ok(LearnerInfo { server, protocol, config_version: r.i64().ok() })
    }
}

impl ForwardedRequest {
    /// Encodes the session, the xid, the opcode and the body.
    pub fn encode(&self) -> Bytes {
        // With the exact capacity, neither the writes nor the conversion allocate again.
        let mut out = Vec::with_capacity(size_of::<i64>() + 2 * size_of::<i32>() + self.record.len());
        let mut w = Writer::new(&mut out);
        w.i64(self.session.0);
        w.i32(self.cxid);
        w.i32(self.op);
        w.raw(&self.record);
        out.into()
    }

    /// Decodes a forwarded request. The body shares the packet's memory, and is not validated until the
    /// request is admitted.
    ///
    /// # Errors
    ///
    /// Fails if there are fewer than 16 bytes.
    pub fn decode(data: &Bytes) -> Result<ForwardedRequest, BadPacket> {
        let mut r = Reader::new(data);
        let head = (|| Ok::<_, crate::jute::JuteError>((r.i64()?, r.i32()?, r.i32()?)))();
        let (session, cxid, op) = head.map_err(|_| short("a forwarded request is shorter than 16 bytes"))?;
        let record = data.slice(data.len() - r.remaining()..);
        Ok(ForwardedRequest { session: SessionId(session), cxid, op, record })
    }
}

impl Touch {
    /// Encodes a single session, as the payload of a learner's REVALIDATE.
    pub fn encode(&self) -> Bytes {
        Touch::encode_list(std::slice::from_ref(self))
    }

    /// Decodes a single session.
    ///
    /// # Errors
    ///
    /// Fails if there are fewer than 12 bytes.
    pub fn decode(data: &Bytes) -> Result<Touch, BadPacket> {
        touch(&mut Reader::new(data))
            .ok_or(short("a request to revalidate a session is shorter than 12 bytes"))
    }

    /// Encodes a list of sessions, as the payload of a learner's answer to a PING.
    pub fn encode_list(touches: &[Touch]) -> Bytes {
        let mut out = Vec::with_capacity(touches.len() * TOUCH);
        let mut w = Writer::new(&mut out);
        for touch in touches {
            w.i64(touch.session.0);
            w.i32(touch.timeout);
        }
        out.into()
    }

    /// Decodes a list of sessions.
    ///
    /// # Errors
    ///
    /// Fails if the last entry is truncated.
    pub fn decode_list(data: &Bytes) -> Result<Vec<Touch>, BadPacket> {
        if !data.len().is_multiple_of(TOUCH) {
            return Err(short("the last entry in a list of sessions is truncated"));
        }
        let mut r = Reader::new(data);
        Ok(std::iter::from_fn(|| touch(&mut r)).collect())
    }
}

fn touch(r: &mut Reader<'_>) -> Option<Touch> {
    Some(Touch { session: SessionId(r.i64().ok()?), timeout: r.i32().ok()? })
}

fn session_move(r: &mut Reader<'_>) -> Option<SessionMove> {
    Some(SessionMove { zxid: Zxid(r.i64().ok()?), last_write: Zxid(r.i64().ok()?) })
}

impl Revalidation {
    /// Encodes the session id, whether the session is valid, and its move.
    pub fn encode(&self) -> Bytes {
        bytes(|w| {
            w.i64(self.session.0);
            w.bool(self.valid);
            if let Some(moved) = self.moved {
                w.i64(moved.zxid.0);
                w.i64(moved.last_write.0);
            }
        })
    }

    /// Decodes the leader's reply to a REVALIDATE.
    ///
    /// # Errors
    ///
    /// Fails if there are fewer than 9 bytes.
    pub fn decode(data: &Bytes) -> Result<Revalidation, BadPacket> {
        let mut r = Reader::new(data);
        match (r.i64(), r.bool()) {
            (Ok(session), Ok(valid)) => {
                Ok(Revalidation { session: SessionId(session), valid, moved: session_move(&mut r) })
            }
            _ => Err(short("the reply to a session revalidation is shorter than 9 bytes")),
        }
    }
}

impl Activation {
    /// Encodes the designated leader and the transaction.
    pub fn encode(&self) -> Bytes {
        bytes(|w| {
            w.i64(self.leader.0);
            w.raw(&self.txn);
        })
    }

    /// Decodes the payload of INFORMANDACTIVATE. The transaction shares the packet's memory.
    ///
    /// # Errors
    ///
    /// Fails if there are fewer than 8 bytes.
    pub fn decode(data: &Bytes) -> Result<Activation, BadPacket> {
        let leader = decode_designated(data)?;
        Ok(Activation { leader, txn: data.slice(8..) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn every_version_of_learner_info_is_decoded() {
        let full = LearnerInfo::ours(ServerId(3), 0x1_0000_0001);
        let bytes = full.encode();
        assert_eq!(
            bytes[..],
            [&[0, 0, 0, 0, 0, 0, 0, 3, 0, 1, 0, 0][..], &[0, 0, 0, 1, 0, 0, 0, 1]].concat()
        );
        let known = |server: Option<i64>, protocol, config_version| LearnerInfo {
            server: server.map(ServerId),
            protocol,
            config_version,
        };
        for (length, expected) in [
            (20, full),
            (19, known(Some(3), PROTOCOL, None)),
            (12, known(Some(3), PROTOCOL, None)),
            (11, known(Some(3), 0, None)),
            (8, known(Some(3), 0, None)),
            (0, known(None, 0, None)),
        ] {
            let cut = bytes.slice(..length);
            assert_eq!(LearnerInfo::decode(&cut), Ok(expected), "{length}");
            if matches!(length, 20 | 12 | 8 | 0) {
                assert_eq!(expected.encode(), cut);
            }
        }
        assert!((1..8).all(|n| LearnerInfo::decode(&bytes.slice(..n)).is_err()));
    }

    #[test]
    fn truncated_payloads_are_rejected() {
        let cut = |n: usize| Bytes::from(vec![0; n]);
        assert!(
            (0..16).all(|n| ForwardedRequest::decode(&cut(n)).is_err())
                && ForwardedRequest::decode(&cut(16)).is_ok()
        );
        assert!((0..12).all(|n| Touch::decode(&cut(n)).is_err()) && Touch::decode(&cut(12)).is_ok());
        assert!(
            (0..9).all(|n| Revalidation::decode(&cut(n)).is_err()) && Revalidation::decode(&cut(9)).is_ok()
        );
        assert!((0..8).all(|n| Activation::decode(&cut(n)).is_err()) && Activation::decode(&cut(8)).is_ok());
        assert!((0..4).all(|n| decode_number(&cut(n)).is_err()) && decode_number(&cut(4)) == Ok(0));
        for n in 0..40 {
            assert_eq!(Touch::decode_list(&cut(n)).is_ok(), n % 12 == 0, "{n}");
        }
        assert_eq!(decode_designated(&encode_designated(ServerId(-1))), Ok(ServerId(-1)));
        assert_eq!(decode_number(&encode_number(-1)), Ok(-1));
    }

    proptest! {
        #[test]
        fn payloads_round_trip(a: i64, b: i32, c: i32, more in proptest::collection::vec(any::<u8>(), 0..30), yes: bool, list in proptest::collection::vec((any::<i64>(), any::<i32>()), 0..9)) {
            let request = ForwardedRequest { session: SessionId(a), cxid: b, op: c, record: Bytes::from(more.clone()) };
            prop_assert_eq!(ForwardedRequest::decode(&request.encode()), Ok(request));
            let moved = yes.then_some(SessionMove { zxid: Zxid(!a), last_write: Zxid(a / 2) });
            let word = Revalidation { session: SessionId(a), valid: yes, moved };
            prop_assert_eq!(Revalidation::decode(&word.encode()), Ok(word));
            let activation = Activation { leader: ServerId(a), txn: Bytes::from(more) };
            prop_assert_eq!(Activation::decode(&activation.encode()), Ok(activation));
            let touches: Vec<Touch> = list.into_iter().map(|(s, timeout)| Touch { session: SessionId(s), timeout }).collect();
            prop_assert_eq!(Touch::decode_list(&Touch::encode_list(&touches)), Ok(touches));
            let one = Touch { session: SessionId(a), timeout: b };
            prop_assert_eq!(Touch::decode(&one.encode()), Ok(one));
        }
    }
}

//! ZooKeeper's `QuorumAuthPacket`, which carries the SASL exchange at the start of a connection between two
//! servers.
//!
//! ```text
//! magic (8 bytes)   status (4)   token: length (4), -1 for none, and its bytes
//! ```
//!
//! The packet has no length prefix, so [`AuthPacket::decode`] reports how many bytes it needs.
//!
//! # Invariants
//!
//! * A token's length is checked against [`QUORUM_AUTH_TOKEN`] before the decoder waits for the token.
//! * Input that does not start with the magic number is not an attempt to authenticate, and none of it is
//!   consumed.

use crate::jute::{JuteError, Reader, Writer};
use crate::limits::QUORUM_AUTH_TOKEN;

/// The first 8 bytes of the packet: the value of `-0xa0dbcafecafe1234L` in Java. No other message with which
/// a server can open a connection starts with these bytes.
pub(crate) const MAGIC: i64 = 0x5f24_3501_3501_edcc;

/// The size of the header before the token, in bytes.
const HEAD: usize = 16;

/// The state of a SASL exchange.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AuthStatus {
    /// The exchange continues.
    InProgress,
    /// The connecting server has been authenticated.
    Success,
    /// Authentication has failed.
    Error,
}

impl AuthStatus {
    /// The number that represents this status on the wire.
    pub(crate) const fn number(self) -> i32 {
        match self {
            AuthStatus::InProgress => 0,
            AuthStatus::Success => 1,
            AuthStatus::Error => -1,
        }
    }

    /// Decodes a status. An unknown number is treated as `Error`, as in ZooKeeper.
    pub(crate) const fn from_number(number: i32) -> AuthStatus {
        match number {
            0 => AuthStatus::InProgress,
            1 => AuthStatus::Success,
            _ => AuthStatus::Error,
        }
    }
}

/// One message of the SASL exchange.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuthPacket {
    /// The state of the exchange.
    pub status: AuthStatus,
    /// The SASL token. On the wire, `None` is different from an empty token.
    pub token: Option<Vec<u8>>,
}

/// Why the input is not a valid [`AuthPacket`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BadAuthPacket {
    /// The input does not start with the magic number.
    NotAuth,
    /// The token's length is negative (other than -1) or exceeds the limit.
    Length(i32),
}

/// The result of decoding input that may be incomplete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Decoded {
    /// A complete packet, and the number of bytes that it occupied.
    Packet(AuthPacket, usize),
    /// The input is incomplete. At least this many bytes are needed in total.
    Incomplete(usize),
}

/// Returns whether the first 8 bytes from a server start a SASL exchange, or `None` if there are fewer than
/// 8.
pub(crate) fn is_auth(bytes: &[u8]) -> Option<bool> {
    bytes.first_chunk::<8>().map(|first| i64::from_be_bytes(*first) == MAGIC)
}

impl AuthPacket {
    /// Appends the encoded packet to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        w.i64(MAGIC);
        w.i32(self.status.number());
        w.buffer(self.token.as_deref());
    }

    /// Decodes a packet from the start of `bytes`.
    ///
    /// # Errors
    ///
    /// Fails if no further input could make `bytes` a valid packet.
    pub fn decode(bytes: &[u8]) -> Result<Decoded, BadAuthPacket> {
        match is_auth(bytes) {
            None => return Ok(Decoded::Incomplete(8)),
            Some(false) => return Err(BadAuthPacket::NotAuth),
            Some(true) => {}
        }
        let Ok((status, length)) = head(bytes) else { return Ok(Decoded::Incomplete(HEAD)) };
        let token = match length {
            -1 => None,
            _ => {
                let length = usize::try_from(length)
                    .ok()
                    .filter(|n| *n <= QUORUM_AUTH_TOKEN)
                    .ok_or(BadAuthPacket::Length(length))?;
                match bytes.get(HEAD..HEAD + length) {
                    Some(token) => Some(token.to_vec()),
                    None => return Ok(Decoded::Incomplete(HEAD + length)),
                }
            }
        };
        let taken = HEAD + token.as_ref().map_or(0, Vec::len);
        Ok(Decoded::Packet(AuthPacket { status: AuthStatus::from_number(status), token }, taken))
    }
}

/// Reads the status and the token's length from the header.
fn head(bytes: &[u8]) -> Result<(i32, i32), JuteError> {
    let mut r = Reader::new(bytes);
    r.i64()?;
    Ok((r.i32()?, r.i32()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Includes the packet that `SaslQuorumAuthLearner` sends in ZooKeeper 3.9.5: in progress, with an empty
    /// token.
    #[test]
    fn the_layout_matches_zookeeper() {
        let mut out = Vec::new();
        AuthPacket { status: AuthStatus::InProgress, token: Some(Vec::new()) }.encode(&mut out);
        assert_eq!(out.len(), HEAD);
        assert_eq!(out[..8], [0x5f, 0x24, 0x35, 0x01, 0x35, 0x01, 0xed, 0xcc]);
        assert_eq!(MAGIC, 0xa0db_cafe_cafe_1234_u64.cast_signed().wrapping_neg());
        assert_eq!(out[8..], [0; 8]);
        out.clear();
        AuthPacket { status: AuthStatus::Success, token: None }.encode(&mut out);
        assert_eq!(out[8..], [0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff]);
        out.clear();
        AuthPacket { status: AuthStatus::Error, token: None }.encode(&mut out);
        assert_eq!(out[8..12], [0xff; 4]);
    }

    #[test]
    fn invalid_input_is_rejected_from_the_header() {
        let head = |length: i32| {
            let mut bytes = MAGIC.to_be_bytes().to_vec();
            bytes.extend(0i32.to_be_bytes());
            bytes.extend(length.to_be_bytes());
            bytes
        };
        assert_eq!(AuthPacket::decode(&[]), Ok(Decoded::Incomplete(8)));
        assert_eq!(AuthPacket::decode(&[0; 8]), Err(BadAuthPacket::NotAuth));
        assert_eq!(AuthPacket::decode(&MAGIC.to_be_bytes()), Ok(Decoded::Incomplete(HEAD)));
        assert_eq!(AuthPacket::decode(&head(-2)), Err(BadAuthPacket::Length(-2)));
        assert_eq!(AuthPacket::decode(&head(i32::MAX)), Err(BadAuthPacket::Length(i32::MAX)));
        assert_eq!(AuthPacket::decode(&head(7)), Ok(Decoded::Incomplete(HEAD + 7)));
        assert!(matches!(AuthPacket::decode(&head(-1)), Ok(Decoded::Packet(_, HEAD))));
        assert_eq!(is_auth(&[0; 7]), None);
    }

    proptest! {
        #[test]
        fn packets_round_trip(status in -1i32..2, token in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..99)), more in 0usize..5) {
            let packet = AuthPacket { status: AuthStatus::from_number(status), token };
            let mut bytes = Vec::new();
            packet.encode(&mut bytes);
            let length = bytes.len();
            for cut in 0..length {
                prop_assert!(matches!(AuthPacket::decode(&bytes[..cut]), Ok(Decoded::Incomplete(n)) if n > cut && n <= length));
            }
            bytes.extend(std::iter::repeat_n(7, more));
            prop_assert_eq!(AuthPacket::decode(&bytes), Ok(Decoded::Packet(packet, length)));
        }

        #[test]
        fn the_decoder_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = AuthPacket::decode(&bytes);
            let mut magic = MAGIC.to_be_bytes().to_vec();
            magic.extend(bytes);
            let _ = AuthPacket::decode(&magic);
        }
    }
}

//! The first message on an election connection, in which the connecting server identifies itself (ZooKeeper's
//! `QuorumCnxManager.InitialMessage`).
//!
//! ```text
//! protocol (8): -65536 for one address, or -65535 for several, separated by |
//! id (8)   length (4)   host:port, with an IPv6 address in brackets
//! ```
//!
//! Servers older than ZooKeeper 3.5 send only their id.
//!
//! # Invariants
//!
//! * The length of the address list is checked against [`PEER_INITIAL_BYTES`] before the decoder waits for
//!   the list.
//! * Host names are not resolved here.

use super::BadPacket;
use crate::jute::Writer;
use crate::types::ServerId;
use std::fmt;
use std::net::IpAddr;

/// Maximum size of the address list in the first message of an election connection, in bytes. Beyond it, the
/// connection is closed. The value is ZooKeeper's `QuorumCnxManager.maxBuffer`.
const PEER_INITIAL_BYTES: usize = 2048;

/// The format in which a connecting server identifies itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InitialProtocol {
    /// Only the id, as sent by servers older than ZooKeeper 3.5.
    Legacy,
    /// The id and one address, as sent by 3.5, and by later versions without `multiAddress.enabled`.
    One,
    /// The id and several addresses.
    Several,
}

impl InitialProtocol {
    /// The protocol number on the wire. The legacy format has none.
    const fn number(self) -> Option<i64> {
        match self {
            InitialProtocol::Legacy => None,
            InitialProtocol::One => Some(-65536),
            InitialProtocol::Several => Some(-65535),
        }
    }
}

/// A host and its election port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ElectionAddress {
    /// A host name or an IP address. An IPv6 address has no brackets here.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for ElectionAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// The id of a connecting server, and the addresses at which it can be called back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InitialMessage {
    /// The format of the message.
    pub protocol: InitialProtocol,
    /// The id of the connecting server.
    pub server: ServerId,
    /// The addresses on which the server listens, without wildcard addresses. If the list is empty, the
    /// addresses from the configuration are used.
    pub addresses: Vec<ElectionAddress>,
}

/// The result of decoding input that may be incomplete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InitialDecoded {
    /// A complete message, and the number of bytes that it occupied.
    Initial(InitialMessage, usize),
    /// The input is incomplete. At least this many bytes are needed in total.
    Incomplete(usize),
}

/// The size of the header before the addresses, in bytes.
const HEAD: usize = 20;

impl InitialMessage {
    /// Appends the encoded message to `out`. With [`InitialProtocol::One`], only the first address is sent,
    /// as in ZooKeeper.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        if let Some(number) = self.protocol.number() {
            w.i64(number);
        }
        w.i64(self.server.0);
        let several = match self.protocol {
            InitialProtocol::Legacy => return,
            InitialProtocol::One => 1,
            InitialProtocol::Several => usize::MAX,
        };
        let texts: Vec<String> = self.addresses.iter().take(several).map(ToString::to_string).collect();
        w.buffer(Some(texts.join("|").as_bytes()));
    }

    /// Decodes a message from the start of `bytes`.
    ///
    /// # Errors
    ///
    /// Fails if the protocol is unknown, the length is out of range, or an address is malformed.
    pub fn decode(bytes: &[u8]) -> Result<InitialDecoded, BadPacket> {
        let Some(first) = number(bytes, 0) else { return Ok(InitialDecoded::Incomplete(8)) };
        let protocol = match first {
            // Protocol numbers are negative, so a non-negative value is the id of a server that uses the
            // legacy format.
            0.. => {
                let legacy = InitialMessage {
                    protocol: InitialProtocol::Legacy,
                    server: ServerId(first),
                    addresses: Vec::new(),
                };
                return Ok(InitialDecoded::Initial(legacy, 8));
            }
            -65536 => InitialProtocol::One,
            -65535 => InitialProtocol::Several,
            _ => return Err(BadPacket::Version(first)),
        };
        let (Some(server), Some(length)) = (
            number(bytes, 8),
            bytes.get(16..HEAD).and_then(|b| b.first_chunk()).map(|b| i32::from_be_bytes(*b)),
        ) else {
            return Ok(InitialDecoded::Incomplete(HEAD));
        };
        let end = usize::try_from(length)
            .ok()
            .filter(|n| (1..=PEER_INITIAL_BYTES).contains(n))
            .map(|n| HEAD + n)
            .ok_or(BadPacket::Length("a list of election addresses", i64::from(length)))?;
        let Some(text) = bytes.get(HEAD..end) else { return Ok(InitialDecoded::Incomplete(end)) };
        let text = std::str::from_utf8(text)
            .map_err(|_| BadPacket::Form("the election addresses are not valid UTF-8"))?;
        let addresses = addresses(text)?;
        Ok(InitialDecoded::Initial(InitialMessage { protocol, server: ServerId(server), addresses }, end))
    }
}

fn number(bytes: &[u8], at: usize) -> Option<i64> {
    Some(i64::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// Parses a list of the form `host:port|host:port`. Wildcard addresses are dropped, as in ZooKeeper.
fn addresses(text: &str) -> Result<Vec<ElectionAddress>, BadPacket> {
    let mut addresses = Vec::new();
    for part in text.split('|') {
        let address =
            address(part).ok_or(BadPacket::Form("an election address is not of the form host:port"))?;
        if !address.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
            addresses.push(address);
        }
    }
    Ok(addresses)
}

fn address(part: &str) -> Option<ElectionAddress> {
    let (host, port) = match part.strip_prefix('[') {
        Some(rest) => rest.split_once("]:")?,
        None => part.split_once(':')?,
    };
    let plain =
        !host.is_empty() && host.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '[' | ']' | '/'));
    let port = port.parse().ok()?;
    plain.then(|| ElectionAddress { host: host.to_owned(), port })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at(host: &str, port: u16) -> ElectionAddress {
        ElectionAddress { host: host.to_owned(), port }
    }

    fn encoded(protocol: InitialProtocol, addresses: &[ElectionAddress]) -> Vec<u8> {
        let mut out = Vec::new();
        InitialMessage { protocol, server: ServerId(2), addresses: addresses.to_vec() }.encode(&mut out);
        out
    }

    fn framed(protocol: i64, text: &[u8]) -> Vec<u8> {
        let length = i32::try_from(text.len()).unwrap();
        [&protocol.to_be_bytes()[..], &2i64.to_be_bytes(), &length.to_be_bytes(), text].concat()
    }

    #[test]
    fn the_layout_matches_zookeeper() {
        let two = [at("zk1.example.com", 3888), at("::1", 3889)];
        assert_eq!(encoded(InitialProtocol::One, &two), framed(-65536, b"zk1.example.com:3888"));
        assert_eq!(
            encoded(InitialProtocol::Several, &two),
            framed(-65535, b"zk1.example.com:3888|[::1]:3889")
        );
        assert_eq!(encoded(InitialProtocol::Legacy, &two), 2i64.to_be_bytes());
    }

    #[test]
    fn every_protocol_version_is_decoded() {
        let read = |bytes: &[u8]| match InitialMessage::decode(bytes) {
            Ok(InitialDecoded::Initial(initial, used)) if used == bytes.len() => initial,
            other => panic!("{other:?}"),
        };
        let legacy = read(&encoded(InitialProtocol::Legacy, &[]));
        assert_eq!((legacy.server, legacy.addresses), (ServerId(2), vec![]));
        let one = read(&framed(-65536, b"10.0.0.1:3888"));
        assert_eq!((one.protocol, one.addresses), (InitialProtocol::One, vec![at("10.0.0.1", 3888)]));
        let several = read(&framed(-65535, b"h:1|0.0.0.0:2|[::]:3|[fe80::1]:4"));
        assert_eq!(several.addresses, [at("h", 1), at("fe80::1", 4)]);
    }

    #[test]
    fn invalid_input_is_rejected_early() {
        assert_eq!(InitialMessage::decode(&[]), Ok(InitialDecoded::Incomplete(8)));
        for version in [-1, -65534, -65537, i64::MIN] {
            assert_eq!(InitialMessage::decode(&version.to_be_bytes()), Err(BadPacket::Version(version)));
        }
        let with = |length: i32| {
            [&(-65536i64).to_be_bytes()[..], &2i64.to_be_bytes(), &length.to_be_bytes()].concat()
        };
        for length in [0, -1, i32::MIN, i32::MAX, PEER_INITIAL_BYTES as i32 + 1] {
            assert!(
                matches!(InitialMessage::decode(&with(length)), Err(BadPacket::Length(_, n)) if n == i64::from(length))
            );
        }
        assert_eq!(InitialMessage::decode(&with(7)), Ok(InitialDecoded::Incomplete(HEAD + 7)));
        for text in [
            "h", ":1", "h:", "h:65536", "h:-1", "h:1:2", "[::1", "[::1]", "[::1]1", "h:1|", "|h:1", "a b:1",
            "[]:1", "h\n:1", "h/:1",
        ] {
            assert!(InitialMessage::decode(&framed(-65535, text.as_bytes())).is_err(), "{text:?}");
        }
        assert!(InitialMessage::decode(&framed(-65535, b"\xff:1")).is_err());
    }

    proptest! {
        #[test]
        fn messages_round_trip(id in 0i64.., hosts in proptest::collection::vec(("[a-z0-9.]{1,12}", any::<u16>()), 1..4), several: bool, more in 0usize..4) {
            let protocol = if several { InitialProtocol::Several } else { InitialProtocol::One };
            let addresses: Vec<_> = hosts.iter().map(|(h, p)| at(&format!("h{h}"), *p)).collect();
            let sent = InitialMessage { protocol, server: ServerId(id), addresses: addresses[..if several { addresses.len() } else { 1 }].to_vec() };
            let mut bytes = Vec::new();
            sent.encode(&mut bytes);
            let length = bytes.len();
            for cut in 0..length {
                let wants = InitialMessage::decode(&bytes[..cut]);
                prop_assert!(matches!(wants, Ok(InitialDecoded::Incomplete(n)) if n > cut && n <= length), "{:?}", wants);
            }
            bytes.extend(std::iter::repeat_n(9, more));
            prop_assert_eq!(InitialMessage::decode(&bytes), Ok(InitialDecoded::Initial(sent, length)));
        }

        #[test]
        fn the_decoder_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64), several: bool) {
            let _ = InitialMessage::decode(&bytes);
            let _ = InitialMessage::decode(&framed(-65536 + i64::from(several), &bytes));
        }
    }
}

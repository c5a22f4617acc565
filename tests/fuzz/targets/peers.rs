//! Fuzz targets for the messages that the members of an ensemble send each other.
//!
//! A stream must decode to the same packets however it is split into chunks, and every decoded message must
//! survive a round trip through its encoder.

use bytes::{Bytes, BytesMut};

/// A stream of packets between a leader and a learner. The first byte of the input is the chunk size.
pub mod packet {
    use super::BytesMut;
    use oxkeeper_core::peer_proto::{BadPacket, Packet};

    const LIMIT: usize = 300;

    fn decode_in_chunks(stream: &[u8], size: usize) -> (Vec<Packet>, Option<BadPacket>, usize) {
        let mut buffer = BytesMut::new();
        let mut packets = Vec::new();
        for piece in stream.chunks(size) {
            buffer.extend_from_slice(piece);
            loop {
                match Packet::decode(&mut buffer, LIMIT) {
                    Ok(Some(packet)) => packets.push(packet),
                    Ok(None) => break,
                    Err(e) => return (packets, Some(e), 0),
                }
            }
        }
        (packets, None, buffer.len())
    }

    pub fn decode(data: &[u8]) -> bool {
        let Some((_, stream)) = data.split_first() else { return false };
        let mut buffer = BytesMut::from(stream);
        let mut taken = false;
        while let Ok(Some(_)) = Packet::decode(&mut buffer, LIMIT) {
            taken = true;
        }
        taken
    }

    pub fn check(data: &[u8]) {
        let Some((size, stream)) = data.split_first() else { return };
        let whole = decode_in_chunks(stream, stream.len().max(1));
        assert_eq!(decode_in_chunks(stream, usize::from(*size).max(1)), whole);
        let mut again = Vec::new();
        for packet in &whole.0 {
            assert!(packet.data.as_ref().is_none_or(|d| d.len() <= LIMIT));
            packet.encode(&mut again);
        }
        let (packets, error, rest) = decode_in_chunks(&again, again.len().max(1));
        if !data.iter().any(|b| *b >= 0xf0) {
            assert_eq!(packets, whole.0);
        }
        assert_eq!((error, rest), (None, 0));
    }
}

/// The payload of a packet. The input is tried as each kind of payload.
pub mod payload {
    use super::Bytes;
    use oxkeeper_core::peer_proto::payload::{
        decode_designated, decode_number, encode_designated, encode_number,
    };
    use oxkeeper_core::peer_proto::{Activation, ForwardedRequest, LearnerInfo, Revalidation, Touch};

    pub fn decode(data: &[u8]) -> bool {
        Touch::decode_list(&Bytes::copy_from_slice(data)).is_ok_and(|list| !list.is_empty())
    }

    pub fn check(data: &[u8]) {
        let bytes = Bytes::copy_from_slice(data);
        if let Ok(list) = Touch::decode_list(&bytes) {
            assert_eq!(Touch::encode_list(&list), bytes);
        }
        if let Ok(touch) = Touch::decode(&bytes) {
            assert_eq!(touch.encode(), bytes[..12]);
        }
        if let Ok(request) = ForwardedRequest::decode(&bytes) {
            assert_eq!(request.encode(), bytes);
        }
        if let Ok(activation) = Activation::decode(&bytes) {
            assert_eq!(activation.encode(), bytes);
        }
        if let Ok(info) = LearnerInfo::decode(&bytes) {
            assert_eq!(LearnerInfo::decode(&info.encode()), Ok(info));
        }
        if let Ok(word) = Revalidation::decode(&bytes) {
            assert_eq!(Revalidation::decode(&word.encode()), Ok(word));
        }
        if let Ok(number) = decode_number(data) {
            assert_eq!(encode_number(number), bytes[..4]);
        }
        if let Ok(leader) = decode_designated(data) {
            assert_eq!(encode_designated(leader), bytes[..8]);
        }
    }
}

/// An election notification or heartbeat.
pub mod notification {
    use oxkeeper_core::peer_proto::{Heartbeat, Notification};

    pub fn decode(data: &[u8]) -> bool {
        Heartbeat::decode(data).is_some() || matches!(Notification::decode(data), Ok(Some(_)))
    }

    pub fn check(data: &[u8]) {
        if let Some(heartbeat) = Heartbeat::decode(data) {
            let mut again = Vec::new();
            heartbeat.encode(&mut again);
            return assert_eq!(Heartbeat::decode(&again), Some(heartbeat));
        }
        let Ok(Some(note)) = Notification::decode(data) else { return };
        let mut again = Vec::new();
        note.encode(&mut again);
        assert_eq!(again[..28], data[..28]);
        let second =
            Notification::decode(&again).expect("what we encode, we decode").expect("and do not ignore");
        // Only the decoded values are compared in full. The encoder always writes the epoch, even if the
        // input left it implied by the zxid, and invalid text has been replaced.
        assert_eq!(second, note);
    }
}

/// The first message of an election connection.
pub mod initial {
    use oxkeeper_core::peer_proto::{InitialDecoded, InitialMessage, InitialProtocol};

    pub fn decode(data: &[u8]) -> bool {
        matches!(InitialMessage::decode(data), Ok(InitialDecoded::Initial(..)))
    }

    pub fn check(data: &[u8]) {
        match InitialMessage::decode(data) {
            Ok(InitialDecoded::Initial(initial, used)) => {
                assert!(used <= data.len());
                // No addresses remain if the sender listed only wildcard addresses. The receiver then uses
                // the configured ones.
                let address_count = initial.addresses.len();
                if address_count == 0 && initial.protocol != InitialProtocol::Legacy {
                    return;
                }
                let one = initial.protocol == InitialProtocol::One;
                let initial = InitialMessage {
                    protocol: if one && address_count > 1 {
                        InitialProtocol::Several
                    } else {
                        initial.protocol
                    },
                    ..initial
                };
                let mut again = Vec::new();
                initial.encode(&mut again);
                let length = again.len();
                assert_eq!(InitialMessage::decode(&again), Ok(InitialDecoded::Initial(initial, length)));
            }
            Ok(InitialDecoded::Incomplete(n)) => assert!(n > data.len() && n <= 20 + 2048),
            Err(e) => assert!(!e.to_string().is_empty()),
        }
    }
}

/// An ensemble configuration in the text form that members exchange.
pub mod configtext {
    use oxkeeper_core::config::quorum::Ensemble;

    fn read(text: &str) -> Result<Ensemble, String> {
        Ensemble::parse(text, true).map_err(|fault| fault.message)
    }

    pub fn decode(data: &[u8]) -> bool {
        read(&String::from_utf8_lossy(data)).is_ok()
    }

    pub fn check(data: &[u8]) {
        match read(&String::from_utf8_lossy(data)) {
            Ok(ensemble) => {
                let text = ensemble.to_string();
                let again = read(&text).unwrap_or_else(|e| panic!("{text}: {e}"));
                assert_eq!(again.to_string(), text);
                // A member's addresses are sorted when they are written, so the two values may differ in that
                // order.
                assert_eq!((again.voters(), again.version), (ensemble.voters(), ensemble.version));
            }
            Err(why) => assert!(!why.is_empty() && !why.contains('\n')),
        }
    }
}

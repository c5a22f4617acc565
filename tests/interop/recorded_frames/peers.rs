//! Golden tests for the messages that the Java servers of an ensemble exchanged. Decoding them must match the
//! output of an independent dissector, and re-encoding must give the same bytes.
//!
//! A recording that cannot be parsed completely fails the test.

use crate::recorded_frames::golden::files;
use bytes::BytesMut;
use oxkeeper_core::config::quorum::Ensemble;
use oxkeeper_core::peer_proto::payload::{
    decode_designated, decode_number, encode_designated, encode_number,
};
use oxkeeper_core::peer_proto::{
    Activation, ForwardedRequest, InitialDecoded, InitialMessage, InitialProtocol, LearnerInfo, Notification,
    Packet, PacketKind, Revalidation, Touch,
};
use std::collections::BTreeSet;
use std::fs;

/// One recorded message.
struct Message {
    location: String,
    /// The number of the message's connection within the recording.
    connection: u32,
    /// Whether the side that opened the connection sent the message.
    from_dialler: bool,
    line: String,
    bytes: Vec<u8>,
}

fn messages(of: &str) -> Vec<Message> {
    let mut all: Vec<Message> = Vec::new();
    let found = files("peer");
    for file in found.iter().filter(|f| f.file_name().is_some_and(|n| n.to_string_lossy().starts_with(of))) {
        let text = fs::read_to_string(file).expect("a recording");
        for (number, line) in text.lines().enumerate() {
            let location = format!("{}:{}", file.display(), number + 1);
            if let Some(hex) = line.strip_prefix("    ") {
                let digits = hex.as_bytes().chunks(2).map(|two| std::str::from_utf8(two).expect("hex"));
                let bytes = digits.map(|two| u8::from_str_radix(two, 16).expect("hex"));
                all.last_mut().expect("a message").bytes.extend(bytes);
            } else if !line.starts_with('#') {
                let mut parts = line.splitn(3, ' ');
                let connection = parts.next().and_then(|n| n.parse().ok()).expect("a connection");
                let from_dialler = parts.next() == Some(">");
                let line = parts.next().expect("a line").to_owned();
                all.push(Message { location, connection, from_dialler, line, bytes: Vec::new() });
            }
        }
    }
    assert!(!all.is_empty(), "no recording {of}");
    all
}

/// Formats a packet's payload as the dissector does, after asserting that decoding and re-encoding it gives
/// the same bytes.
fn payload(packet: &Packet, from_dialler: bool) -> String {
    let Some(data) = &packet.data else { return "null".to_owned() };
    match packet.kind {
        PacketKind::Request => {
            let f = ForwardedRequest::decode(data).expect("a request");
            assert_eq!(f.encode(), data);
            format!("session={:#x} cxid={} op={} record={}", f.session.0, f.cxid, f.op, f.record.len())
        }
        PacketKind::Revalidate if !from_dialler => {
            let word = Revalidation::decode(data).expect("a word on a session");
            assert_eq!(word.encode(), data);
            format!("session={:#x} valid={}", word.session.0, i32::from(word.valid))
        }
        PacketKind::Ping | PacketKind::Revalidate => {
            let list = Touch::decode_list(data).expect("sessions");
            assert_eq!(Touch::encode_list(&list), data);
            let shown: Vec<_> =
                list.iter().map(|t| format!("touch={:#x}:{}", t.session.0, t.timeout)).collect();
            if shown.is_empty() { "touches=0".to_owned() } else { shown.join(" ") }
        }
        PacketKind::NewLeader => format!("config={}", config(data)),
        PacketKind::FollowerInfo | PacketKind::ObserverInfo => {
            let info = LearnerInfo::decode(data).expect("a learner");
            assert_eq!(info.encode(), data);
            let server = info.server.expect("an id");
            let version = info.config_version.expect("a version");
            format!("sid={} protocol={:#x} version={version:#x}", server.0, info.protocol)
        }
        PacketKind::LeaderInfo | PacketKind::AckEpoch => {
            let number = decode_number(data).expect("a number");
            assert_eq!(encode_number(number), data);
            format!("number={number}")
        }
        PacketKind::CommitAndActivate => {
            let leader = decode_designated(data).expect("a leader");
            assert_eq!(encode_designated(leader), data);
            format!("leader={}", leader.0)
        }
        PacketKind::InformAndActivate => {
            let activation = Activation::decode(data).expect("a reconfiguration");
            assert_eq!(activation.encode(), data);
            format!("leader={} txn={}", activation.leader.0, activation.txn.len())
        }
        _ => format!("bytes={}", data.len()),
    }
}

/// Asserts that a configuration is unchanged by parsing and formatting, and returns it as a single line.
fn config(text: &[u8]) -> String {
    let text = std::str::from_utf8(text).expect("a text");
    let ensemble = Ensemble::parse(text, false).unwrap_or_else(|e| panic!("{text}: {}", e.message));
    assert_eq!(ensemble.to_string(), text);
    text.replace('\n', "|")
}

fn packet_line(message: &Message) -> String {
    let mut stream = BytesMut::from(&message.bytes[..]);
    let packet = Packet::decode(&mut stream, 1 << 20).expect("a packet").expect("a whole one");
    assert!(stream.is_empty(), "{}", message.location);
    let again = packet.to_bytes();
    let mut bytes = message.bytes.clone();
    if packet.kind == PacketKind::Request && bytes.ends_with(&[0xff; 4]) {
        // ZooKeeper's learner sends a null list of auth ids when it opens or closes a session. Oxkeeper
        // always writes a list in a request.
        let list = bytes.len() - 4;
        bytes[list..].fill(0);
    }
    assert_eq!(again, bytes, "{}", message.location);
    let auth: Vec<String> = packet.auth.iter().map(|id| format!("{}:{}", id.scheme, id.id)).collect();
    let auth = if auth.is_empty() { "none".to_owned() } else { auth.join(",") };
    let name = format!("{:?}", packet.kind).to_uppercase();
    format!("{name} zxid={:#x} {} auth={auth}", packet.zxid.0, payload(&packet, message.from_dialler))
}

#[test]
fn packets_of_java_are_read_and_written_to_the_same_bytes() {
    let mut kinds = BTreeSet::new();
    for message in messages("quorum") {
        if message.line == "snapshot" {
            continue;
        }
        assert_eq!(packet_line(&message), message.line, "{}", message.location);
        kinds.insert(message.line.split(' ').next().unwrap_or_default().to_owned());
    }
    // Only TRUNC is missing from the recordings. It has no payload.
    assert_eq!(kinds.len(), PacketKind::ALL.len() - 1, "{kinds:?}");
}

/// Feeds each direction of each connection to the decoder in chunks of various sizes. Snapshot bodies are
/// left out.
#[test]
fn streams_of_java_decode_to_the_same_packets_in_any_chunk_size() {
    let all = messages("quorum");
    let count = |name: &str| all.iter().filter(|m| m.line.starts_with(name)).count();
    assert!(count("SNAP") >= 2 && count("DIFF") >= 2 && count("INFORM ") >= 10);
    for size in [1, 7, 64, 4096] {
        let mut streams = std::collections::BTreeMap::<_, (Vec<u8>, usize)>::new();
        for m in all.iter().filter(|m| m.line != "snapshot") {
            let file = m.location.split(':').next().unwrap_or_default().to_owned();
            let stream = streams.entry((file, m.connection, m.from_dialler)).or_default();
            stream.0.extend(&m.bytes);
            stream.1 += 1;
        }
        for (which, (stream, packets)) in streams {
            let mut buffer = BytesMut::new();
            let mut got = 0;
            for piece in stream.chunks(size) {
                buffer.extend_from_slice(piece);
                while Packet::decode(&mut buffer, 1 << 20).expect("packets").is_some() {
                    got += 1;
                }
            }
            assert_eq!((got, buffer.len()), (packets, 0), "{which:?}");
        }
    }
}

fn election_line(message: &Message) -> String {
    let bytes = &message.bytes[..];
    if message.line.starts_with("INITIAL") {
        let Ok(InitialDecoded::Initial(initial, used)) = InitialMessage::decode(bytes) else {
            panic!("{}", message.location)
        };
        assert_eq!(used, bytes.len());
        let mut again = Vec::new();
        initial.encode(&mut again);
        assert_eq!(again, bytes);
        assert_eq!(initial.protocol, InitialProtocol::One);
        return format!("INITIAL protocol=-65536 sid={} at={}", initial.server.0, initial.addresses[0]);
    }
    let body = &bytes[4..];
    let note = Notification::decode(body).expect("a notification").expect("one of 3.5 and later");
    let mut again = Vec::new();
    note.encode(&mut again);
    assert_eq!(again, body, "{}", message.location);
    let text = config(note.config.as_deref().expect("a configuration").as_bytes());
    format!(
        "NOTE state={} leader={} zxid={:#x} round={} epoch={} version=2 config={text}",
        note.state.number(),
        note.leader.0,
        note.zxid.0,
        note.election_epoch,
        note.peer_epoch
    )
}

#[test]
fn elections_of_java_are_read_and_written_to_the_same_bytes() {
    let mut states = BTreeSet::new();
    for message in messages("election") {
        assert_eq!(election_line(&message), message.line, "{}", message.location);
        states.extend(message.line.strip_prefix("NOTE state=").map(|rest| rest[..1].to_owned()));
    }
    assert_eq!(
        states.into_iter().collect::<String>(),
        "012",
        "the recordings cover LOOKING, FOLLOWING and LEADING"
    );
}

//! Golden tests: Oxkeeper's codecs decode and re-encode frames and files that real clients and servers wrote.
//!
//! `record/record.py` recorded the traffic between Java servers and the Java clients 3.4, 3.8 and 3.9, the C
//! client, kazoo, and handcrafted frames. Each frame is annotated with a line of text from an independent
//! dissector that shares no code with Oxkeeper. Oxkeeper's decoders must produce the same line, and its
//! encoders the same bytes.

mod disk;
mod golden;
mod members;
mod peers;
mod replay;
mod replies;
mod requests;
mod show;

use golden::frames;
use std::collections::BTreeSet;

/// The recordings contain a request and a successful reply for every opcode that a client can send.
#[test]
fn every_op_code_has_a_recorded_request_and_reply() {
    let frames = frames();
    let asked: BTreeSet<&str> = frames.iter().filter(|f| f.from_client).map(|f| f.name.as_str()).collect();
    let answered: BTreeSet<&str> =
        frames.iter().filter(|f| !f.from_client && f.err() == Some(0)).map(|f| f.name.as_str()).collect();
    for op in oxkeeper_core::proto::OpCode::ALL {
        use oxkeeper_core::proto::OpCode::{Check, CreateSession, DeleteContainer};
        let name = op.name();
        // Clients send `connect` instead of createSession. `check` succeeds only inside a multi, and
        // deleteContainer is internal to the server.
        assert!(*op == CreateSession || asked.contains(name), "no recorded request for {name}");
        let alone = !matches!(op, CreateSession | Check | DeleteContainer);
        assert!(!alone || answered.contains(name), "no recorded successful reply for {name}");
    }
}

/// The recordings contain every error code that a standalone server or a single-member ensemble can be made
/// to return.
#[test]
fn every_error_code_was_recorded() {
    let seen: BTreeSet<i32> = frames().iter().filter_map(golden::Frame::err).collect();
    for code in [
        -5, -6, -8, -13, -101, -102, -103, -108, -110, -111, -114, -115, -119, -120, -121, -123, -124, -125,
        -127,
    ] {
        assert!(seen.contains(&code), "no reply with {code}");
    }
}

/// The recordings cover every event type and every supported client.
#[test]
fn every_event_and_client_was_recorded() {
    let frames = frames();
    for kind in 1..=4 {
        let shown = format!("| type={kind} state=3");
        assert!(frames.iter().any(|f| f.name == "notification" && f.fields.contains(&shown)), "event {kind}");
    }
    for file in ["java-3.9-", "java-3.8-", "java-3.4-", "c-client", "kazoo", "raw-", "setting-"] {
        assert!(frames.iter().any(|f| f.location.starts_with(file)), "no recording {file}");
    }
}

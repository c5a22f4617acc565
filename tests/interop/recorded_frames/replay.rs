//! Replays the recorded client traffic against Oxkeeper, which must answer every frame as the Java server
//! did.
//!
//! Only values that a server chooses by itself may differ: timestamps, session ids and passwords, and the
//! order of children and identities. Zxids, versions, error codes, the order of replies and events, and the
//! closing of connections must be identical.

use crate::recorded_frames::golden::{Frame, recording};
use crate::recorded_frames::replies;
use crate::recorded_frames::show;
use crate::support::{Server, Spec, ox};
use oxkeeper_core::proto::{ConnectRequest, ConnectResponse};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// Timeout for connecting and for each reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Maps each recorded session id to the id and password of the corresponding session on Oxkeeper.
type Sessions = BTreeMap<i64, (i64, Vec<u8>)>;

fn receive(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut body)?;
    Ok(body)
}

/// Returns the bytes to send for a recorded frame. A request that resumes a session gets the id of the
/// corresponding Oxkeeper session, and its password too unless the recorded password is deliberately wrong.
fn outgoing(f: &Frame, sessions: &Sessions) -> Vec<u8> {
    if f.name != "connect" {
        return f.bytes.clone();
    }
    let mut request = ConnectRequest::decode(f.body()).expect("a recorded frame");
    let plain_refusal = request.password == b"wrongwrongwrong!";
    if let Some((id, password)) = sessions.get(&request.session_id) {
        request.session_id = *id;
        if !plain_refusal {
            request.password.clone_from(password);
        }
        let mut out = Vec::new();
        request.encode(&mut out);
        return out;
    }
    f.bytes.clone()
}

/// Normalizes a formatted frame for comparison: maps session ids to the recorded ones, removes timestamps,
/// and sorts unordered lists.
fn normalize(shown: &str, sessions: &Sessions) -> String {
    let mut text = shown.to_owned();
    for (theirs, (ours, _)) in sessions {
        text = text.replace(&format!("{ours:#x}"), &format!("{theirs:#x}"));
    }
    for field in ["ctime=", "mtime="] {
        let parts: Vec<&str> = text.split(field).collect();
        let timeless = |p: &&str| p.trim_start_matches(|c: char| c.is_ascii_digit()).to_owned();
        let rest: Vec<String> = parts.iter().skip(1).map(timeless).collect();
        text = std::iter::once(parts[0].to_owned()).chain(rest).collect::<Vec<_>>().join(field);
    }
    for field in ["children=[", "clientInfo=[", "ephemerals=["] {
        text = sorted(&text, field);
    }
    text
}

fn sorted(text: &str, field: &str) -> String {
    let mut parts = text.split(field);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (list, rest) = part.split_once(']').unwrap_or((part, ""));
        let mut items: Vec<&str> = list.split(", ").collect();
        items.sort_unstable();
        out += &format!("{field}{}]{rest}", items.join(", "));
    }
    out
}

/// Removes the zxid from a notification. Servers before 3.9 sent -1 there, while 3.9 sends the zxid of the
/// transaction.
fn without_event_zxid(shown: &str) -> String {
    match shown.strip_prefix("xid=-1 zxid=").and_then(|rest| rest.split_once(' ')) {
        Some((_, rest)) => rest.to_owned(),
        None => shown.to_owned(),
    }
}

/// Replays one recording and returns the number of frames compared. `old` means that it was recorded from a
/// server before 3.9.
fn replay(server: &Server, name: &str, sessions: &mut Sessions, old: bool) -> usize {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()));
    let mut streams: BTreeMap<u32, TcpStream> = BTreeMap::new();
    let mut compared = 0;
    for f in recording(name) {
        let location = &f.location;
        if f.from_client {
            let stream = streams.entry(f.connection).or_insert_with(|| {
                let stream = TcpStream::connect_timeout(&address, TIMEOUT).expect("the server listens");
                stream.set_read_timeout(Some(TIMEOUT)).expect("a time-out");
                stream
            });
            // Ignore write errors, because the server may already have closed the connection.
            let _ = stream.write_all(&outgoing(&f, sessions));
            continue;
        }
        let stream = streams.get_mut(&f.connection).expect("a connection");
        let mut received = receive(stream);
        // Skip additional events. Before 3.9, a second persistent watch on a path replaced the first, so the
        // recording has fewer events.
        while old && f.name != "notification" && received.as_ref().is_ok_and(|b| b.starts_with(&[0xff; 4])) {
            received = receive(stream);
        }
        compared += 1;
        if f.name == "closed" {
            let over = received.expect_err(&format!("{location}: not closed"));
            assert_ne!(over.kind(), io::ErrorKind::WouldBlock, "{location}: still open");
            continue;
        }
        let body = received.unwrap_or_else(|e| panic!("{location}: {} {}: {e}", f.name, f.fields));
        if f.name == "connected" {
            compare_connect_response(&f, &body, sessions);
            continue;
        }
        let shown = replies::format_reply(&f.name, &body).unwrap_or_else(|e| panic!("{location}: {e}"));
        let mut ours = normalize(&shown, sessions);
        let mut theirs = normalize(&f.fields, &Sessions::new());
        if old {
            (ours, theirs) = (without_event_zxid(&ours), without_event_zxid(&theirs));
        }
        assert_eq!(ours, theirs, "{location}: {}", f.name);
    }
    compared
}

fn compare_connect_response(f: &Frame, body: &[u8], sessions: &mut Sessions) {
    let theirs = ConnectResponse::decode(f.body()).expect("a recorded frame");
    let mut ours = ConnectResponse::decode(body).unwrap_or_else(|e| panic!("{}: {e}", f.location));
    if theirs.session_id != 0 && ours.session_id != 0 {
        let known = sessions.entry(theirs.session_id).or_insert((ours.session_id, ours.password.to_vec()));
        assert_eq!(
            *known,
            (ours.session_id, ours.password.to_vec()),
            "{}: a resumed session keeps its id and password",
            f.location
        );
        (ours.session_id, ours.password) = (theirs.session_id, theirs.password);
    }
    assert_eq!(show::connected(&ours), f.fields, "{}", f.location);
}

fn base_spec() -> Spec {
    Spec::new()
        .flag("-Dzookeeper.extendedTypesEnabled=true")
        .flag("-Dzookeeper.enforceQuota=true")
        .flag("-Dzookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=")
}

fn replay_all(spec: &Spec, names: &[String], old: bool) {
    let mut server = ox::start(spec).expect("the server comes up");
    let mut sessions = Sessions::new();
    let compared: usize = names.iter().map(|name| replay(&server, name, &mut sessions, old)).sum();
    println!("{names:?}: {compared} answers are the same");
    assert_eq!(server.stop().and_then(|status| status.code()), Some(0));
}

/// Returns the names of a client's recordings that were made on one server, in the order in which they ran.
fn scenes(client: &str) -> Vec<String> {
    let scenes = ["creates", "nodes", "multis", "watches", "again", "identities", "quotas"];
    scenes.iter().map(|scene| format!("{client}-{scene}")).collect()
}

#[test]
fn java_clients_of_3_9_get_the_same_answers() {
    replay_all(&base_spec(), &scenes("java-3.9"), false);
}

#[test]
fn kazoo_the_c_client_and_java_3_4_get_the_same_answers() {
    replay_all(&base_spec(), &["kazoo", "c-client", "java-3.4-new-server"].map(str::to_owned), false);
}

#[test]
fn odd_frames_get_the_same_answers() {
    let names = ["raw-refused-records", "raw-closing", "raw-connects"].map(str::to_owned);
    replay_all(&base_spec(), &names, false);
}

#[test]
fn restrictive_settings_cause_the_same_errors() {
    replay_all(&Spec::new(), &["setting-no-ttl".to_owned()], false);
    let enforced = Spec::new()
        .flag("-Dzookeeper.enforce.auth.enabled=true")
        .flag("-Dzookeeper.enforce.auth.schemes=digest");
    replay_all(&enforced, &["raw-enforced".to_owned()], false);
}

/// The replies must match those of a 3.8 server, except where ZooKeeper 3.9 changed its behaviour.
#[test]
fn java_clients_of_3_8_get_the_answers_of_their_server() {
    replay_all(&base_spec(), &scenes("java-3.8"), true);
}

#[test]
fn java_clients_of_3_4_get_the_answers_of_their_server() {
    replay_all(&Spec::new(), &["java-3.4-old-server".to_owned()], true);
}

//! Tests how a connection's output waits for audit records.

use super::*;
use bytes::Bytes;

fn take(conn: &Conn, safe: u64, chunk: usize) -> Option<String> {
    let mut bytes = Vec::new();
    conn.take_if_recorded(safe, chunk, &mut bytes, || true).map(|_| String::from_utf8(bytes).unwrap())
}

#[test]
fn earlier_replies_do_not_wait_for_later_records() {
    let conn = ReplicaHarness::plain().dial();
    let reply = |sequence, text: &str| {
        conn.wait_for_record(sequence);
        conn.push(|out| out.extend(text.bytes()));
    };
    reply(1, "one");
    assert_eq!(take(&conn, 0, 100), None);
    reply(2, "two");
    assert_eq!(take(&conn, 1, 100).as_deref(), Some("one"));
    conn.push_shared(b"<", vec![Bytes::from_static(b"long")], 0, b">");
    assert_eq!(take(&conn, 1, 100), None);
    reply(3, "three");
    assert_eq!(take(&conn, 2, 5).as_deref(), Some("two<l"));
    assert_eq!(take(&conn, 2, 5).as_deref(), Some("ong>"));
    assert_eq!(take(&conn, 2, 5), None);
    assert_eq!(take(&conn, 3, 5).as_deref(), Some("three"));
}

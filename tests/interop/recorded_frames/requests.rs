//! Golden tests for frames that clients sent. Decoding must produce the recorded fields, and re-encoding must
//! reproduce the recorded bytes.

use crate::recorded_frames::golden::{Frame, frames};
use crate::recorded_frames::show;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::{ConnectRequest, FrameBuilder, OpCode, Request, RequestHeader};

/// Replaces the null lists and strings that the protocol treats as empty with their empty forms.
fn as_decoded(fields: &str) -> String {
    fields
        .replace("acl=null", "acl=[]")
        .replace("passwd=null", "passwd=\"\"")
        .replace("prefixPath=null", "prefixPath=\"\"")
}

fn client_frames(name: &str) -> impl Iterator<Item = Frame> {
    frames().into_iter().filter(move |f| f.from_client && (name.is_empty() || f.name == name))
}

#[test]
fn connect_requests_are_read_and_written_as_recorded() {
    let mut forms = [0; 3];
    for f in client_frames("connect") {
        let request = ConnectRequest::decode(f.body()).unwrap_or_else(|e| panic!("{}: {e}", f.location));
        assert_eq!(show::connect(&request), as_decoded(&f.fields), "{}", f.location);
        forms[request.read_only.map_or(0, |ro| 1 + usize::from(ro))] += 1;
        if !f.fields.contains("passwd=null") {
            let mut again = Vec::new();
            request.encode(&mut again);
            assert_eq!(again, f.bytes, "{}", f.location);
        }
    }
    assert!(forms.iter().all(|n| *n > 0), "without the byte, with 0, with 1: {forms:?}");
}

#[test]
fn requests_are_read_and_written_as_recorded() {
    let mut known = 0;
    let mut refused = 0;
    for f in client_frames("") {
        if f.name == "connect" {
            continue;
        }
        let mut r = Reader::new(f.body());
        let header = RequestHeader::decode(&mut r).unwrap_or_else(|e| panic!("{}: {e}", f.location));
        let Some(op) = OpCode::from_number(header.op) else {
            assert_eq!(f.fields, format!("xid={} type={}", header.xid, header.op), "{}", f.location);
            assert_eq!(f.name, "unknown", "{}", f.location);
            continue;
        };
        assert_eq!(op.name(), f.name, "{}", f.location);
        let record = r.rest();
        let decoded = Request::decode(op, &mut r);
        if is_invalid(&f) {
            refused += 1;
            assert!(decoded.is_err(), "{}: {decoded:?}", f.location);
            continue;
        }
        let request = decoded.unwrap_or_else(|e| panic!("{}: {e}", f.location));
        assert_eq!(r.remaining(), f.trailing, "{}", f.location);
        assert_fields_match(&f, header.xid, op, &request);
        known += 1;
        if as_decoded(&f.fields) == f.fields {
            let again = framed(header, &encoded(op, &request));
            assert_eq!(again, f.without_trailing(), "{}: {record:02x?}", f.location);
        }
    }
    assert!(known > 450 && refused >= 6, "{known} requests, {refused} that cannot be read");
}

/// Returns whether decoding must fail, because the recorder could not decode the frame either or because it
/// contains an invalid value.
fn is_invalid(f: &Frame) -> bool {
    let part = f.name == "multi" && f.fields.contains("{setACL ");
    let value = f.fields.ends_with("mode=2") || f.name.ends_with("Watches") && f.fields.ends_with("type=9");
    f.fields.contains("undecodable=") || part || value
}

fn framed(header: RequestHeader, record: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let frame = FrameBuilder::begin(&mut out);
    for part in [&header.xid.to_be_bytes()[..], &header.op.to_be_bytes(), record] {
        out.extend_from_slice(part);
    }
    frame.finish(&mut out);
    out
}

fn encoded(op: OpCode, request: &Request<'_>) -> Vec<u8> {
    let mut record = Vec::new();
    request.encode_record(&mut record);
    if op == OpCode::SetWatches {
        record.truncate(record.len() - 8); // the older form ends before the two lists of persistent watches
    }
    record
}

fn assert_fields_match(f: &Frame, xid: i32, op: OpCode, request: &Request<'_>) {
    let mut shown = format!("xid={xid} {}", show::request(request)).trim_end().to_owned();
    if op == OpCode::SetWatches {
        shown = shown.replace(" persistentWatches=[] persistentRecursiveWatches=[]", "");
    }
    assert_eq!(shown, as_decoded(&f.fields), "{}", f.location);
}

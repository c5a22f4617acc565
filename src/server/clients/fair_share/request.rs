//! What a request asks of the server, read off its frame.
//!
//! # Invariants
//!
//! * What cannot be read costs one read: the node refuses it.
//! * A request costs nothing if it keeps a session alive or ends it, authenticates a client, or restores the watches of a
//!   client that was connected to another server.

use super::meter::Cost;
use crate::proto::{OpCode, Request, RequestHeader};

/// What one request asks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Asked {
    /// For its client.
    pub cost: Cost,
    /// For the znodes that it is about; empty unless somebody wants to know.
    pub paths: Vec<(String, Cost)>,
    /// Does it set a watch?
    pub watches: bool,
}

/// The operation of a frame.
pub fn operation(body: &[u8]) -> Option<OpCode> {
    RequestHeader::split(body).and_then(|(header, _)| OpCode::from_number(header.op))
}

/// Does it go on whatever its client has used?
pub fn is_free(op: Option<OpCode>) -> bool {
    use OpCode::{Auth, CloseSession, Ping, Sasl, SetWatches, SetWatches2, WhoAmI};
    matches!(op, Some(Auth | CloseSession | Ping | Sasl | SetWatches | SetWatches2 | WhoAmI))
}

/// What a frame asks, with its paths if limits of paths are in force.
pub fn asked(body: &[u8], with_paths: bool) -> Asked {
    let bytes = body.len() as u64 + 4;
    let read = Cost { reads: 1, bytes, ..Cost::default() };
    let known = RequestHeader::split(body).and_then(|(h, record)| Some((OpCode::from_number(h.op)?, record)));
    let Some((op, record)) = known else { return Asked { cost: read, ..Asked::default() } };
    if matches!(op, OpCode::Multi | OpCode::MultiRead) {
        return of_multi(op, record, bytes, with_paths);
    }
    let writes = op.is_ordered() && op != OpCode::Sync;
    let cost = if writes { Cost { writes: 1, bytes, ..Cost::default() } } else { read };
    let request = with_paths.then(|| Request::of_record(op, record)).flatten();
    let path = request.as_ref().and_then(Request::path);
    let has_flag =
        matches!(op, OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2);
    Asked {
        cost,
        paths: path.map(|path| (path.to_owned(), Cost { bytes: 0, ..cost })).into_iter().collect(),
        watches: op == OpCode::AddWatch || has_flag && record.last() == Some(&1),
    }
}

/// Each part of a multi counts as if it had come alone.
fn of_multi(op: OpCode, record: &[u8], bytes: u64, with_paths: bool) -> Asked {
    let parts = match Request::of_record(op, record) {
        Some(Request::Multi(parts) | Request::MultiRead(parts)) => parts,
        _ => Vec::new(),
    };
    let of = |n| match op {
        OpCode::Multi => Cost { writes: n, ..Cost::default() },
        _ => Cost { reads: n, ..Cost::default() },
    };
    let cost = Cost { bytes, ..of(parts.len().max(1) as u64) };
    let paths = parts.iter().filter(|_| with_paths);
    let paths = paths.filter_map(|part| Some((part.request.path()?.to_owned(), of(1)))).collect();
    Asked { cost, paths, watches: false }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::MultiOp;

    fn frame(op: OpCode, request: &Request<'_>) -> Vec<u8> {
        let mut body = 7i32.to_be_bytes().to_vec();
        body.extend_from_slice(&op.number().to_be_bytes());
        request.encode_record(&mut body);
        body
    }

    fn of(op: OpCode, request: &Request<'_>) -> (u64, u64, Vec<String>, bool) {
        let asked = asked(&frame(op, request), true);
        let paths = asked.paths.into_iter().map(|(path, _)| path).collect();
        (asked.cost.reads, asked.cost.writes, paths, asked.watches)
    }

    #[test]
    fn reads_writes_and_watches_are_told_apart() {
        let get = |watch| Request::GetData { path: "/a".into(), watch };
        let a = || vec!["/a".to_owned()];
        assert_eq!(of(OpCode::GetData, &get(false)), (1, 0, a(), false));
        assert_eq!(of(OpCode::GetData, &get(true)), (1, 0, a(), true));
        let set = Request::SetData { path: "/a".into(), data: Some(&[1]), version: 1 };
        assert_eq!(of(OpCode::SetData, &set), (0, 1, a(), false));
        assert_eq!(of(OpCode::Sync, &Request::Sync { path: "/a".into() }), (1, 0, a(), false));
        assert!(is_free(operation(&frame(OpCode::Ping, &Request::Ping))));
        assert!(!is_free(operation(&frame(OpCode::SetData, &set))));
    }

    #[test]
    fn each_part_of_a_multi_counts() {
        let delete = |path: &'static str| MultiOp {
            op: OpCode::Delete,
            request: Request::Delete { path: path.into(), version: -1 },
        };
        let multi = Request::Multi(vec![delete("/a"), delete("/b/c")]);
        assert_eq!(of(OpCode::Multi, &multi), (0, 2, vec!["/a".to_owned(), "/b/c".to_owned()], false));
    }

    #[test]
    fn what_cannot_be_read_is_one_read() {
        for body in
            [&[][..], &[1, 2, 3], &[0, 0, 0, 1, 0, 0, 0, 14, 9], &[0, 0, 0, 1, 0, 0, 0, 4, 127, 0, 0, 0]]
        {
            let asked = asked(body, true);
            assert_eq!((asked.cost.reads + asked.cost.writes, asked.paths.len()), (1, 0), "{body:?}");
        }
    }
}

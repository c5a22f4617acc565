//! Determines what a request costs and which watches it may set.
//!
//! Requests are parsed with the replica's own decoder rather than by inspecting raw bytes, so that the limits
//! and the replica cannot disagree about an unusual encoding. A request that cannot be decoded sets no watch,
//! and the replica refuses it.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use super::meter::Cost;
use super::watches::NewWatches;
use crate::proto::{AddWatchMode, OpCode, Request, RequestHeader};
use crate::watch::WatchKind;

/// The resources that one request uses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RequestDemand {
    /// The cost that is charged to the client.
    pub cost: Cost,
    /// The cost that is charged to each path that the request refers to. This is empty unless there are
    /// limits on paths.
    pub paths: Vec<(String, Cost)>,
    /// The watches that the request may set.
    pub watches: Option<NewWatches>,
}

/// Returns the opcode of a frame, or `None` if the header is incomplete or the opcode is unknown.
pub(crate) fn operation(body: &[u8]) -> Option<OpCode> {
    RequestHeader::split(body).and_then(|(header, _)| OpCode::from_number(header.op))
}

/// Returns whether a request is exempt from all limits, because it keeps a session alive, ends it, or
/// concerns authentication.
pub(crate) fn is_free(op: Option<OpCode>) -> bool {
    use OpCode::{Auth, CloseSession, Ping, Sasl, WhoAmI};
    matches!(op, Some(Auth | CloseSession | Ping | Sasl | WhoAmI))
}

/// Computes the demand of a frame. The costs for paths are included only if `with_paths` is set.
pub(crate) fn demand_of(body: &[u8], with_paths: bool) -> RequestDemand {
    // The four additional bytes are the frame's length prefix.
    let bytes = body.len() as u64 + 4;
    let read = Cost { reads: 1, bytes, ..Cost::default() };
    let known = RequestHeader::split(body).and_then(|(h, record)| Some((OpCode::from_number(h.op)?, record)));
    let Some((op, record)) = known else { return RequestDemand { cost: read, ..RequestDemand::default() } };
    if matches!(op, OpCode::Multi | OpCode::MultiRead) {
        return of_multi(op, record, bytes, with_paths);
    }
    // A sync is ordered like a write, but it changes nothing, so it counts as a read.
    let writes = op.is_ordered() && op != OpCode::Sync;
    let cost = if writes { Cost { writes: 1, bytes, ..Cost::default() } } else { read };
    // Decoding a write allocates its ACL. Skip that unless the path is needed for a limit on paths.
    let request = if writes && !with_paths { None } else { Request::of_record(op, record) };
    let path = request.as_ref().and_then(Request::path).filter(|_| with_paths);
    RequestDemand {
        cost,
        paths: path.map(|path| (path.to_owned(), Cost { bytes: 0, ..cost })).into_iter().collect(),
        watches: request.as_ref().and_then(new_watches),
    }
}

fn new_watches(request: &Request<'_>) -> Option<NewWatches> {
    // The hasher has a random secret key, so a client cannot choose two paths that collide and count as one
    // watch.
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let set = |entries, kind: WatchKind, path: &str| NewWatches::Set {
        entries,
        key: HASHER.hash_one((kind as u8, path)),
    };
    match request {
        Request::Exists { path, watch } | Request::GetData { path, watch } => {
            watch.then(|| set(1, WatchKind::Data, path))
        }
        Request::GetChildren { path, watch, .. } => watch.then(|| set(1, WatchKind::Child, path)),
        Request::AddWatch { path, mode: AddWatchMode::Persistent } => {
            Some(set(2, WatchKind::Persistent, path))
        }
        Request::AddWatch { path, mode: AddWatchMode::PersistentRecursive } => {
            Some(set(1, WatchKind::Recursive, path))
        }
        Request::SetWatches(lists) => {
            let one_shot = lists.data.len() + lists.exist.len() + lists.child.len();
            let entries = one_shot + 2 * lists.persistent.len() + lists.recursive.len();
            Some(NewWatches::Restored(entries as u64))
        }
        _ => None,
    }
}

/// Computes the demand of a multi. Each operation counts as if it had been sent separately. A multi sets no
/// watches, because the replica ignores watch flags in it.
fn of_multi(op: OpCode, record: &[u8], bytes: u64, with_paths: bool) -> RequestDemand {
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
    RequestDemand { cost, paths, watches: None }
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
        let asked = demand_of(&frame(op, request), true);
        let paths = asked.paths.into_iter().map(|(path, _)| path).collect();
        (asked.cost.reads, asked.cost.writes, paths, asked.watches.is_some())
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
    fn a_watch_flag_is_read_as_the_node_reads_it() {
        for op in [OpCode::Exists, OpCode::GetData, OpCode::GetChildren, OpCode::GetChildren2] {
            for (ending, is_watch) in [(&[2][..], true), (&[255], true), (&[1, 0], true), (&[0, 1], false)] {
                let mut body = frame(op, &Request::GetAcl { path: "/a".into() });
                body.extend_from_slice(ending);
                assert_eq!(demand_of(&body, false).watches.is_some(), is_watch, "{op:?} {ending:?}");
            }
        }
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
    fn an_undecodable_request_counts_as_one_operation() {
        for body in
            [&[][..], &[1, 2, 3], &[0, 0, 0, 1, 0, 0, 0, 14, 9], &[0, 0, 0, 1, 0, 0, 0, 4, 127, 0, 0, 0]]
        {
            let asked = demand_of(body, true);
            assert_eq!((asked.cost.reads + asked.cost.writes, asked.paths.len()), (1, 0), "{body:?}");
        }
    }
}

//! Describes a request that was refused before all of it had arrived.

use crate::jute::Reader;
use crate::proto::{MultiHeader, OpCode, Request, RequestHeader};

/// Returns the operation of a request of which only the beginning has arrived, and its path if that is included.
///
/// For a multi, this is the path of the first part that does not fit into `head`. The parts before it are small,
/// such as the fencing znode with which a ResourceManager begins each write.
pub fn describe_request(head: &[u8]) -> Option<(OpCode, Option<&str>)> {
    let mut reader = Reader::new(head);
    let op = OpCode::from_number(RequestHeader::decode(&mut reader).ok()?.op)?;
    if !matches!(op, OpCode::Multi | OpCode::MultiRead) {
        return Some((op, leading_path(op, reader.rest())));
    }
    let mut path = None;
    while let Some(part) =
        MultiHeader::decode(&mut reader).ok().and_then(|part| OpCode::from_number(part.kind))
    {
        path = leading_path(part, reader.rest()).or(path);
        if Request::decode(part, &mut reader).is_err() {
            break;
        }
    }
    Some((op, path))
}

/// Other requests begin with something else, which may be a secret.
fn leading_path(op: OpCode, record: &[u8]) -> Option<&str> {
    use OpCode::{
        Check, Create, Create2, CreateContainer, CreateTtl, Delete, Exists, GetChildren, GetData, SetAcl,
        SetData,
    };
    let is_write = matches!(op, Create | Create2 | CreateContainer | CreateTtl | SetData | SetAcl | Delete);
    if !is_write && !matches!(op, Check | Exists | GetData | GetChildren) {
        return None;
    }
    std::str::from_utf8(Reader::new(record).buffer().ok()??).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn int(n: i32) -> Vec<u8> {
        n.to_be_bytes().to_vec()
    }

    fn text(text: &str) -> Vec<u8> {
        [int(text.len() as i32), text.into()].concat()
    }

    fn header(op: OpCode) -> Vec<u8> {
        [int(1), int(op.number())].concat()
    }

    fn part(op: OpCode) -> Vec<u8> {
        [int(op.number()), vec![0], int(-1)].concat()
    }

    #[test]
    fn a_multi_is_named_by_its_large_part_however_little_has_arrived() {
        let fence = [part(OpCode::Delete), text("/fence"), int(-1)].concat();
        let large = [part(OpCode::SetData), text("/app"), int(2_000_000), vec![0; 10]].concat();
        let head = [header(OpCode::Multi), fence, large].concat();
        let mut seen: Vec<_> = (0..=head.len()).map(|length| describe_request(&head[..length])).collect();
        seen.dedup();
        let multi = |path| Some((OpCode::Multi, path));
        assert_eq!(seen, [None, multi(None), multi(Some("/fence")), multi(Some("/app"))]);
    }

    #[test]
    fn credentials_are_not_taken_for_a_path() {
        let head = [header(OpCode::Sasl), text("secret")].concat();
        assert_eq!(describe_request(&head), Some((OpCode::Sasl, None)));
    }
}

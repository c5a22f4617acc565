//! The results of successful requests, and the functions that decode them from the bodies of replies.
//!
//! The caller must check the error code in the reply header first. The functions return server paths, from
//! which the handle removes the chroot.

use super::error::ClientError;
use crate::error::Code;
use crate::jute::records::{read_acls, read_stat};
use crate::jute::{JuteError, Reader};
use crate::limits::{MULTI_AT_ONCE, MULTI_OPS};
use crate::proto::{MULTI_END, MultiHeader, OpCode};
use crate::types::{Acl, Stat};
use bytes::Bytes;

/// The data and stat of a znode. The data is `None` if it is null, which ZooKeeper distinguishes from empty
/// data.
pub(crate) type DataAndStat = (Option<Bytes>, Stat);

/// The result of one operation in a successful multi.
#[derive(Clone, PartialEq, Debug)]
pub enum OpResult {
    /// A znode was created with this path.
    Created(String),
    /// A znode was created with this path and stat. The server returns this form for containers and TTL
    /// znodes.
    Created2(String, Stat),
    Deleted,
    Set(Stat),
    /// The znode has the expected version.
    Checked,
}

/// The result of one read in a `multiRead`.
#[derive(Clone, PartialEq, Debug)]
pub enum ReadResult {
    /// The data and stat of the znode.
    Data(DataAndStat),
    /// The names of the znode's children.
    Children(Vec<String>),
    /// The read failed with this error code.
    Refused(Code),
}

/// Decodes the path in a reply to `create` or `sync`.
pub fn path(body: &[u8]) -> Result<String, ClientError> {
    Ok(Reader::new(body).required_string("path")?.into_owned())
}

/// Decodes the path and stat in a reply to `create2`, `createContainer` or `createTTL`.
pub fn path_and_stat(body: &[u8]) -> Result<(String, Stat), ClientError> {
    let mut r = Reader::new(body);
    Ok((r.required_string("path")?.into_owned(), read_stat(&mut r)?))
}

/// Decodes the stat in a reply to `exists`, `setData` or `setACL`.
pub fn stat(body: &[u8]) -> Result<Stat, ClientError> {
    Ok(read_stat(&mut Reader::new(body))?)
}

/// Decodes the data and stat in a reply to `getData` or `reconfig`. The data shares the buffer of `body` and
/// is not copied.
pub fn data(body: &Bytes) -> Result<DataAndStat, ClientError> {
    let mut r = Reader::new(body);
    let data = r.buffer()?.map(|d| body.slice_ref(d));
    Ok((data, read_stat(&mut r)?))
}

/// Decodes the names in a reply to `getChildren`, or the paths in a reply to `getEphemerals`.
pub fn strings(body: &[u8]) -> Result<Vec<String>, ClientError> {
    Ok(read_strings(&mut Reader::new(body))?)
}

/// Decodes the names and stat in a reply to `getChildren2`.
pub fn strings_and_stat(body: &[u8]) -> Result<(Vec<String>, Stat), ClientError> {
    let mut r = Reader::new(body);
    Ok((read_strings(&mut r)?, read_stat(&mut r)?))
}

/// Decodes the ACL and stat in a reply to `getACL`.
pub fn acl_and_stat(body: &[u8]) -> Result<(Vec<Acl>, Stat), ClientError> {
    let mut r = Reader::new(body);
    Ok((read_acls(&mut r)?, read_stat(&mut r)?))
}

/// Decodes the count in a reply to `getAllChildrenNumber`.
pub fn number(body: &[u8]) -> Result<i32, ClientError> {
    Ok(Reader::new(body).i32()?)
}

/// Decodes the scheme and user of each identity in a reply to `whoAmI`.
pub fn identities(body: &[u8]) -> Result<Vec<(String, String)>, ClientError> {
    let list = Reader::new(body).vector(|r| {
        Ok((r.string()?.unwrap_or_default().into_owned(), r.string()?.unwrap_or_default().into_owned()))
    })?;
    Ok(list.unwrap_or_default())
}

/// Decodes a reply to `multi`.
///
/// The outer error means that the reply is malformed. The inner error means that the multi failed, and holds
/// the zero-based index and the error code of the operation that caused the failure.
pub fn multi(body: &[u8]) -> Result<Result<Vec<OpResult>, (usize, Code)>, ClientError> {
    // An error result has the type -1, the same number as the end marker, and its body is the error code.
    let results = decode_results(body, |kind, r| {
        Ok(if kind == MULTI_END { Err(r.i32()?) } else { Ok(decode_op_result(kind, r)?) })
    })?;
    let failed = |r: &Result<OpResult, i32>| r.as_ref().is_err_and(|code| *code != 0);
    if results.iter().all(Result::is_ok) {
        return Ok(Ok(results.into_iter().filter_map(Result::ok).collect()));
    }
    // In a failed multi, every result is an error result. The operations before the one that failed have the
    // code 0, so the first nonzero code is the cause.
    let index = results.iter().position(failed).unwrap_or(0);
    let code = results.get(index).and_then(|r| r.as_ref().err()).and_then(|c| Code::from_number(*c));
    Ok(Err((index, code.unwrap_or(Code::SystemError))))
}

/// Decodes results with `one` until the end marker.
///
/// A large reply is decoded twice. The first pass only validates and counts the results, so that no list is
/// allocated for a reply that is malformed or has too many results.
fn decode_results<'a, T>(
    body: &'a [u8],
    mut one: impl FnMut(i32, &mut Reader<'a>) -> Result<T, ClientError>,
) -> Result<Vec<T>, ClientError> {
    let mut next = |r: &mut Reader<'a>| -> Result<Option<T>, ClientError> {
        let header = MultiHeader::decode(r)?;
        if header.done { Ok(None) } else { one(header.kind, r).map(Some) }
    };
    let mut count = 0;
    if body.len() > MULTI_AT_ONCE {
        let mut probe = Reader::new(body);
        while next(&mut probe)?.is_some() {
            count += 1;
            if count > MULTI_OPS {
                return Err(ClientError::Protocol(format!("reply with more than {MULTI_OPS} results")));
            }
        }
    }
    let mut results = Vec::with_capacity(count);
    let mut r = Reader::new(body);
    while let Some(result) = next(&mut r)? {
        results.push(result);
    }
    Ok(results)
}

/// Decodes the result of one successful operation, whose opcode is `kind`.
fn decode_op_result(kind: i32, r: &mut Reader<'_>) -> Result<OpResult, ClientError> {
    Ok(match OpCode::from_number(kind) {
        Some(OpCode::Create) => OpResult::Created(r.required_string("path")?.into_owned()),
        Some(OpCode::Create2) => OpResult::Created2(r.required_string("path")?.into_owned(), read_stat(r)?),
        Some(OpCode::Delete) => OpResult::Deleted,
        Some(OpCode::SetData) => OpResult::Set(read_stat(r)?),
        Some(OpCode::Check) => OpResult::Checked,
        _ => return Err(ClientError::Protocol(format!("multi result of unexpected type {kind}"))),
    })
}

/// Decodes a reply to `multiRead`, which has a result or an error code for each read.
pub fn multi_read(body: &[u8]) -> Result<Vec<ReadResult>, ClientError> {
    decode_results(body, |kind, r| {
        Ok(match OpCode::from_number(kind) {
            Some(OpCode::GetData) => {
                let data = r.buffer()?.map(Bytes::copy_from_slice);
                ReadResult::Data((data, read_stat(r)?))
            }
            Some(OpCode::GetChildren) => ReadResult::Children(read_strings(r)?),
            _ => ReadResult::Refused(Code::from_number(r.i32()?).unwrap_or(Code::SystemError)),
        })
    })
}

fn read_strings(r: &mut Reader<'_>) -> Result<Vec<String>, JuteError> {
    let list = r.vector(|r| Ok(r.string()?.unwrap_or_default().into_owned()))?;
    Ok(list.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{write_multi_end, write_multi_header};

    #[test]
    fn a_failed_multi_reports_the_index_and_code_of_the_first_error() {
        let mut out = Vec::new();
        for code in [0, -101, -2] {
            write_multi_header(&mut out, MULTI_END, code);
            out.extend_from_slice(&code.to_be_bytes());
        }
        write_multi_end(&mut out);
        assert_eq!(multi(&out), Ok(Err((1, Code::NoNode))));
        let mut out = Vec::new();
        write_multi_header(&mut out, OpCode::Check.number(), 0);
        assert!(multi(&out).is_err(), "the end marker is missing");
        write_multi_end(&mut out);
        assert_eq!(multi(&out), Ok(Ok(vec![OpResult::Checked])));
        let mut out = Vec::new();
        write_multi_header(&mut out, OpCode::SetAcl.number(), 0);
        assert!(multi(&out).is_err(), "a multi cannot have a setACL result");
    }
}

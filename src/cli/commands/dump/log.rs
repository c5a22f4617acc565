//! Prints the transactions of a log file as text or JSON.
//!
//! # Invariants
//!
//! * For an undamaged log, the text output equals that of ZooKeeper's `TxnLogToolkit` run in UTC with an
//!   English locale. The only difference is that control characters are escaped: always in paths and ids, and
//!   on a terminal also in znode data and in the raw operations of a multi.

use super::DumpError;
use crate::common::output::Destination;
use crate::common::txn_text::{kind_name, line};
use crate::disk::{Disk, DiskFile};
use crate::os::disk::RealDisk;
use crate::storage::log::read::{HeaderState, SegmentReader, SegmentRecord};
use crate::txn::{self, CreateTxn, Record, Txn};
use crate::types::{Acl, Zxid};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use std::io::Write;
use std::path::Path;

/// Prints all transactions in the log file at `path`.
pub(super) fn dump(
    path: &Path,
    as_json: bool,
    destination: Destination,
    out: &mut dyn Write,
) -> Result<(), DumpError> {
    let disk = RealDisk::new();
    let mut reader = SegmentReader::open(&disk, path).map_err(|e| DumpError::File(e.to_string()))?;
    if reader.header() != HeaderState::Good {
        return Err(DumpError::File(format!("{} is not a transaction log", path.display())));
    }
    if !as_json {
        let (version, database) = header(&disk, path)?;
        writeln!(
            out,
            "ZooKeeper Transactional Log File with dbid {database} txnlog format version {version}"
        )?;
    }
    let mut count = 0u64;
    let mut last = None;
    while let Some(entry) = reader.next_entry().map_err(|e| DumpError::File(e.to_string()))? {
        print(path, &entry, as_json, destination, out)?;
        last = Some(entry.zxid);
        count += 1;
    }
    let end = reader.end();
    if let Some((at, flaw)) = end.and_then(|e| Some((e.offset, e.flaw?))) {
        return Err(DumpError::File(format!(
            "{}: {} at offset {at}, after {count} transactions; the last valid zxid is {}",
            path.display(),
            flaw.text(),
            last.unwrap_or(Zxid::ZERO),
        )));
    }
    if !as_json {
        writeln!(out, "EOF reached after {count} txns.")?;
    }
    Ok(())
}

/// Reads the format version and the database id from the file header.
fn header(disk: &RealDisk, path: &Path) -> Result<(i32, i64), DumpError> {
    let mut head = [0; 16];
    let read = disk.open_read(path).and_then(|f| f.read_at(&mut head, 0));
    read.map_err(|e| DumpError::File(e.to_string()))?;
    // The header is a 4-byte magic number, a 4-byte version and an 8-byte database id, all big-endian.
    let [_, _, _, _, version @ .., _, _, _, _, _, _, _, _] = head;
    let [.., a, b, c, d, e, f, g, h] = head;
    Ok((i32::from_be_bytes(version), i64::from_be_bytes([a, b, c, d, e, f, g, h])))
}

fn print(
    path: &Path,
    entry: &SegmentRecord<'_>,
    as_json: bool,
    destination: Destination,
    out: &mut dyn Write,
) -> Result<(), DumpError> {
    let record = txn::decode(entry.bytes).map_err(|e| {
        DumpError::File(format!("{}: {e} (offset {}, zxid {})", path.display(), entry.offset, entry.zxid))
    })?;
    if as_json {
        writeln!(out, "{}", txn_json(&record, entry.offset))?;
    } else {
        let line = line(&record, destination);
        let end = if line.ends_with('\n') { "" } else { "\n" };
        write!(out, "{line}{end}")?;
    }
    Ok(())
}

/// Converts a transaction to a JSON object. `offset` is its position in the file.
fn txn_json(record: &Record, offset: u64) -> Value {
    let h = &record.header;
    let mut o = json!({
        "zxid": hex(h.zxid.0), "offset": offset, "session": hex(h.client_id), "cxid": h.cxid,
        "time": h.time, "type": kind_name(h.kind),
    });
    add_body(&mut o, &record.txn);
    if let Some(d) = record.digest {
        add(&mut o, "digest", json!({ "version": d.version, "value": hex(d.digest) }));
    }
    o
}

fn add(o: &mut Value, key: &str, value: Value) {
    if let Some(map) = o.as_object_mut() {
        map.insert(key.to_owned(), value);
    }
}

fn add_body(o: &mut Value, txn: &Txn) {
    match txn {
        Txn::CreateSession { timeout } => add(o, "timeout", json!(timeout)),
        Txn::CloseSession { paths } => add(o, "paths", json!(paths)),
        Txn::Create(c) => {
            add_create(o, c);
            add(o, "ephemeral", json!(c.ephemeral));
        }
        Txn::CreateContainer(c) => add_create(o, c),
        Txn::CreateTtl(c, ttl) => {
            add_create(o, c);
            add(o, "ttl", json!(ttl));
        }
        Txn::Delete { path } => add(o, "path", json!(path)),
        Txn::SetData { path, data, version } => {
            add(o, "path", json!(path));
            add(o, "data", json!(data.as_ref().map(|d| BASE64.encode(d))));
            add(o, "version", json!(version));
        }
        Txn::SetAcl { path, acl, version } => {
            add(o, "path", json!(path));
            add(o, "acl", acl_json(acl));
            add(o, "version", json!(version));
        }
        Txn::Check { path, version } => {
            add(o, "path", json!(path));
            add(o, "version", json!(version));
        }
        Txn::Error { err } => add(o, "error", json!(err)),
        Txn::Multi(parts) => {
            let parts = parts.iter().map(|p| {
                let mut o = json!({ "type": kind_name(p.kind) });
                add_body(&mut o, &p.txn);
                o
            });
            add(o, "parts", parts.collect());
        }
    }
}

fn add_create(o: &mut Value, c: &CreateTxn) {
    add(o, "path", json!(c.path));
    add(o, "data", json!(c.data.as_ref().map(|d| BASE64.encode(d))));
    add(o, "acl", acl_json(&c.acl));
    add(o, "parentCversion", json!(c.parent_cversion));
}

pub(super) fn acl_json(acl: &[Acl]) -> Value {
    acl.iter().map(|a| json!({ "perms": a.perms, "scheme": a.id.scheme, "id": a.id.id })).collect()
}

pub(super) fn hex(n: i64) -> String {
    format!("0x{n:x}")
}

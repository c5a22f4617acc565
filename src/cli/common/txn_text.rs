//! Formats a transaction as ZooKeeper's `TxnLogToolkit` does, for `dump log` and `txnlog`.

use std::fmt::Write as _;

use crate::common::output::Destination;
use crate::proto::OpCode;
use crate::txn::{self, CreateTxn, Record, SubTxn, Txn, kind};
use crate::types::Acl;
use crate::types::java::java_iso8601;
use crate::types::text::escape;

/// Formats a transaction like `TxnLogToolkit.printTxn`.
pub(crate) fn line(record: &Record, destination: Destination) -> String {
    let h = &record.header;
    format!(
        "{} session 0x{:x} cxid 0x{:x} zxid 0x{:x} {} {}",
        date(h.time),
        h.client_id,
        h.cxid,
        h.zxid.0,
        kind_name(h.kind),
        body_text(&record.txn, destination)
    )
}

/// Formats a timestamp in the form `11/20/26, 9:03:33 AM UTC`.
fn date(millis: i64) -> String {
    let iso = java_iso8601(millis);
    let number = |from: usize, to: usize| iso.get(from..to).and_then(|t| t.parse::<u32>().ok()).unwrap_or(0);
    let hour = number(11, 13);
    let half = if number(11, 13) < 12 { "AM" } else { "PM" };
    let hour = if hour % 12 == 0 { 12 } else { hour % 12 };
    let rest = iso.get(14..19).unwrap_or("");
    format!("{}/{}/{:02}, {hour}:{rest} {half} UTC", number(5, 7), number(8, 10), number(2, 4))
}

/// Returns the name of a transaction type, like `Request.op2String`.
pub(crate) fn kind_name(number: i32) -> String {
    match (number, OpCode::from_number(number)) {
        (kind::ERROR, _) => "error".into(),
        (kind::CREATE_TTL, _) => "createTTL".into(),
        (_, Some(op)) => op.name().into(),
        (_, None) => format!("unknown {number}"),
    }
}

/// Formats a transaction's body like `TxnLogToolkit.getFormattedTxnStr`.
///
/// That method has custom formats for create, setData and multi. For all other types it uses the record's
/// `toString`, whose result ends with a line feed.
fn body_text(txn: &Txn, destination: Destination) -> String {
    match txn {
        Txn::Create(c) => format!("{},{},{}", create(c, destination), c.ephemeral, c.parent_cversion),
        Txn::CreateContainer(c) => format!("{},{}", create(c, destination), c.parent_cversion),
        Txn::CreateTtl(c, ttl) => format!("{},{},{ttl}", create(c, destination), c.parent_cversion),
        Txn::SetData { path, data, version } => format!(
            "{},{},{version}",
            escape(path),
            destination.data_text(data.as_deref().unwrap_or_default())
        ),
        Txn::Multi(parts) => parts.iter().map(|p| part(p, destination)).collect::<Vec<_>>().join(";"),
        Txn::CloseSession { paths: None } => String::new(),
        Txn::CloseSession { paths: Some(paths) } => {
            let paths: Vec<String> = paths.iter().map(|p| quoted(p)).collect();
            format!("v{{{}}}\n", paths.join(","))
        }
        Txn::CreateSession { timeout } => format!("{timeout}\n"),
        Txn::Error { err } => format!("{err}\n"),
        Txn::Delete { path } => format!("{}\n", quoted(path)),
        Txn::Check { path, version } => format!("{},{version}\n", quoted(path)),
        Txn::SetAcl { path, acl, version } => {
            let acl: Vec<String> = acl.iter().map(|a| format!("s{{{}}}", acl_text(a))).collect();
            format!("{},v{{{}}},{version}\n", quoted(path), acl.join(","))
        }
    }
}

fn create(c: &CreateTxn, destination: Destination) -> String {
    let acl: Vec<String> = c.acl.iter().map(|a| format!("{}\n", acl_text(a))).collect();
    format!(
        "{},{},[{}]",
        escape(&c.path),
        destination.data_text(c.data.as_deref().unwrap_or_default()),
        acl.join(", ")
    )
}

/// Formats one operation of a multi. As in `TxnLogToolkit`, its serialized body is printed as raw text.
fn part(p: &SubTxn, destination: Destination) -> String {
    let mut body = Vec::new();
    txn::encode_body(&p.txn, &mut body);
    format!("{}:{}", kind_name(p.kind), destination.data_text(&body))
}

fn acl_text(a: &Acl) -> String {
    format!("{},s{{{},{}}}", a.perms, quoted(&a.id.scheme), quoted(&a.id.id))
}

/// Escapes a string like `ToStringOutputArchive.escapeString`, including the leading `'`.
fn quoted(s: &str) -> String {
    let mut text = String::from("'");
    for c in s.chars() {
        match c {
            '\0' | '\n' | '\r' | ',' | '}' | '%' => {
                let _ = write!(text, "%{:02X}", c as u32);
            }
            c => text.push(c),
        }
    }
    escape(&text).into_owned()
}

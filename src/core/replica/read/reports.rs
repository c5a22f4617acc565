//! Answers the requests of `oxkeeper acl report`, `top` and `history`, which are reads of reserved paths.

use super::ask::{IdentitySource, ReadRequest};
use crate::auth::policy::report::AccessReport;
use crate::auth::{is_super, names};
use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::replica::conn::Conn;
use crate::replica::shared::Shared;
use crate::types::{Id, Stat};

/// Without access rules, the path of the report is an ordinary path, as it is in ZooKeeper.
#[cold]
pub(super) fn offers_access_report(shared: &Shared) -> bool {
    shared.config.access.rules().checksum.is_some()
}

/// Answers a super user's request for this member's [`AccessReport`].
#[cold]
pub(super) fn write_access_report(
    shared: &Shared,
    ask: &ReadRequest<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Code> {
    let identities = match ask.identity_source {
        IdentitySource::Captured(identities) => identities.clone(),
        IdentitySource::Current => ask.conn.identities(),
    };
    if !is_super(&identities) && !identities.contains(&Id::new("sasl", names::SUPER)) {
        return Err(Code::NoAuth);
    }
    let rules = shared.config.access.rules();
    let log = rules.violations.lock().clone();
    let report = AccessReport::new(&rules.settings, log, shared.config.providers.default_realm.as_deref());
    let json = serde_json::to_vec(&report).map_err(|_| Code::MarshallingError)?;
    write_as_data(&json, out);
    Ok(())
}

/// Answers a request for this member's [`LoadReport`](crate::types::load::LoadReport).
#[cold]
pub(super) fn write_load_report(shared: &Shared, conn: &Conn, out: &mut Vec<u8>) -> Result<(), Code> {
    let json = shared.observer.load_report(conn, &shared.config.providers)?;
    write_as_data(json.as_deref().unwrap_or_default(), out);
    Ok(())
}

/// Passes a request of `oxkeeper history` to the server, which has access to the files.
#[cold]
pub(super) fn write_history(shared: &Shared, conn: &Conn, path: &str, out: &mut Vec<u8>) -> Result<(), Code> {
    let json = shared.observer.history(conn, path)?;
    write_as_data(&json, out);
    Ok(())
}

/// The empty `Stat` lets the command distinguish a report from a znode with the same path.
fn write_as_data(json: &[u8], out: &mut Vec<u8>) {
    let mut w = Writer::new(out);
    w.buffer(Some(json));
    write_stat(&mut w, &Stat::default());
}

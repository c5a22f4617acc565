//! Answers a super user's request for this member's [`AccessReport`].

use super::ask::{IdentitySource, ReadRequest};
use crate::auth::policy::report::AccessReport;
use crate::auth::{is_super, names};
use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::replica::shared::Shared;
use crate::types::{Id, Stat};

/// Without access rules, the path of the report is an ordinary path, as it is in ZooKeeper.
#[cold]
pub(super) fn is_offered(shared: &Shared) -> bool {
    shared.config.access.rules().checksum.is_some()
}

#[cold]
pub(super) fn write(shared: &Shared, ask: &ReadRequest<'_>, out: &mut Vec<u8>) -> Result<(), Code> {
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
    let mut w = Writer::new(out);
    w.buffer(Some(json.as_slice()));
    write_stat(&mut w, &Stat::default());
    Ok(())
}

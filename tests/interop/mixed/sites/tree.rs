//! Prepares the load's znodes, and reads them back from a running member.
//!
//! The members' files cannot be compared as in other cells, because the digests in them depend on the locale.

use std::collections::BTreeMap;

use oxkeeper::client::{Blocking, ClientConfig, ClientError};
use oxkeeper_core::types::{Acl, CreateMode, Id, perms};

use crate::support::ensemble::check::FinalZnode;
use crate::support::ensemble::load::{KEYS, ROOT};
use crate::support::ensemble::site::USER;

/// Opens an anonymous session.
pub fn connect(servers: &str) -> Result<Blocking, String> {
    let (session, _) = ClientConfig::new(servers).and_then(Blocking::connect).map_err(|e| e.to_string())?;
    Ok(session)
}

/// Creates the load's znodes so that only its Kerberos principal may write to them.
pub fn create_protected(servers: &str) -> Result<(), String> {
    let session = connect(servers)?;
    let client = session.client();
    let acl = [Acl { perms: perms::ALL, id: Id::new("sasl", USER) }, Acl::read_only()];
    let created = session.wait(async {
        client.create(ROOT, Some(b""), &[Acl::open()], CreateMode::Persistent).await?;
        for name in (0..KEYS).map(|n| format!("r{n}")).chain(["c".to_owned()]) {
            client.create(&format!("{ROOT}/{name}"), Some(b""), &acl, CreateMode::Persistent).await?;
        }
        Ok::<_, ClientError>(())
    });
    session.close();
    created.map_err(|e| e.to_string())
}

/// Returns the load's znodes as the member at `address` serves them.
pub fn read_load(address: &str) -> Result<BTreeMap<String, FinalZnode>, String> {
    let session = connect(address)?;
    let client = session.client();
    let znodes = session.wait(async {
        client.sync(ROOT).await?;
        let mut znodes = BTreeMap::new();
        for parent in [ROOT.to_owned(), format!("{ROOT}/c")] {
            for name in client.children(&parent, false).await? {
                let path = format!("{parent}/{name}");
                let (data, stat) = client.get(&path, false).await?;
                let value = String::from_utf8_lossy(&data.unwrap_or_default()).into_owned();
                znodes.insert(
                    path,
                    FinalZnode { value, mzxid: stat.mzxid, czxid: stat.czxid, version: stat.version },
                );
            }
        }
        Ok::<_, ClientError>(znodes)
    });
    session.close();
    znodes.map_err(|e| format!("{address}: {e}"))
}

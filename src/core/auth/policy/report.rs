//! A member's rules and violations, as `oxkeeper acl report` receives them.
//!
//! The report is the reply to a `getData`, because the client port is the only port of every member that an operator
//! can both reach and authenticate to.

use super::violations::{ViolationLog, ViolationRow, is_whole};
use crate::auth::names;
use crate::config::access::{AccessKeys, AccessSettings};
use serde::{Deserialize, Serialize};

/// Not a znode. The reply has a stat of zeros, which distinguishes it from a znode that a client has created.
pub const REPORT_PATH: &str = "/zookeeper/access-report";

/// Keeps the reply below `OUTGOING_HARD` even if JSON needs six bytes for each byte of text.
const MAX_TEXT_BYTES: usize = 8 << 20;

#[derive(Debug, Serialize, Deserialize)]
pub struct AccessReport {
    pub rules: AccessKeys,
    pub violations: Vec<ClientViolations>,
    /// The number of violations that are in no row.
    pub dropped: u64,
    /// When the recording began, in milliseconds since the Unix epoch. Earlier releases do not say.
    pub since_ms: Option<i64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ClientViolations {
    pub client: String,
    /// The same client on any host, as far as a selector can express that.
    pub service: String,
    #[serde(flatten)]
    pub row: ViolationRow,
}

impl AccessReport {
    pub fn new(settings: &AccessSettings, log: ViolationLog, default_realm: Option<&str>) -> Self {
        let mut report = AccessReport {
            rules: settings.keys(),
            violations: Vec::new(),
            dropped: log.dropped,
            since_ms: log.since_ms,
        };
        let mut bytes = 0;
        for (client, rows) in log.clients {
            let service = match client.strip_prefix("sasl:").map(names::short_and_realm) {
                // A name that was cut off may have lost its realm.
                Some((name, realm)) if is_whole(&client) && (realm.is_none() || realm == default_realm) => {
                    format!("sasl:{name}")
                }
                _ => client.clone(),
            };
            for row in rows {
                bytes +=
                    client.len() + service.len() + row.rule.len() + row.subtree.len() + row.first_path.len();
                if bytes > MAX_TEXT_BYTES {
                    report.dropped += row.count;
                } else {
                    report.violations.push(ClientViolations {
                        client: client.clone(),
                        service: service.clone(),
                        row,
                    });
                }
            }
        }
        report
    }
}

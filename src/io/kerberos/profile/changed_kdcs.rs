//! Tests the KDCs of a changed krb5.conf, which a member would need to join the others after a restart.

use std::time::Duration;

use super::copy::contents_at_start_and_now;
use crate::config::settings::AuthSettings;
use crate::kerberos::kdc::{KdcEntry, any_answers, listed};
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::os::clock;
use crate::types::Instant;

/// How long the result for KDCs that do not answer is reused. Each probe leaves a line in a KDC's log.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

enum Probed {
    Answering,
    /// The KDCs in use do not answer either, so the change may not be the cause.
    AllSilent(Instant),
    Silent(Instant),
}

pub(crate) struct ChangedKdcs {
    auth: AuthSettings,
    last: Option<(Vec<KdcEntry>, Probed)>,
}

impl ChangedKdcs {
    pub(crate) fn new(auth: &AuthSettings) -> ChangedKdcs {
        ChangedKdcs { auth: auth.clone(), last: None }
    }

    /// Returns a description if none of the KDCs that the file now lists answers, although one in use does. Blocks on
    /// the KDCs.
    pub(crate) fn defect(&mut self) -> Option<String> {
        let [at_start, now] = contents_at_start_and_now()?.map(|conf| conf.with_properties(&self.auth));
        let realm = at_start.default_realm()?;
        let in_use = listed(&at_start, realm);
        let new = all_listed(&now, realm).filter(|new| *new != in_use)?;
        let is_current = |(kdcs, probed): &(Vec<KdcEntry>, Probed)| match probed {
            _ if *kdcs != new => false,
            Probed::Answering => true,
            Probed::AllSilent(at) | Probed::Silent(at) => clock::mono().since(*at) < RETRY_INTERVAL,
        };
        if !self.last.as_ref().is_some_and(is_current) {
            let probed = if any_answers(&new, realm) {
                Probed::Answering
            } else if any_answers(&in_use, realm) {
                Probed::Silent(clock::mono())
            } else {
                Probed::AllSilent(clock::mono())
            };
            self.last = Some((new.clone(), probed));
        }
        let names: Vec<String> = new.iter().map(|kdc| format!("{}:{}", kdc.host, kdc.port)).collect();
        matches!(self.last, Some((_, Probed::Silent(_))))
            .then(|| format!("no KDC that it now lists for {realm} answers ({})", names.join(", ")))
    }
}

/// Returns `None` if the KDCs are found through DNS or a proxy, which cannot be probed here.
fn all_listed(conf: &Krb5Conf, realm: &str) -> Option<Vec<KdcEntry>> {
    let kdcs = listed(conf, realm);
    (!kdcs.is_empty() && kdcs.len() == conf.all(&["realms", realm, "kdc"]).count()).then_some(kdcs)
}

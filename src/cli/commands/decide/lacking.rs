//! What a site should add after a migration, and a generated one has from the start.

use std::path::Path;

use serde::Serialize;

use super::answer::DecideError;
use super::settings::{readable_settings, request_for};
use crate::config::{Settings, load};
use crate::host::configuration::OnDisk;
use crate::host::service::ServiceArgs;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Feature {
    SuperUser,
    /// There is no super user, and no Kerberos with which one could authenticate.
    Kerberos,
    Metrics,
    AuditLog,
    RescueSocket,
}

#[derive(Debug, Serialize)]
pub(super) struct Lacking {
    lacks: Vec<Feature>,
}

pub(super) fn find(config: &Path) -> Result<Lacking, DecideError> {
    let settings = readable_settings(load(&request_for(config, &ServiceArgs::default()), &OnDisk))?;
    Ok(Lacking { lacks: lacking(&settings) })
}

fn lacking(settings: &Settings) -> Vec<Feature> {
    let auth = &settings.auth;
    let has_super_user =
        !auth.super_users.is_empty() || auth.super_digest.is_some() || auth.x509_super_user.is_some();
    let features = [
        (if settings.accepts_kerberos() { Feature::SuperUser } else { Feature::Kerberos }, has_super_user),
        (Feature::Metrics, settings.metrics.prometheus),
        (Feature::AuditLog, settings.audit.enable),
        (Feature::RescueSocket, settings.safety.rescue_socket.is_some()),
    ];
    features.into_iter().filter(|(_, is_present)| !is_present).map(|(feature, _)| feature).collect()
}

#[cfg(test)]
mod tests {
    use super::Feature::{AuditLog, Kerberos, Metrics, RescueSocket, SuperUser};
    use super::*;

    #[test]
    fn only_what_is_missing_is_listed() {
        let mut settings = Settings::default();
        assert_eq!(lacking(&settings), [Kerberos, Metrics, AuditLog, RescueSocket]);
        settings.auth.kerberos_keytab = Some("/zk.keytab".into());
        settings.audit.enable = true;
        assert_eq!(lacking(&settings), [SuperUser, Metrics, RescueSocket]);
        settings.auth.super_users.push("zkadmin".to_owned());
        settings.metrics.prometheus = true;
        assert_eq!(lacking(&settings), [RescueSocket]);
    }
}

//! Reports the access that ZooKeeper gives to scripts and to other users, and that Oxkeeper withholds.
//!
//! No action has a line to add, because scripts add those lines unread, and only the operator may grant access.

use super::action::{Readiness, Urgency};
use super::release::Release;
use crate::config::settings::AdminSettings;

/// Examines a ZooKeeper that has an admin server.
pub(super) fn check_admin_server(admin: &AdminSettings, release: Release, report: &mut Readiness) {
    let is_local = admin.server_address.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
    if !admin.auth.is_configured && !is_local {
        report.add(
            "admin-access",
            Urgency::Advised,
            "admin commands other than ruok and monitor will need a role",
            "if scripts use them, give those credentials as admin.md describes, or set admin.serverAddress=127.0.0.1",
        );
    }
    let offers_snapshots =
        release.has_snapshot_commands() && (admin.snapshot_enabled || admin.restore_enabled);
    if offers_snapshots && admin.auth.restorers.is_empty() {
        report.add(
            "admin-snapshots",
            Urgency::Advised,
            "the ACL of / will no longer grant the admin commands snapshot and restore",
            "if a script uses them and is no super user, add admin.auth.restore.1=digest:USER:HASH as admin.md describes",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfiguredId, Settings};

    fn admin_actions(admin: &AdminSettings, release: &str) -> Vec<&'static str> {
        let mut report = Readiness::default();
        check_admin_server(admin, Release::parse(release).unwrap(), &mut report);
        assert!(report.ready && report.actions.iter().all(|action| action.add.is_empty()));
        report.actions.iter().map(|action| action.id).collect()
    }

    #[test]
    fn snapshots_are_reported_for_releases_that_have_them_until_the_role_is_assigned() {
        let mut admin = Settings::default().admin;
        admin.auth.is_configured = true;
        assert!(admin_actions(&admin, "3.8.6").is_empty());
        assert_eq!(admin_actions(&admin, "3.9.0"), ["admin-snapshots"]);
        admin.auth.restorers.push(ConfiguredId::parse("sasl:backup"));
        assert!(admin_actions(&admin, "3.9.0").is_empty());
    }
}

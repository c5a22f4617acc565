//! Reports the access that ZooKeeper gives to scripts and to other users, and that Oxkeeper withholds.
//!
//! No action has a line to add, because scripts add those lines unread, and only the operator may grant access.

use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::action::{Readiness, Urgency};
use crate::config::Settings;
use crate::config::finding::clip;
use crate::config::settings::AdminSettings;
use crate::server::lifecycle::data_modes;

/// Examines a ZooKeeper that has an admin server.
pub(super) fn check_admin_server(admin: &AdminSettings, has_snapshot_commands: bool, report: &mut Readiness) {
    let address = &admin.server_address;
    let is_local = address == "localhost" || address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    if !admin.auth.is_configured {
        let (problem, remedy) = match is_local {
            true => (
                "admin commands other than ruok and monitor will need a role, except for root and the server's account",
                "if scripts of other users need them, add admin.auth.read.1=digest:USER:HASH as admin.md describes; \
                 the first role also ends root's access without a login",
            ),
            false => (
                "admin commands other than ruok and monitor will need a role",
                "if scripts use them, add admin.auth.read.1=digest:USER:HASH as admin.md describes, or set \
                 admin.serverAddress=127.0.0.1 for local scripts of root and the server's account",
            ),
        };
        report.add("admin-access", Urgency::Advised, problem, remedy);
    }
    let offers_snapshots = has_snapshot_commands && (admin.snapshot_enabled || admin.restore_enabled);
    if offers_snapshots && admin.auth.restorers.is_empty() {
        report.add(
            "admin-snapshots",
            Urgency::Advised,
            "the ACL of / will no longer grant the admin commands snapshot and restore",
            "if a script uses them and is no super user, add admin.auth.restore.1=digest:USER:HASH as admin.md describes",
        );
    }
}

/// Reports data that other users can reach today, and that the first start restricts.
pub(super) fn check_data_modes(settings: &Settings, report: &mut Readiness) {
    let is_searchable =
        |path: &Path| path.metadata().is_ok_and(|file| file.permissions().mode() & 0o001 != 0);
    let is_reachable =
        |path: &PathBuf| path.canonicalize().is_ok_and(|path| path.ancestors().skip(1).all(is_searchable));
    if let Some(path) = data_modes::exposed_entries(settings).into_iter().find(is_reachable) {
        report.add(
            "data-permissions",
            Urgency::Advised,
            format!("other users will lose their access to {} and the other data", clip(&path.to_string_lossy())),
            "if a backup or monitoring job reads those files, run it as the server's user, or add it to their group",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConfiguredId;

    fn admin_actions(admin: &AdminSettings, has_snapshot_commands: bool) -> Vec<&'static str> {
        let mut report = Readiness::default();
        check_admin_server(admin, has_snapshot_commands, &mut report);
        assert!(report.ready && report.actions.iter().all(|action| action.add.is_empty()));
        report.actions.iter().map(|action| action.id).collect()
    }

    #[test]
    fn data_is_reported_only_if_other_users_can_reach_it() {
        let home = tempfile::tempdir_in("/tmp").unwrap();
        let data = home.path().join("version-2");
        std::fs::create_dir(&data).unwrap();
        let mut settings = Settings::default();
        settings.storage.data_dir = home.path().to_owned();
        settings.storage.data_log_dir = home.path().to_owned();
        for (outer, inner, actions) in [(0o755, 0o755, 1), (0o750, 0o755, 0), (0o755, 0o750, 0)] {
            for (path, mode) in [(home.path(), outer), (data.as_path(), inner)] {
                std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
            }
            let mut report = Readiness::default();
            check_data_modes(&settings, &mut report);
            assert_eq!(report.actions.len(), actions, "{outer:o} {inner:o}");
        }
    }

    #[test]
    fn an_admin_server_on_loopback_is_reported_too() {
        let admin = AdminSettings { server_address: "127.0.0.1".to_owned(), ..Settings::default().admin };
        assert_eq!(admin_actions(&admin, false), ["admin-access"]);
    }

    #[test]
    fn snapshots_are_reported_for_releases_that_have_them_until_the_role_is_assigned() {
        let mut admin = Settings::default().admin;
        admin.auth.is_configured = true;
        assert!(admin_actions(&admin, false).is_empty());
        assert_eq!(admin_actions(&admin, true), ["admin-snapshots"]);
        admin.auth.restorers.push(ConfiguredId::parse("sasl:backup"));
        assert!(admin_actions(&admin, true).is_empty());
    }
}

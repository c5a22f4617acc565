//! Runs the cases of `migrated.sh`, each on a host of its own whose service reads a site's `zoo.cfg`.

use std::process::Command;
use std::time::Duration;

use rustix::process::geteuid;

use crate::need;
use crate::support::skip::Missing;
use crate::support::{ox, process};

fn on_migrated_host(case: &str) -> Result<(), String> {
    let mut command = Command::new("bwrap");
    if !geteuid().is_root() {
        command.args(["--unshare-user", "--uid", "0", "--gid", "0"]);
    }
    command.args(
        "--unshare-net --unshare-pid --die-with-parent --ro-bind / / --dev /dev --proc /proc".split(' '),
    );
    for private in ["/etc", "/usr/share", "/var/lib", "/run"] {
        command.args(["--tmpfs", private]);
    }
    command.args(["--ro-bind-try", "/etc/alternatives", "/etc/alternatives"]);
    command.arg("--ro-bind").arg(ox::binary()).arg("/run/bin/oxkeeper");
    command.args(["bash", "tests/packages/migrated.sh", case]).current_dir(env!("CARGO_MANIFEST_DIR"));
    let (status, output) = process::run(command, None, Duration::from_secs(600))?;
    if status.success() { Ok(()) } else { Err(output) }
}

/// `requirement` is a case that fails if this machine lacks something. It does not run Oxkeeper.
fn assert_passes(case: &str, requirement: &str) {
    need!("commands on a migrated host", on_migrated_host(requirement).map_err(Missing::new));
    on_migrated_host(case).unwrap_or_else(|output| panic!("{output}"));
}

#[test]
fn commands_that_read_use_the_configuration_of_the_service() {
    assert_passes("defaults", "has_kerberos");
}

#[test]
fn commands_that_replace_data_refuse_the_unused_sample() {
    assert_passes("sample", "true");
}

#[test]
fn a_site_that_runs_as_root_keeps_the_owners_of_its_data() {
    assert_passes("root_site", "has_accounts");
}

#[test]
fn a_shared_keytab_is_rotated_and_keeps_the_keys_of_other_services() {
    assert_passes("shared_keytab", "can_install");
}

#[test]
fn only_the_servers_own_settings_decide_which_keys_it_may_replace() {
    assert_passes("shared_jaas_file", "can_install");
}

#[test]
fn an_unrelated_name_in_reverse_dns_is_not_used() {
    assert_passes("unrelated_name", "has_kerberos");
}

#[test]
fn a_new_member_keeps_the_credentials_that_its_host_has() {
    assert_passes("unrecorded_credentials", "can_install");
}

#[test]
fn the_ca_bundle_of_the_system_is_not_adopted() {
    assert_passes("system_bundle", "has_kerberos");
}

#[test]
fn commands_authenticate_to_members_that_are_listed_by_address() {
    assert_passes("addresses", "has_kerberos");
}

#[test]
fn a_recreated_directory_takes_the_authority_from_the_members() {
    assert_passes("lost_directory", "has_kerberos");
}

#[test]
fn the_playbooks_read_settings_as_the_server_does() {
    assert_passes("settings_readers", "true");
}

#[test]
fn the_playbooks_fail_if_the_server_lines_cannot_be_read() {
    assert_passes("server_line_readers", "true");
}

#[test]
fn the_drop_in_resolves_links_only_under_selinux() {
    assert_passes("linked_directories", "true");
}

#[test]
fn the_installer_takes_over_only_empty_mount_points() {
    assert_passes("new_disks", "can_mount");
}

#[test]
fn an_upgrade_can_be_taken_back_after_the_conffile_was_edited_or_deleted() {
    assert_passes("changed_conffile", "has_dpkg");
}

#[test]
fn the_playbooks_read_the_real_output_of_status() {
    assert_passes("status_readers", "true");
}

#[test]
fn the_playbooks_refuse_a_server_outside_their_unit() {
    assert_passes("unmanaged_server", "true");
}

#[test]
fn the_playbooks_can_stop_a_member_that_rejects_logins() {
    assert_passes("stop_of_refusing_member", "has_kerberos");
}

#[test]
fn the_playbooks_log_in_where_kerberos_is_optional() {
    assert_passes("optional_login", "has_kerberos");
}

#[test]
fn the_plan_refuses_a_wrong_key_and_lost_ids() {
    assert_passes("new_files", "can_install");
}

#[test]
fn the_installer_records_the_origin_of_each_file() {
    assert_passes("file_origins", "can_install");
}

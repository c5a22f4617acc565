//! Generates the files for each host and the scripts for the administrator.

use std::path::Path;

use super::clients::ClientAccess;
use super::directory::{Directory, File};
use super::error::SetupError;
use super::installer::Installer;
use super::plan::{GeneratedPolicies, MRS_PORT, Member, Preset, SetupPlan, TLS_PORT};
use super::session_secret::SESSION_SECRET;
use super::site_settings;
use super::template::fill;
use crate::host::layout::InstallLayout;

/// Returns the configuration files and scripts for one host, with the settings in `site`.
pub(super) fn files(
    site: Option<&Directory>,
    plan: &SetupPlan,
    member: &Member,
    members: &[Member],
) -> Result<Vec<File>, SetupError> {
    let folder = member.folder();
    let layout = plan.preset.layout();
    let principal = plan.server_principal(&member.host);
    let jaas = jaas(layout.conf, &principal);
    let mut config = settings(plan, layout, member);
    if plan.session_secret {
        config += "\n# Session passwords derive from this secret, which must be the same on all members.\n";
        config += &format!("sessionSecret.file={}/{SESSION_SECRET}\n", layout.conf);
    }
    config += &policies(plan);
    if let Some(directory) = site {
        config = site_settings::apply(directory, member, config)?;
    }
    let membership = fill(
        include_str!("templates/members.cfg"),
        &[("reconfig", &plan.reconfig.to_string()), ("servers", &plan.server_lines(members))],
    );
    let mut files = vec![
        File::private(folder.join("zoo.cfg"), format!("{config}\n{membership}")),
        File::private(folder.join("jaas.conf"), jaas),
        File::public(folder.join("install.sh"), Installer::of_preset(plan).script(plan, member)),
    ];
    if plan.reconfig {
        let values = [("options", layout.serve_options), ("data", layout.data)];
        files.push(File::public(
            folder.join("reconfig.conf"),
            fill(include_str!("templates/reconfig.conf"), &values),
        ));
    }
    if plan.needs_backup_drop_in() {
        let drop_in = fill(include_str!("templates/backup.conf"), &[("conf", layout.conf)]);
        files.push(File::public(folder.join("backup.conf"), drop_in));
    }
    // With the MRS preset the shared principal already exists. Exporting it again would change its keys and
    // invalidate the cluster's keytabs.
    if plan.preset == Preset::Standard {
        files.push(File::public(
            folder.join("kadmin.sh"),
            kadmin_script(&keytab_commands(plan, member, Path::new(""))),
        ));
    }
    Ok(files)
}

/// Returns the scripts that create all keytabs, open a shell as the super user, and change the membership.
pub(super) fn admin_scripts(plan: &SetupPlan, members: &[Member]) -> Vec<File> {
    let principal = plan.admin_principal();
    let keytab = match plan.preset {
        Preset::Standard => "$dir/admin/admin.keytab",
        Preset::Mrs => "$folder/zookeeper.keytab",
    };
    let port = plan.client_port().to_string();
    let flags = ClientAccess::of_preset(plan, members).flags("\"$dir/clients/ca.pem\"").join(" \\\n    ");
    let values = [("port", &*port), ("flags", &*flags), ("keytab", keytab), ("principal", &*principal)];
    let mut files = vec![File::public("shell.sh", fill(include_str!("templates/shell.sh"), &values))];
    files.push(File::public("admin/profile", profile(plan, members)));
    if plan.preset == Preset::Standard {
        let mut all = vec![format!("create {principal} admin/admin.keytab")];
        all.extend(members.iter().flat_map(|member| keytab_commands(plan, member, &member.folder())));
        files.push(File::public("kadmin.sh", kadmin_script(&all)));
        files.push(File::public(
            "admin/kadmin.sh",
            kadmin_script(&[format!("create {principal} admin.keytab")]),
        ));
    }
    if plan.reconfig {
        files.push(File::public("reconfig.sh", include_str!("templates/reconfig.sh")));
    }
    files
}

/// Returns the super user's client profile. Its paths are relative to the directory `admin`.
fn profile(plan: &SetupPlan, members: &[Member]) -> String {
    let (transport, keytab) = match plan.preset {
        Preset::Standard => ("tls=true\ntls-ca=../clients/ca.pem".to_owned(), "admin.keytab".to_owned()),
        Preset::Mrs => (
            format!("tls=false\nserver-principal={}", plan.mrs_service()),
            format!("../{}/zookeeper.keytab", members[0].folder().display()),
        ),
    };
    fill(
        include_str!("templates/profile"),
        &[
            ("servers", &plan.connect_string(members)),
            ("transport", &transport),
            ("keytab", &keytab),
            ("principal", &plan.admin_principal()),
        ],
    )
}

/// Returns the commands of `kadmin.sh` that create a member's keytabs in `folder`.
fn keytab_commands(plan: &SetupPlan, member: &Member, folder: &Path) -> Vec<String> {
    let command = |(service, keytab): (&str, &str)| {
        format!("create {service}/{}@{} {}", member.host, plan.realm(), folder.join(keytab).display())
    };
    plan.services().into_iter().map(command).collect()
}

pub(super) fn jaas(conf: &str, principal: &str) -> String {
    fill(include_str!("templates/jaas.conf"), &[("conf", conf), ("principal", principal)])
}

pub(super) fn kadmin_script(commands: &[String]) -> String {
    let lines: Vec<String> = commands.iter().map(|command| format!("{command} \"$@\"")).collect();
    fill(include_str!("templates/kadmin.sh"), &[("commands", &lines.join("\n"))])
}

/// Returns the generated part of `zoo.cfg`, without the members.
fn settings(plan: &SetupPlan, layout: &InstallLayout, member: &Member) -> String {
    let realm = plan.realm().to_string();
    let template = [include_str!("templates/common.cfg"), plan.preset.settings()];
    let admin_server = if plan.console {
        include_str!("templates/console.cfg")
    } else {
        include_str!("templates/no-console.cfg")
    };
    fill(
        &template.join("\n"),
        &[
            ("host", member.host.as_str()),
            ("realm", &realm),
            // Escape each dot with a backslash for the regular expression, and double that backslash for the
            // properties file.
            ("realm_pattern", &realm.replace('.', r"\\.")),
            ("conf", layout.conf),
            ("data", layout.data),
            ("tls_port", &TLS_PORT.to_string()),
            ("mrs_port", &MRS_PORT.to_string()),
            ("mrs_service", &plan.mrs_service()),
            ("admin", &plan.admin_principal()),
            ("admin_server", &fill(admin_server, &[("conf", layout.conf)])),
            ("metrics_address", if plan.remote_metrics { "0.0.0.0" } else { "127.0.0.1" }),
        ],
    )
}

pub(super) fn policies(plan: &SetupPlan) -> String {
    let mode = match plan.policies {
        GeneratedPolicies::Enforce => "enforce",
        GeneratedPolicies::Report => "report",
        GeneratedPolicies::Off => return String::new(),
    };
    let yarn = match plan.preset {
        Preset::Standard => "sasl:yarn",
        // The ResourceManagers of MRS authenticate as mapred.
        Preset::Mrs => "sasl:yarn, sasl:mapred",
    };
    format!("\n{}", fill(include_str!("templates/policies.cfg"), &[("mode", mode), ("yarn", yarn)]))
}

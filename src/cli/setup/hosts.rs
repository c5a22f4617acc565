//! Generates the files for each host and the scripts for the administrator.

use std::path::Path;

use super::authority::{CertificateAuthority, generate_key, signing_request};
use super::clients;
use super::directory::{File, HOSTS};
use super::error::SetupError;
use super::plan::{MRS_PORT, Member, Preset, SetupPlan, TLS_PORT};
use super::template::fill;

/// The account and paths used by the packaged systemd unit, or by its drop-in file for MRS.
struct InstallLayout {
    account: &'static str,
    /// The arguments of `install` that let only root and the service read a file.
    ownership: &'static str,
    conf: &'static str,
    data: &'static str,
    /// The options of `oxkeeper serve` in the unit.
    serve_options: &'static str,
    /// The part of zoo.cfg that depends on the preset.
    settings: &'static str,
    /// Shell commands that create the directories, if the package does not create them.
    prepare: &'static str,
}

const STANDARD: InstallLayout = InstallLayout {
    account: "oxkeeper",
    ownership: "-o root -g oxkeeper -m 0640",
    conf: "/etc/oxkeeper",
    data: "/var/lib/oxkeeper",
    serve_options: "--logging /etc/oxkeeper/logging",
    settings: include_str!("templates/standard.cfg"),
    prepare: "",
};

const MRS: InstallLayout = InstallLayout {
    account: "omm",
    ownership: "-o omm -g wheel -m 0600",
    conf: "/etc/zookeeper/conf",
    data: "/srv/BigData/zookeeper",
    serve_options: "--main-class org.apache.zookeeper.server.quorum.QuorumPeerMain --logging /etc/oxkeeper/logging",
    settings: include_str!("templates/mrs.cfg"),
    prepare: include_str!("templates/prepare-mrs.sh"),
};

/// Returns the files for one host. Without an `authority` no certificate is included, and the operator has to
/// get the signing request signed.
pub(crate) fn files(
    plan: &SetupPlan,
    member: &Member,
    server_lines: &str,
    authority: Option<&CertificateAuthority>,
    days: u16,
) -> Result<Vec<File>, SetupError> {
    let host = &member.host;
    let folder = Path::new(HOSTS).join(host.as_str());
    let layout = match plan.preset {
        Preset::Standard => &STANDARD,
        Preset::Mrs => &MRS,
    };
    let principal = plan.server_principal(host);
    let jaas = fill(include_str!("templates/jaas.conf"), &[("conf", layout.conf), ("principal", &principal)]);
    let key = generate_key()?;
    let mut files = vec![
        File::private(folder.join("zoo.cfg"), zoo_cfg(plan, layout, member, server_lines)),
        File::private(folder.join("jaas.conf"), jaas),
        File::private(folder.join("server.key"), key.private_key_to_pem_pkcs8()?),
        File::public(folder.join("server.csr"), signing_request(host, &key)?),
        File::public(folder.join("install.sh"), install_script(plan, layout, member)),
    ];
    if let Some(authority) = authority {
        files.push(File::public(folder.join("server.crt"), authority.issue(host, &key, days)?));
        files.push(File::public(folder.join("ca.pem"), authority.certificate_pem()?));
    }
    if plan.reconfig {
        let values = [("options", layout.serve_options), ("data", layout.data)];
        files.push(File::public(
            folder.join("reconfig.conf"),
            fill(include_str!("templates/reconfig.conf"), &values),
        ));
    }
    // With the MRS preset the shared principal already exists. Exporting it again would change its keys and
    // invalidate the cluster's keytabs.
    if plan.preset == Preset::Standard {
        files.push(File::public(folder.join("kadmin.sh"), kadmin_script(&principal, "zookeeper.keytab")));
    }
    // Written last, so that a later `--add` notices a directory that was left incomplete.
    files.push(File::public(folder.join("myid"), format!("{}\n", member.id)));
    Ok(files)
}

/// Returns the scripts that create all keytabs, open a shell as the super user, and change the membership.
pub(crate) fn admin_scripts(plan: &SetupPlan) -> Vec<File> {
    let principal = plan.admin_principal();
    let keytab = match plan.preset {
        Preset::Standard => "$dir/admin/admin.keytab",
        Preset::Mrs => "$folder/zookeeper.keytab",
    };
    let port = plan.client_port().to_string();
    let flags = clients::connection_flags(plan, "\"$dir/clients/ca.pem\"").join(" \\\n    ");
    let values = [("port", &*port), ("flags", &*flags), ("keytab", keytab), ("principal", &*principal)];
    let mut files = vec![File::public("shell.sh", fill(include_str!("templates/shell.sh"), &values))];
    if plan.preset == Preset::Standard {
        files.push(File::public("kadmin.sh", include_str!("templates/kadmin-all.sh")));
        files.push(File::public("admin/kadmin.sh", kadmin_script(&principal, "admin.keytab")));
    }
    if plan.reconfig {
        files.push(File::public("reconfig.sh", include_str!("templates/reconfig.sh")));
    }
    files
}

fn kadmin_script(principal: &str, keytab: &str) -> String {
    fill(include_str!("templates/kadmin.sh"), &[("principal", principal), ("keytab", keytab)])
}

fn zoo_cfg(plan: &SetupPlan, layout: &InstallLayout, member: &Member, server_lines: &str) -> String {
    let realm = plan.realm.to_string();
    let template =
        [include_str!("templates/common.cfg"), layout.settings, include_str!("templates/members.cfg")];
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
            ("reconfig", &plan.reconfig.to_string()),
            ("servers", server_lines),
        ],
    )
}

fn install_script(plan: &SetupPlan, layout: &InstallLayout, member: &Member) -> String {
    let install_config =
        if plan.reconfig { include_str!("templates/writable-config.sh") } else { "put zoo.cfg zoo.cfg\n" };
    fill(
        include_str!("templates/install.sh"),
        &[
            ("host", member.host.as_str()),
            ("account", layout.account),
            ("ownership", layout.ownership),
            ("conf", layout.conf),
            ("data", layout.data),
            ("prepare", layout.prepare),
            ("install_config", install_config),
        ],
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layouts_are_those_of_the_packaged_units() {
        for (layout, unit) in [
            (STANDARD, include_str!("../../../systemd/oxkeeper.service")),
            (MRS, include_str!("../../../systemd/mrs.conf")),
        ] {
            let InstallLayout { account, serve_options, conf, .. } = layout;
            assert!(unit.contains(&format!("\nUser={account}\n")));
            assert!(
                unit.contains(&format!(
                    "\nExecStart=/usr/bin/oxkeeper serve {serve_options} {conf}/zoo.cfg\n"
                ))
            );
        }
    }
}

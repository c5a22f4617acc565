//! Generates a member's `install.sh`.

use super::adopted::site::{Installation, KEYS};
use super::directory::TRUST_STORE;
use super::plan::{Member, Preset, SetupPlan};
use super::session_secret::SESSION_SECRET;
use super::stores::KEY_STORE;
use super::template::fill;
use crate::host::layout::InstallLayout;
use crate::types::text::shell_quote;

pub(super) const DROP_INS: &str = "/etc/systemd/system/oxkeeper.service.d";
pub(super) const BACKUP_DROP_INS: &str = "/etc/systemd/system/oxkeeper-backup.service.d";
const DEFAULT_SERVICE: &str = "zookeeper";

/// Who may read and write an installed file. A site's own files keep the owner and the mode that they have.
#[derive(Clone, Copy)]
pub(super) enum Access {
    Secret,
    Public,
    /// The file is in a directory of the service, and is written with its account.
    Service,
    SiteSettings,
    SiteCredentials,
    SiteDropIn,
}

/// A file in the member's folder, and its path on the host.
pub(super) struct Target {
    pub name: String,
    pub path: String,
    pub link_target: Option<String>,
    pub access: Access,
}

impl Target {
    pub(super) fn inside(directory: &str, name: &str, access: Access) -> Self {
        Target { name: name.to_owned(), path: format!("{directory}/{name}"), link_target: None, access }
    }

    fn line(&self) -> String {
        let kind = match self.access {
            Access::Secret => "secret",
            Access::Public => "public",
            Access::Service => "service",
            Access::SiteSettings => "site-settings",
            Access::SiteCredentials => "site-credentials",
            Access::SiteDropIn => "site-public",
        };
        let path = match &self.link_target {
            Some(target) => format!("\"$(behind_link {} {})\"", shell_quote(&self.path), shell_quote(target)),
            None => shell_quote(&self.path),
        };
        format!("\n    visit \"$1\" {} {path} {kind}", self.name)
    }
}

pub(super) struct Installer<'a> {
    account: &'a str,
    ownership: &'a str,
    /// The directory of the generated credentials.
    conf: &'a str,
    config: String,
    /// The first component of the server's principal.
    service: &'a str,
    targets: Vec<Target>,
}

impl<'a> Installer<'a> {
    pub(super) fn of_preset(plan: &SetupPlan) -> Self {
        let &InstallLayout { account, ownership, conf, data, .. } = plan.preset.layout();
        let mut secrets = vec![TRUST_STORE, KEY_STORE, "jaas.conf"];
        secrets.extend(plan.services().into_iter().map(|(_, keytab)| keytab));
        secrets.extend(plan.session_secret.then_some(SESSION_SECRET));
        let mut targets: Vec<_> =
            secrets.into_iter().map(|name| Target::inside(conf, name, Access::Secret)).collect();
        if plan.preset == Preset::Mrs {
            targets.push(Target::inside(DROP_INS, "mrs.conf", Access::Public));
        }
        if plan.needs_backup_drop_in() {
            targets.push(Target::inside(BACKUP_DROP_INS, "backup.conf", Access::Public));
        }
        if plan.reconfig {
            // reconfig rewrites zoo.cfg, and the service can write only below its data directory.
            targets.push(Target::inside(&format!("{data}/conf"), "zoo.cfg", Access::Service));
            targets.push(Target::inside(DROP_INS, "reconfig.conf", Access::Public));
        } else {
            targets.push(Target::inside(conf, "zoo.cfg", Access::Secret));
        }
        Installer {
            account,
            ownership,
            conf,
            config: format!("{conf}/zoo.cfg"),
            service: DEFAULT_SERVICE,
            targets,
        }
    }

    pub(super) fn adopted(installation: &'a Installation, targets: Vec<Target>) -> Self {
        let config = installation.config.path.clone();
        Installer {
            account: &installation.account,
            ownership: "-o \"$account\" -m 0600",
            conf: KEYS,
            config,
            service: installation
                .principal
                .as_ref()
                .and_then(|name| name.split(['/', '@']).next())
                .unwrap_or(DEFAULT_SERVICE),
            targets,
        }
    }

    pub(super) fn script(&self, plan: &SetupPlan, member: &Member) -> String {
        let lines: Vec<String> = self.targets.iter().map(Target::line).collect();
        let quoted = |text: &str| text.replace('\'', r"'\''");
        fill(
            include_str!("templates/install.sh"),
            &[
                ("host", member.host.as_str()),
                ("account", &quoted(self.account)),
                ("ownership", self.ownership),
                ("service", self.service),
                ("conf", self.conf),
                ("config", &quoted(&self.config)),
                ("data", plan.preset.layout().data),
                ("files", &lines.concat()),
                ("adopted", &plan.adopted.is_some().to_string()),
                ("certificates", &self.targets.iter().any(|target| target.name == KEY_STORE).to_string()),
                ("mrs", &(plan.preset == Preset::Mrs).to_string()),
                ("reconfig", &plan.reconfig.to_string()),
            ],
        )
    }
}

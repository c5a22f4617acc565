//! Derives the files of an adopted site, for its members, its clients and its administrator.

use super::config;
use super::site::{AdoptedSite, CONFIG, FileKind, InstalledFile, JAAS, KEYS, KEYTAB};
use crate::commands::setup::directory::{Directory, File, TRUST_STORE};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::hosts::{self, kadmin_script};
use crate::commands::setup::installer::{Access, BACKUP_DROP_INS, Installer, Target};
use crate::commands::setup::plan::{Member, SetupPlan};
use crate::commands::setup::session_secret::SESSION_SECRET;
use crate::commands::setup::stores::KEY_STORE;
use crate::commands::setup::template::fill;

impl AdoptedSite {
    pub(in crate::commands::setup) fn derive(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        members: &[Member],
    ) -> Result<Vec<File>, SetupError> {
        let mut files = self.access_files(directory, plan, members)?;
        for member in members {
            files.extend(self.host_files(directory, plan, member, members)?);
        }
        if plan.realm.is_some() {
            let mut commands = vec![format!("create {} admin/admin.keytab", plan.admin_principal())];
            for member in members {
                let keytab = member.folder().join(KEYTAB);
                commands.push(format!("create {} {}", self.principal(plan, member)?, keytab.display()));
            }
            files.push(File::public("kadmin.sh", kadmin_script(&commands)));
        }
        Ok(files)
    }

    /// Returns whether the settings of any member name the certificates that `setup` generates.
    pub(in crate::commands::setup) fn uses_certificates(
        &self,
        directory: &Directory,
        members: &[Member],
    ) -> Result<bool, SetupError> {
        for member in members {
            if self.uses(directory, member, KEY_STORE)? || self.uses(directory, member, TRUST_STORE)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the member's settings name a generated file.
    pub(super) fn uses(
        &self,
        directory: &Directory,
        member: &Member,
        name: &str,
    ) -> Result<bool, SetupError> {
        let path = format!("{KEYS}/{name}");
        let installation = self.installation(&member.host)?;
        let mut is_named =
            config::site_settings(directory, member)?.settings().any(|setting| setting.value == path);
        for (name, _) in installation.files.iter().filter(|(_, file)| file.kind != FileKind::Credentials) {
            is_named |=
                String::from_utf8_lossy(&directory.require(member.folder().join(name))?).contains(&path);
        }
        Ok(is_named && !installation.has_file_at(&path))
    }

    fn principal(&self, plan: &SetupPlan, member: &Member) -> Result<String, SetupError> {
        let host = self.full_name(&member.host);
        Ok(match &self.installation(&member.host)?.principal {
            Some(principal) => principal.replace("_HOST", host.as_str()),
            None => plan.server_principal(host),
        })
    }

    fn host_files(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        member: &Member,
        members: &[Member],
    ) -> Result<Vec<File>, SetupError> {
        let installation = self.installation(&member.host)?;
        let folder = member.folder();
        let config = config::render(directory, plan, installation, member, members)?;
        let mut files = vec![File::private(folder.join(CONFIG), config)];
        if plan.realm.is_some() && !installation.files.contains_key(JAAS) {
            files.push(File::private(folder.join(JAAS), hosts::jaas(KEYS, &self.principal(plan, member)?)));
        }
        let mut targets = self.generated_targets(directory, plan, member)?;
        let own =
            installation.files.iter().filter(|(name, _)| *name != SESSION_SECRET || plan.session_secret);
        // The directories of 0.4.0 may have a copy of the bundle.
        let own = own.filter(|(_, file)| !file.is_system_bundle());
        targets.extend(own.map(|(name, file)| file.target(name)));
        if plan.backups == Some(true) {
            let values = [
                ("account", installation.account.as_str()),
                ("group", &installation.group),
                ("config", &installation.config.path),
                ("capabilities", if installation.account == "root" { "CAP_DAC_OVERRIDE" } else { "" }),
            ];
            let drop_in = fill(include_str!("../templates/adopted-backup.conf"), &values);
            files.push(File::public(folder.join("backup.conf"), drop_in));
            targets.push(Target::inside(BACKUP_DROP_INS, "backup.conf", Access::Public));
        }
        targets.push(installation.config.target(CONFIG));
        let installer = Installer::adopted(installation, targets);
        files.push(File::public(folder.join("install.sh"), installer.script(plan, member)));
        Ok(files)
    }

    fn generated_targets(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        member: &Member,
    ) -> Result<Vec<Target>, SetupError> {
        let own = &self.installation(&member.host)?.files;
        let mut names = Vec::new();
        if self.uses_certificates(directory, std::slice::from_ref(member))? {
            names.extend([TRUST_STORE, KEY_STORE]);
        }
        if self.uses(directory, member, JAAS)? {
            names.extend([KEYTAB, JAAS]);
        } else if self.uses(directory, member, KEYTAB)? {
            names.push(KEYTAB);
        }
        if let Some(name) = names.iter().rfind(|name| own.contains_key(**name)) {
            return Err(SetupError::OwnFile { name, path: directory.path(member.folder().join(name)) });
        }
        if names.contains(&KEYTAB) && plan.realm.is_none() {
            return Err(SetupError::NoRealm);
        }
        if plan.session_secret && !own.contains_key(SESSION_SECRET) {
            names.push(SESSION_SECRET);
        }
        Ok(names.into_iter().map(|name| Target::inside(KEYS, name, Access::Secret)).collect())
    }
}

impl InstalledFile {
    fn target(&self, name: &str) -> Target {
        let access = match self.kind {
            FileKind::Settings => Access::SiteSettings,
            FileKind::Credentials => Access::SiteCredentials,
            FileKind::DropIn => Access::SiteDropIn,
        };
        Target {
            name: name.to_owned(),
            path: self.path.clone(),
            link_target: self.link_target.clone(),
            access,
        }
    }
}

//! Derives the files of an adopted site, for its members, its clients and its administrator.

use std::path::Path;

use super::config;
use super::site::{AdoptedSite, CONFIG, FileKind, InstalledFile, JAAS, KEYS, KEYTAB};
use crate::cli::setup::clients::{self, ClientAccess};
use crate::cli::setup::directory::{Directory, File, TRUST_STORE};
use crate::cli::setup::error::SetupError;
use crate::cli::setup::hosts::{self, kadmin_script};
use crate::cli::setup::installer::{Access, BACKUP_DROP_INS, Installer, Target};
use crate::cli::setup::plan::{Member, SetupPlan};
use crate::cli::setup::session_secret::SESSION_SECRET;
use crate::cli::setup::stores::KEY_STORE;
use crate::cli::setup::template::fill;
use crate::config::keys;

impl AdoptedSite {
    pub(in crate::cli::setup) fn derive(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        members: &[Member],
    ) -> Result<Vec<File>, SetupError> {
        let access = self.client_access(directory, members)?;
        let mut files = self.admin_files(directory, plan, members, &access)?;
        for member in members {
            files.extend(self.host_files(directory, plan, member, members)?);
        }
        if plan.realm.is_some() {
            files.extend(clients::files(plan, &access));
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
    pub(in crate::cli::setup) fn uses_certificates(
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
    fn uses(&self, directory: &Directory, member: &Member, name: &str) -> Result<bool, SetupError> {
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

    /// Clients use TLS if `setup` knows the authority, or if a member has no other port.
    fn client_access(&self, directory: &Directory, members: &[Member]) -> Result<ClientAccess, SetupError> {
        let mut plain = Vec::new();
        let mut secure = Vec::new();
        for member in members {
            let settings = config::site_settings(directory, member)?;
            let server = config::server(directory, member)?;
            let port = |key: &str| settings.get(key).and_then(|setting| setting.value.parse::<u16>().ok());
            let address = |port| format!("{}:{port}", self.full_name(&member.host));
            plain.extend(port(keys::CLIENT_PORT.id()).or(server.client.map(|own| own.port)).map(address));
            secure.extend(
                port(keys::SECURE_CLIENT_PORT.id()).or(server.secure_client.map(|own| own.port)).map(address),
            );
        }
        let tls = secure.len() == members.len()
            && (plain.len() < members.len() || self.uses_certificates(directory, members)?);
        let principal = &self.installation(&members[0].host)?.principal;
        let is_shared = |name: &&String| {
            !name.contains("_HOST") && self.0.values().all(|other| other.principal == *principal)
        };
        let service = principal.as_ref().and_then(|name| name.split(['/', '@']).next());
        Ok(ClientAccess {
            connect_string: if tls { secure } else { plain }.join(","),
            tls,
            shared_principal: principal.as_ref().filter(is_shared).cloned(),
            service: service.filter(|service| *service != "zookeeper").map(str::to_owned),
        })
    }

    fn admin_files(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        members: &[Member],
        access: &ClientAccess,
    ) -> Result<Vec<File>, SetupError> {
        let first = &members[0];
        let has_keytab = self.installation(&first.host)?.files.contains_key(KEYTAB)
            || self.uses(directory, first, JAAS)?
            || self.uses(directory, first, KEYTAB)?;
        let admin = (has_keytab && plan.realm.is_some()).then(|| plan.admin_principal());
        let flags = access.flags("\"$dir/clients/ca.pem\"").join(" ");
        let values = [
            ("servers", access.connect_string.as_str()),
            ("flags", &flags),
            ("principal", admin.as_deref().unwrap_or_default()),
        ];
        let mut profile = format!("server={}\ntls={}\n", access.connect_string, access.tls);
        profile.extend(access.tls.then_some("tls-ca=../clients/ca.pem\n"));
        if let Some(admin) = &admin {
            profile += &format!("keytab=admin.keytab\nprincipal={admin}\n");
            profile.extend(access.shared_principal.as_ref().map(|name| format!("server-principal={name}\n")));
        }
        Ok(vec![
            File::public("shell.sh", fill(include_str!("../templates/adopted-shell.sh"), &values)),
            File::public(Path::new("admin").join("profile"), profile),
        ])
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

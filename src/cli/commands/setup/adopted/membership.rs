//! Adds a member to an adopted site by copying an existing one, and removes a member.

use regex::bytes::{NoExpand, Regex};

use super::config::{ALL_ADDRESSES, server, server_setting};
use super::lines::Lines;
use super::site::{AdoptedSite, FileKind, KEYTAB};
use crate::commands::setup::directory::{Directory, File, SITE_SETTINGS};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::names::Host;
use crate::commands::setup::plan::Member;
use crate::commands::setup::report::Warnings;

/// Replaces the names of one host with that of another.
struct Renaming<'a> {
    old: Regex,
    new: &'a Host,
}

impl Renaming<'_> {
    fn bytes(&self, text: &[u8]) -> Vec<u8> {
        self.old.replace_all(text, NoExpand(self.new.as_str().as_bytes())).into_owned()
    }

    fn text(&self, text: &str) -> String {
        String::from_utf8_lossy(&self.bytes(text.as_bytes())).into_owned()
    }
}

impl AdoptedSite {
    /// Gives `new` the installation of `model`. What all `members` share is copied as it is. Other settings get the
    /// new host's name, and other keys are left to the operator.
    pub(in crate::commands::setup) fn add(
        &mut self,
        directory: &mut Directory,
        new: &Member,
        model: &Member,
        members: &[Member],
        warnings: &mut Warnings,
    ) -> Result<(), SetupError> {
        let names = [self.full_name(&model.host), &model.host].map(|name| regex::escape(name.as_str()));
        let old = Regex::new(&format!(r"(?i-u)\b({})\b", names.join("|"))).expect("the names are escaped");
        let renaming = Renaming { old, new: &new.host };
        let mut installation = self.installation(&model.host)?.clone();
        installation.full_name = None;
        let has_shared_principal = self.0.values().all(|other| other.principal == installation.principal);
        if !has_shared_principal {
            installation.principal = installation.principal.map(|name| renaming.text(&name));
        }
        for file in installation.files.values_mut().chain([&mut installation.config]) {
            file.link_target = None;
            if !self.0.values().all(|other| other.has_file_at(&file.path)) {
                file.path = renaming.text(&file.path);
            }
        }
        let files = installation.files.iter().map(|(name, file)| (name.as_str(), file.kind));
        for (name, kind) in files.chain([(SITE_SETTINGS, FileKind::Settings)]) {
            let Some(content) = directory.read(model.folder().join(name))? else { continue };
            let has_it = |other: &Member| {
                directory.read(other.folder().join(name)).is_ok_and(|own| own.as_ref() == Some(&content))
            };
            // One keytab for all hosts has no key for the new one.
            let lacks_key = name == KEYTAB && !has_shared_principal;
            let path = new.folder().join(name);
            if members.iter().all(has_it) && !lacks_key {
                directory.put(File::private(path, content.as_slice()));
            } else if kind != FileKind::Credentials {
                warnings.push(format!(
                    "{} is a copy from {} with the host name replaced; check it before you install it",
                    directory.path(&path).display(),
                    model.host
                ));
                directory.put(File::private(path, renaming.bytes(&content)));
            } else if name != KEYTAB {
                warnings.push(format!(
                    "each member has its own {name}; provide {}",
                    directory.path(path).display()
                ));
            }
        }
        self.0.insert(new.host.to_string(), installation);
        add_server_line(directory, new, model)
    }

    pub(in crate::commands::setup) fn remove(
        &mut self,
        directory: &mut Directory,
        member: &Member,
    ) -> Result<(), SetupError> {
        self.0.remove(member.host.as_str());
        let mut site = Lines::read(directory, SITE_SETTINGS)?;
        site.retain(|setting| setting.server_id() != Some(member.id));
        directory.put(File::private(SITE_SETTINGS, site.to_bytes()));
        Ok(())
    }
}

fn add_server_line(directory: &mut Directory, new: &Member, model: &Member) -> Result<(), SetupError> {
    let mut server = server(directory, model)?;
    server.addresses.truncate(1);
    server.addresses[0].host = new.host.to_string();
    for client in server.client.iter_mut().chain(&mut server.secure_client) {
        if client.host != ALL_ADDRESSES {
            client.host = new.host.to_string();
        }
    }
    let mut site = Lines::read(directory, SITE_SETTINGS)?;
    site.set(&server_setting(new.id, &server));
    directory.put(File::private(SITE_SETTINGS, site.to_bytes()));
    Ok(())
}

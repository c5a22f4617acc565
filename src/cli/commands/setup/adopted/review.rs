//! Warns about an adopted site's edits before they reach a member.
//!
//! A member may have further settings in its unit, so only its `install.sh` can refuse a configuration.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::lines::Lines;
use super::principals::{self, PeerLogin};
use super::site::{AdoptedSite, CONFIG, FileKind, JAAS, KEYS, ORIGINAL};
use crate::commands::setup::directory::{Content, Directory, File};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::plan::Member;
use crate::commands::setup::report::Warnings;
use crate::commands::setup::{site_check, site_settings};
use crate::config::{ConfigFileReader, Severity};

/// Presents a member's files to the loader, under the paths that they have on its host.
struct MemberFiles {
    files: BTreeMap<PathBuf, Content>,
    id: u64,
}

impl ConfigFileReader for MemberFiles {
    fn read(&self, path: &Path, _limit: usize) -> Result<Option<Vec<u8>>, String> {
        let myid = path.ends_with("myid").then(|| self.id.to_string().into_bytes());
        Ok(self.files.get(path).map(|content| content.to_vec()).or(myid))
    }
}

impl AdoptedSite {
    pub(in crate::commands::setup) fn review(
        &self,
        directory: &Directory,
        members: &[Member],
        derived: &[File],
        warnings: &mut Warnings,
    ) -> Result<(), SetupError> {
        let originals = members.iter().map(|member| Lines::read(directory, member.folder().join(ORIGINAL)));
        let originals = originals.collect::<Result<Vec<_>, _>>()?;
        let mut logins = Vec::new();
        for member in members {
            let path = &self.installation(&member.host)?.config.path;
            let files = self.member_files(directory, member, derived)?;
            let loaded = site_check::load_draft(path, &files);
            // The readiness report has covered the lines that the site came with.
            let settings = super::config::site_settings(directory, member)?;
            let is_new = |key: &str| {
                settings
                    .get(key)
                    .is_some_and(|own| own.server_id().is_none() && !originals.iter().any(|old| old.has(own)))
            };
            let mut site = site_settings::read(directory, member)?;
            site.iter_mut().for_each(|file| file.entries.retain(|entry| is_new(&entry.key)));
            for finding in
                site_check::findings(directory, &loaded, path, &files.files[Path::new(path)], &site)
            {
                if finding.severity != Severity::Note {
                    warnings.push(finding.to_string());
                }
            }
            logins.push(PeerLogin::at_first_stage(&loaded, &member.host, self.full_name(&member.host)));
        }
        let logins: Option<Vec<_>> = logins.into_iter().collect();
        let of_principals = logins.and_then(|logins| principals::warning(&logins));
        of_principals
            .into_iter()
            .chain(self.missing_authority(directory, members)?)
            .for_each(|line| warnings.push(line));
        Ok(())
    }

    fn member_files(
        &self,
        directory: &Directory,
        member: &Member,
        derived: &[File],
    ) -> Result<MemberFiles, SetupError> {
        let installation = self.installation(&member.host)?;
        let mut files = BTreeMap::new();
        for (name, path) in
            [(CONFIG, PathBuf::from(&installation.config.path)), (JAAS, Path::new(KEYS).join(JAAS))]
        {
            let file = derived.iter().find(|file| file.path == member.folder().join(name));
            files.extend(file.map(|file| (path, file.content.clone())));
        }
        for (name, file) in installation.files.iter().filter(|(_, file)| file.kind == FileKind::Settings) {
            files.extend(
                directory.read(member.folder().join(name))?.map(|text| (PathBuf::from(&file.path), text)),
            );
        }
        Ok(MemberFiles { files, id: member.id })
    }

    /// Returns the shell file or drop-in that sets `key` with a Java flag, and the value.
    pub(in crate::commands::setup) fn flag(
        &self,
        directory: &Directory,
        member: &Member,
        key: &str,
    ) -> Result<Option<(PathBuf, String)>, SetupError> {
        let flag = format!("-Dzookeeper.{key}=");
        let files = &self.installation(&member.host)?.files;
        for (name, _) in files.iter().filter(|(_, file)| file.kind != FileKind::Credentials) {
            let path = member.folder().join(name);
            let bytes = directory.require(&path)?;
            let text = String::from_utf8_lossy(&bytes);
            let mut lines = text.lines().rev().filter(|line| !line.trim_start().starts_with('#'));
            if let Some((_, rest)) = lines.find_map(|line| line.rsplit_once(&flag)) {
                let value = rest.split([' ', '\t', '"', '\'', '\\']).find(|word| !word.is_empty());
                return Ok(Some((directory.path(path), value.unwrap_or_default().to_owned())));
            }
        }
        Ok(None)
    }
}

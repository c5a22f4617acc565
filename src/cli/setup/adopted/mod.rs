//! A directory for an ensemble that `setup` did not create, with the site's own account, paths and settings.
//!
//! `describe` runs on each member, and `import` builds the directory from the results. All settings go into the
//! `site.cfg` files, so the operator can also delete one.
//!
//! # Invariants
//!
//! * Until the operator edits the directory, installing it changes no file on a member.
//! * Generated credentials have their own directory on the members, and are installed only once a setting names them.

mod config;
pub(super) mod describe;
mod files;
pub(super) mod import;
mod lines;
mod membership;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::error::SetupError;
use super::names::Host;
use super::plan::Member;
pub(super) use config::server_address;

/// The directory on a member for the credentials that `setup` generates.
pub(super) const KEYS: &str = "/etc/oxkeeper-keys";
/// A member's `zoo.cfg` as it was found. It provides the order and the comments of the generated one.
const ORIGINAL: &str = "zoo.cfg.adopted";
const CONFIG: &str = "zoo.cfg";
const JAAS: &str = "jaas.conf";
const KEYTAB: &str = "zookeeper.keytab";

/// How each member is installed, as saved in `setup.json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct AdoptedSite(BTreeMap<String, Installation>);

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Installation {
    pub account: String,
    /// The unit's `Group=`, which is empty for the account's primary group.
    pub group: String,
    /// The host's fully qualified name, if its server line has an address or a short name.
    pub full_name: Option<Host>,
    /// The principal with which the server accepts clients.
    pub principal: Option<String>,
    /// Whether the member's own server line has `0.0.0.0` in place of its name.
    pub binds_all: bool,
    pub config: InstalledFile,
    /// The other files, by their names in the member's folder.
    pub files: BTreeMap<String, InstalledFile>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InstalledFile {
    /// The path by which the service finds the file.
    pub path: String,
    /// The file to replace, if `path` is a link.
    pub link_target: Option<String>,
    pub kind: FileKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum FileKind {
    /// Text that the server reads when it starts.
    Settings,
    /// Keys or certificates, which a running server loads by itself.
    Credentials,
    DropIn,
}

impl AdoptedSite {
    pub(super) fn installation(&self, member: &Member) -> Result<&Installation, SetupError> {
        self.0.get(member.host.as_str()).ok_or_else(|| SetupError::NotAdopted(member.host.clone()))
    }

    /// Returns the name for a member's principal and for connect strings.
    pub(super) fn full_name<'a>(&'a self, host: &'a Host) -> &'a Host {
        self.0.get(host.as_str()).and_then(|own| own.full_name.as_ref()).unwrap_or(host)
    }
}

impl Installation {
    fn has_file_at(&self, path: &str) -> bool {
        self.files.values().chain([&self.config]).any(|file| file.path == path)
    }
}

//! The accounts and paths of an adopted site.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::commands::setup::names::Host;

/// The directory on a member for the credentials that `setup` generates.
pub(crate) const KEYS: &str = "/etc/oxkeeper-keys";
/// A member's `zoo.cfg` as it was found. It provides the order and the comments of the generated one.
pub(super) const ORIGINAL: &str = "zoo.cfg.adopted";
pub(super) const CONFIG: &str = "zoo.cfg";
pub(super) const JAAS: &str = "jaas.conf";
pub(super) const KEYTAB: &str = "zookeeper.keytab";

/// The CA bundles that distributions maintain for all programs, and the directories in which they generate them.
const SYSTEM_BUNDLES: [&str; 10] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/ssl/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/tls/certs/ca-bundle.trust.crt",
    "/etc/pki/ca-trust/extracted",
    "/etc/ca-certificates/extracted",
    "/var/lib/ca-certificates",
    "/etc/ssl/certs/java/cacerts",
    "/etc/pki/java/cacerts",
];

/// How each member is installed, as saved in `setup.json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct AdoptedSite(pub(super) BTreeMap<String, Installation>);

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Installation {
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
pub(crate) struct InstalledFile {
    /// The path by which the service finds the file.
    pub path: String,
    /// The file to replace, if `path` is a link.
    pub link_target: Option<String>,
    pub kind: FileKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FileKind {
    /// Text that the server reads when it starts.
    Settings,
    /// Keys or certificates, which a running server loads by itself.
    Credentials,
    DropIn,
}

#[derive(Debug, thiserror::Error)]
#[error("setup.json does not describe {0}; delete its folder in hosts, and add it with --add")]
pub(crate) struct NotAdopted(Host);

impl AdoptedSite {
    pub(crate) fn installation(&self, host: &Host) -> Result<&Installation, NotAdopted> {
        self.0.get(host.as_str()).ok_or_else(|| NotAdopted(host.clone()))
    }

    /// Returns the name for a member's principal and for connect strings.
    pub(crate) fn full_name<'a>(&'a self, host: &'a Host) -> &'a Host {
        self.0.get(host.as_str()).and_then(|own| own.full_name.as_ref()).unwrap_or(host)
    }
}

impl Installation {
    pub(super) fn has_file_at(&self, path: &str) -> bool {
        self.files.values().chain([&self.config]).any(|file| file.path == path)
    }
}

impl InstalledFile {
    pub(super) fn is_system_bundle(&self) -> bool {
        self.link_target.iter().chain([&self.path]).map(Path::new).any(|path| {
            path.ends_with("lib/security/cacerts")
                || SYSTEM_BUNDLES.iter().any(|bundle| path.starts_with(bundle))
        })
    }
}

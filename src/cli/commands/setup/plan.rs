//! The options that apply to all hosts of an ensemble, and the principals and addresses derived from them.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::adopted::site::AdoptedSite;
use super::authority::KeyType;
use super::error::SetupError;
use super::names::{Host, Realm, User};
use crate::host::layout::{self, InstallLayout};

/// The highest server ID that is assigned. TTL znodes require server IDs of at most 254.
const HIGHEST_ID: u64 = 254;
const DEFAULT_ADMIN: &str = "zkadmin";
const DEFAULT_DAYS: u16 = 825;

/// The directory that holds a directory for each member.
pub(crate) const HOSTS: &str = "hosts";
/// The quorum and election ports, as they appear in a `server.N` line.
pub(crate) const PEER_PORTS: &str = ":2888:3888";
pub(crate) const TLS_PORT: u16 = 2281;
/// The plaintext client port that FusionInsight uses.
pub(crate) const MRS_PORT: u16 = 24002;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Preset {
    /// The packaged systemd unit, a principal for each host, and TLS on every port
    #[default]
    Standard,
    /// The account, paths, client port and shared principal of FusionInsight MRS
    Mrs,
}

impl Preset {
    pub(super) fn layout(self) -> &'static InstallLayout {
        match self {
            Preset::Standard => &layout::STANDARD,
            Preset::Mrs => &layout::MRS,
        }
    }

    /// Returns the part of zoo.cfg that depends on the preset.
    pub(super) fn settings(self) -> &'static str {
        match self {
            Preset::Standard => include_str!("templates/standard.cfg"),
            Preset::Mrs => include_str!("templates/mrs.cfg"),
        }
    }
}

/// The mode of the generated policies. The default applies to the directories of earlier releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum GeneratedPolicies {
    /// Refuse the requests that the policies do not permit
    Enforce,
    /// Only record those requests, for "oxkeeper acl report"
    Report,
    /// Write no policies
    #[default]
    Off,
}

/// The certificate authority that signs the hosts' certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Issuer {
    /// An authority that `setup` created.
    #[default]
    Generated,
    /// The organization's own authority, for which only signing requests are written.
    Site,
}

/// The progress of a change to another certificate authority. Both authorities are trusted meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Rotation {
    /// The old authority still issues certificates. The value is the kind of the new one.
    Started(Issuer),
    /// The new authority issues certificates.
    Switched,
}

/// The options, as saved in `setup.json`. Unused ones are omitted, so that earlier releases can read the file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetupPlan {
    /// Only an adopted site can be without a realm.
    pub realm: Option<Realm>,
    pub preset: Preset,
    pub issuer: Issuer,
    pub reconfig: bool,
    pub admin: Option<User>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub remote_metrics: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub console: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub key_type: Option<KeyType>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub days: Option<u16>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub observers: Vec<Host>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub rotation: Option<Rotation>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub policies: GeneratedPolicies,
    #[serde(default, skip_serializing_if = "is_default")]
    pub session_secret: bool,
    /// Whether the playbooks enable or disable the backup timer. `None` leaves it as it is.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backups: Option<bool>,
    /// The installations of an adopted site, which take the place of the preset's account, paths and settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopted: Option<AdoptedSite>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub id: u64,
    pub host: Host,
}

impl Member {
    /// The member's directory, relative to the output directory.
    pub(crate) fn folder(&self) -> PathBuf {
        Path::new(HOSTS).join(self.host.as_str())
    }
}

impl SetupPlan {
    /// Checks that `host` can join `members` under this plan, and assigns it the next server ID.
    pub(crate) fn admit(&self, host: &Host, members: &[Member]) -> Result<Member, SetupError> {
        match self.preset {
            Preset::Standard if host.is_address() && self.realm.is_some() => {
                return Err(SetupError::Address(host.clone()));
            }
            Preset::Mrs if self.admin.is_some() => return Err(SetupError::AdminWithMrs),
            Preset::Standard | Preset::Mrs => {}
        }
        if members.iter().any(|member| member.host == *host) {
            return Err(SetupError::Duplicate(host.clone()));
        }
        let highest = members.iter().map(|member| member.id).max().unwrap_or(0);
        // An adopted site may have higher IDs already.
        if highest == HIGHEST_ID {
            return Err(SetupError::TooManyMembers(HIGHEST_ID));
        }
        Ok(Member { id: highest + 1, host: host.clone() })
    }

    /// # Panics
    ///
    /// Panics for an adopted site without a realm, which has no principals.
    pub(crate) fn realm(&self) -> &Realm {
        self.realm.as_ref().expect("principals are derived only if there is a realm")
    }

    /// Returns the names for a member's certificate.
    pub(crate) fn names_of<'a>(&'a self, host: &'a Host) -> Vec<&'a Host> {
        let full_name = self.adopted.as_ref().map(|site| site.full_name(host)).filter(|name| *name != host);
        std::iter::once(host).chain(full_name).collect()
    }

    /// Returns the Kerberos services that each host provides, and the names of their keytabs.
    pub(crate) fn services(&self) -> Vec<(&'static str, &'static str)> {
        let mut services = vec![("zookeeper", "zookeeper.keytab")];
        if self.console {
            services.push(("HTTP", "http.keytab"));
        }
        services
    }

    pub(crate) fn needs_backup_drop_in(&self) -> bool {
        self.preset == Preset::Mrs && self.backups == Some(true)
    }

    pub(crate) fn days(&self) -> u16 {
        self.days.unwrap_or(DEFAULT_DAYS)
    }

    pub(crate) fn server_lines(&self, members: &[Member]) -> String {
        let line = |Member { id, host }: &Member| {
            let role = if self.observers.contains(host) { ":observer" } else { "" };
            format!("server.{id}={host}{PEER_PORTS}{role}")
        };
        members.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    pub(crate) fn client_port(&self) -> u16 {
        match self.preset {
            Preset::Standard => TLS_PORT,
            Preset::Mrs => MRS_PORT,
        }
    }

    pub(crate) fn connect_string(&self, members: &[Member]) -> String {
        let address = |member: &Member| format!("{}:{}", member.host, self.client_port());
        members.iter().map(address).collect::<Vec<_>>().join(",")
    }

    /// The name that MRS uses in place of a host in the principals of services.
    pub(crate) fn mrs_pseudo_host(&self) -> String {
        format!("hadoop.{}", self.realm()).to_ascii_lowercase()
    }

    /// The principal, without its realm, that all servers of an MRS cluster share.
    pub(crate) fn mrs_service(&self) -> String {
        format!("zookeeper/{}", self.mrs_pseudo_host())
    }

    pub(crate) fn server_principal(&self, host: &Host) -> String {
        match self.preset {
            Preset::Standard => format!("zookeeper/{host}@{}", self.realm()),
            Preset::Mrs => format!("{}@{}", self.mrs_service(), self.realm()),
        }
    }

    pub(crate) fn admin_principal(&self) -> String {
        let name = match (self.preset, &self.admin) {
            (Preset::Mrs, _) => self.mrs_service(),
            (Preset::Standard, Some(admin)) => admin.to_string(),
            (Preset::Standard, None) => DEFAULT_ADMIN.to_owned(),
        };
        format!("{name}@{}", self.realm())
    }
}

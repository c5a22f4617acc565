//! The options that apply to all hosts of an ensemble, and the principals and addresses derived from them.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::error::SetupError;
use super::names::{Host, Realm, User};

/// The highest server ID that is assigned. TTL znodes require server IDs of at most 254.
const HIGHEST_ID: u8 = 254;
const DEFAULT_ADMIN: &str = "zkadmin";

pub(crate) const TLS_PORT: u16 = 2281;
/// The plaintext client port that FusionInsight uses.
pub(crate) const MRS_PORT: u16 = 24002;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Preset {
    /// The packaged systemd unit, a principal for each host, and TLS on every port
    Standard,
    /// The account, paths, client port and shared principal of FusionInsight MRS
    Mrs,
}

/// The certificate authority that signs the hosts' certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Issuer {
    /// An authority that the first run created.
    Generated,
    /// The organization's own authority, for which only signing requests are written.
    Site,
}

/// The options of the first run, as saved in `setup.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetupPlan {
    pub realm: Realm,
    pub preset: Preset,
    pub issuer: Issuer,
    pub reconfig: bool,
    pub admin: Option<User>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub id: u8,
    pub host: Host,
}

impl Member {
    fn server_line(&self) -> String {
        format!("server.{}={}:2888:3888", self.id, self.host)
    }
}

impl SetupPlan {
    /// Checks that `host` can join `members` under this plan, and assigns it the next server ID.
    pub(crate) fn admit(&self, host: &Host, members: &[Member]) -> Result<Member, SetupError> {
        match self.preset {
            Preset::Standard if host.is_address() => return Err(SetupError::Address(host.clone())),
            Preset::Mrs if self.admin.is_some() => return Err(SetupError::AdminWithMrs),
            Preset::Standard | Preset::Mrs => {}
        }
        if members.iter().any(|member| member.host == *host) {
            return Err(SetupError::Duplicate(host.clone()));
        }
        let highest = members.iter().map(|member| member.id).max().unwrap_or(0);
        if highest >= HIGHEST_ID {
            return Err(SetupError::TooManyMembers(HIGHEST_ID));
        }
        Ok(Member { id: highest + 1, host: host.clone() })
    }

    /// Returns the `server.N` lines. `joiner` is the member that is being added, if any. With `reconfig`, it
    /// starts as an observer and is made a voter once it has the data.
    pub(crate) fn server_lines(&self, members: &[Member], joiner: Option<&Member>) -> String {
        let line = |member: &Member| {
            let role = if self.reconfig && Some(member) == joiner { ":observer" } else { "" };
            member.server_line() + role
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
        format!("hadoop.{}", self.realm).to_ascii_lowercase()
    }

    /// The principal, without its realm, that all servers of an MRS cluster share.
    pub(crate) fn mrs_service(&self) -> String {
        format!("zookeeper/{}", self.mrs_pseudo_host())
    }

    pub(crate) fn server_principal(&self, host: &Host) -> String {
        match self.preset {
            Preset::Standard => format!("zookeeper/{host}@{}", self.realm),
            Preset::Mrs => format!("{}@{}", self.mrs_service(), self.realm),
        }
    }

    pub(crate) fn admin_principal(&self) -> String {
        let name = match (self.preset, &self.admin) {
            (Preset::Mrs, _) => self.mrs_service(),
            (Preset::Standard, Some(admin)) => admin.to_string(),
            (Preset::Standard, None) => DEFAULT_ADMIN.to_owned(),
        };
        format!("{name}@{}", self.realm)
    }
}

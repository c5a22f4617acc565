//! The role lists of `admin.auth.*`, which a reload replaces.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;

use crate::auth::policy::Client;
use crate::auth::rules::AdminRole;
use crate::auth::sasl::Mechanism;
use crate::auth::{AclCaller, Providers, is_super, names};
use crate::config::ConfiguredId;
use crate::config::settings::{AdminAuth, AdminSettings};
use crate::replica::Conn;
use crate::server::auth::groups::SystemGroups;
use crate::types::Id;

/// The protection that the admin server requires of a connection.
enum RequiredProtection {
    Nothing,
    Tls,
    ClientCertificate,
}

pub(crate) struct AdminRoles {
    protection: RequiredProtection,
    lists: ArcSwap<AdminAuth>,
    were_assigned: AtomicBool,
    /// `None` outside a server, where there are neither groups nor denied clients.
    groups: Option<Arc<SystemGroups>>,
}

impl fmt::Debug for AdminRoles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminRoles").finish_non_exhaustive()
    }
}

impl AdminRoles {
    pub(crate) fn new(auth: &AdminAuth, groups: Option<Arc<SystemGroups>>) -> AdminRoles {
        let were_assigned = AtomicBool::new(auth.role_holders().next().is_some());
        AdminRoles {
            lists: ArcSwap::from_pointee(auth.clone()),
            were_assigned,
            groups,
            protection: RequiredProtection::Nothing,
        }
    }

    /// Lets a role count on a client port only with the protection that the admin server requires.
    pub(crate) fn protected_like(self, admin: &AdminSettings) -> AdminRoles {
        let protection = match (admin.force_https, admin.need_client_auth) {
            (false, _) => RequiredProtection::Nothing,
            (true, false) => RequiredProtection::Tls,
            (true, true) => RequiredProtection::ClientCertificate,
        };
        AdminRoles { protection, ..self }
    }

    pub(crate) fn configure(&self, auth: &AdminAuth) {
        self.lists.store(Arc::new(auth.clone()));
        self.were_assigned.fetch_or(auth.role_holders().next().is_some(), Ordering::Relaxed);
    }

    /// Returns whether any role has been assigned since the start. Taking away the last role must not open the
    /// admin server to everyone.
    pub(crate) fn were_assigned(&self) -> bool {
        self.were_assigned.load(Ordering::Relaxed)
    }

    pub(crate) fn is_denied(&self, client: &Client<'_>) -> bool {
        self.groups.as_ref().is_some_and(|groups| groups.access().grants(client).denied_by().is_some())
    }

    /// Returns the client's highest role. This may block while the client's groups are looked up.
    pub(crate) fn role(&self, client: &Client<'_>) -> Option<AdminRole> {
        if let Some(groups) = &self.groups {
            groups.blocking_wait_for(&client.system_accounts());
        }
        self.known_role(client)
    }

    /// Returns the highest role of a connection to a client port, without blocking.
    ///
    /// Only identities that mean the same as at the admin server can have a role. That excludes addresses,
    /// DIGEST-MD5 users, and certificates, for which the admin server may have a different trust store.
    pub(crate) fn role_of_connection(&self, conn: &Conn, providers: &Providers) -> Option<AdminRole> {
        let mut identities = conn.identities().to_vec();
        if is_super(&identities) || identities.contains(&Id::new("sasl", names::SUPER)) {
            return Some(AdminRole::Restore);
        }
        let is_protected = match self.protection {
            RequiredProtection::Nothing => true,
            RequiredProtection::Tls => conn.encrypted(),
            RequiredProtection::ClientCertificate => {
                conn.encrypted() && identities.iter().any(|id| id.scheme == "x509")
            }
        };
        let login = conn.login().filter(|login| login.mechanism != Mechanism::DigestMd5);
        identities.retain(|id| id.scheme == "digest" || (id.scheme == "sasl" && login.is_some()));
        let principal = login.as_ref().map(|login| login.principal.as_str());
        let client = Client::new(AclCaller { providers, identities: &identities }, principal);
        self.known_role(&client).filter(|_| is_protected)
    }

    /// Returns the client's highest role according to the groups that are already known.
    fn known_role(&self, client: &Client<'_>) -> Option<AdminRole> {
        let lists = self.lists.load_full();
        let named = |entries: &[ConfiguredId]| entries.iter().any(|entry| self.names(entry, client));
        let is_super = client.caller.identities.iter().any(|id| id.scheme == "super");
        match () {
            () if self.is_denied(client) => None,
            () if is_super || named(&lists.restorers) => Some(AdminRole::Restore),
            () if named(&lists.operators) => Some(AdminRole::Operate),
            () if named(&lists.readers) => Some(AdminRole::Read),
            () => None,
        }
    }

    /// The digest scheme accepts any user name and password. `digest:*` and a group that contains `world:anyone`
    /// would therefore match everyone, so they are ignored.
    fn names(&self, entry: &ConfiguredId, client: &Client<'_>) -> bool {
        if let Some(name) = entry.group() {
            let anyone = Client::new(AclCaller { identities: &[], ..client.caller }, None);
            let access = self.groups.as_ref().map(|groups| groups.access());
            return access
                .is_some_and(|access| access.is_member(client, name) && !access.is_member(&anyone, name));
        }
        let principal = client.principal.map(|name| Id::new("sasl", name));
        client.caller.identities.iter().chain(&principal).any(|id| {
            let is_wildcard = entry.id().matches(b"*") && id.scheme != "digest";
            entry.scheme() == id.scheme && (is_wildcard || entry.id().matches(id.id.as_bytes()))
        })
    }
}

//! Derives the files with which clients and the administrator connect to an adopted site.

use super::config;
use super::site::{AdoptedSite, JAAS, KEYS, KEYTAB};
use crate::commands::setup::clients::{self, ClientAccess};
use crate::commands::setup::directory::{CA_CERTIFICATE, Content, Directory, File, TRUST_STORE};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::plan::{Member, Preset, SetupPlan};
use crate::commands::setup::stores::KEY_STORE;
use crate::commands::setup::template::fill;
use crate::config::keys;

const CLIENTS_AUTHORITY: &str = "clients/ca.pem";
/// The operator provides these two if the site has its own TLS.
const ADMIN_AUTHORITY: &str = "admin/ca.pem";
const ADMIN_CERTIFICATE: &str = "admin/client.pem";

/// The addresses of the members' client ports.
struct ClientPorts {
    plain: Vec<String>,
    secure: Vec<String>,
    members: usize,
    /// Whether the TLS ports have certificates from `setup`.
    is_authority_known: bool,
}

impl ClientPorts {
    fn has_tls(&self) -> bool {
        self.secure.len() == self.members
    }

    /// A site's own TLS needs files that `setup` lacks, so the administrator avoids it for as long as possible.
    fn admin_uses_tls(&self) -> bool {
        self.has_tls() && (self.is_authority_known || self.plain.len() < self.members)
    }

    fn admin_authority(&self, directory: &Directory) -> Result<&'static str, SetupError> {
        // With 0.4.0, the operator had to put the site's authority among the clients' files.
        let is_among_clients = directory.read(CLIENTS_AUTHORITY)?.is_some()
            && directory.read(CA_CERTIFICATE)?.is_none()
            && directory.read(ADMIN_AUTHORITY)?.is_none();
        Ok(if self.is_authority_known || is_among_clients { CLIENTS_AUTHORITY } else { ADMIN_AUTHORITY })
    }
}

impl AdoptedSite {
    pub(super) fn access_files(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        members: &[Member],
    ) -> Result<Vec<File>, SetupError> {
        let ports = self.client_ports(directory, members)?;
        let first = &members[0];
        let mut files = self.admin_files(directory, plan, first, &ports)?;
        if plan.realm.is_some() {
            let access = self.client_access(first, &ports, ports.has_tls())?;
            let earlier = self.client_access(first, &ports, ports.admin_uses_tls())?;
            let access = ClientAccess { has_trust_store: ports.is_authority_known, ..access };
            files.extend(clients::adopted_files(directory, plan, &access, &earlier)?);
        }
        let inherited = self.inherited_authority(directory, first)?;
        files.extend(inherited.map(|authority| File::public(CLIENTS_AUTHORITY, authority.as_slice())));
        Ok(files)
    }

    /// A directory that replaces a lost one finds the certificate of the lost authority among the members' files.
    fn inherited_authority(
        &self,
        directory: &Directory,
        member: &Member,
    ) -> Result<Option<Content>, SetupError> {
        let paths = [KEYS, Preset::Standard.layout().conf].map(|folder| format!("{folder}/{TRUST_STORE}"));
        match self.installation(&member.host)?.files.iter().find(|(_, file)| paths.contains(&file.path)) {
            Some((name, _)) if directory.read(CA_CERTIFICATE)?.is_none() => {
                directory.read(member.folder().join(name))
            }
            _ => Ok(None),
        }
    }

    /// Returns a warning if the administrator's files name an authority that the operator has yet to provide.
    pub(super) fn missing_authority(
        &self,
        directory: &Directory,
        members: &[Member],
    ) -> Result<Option<String>, SetupError> {
        let ports = self.client_ports(directory, members)?;
        let is_needed = ports.admin_uses_tls() && ports.admin_authority(directory)? == ADMIN_AUTHORITY;
        Ok((is_needed && directory.read(ADMIN_AUTHORITY)?.is_none()).then(|| {
            format!(
                "shell.sh and admin/profile need the certificate of the site's authority in {}; if the members require a \
                 client certificate, put one with its key into {}, and run setup again",
                directory.path(ADMIN_AUTHORITY).display(),
                directory.path(ADMIN_CERTIFICATE).display()
            )
        }))
    }

    fn client_ports(&self, directory: &Directory, members: &[Member]) -> Result<ClientPorts, SetupError> {
        const LOCATION: &str = "ssl.keyStore.location";
        let mut ports = ClientPorts {
            plain: Vec::new(),
            secure: Vec::new(),
            members: members.len(),
            is_authority_known: false,
        };
        for member in members {
            let settings = config::site_settings(directory, member)?;
            let server = config::server(directory, member)?;
            let port = |key: &str| settings.get(key).and_then(|setting| setting.value.parse::<u16>().ok());
            let address = |port| format!("{}:{port}", self.full_name(&member.host));
            ports
                .plain
                .extend(port(keys::CLIENT_PORT.id()).or(server.client.map(|own| own.port)).map(address));
            ports.secure.extend(
                port(keys::SECURE_CLIENT_PORT.id()).or(server.secure_client.map(|own| own.port)).map(address),
            );
            let flag = self.flag(directory, member, LOCATION)?.map(|(_, value)| value);
            let key_store = flag.or_else(|| settings.get(LOCATION).map(|setting| setting.value.clone()));
            ports.is_authority_known |= key_store == Some(format!("{KEYS}/{KEY_STORE}"));
        }
        ports.is_authority_known |=
            ports.plain.is_empty() && self.inherited_authority(directory, &members[0])?.is_some();
        Ok(ports)
    }

    fn client_access(
        &self,
        first: &Member,
        ports: &ClientPorts,
        tls: bool,
    ) -> Result<ClientAccess, SetupError> {
        let principal = &self.installation(&first.host)?.principal;
        let is_shared = |name: &&String| {
            !name.contains("_HOST") && self.0.values().all(|other| other.principal == *principal)
        };
        let service = principal.as_ref().and_then(|name| name.split(['/', '@']).next());
        Ok(ClientAccess {
            connect_string: if tls { &ports.secure } else { &ports.plain }.join(","),
            tls,
            has_trust_store: true,
            shared_principal: principal.as_ref().filter(is_shared).cloned(),
            service: service.filter(|service| *service != "zookeeper").map(str::to_owned),
        })
    }

    fn admin_files(
        &self,
        directory: &Directory,
        plan: &SetupPlan,
        first: &Member,
        ports: &ClientPorts,
    ) -> Result<Vec<File>, SetupError> {
        let access = self.client_access(first, ports, ports.admin_uses_tls())?;
        let has_keytab = self.installation(&first.host)?.files.contains_key(KEYTAB)
            || self.uses(directory, first, JAAS)?
            || self.uses(directory, first, KEYTAB)?;
        let admin = (has_keytab && plan.realm.is_some()).then(|| plan.admin_principal());
        let authority = ports.admin_authority(directory)?;
        let mut flags = access.flags(&format!("\"$dir/{authority}\"")).join(" ");
        let mut profile = format!("server={}\ntls={}\n", access.connect_string, access.tls);
        profile.extend(access.tls.then(|| format!("tls-ca=../{authority}\n")));
        if access.tls && directory.read(ADMIN_CERTIFICATE)?.is_some() {
            flags += &format!(" --tls-cert \"$dir/{ADMIN_CERTIFICATE}\"");
            profile += &format!("tls-cert=../{ADMIN_CERTIFICATE}\n");
        }
        if let Some(admin) = &admin {
            profile += &format!("keytab=admin.keytab\nprincipal={admin}\n");
            profile.extend(access.shared_principal.as_ref().map(|name| format!("server-principal={name}\n")));
        }
        let values = [
            ("servers", access.connect_string.as_str()),
            ("flags", &flags),
            ("principal", admin.as_deref().unwrap_or_default()),
        ];
        Ok(vec![
            File::public("shell.sh", fill(include_str!("../templates/adopted-shell.sh"), &values)),
            File::public("admin/profile", profile),
        ])
    }
}

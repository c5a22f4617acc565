//! A test fixture that provides a Kerberos realm, a keytab and a JAAS file, and starts ZooKeeper or Oxkeeper
//! with them.

use std::path::{Path, PathBuf};

use crate::support::active_directory::ActiveDirectory;
use crate::support::kdc::Realm;
use crate::support::server::{Kind, Server, Spec};
use crate::support::skip::Missing;

/// The server's principal, without the realm.
pub const SERVICE: &str = "zookeeper/localhost";

/// The `zoo.cfg` line that ZooKeeper needs to enable the `sasl` scheme.
pub const PROVIDER: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

/// A running Kerberos realm, with one keytab for the server and its clients.
pub struct Site {
    pub realm: Realm,
    /// The trusted realms, which are held here to keep their KDCs running.
    _trusted: Vec<Realm>,
    keytab: PathBuf,
}

impl Site {
    /// Starts a realm with the service principal and the principals in `clients`.
    ///
    /// # Errors
    /// Returns the reason if a realm cannot be set up on this machine.
    pub fn new(realm: &str, clients: &[&str]) -> Result<Site, Missing> {
        let realm = Realm::start(realm)?;
        let principals: Vec<&str> = [SERVICE].into_iter().chain(clients.iter().copied()).collect();
        let keytab = realm.keytab(&principals).unwrap();
        Ok(Site { realm, _trusted: Vec::new(), keytab })
    }

    /// Starts two realms that resemble an Active Directory forest, and creates the principals in `clients` in
    /// both.
    ///
    /// # Errors
    /// Returns the reason if the realms cannot be set up on this machine.
    pub fn active_directory(clients: &[&str]) -> Result<Site, Missing> {
        let ActiveDirectory { corp, users, keytab } = ActiveDirectory::start()?;
        for realm in [&corp, &users] {
            realm.principals(clients).unwrap();
            clients.iter().try_for_each(|client| realm.export(client, &keytab)).unwrap();
        }
        Ok(Site { realm: corp, _trusted: vec![users], keytab })
    }

    /// Returns the path of the keytab, which has the keys of the server and of all clients.
    pub fn keytab(&self) -> &Path {
        &self.keytab
    }

    /// Writes a JAAS file with a `Server` and a `Client` section, and returns its path. If `client` has no
    /// `@REALM` suffix, it belongs to the server's realm.
    pub fn jaas(&self, client: &str) -> PathBuf {
        let section = |name: &str, principal: &str| {
            let (user, realm) = principal.split_once('@').unwrap_or((principal, self.realm.name()));
            format!(
                "{name} {{\n  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true\n  \
                 useTicketCache=false keyTab=\"{}\" principal=\"{user}@{realm}\";\n}};\n",
                self.keytab.display()
            )
        };
        let path = self.realm.path("jaas.conf");
        let text = section("Server", SERVICE) + &section("Client", client);
        std::fs::write(&path, text).expect("a JAAS file");
        path
    }

    /// Returns the settings that start either ZooKeeper or Oxkeeper in this realm.
    pub fn spec(&self) -> Spec {
        let jaas = self.jaas(SERVICE);
        let mut spec =
            Spec::new().cfg(PROVIDER).flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
        for flag in self.realm.java_flags() {
            spec = spec.flag(&flag);
        }
        spec.env = self.realm.env();
        spec
    }

    /// Returns the system properties for a Java client that logs in as `client`.
    pub fn client_flags(&self, client: &str) -> Vec<String> {
        let mut flags = self.realm.java_flags();
        flags.push(format!("-Djava.security.auth.login.config={}", self.jaas(client).display()));
        flags
    }

    /// Returns the value of `JAVA_TOOL_OPTIONS` for a Java client that logs in as `client`. It also names the
    /// server's principal.
    pub fn java_options(&self, client: &str) -> String {
        let mut flags = self.client_flags(client);
        flags.push(format!("-Dzookeeper.server.principal={SERVICE}@{}", self.realm.name()));
        flags.join(" ")
    }
}

/// Starts a server of the given kind, and panics if that fails.
pub fn start(kind: Kind, spec: &Spec) -> Server {
    Server::start(kind, spec).unwrap_or_else(|why| panic!("{why}"))
}

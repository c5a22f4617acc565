//! The environment for kazoo's test suite: a Kerberos realm for its SASL tests, and the settings with which
//! the members of an ensemble authenticate each other.
//!
//! The realm, principal and file names are those that kazoo's tests expect. ZooKeeper and Oxkeeper get the
//! same files.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::dirs::Dir;
use crate::support::kdc::Realm;
use crate::support::pki::Pki;
use crate::support::skip::Missing;

/// The realm that kazoo's GSSAPI tests use.
const REALM: &str = "KAZOOTEST.ORG";

/// A running Kerberos realm, with the keytabs and certificates for the servers.
pub struct KazooEnvironment {
    realm: Realm,
    dir: Dir,
    pki: Pki,
    servers: u16,
}

impl KazooEnvironment {
    /// Creates the environment for an ensemble of `servers` members.
    ///
    /// # Errors
    /// Fails if the Kerberos tools are missing on this machine.
    pub fn new(servers: u16) -> Result<KazooEnvironment, Missing> {
        let environment = KazooEnvironment {
            realm: Realm::start(REALM)?,
            dir: Dir::new("kazoo-place"),
            pki: Pki::new(),
            servers,
        };
        for (file, principal) in [
            ("server.keytab", "zookeeper/127.0.0.1"),
            ("client.keytab", "client"),
            ("quorum.keytab", "zkquorum/localhost"),
        ] {
            let keytab = environment.realm.keytab(&[principal]).unwrap();
            std::fs::copy(keytab, environment.path(file)).expect(file);
        }
        Ok(environment)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the number of servers that kazoo's harness starts.
    pub fn servers(&self) -> u16 {
        self.servers
    }

    /// Sets the environment variables for one run of the suite. `own` is the directory for that run's files.
    pub fn prepare(&self, command: &mut Command, own: &Path) {
        command.envs(self.realm.env()).env("KRB5_TEST_ENV", self.dir.path());
        command.env("KRB5CCNAME", format!("FILE:{}", own.join("tickets").display()));
        command.env("OXKEEPER_PEER_FLAGS", self.realm.java_flags().join(" "));
        if self.servers > 1 {
            command.env("OXKEEPER_PEER_CFG", self.dir.write("quorum.cfg", &self.quorum_config()));
            command.env("OXKEEPER_PEER_JAAS", self.dir.write("quorum.jaas", &self.jaas()));
        }
    }

    /// Returns the configuration lines that make the members use TLS and authenticate each other with
    /// Kerberos.
    fn quorum_config(&self) -> String {
        let path = |name: &str| self.pki.path(name).display().to_string();
        format!(
            "sslQuorum=true\nssl.quorum.keyStore.location={}\nssl.quorum.trustStore.location={}\n\
             quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n\
             quorum.auth.learner.saslLoginContext=QuorumLearner\nquorum.auth.server.saslLoginContext=QuorumServer\n\
             quorum.auth.kerberos.servicePrincipal=zkquorum/_HOST\n",
            path("server.pem"),
            path("ca.pem")
        )
    }

    fn jaas(&self) -> String {
        let section = |name: &str| {
            format!(
                "\n{name} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
                 useTicketCache=false keyTab=\"{}\" principal=\"zkquorum/localhost@{REALM}\"; }};\n",
                self.path("quorum.keytab").display()
            )
        };
        section("QuorumServer") + &section("QuorumLearner")
    }
}

//! The security setup that the members of an ensemble share: the Kerberos realm, the certificate authority,
//! passwords, and the corresponding zoo.cfg lines.
//!
//! Keytabs, certificates and JAAS files are created from scratch for each ensemble. Each host has its own
//! files, so that a test can replace them while a server is running. ZooKeeper and Oxkeeper get the same
//! configuration lines.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use rcgen::SanType;

use crate::dirs::Dir;
use crate::kdc::Realm;
use crate::pki::Pki;
use crate::skip::Missing;

/// How servers authenticate to each other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sasl {
    /// No authentication.
    None,
    /// DIGEST-MD5 with a shared password.
    Digest,
    /// Kerberos, with one principal per host.
    Kerberos,
}

/// The authentication and encryption settings of an ensemble.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Security {
    /// Authentication between servers.
    pub sasl: Sasl,
    /// Whether connections between servers use TLS.
    pub tls: bool,
    /// Whether clients must authenticate with Kerberos.
    pub clients: bool,
}

impl Security {
    /// No authentication and no TLS.
    pub const PLAIN: Security = Security { sasl: Sasl::None, tls: false, clients: false };
    /// Servers authenticate with DIGEST-MD5.
    pub const DIGEST: Security = Security { sasl: Sasl::Digest, ..Security::PLAIN };
    /// Servers authenticate with Kerberos.
    pub const KERBEROS: Security = Security { sasl: Sasl::Kerberos, ..Security::PLAIN };
    /// Connections between servers use TLS.
    pub const TLS: Security = Security { tls: true, ..Security::PLAIN };
    /// Servers authenticate with Kerberos over TLS. Clients authenticate with Kerberos, without TLS.
    pub const FULL: Security = Security { sasl: Sasl::Kerberos, tls: true, clients: true };

    fn needs_realm(self) -> bool {
        self.sasl == Sasl::Kerberos || self.clients
    }
}

/// The name of the realm.
pub const REALM: &str = "ZK.TEST";
/// The principal that the load's clients use.
pub const USER: &str = "alice";

/// The realm, certificate authority and credential files of one ensemble.
pub struct Site {
    security: Security,
    realm: Option<Realm>,
    pki: Option<Pki>,
    keytab: Option<PathBuf>,
    dir: Dir,
}

impl Site {
    /// Creates everything that `security` requires for members on `hosts`.
    ///
    /// # Errors
    /// Fails if Kerberos is required but not installed.
    pub fn new(security: Security, hosts: &[String]) -> Result<Site, Missing> {
        Site::with_kdc_at(Ipv4Addr::LOCALHOST, security, hosts)
    }

    /// Like [`Site::new`], but the KDC listens on `address`.
    ///
    /// # Errors
    /// Fails like [`Site::new`].
    pub fn with_kdc_at(address: Ipv4Addr, security: Security, hosts: &[String]) -> Result<Site, Missing> {
        let realm = if security.needs_realm() { Some(Realm::start_at(REALM, address)?) } else { None };
        let keytab = realm.as_ref().map(|r| r.keytab(&[USER])).transpose().unwrap();
        let mut site = Site { security, realm, pki: None, keytab, dir: Dir::new("site") };
        site.pki = security.tls.then(Pki::new);
        let mut hosts = hosts.to_vec();
        hosts.sort();
        hosts.dedup();
        for host in hosts {
            site.issue_keytab(&host).unwrap();
            site.issue_certificate(&host);
            if site.has_jaas() {
                site.dir.write(&format!("{host}.jaas"), &site.jaas(&host));
            }
        }
        Ok(site)
    }

    pub fn security(&self) -> Security {
        self.security
    }

    pub fn realm(&self) -> Option<&Realm> {
        self.realm.as_ref()
    }

    /// Returns the realm mutably, for stopping and starting the KDC.
    pub fn realm_mut(&mut self) -> Option<&mut Realm> {
        self.realm.as_mut()
    }

    /// Returns the certificate authority and its files, if the ensemble uses TLS.
    pub fn pki(&self) -> Option<&Pki> {
        self.pki.as_ref()
    }

    /// Returns the path of the keytab for the servers on `host`.
    pub fn host_keytab(&self, host: &str) -> PathBuf {
        self.dir.path().join(format!("{host}.keytab"))
    }

    /// Returns the path of the JAAS file for the servers on `host`.
    pub fn host_jaas(&self, host: &str) -> PathBuf {
        self.dir.path().join(format!("{host}.jaas"))
    }

    /// Writes a keytab with the current keys of the servers on `host`, replacing any existing one.
    ///
    /// # Errors
    /// Returns the output of `kadmin.local` if it fails.
    pub fn issue_keytab(&self, host: &str) -> Result<(), String> {
        let Some(realm) = &self.realm else { return Ok(()) };
        let names = [format!("zkquorum/{host}"), format!("zookeeper/{host}")];
        let fresh = realm.keytab(&names.each_ref().map(String::as_str))?;
        // Replace the file atomically, so that a server reads either the old keys or the new ones.
        let beside = self.dir.path().join("fresh.keytab");
        std::fs::copy(fresh, &beside).map_err(|e| format!("keytab of {host}: {e}"))?;
        std::fs::rename(beside, self.host_keytab(host)).map_err(|e| format!("keytab of {host}: {e}"))
    }

    /// Gives the servers on `host` new keys, in the KDC and in their keytab. The old keys stay in the keytab,
    /// as they would in production until the last ticket issued with them has expired.
    ///
    /// # Errors
    /// Returns the output of `kadmin.local` if it fails.
    pub fn rotate_keytab(&self, host: &str) -> Result<(), String> {
        let Some(realm) = &self.realm else { return Ok(()) };
        for service in ["zkquorum", "zookeeper"] {
            let name = format!("{service}/{host}");
            realm.kadmin(&format!("cpw -randkey -keepold {name}"))?;
            realm.export(&name, &self.host_keytab(host))?;
        }
        Ok(())
    }

    /// Issues a certificate and key for the servers on `host`, replacing any existing ones.
    pub fn issue_certificate(&self, host: &str) {
        self.issue_certificate_with(host, &[]);
    }

    /// Like [`Site::issue_certificate`], but the certificate is also valid for `addresses`.
    pub fn issue_certificate_with(&self, host: &str, addresses: &[IpAddr]) {
        let Some(pki) = &self.pki else { return };
        let text = pki.ca.issue(&format!("server of {host}"), u64::from(rand_serial()), |params| {
            params.subject_alt_names.extend(addresses.iter().copied().map(SanType::IpAddress));
            if let Ok(name) = subject_alt_name(host)
                && !params.subject_alt_names.contains(&name)
            {
                params.subject_alt_names.push(name);
            }
        });
        pki.write(&format!("{host}.pem"), &text);
    }

    /// Returns the security-related zoo.cfg lines for a server on `host`.
    pub fn lines(&self, host: &str) -> Vec<String> {
        let mut lines = Vec::new();
        if self.security.sasl != Sasl::None {
            lines.extend(
                [
                    "quorum.auth.enableSasl=true",
                    "quorum.auth.learnerRequireSasl=true",
                    "quorum.auth.serverRequireSasl=true",
                    "quorum.auth.learner.saslLoginContext=QuorumLearner",
                    "quorum.auth.server.saslLoginContext=QuorumServer",
                    "quorum.auth.kerberos.servicePrincipal=zkquorum/_HOST",
                ]
                .map(str::to_owned),
            );
        }
        if let Some(pki) = &self.pki {
            lines.push("sslQuorum=true".to_owned());
            let key = pki.path(&format!("{host}.pem"));
            lines.push(format!("ssl.quorum.keyStore.location={}", key.display()));
            lines.push(format!("ssl.quorum.trustStore.location={}", pki.path("ca.pem").display()));
            lines.push("sslQuorumReloadCertFiles=true".to_owned());
        }
        if self.security.clients {
            lines.push(
                "authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider".to_owned(),
            );
            lines.push("sessionRequireClientSASLAuth=true".to_owned());
        }
        lines
    }

    /// Returns the `-D` flags for a server on `host`.
    pub fn flags(&self, host: &str) -> Vec<String> {
        // ZooKeeper 3.9 enables FIPS mode by default, which disables DIGEST-MD5.
        let mut flags = vec!["-Dzookeeper.fips-mode=false".to_owned()];
        if self.has_jaas() {
            flags.push(format!("-Djava.security.auth.login.config={}", self.host_jaas(host).display()));
        }
        if let Some(realm) = &self.realm {
            flags.extend(realm.java_flags());
        }
        flags
    }

    /// Returns the Kerberos environment for a server or client that is not a Java program.
    pub fn env(&self) -> Vec<(String, String)> {
        self.realm.as_ref().map(Realm::env).unwrap_or_default()
    }

    /// Returns whether the servers need a JAAS file. The file is written only once per host, because members
    /// on the same host share it.
    fn has_jaas(&self) -> bool {
        self.security.sasl != Sasl::None || self.security.clients
    }

    fn jaas(&self, host: &str) -> String {
        let krb = |section: &str, service: &str| {
            format!(
                "{section} {{\n  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
                 storeKey=true useTicketCache=false\n  keyTab=\"{}\" principal=\"{service}/{host}@{REALM}\";\n}};\n",
                self.host_keytab(host).display()
            )
        };
        let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let mut text = match self.security.sasl {
            Sasl::None => String::new(),
            Sasl::Digest => format!(
                "QuorumServer {{ {digest} user_member=\"a shared secret\"; }};\n\
                 QuorumLearner {{ {digest} username=\"member\" password=\"a shared secret\"; }};\n"
            ),
            Sasl::Kerberos => krb("QuorumServer", "zkquorum") + &krb("QuorumLearner", "zkquorum"),
        };
        if self.security.clients {
            text += &krb("Server", "zookeeper");
        }
        text
    }

    /// Returns the keytab for the load's clients, if they must authenticate.
    pub fn client_keytab(&self) -> Option<PathBuf> {
        self.keytab.clone().filter(|_| self.security.clients)
    }

    /// Writes a JAAS file with a `Client` section for Java and kazoo clients, if clients must authenticate.
    /// Returns its path.
    pub fn client_jaas(&self) -> Option<PathBuf> {
        let keytab = self.keytab.as_ref().filter(|_| self.security.clients)?;
        let text = format!(
            "Client {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
             useTicketCache=false keyTab=\"{}\" principal=\"{USER}@{REALM}\"; }};\n",
            keytab.display()
        );
        Some(self.dir.write("client.jaas", &text))
    }
}

fn rand_serial() -> u32 {
    getrandom::u32().unwrap_or(77)
}

/// Checks that a Kerberos realm can be started on this machine.
///
/// # Errors
/// Returns the reason if it cannot.
pub fn available() -> Result<(), Missing> {
    static KNOWN: std::sync::OnceLock<Result<(), Missing>> = std::sync::OnceLock::new();
    KNOWN.get_or_init(|| Realm::start(REALM).map(drop)).clone()
}

/// Converts a host to a subject alternative name, either an IP address or a DNS name.
fn subject_alt_name(host: &str) -> Result<SanType, String> {
    match host.parse() {
        Ok(address) => Ok(SanType::IpAddress(address)),
        Err(_) => host.try_into().map(SanType::DnsName).map_err(|e| format!("{host}: {e}")),
    }
}

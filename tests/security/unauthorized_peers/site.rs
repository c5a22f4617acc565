//! The fixture of the intruder tests: two Kerberos realms with a trust between them, two certificate
//! authorities, and the settings of a three-member ensemble.
//!
//! The server under test is `server.2`. `server.1` is on 127.0.0.1 and `server.3` is on localhost, but these
//! two run only in the tests in `whole`.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use oxkeeper_core::config::Settings;
use oxkeeper_core::config::jaas::parse_jaas;
use oxkeeper_core::config::quorum::parse_member;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use crate::support::dirs::Dir;
use crate::support::kdc::Realm;
use crate::support::ports;
use crate::support::skip::Missing;
use crate::unauthorized_peers::child::TASK;

/// Number of events that the first, valid authentication of the replay case causes in the core. It is zero
/// because the peer sends nothing after its token.
pub const FIRST_LOGIN_EVENTS: usize = 0;

/// The realms, certificates, keytabs and ports of one test.
pub struct Site {
    /// The directory for certificates and logs.
    pub dir: Dir,
    /// The servers' realm.
    pub realm: Realm,
    /// A second realm, whose users the servers' realm trusts.
    pub other: Realm,
    keytabs: [PathBuf; 2],
    ports: u16,
}

fn authority(name: &str) -> (Issuer<'static, KeyPair>, String) {
    let mut params = CertificateParams::new(Vec::<String>::new()).expect("no names");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    let pem = params.self_signed(&key).expect("a certificate").pem();
    (Issuer::new(params, key), pem)
}

fn issue(issuer: &Issuer<'static, KeyPair>, hosts: &[&str]) -> String {
    let hosts: Vec<String> = hosts.iter().map(|h| (*h).to_owned()).collect();
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(hosts).expect("good names");
    params.signed_by(&key, issuer).expect("a certificate").pem() + &key.serialize_pem()
}

impl Site {
    /// Starts both realms and creates the keytabs and certificates.
    ///
    /// # Errors
    /// Fails if the Kerberos tools are missing on this machine.
    pub fn new() -> Result<Site, Missing> {
        let mut realm = Realm::start("ZK.TEST")?;
        let mut other = Realm::start("OTHER.TEST")?;
        let own =
            ["zkquorum/localhost", "zkquorum/127.0.0.1", "zkquorum/elsewhere", "HTTP/localhost", "alice"];
        let keytabs = [realm.keytab(&own).unwrap(), other.keytab(&["zkquorum/localhost"]).unwrap()];
        realm.trust(&mut other).unwrap();
        let dir = Dir::new("intruders");
        let ((ca, ca_pem), (foreign, _)) = (authority("ours"), authority("theirs"));
        dir.write("ca.pem", &ca_pem);
        dir.write("server.pem", &issue(&ca, &["localhost", "127.0.0.1"]));
        dir.write("client.pem", &issue(&ca, &["app.example"]));
        dir.write("foreign.pem", &issue(&foreign, &["localhost", "127.0.0.1"]));
        Ok(Site { dir, realm, other, keytabs, ports: ports::block(6) })
    }

    /// Returns a command that runs `task` in a child process of this test binary, with the environment of
    /// `realm`.
    pub fn child(&self, task: &[&str], realm: &Realm) -> Command {
        let mut command = Command::new(std::env::current_exe().expect("this binary"));
        let site_args = [&self.dir.path().display().to_string(), &self.ports.to_string()].map(String::clone);
        let keytabs = self.keytabs.each_ref().map(|k| k.display().to_string());
        let words: Vec<String> =
            site_args.into_iter().chain(keytabs).chain(task.iter().map(|w| (*w).to_owned())).collect();
        command.args(["--exact", "unauthorized_peers::child::does_its_task", "--nocapture"]);
        command.env(TASK, words.join("\t")).envs(realm.env());
        command
    }
}

impl Site {
    /// Writes the configuration of member `id`. Returns the `oxkeeper serve` command for it and its client
    /// port.
    pub fn server(&self, id: u64) -> (Command, u16) {
        let host = if id == 1 { "127.0.0.1" } else { "localhost" };
        let home = self.dir.path().join(format!("server{id}"));
        std::fs::create_dir_all(home.join("data")).expect("a folder");
        std::fs::write(home.join("data/myid"), id.to_string()).expect("myid");
        let login = |section: &str| {
            format!(
                "{section} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
                 keyTab=\"{}\" principal=\"zkquorum/{host}@ZK.TEST\"; }};\n",
                self.keytabs[0].display()
            )
        };
        let jaas = home.join("jaas.conf");
        std::fs::write(&jaas, login("QuorumServer") + &login("QuorumLearner")).expect("sections");
        let members = (1..=3u16).map(|id| {
            let host = if id == 1 { "127.0.0.1" } else { "localhost" };
            let first = self.ports + 2 * (id - 1);
            format!("server.{id}={host}:{first}:{}", first + 1)
        });
        let at = |name: &str| self.dir.path().join(name).display().to_string();
        let port = ports::free();
        let lines = [
            "tickTime=500".to_owned(),
            "initLimit=40".to_owned(),
            "syncLimit=20".to_owned(),
            // The intruders use the third member's id, so the other two begin without it.
            "emptyMemberWait=0".to_owned(),
            "quorumCnxnTimeoutMs=20000".to_owned(),
            format!("dataDir={}", home.join("data").display()),
            format!("clientPort={port}"),
            "clientPortAddress=127.0.0.1".to_owned(),
            "4lw.commands.whitelist=*".to_owned(),
            "admin.enableServer=false".to_owned(),
            "sslQuorum=true".to_owned(),
            format!("ssl.quorum.keyStore.location={}", at("server.pem")),
            format!("ssl.quorum.trustStore.location={}", at("ca.pem")),
            "quorum.auth.enableSasl=true".to_owned(),
            "quorum.auth.learnerRequireSasl=true".to_owned(),
            "quorum.auth.serverRequireSasl=true".to_owned(),
            "quorum.auth.kerberos.servicePrincipal=zkquorum/_HOST@ZK.TEST".to_owned(),
        ];
        let text: String = lines.into_iter().chain(members).map(|line| line + "\n").collect();
        let config = home.join("zoo.cfg");
        std::fs::write(&config, text).expect("zoo.cfg");
        let mut command = crate::support::ox::command(&["serve"]);
        command.arg(format!("-Djava.security.auth.login.config={}", jaas.display())).arg(config);
        command.envs(self.realm.env());
        (command, port)
    }
}

/// The part of a `Site` that is passed to a child process.
pub struct ChildSite {
    dir: PathBuf,
    ports: u16,
    keytabs: [PathBuf; 2],
}

impl ChildSite {
    /// Parses the first four words of the child's task.
    pub fn new(words: &[&str]) -> ChildSite {
        let [dir, ports, own, other] = words else { panic!("a place: {words:?}") };
        let keytabs = [PathBuf::from(own), PathBuf::from(other)];
        ChildSite { dir: PathBuf::from(dir), ports: ports.parse().expect("a port"), keytabs }
    }

    /// Returns the election port or the quorum port of the server under test.
    pub fn port(&self, which: &str) -> u16 {
        self.ports + if which == "election" { 3 } else { 2 }
    }

    /// Returns the settings of a peer that uses this certificate and authenticates as `principal`. The
    /// principal `none` disables SASL.
    pub fn settings(&self, certificate: &str, principal: &str) -> Settings {
        let mut settings = Settings::default();
        let quorum = &mut settings.quorum;
        for (id, host) in [(1, "127.0.0.1"), (2, "localhost"), (3, "localhost")] {
            let first = self.ports + 2 * (u16::try_from(id).expect("a small id") - 1);
            let line = format!("{host}:{first}:{}", first + 1);
            quorum.ensemble.members.insert(id, parse_member(&line).expect("a member"));
        }
        (quorum.init_limit, quorum.sync_limit, quorum.quorum_cnxn_timeout_ms) = (20, 20, 20_000);
        (quorum.cnx_timeout, quorum.ssl_quorum) = (5000, true);
        quorum.sasl.service_principal = "zkquorum/_HOST@ZK.TEST".to_owned();
        (quorum.sasl.learner_login_context, quorum.sasl.server_login_context) =
            ("L".to_owned(), "S".to_owned());
        let logs_in = principal != "none";
        (quorum.sasl.enable, quorum.sasl.server_require, quorum.sasl.learner_require) =
            (logs_in, logs_in, logs_in);
        let section = |name: &str, principal: &str| {
            let keytab = &self.keytabs[usize::from(principal.ends_with("@OTHER.TEST"))];
            format!(
                "{name} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
                 keyTab=\"{}\" principal=\"{principal}\"; }};\n",
                keytab.display()
            )
        };
        let text = section("S", "zkquorum/localhost@ZK.TEST") + &section("L", principal);
        settings.jaas = Some(Arc::new(parse_jaas(&text, &|_| None).expect("sections")));
        settings.storage.data_dir = self.dir.clone();
        settings.tls.quorum.key_store.location = Some(self.dir.join(certificate));
        settings.tls.quorum.trust_store.location = Some(self.dir.join("ca.pem"));
        settings
    }

    /// Returns the path of the trusted CA certificate.
    pub fn authority(&self) -> PathBuf {
        self.dir.join("ca.pem")
    }
}

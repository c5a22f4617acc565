//! The shared fixture of the Hadoop, HBase and Kafka tests: a secure ensemble, Kerberos principals with their
//! credentials, and the compiled Java test programs.
//!
//! ZooKeeper and Oxkeeper get the same configuration, and their clients get the same flags. As in Hadoop's
//! documentation, the servers strip the host and realm from each principal, so ACLs use short names.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::actor::{Actor, LIMIT};
use crate::support::dirs::Dir;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::site::REALM;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::skip::Missing;
use crate::support::wait::retry;
use crate::support::{Kind, cache, ox, ports, process};

/// The short name and principal of each user. The last two belong to none of the services.
const PRINCIPALS: [(&str, &str); 6] = [
    ("hdfs", "hdfs/nn.zk.test"),
    ("yarn", "yarn/rm.zk.test"),
    ("hbase", "hbase/rs.zk.test"),
    ("kafka", "kafka/broker.zk.test"),
    ("bob", "bob"),
    ("operator", "operator"),
];

/// Session timeout of the client programs. It is short because some tests wait for a session to expire.
pub const SESSION_MS: u32 = 10_000;

/// How the client programs authenticate and connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientMode {
    /// Whether clients authenticate from a ticket cache instead of a keytab.
    pub ticket: bool,
    /// Whether clients connect over TLS.
    pub tls: bool,
}

/// The jars and the compiled Java test programs.
pub struct Tools {
    classes: Dir,
    jars: String,
    /// The directory with the Kafka broker's jars.
    pub kafka: PathBuf,
}

/// Returns the `java` command that Hadoop runs on. [`Tools::prepare`] must have succeeded.
pub fn hadoop_java() -> Command {
    Command::new(cache::java_17().unwrap().join("java"))
}

impl Tools {
    /// Finds the jars and compiles the test programs.
    ///
    /// # Errors
    /// Fails if the jars are not in the cache or Java 17 is not installed.
    pub fn prepare() -> Result<Tools, Missing> {
        let jdk = cache::java_17()?;
        let hadoop = cache::jars("hadoop-3.4.1")?;
        let hbase = cache::jars("hbase-2.5.11")?;
        let kafka = cache::jars("kafka-3.9.1")?;
        let kafka_client = kafka.join("kafka-clients-3.9.1.jar");
        let tools = Tools {
            classes: Dir::new("hadoop"),
            jars: format!("{}/*:{}/*:{}", hadoop.display(), hbase.display(), kafka_client.display()),
            kafka,
        };
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/hadoop");
        let mut javac = Command::new(jdk.join("javac"));
        javac.args(["-nowarn", "-proc:none", "-cp", &tools.jars, "-d"]).arg(tools.classes.path());
        javac.args(
            ["Actor.java", "Zkfc.java", "Rm.java", "Base.java", "Latch.java", "Topic.java"]
                .map(|name| sources.join(name)),
        );
        match process::run(javac, None, LIMIT).unwrap() {
            (status, _) if status.success() => Ok(tools),
            (_, output) => panic!("the programs do not compile:\n{output}"),
        }
    }

    /// Returns the class path for the test programs.
    pub fn classpath(&self) -> String {
        format!("{}:{}:{}", self.classes.path().display(), cache::java_conf().display(), self.jars)
    }
}

/// A running ensemble, together with the credentials and programs of its clients.
pub struct Testbed<'a> {
    /// The ensemble.
    pub group: Group,
    /// How the clients authenticate and connect.
    pub mode: ClientMode,
    /// The jars and the compiled test programs.
    pub tools: &'a Tools,
    /// The directory for the clients' configuration files and logs.
    pub dir: Dir,
    kind: Kind,
    secure_ports: Vec<u16>,
    keytabs: BTreeMap<&'static str, PathBuf>,
    caches: BTreeMap<&'static str, PathBuf>,
    notes: Vec<String>,
}

impl<'a> Testbed<'a> {
    /// Starts three servers of the given `kind`, secured with Kerberos and TLS.
    ///
    /// # Errors
    /// Fails if a prerequisite is missing on this machine, or if the ensemble does not start serving. In the
    /// second case the error contains the servers' logs.
    pub fn start(kind: Kind, way: ClientMode, tools: &'a Tools) -> Result<Testbed<'a>, String> {
        Testbed::start_with(kind, way, tools, |_| {})
    }

    /// Like [`Testbed::start`], and lets `adjust` change each member before it is started.
    pub fn start_with(
        kind: Kind,
        way: ClientMode,
        tools: &'a Tools,
        adjust: impl Fn(&mut Member),
    ) -> Result<Testbed<'a>, String> {
        let lines = ["kerberos.removeHostFromPrincipal=true", "kerberos.removeRealmFromPrincipal=true"];
        let mut plan = Plan::of(&[kind; 3]).secured(Security::FULL);
        plan.lines = lines.map(str::to_owned).to_vec();
        // On an overloaded machine, an election may take longer than the default `electionHoldMs`.
        plan.lines.push("electionHoldMs=30000".to_owned());
        let mut group = Group::new(&plan)?;
        let mut secure = Vec::new();
        for id in group.ids() {
            let port = ports::free();
            let lines = if way.tls { tls_lines(&group, port) } else { Vec::new() };
            group.member(id).lines = lines;
            adjust(group.member(id));
            secure.push(port);
            group.launch(id)?;
        }
        group.wait_all()?;
        let realm = group.site.realm().ok_or("no realm")?;
        let mut keytabs = BTreeMap::new();
        let mut caches = BTreeMap::new();
        for (who, principal) in PRINCIPALS {
            let keytab = realm.keytab(&[principal])?;
            caches.insert(who, realm.kinit_keytab(principal, &keytab, &[])?);
            keytabs.insert(who, keytab);
        }
        let dir = Dir::new("field");
        let notes = Vec::new();
        Ok(Testbed { group, mode: way, tools, dir, kind, secure_ports: secure, keytabs, caches, notes })
    }

    /// Records an observation that must be the same for ZooKeeper and Oxkeeper.
    pub fn note(&mut self, what: &str, came: &str) {
        let note = format!("{what}: {came}");
        println!("{:?}: {note}", self.kind);
        self.notes.push(note);
    }

    pub fn into_notes(self) -> Vec<String> {
        self.notes
    }

    /// Returns the connect string for the client programs.
    pub fn servers(&self) -> String {
        let secure = || self.secure_ports.iter().map(|port| format!("localhost:{port}")).collect();
        let all: Vec<String> = if self.mode.tls { secure() } else { self.group.addresses() };
        all.join(",")
    }

    /// Returns the keytab of the user `who`.
    pub fn keytab(&self, who: &str) -> &Path {
        &self.keytabs[who]
    }

    /// Returns the full principal name of the user `who`.
    pub fn principal(who: &str) -> String {
        let found = PRINCIPALS.iter().find(|(short, _)| *short == who).expect("somebody of ours");
        format!("{}@{REALM}", found.1)
    }

    /// Writes a JAAS file with a `Client` section for the user `who`, and returns its path.
    pub fn jaas(&self, who: &str) -> PathBuf {
        let login = if self.mode.ticket {
            format!("useTicketCache=true doNotPrompt=true ticketCache=\"{}\"", self.caches[who].display())
        } else {
            format!(
                "useKeyTab=true storeKey=true useTicketCache=false keyTab=\"{}\"",
                self.keytabs[who].display()
            )
        };
        let module = "com.sun.security.auth.module.Krb5LoginModule required";
        let text = format!("Client {{ {module} {login} principal=\"{}\"; }};\n", Self::principal(who));
        self.dir.write(&format!("{who}.jaas"), &text)
    }

    /// Returns a `java` command with the flags that a client running as `who` needs.
    pub fn java(&self, who: &str, jaas: bool) -> Command {
        let mut java = hadoop_java();
        java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Xmx256m"]);
        java.arg(format!("-Dzookeeper.server.principal=zookeeper/localhost@{REALM}"));
        if jaas {
            java.arg(format!("-Djava.security.auth.login.config={}", self.jaas(who).display()));
        }
        if let Some(pki) = self.group.site.pki().filter(|_| self.mode.tls) {
            // The client gets no certificate of its own. It would then have two identities, and HBase's ACL
            // check expects one.
            java.arg("-Dzookeeper.client.secure=true");
            java.arg("-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty");
            java.arg(format!("-Dzookeeper.ssl.trustStore.location={}", pki.path("ca.pem").display()));
        }
        let realm = self.group.site.realm().expect("a realm");
        java.args(realm.java_flags()).envs(self.ticket_env(who));
        java
    }

    /// Returns the environment variables that make a program use the ticket cache of `who`.
    pub fn ticket_env(&self, who: &str) -> Vec<(String, String)> {
        self.group.site.realm().expect("a realm").env_with(&self.caches[who])
    }

    /// Starts the Java test program with the main class `main`, running as the user `who`.
    pub fn actor(&self, name: &str, who: &str, jaas: bool, main: &str, conf: &[(&str, String)]) -> Actor {
        let mut java = self.java(who, jaas);
        // The verifier would load the classes of YARN's timeline service, which is disabled and not among the jars.
        java.args(["-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"]);
        java.args(["-cp", &self.tools.classpath(), main]);
        java.args(conf.iter().map(|(key, value)| format!("{key}={value}")));
        Actor::start(name, java, self.dir.path())
    }

    /// Makes an `oxkeeper` command authenticate as the user `who`.
    pub fn add_credentials(&self, command: &mut Command, who: &str) {
        command.arg("--keytab").arg(self.keytab(who)).arg("--principal").arg(Self::principal(who));
        command.envs(self.group.site.env()).env_remove("JVMFLAGS").env_remove("CLIENT_JVMFLAGS");
    }

    /// Returns the command that starts `oxkeeper shell` as the user `who`.
    pub fn shell(&self, who: &str) -> Command {
        let servers = self.group.addresses().join(",");
        let mut command = ox::command(&["shell", "-server", &servers, "-waitforconnection"]);
        self.add_credentials(&mut command, who);
        command
    }

    /// Runs one `oxkeeper shell` command as the user `who`, and returns its output without the connection
    /// messages.
    pub fn run_shell(&self, who: &str, words: &[&str]) -> String {
        let mut command = self.shell(who);
        command.args(words);
        let (_, said) = process::run(command, None, LIMIT).unwrap_or_else(|why| panic!("{words:?}: {why}"));
        let noise = ["Connecting to ", "WATCHER::", "WatchedEvent "];
        let lines =
            said.lines().filter(|line| !line.is_empty() && !noise.iter().any(|n| line.starts_with(n)));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Asserts that a shell command is denied to the user `who`, and records the error message.
    pub fn assert_denied(&mut self, who: &str, words: &[&str]) {
        let printed = self.run_shell(who, words);
        assert!(
            printed.starts_with("Insufficient permission"),
            "{:?}: {who} {words:?}: {printed}",
            self.kind
        );
        self.note(&format!("{who} {}", words.join(" ")), &printed);
    }

    /// Returns the id of the session that owns an ephemeral znode, or `None` if the znode does not exist.
    pub fn owner(&mut self, who: &str, path: &str) -> Option<String> {
        self.wait_until(&format!("{who} is told of {path}"), |field| {
            let printed = field.run_shell(who, &["stat", path]);
            if printed.starts_with("Node does not exist") {
                return Some(None);
            }
            // Output without an owner is inconclusive, because the server may just have been stopped. Try
            // again in that case.
            let owner = printed.lines().find_map(|line| line.strip_prefix("ephemeralOwner = "));
            owner.map(|owner| Some(owner.to_owned()))
        })
    }

    /// Waits until a member serves the session, and returns the id of that member.
    pub fn server_of(&mut self, session: &str) -> u64 {
        let wanted = format!("sid={session},");
        self.wait_until(&format!("session {session} is served"), |field| {
            let ids = field.group.ids();
            ids.into_iter().find(|id| field.connections(*id).is_ok_and(|answer| answer.contains(&wanted)))
        })
    }

    /// Returns a member's reply to `cons`. Each port lists only its own connections, so the secure port is
    /// asked when the clients use TLS.
    fn connections(&self, id: u64) -> Result<String, String> {
        let at = usize::try_from(id).expect("a small number") - 1;
        if !self.mode.tls {
            return self.group.members[at].ask("cons");
        }
        let word = self.dir.write("cons", "cons");
        let mut command = Command::new("openssl");
        command.args(["s_client", "-quiet", "-connect", &format!("localhost:{}", self.secure_ports[at])]);
        process::run(command, Some(&word), LIMIT).map(|(_, answer)| answer)
    }

    /// Stops the server that a session is connected to, with SIGKILL if `kill` is set and SIGTERM otherwise.
    /// Waits until another server serves the session, then restarts the stopped one.
    pub fn restart_server_of(&mut self, session: &str, kill: bool) {
        let id = self.server_of(session);
        if kill {
            self.group.member(id).kill();
        } else {
            self.group.member(id).stop();
        }
        let other = self.server_of(session);
        assert_ne!(id, other);
        self.group.join(id).unwrap_or_else(|why| panic!("{why}"));
        self.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    }

    /// Kills the leader, waits until a new one is elected, and restarts the killed member.
    pub fn kill_leader(&mut self) {
        let id = self.group.leader(LIMIT).unwrap_or_else(|why| panic!("{why}"));
        self.group.member(id).kill();
        self.group.leader(LIMIT).unwrap_or_else(|why| panic!("{why}"));
        self.group.join(id).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Polls `so` until it returns a value. Panics with the description `what` and the servers' logs if that
    /// takes longer than `LIMIT`.
    pub fn wait_until<T>(&mut self, what: &str, mut so: impl FnMut(&mut Self) -> Option<T>) -> T {
        let found = retry(LIMIT, || so(self).ok_or(()));
        found.unwrap_or_else(|()| panic!("{:?}: never: {what}\n{}", self.kind, self.group.logs()))
    }
}

/// Returns the configuration lines for a TLS client port in addition to the plaintext one. ZooKeeper needs
/// its Netty connection factory for TLS.
fn tls_lines(group: &Group, port: u16) -> Vec<String> {
    let pki = group.site.pki().expect("an authority");
    let path = |name: &str| pki.path(name).display().to_string();
    vec![
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned(),
        format!("secureClientPort={port}"),
        "secureClientPortAddress=127.0.0.1".to_owned(),
        format!("ssl.keyStore.location={}", path("server.pem")),
        format!("ssl.trustStore.location={}", path("ca.pem")),
        "ssl.clientAuth=want".to_owned(),
        // 3.8 clients offer only TLS 1.2, while 3.9 servers accept only TLS 1.3 by default.
        "ssl.enabledProtocols=TLSv1.3,TLSv1.2".to_owned(),
    ]
}

//! Tests of outbound authentication, in which Oxkeeper is the initiator: authentication between servers, and
//! ticket renewal. They use a real KDC and ZooKeeper's own classes.

use crate::need;
use crate::support;
use crate::support::pki::require_tool;
use crate::support::skip::Missing;

mod caches;
mod child;
mod machine_account;
mod shared_principal;
mod unnamed_server;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use support::dirs::Dir;
use support::kdc::Realm;
use support::process::Process;
use support::{Kind, java, process};

const LIMIT: Duration = Duration::from_secs(60);
const OWN: &str = "zkquorum/localhost@ZK.TEST";

/// A Kerberos realm with server and non-server principals, the compiled Java helper `QuorumLogin`, and its
/// JAAS file.
struct Ensemble {
    realm: Realm,
    keytab: PathBuf,
    home: Dir,
    classpath: String,
}

/// One set of learner credentials: the JAAS section for a ZooKeeper learner, the equivalent arguments for an
/// Oxkeeper learner, and whether a server should accept them.
struct Case {
    section: &'static str,
    login: Vec<String>,
    good: bool,
}

impl Ensemble {
    fn new() -> Result<Ensemble, Missing> {
        require_tool("javac")?;
        let classpath = java::classpath(Kind::Java396)?;
        let realm = Realm::start("ZK.TEST")?;
        let keytab = realm
            .keytab(&["zkquorum/localhost", "zkquorum/elsewhere", "HTTP/localhost", "zkquorum"])
            .unwrap();
        let home = Dir::new("quorum-login");
        let source =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/security/outgoing_login/QuorumLogin.java");
        let mut javac = Command::new("javac");
        javac.args(["-nowarn", "-cp", &classpath, "-d"]).arg(home.path()).arg(source);
        match process::run(javac, None, LIMIT).unwrap() {
            (status, _) if status.success() => {}
            (_, output) => panic!("QuorumLogin.java does not compile:\n{output}"),
        }
        let classpath = format!("{}:{classpath}", home.path().display());
        let ensemble = Ensemble { realm, keytab, home, classpath };
        ensemble.write_jaas();
        Ok(ensemble)
    }

    fn write_jaas(&self) {
        let krb = |name: &str, principal: &str| {
            format!(
                "{name} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
                 useTicketCache=false keyTab=\"{}\" principal=\"{principal}@ZK.TEST\"; }};\n",
                self.keytab.display()
            )
        };
        let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let text = [
            krb("Member", "zkquorum/localhost"),
            krb("Elsewhere", "zkquorum/elsewhere"),
            krb("Hostless", "zkquorum"),
            krb("Http", "HTTP/localhost"),
            format!("Users {{ {digest} user_learner=\"pw\"; }};\n"),
            format!("Right {{ {digest} username=\"learner\" password=\"pw\"; }};\n"),
            format!("Wrong {{ {digest} username=\"learner\" password=\"no\"; }};\n"),
        ];
        self.home.write("jaas.conf", &text.concat());
    }

    fn cases(&self) -> Vec<Case> {
        let keytab = self.keytab.display().to_string();
        let krb = |section, principal: &str, good| Case {
            section,
            login: vec!["keytab".into(), keytab.clone(), format!("{principal}@ZK.TEST")],
            good,
        };
        let digest = |section, password: &str, good| Case {
            section,
            login: vec!["learner".into(), password.into()],
            good,
        };
        vec![
            krb("Member", "zkquorum/localhost", true),
            krb("Elsewhere", "zkquorum/elsewhere", false),
            krb("Hostless", "zkquorum", false),
            digest("Right", "pw", true),
            digest("Wrong", "no", false),
        ]
    }

    fn java(&self, args: &[&str]) -> Command {
        let mut command = java::java(Kind::Java396).expect("Java was found when the ensemble was created");
        command.args(self.realm.java_flags());
        command.args(["-Doxkeeper.log=OFF", "-Dzookeeper.fips-mode=false", "-cp", &self.classpath]);
        command.arg(format!(
            "-Djava.security.auth.login.config={}",
            self.home.path().join("jaas.conf").display()
        ));
        command.arg("QuorumLogin").args(args);
        command
    }

    fn ours(&self, task: &[&str]) -> Command {
        let mut command = child::command(task);
        command.envs(self.realm.env());
        command
    }

    fn run_handshake(&self, server: Command, learner: impl FnOnce(&str) -> Command) -> (String, String) {
        run_handshake(self.home.path(), server, learner)
    }
}

/// Runs the authentication handshake between a server process and a learner process, and returns the outcome
/// that each one printed.
fn run_handshake(home: &Path, server: Command, learner: impl FnOnce(&str) -> Command) -> (String, String) {
    let log = tempfile::NamedTempFile::new_in(home).expect("a file");
    let mut server = Process::start(server, log.path()).expect("a server");
    let deadline = Instant::now() + LIMIT;
    let port = loop {
        if let Some(port) = line_value(&server.log(), "port ") {
            break port;
        }
        assert!(Instant::now() < deadline && server.ended().is_none(), "no port:\n{}", server.log());
        sleep(Duration::from_millis(20));
    };
    let (_, learnt) = process::run(learner(&port), None, LIMIT).expect("the learner ends");
    assert!(server.wait(LIMIT).is_some(), "the server does not end:\n{}", server.log());
    let outcome = |log: &str| line_value(log, "outcome ").unwrap_or_else(|| panic!("no outcome:\n{log}"));
    (outcome(&server.log()), outcome(&learnt))
}

/// Returns the rest of the first line in `log` that starts with `what`.
fn line_value(log: &str, what: &str) -> Option<String> {
    log.lines().find_map(|line| line.strip_prefix(what)).map(str::to_owned)
}

/// Tests a ZooKeeper learner with an Oxkeeper server and the reverse, as well as each implementation with
/// itself. The ZooKeeper pair is the control.
#[test]
fn servers_log_in_to_each_other_as_javas_do() {
    let ensemble = need!("logins between servers", Ensemble::new());
    let keytab = ensemble.keytab.display().to_string();
    let our_server = |section: &str| match section {
        "Member" => ensemble.ours(&["server", "keytab", &keytab, OWN]),
        _ => ensemble.ours(&["server", "learner", "pw"]),
    };
    for case in ensemble.cases() {
        let section = if case.login[0] == "keytab" { "Member" } else { "Users" };
        let java_server = || ensemble.java(&["server", section, "localhost"]);
        let java_learner = |port: &str| ensemble.java(&["learner", case.section, "zkquorum/_HOST", port]);
        let our_learner = |port: &str| {
            let mut task = vec!["learner", port, "zkquorum/_HOST"];
            task.extend(case.login.iter().map(String::as_str));
            ensemble.ours(&task)
        };
        let control = ensemble.run_handshake(java_server(), java_learner);
        for (pair, met) in [
            ("Java's learner, our server", ensemble.run_handshake(our_server(section), java_learner)),
            ("our learner, Java's server", ensemble.run_handshake(java_server(), our_learner)),
            ("our learner, our server", ensemble.run_handshake(our_server(section), our_learner)),
        ] {
            println!("{:<10} {pair:<28} server: {:.60}  learner: {:.60}", case.section, met.0, met.1);
            for (who, outcome, java) in [("server", &met.0, &control.0), ("learner", &met.1, &control.1)] {
                assert_eq!(java.starts_with("in"), case.good, "{}: the control: {java}", case.section);
                assert_eq!(
                    outcome.starts_with("in"),
                    case.good,
                    "{}: {pair}: {who}: {outcome}",
                    case.section
                );
            }
        }
    }
    // Running on a host of the ensemble is not enough: the principal of another service on that host must be
    // refused.
    let (met, _) = ensemble.run_handshake(our_server("Member"), |port| {
        ensemble.java(&["learner", "Http", "zkquorum/_HOST", port])
    });
    assert!(met.starts_with("refused AUTH_REFUSED"), "{met}");
}

#[test]
fn a_ticket_is_renewed_in_memory_before_it_ends() {
    let realm = need!("renewal of tickets", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["alice"]).expect("a keytab");
    let cache = realm.kinit_keytab("alice", &keytab, &["-l", "20s", "-r", "5m"]).expect("tickets");
    let before = std::fs::read(&cache).expect("the cache");
    let mut command = child::command(&["tickets", &format!("FILE:{}", cache.display())]);
    command.envs(realm.env());
    let (_, output) = process::run(command, None, LIMIT).expect("it ends");
    let outcome = line_value(&output, "outcome ").unwrap_or(output);
    assert!(outcome.starts_with("in alice@ZK.TEST ") && outcome.contains("MEMORY:"), "{outcome}");
    assert_eq!(std::fs::read(&cache).expect("the cache"), before, "the user's credential cache was modified");
}

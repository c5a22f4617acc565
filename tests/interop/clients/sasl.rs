//! Tests SASL authentication of every client against both kinds of server. Oxkeeper must give the same
//! outcome as Java ZooKeeper, or a stricter one that `docs/reference/differences.md` documents.
//!
//! The clients are Java 3.8.6, 3.9.6 and 3.10.0, the C client (with Cyrus SASL), kazoo, the `zookeeper-client` crate
//! and `oxkeeper shell`. Each uses the same credentials and options for both servers.
//!
//! The test also fails if valid credentials do not work on the Java server, because the comparison would then
//! prove nothing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use crate::clients::OURS;
use crate::need;
use crate::support::dirs::Dir;
use crate::support::kdc::Realm;
use crate::support::skip::Missing;
use crate::support::{Kind, Server, Spec, cache, java, ox, process, skip};

const TIMEOUT: Duration = Duration::from_secs(240);
/// The test cases. Each runs against the servers for its mechanism, and `none` runs against all of them.
const CASES: [&str; 7] =
    ["keytab", "ticket", "wrong principal", "expired ticket", "none", "digest", "digest wrong password"];
/// The server configurations, named by mechanism and by whether authentication is required.
const MODES: [&str; 4] = ["krb optional", "krb required", "digest optional", "digest required"];

/// Combinations of client, case and server in which Oxkeeper may refuse what Java accepts. There are
/// currently none.
const STRICTER: &[(&str, &str, &str)] = &[];

/// The outcome of each authentication attempt, keyed by case and server.
type Outcomes = BTreeMap<(String, String), String>;

/// Credentials of the clients.
struct Credentials {
    realm: Realm,
    keytab: PathBuf,
    cache: PathBuf,
    expired: PathBuf,
    home: Dir,
}

const PASSWORD: &str = "correct horse";
/// A service principal that the KDC knows, but that is missing from the servers' keytab.
const OTHER: &str = "zookeeper/elsewhere";

impl Credentials {
    fn new() -> Result<(Credentials, PathBuf), Missing> {
        let realm = Realm::start("ZK.TEST")?;
        let server = realm.keytab(&["zookeeper/localhost", "zookeeper/127.0.0.1"]).unwrap();
        let keytab = realm.keytab(&["alice"]).unwrap();
        realm.principals(&[OTHER, "elsewhere/localhost", "elsewhere/127.0.0.1"]).unwrap();
        realm.user("bob", "a password").unwrap();
        let cache = realm.kinit_password("bob", "a password", &[]).unwrap();
        let expired = realm.kinit_keytab("alice", &keytab, &["-l", "1s"]).unwrap();
        let given = Credentials { realm, keytab, cache, expired, home: Dir::new("sasl") };
        given.wait_for_ticket_expiry().unwrap();
        Ok((given, server))
    }

    /// Waits until `klist` reports that the short-lived ticket has expired.
    fn wait_for_ticket_expiry(&self) -> Result<(), String> {
        let name = format!("FILE:{}", self.expired.display());
        let deadline = Instant::now() + Duration::from_secs(30);
        while self.realm.run("klist", &["-s", "-c", &name], None).is_ok() {
            if Instant::now() > deadline {
                return Err("the one-second ticket did not expire".to_owned());
            }
            sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    /// Writes the JAAS file for the Java clients, with one section per set of credentials.
    fn jaas(&self) -> PathBuf {
        let krb = "com.sun.security.auth.module.Krb5LoginModule required";
        let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required username=\"bob\"";
        let keytab =
            format!("useKeyTab=true keyTab=\"{}\" principal=\"alice@ZK.TEST\"", self.keytab.display());
        let cache =
            |path: &Path| format!("useTicketCache=true doNotPrompt=true ticketCache=\"{}\"", path.display());
        self.home.write(
            "jaas.conf",
            &format!(
                "keytab {{ {krb} {keytab}; }};\nticket {{ {krb} {}; }};\nexpired {{ {krb} {}; }};\n\
                 digest {{ {digest} password=\"{PASSWORD}\"; }};\nwrong {{ {digest} password=\"x\"; }};\n",
                cache(&self.cache),
                cache(&self.expired)
            ),
        )
    }
}

/// Returns the JAAS section for a case, and the service principal that the client requests.
fn section(case: &str) -> (&'static str, &'static str) {
    const OURS: &str = "zookeeper/localhost@ZK.TEST";
    match case {
        "keytab" => ("keytab", OURS),
        "ticket" => ("ticket", OURS),
        "wrong principal" => ("keytab", "zookeeper/elsewhere@ZK.TEST"),
        "expired ticket" => ("expired", OURS),
        "digest" => ("digest", OURS),
        "digest wrong password" => ("wrong", OURS),
        _ => ("-", OURS),
    }
}

/// Starts a server of `kind` for each of the `MODES`.
fn servers(kind: Kind, given: &Credentials, keytab: &Path) -> Result<BTreeMap<&'static str, Server>, String> {
    let start = |mode: &'static str| {
        let module = if mode.starts_with("krb") {
            format!(
                "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
                 useTicketCache=false keyTab=\"{}\" principal=\"zookeeper/localhost@ZK.TEST\"",
                keytab.display()
            )
        } else {
            format!("org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"{PASSWORD}\"")
        };
        let jaas = given.home.write(&format!("{kind:?} {mode}.jaas"), &format!("Server {{ {module}; }};\n"));
        let mut spec = Spec::new()
            .cfg("authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
            .cfg(&format!("sessionRequireClientSASLAuth={}", mode.ends_with("required")))
            .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()))
            .flag("-Dzookeeper.fips-mode=false");
        spec.flags.extend(given.realm.java_flags());
        Server::start(kind, &spec).map(|server| (mode, server))
    };
    // Start them in parallel, because a Java server takes seconds to start.
    scope(|s| {
        let started: Vec<_> = MODES.iter().map(|mode| s.spawn(move || start(mode))).collect();
        started.into_iter().map(|t| t.join().expect("a server was started")).collect()
    })
}

fn parse(text: &str) -> Outcomes {
    let line = |line: &str| {
        let mut fields = line.split('\t');
        let case = fields.next()?;
        let server = fields.next()?;
        let outcome = fields.next()?;
        Some(((case.to_owned(), server.to_owned()), outcome.to_owned()))
    };
    text.lines().filter_map(line).collect()
}

fn run_java(kind: Kind, given: &Credentials, servers: &BTreeMap<&str, Server>) -> Result<Outcomes, String> {
    let classes = given.home.path().join(format!("{kind:?}"));
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/sasl/Drive.java");
    let classpath = java::classpath(kind)?;
    let mut javac = Command::new("javac");
    javac.args(["-nowarn", "-cp", &classpath, "-d"]).arg(&classes).arg(source);
    match process::run(javac, None, TIMEOUT)? {
        (status, _) if status.success() => {}
        (_, output) => panic!("Drive.java does not compile:\n{output}"),
    }
    let mut command = java::java(kind)?;
    command.args(given.realm.java_flags());
    // The 3.9 client refuses DIGEST-MD5 unless FIPS mode is turned off.
    command.args(["-Doxkeeper.log=OFF", "-Dzookeeper.fips-mode=false", "-cp"]);
    command.arg(format!("{}:{classpath}", classes.display()));
    command.arg(format!("-Djava.security.auth.login.config={}", given.jaas().display())).arg("Drive");
    command.args(CASES.iter().map(|case| {
        let (section, service) = section(case);
        format!("{case}={section}:{service}")
    }));
    command
        .arg("--")
        .args(servers.iter().map(|(mode, server)| format!("{mode}=localhost:{}", server.port())));
    Ok(parse(&process::run(command, None, TIMEOUT)?.1))
}

fn run_kazoo(given: &Credentials, servers: &BTreeMap<&str, Server>) -> Result<Outcomes, String> {
    let case = |env: Vec<(&str, String)>, options: Option<Vec<(&str, &str)>>| {
        let options = options.map(|list| list.into_iter().collect::<BTreeMap<_, _>>());
        serde_json::json!({ "env": env.into_iter().collect::<BTreeMap<_, _>>(), "options": options })
    };
    let nobody = || given.realm.path("no-cache");
    let file = |path: &Path| format!("FILE:{}", path.display());
    let tickets =
        |cache: &Path, keytab: &Path| vec![("KRB5CCNAME", file(cache)), ("KRB5_CLIENT_KTNAME", file(keytab))];
    let gssapi = |service: &'static str| Some(vec![("mechanism", "GSSAPI"), ("service", service)]);
    let digest = |password: &'static str| {
        Some(vec![("mechanism", "DIGEST-MD5"), ("username", "bob"), ("password", password)])
    };
    let own = given.realm.path("of-keytab");
    let cases = serde_json::json!({
        "keytab": case(tickets(&own, &given.keytab), gssapi("zookeeper")),
        "wrong principal": case(tickets(&own, &given.keytab), gssapi("elsewhere")),
        "ticket": case(tickets(&given.cache, &nobody()), gssapi("zookeeper")),
        "expired ticket": case(tickets(&given.expired, &nobody()), gssapi("zookeeper")),
        "none": case(tickets(&nobody(), &nobody()), None),
        "digest": case(vec![], digest(PASSWORD)),
        "digest wrong password": case(vec![], digest("x")),
    });
    let addresses: BTreeMap<_, _> =
        servers.iter().map(|(mode, server)| (*mode, format!("localhost:{}", server.port()))).collect();
    let mut command = Command::new(cache::kazoo_python()?);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/sasl/drive.py"));
    command.arg(serde_json::json!({ "servers": addresses, "cases": cases }).to_string());
    command.envs(given.realm.env()).env("PYTHONDONTWRITEBYTECODE", "1");
    let (_, output) = process::run(command, None, TIMEOUT)?;
    if output.contains("No module named 'kerberos'") {
        return Err(
            "Python's kerberos module is not in the environment; run packaging/setup.sh test".to_owned()
        );
    }
    Ok(parse(&output))
}

/// Runs a client program that authenticates once per invocation. Both `tests/interop/clients/sasl/login.c`
/// and `rust/login.rs` take the same arguments, and get the ticket cache and the keytab from libkrb5's
/// environment variables.
fn run_login(
    login: &Path,
    given: &Credentials,
    servers: &BTreeMap<&str, Server>,
) -> Result<Outcomes, String> {
    let nobody = given.realm.path("no-cache");
    let own = given.realm.path("of-login");
    let right = given.home.write("c-right", PASSWORD);
    let wrong = given.home.write("c-wrong", "x");
    let mut outcomes = Outcomes::new();
    for case in CASES {
        let (mechanism, service, host) = match case {
            "none" => ("-", "", ""),
            "digest" | "digest wrong password" => ("DIGEST-MD5", "zookeeper", "zk-sasl-md5"),
            "wrong principal" => ("GSSAPI", "elsewhere", "localhost"),
            _ => ("GSSAPI", "zookeeper", "localhost"),
        };
        let (tickets, keytab) = match case {
            "keytab" | "wrong principal" => (&own, &given.keytab),
            "ticket" => (&given.cache, &nobody),
            "expired ticket" => (&given.expired, &nobody),
            _ => (&nobody, &nobody),
        };
        let password = if case == "digest" { &right } else { &wrong };
        for (mode, server) in servers {
            if case != "none" && case.starts_with("digest") != mode.starts_with("digest") {
                continue;
            }
            let mut command = Command::new(login);
            let user = if mechanism == "DIGEST-MD5" { "bob" } else { "-" };
            command.args([&format!("localhost:{}", server.port()), mechanism, service, host, user]);
            command.arg(password).envs(given.realm.env());
            command.env("KRB5CCNAME", format!("FILE:{}", tickets.display()));
            command.env("KRB5_CLIENT_KTNAME", format!("FILE:{}", keytab.display()));
            let (_, output) = process::run(command, None, TIMEOUT)?;
            let outcome = output.lines().last().unwrap_or_default().to_owned();
            outcomes.insert((case.to_owned(), (*mode).to_owned()), outcome);
        }
    }
    Ok(outcomes)
}

/// Runs Oxkeeper's own client through `oxkeeper shell`, passing the credentials as command-line options.
fn run_shell(given: &Credentials, servers: &BTreeMap<&str, Server>) -> Result<Outcomes, String> {
    let mut outcomes = Outcomes::new();
    let password = |text: &str| given.home.write(text, &format!("{text}\n")).display().to_string();
    for case in CASES {
        for (mode, server) in servers {
            if case != "none" && case.starts_with("digest") != mode.starts_with("digest") {
                continue;
            }
            let address = format!("localhost:{}", server.port());
            let keytab = given.keytab.display().to_string();
            let cache = format!("FILE:{}", given.cache.display());
            let expired = format!("FILE:{}", given.expired.display());
            let login: Vec<&str> = match case {
                "keytab" => vec!["--keytab", &keytab, "--principal", "alice@ZK.TEST"],
                "wrong principal" => {
                    vec!["--keytab", &keytab, "--principal", "alice@ZK.TEST", "--server-principal", OTHER]
                }
                "ticket" => vec!["--ccache", &cache],
                "expired ticket" => vec!["--ccache", &expired],
                "none" => vec![],
                _ => {
                    let right = case == "digest";
                    vec!["--user", "bob", "--password-file", if right { "right" } else { "wrong" }]
                }
            };
            let files = [("right", password(PASSWORD)), ("wrong", password("x"))];
            let login = login.into_iter().map(|word| {
                files.iter().find(|(name, _)| *name == word).map_or(word, |(_, file)| file.as_str())
            });
            let mut command = ox::command(&["shell", "-server", &address, "-waitforconnection"]);
            command.args(login).arg("whoami").envs(given.realm.env());
            command.env_remove("JVMFLAGS").env_remove("CLIENT_JVMFLAGS");
            let (status, output) = process::run(command, None, Duration::from_secs(60))?;
            outcomes.insert((case.to_owned(), (*mode).to_owned()), shell_outcome(status.success(), &output));
        }
    }
    Ok(outcomes)
}

fn shell_outcome(success: bool, output: &str) -> String {
    match output.lines().find_map(|line| line.strip_prefix("sasl: ")) {
        Some(id) => format!("in as {id}"),
        None if success => "anonymous".to_owned(),
        None => {
            let why = output.lines().rfind(|line| !line.is_empty()).unwrap_or_default();
            format!("refused ({})", why.chars().take(60).collect::<String>())
        }
    }
}

/// Strips the reason from a refusal, because its wording depends on the server.
fn verdict(outcome: &str) -> &str {
    if outcome.starts_with("refused") { "refused" } else { outcome }
}

/// Runs all cases with one client.
type ClientRunner = fn(&Credentials, &BTreeMap<&str, Server>) -> Result<Outcomes, String>;

fn clients() -> [(&'static str, ClientRunner); 7] {
    [
        ("Java 3.8.6", |g, s| run_java(Kind::Java386, g, s)),
        ("Java 3.9.6", |g, s| run_java(Kind::Java396, g, s)),
        ("Java 3.10.0", |g, s| run_java(Kind::Java3100, g, s)),
        ("C client", |g, s| run_login(&cache::c_sasl()?, g, s)),
        ("Rust client", |g, s| run_login(&cache::rust_client()?, g, s)),
        ("kazoo", run_kazoo),
        ("oxkeeper shell", run_shell),
    ]
}

/// Prints a client's outcomes case by case, and adds each unexpected one to `wrong`.
fn compare(client: &str, theirs: &Outcomes, ours: &Outcomes, wrong: &mut Vec<String>) {
    for ((case, mode), java) in theirs {
        let missing = "no outcome".to_owned();
        let own = ours.get(&(case.clone(), mode.clone())).unwrap_or(&missing);
        println!("{client:<15} {case:<22} {mode:<16} {:<26} {:<26}", verdict(java), verdict(own));
        let stricter =
            STRICTER.contains(&(client, case.as_str(), mode.as_str())) && verdict(own) == "refused";
        if verdict(java) != verdict(own) && !stricter {
            wrong.push(format!("{client}, {case}, {mode}: Java's server: {java}; ours: {own}"));
        }
        let id = match case.as_str() {
            "keytab" => "in as alice@ZK.TEST",
            "ticket" => "in as bob@ZK.TEST",
            "digest" => "in as bob",
            _ => continue,
        };
        if java != id {
            wrong.push(format!(
                "{client}, {case}, {mode}: valid credentials did not work on Java's server: {java}"
            ));
        }
    }
    let asked = CASES.len() * 2 + 2;
    if theirs.len() != asked {
        wrong.push(format!("{client}: {} outcomes of {asked} on Java's server", theirs.len()));
    }
}

#[test]
fn every_client_authenticates_as_with_java() {
    let part = "logins of all clients";
    need!(part, java::classpath(Kind::Java396));
    need!(part, java::classpath(Kind::Java386));
    let (given, keytab) = need!(part, Credentials::new());
    let theirs = servers(Kind::Java396, &given, &keytab).expect("Java's servers come up");
    let ours = servers(OURS, &given, &keytab).expect("our servers come up");
    println!("{:<15} {:<22} {:<16} {:<26} {:<26}", "client", "case", "server", "Java's server", "Oxkeeper");
    let mut wrong = Vec::new();
    for (client, run) in clients() {
        let control = match run(&given, &theirs) {
            Ok(outcomes) => outcomes,
            Err(why) => {
                skip::not_run(&format!("logins of {client}"), &why);
                continue;
            }
        };
        let own = run(&given, &ours).expect("it ran against Java's server");
        compare(client, &control, &own, &mut wrong);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

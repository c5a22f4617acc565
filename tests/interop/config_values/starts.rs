//! Compares the result of `oxkeeper check` with what happens when Oxkeeper and ZooKeeper 3.9.6 are started
//! from the same files.
//!
//! `check` must exit with status 0 if and only if Oxkeeper starts serving. Oxkeeper must start from every
//! configuration that ZooKeeper starts from, except those listed in `tests/data/config-differences.txt`.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use openssl::asn1::Asn1Time;
use openssl::hash::MessageDigest;
use openssl::pkey::PKey;
use openssl::rsa::Rsa;
use openssl::x509::{X509Builder, X509NameBuilder};

use crate::config_values::differences;
use crate::support::dirs::Dir;
use crate::support::process::Process;
use crate::support::{Kind, fourlw, java, ox, ports, process, skip};

/// Timeout for running a command and for starting a server.
const LIMIT: Duration = Duration::from_secs(60);
/// The number of servers that are started concurrently.
const CONCURRENT_STARTS: usize = 3;

/// Lines that every zoo.cfg contains unless the case sets the same key.
const BASE: [&str; 4] =
    ["dataDir=HOME/data", "clientPort=PORT", "clientPortAddress=127.0.0.1", "admin.enableServer=false"];

/// What a case needs in addition to its zoo.cfg.
enum Fixture {
    Nothing,
    /// A file with this name and content.
    File(&'static str, &'static [u8]),
    /// A JAAS file with these user options, and a `java.env` that points to it.
    Jaas(&'static str),
    /// No data directory.
    NoData,
    /// A `key.pem` with an RSA key of the given number of bits, whose certificate expires in the given number
    /// of days.
    Key(u32, i64),
    /// Another program listening on one of the ports. The value is an index into [`PORTS`], so 0 is the
    /// client port.
    PortInUse(u16),
}
use Fixture::{File, Jaas, Key, NoData, Nothing, PortInUse};

/// The placeholders for a case's ports, which are consecutive.
const PORTS: [&str; 3] = ["PORT", "QUORUM", "ELECTION"];

const ONE: &str = "server.1=127.0.0.1:QUORUM:ELECTION";
/// The configuration of an ensemble with a single member.
const MEMBER: &str = "standaloneEnabled=false\ninitLimit=5\nsyncLimit=2\nserver.1=127.0.0.1:QUORUM:ELECTION";
const ADMIN: &str = "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=QUORUM";
const METRICS: &str = "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
                       metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort=QUORUM";
/// The first bytes of a transaction log.
const LOG: &[u8] = b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0";
const TLS: &str = "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\nsecureClientPort=QUORUM\n\
                   secureClientPortAddress=127.0.0.1\nssl.keyStore.location=HOME/key.pem\n\
                   ssl.trustStore.location=HOME/key.pem";
const SASL: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

/// The test cases: zoo.cfg lines as people write them, each with its fixture.
const CASES: &[(&str, Fixture)] = &[
    ("skipACL=true", Nothing),
    ("skipACL=false", Nothing),
    ("skipACL=yes", Nothing),
    ("skipACL=no", Nothing),
    ("forceSync=no", Nothing),
    ("forceSync=false", Nothing),
    ("leaderServes=yes", Nothing),
    ("leaderServes=true", Nothing),
    ("preAllocSize=65536", Nothing),
    ("preAllocSize=64M", Nothing),
    ("admin.enableServer=no\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=QUORUM", Nothing),
    ("admin.enableServer=false", Nothing),
    ("admin.serverPort=", Nothing),
    ("clientPortAddress=", Nothing),
    ("clientPort PORT\ntickTime 2000", Nothing),
    ("clientPort=\"PORT\"", Nothing),
    ("dataDir=\"HOME/data\"", Nothing),
    ("clientPort=PORT  \ntickTime=2000 \t", Nothing),
    ("# a comment\n  ! another\ntickTime=2000", Nothing),
    ("tickTime=2000 # two seconds", Nothing),
    ("tickTme=2000", Nothing),
    ("snapshot.trust.empty=true", Nothing),
    ("snapshot.trust.empty=", Nothing),
    ("serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory", Nothing),
    ("serverCnxnFactory=NettyServerCnxnFactory", Nothing),
    ("tickTime=２０００", Nothing),
    (ONE, File("data/myid", b"1\n")),
    (ONE, File("data/myid", b"\xef\xbb\xbf1\r\n")),
    (ONE, File("data/myid", b"\xff\xfe1\0\r\0\n\0")),
    ("dynamicConfigFile=HOME/zoo.cfg.dynamic", File("zoo.cfg.dynamic", b"")),
    ("dynamicConfigFile=HOME/zoo.cfg.dynamic", Nothing),
    (MEMBER, File("data/myid", b"1\n")),
    ("", PortInUse(0)),
    (ADMIN, Nothing),
    (ADMIN, PortInUse(1)),
    (METRICS, Nothing),
    (METRICS, PortInUse(1)),
    ("", File("data/version-2/log.1", LOG)),
    ("snapshot.trust.empty=true", File("data/version-2/log.1", LOG)),
    ("dataLogDir=HOME/logs", File("data/version-2/log.1", LOG)),
    ("", NoData),
    ("datadir.autocreate=false", NoData),
    (TLS, Key(2048, 9)),
    (TLS, Key(1024, 9)),
    (TLS, Key(2048, -9)),
    (SASL, Jaas("user_bob=\"secret\"")),
    (SASL, Jaas("user_bob=")),
];

/// The files of one case, prepared for one server.
struct PreparedCase {
    home: Dir,
    port: u16,
    /// System properties that `java.env` sets.
    properties: String,
    _taken: Option<TcpListener>,
}

fn prepare((lines, beside): &(&str, Fixture)) -> PreparedCase {
    let home = Dir::new("starts");
    let first = ports::block(3);
    let key = |line: &str| line.split(['=', ' ']).next().map(str::to_owned);
    let is_set = |base: &&&str| lines.lines().all(|line| key(line) != key(base));
    let mut text =
        BASE.iter().filter(is_set).fold(String::new(), |text, line| text + line + "\n") + lines + "\n";
    for (name, port) in PORTS.iter().zip(first..) {
        text = text.replace(name, &port.to_string());
    }
    home.write("zoo.cfg", &text.replace("HOME", &home.path().display().to_string()));
    if !matches!(beside, NoData) {
        std::fs::create_dir_all(home.path().join("data")).expect("a directory");
    }
    let mut prepared = PreparedCase { home, port: first, properties: String::new(), _taken: None };
    match beside {
        Nothing | NoData => {}
        File(name, content) => {
            let path = prepared.home.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
            std::fs::write(path, content).expect("a file");
        }
        Jaas(users) => {
            let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
            let jaas = prepared.home.write("jaas.conf", &format!("Server {{ {module} {users}; }};\n"));
            prepared.properties = format!("java.security.auth.login.config={}", jaas.display());
            prepared
                .home
                .write("java.env", &format!("export SERVER_JVMFLAGS=\"-D{}\"\n", prepared.properties));
        }
        Key(bits, days) => drop(prepared.home.write("key.pem", &self_signed_pem(*bits, *days))),
        PortInUse(port) => {
            prepared.home.write("data/myid", "1\n");
            prepared._taken = TcpListener::bind((Ipv4Addr::LOCALHOST, first + port)).ok();
        }
    }
    prepared
}

/// Returns a self-signed certificate and its private key in PEM format, as openssl would create them.
fn self_signed_pem(bits: u32, days: i64) -> String {
    let key = PKey::from_rsa(Rsa::generate(bits).expect("a key")).expect("a key");
    let mut name = X509NameBuilder::new().expect("a name");
    name.append_entry_by_text("CN", "localhost").expect("a name");
    let name = name.build();
    let mut made = X509Builder::new().expect("a certificate");
    let now = std::time::UNIX_EPOCH.elapsed().expect("a clock").as_secs() as i64;
    let at = |days: i64| Asn1Time::from_unix(now + days * 86_400).expect("a time");
    let steps = [
        made.set_version(2),
        made.set_subject_name(&name),
        made.set_issuer_name(&name),
        made.set_pubkey(&key),
        made.set_not_before(&at(-90)),
        made.set_not_after(&at(days)),
        made.sign(&key, MessageDigest::sha256()),
    ];
    assert!(steps.iter().all(Result::is_ok), "a certificate can be made");
    let pem = [made.build().to_pem().expect("PEM"), key.private_key_to_pem_pkcs8().expect("PEM")].concat();
    String::from_utf8(pem).expect("text")
}

/// The exit status and output of `check`, whether the server started serving, and the server's log.
struct StartOutcome {
    check_status: Option<i32>,
    check_output: String,
    serves: bool,
    log: String,
}

fn check_and_start(case: &(&str, Fixture)) -> StartOutcome {
    let prepared = prepare(case);
    let home = prepared.home.path();
    let command = |name: &str| {
        let mut command = crate::support::platform::as_ordinary_user(ox::binary());
        command.arg(name).arg(home.join("zoo.cfg")).current_dir(home);
        command.env_remove("JVMFLAGS").env_remove("SERVER_JVMFLAGS");
        command
    };
    let (status, said) = process::run(command("check"), None, LIMIT).expect("check ends");
    let mut server = Process::start(command("serve"), &home.join("log")).expect("a process");
    let deadline = Instant::now() + LIMIT;
    // Do not probe the client port if the test itself occupies it, because that listener never answers.
    let serves = loop {
        if server.ended().is_some() {
            break false;
        }
        if !matches!(case.1, PortInUse(0)) && fourlw::serves(prepared.port) {
            break true;
        }
        assert!(Instant::now() < deadline, "it neither serves nor ends:\n{}", server.log());
        sleep(Duration::from_millis(20));
    };
    StartOutcome { check_status: status.code(), check_output: said, serves, log: server.log() }
}

/// Returns for each case whether ZooKeeper started serving. This takes most of the test's time, so the cases
/// are split between two JVMs.
fn java_outcomes() -> Result<Vec<String>, String> {
    let all: Vec<PreparedCase> = CASES.iter().map(prepare).collect();
    let (first, second) = all.split_at(all.len() / 2);
    scope(|scope| {
        let other = scope.spawn(|| started_by_java(second));
        let mut answers = started_by_java(first)?;
        answers.extend(other.join().expect("a thread")?);
        Ok(answers)
    })
}

fn started_by_java(cases: &[PreparedCase]) -> Result<Vec<String>, String> {
    let line = |case: &PreparedCase| {
        let zoo_cfg = case.home.path().join("zoo.cfg");
        format!("{}\t{}\t{}\n", zoo_cfg.display(), case.port, case.properties)
    };
    let dir = Dir::new("starts-java");
    let input = dir.write("cases", &cases.iter().map(line).collect::<String>());
    let mut command = java::java(Kind::Java396)?;
    command.args(["-Doxkeeper.log=OFF", "-Dzookeeper.jmx.log4j.disable=true"]).current_dir(dir.path());
    command
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/config_values/Settings.java"))
        .arg("start");
    let (status, output) = process::run(command, Some(&input), LIMIT * 10)?;
    assert!(status.success(), "{output}");
    Ok(output.lines().filter_map(|line| line.strip_prefix("answer\t")).map(str::to_owned).collect())
}

/// Runs all cases against Oxkeeper, a few at a time.
fn oxkeeper_outcomes() -> Vec<StartOutcome> {
    let next = AtomicUsize::new(0);
    let work = || {
        let take = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|n| *n < CASES.len());
        std::iter::from_fn(take).map(|n| (n, check_and_start(&CASES[n]))).collect::<Vec<_>>()
    };
    let mut seen: Vec<_> = scope(|scope| {
        let threads: Vec<_> = (0..CONCURRENT_STARTS).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a thread")).collect()
    });
    seen.sort_by_key(|(n, _)| *n);
    seen.into_iter().map(|(_, seen)| seen).collect()
}

fn describe((lines, beside): &(&str, Fixture)) -> String {
    let beside = match beside {
        Nothing => String::new(),
        File(name, content) => format!("{name}: {:?}", String::from_utf8_lossy(content)),
        Jaas(users) => format!("JAAS: {users}"),
        NoData => "no data directory".to_owned(),
        Key(bits, days) => format!("RSA key of {bits} bits, ends in {days} days"),
        PortInUse(port) => format!("another program on {}", PORTS[usize::from(*port)]),
    };
    let last = lines.lines().last().unwrap_or_default();
    format!("{last:?} {beside}")
}

/// Returns the entry that `config-differences.txt` must have if ZooKeeper starts from this case and Oxkeeper
/// does not.
fn difference((lines, beside): &(&'static str, Fixture)) -> (&'static str, &'static str) {
    match beside {
        File(_, b"") => ("dynamicConfigFile", "(an empty file)"),
        Key(..2048, _) => ("ssl.keyStore.location", "(an RSA key below 2048 bits)"),
        _ => (lines.split('=').next().unwrap_or_default(), ""),
    }
}

#[test]
fn check_predicts_startup_and_the_server_starts_whenever_zookeeper_does() {
    let begun = Instant::now();
    let seen = oxkeeper_outcomes();
    let took = begun.elapsed();
    let java = java_outcomes()
        .inspect_err(|why| skip::not_run("the same starts of ZooKeeper", why))
        .unwrap_or_default();
    let mut wrong = Vec::new();
    let mut needed = BTreeSet::new();
    for (n, (case, seen)) in CASES.iter().zip(&seen).enumerate() {
        let name = describe(case);
        let java = java.get(n).map_or("not run", String::as_str);
        println!("{name:<90} check {:?}, serves: {}, ZooKeeper: {java}", seen.check_status, seen.serves);
        if (seen.check_status == Some(0)) != seen.serves {
            wrong.push(format!("{name}: check {:?}\n{}\n{}", seen.check_status, seen.check_output, seen.log));
        }
        if java == "up" && !seen.serves {
            needed.insert(difference(case));
        }
    }
    println!("{} cases in {took:?}, with ZooKeeper in {:?}", CASES.len(), begun.elapsed());
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let started = seen.iter().filter(|seen| seen.serves).count();
    assert!(started > 20 && CASES.len() - started > 5, "{started} of {} started", CASES.len());
    if !java.is_empty() {
        assert_eq!(java.len(), CASES.len());
        assert_eq!(needed, differences(true).into_keys().collect(), "named in config-differences.txt");
    }
}

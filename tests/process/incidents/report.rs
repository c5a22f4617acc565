//! Tests that the archive of `oxkeeper report` is useful and contains no secret.

use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::config::keys::{self, ConfigValueKind};
use oxkeeper_core::types::{Acl, CreateMode};

use crate::support::dirs::Dir;
use crate::support::pki::Authority;
use crate::support::server::Spec;
use crate::support::{ox, ports};

/// Every planted secret contains this text. The rest differs, so that masking one does not hide another.
const MARK: &str = "hushed";
const DIGEST_MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule";

/// Lines with secrets that do not prevent a start.
const TOLERATED: &str = "# password=hushedComment
! hushedRemark
ssl.keyStore.pasword=hushedMisspelled
vendor.setting=hushedUnknown
hushedAlone
vendor.long=one\\\n  hushedContinued
superUser.1=admin\\\n  hushedSwallowed
superUser.2=ops # hushedTrailing
admin.auth.read.1=digest:bob:hushedRoleAAAAAAAAAAAAAAAAA=
access.deny.old=digest:eve:hushedDenyAAAAAAAAAAAAAAAAA=";

/// A log with secrets that are no longer configured.
const OLD_LOG: &str = r#"an ordinary line
ERROR /etc/zoo.cfg:7: tickTime: "hushedCorrected" is not a number
java -Dzookeeper.ssl.keyStore.password=hushedRotated
{"password":"hushedJson"}
Authorization: Basic hushedHeader
addauth digest bob:hushedTyped
user_old="hushedRemoved"
acl=bob:hushedHashAAAAAAAAAAAAAAAAA=
+ keytool -list -storepass hushedTool
+ tool --password hushedOption
KEY_PASS=hushedScript
{"user_bob":"hushedMap"}
fetching https://bob:hushedUrl@example.com/
{"level":"INFO","message":"user=hushedAudit","target":"audit"}
txn '/app,#hushedTransaction
"#;

/// Runs the command, and returns its exit status and the uncompressed archive, which must hold no secret.
fn report(config: &Path, options: &[&str]) -> (i32, String) {
    let dir = Dir::new("report");
    let archive = dir.path().join("report.tar.gz");
    let mut command = ox::command(&["report", "--json", "--current-user", "-Dvendor.own=hushedArgument"]);
    command.args(options).arg("--config").arg(config).arg("--out").arg(&archive);
    command.env("SERVER_JVMFLAGS", "-Dvendor.flag=hushedFlag -javaagent:a.jar=hushedAgent hushedWord");
    let output = command.env("VAULT_TOKEN", "hushedVariable").output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("versions.txt") && !printed.contains(MARK), "{output:?}");
    assert_eq!(archive.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let mut text = String::new();
    flate2::read::GzDecoder::new(File::open(archive).unwrap()).read_to_string(&mut text).unwrap();
    let leaks: Vec<&str> = text.lines().filter(|line| line.contains(MARK)).collect();
    assert!(leaks.is_empty(), "{leaks:#?}");
    (output.status.code().unwrap(), text.replace('\0', ""))
}

fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(*part), "{part} is not in\n{text}");
    }
}

/// Returns configuration lines for all secret keys and files, and a log that reveals their secrets.
fn plant(dir: &Dir, key_store: &str) -> (Vec<String>, String) {
    let mut lines = vec![TOLERATED.to_owned()];
    let mut log = format!("{OLD_LOG}{key_store}\nhushedComment hushedMisspelled hushedUnknown hushedJaas\n");
    log.push_str("hushedArgument hushedFlag hushedVariable\n");
    for (number, key) in keys::all().enumerate() {
        if key.kind == ConfigValueKind::Secret {
            let secret = format!("hushed{number:021}=");
            lines.push(format!("{}=super:{secret}", key.name.replace("<other>", "custom")));
            log.push_str(&format!("used {secret} here\n"));
        } else if key.name.ends_with("passwordPath") || key.name == "sessionSecret.file" {
            let secret = format!("hushed-file-{number:032}");
            lines.push(format!("{}={}", key.name, dir.write(key.name, &secret).display()));
            log.push_str(&format!("read {secret} here\n"));
        }
    }
    assert!(lines.len() > 12, "{lines:?}");
    let jaas = format!(
        "// hushedNote\nServer {{ {DIGEST_MODULE} required user_bob=\"hushedJaas\" hushedName=\"hushedPin\"; }};"
    );
    lines.push(format!("java.security.auth.login.config={}", dir.write("jaas.conf", &jaas).display()));
    lines.push(format!("ssl.keyStore.location={}", dir.write("server.pem", key_store).display()));
    (lines, dir.write("old.log", &log).display().to_string())
}

#[test]
fn a_running_or_stopped_server_is_reported_without_secrets() {
    let dir = Dir::new("planted");
    let key_store = Authority::new("authority").issue("server", 1, |_| ());
    let (cfg, log) = plant(&dir, &key_store);
    let env = vec![("JVMFLAGS".to_owned(), "-Dvendor.password=hushedEnvironment".to_owned())];
    let spec = Spec { cfg, env, ..Spec::new() }
        .flag("-Dzookeeper.ssl.trustStore.password=hushedCommandLine")
        .flag("-Dzookeeper.snapCount=4321")
        .cfg("audit.enable=true")
        .cfg("metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
        .cfg("metricsProvider.httpHost=127.0.0.1")
        .cfg(&format!("metricsProvider.httpPort={}", ports::free()));
    let mut server = ox::start(&spec).unwrap();
    server.logged("hushedAlone");
    let session = Blocking::connect(ClientConfig::new(&server.address()).unwrap()).unwrap().0;
    session.wait(session.client().add_auth("digest", b"bob:hushedClient")).unwrap();
    session
        .wait(session.client().create("/app", Some(b"hushedData"), &[Acl::open()], CreateMode::Persistent))
        .unwrap();
    fs::write(server.home().join("logging"), format!("file={}\n", server.home().join("log").display()))
        .unwrap();

    let (status, text) = report(server.config(), &["--log", &log]);
    assert_eq!(status, 0, "{text}");
    assert!(text.contains("(audit record)") && !text.contains("znode=/app"), "{text}");
    let always = ["tickTime=2000", "user_bob=***", "listening for metrics", "an ordinary line", " log.1\n"];
    assert_contains(&text, &always);
    assert_contains(
        &text,
        &["Mode\tstandalone", "# TYPE", "zk_znode_count", "snapCount=4321", "Max open files"],
    );
    assert!(key_store.lines().filter(|line| line.len() > 30).all(|line| !text.contains(line)));

    server.stop();
    let transactions = server.data_dir().join("version-2/log.1").display().to_string();
    let (status, text) = report(server.config(), &["--log", &log, "--log", &transactions]);
    assert_eq!(status, 1);
    assert_contains(&text, &always);
    assert_contains(&text, &["incomplete.txt", "does not answer", "not a text log"]);
}

#[test]
fn a_broken_configuration_is_reported_without_secrets() {
    let dir = Dir::new("broken");
    let (mut lines, log) = plant(&dir, "");
    let keytab = dir.write("server.keytab", "\u{5}\u{2}\0\0\0\u{9}hushedKeytab").display().to_string();
    lines.extend([
        format!("dataDir={}\nkerberos.keytab={keytab}", dir.path().display()),
        format!(
            "dynamicConfigFile={}",
            dir.write("members", "server.1=hushedMember\nhushedDynamic\n").display()
        ),
        format!("initLimit={}", "hushedClipped".repeat(20)),
        "tickTime=hushedInvalid\nsyncLimit=5s\nmaxClientCnxns=9 # hushedAfter".to_owned(),
        "clientPort=1\\\nssl.keyStore.password=hushedJoined\nssl.keyStore.passwordPath=hushedMisplaced"
            .to_owned(),
    ]);
    let config = dir.write("zoo.cfg", &lines.join("\n"));
    dir.write(
        "java.env",
        "A=hushedShell\nJVMFLAGS=\"-Dzookeeper.ssl.keyStore.password=$A\"\necho `hushedCommand`\n",
    );
    dir.write(
        "jaas.conf",
        &format!("Server {{ {DIGEST_MODULE} required user_a=\"${{hushedPart}}x\" user_b=\"hushedJaas"),
    );
    let refusal = ox::command(&["check"]).arg(&config).output().unwrap();
    assert_contains(&String::from_utf8_lossy(&refusal.stdout), &["hushedInvalid", "hushedDynamic"]);

    let (status, text) = report(&config, &["--log", &log, "--log", &keytab]);
    assert_eq!(status, 1);
    assert_contains(&text, &["tickTime=***", "syncLimit=5s", "the JAAS file is invalid", "an ordinary line"]);
    assert_contains(&text, &["did you mean ssl.keyStore.password?", "pass --server"]);

    let (status, text) = report(&dir.write("zoo.cfg", "ssl.keyStore.password=\\uhushedEscape\n"), &[]);
    assert_eq!(status, 1);
    assert_contains(&text, &["invalid \\u escape", "pass --log"]);
}

#[test]
fn an_existing_file_is_not_overwritten() {
    let dir = Dir::new("existing");
    let file = dir.write("report.tar.gz", "earlier");
    let mut command = ox::command(&["report", "--current-user", "--config"]);
    let output = command.arg(dir.path().join("missing.cfg")).arg("--out").arg(&file).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(fs::read_to_string(file).unwrap(), "earlier");
}

#[test]
fn check_does_not_print_a_password_that_a_backslash_joined_to_another_value() {
    let dir = Dir::new("joined");
    let start = format!("dataDir={}\nclientPort={}", dir.path().display(), ports::free());
    for (line, separator, status) in [
        ("maxClientCnxns=5", "=", 2),
        ("dataLogDir=logs", ":", 2),
        ("security.auth_to_local=RULE:[1:$1]", " ", 2),
        ("superUser=bob", " = ", 0),
    ] {
        let config =
            dir.write("zoo.cfg", &format!("{start}\n{line}\\\nssl.keyStore.password{separator}{MARK}\n"));
        let output = ox::command(&["check", "--current-user"]).arg(config).output().unwrap();
        let printed = format!("{output:?}");
        assert!(printed.contains("the line of a secret") && !printed.contains(MARK), "{printed}");
        assert_eq!(output.status.code(), Some(status), "{printed}");
    }
}

#[test]
fn a_path_that_is_named_after_a_secret_is_accepted() {
    let dir = Dir::new("named");
    let home = dir.path().display();
    for name in ["ssl.keyStore.password", "ssl.keyStore.password.d", "\\\n  ssl.keyStore.password  "] {
        let config = dir.write("zoo.cfg", &format!("clientPort={}\ndataDir={home}/{name}\n", ports::free()));
        let output = ox::command(&["check", "--current-user"]).arg(config).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

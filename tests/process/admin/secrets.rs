//! Tests that password hashes appear in no output, whether they come from the configuration or from a
//! client's authentication.

use std::time::Duration;

use oxkeeper::admin::{Command, Word};
use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::auth::rules::AdminRole;

use crate::admin::console::digest;
use crate::admin::http::{request, start};
use crate::support::dirs::Dir;
use crate::support::{Kind, Spec, ox, process};

const USERS: [&str; 4] = ["hdfs", "job", "viewer", "backup"];

fn id_of(user: &str) -> String {
    digest(&format!("{user}:pw"))
}

#[track_caller]
fn assert_no_hash(output: &str, text: &str) {
    for user in USERS {
        let id = id_of(user);
        // Search for a prefix of the hash, because long values are truncated in some output.
        let hash = &id[user.len() + 1..][..12];
        assert!(!text.contains(hash), "{output} has the hash of {user}:\n{text}");
    }
}

fn check(arguments: &[&str]) -> String {
    let command = ox::command(&[&["check"], arguments].concat());
    process::run(command, None, Duration::from_secs(60)).expect("it ends").1
}

#[test]
fn no_digest_hash_is_logged_or_served() {
    let mut spec = Spec::new()
        .cfg("limit.each.who=digest:*")
        .cfg("limit.each.watches=2")
        .cfg(&format!("limit.job.who=digest:{}", id_of("job")))
        .cfg("limit.job.watches=1")
        .cfg(&format!("admin.auth.read.1=digest:{}", id_of("viewer")))
        .cfg("audit.enable=true")
        .flag(&format!("-Dzookeeper.admin.auth.restore.1=digest:{}", id_of("backup")));
    spec.env.push(("OXKEEPER_LOG".into(), "trace".into()));
    let (mut server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let _sessions = ["hdfs", "job"].map(|user| {
        let config = ClientConfig::new(&server.address()).expect("an address");
        let session = Blocking::connect(config).expect("a session").0;
        let login = format!("{user}:pw");
        session.wait(session.client().add_auth("digest", login.as_bytes())).expect("authenticated");
        for n in 0..5 {
            // The requests beyond the watch limit are refused.
            let _ = session.wait(session.client().exists(&format!("/w{n}"), true));
        }
        session
    });
    server.logged("digest:hdfs");
    server.logged("limit.job:");

    let page =
        |target: &str| request(port, "GET", target, &[("authorization", "digest viewer:pw")], &[]).text();
    assert!(page("/commands/icfg").contains("limit.job.who=digest:job:***"));
    assert!(page("/commands/sysp").contains("digest:backup:***"));
    let reads = Command::ALL.iter().filter(|command| command.role() == AdminRole::Read);
    let pages = ["/", "/console/sessions", "/console/usage"].map(str::to_owned);
    for target in reads.map(|command| format!("/commands/{}", command.name())).chain(pages) {
        assert_no_hash(&target, &page(&target));
    }
    for word in Word::ALL.iter().map(|word| word.name()).filter(|word| *word != "stmk") {
        assert_no_hash(word, &server.ask(word));
    }
    assert_no_hash("check", server.check_output());
    server.stop();
    assert_no_hash("the log", &server.log());
}

#[test]
fn check_quotes_no_hash_of_a_mistyped_setting() {
    let home = Dir::new("hashes");
    let id = id_of("job");
    let lines = [
        format!("dataDir={}\nclientPort=0", home.path().display()),
        format!("limit.a.who={id}\nlimit.a.reads=1"),
        format!("limit.b.path=digest:{id}\nlimit.b.reads=1"),
        format!("limit.c.who=sasl:x\nlimit.c.reads=digest:{id}"),
        format!("limit.d.whom=digest:{id}"),
        format!("admin.auth.read.1=Digest:{id}"),
        format!("admin.auth.read.1=\"digest:{id}\" # the job"),
        format!("admin.auth.raed.1=digest:{id}"),
    ];
    let config = home.write("zoo.cfg", &(lines.join("\n") + "\n")).display().to_string();
    for arguments in [&[config.as_str()][..], &["--json", &config]] {
        let printed = check(arguments);
        assert!(printed.contains("limit.a.who"), "{printed}");
        assert_no_hash("check", &printed);
    }
}

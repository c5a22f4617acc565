//! Checks that `doctor acl` and `doctor acl-audit` agree with `acl can` and `acl audit`, and that the
//! commands they print are safe to paste into a shell.

use std::process::Command;
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::auth::generate_digest;
use oxkeeper_core::config::settings::DigestAlgorithm;
use oxkeeper_core::types::{Acl, CreateMode, Id, perms};

use crate::doctor::report::doctor;
use crate::support::dirs::Dir;
use crate::support::{Server, Spec, ox, process};

const LIMIT: Duration = Duration::from_secs(120);

fn full(scheme: &str, id: &str) -> Acl {
    Acl { perms: perms::ALL, id: Id::new(scheme, id) }
}

fn server_with(znodes: &[(&str, Vec<Acl>)]) -> (Server, Blocking) {
    let spec = Spec::new()
        .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .cfg("authProvider.2=org.apache.zookeeper.server.auth.X509AuthenticationProvider");
    let server = ox::start(&spec).expect("a server");
    let config = ClientConfig::new(&server.address()).expect("an address");
    let session = Blocking::connect(config).expect("a session").0;
    for (path, acl) in znodes {
        session.wait(session.client().create(path, None, acl, CreateMode::Persistent)).expect(path);
    }
    (server, session)
}

fn exit_code(arguments: &[&str]) -> Option<i32> {
    process::run(ox::command(arguments), None, LIMIT).expect("it ends").0.code()
}

#[test]
fn the_pasted_commands_close_every_znode_and_keep_every_entry() {
    let bob = generate_digest(DigestAlgorithm::Sha1, "bob:pw");
    let others = [
        ("/t/subject", full("x509", "CN=ops,O=Example")),
        ("/t/comma", full("sasl", "hbase:cdrwa,world:anyone")),
        ("/t/digest", full("digest", &bob)),
        ("/t/it's $plain", full("sasl", "kafka")),
    ];
    let mut znodes = vec![("/t", vec![Acl::open()]), ("/t/address", vec![full("ip", "0.0.0.0/0")])];
    znodes.extend(others.iter().map(|(path, entry)| (*path, vec![Acl::open(), entry.clone()])));
    let (server, session) = server_with(&znodes);
    let at = server.address();

    let diagnosis = doctor(&[], &["acl-audit", "/t", "--server", &at]);
    diagnosis.assert_finding("22", "DOC_WORLD_WRITABLE", "sasl:kafka is the right owner");
    assert!(!diagnosis.text().contains(&bob), "{}", diagnosis.text());
    assert_eq!(exit_code(&["acl", "audit", "/t", "--server", &at]), Some(1));

    let pasted: Vec<&str> =
        diagnosis.json["paste"].as_array().unwrap().iter().filter_map(|l| l.as_str()).collect();
    let home = Dir::new("batch");
    let mut shell = Command::new("sh");
    shell.current_dir(home.path()).env("OXKEEPER", ox::binary());
    shell.arg("-c").arg(format!("oxkeeper() {{ \"$OXKEEPER\" \"$@\"; }}\n{}", pasted.join("\n")));
    let (status, printed) = process::run(shell, None, LIMIT).expect("it ends");
    assert!(status.success(), "{pasted:#?}\n{printed}");

    doctor(&[], &["acl-audit", "/t", "--server", &at]).assert_healthy();
    assert_eq!(exit_code(&["acl", "audit", "/t", "--server", &at]), Some(0));
    session.wait(session.client().add_auth("digest", b"bob:pw")).expect("authenticated");
    for (path, entry) in others {
        let (acl, _) = session.wait(session.client().get_acl(path)).expect(path);
        let mut expected = vec![full("sasl", "kafka"), entry, Acl::read_only()];
        expected.dedup();
        assert_eq!(acl, expected, "{path}");
    }
    assert_eq!(exit_code(&["doctor", "acl-audit", "--server", &at, "--owner", "world:anyone"]), Some(2));
}

#[test]
fn an_open_znode_is_found_although_its_children_cannot_be_listed() {
    let acl = vec![Acl { perms: perms::ADMIN | perms::CREATE, id: Id::new("world", "anyone") }];
    let (server, _session) = server_with(&[("/t", acl), ("/t/child", vec![Acl::open()])]);
    let diagnosis = doctor(&[], &["acl-audit", "/t", "--server", &server.address()]);
    diagnosis.assert_finding("22", "DOC_WORLD_WRITABLE", "dry run");
    assert!(diagnosis.text().contains("could not be read"), "{}", diagnosis.text());
}

#[test]
fn doctor_acl_agrees_with_acl_can_and_prints_no_hash() {
    let bob = generate_digest(DigestAlgorithm::Sha1, "bob:pw");
    let anybody = Acl { perms: perms::READ | perms::ADMIN, id: Id::new("world", "anyone") };
    let (server, _session) =
        server_with(&[("/t", vec![full("x509", "CN=ops,O=Example"), full("digest", &bob), anybody])]);
    let at = server.address();
    for (who, need, expected) in [
        ("x509:CN=ops,O=Example", "cdrwa", 0),
        (&format!("digest:{bob}"), "w", 0),
        ("anyone", "r", 0),
        ("world:anyone", "w", 1),
        ("sasl:eve", "rw", 1),
    ] {
        let diagnosis = doctor(&[], &["acl", "/t", "--as", who, "--need", need, "--server", &at]);
        assert_eq!(diagnosis.exit, Some(expected), "{}", diagnosis.text());
        assert_eq!(exit_code(&["acl", "can", who, need, "/t", "--server", &at]), Some(expected), "{who}");
        assert!(
            !diagnosis.text().contains(&bob) && !diagnosis.text().contains("setAcl"),
            "{}",
            diagnosis.text()
        );
    }
}

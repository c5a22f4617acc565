//! Tests the audit log of a running server.
//!
//! Compatibility with ZooKeeper is checked by running the same script against a ZooKeeper server and
//! comparing the records.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use oxkeeper::audit::verify::verify;
use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{OpCode, Request};

use crate::audit_script::{self, delete, expect, login, plain, set};
use crate::support::raw_client::{Wire, create_record};
use crate::support::server::{Server, Spec};
use crate::support::{Kind, java, ox, process};
use crate::{need, support};

/// The operations that ZooKeeper audits.
const JAVA_OPERATIONS: [&str; 9] = [
    "create",
    "delete",
    "setData",
    "setAcl",
    "multiOperation",
    "reconfig",
    "ephemeralZNodeDeletionOnSessionCloseOrExpire",
    "serverStart",
    "serverStop",
];

fn audited() -> Spec {
    Spec::new().cfg("audit.enable=true").flag("-Dzookeeper.extendedTypesEnabled=true")
}

/// Extracts the audit records, which follow `mark`, from a server's log. Keeps only the operations that
/// ZooKeeper audits, and replaces session ids with their order of appearance.
fn records(log: &str, mark: &str) -> Vec<String> {
    let mut sessions: Vec<String> = Vec::new();
    let mut out = Vec::new();
    for record in log.lines().filter_map(|line| line.split_once(mark)).map(|(_, record)| record) {
        // These records name the server's own account, which differs between the two servers.
        let by_server = record.contains("operation=server") || record.contains("operation=ephemeral");
        let fields: Vec<String> = record
            .split('\t')
            .map(|field| match field.strip_prefix("session=") {
                Some(id) => {
                    let at = sessions.iter().position(|s| s == id).unwrap_or_else(|| {
                        sessions.push(id.to_owned());
                        sessions.len() - 1
                    });
                    format!("session={at}")
                }
                None if field.starts_with("user=") && by_server => "user".to_owned(),
                None => field.to_owned(),
            })
            .collect();
        let operation = fields.iter().find_map(|f| f.strip_prefix("operation=")).unwrap_or_default();
        if JAVA_OPERATIONS.contains(&operation) {
            out.push(fields.join("\t"));
        }
    }
    out
}

fn script(server: &mut Server, mark: &str) -> Vec<String> {
    audit_script::run(server.port());
    server.stop();
    records(&server.log(), mark)
}

#[test]
fn audit_records_match_zookeepers() {
    let java_spec = audited().flag("-Dzookeeper.audit.enable=true");
    need!("audit records of Java", java::installed(Kind::Java396));
    let mut java = java::start(&java_spec).unwrap();
    let javas = script(&mut java, " Slf4jAuditLogger - ");
    let mut ours = ox::start(&audited()).expect("a server");
    let ours = script(&mut ours, " audit: ");
    assert!(javas.len() > 30, "Java wrote {} records:\n{}", javas.len(), java.log());
    // Unlike ZooKeeper, Oxkeeper masks the hash in a digest ACL entry. That does not affect this comparison,
    // because no record of the script contains one.
    assert_eq!(ours, javas);
}

fn temp_audit_file(name: &str) -> (support::dirs::Dir, PathBuf) {
    let home = support::dirs::Dir::new(name);
    let path = home.path().join("audit.log");
    (home, path)
}

fn with_file(path: &Path, layout: &str) -> Spec {
    audited().cfg(&format!("audit.file={}", path.display())).cfg(&format!("audit.layout={layout}"))
}

#[test]
fn files_hold_every_record_in_every_layout_and_verify() {
    for layout in ["java", "mrs", "json"] {
        let (home, path) = temp_audit_file("audit");
        let mut server = ox::start(&with_file(&path, layout)).expect("a server");
        audit_script::run(server.port());
        server.stop();
        let text = std::fs::read_to_string(&path).expect("a file");
        // The script opens and closes two sessions, and authenticates once as bob.
        for (what, times) in [("sessionOpen", 2), ("authenticate", 1), ("sessionClose", 2), ("serverStop", 1)]
        {
            assert_eq!(text.matches(what).count(), times, "{layout}: {what}\n{text}");
        }
        assert!(!text.contains("ssword"), "{layout}: a password is in the audit log");
        let mut verdict = ox::command(&["audit", "verify"]);
        verdict.arg(home.path());
        let (status, said) = process::run(verdict, None, Duration::from_secs(60)).expect("ran");
        assert!(status.success() && said.contains("the chain is intact"), "{said}");
    }
}

#[test]
fn hashes_are_right_even_if_openssl_has_no_provider() {
    use sha2::{Digest as _, Sha256};
    let (home, path) = temp_audit_file("audit-provider");
    let config =
        home.write("openssl.cnf", "openssl_conf=a\n[a]\nalg_section=b\n[b]\ndefault_properties=fips=yes\n");
    let mut spec = with_file(&path, "json");
    spec.env.push(("OPENSSL_CONF".to_owned(), config.display().to_string()));
    let mut server = ox::start(&spec).expect("a server");
    let mut wire = Wire::connect(server.port(), 30_000).expect("a session");
    let znode = format!("/{}", "x".repeat(5000));
    let create = audit_script::create(
        oxkeeper_core::proto::CreateKind::Create,
        &znode,
        0,
        vec![oxkeeper_core::types::Acl::open()],
    );
    expect(&mut wire, OpCode::Create, &create, Code::Ok);
    server.stop();
    let text = std::fs::read_to_string(&path).expect("a file");
    assert!(text.contains(&format!("...(sha256 {})", hex::encode(Sha256::digest(&znode)))), "{text}");
    assert_chain_intact(&path);
}

/// Parses the records of an audit log in the JSON layout.
fn objects(path: &Path) -> Vec<serde_json::Value> {
    let text = std::fs::read_to_string(path).expect("a file");
    text.lines().map(|line| serde_json::from_str(line).expect("an object")).collect()
}

#[test]
fn json_records_show_old_and_new_acls_and_denied_reads() {
    let (_home, path) = temp_audit_file("audit-json");
    let mut server = ox::start(&with_file(&path, "json")).expect("a server");
    let mut wire = Wire::connect(server.port(), 30_000).expect("a session");
    login(&mut wire, "bob:secret");
    let acl = |perms| {
        let id = oxkeeper_core::types::Id::new("auth", "");
        vec![oxkeeper_core::types::Acl { perms, id }]
    };
    expect(
        &mut wire,
        OpCode::Create,
        &audit_script::create(oxkeeper_core::proto::CreateKind::Create, "/m", 0, acl(31)),
        Code::Ok,
    );
    expect(
        &mut wire,
        OpCode::SetAcl,
        &Request::SetAcl { path: "/m".into(), acl: acl(2), version: -1 },
        Code::Ok,
    );
    expect(&mut wire, OpCode::GetData, &Request::GetData { path: "/m".into(), watch: false }, Code::NoAuth);
    expect(&mut wire, OpCode::Exists, &Request::Exists { path: "/gone".into(), watch: false }, Code::NoNode);
    server.stop();
    let objects = objects(&path);
    let find = |operation: &str| objects.iter().find(|o| o["operation"] == operation).expect("a record");
    let create = find("create");
    let set_acl = find("setAcl");
    let denied = find("getData");
    assert_eq!(create["identities"], serde_json::json!(["ip:127.0.0.1", "digest:bob:x"]));
    assert_eq!((&create["user"], &create["znode_type"]), (&"127.0.0.1,bob".into(), &"persistent".into()));
    assert_eq!(create["acl_after"], serde_json::json!(["digest:bob:x:cdrwa"]));
    assert_eq!(set_acl["acl_before"], serde_json::json!(["digest:bob:x:cdrwa"]));
    assert_eq!(set_acl["acl_after"], serde_json::json!(["digest:bob:x:w"]));
    assert_eq!(
        (&denied["znode"], &denied["outcome"], &denied["code"]),
        (&"/m".into(), &"denied".into(), &(-102).into())
    );
    assert!(
        !objects.iter().any(|o| o["operation"] == "exists"),
        "a read that is not refused is not recorded"
    );
}

fn assert_chain_intact(path: &Path) {
    let report = verify(&[path.to_owned()]).expect("read");
    assert_eq!(report.findings, []);
}

#[test]
fn no_reply_leaves_before_its_record_and_none_while_the_file_cannot_be_written() {
    let (home, _) = temp_audit_file("audit-required");
    let folder = home.path().join("records");
    std::fs::create_dir(&folder).expect("made");
    let path = folder.join("audit.log");
    let spec = with_file(&path, "json").cfg("audit.required=true").cfg("audit.file.maxSizeMB=1");
    let mut server = ox::start(&spec).expect("a server");
    let mut wire = Wire::connect(server.port(), 30_000).expect("a session");
    for n in 0..50 {
        let name = format!("/n{n}");
        expect(&mut wire, OpCode::Create, &plain(&name, 0), Code::Ok);
        let text = std::fs::read_to_string(&path).expect("a file");
        assert!(text.contains(&format!("\"znode\":\"{name}\"")), "the reply was there before the record");
    }
    // The replies to denied and failed requests also wait for their records.
    expect(&mut wire, OpCode::Delete, &delete("/none"), Code::NoNode);
    assert!(std::fs::read_to_string(&path).expect("a file").contains("\"znode\":\"/none\""));
    // Move the directory away, so that the next rotation fails.
    let away = home.path().join("away");
    std::fs::rename(&folder, &away).expect("renamed");
    let long = format!("/{}", "x".repeat(200_000));
    let begun = Instant::now();
    while wire.request(OpCode::SetData, &set(&long, -1)).is_ok() {
        assert!(begun.elapsed() < Duration::from_secs(60), "served without an audit file");
    }
    let refused = Wire::connect(server.port(), 30_000);
    assert!(refused.is_err(), "a session was opened without an audit file");
    server.logged("does not serve clients until this is fixed");
    std::fs::rename(&away, &folder).expect("renamed");
    let mut again = loop {
        match Wire::connect(server.port(), 30_000) {
            Ok(wire) => break wire,
            Err(_) => assert!(begun.elapsed() < Duration::from_secs(120), "not served again"),
        }
        std::thread::sleep(Duration::from_millis(50));
    };
    expect(&mut again, OpCode::Create, &plain("/again", 0), Code::Ok);
    server.stop();
    assert_chain_intact(&folder);
}

#[test]
fn an_audit_file_that_cannot_be_opened_refuses_the_start() {
    let spec = audited().cfg("audit.file=/dev/null/audit.log");
    let mut server = Server::launch(support::server::Kind::Oxkeeper, &spec).expect("launched");
    let status = server.process().wait(Duration::from_secs(60)).expect("ended");
    assert_eq!(status.code(), Some(2));
    assert!(server.log().contains("audit.file"), "{}", server.log());
}

#[test]
fn a_kill_loses_no_record_of_an_acknowledged_write_and_is_reported() {
    let (home, path) = temp_audit_file("audit-kill");
    let data = home.path().join("data");
    let spec = with_file(&path, "java").data_dir(&data);
    for round in 0..4 {
        let mut server = ox::start(&spec).expect("a server");
        let mut wire = Wire::connect(server.port(), 30_000).expect("a session");
        let mut batch = Vec::new();
        for n in 0..300 {
            wire.put(&mut batch, OpCode::Create, |w| create_record(w, &format!("/{round}-{n}"), b"", 0));
        }
        wire.send(&batch).expect("sent");
        (0..300).for_each(|_| drop(wire.reply().expect("a reply")));
        server.kill();
        let text = std::fs::read_to_string(&path).expect("a file");
        assert_eq!(text.matches(&format!("znode=/{round}-")).count(), 300);
    }
    assert_chain_intact(&path);
    // Each round has one transaction for its session, and no session has expired.
    let gaps = verify(std::slice::from_ref(&path)).expect("read").gaps;
    let ends: Vec<_> = gaps.iter().map(|gap| gap.zxids.up_to.map(|zxid| zxid.0)).collect();
    assert_eq!(ends, [Some(301), Some(602), Some(903), None]);
    assert!(
        gaps.iter()
            .zip(0..)
            .all(|(gap, round)| (301 * round..=301 * (round + 1)).contains(&gap.zxids.after.0))
    );
    let starts = std::fs::read_to_string(&path).expect("a file").matches("serverStart").count();
    assert_eq!(starts, 4);
}

#[test]
fn check_names_the_key_of_a_missing_audit_directory_once() {
    let home = support::dirs::Dir::new("audit-check");
    let dir = home.path().display();
    let port = support::ports::free();
    let text =
        format!("dataDir={dir}\nclientPort={port}\naudit.enable=true\naudit.file={dir}/none/audit.log\n");
    let output = ox::command(&["check"]).arg(home.write("zoo.cfg", &text)).output().expect("it runs");
    let report = String::from_utf8_lossy(&output.stdout);
    let finding = report.lines().find(|line| line.contains("No such file")).expect("a finding");
    assert_eq!(finding.matches("audit.file: ").count(), 1, "{report}");
}

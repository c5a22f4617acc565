//! Tests that `acl can` explains a refused create, and that `acl audit` reports only real orphans.

use std::time::Duration;

use crate::support::dirs::Dir;
use crate::support::{Server, Spec, ox, process};

const SASL: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

/// Starts a server on which only `first` may change `/flink`, and only `hbase` may use `/hbase`.
fn site() -> Server {
    let spec = Spec::new()
        .cfg(SASL)
        .cfg("kerberos.removeRealmFromPrincipal=true")
        .cfg("kerberos.allowedRealms=A.TEST");
    let server = ox::start(&spec.cfg("policy.a.path=/hbase").cfg("policy.a.all=sasl:hbase")).unwrap();
    expect(
        &format!("shell --server {} create /flink x sasl:first:cdrwa,world:anyone:r", server.address()),
        0,
        "",
    );
    server
}

#[track_caller]
fn expect(line: &str, code: i32, text: &str) -> String {
    let command = ox::command(&line.split(' ').collect::<Vec<_>>());
    let (status, output) = process::run(command, None, Duration::from_secs(60)).unwrap();
    assert!(status.code() == Some(code) && output.contains(text), "{line}: {status}: {output}");
    output
}

#[test]
fn the_creation_of_a_missing_znode_is_judged_by_its_parent_and_its_own_policy() {
    let server = site();
    let config = format!("--config {}", server.config().display());
    for source in [format!("{config} --live"), config] {
        for (question, code, text) in [
            ("sasl:second create /flink/app", 1, "the ACL of /flink is sasl:first:cdrwa"),
            ("sasl:first create /flink/app", 0, "its parent /flink"),
            ("sasl:second create /flink/app/jobs", 1, "nearest existing ancestor /flink"),
            ("sasl:second create /flinkx", 0, "its parent / "),
            ("sasl:second create /flink", 1, "to create this znode itself, check its parent"),
            ("sasl:second read /flink/app", 2, "/flink/app does not exist"),
            ("sasl:second create flink", 2, "not a valid znode path"),
        ] {
            expect(&format!("acl can {question} {source}"), code, text);
        }
    }
    let stored = format!("/hbase/table --config {}", server.config().display());
    expect(&format!("acl can sasl:second create {stored}"), 1, "refused by policy.a");
    expect(&format!("acl can sasl:hbase create {stored}"), 0, "create: yes");
}

#[test]
fn an_orphan_is_reported_only_with_a_usable_list_and_the_rules() {
    let server = site();
    let home = Dir::new("principals");
    let rules = format!(" --rules {}", server.config().display());
    for (list, rules, code, text, has_orphan) in [
        ("\u{feff}first\r\n", "", 0, "1 znode below", false),
        ("second@A.TEST\n", &rules, 1, "/flink", true),
        ("first@A.TEST\n", "", 1, "unchecked-id: 1 znode", false),
        ("KVNO Principal\n   2 first@A.TEST\n", &rules, 2, "line 1: \"KVNO Principal\" is not one", false),
    ] {
        let list = home.write("list", list);
        let line =
            format!("acl audit /flink --server {} --principals {}{rules}", server.address(), list.display());
        assert_eq!(expect(&line, code, text).contains("orphan:"), has_orphan, "{line}");
    }
}

#[test]
fn the_command_that_acl_can_prints_grants_the_permission_and_keeps_the_other_entries() {
    let server = ox::start(&Spec::new().cfg(SASL)).unwrap();
    let at = format!("--server {}", server.address());
    expect(&format!("shell {at} create /ha x sasl:hdfs@A.TEST:cdrwa,world:anyone:ra"), 0, "");
    let question = format!("acl can sasl:hdfs/nn1@A.TEST write /ha {at}");
    let answer = expect(&question, 1, "DOC_ID_SHAPE");
    let (_, command) = answer.trim_end().rsplit_once("arguments: ").expect(&answer);
    expect(&format!("shell {at} {}", command.replace('\'', "")), 0, "");
    let answer = expect(&question, 0, "sasl:hdfs@A.TEST:cdrwa,world:anyone:ra,sasl:hdfs/nn1@A.TEST:cdrwa");
    assert!(!answer.contains("remedy"), "{answer}");
}

#[test]
fn an_open_znode_is_found_although_its_children_cannot_be_listed() {
    let server = ox::start(&Spec::new()).unwrap();
    let at = format!("--server {}", server.address());
    expect(&format!("shell {at} create /t x world:anyone:ca"), 0, "");
    expect(&format!("shell {at} create /t/child"), 0, "");
    assert!(expect(&format!("acl audit /t {at}"), 1, "world-writable").contains("ACLs prevented reading"));
}

//! Tests the readiness report against standalone ZooKeeper servers whose files or settings would do harm.

use std::fs;

use crate::need;
use crate::support::ensemble::group::{Group, Plan};
use crate::support::raw_client::Wire;
use crate::support::readiness::{self, Readiness};
use crate::support::{Kind, Server, Spec, java};

fn with_znodes(kind: Kind, spec: &Spec) -> Server {
    let server = Server::start(kind, spec).unwrap();
    let mut client = Wire::connect(server.port(), 10_000).unwrap();
    for path in ["/a", "/b", "/c"] {
        assert_eq!(client.create(path, b"", 0).unwrap(), 0);
    }
    client.close().unwrap();
    server
}

fn report(server: &Server) -> Readiness {
    Readiness::of(readiness::command(server.config(), &[server.address()])).unwrap()
}

#[track_caller]
fn assert_requires(server: &Server, id: &str, lines: &[&str]) {
    let report = report(server);
    assert!(report.required().is_some_and(|action| action.id == id && action.add == lines), "{report:?}");
}

#[test]
fn only_a_complete_log_of_zookeeper_3_4_is_trusted() {
    for (kind, lines) in [(Kind::Java3414, &["snapshot.trust.empty=true"][..]), (Kind::Java381, &[])] {
        need!("a missing snapshot", java::classpath(kind));
        let server = with_znodes(kind, &Spec::new());
        let history = server.data_dir().join("version-2");
        if kind == Kind::Java381 {
            assert!(report(&server).passed);
            fs::remove_file(history.join("snapshot.0")).unwrap();
        }
        assert_requires(&server, "missing-snapshot", lines);
        fs::remove_file(history.join("log.1")).unwrap();
        assert_requires(&server, "tree-differs", &[]);
        fs::remove_dir(history).unwrap();
        assert_requires(&server, "data", &[]);
    }
}

#[test]
fn no_line_names_a_directory() {
    need!("another dataDir", java::classpath(Kind::Java381));
    let server = with_znodes(Kind::Java381, &Spec::new());
    fs::write(server.config(), Spec::new().zoo_cfg(server.home(), server.port())).unwrap();
    assert_requires(&server, "process-directory", &[]);
}

#[test]
fn limits_that_would_appear_or_disappear_are_reported() {
    need!("limits of ZooKeeper 3.5", java::classpath(Kind::Java3510));
    let netty = "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory";
    let server = with_znodes(Kind::Java3510, &Spec::new().cfg(netty).cfg("maxClientCnxns=60"));
    assert_requires(&server, "dormant-setting", &["maxClientCnxns=0"]);
    assert_eq!(report(&server).actions("heap-limit").count(), 1);

    let spec = Spec::new().cfg(netty).cfg("memory.maxDataMb=128").cfg("jaasLoginRenew=3600000");
    fs::write(server.config(), spec.zoo_cfg(server.data_dir(), server.port())).unwrap();
    fs::write(server.home().join("zookeeper-env.sh"), "cp a b\n").unwrap();
    let output = readiness::command(server.config(), &[server.address()]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let is_noisy = ["-Xmx", "jaasLoginRenew", "was skipped"].iter().any(|word| text.contains(word));
    assert!(output.status.success() && !is_noisy, "{text}");
}

#[test]
fn an_observer_without_a_log_and_a_default_in_hexadecimal_need_no_action() {
    need!("an observer without a log", java::classpath(Kind::Java381));
    let lines = ["syncEnabled=false", "jute.maxbuffer=0xfffff", "fips-mode=false"].map(String::from).into();
    let plan = Plan { observers: vec![Kind::Java381], lines, ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = Group::start(&plan).unwrap();
    let mut client = Wire::connect(group.member(4).port(), 10_000).unwrap();
    for path in ["/a", "/b", "/c"] {
        assert_eq!(client.create(path, b"", 0).unwrap(), 0);
    }
    group.wait_in_sync().unwrap();
    let report = Readiness::of(readiness::command(&group.member(4).config(), &group.addresses())).unwrap();
    assert!(report.passed, "{report:?}");
}

//! Tests `oxkeeper history`, and the history on the console's page of a znode.

use std::path::Path;

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::types::{Acl, CreateMode, Id, SessionId, perms};
use serde_json::Value;

use crate::admin::console::digest;
use crate::admin::http::{request, start};
use crate::admin::members::start_ensemble;
use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::java;
use crate::support::pki::Authority;
use crate::support::raw_client::Wire;
use crate::support::server::Server;
use crate::support::wait::eventually;
use crate::support::{Kind, Spec, ox};

/// Returns the exit status and the timeline, which is null if none was printed.
fn history(args: &[&str]) -> (Option<i32>, Value) {
    let output = ox::command(&["history", "--json"]).args(args).output().expect("the command runs");
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code(), serde_json::from_slice(&output.stdout).unwrap_or_default())
}

fn online(subject: &str, server: &str, who: &str) -> (Option<i32>, Value) {
    let home = Dir::new("history");
    let file = home.write("auth", &format!("digest:{who}"));
    history(&[subject, "--server", server, "--auth-file", file.to_str().expect("UTF-8")])
}

fn offline(subject: &str, data: &Path) -> (Option<i32>, Value) {
    history(&[subject, "--data-dir", data.to_str().expect("UTF-8")])
}

fn events(timeline: &Value) -> Vec<&str> {
    timeline["events"].as_array().expect("events").iter().filter_map(|row| row["event"].as_str()).collect()
}

fn holder(port: u16, path: &str, timeout_ms: i32) -> Wire {
    let mut wire = Wire::connect(port, timeout_ms).expect("a session");
    wire.add_auth("digest", b"namenode:pw").expect("authenticated");
    assert_eq!(wire.create(path, b"", 1).expect("a reply"), 0);
    wire
}

fn console(port: u16, method: &str, target: &str, who: &str) -> String {
    request(port, method, target, &[("authorization", &format!("digest {who}"))], &[]).text()
}

#[test]
fn four_ends_of_a_lock_are_told_apart_across_members() {
    let (mut group, admin) = start_ensemble(Kind::Oxkeeper).expect("Oxkeeper");
    let port = group.member(3).port();
    let _paused = holder(port, "/silent", 4000);
    drop(holder(port, "/connection_lost", 4000));
    holder(port, "/closed", 30_000).close().expect("closed");
    let killed = holder(port, "/operator", 30_000);
    let id = SessionId(killed.session).to_string();
    console(admin[2], "POST", &format!("/console/end-session?session={id}"), "super:secret");

    let server = group.member(1).address();
    for reason in ["closed", "operator", "connection_lost", "silent"] {
        let ask = || online(&format!("/{reason}"), &server, "super:secret");
        eventually(reason, || {
            let (_, timeline) = ask();
            timeline["sessions"][0]["reason"] == reason && events(&timeline).contains(&"deleted with session")
        });
        let (status, timeline) = ask();
        assert_eq!(status, Some(0), "{timeline}");
        assert_eq!(timeline["events"][0]["member"], 3, "{timeline}");
        assert!(timeline["events"][0]["principal"].to_string().contains("namenode"), "{timeline}");
        assert!(!timeline.to_string().contains(&digest("namenode:pw")));
    }
    let (_, timeline) = online(&id, &server, "super:secret");
    assert_eq!(
        events(&timeline),
        ["session opened", "created ephemeral", "deleted with session", "session ended"]
    );
    assert!(group.member(3).log().contains("/closed"));
    let page = console(admin[0], "GET", "/console/tree?path=/silent&history=1", "super:secret");
    assert!(page.contains("namenode") && page.contains("silent on an open connection"), "{page}");
}

#[test]
fn an_election_and_a_missing_member_are_shown_and_records_survive_a_restart() {
    let mut plan = Plan::of(&[Kind::Oxkeeper; 3]);
    plan.lines.push(format!("DigestAuthenticationProvider.superDigest={}", digest("super:secret")));
    let mut group = Group::start(&plan).expect("an ensemble");
    let leader = group.leader(SETTLE).expect("a leader");
    holder(group.member(leader).port(), "/lock", 30_000).close().expect("closed");
    let members: Vec<String> =
        group.members.iter().map(|member| format!("{}={}", member.id, member.address())).collect();
    let config = group.member(leader).config().display().to_string();
    let home = Dir::new("history");
    let auth = home.write("auth", "digest:super:secret").display().to_string();
    let ask =
        || history(&["/lock", "--config", &config, "--member", &members.join(","), "--auth-file", &auth]);

    group.member(leader).stop();
    eventually("the election is shown", || events(&ask().1).contains(&"election"));
    let (status, timeline) = ask();
    assert_eq!(status, Some(1));
    assert!(timeline["problems"].to_string().contains(&format!("member {leader}:")), "{timeline}");
    assert!(offline("/lock", group.member(leader).data_dir()).1.to_string().contains("namenode"));

    group.join(leader).expect("restarted");
    let (status, timeline) = ask();
    assert!(status == Some(0) && timeline.to_string().contains("namenode"), "{timeline}");
}

#[test]
fn a_planned_stop_is_not_reported_as_a_lost_quorum() {
    let mut plan = Plan::of(&[Kind::Oxkeeper; 3]);
    plan.lines.push(format!("DigestAuthenticationProvider.superDigest={}", digest("super:secret")));
    let mut group = Group::start(&plan).expect("an ensemble");
    for path in ["/follower", "/leader"] {
        let id = if path == "/leader" { group.leader(SETTLE) } else { group.follower() }.expect("a member");
        let _holder = holder(group.member(id).port(), path, 6000);
        group.member(id).stop();
        group.join(id).expect("restarted");
        let servers = group.addresses().join(",");
        let session = || online(path, &servers, "super:secret").1["sessions"][0].clone();
        eventually("the session expires", || session()["ended"].is_string());
        let detail = session()["detail"].to_string();
        assert!(
            detail.contains("the server is shutting down") && !detail.contains("lost contact"),
            "{detail}"
        );
    }
}

#[test]
fn roles_acls_and_policies_restrict_the_history() {
    let spec = Spec::new()
        .cfg(&format!("admin.auth.read.1=digest:{}", digest("bob:pw")))
        .cfg(&format!("admin.auth.operate.1=digest:{}", digest("ops:pw")))
        .cfg("policy.vault.path=/vault")
        .cfg("policy.vault.mode=enforce")
        .cfg("policy.vault.all=sasl:yarn");
    let (server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let address = server.address();
    let session = Blocking::connect(ClientConfig::new(&address).expect("an address")).expect("a session").0;
    let unreadable = Acl { perms: perms::CREATE, id: Id::new("world", "anyone") };
    let long = format!("/{}", "x".repeat(1500));
    for (path, acl) in [
        ("/open", Acl::open()),
        (long.as_str(), unreadable.clone()),
        ("/private", unreadable),
        ("/private/token", Acl::open()),
        ("/private/token/part", Acl::open()),
    ] {
        session.wait(session.client().create(path, None, &[acl], CreateMode::Persistent)).expect("created");
    }
    assert_eq!(online("/open", &address, "ops:pw").0, Some(0));
    assert_eq!(online("/private/token/part", &address, "ops:pw").0, Some(0));
    assert_eq!(online("/", &format!("{address}/open"), "ops:pw").0, Some(2));
    let data = server.data_dir().display().to_string();
    assert_eq!(history(&["/open", "--since", "2200-01-01T00:00:00Z", "--data-dir", &data]).0, Some(2));
    for (path, who) in
        [("/open", "bob:pw"), ("/open", "ops:wrong"), ("/private", "ops:pw"), ("/vault", "ops:pw")]
    {
        assert_eq!(online(path, &address, who), (Some(2), Value::Null), "{path} as {who}");
    }
    let (status, timeline) = online("/", &address, "ops:pw");
    assert_eq!((status, events(&timeline)), (Some(1), vec!["created"]), "{timeline}");
    let page = console(port, "GET", "/console/tree?history=1", "ops:pw");
    assert!(page.contains(">History<") && !page.contains("/private/token"), "{page}");
    assert!(!console(port, "GET", "/console/tree?history=1", "bob:pw").contains(">History<"));
}

#[test]
fn a_released_lock_is_found_in_zookeepers_old_format_after_its_creation_was_purged() {
    let spec = Spec::new().flag("-Dzookeeper.closeSessionTxn.enabled=false").flag("-Dzookeeper.snapCount=20");
    need!("history: ZooKeeper's files", java::installed(Kind::Java396));
    let server = Server::start(Kind::Java396, &spec).unwrap();
    let mut wire = holder(server.port(), "/lock", 30_000);
    for n in 0..100 {
        assert_eq!(wire.create(&format!("/other{n}"), b"", 0).expect("a reply"), 0);
    }
    wire.close().expect("closed");
    assert_eq!(events(&offline("/lock", server.data_dir()).1), ["created ephemeral", "deleted with session"]);
    std::fs::remove_file(server.data_dir().join("version-2/log.1")).expect("the first log");
    let (status, timeline) = offline("/lock", server.data_dir());
    assert_eq!((status, events(&timeline)), (Some(1), vec!["deleted with session"]), "{timeline}");
    assert_eq!(timeline["sessions"][0]["reason"], "closed");
}

#[test]
fn history_and_top_give_no_role_that_the_admin_server_would_refuse() {
    let home = Dir::new("roles");
    let file = |name: &str, text: &str| home.write(name, text).display().to_string();
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let jaas = file("jaas.conf", &format!("Server {{ {module} required user_ops=\"pw\"; }};"));
    let store = file("server.pem", &Authority::new("authority").issue("server", 1, |_| ()));
    for needs_tls in [false, true] {
        let spec = Spec::new()
            .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
            .cfg(&format!("java.security.auth.login.config={jaas}"))
            .cfg(&format!("ssl.quorum.keyStore.location={store}"))
            .cfg(&format!("ssl.quorum.trustStore.location={store}"))
            .cfg(&format!("admin.forceHttps={needs_tls}"))
            .cfg(&format!("admin.auth.operate.1=digest:{}", digest("ops:pw")))
            .cfg("admin.auth.operate.2=sasl:ops");
        let server = ox::start(&spec).expect("Oxkeeper");
        for words in [["history", "/"], ["top", "--json"]] {
            let succeeds = |login: &[&str]| {
                let output = ox::command(&words).arg("--server").arg(server.address()).args(login).output();
                output.expect("the command runs").status.success()
            };
            assert_eq!(succeeds(&["--auth-file", &file("auth", "digest:ops:pw")]), !needs_tls, "{words:?}");
            assert!(!succeeds(&["--user", "ops", "--password-file", &file("password", "pw")]), "{words:?}");
        }
    }
}

#[test]
fn a_change_that_the_leader_has_purged_is_found_on_a_follower() {
    let mut plan = Plan::of(&[Kind::Oxkeeper; 3]);
    plan.lines.push(format!("DigestAuthenticationProvider.superDigest={}", digest("super:secret")));
    plan.lines.push("snapCount=20".to_owned());
    plan.lines.push("preAllocSize=64".to_owned());
    let mut group = Group::start(&plan).expect("an ensemble");
    let leader = group.leader(SETTLE).expect("a leader");
    let mut wire = holder(group.member(leader).port(), "/lock", 30_000);
    for n in 0..100 {
        assert_eq!(wire.create(&format!("/other{n}"), b"", 0).expect("a reply"), 0);
    }
    for entry in std::fs::read_dir(group.member(leader).data_dir().join("version-2")).expect("the files") {
        let entry = entry.expect("a file");
        if entry.file_name().to_string_lossy().starts_with("log.")
            && std::fs::read(entry.path()).expect("a log").windows(5).any(|bytes| bytes == b"/lock")
        {
            std::fs::remove_file(entry.path()).expect("removed");
            break;
        }
    }
    assert!(!events(&offline("/lock", group.member(leader).data_dir()).1).contains(&"created ephemeral"));
    let members: Vec<String> =
        group.members.iter().map(|member| format!("{}={}", member.id, member.address())).collect();
    let server = group.member(leader).address();
    let home = Dir::new("history");
    let auth = home.write("auth", "digest:super:secret").display().to_string();
    let (_, timeline) =
        history(&["/lock", "--server", &server, "--member", &members.join(","), "--auth-file", &auth]);
    assert!(events(&timeline).contains(&"created ephemeral"), "{timeline}");
}

#[test]
fn a_live_session_is_shown_without_its_bare_password() {
    let spec = Spec::new().cfg(&format!("admin.auth.operate.1=digest:{}", digest("ops:pw")));
    let server = ox::start(&spec).expect("Oxkeeper");
    let mut wire = Wire::connect(server.port(), 30_000).expect("a session");
    wire.add_auth("digest", b"hushed").expect("authenticated");
    assert_eq!(wire.create("/lock", b"", 1).expect("a reply"), 0);
    let is_masked = |text: &str| text.contains("digest:***") && !text.contains("hushed");
    let live = online("/lock", &server.address(), "ops:pw").1.to_string();
    assert!(is_masked(&live) && live.contains("still open"), "{live}");
    wire.close().expect("closed");
    eventually("the journal is written", || is_masked(&offline("/lock", server.data_dir()).1.to_string()));
}

#[test]
fn a_local_time_is_printed_as_it_was_read() {
    let server = ox::start(&Spec::new()).expect("Oxkeeper");
    holder(server.port(), "/lock", 30_000).close().expect("closed");
    let mut command =
        ox::command(&["history", "/misspelled", "--since", "2020-01-02 03:00:00,123", "--data-dir"]);
    let done = command.arg(server.data_dir()).env("TZ", "CST-8").output().expect("the command runs");
    let said = String::from_utf8([done.stderr, done.stdout].concat()).expect("UTF-8");
    assert!(said.contains("--since is 2020-01-02 03:00:00 +08:00 (2020-01-01T19:00:00.123Z)"), "{said}");
    assert!(said.contains("found no change"), "{said}");
}

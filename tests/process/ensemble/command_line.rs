//! Tests the operator commands against ensembles that accept clients only over TLS and allow only the
//! four-letter word `srvr`.

use std::fs;
use std::time::Instant;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::site::{REALM, available};
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::turns::run_beside_others;
use crate::support::{Kind, java, ox, ports, process};

/// Starts an ensemble in which each member has its own address and no `clientPort`.
fn start_tls_only(plan: Plan) -> Group {
    let mut group = Group::new(&Plan { own_addresses: true, ..plan }).expect("an ensemble");
    let servers = group.server_lines();
    let port = ports::free();
    let pki = group.site.pki().expect("certificates");
    for member in &mut group.members {
        let mut lines = vec![
            format!("secureClientPort={port}"),
            format!("secureClientPortAddress={}", member.host),
            format!("ssl.keyStore.location={}", pki.path(&format!("{}.pem", member.host)).display()),
            format!("ssl.trustStore.location={}", pki.path("ca.pem").display()),
            "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned(),
            "4lw.commands.whitelist=srvr".to_owned(),
            "preAllocSize=1024".to_owned(),
            "rescue.socket={home}/rescue.sock".to_owned(),
        ];
        lines.extend(group.lines.iter().cloned());
        let config = member.write_config(&group.site, &servers, &lines).expect("zoo.cfg");
        let text = fs::read_to_string(&config).expect("zoo.cfg");
        let kept: Vec<&str> = text.lines().filter(|line| !line.starts_with("clientPort")).collect();
        fs::write(&config, kept.join("\n") + "\n").expect("zoo.cfg");
        member.launch(&group.site, &config).expect("a server");
    }
    group
}

/// Runs `oxkeeper` with the arguments in `line` in the environment of member 1, replacing `{config}` with the
/// path of its `zoo.cfg`. Returns the exit status and the output.
fn run(group: &Group, line: &str) -> (i32, String) {
    let member = &group.members[0];
    let line = line.replace("{config}", &member.config().display().to_string());
    let mut command = ox::command(&line.split(' ').collect::<Vec<_>>());
    command.envs(group.site.env()).env("SERVER_JVMFLAGS", group.site.flags(&member.host).join(" "));
    let (status, output) = process::run(command, None, SETTLE).expect("the command ends");
    (status.code().expect("an exit status"), output)
}

/// Repeats a command until `accept` returns true for its exit status and output, and returns that output.
fn run_until(group: &Group, line: &str, accept: impl Fn(i32, &str) -> bool) -> String {
    let deadline = Instant::now() + SETTLE;
    loop {
        let (status, output) = run(group, line);
        if accept(status, &output) {
            return output;
        }
        assert!(Instant::now() < deadline, "{line}: exit status {status}\n{output}\n{}", group.logs());
        std::thread::sleep(std::time::Duration::from_millis(200));
    }
}

fn succeeds(group: &Group, line: &str) -> String {
    run_until(group, line, |status, _| status == 0)
}

fn healthy(group: &Group) -> Value {
    serde_json::from_str(&succeeds(group, "status --ensemble --json --config {config}")).expect("JSON")
}

#[test]
fn every_command_takes_tls_and_kerberos_from_the_configuration() {
    need!("ensemble: Kerberos", available());
    let _turn = run_beside_others();
    let group = start_tls_only(Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::FULL));
    assert_eq!(healthy(&group)["can_stop"], json!([1, 2, 3]));
    let home = group.members[0].home().display();
    let second = healthy(&group)["members"][1]["address"].as_str().expect("an address").to_owned();
    for (line, expected) in [
        ("status {config}".to_owned(), "Mode: "),
        ("check --config {config} --against --verbose".to_owned(), "all 3 members have the same addresses"),
        ("shell --config {config} whoami".to_owned(), "sasl: zookeeper"),
        ("shell --config {config} create /a".to_owned(), "Created /a"),
        ("du --live --config {config}".to_owned(), "/a"),
        ("acl can anyone read /a --live --config {config}".to_owned(), "read: yes"),
        (format!("diff {second} {second} --config {{config}}"), ""),
        (format!("backup --config {{config}} --to {home}/backup"), ""),
        (format!("restore --from {home}/backup --subtree /a --to /b --config {{config}}"), "created"),
        ("shell --config {config} deleteall /b".to_owned(), ""),
        ("undelete /b --apply --config {config}".to_owned(), "znodes created: 1"),
    ] {
        let output = succeeds(&group, &line);
        assert!(output.contains(expected), "{line}: {output}");
    }

    let pki = group.site.pki().expect("certificates");
    let keytab = group.site.client_keytab().expect("a keytab");
    let options = format!(
        "--server {second} --tls-ca {} --tls-cert {} --keytab {} --principal alice",
        pki.path("ca.pem").display(),
        pki.path("client.pem").display(),
        keytab.display()
    );
    assert!(succeeds(&group, &format!("shell {options} ls /")).contains("a, b"));
    assert!(
        succeeds(&group, &format!("status --ensemble {options}"))
            .contains("one at a time: member 1, member 2, member 3")
    );
    assert_eq!(run(&group, "status --safe-to-stop 4 --config {config}").0, 2);
    assert!(
        succeeds(&group, &format!("status --member 4={second} --config {{config}}"))
            .contains("has no effect")
    );
    succeeds(&group, &format!("status --member 2={second} --config {{config}}"));
    let (status, output) = run(&group, "status --safe-to-stop 2 --auth-file /nonexistent --config {config}");
    assert!(status != 0 && output.contains("/nonexistent"), "{output}");
}

#[test]
fn top_adds_up_all_members_and_names_a_missing_one() {
    need!("ensemble: Kerberos", available());
    let _turn = run_beside_others();
    let plan = Plan {
        lines: vec![format!("superUser=alice@{REALM}")],
        ..Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::FULL)
    };
    let mut group = start_tls_only(plan);
    healthy(&group);
    run_until(&group, "top --config {config}", |status, output| status == 1 && output.contains("admin role"));
    let keytab = group.site.client_keytab().expect("a keytab").display().to_string();
    let top = format!("top --config {{config}} --keytab {keytab} --principal alice");
    let load: Value = serde_json::from_str(&succeeds(&group, &format!("{top} --json"))).expect("JSON");
    let alice = format!("alice@{REALM}");
    let rows = load["principals"].as_array().expect("rows");
    assert!(rows.iter().any(|row| row["name"] == alice && row["connections"].as_u64() >= Some(3)), "{load}");
    group.members[2].kill();
    run_until(&group, &top, |status, output| {
        status == 1 && output.contains("incomplete: member 3") && output.contains(&alice)
    });
}

#[test]
fn the_access_commands_see_every_member() {
    need!("ensemble: Kerberos", available());
    let _turn = run_beside_others();
    let super_user = format!("superUser=alice@{REALM}");
    let lines = [super_user.as_str(), "policy.survey.path=/", "policy.survey.mode=report"];
    let plan = Plan {
        lines: lines.map(str::to_owned).into(),
        ..Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::FULL)
    };
    let mut group = start_tls_only(plan);
    let second = healthy(&group)["members"][1]["address"].as_str().expect("an address").to_owned();
    succeeds(&group, "shell --config {config} create /a");
    succeeds(&group, &format!("shell --config {{config}} --server {second} create /b"));

    let (status, output) = run(&group, "acl report --config {config}");
    assert!(status == 1 && output.contains("only a super user") && !output.contains("sasl:"), "{output}");
    let keytab = group.site.client_keytab().expect("a keytab").display().to_string();
    let report = format!("acl report --lines --config {{config}} --keytab {keytab} --principal alice");
    let proposed = succeeds(&group, &report);
    assert_eq!(proposed.trim(), "policy.a.path=/a, /b\npolicy.a.all=sasl:zookeeper");

    let can = "acl can bob write /a --live --config {config}";
    let audit = "acl audit /a --live --config {config}";
    assert!(succeeds(&group, can).contains("policy.survey would refuse"));
    assert_eq!(run(&group, audit).0, 1);
    let configs = [0, 2].map(|index| group.members[index].config());
    let [first, third] = configs.each_ref().map(|path| fs::read_to_string(path).expect("zoo.cfg"));
    fs::write(&configs[0], first + &proposed).expect("zoo.cfg");
    fs::write(&configs[1], third.replace("policy.", "#policy.")).expect("zoo.cfg");
    for id in [1, 3] {
        group.member(id).signal(Signal::HUP);
    }
    run_until(&group, can, |status, output| status == 1 && output.contains("refused by policy.a"));
    assert!(succeeds(&group, audit).contains("policies protect 1 znode"));
    run_until(&group, "status --ensemble --config {config}", |status, output| {
        status == 1
            && output.contains("member 2: its access policies differ")
            && output.contains("member 3: it enforces no access policies")
    });
    run_until(&group, &report, |status, output| {
        status == 1 && output.contains("member 3: it records nothing")
    });
}

#[test]
fn silent_and_dead_members_forbid_stopping_another() {
    let _turn = run_beside_others();
    let plan = Plan {
        observers: vec![Kind::Oxkeeper; 3],
        lines: vec!["secondSite.servers=4,5,6".to_owned()],
        ..Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::TLS)
    };
    let mut group = start_tls_only(plan);
    let report = healthy(&group);
    assert_eq!([&report["members"][0]["site"], &report["members"][5]["site"]], ["active", "standby"]);
    succeeds(&group, "status --safe-to-stop 2 --config {config}");

    let silent = if report["leader"] == 3 { 2 } else { 3 };
    group.member(silent).signal(Signal::STOP);
    group.member(6).kill();
    let output = run_until(
        &group,
        "status --json --timeout 2 --safe-to-stop 1 --config {config}",
        |status, output| {
            assert_eq!(status, 1, "{output}");
            serde_json::from_str::<Value>(output).expect("JSON")["can_stop"] == json!([silent, 6])
        },
    );
    assert!(output.contains("are not a quorum") && output.contains("timed out"), "{output}");
    group.member(silent).signal(Signal::CONT);
}

#[test]
fn the_ensemble_view_includes_java_members() {
    need!("ensemble: ZooKeeper 3.9", java::classpath(Kind::Java396));
    let _turn = run_beside_others();
    let group =
        start_tls_only(Plan::of(&[Kind::Oxkeeper, Kind::Java396, Kind::Oxkeeper]).secured(Security::TLS));
    assert_eq!(healthy(&group)["members"][1]["version"], "ZooKeeper 3.9.6");
    succeeds(&group, "status --safe-to-stop 3 --config {config}");
}

#[test]
fn status_reports_other_session_secrets_and_a_member_that_cannot_start_again() {
    let _turn = run_beside_others();
    let mut group = Group::start(&Plan::of(&[Kind::Oxkeeper; 3])).expect("an ensemble");
    let servers =
        group.addresses().iter().zip(1..).map(|(address, id)| format!("{id}={address}")).collect::<Vec<_>>();
    let status = format!("status --config {{config}} --member {}", servers.join(","));
    succeeds(&group, &status);
    let member = group.member(3);
    let (config, secret) = (member.config(), member.home().join("secret"));
    let original = fs::read_to_string(&config).expect("zoo.cfg");
    fs::write(&secret, "a".repeat(32)).expect("a secret");
    fs::write(&config, format!("{original}\nsessionSecret.file={}\n", secret.display())).expect("zoo.cfg");
    member.signal(Signal::HUP);
    let output = run_until(&group, &status, |status, _| status == 1);
    assert_eq!(output.matches("session secrets do not match").count(), 1, "{output}");

    fs::write(&config, format!("{original}\naccess.deny.a=hbase\n")).expect("zoo.cfg");
    group.member(3).signal(Signal::HUP);
    let stop = |id: u64| format!("{status} --safe-to-stop {id}");
    run_until(&group, &stop(3), |status, output| status == 1 && output.contains("may not start again"));
    succeeds(&group, &stop(2));

    group.member(3).kill();
    run_until(&group, &status, |status, _| status == 1);
    assert!(succeeds(&group, &format!("{status} --adding 3")).contains("being added"));
}

//! Compares the names, order and types of the fields of every admin command with Java ZooKeeper's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use oxkeeper::admin::Command;
use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::types::{Acl, CreateMode};
use serde_json::Value;

use crate::admin::http::{Response, get, request, start};
use crate::need;
use crate::support::{Kind, Spec};

/// Gives every command something to report: a session with an ephemeral znode and watches, and enough writes
/// for the server to record a tree digest.
pub fn populate(servers: &str) -> Blocking {
    let config = ClientConfig::new(servers).expect("an address").timeout(Duration::from_secs(30));
    let (session, _) = Blocking::connect(config).expect("a session");
    let client = session.client();
    session.wait(async {
        client.create("/e", Some(b"x"), &[Acl::open()], CreateMode::Ephemeral).await.expect("created");
        client.exists("/watched", true).await.expect("answered");
        for _ in 0..140 {
            client.set("/e", Some(b"y"), -1).await.expect("set");
        }
        client.get("/e", true).await.expect("answered");
    });
    session
}

/// JSON objects whose keys are session ids, paths or times. Only one entry of each is compared.
const KEYED: [&str; 5] = [
    "expiry_time_to_session_ids",
    "session_id_to_ephemeral_paths",
    "session_id_to_watched_paths",
    "path_to_session_ids",
    "current_config",
];

/// Describes the structure and the types of a JSON value, without its content.
pub fn shape(name: &str, value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(_) => "bool".to_owned(),
        Value::Number(n) if n.is_f64() => "double".to_owned(),
        Value::Number(_) => "int".to_owned(),
        Value::String(_) => "text".to_owned(),
        Value::Array(all) => format!("[{}]", all.first().map(|one| shape(name, one)).unwrap_or_default()),
        Value::Object(fields) if KEYED.contains(&name) => {
            let full = fields.iter().find(|(_, value)| value.as_array().is_none_or(|all| !all.is_empty()));
            let one = full.map(|(key, value)| {
                let key = if key.parse::<i64>().is_ok() { "number" } else { "text" };
                format!("{key}: {}", shape("", value))
            });
            format!("{{{}}}", one.unwrap_or_default())
        }
        Value::Object(fields) => {
            // Java orders the fields of a bean by reflection, which is not stable, so sort them.
            let each: BTreeMap<_, _> =
                fields.iter().map(|(name, value)| (name, shape(name, value))).collect();
            format!("{each:?}")
        }
    }
}

/// Returns whether a field is left out of the comparison. That applies to JVM-specific fields, and to metrics
/// whose names depend on the workload, which the metrics tests cover.
fn is_ignored_field(name: &str) -> bool {
    let keyed = ["_per_namespace", "_learner_handler_qp_", "_ack_latency"];
    name.contains("jvm_") || name.starts_with("java.") || keyed.iter().any(|part| name.contains(part))
}

/// Lists the differences between Oxkeeper's response and Java's.
pub fn differences(command: Command, java: &Response, ox: &Response) -> Vec<String> {
    let name = command.name();
    let mut found = Vec::new();
    if java.status != ox.status || java.header("content-type") != ox.header("content-type") {
        found.push(format!("{name}: {:?} and {:?}", java.head, ox.head));
    }
    let of_java = java.fields();
    let of_ox = ox.fields();
    let free = matches!(command, Command::Monitor | Command::Environment | Command::SystemProperties);
    if free {
        let have: BTreeSet<&String> = of_ox.iter().collect();
        let keyed = |field: &str| command == Command::SystemProperties && !field.starts_with("zookeeper.");
        let missing =
            of_java.iter().filter(|field| !have.contains(field) && !is_ignored_field(field) && !keyed(field));
        found.extend(missing.map(|field| format!("{name}: {field} is missing")));
        if of_ox.last().map(String::as_str) != Some("error") {
            found.push(format!("{name}: the last field is {:?}", of_ox.last()));
        }
        return found;
    }
    if of_java != of_ox {
        found.push(format!("{name}: fields {of_java:?} and {of_ox:?}"));
    }
    let of_java = shape("", &java.json());
    let of_ox = shape("", &ox.json());
    if of_java != of_ox {
        found.push(format!("{name}: shapes\n  {of_java}\n  {of_ox}"));
    }
    found
}

/// The commands to compare with Java: all GET commands except `snapshot`, which requires authentication, and
/// `usage`, which Java does not have.
pub fn compared_commands() -> impl Iterator<Item = Command> {
    let others = [Command::Snapshot, Command::Usage];
    Command::ALL.iter().copied().filter(move |c| !c.is_post() && !others.contains(c))
}

#[test]
fn every_command_answers_with_javas_fields() {
    need!("admin: Java's commands", crate::support::java::installed(Kind::Java396));
    let (java, java_port) = start(Kind::Java396, Spec::new()).unwrap();
    let (ox, ox_port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let _sessions = [populate(&java.address()), populate(&ox.address())];
    let mut found = Vec::new();
    for command in compared_commands() {
        for name in command.names() {
            let target = match command {
                Command::SetTraceMask => format!("/commands/{name}?traceMask=306"),
                _ => format!("/commands/{name}"),
            };
            found.extend(differences(command, &get(java_port, &target), &get(ox_port, &target)));
        }
    }
    for odd in ["nonsense", "stmk", "stmk?traceMask=x", "Ruok", "snapshot", "ruok/"] {
        let java = get(java_port, &format!("/commands/{odd}"));
        let ox = get(ox_port, &format!("/commands/{odd}"));
        if (java.status, java.text()) != (ox.status, ox.text()) {
            found.push(format!("{odd}: {} {} and {} {}", java.status, java.text(), ox.status, ox.text()));
        }
    }
    let links = |port| get(port, "/commands/").text().lines().map(str::to_owned).collect::<BTreeSet<_>>();
    let java = links(java_port);
    let ox = links(ox_port);
    found.extend(java.difference(&ox).map(|line| format!("no link {line}")));
    let beyond: Vec<&String> = ox
        .difference(&java)
        .filter(|line| !line.contains("shed_connections") && !line.contains("usage"))
        .collect();
    assert_eq!(beyond, Vec::<&String>::new());
    assert_eq!(found, Vec::<String>::new(), "{}", found.join("\n"));
}

#[test]
fn commands_report_and_change_the_server_state() {
    let (server, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let session = populate(&server.address());
    let json = |command: &str| get(port, &format!("/commands/{command}")).json();
    let id = json("cons")["connections"][0]["session_id"].as_i64().expect("a session");
    assert_eq!(json("wchp")["path_to_session_ids"]["/e"][0], id);
    assert_eq!(json("dump")["session_id_to_ephemeral_paths"][id.to_string()][0], "/e");
    assert_eq!(json("wchs")["num_connections"], 1);
    assert_eq!(json("hash")["digests"][0]["zxid"], 128);
    assert!(json("mntr")["znode_count"].as_i64().expect("a number") >= 6);
    let used = json("usage?path=/zookeeper&depth=1&top=5");
    assert_eq!(
        (&used["path"], &used["znodes"], &used["below"]),
        (&"/zookeeper".into(), &3.into(), &Value::Array(vec![]))
    );
    assert!(json("usage?path=/none")["error"].as_str().expect("a reason").contains("/none"));
    assert!(json("usage?depth=0")["error"].as_str().expect("a reason").contains("from 1 to"));
    assert!(json("srvr")["server_stats"]["packets_received"].as_i64().expect("a number") > 100);
    assert_eq!(json("srst")["error"], Value::Null);
    assert!(json("srvr")["server_stats"]["packets_received"].as_i64().expect("a number") < 50);
    assert_eq!(json("stmk?traceMask=7")["tracemask"], 7);
    let shed = request(port, "POST", "/commands/shed", &[], b"{\"percentage\": 100}");
    assert_eq!((shed.status, &shed.json()["connections_shed"]), (200, &Value::from(1)), "{}", shed.text());
    // This must come after `shed`. The connection of a four-letter word can remain registered after its
    // reply, and would then be shed too.
    assert_eq!(server.ask("gtmk"), "7", "the four-letter word reports the same mask");
    crate::support::wait::eventually("the client comes back and its session lives on", || {
        session.wait(session.client().exists("/e", false)).is_ok_and(|stat| stat.is_some())
    });
    assert_eq!(request(port, "POST", "/commands/shed", &[], b"{}").status, 400);
}

#[test]
fn health_probes_report_a_serving_server() {
    let (server, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    for (path, word) in [("/livez", "alive\n"), ("/readyz", "standalone\n"), ("/leaderz", "standalone\n")] {
        assert_eq!((get(port, path).status, get(port, path).text()), (200, word.to_owned()), "{path}");
    }
    assert_eq!(request(port, "HEAD", "/readyz", &[], &[]).status, 200);
    assert_eq!(server.ask("ruok"), "imok");
}

#[test]
fn startup_fails_if_the_configured_admin_port_is_in_use() {
    let (first, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let spec = crate::admin::http::with_admin(Spec::new(), port);
    let mut second = crate::support::Server::launch(Kind::Oxkeeper, &spec).expect("launched");
    let status = second.process().wait(Duration::from_secs(60)).expect("it ends");
    assert_eq!(status.code(), Some(4), "{}", second.log());
    assert!(second.log().contains("admin.serverPort"), "{}", second.log());
    assert_eq!(first.ask("ruok"), "imok");
}

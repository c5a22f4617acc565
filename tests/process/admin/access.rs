//! Tests groups, policies, `access.deny`, reloaded roles and wrong passwords.

use oxkeeper_core::auth::generate_digest;
use oxkeeper_core::config::settings::DigestAlgorithm;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::OpCode;
use rustix::process::Signal;

use crate::admin::http::{Response, get, request, start};
use crate::support::digest_md5::Answer;
use crate::support::dirs::Dir;
use crate::support::raw_client::Wire;
use crate::support::wait::eventually;
use crate::support::{Kind, Server, Spec};

const CONF: &str = "/commands/conf";

fn id(credentials: &str) -> String {
    format!("digest:{}", generate_digest(DigestAlgorithm::Sha1, credentials))
}

fn ask(port: u16, credentials: &str, target: &str) -> Response {
    request(port, "GET", target, &[("authorization", &format!("digest {credentials}"))], &[])
}

/// Reloads the server with `lines` in place of those of the previous call.
fn reload(server: &mut Server, lines: &str) {
    const MARK: &str = "\n# added\n";
    let config = std::fs::read_to_string(server.config()).unwrap();
    std::fs::write(server.config(), format!("{}{MARK}{lines}\n", config.split(MARK).next().unwrap()))
        .unwrap();
    let reloads = |server: &Server| server.log().matches("now in effect").count();
    let before = reloads(server);
    server.process().signal(Signal::HUP);
    eventually("the reload is complete", || reloads(server) > before);
}

#[test]
fn a_reload_gives_and_takes_roles() {
    let (mut server, port) = start(Kind::Oxkeeper, Spec::new()).unwrap();
    assert_eq!(get(port, CONF).status, 200);
    let role = format!("admin.auth.read.1=group:ops\naccess.group.ops={}", id("ann:a"));
    for (lines, expected) in [
        (role.clone(), [200, 403, 401]),
        (format!("{role}\naccess.deny.left=group:ops"), [403, 403, 401]),
        (format!("{role}\naccess.deny.host=ip:127.0.0.1"), [403, 403, 403]),
        (format!("{role}, world:anyone"), [403, 403, 401]),
        (format!("admin.auth.read.1={}", id("bob:b")), [403, 200, 401]),
        (String::new(), [403, 403, 401]),
    ] {
        reload(&mut server, &lines);
        let replies = [ask(port, "ann:a", CONF), ask(port, "bob:b", CONF), get(port, CONF)];
        assert_eq!(replies.map(|reply| reply.status), expected, "{lines}");
        assert_eq!(get(port, "/commands/ruok").status, 200);
    }
}

#[test]
fn the_console_obeys_policies() {
    let (mut server, port) = start(Kind::Oxkeeper, Spec::new()).unwrap();
    let mut client = Wire::connect(server.port(), 30_000).unwrap();
    for path in ["/app", "/app/payroll"] {
        assert_eq!(client.create(path, b"salaries", 0).unwrap(), 0);
    }
    reload(&mut server, &format!("policy.app.path=/app\npolicy.app.read={}, ip:127.0.0.1", id("ann:a")));
    for (query, secret) in [("path=/app", "salaries"), ("path=/app", "payroll"), ("find=payr", "payroll")] {
        let sees = |user: &str| ask(port, user, &format!("/console/tree?{query}")).text().contains(secret);
        assert_eq!(["ann:a", "bob:b"].map(sees), [true, false], "{query}");
    }
}

#[test]
fn wrong_passwords_slow_down_only_their_user() {
    let spec = Spec::new()
        .cfg(&format!("admin.auth.read.1={}", id("ann:a")))
        .cfg(&format!("admin.auth.read.2={}", id("bob:b")));
    let (_server, port) = start(Kind::Oxkeeper, spec).unwrap();
    let is_throttled = |credentials: &str| ask(port, credentials, CONF).status == 429;
    assert!((0..500).any(|_| is_throttled("ann:wrong") && is_throttled("ann:a")));
    assert!((0..50).all(|_| ask(port, "bob:b", CONF).status == 200));
    eventually("the right password works again", || ask(port, "ann:a", CONF).status == 200);
}

fn log_in(server: &Server, user: &str) -> Wire {
    let mut wire = Wire::connect(server.port(), 30_000).unwrap();
    let mut send = |token: &[u8]| {
        let reply = wire.ask(OpCode::Sasl, |w| {
            w.buffer(Some(token));
        });
        reply.unwrap()
    };
    let first = send(b"");
    let challenge = Reader::new(&first.body).buffer().unwrap().unwrap();
    assert_eq!(send(&Answer::to(challenge, user, "pw").token()).err, 0);
    wire
}

#[test]
fn system_groups_apply_to_connected_and_new_clients() {
    let home = Dir::new("groups");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let users = r#"user_root="pw" user_daemon="pw" user_bob="pw""#;
    let jaas = home.write("jaas.conf", &format!("Server {{ {module} {users}; }};\n"));
    let spec = Spec::new()
        .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
    let mut server = Server::start(Kind::Oxkeeper, &spec).unwrap();
    let mut root = log_in(&server, "root");
    reload(&mut server, "policy.app.path=/app\npolicy.app.all=group:root, group:daemon");
    assert_eq!(root.create("/app", b"", 0).unwrap(), 0);
    assert_eq!(log_in(&server, "daemon").create("/app/a", b"", 0).unwrap(), 0);
    let mut bob = log_in(&server, "bob");
    assert_eq!(bob.create("/app/b", b"", 0).unwrap(), -102);

    reload(&mut server, "limit.few.who=group:root\nlimit.few.sessions=1");
    assert!(root.get("/app").is_ok());
    assert!(log_in(&server, "root").get("/app").is_err());
    assert!(log_in(&server, "bob").get("/app").is_ok());

    reload(&mut server, "access.deny.left=group:root");
    assert!(root.get("/app").is_err());
    assert!(bob.get("/app").is_ok());
}

//! Tests how reloads of policies and deny rules affect connected clients, and what a slow directory does.
//!
//! `OXKEEPER_BYSTANDERS` sets the number of other connections that are open while a principal is denied.

use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use oxkeeper_core::proto::{OpCode, Request, SetWatches, xid};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};

use crate::support::digest_md5::Answer;
use crate::support::dirs::Dir;
use crate::support::raw_client::Wire;
use crate::support::wait::eventually;
use crate::support::{Server, Spec, ox};

/// Long enough that no session expires during a test.
const TIMEOUT_MS: i32 = 3_600_000;
const PASSWORD: &str = "a secret";
const EPHEMERAL: i32 = 1;
const NO_AUTH: i32 = -102;
const AUTH_FAILED: i32 = -115;

/// A server with the users `ann`, `bob` and `root`.
struct Fixture {
    server: Server,
    /// The contents of zoo.cfg without any access rules.
    config: String,
    _jaas: Dir,
}

impl Fixture {
    fn start() -> Fixture {
        Fixture::start_in(Dir::new("access"), Spec::new())
    }

    /// `dir` is made readable to the server.
    fn start_in(dir: Dir, spec: Spec) -> Fixture {
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let users = format!("user_ann=\"{PASSWORD}\" user_bob=\"{PASSWORD}\" user_root=\"{PASSWORD}\"");
        let jaas = dir.write("jaas.conf", &format!("Server {{ {module} {users}; }};\n"));
        let spec = spec
            .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
            .cfg(&format!("maxSessionTimeout={TIMEOUT_MS}"))
            .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()))
            .flag("-Dzookeeper.fips-mode=false");
        let server = ox::start(&spec).unwrap();
        let config = std::fs::read_to_string(server.config()).unwrap();
        Fixture { server, config, _jaas: dir }
    }

    /// Replaces the access rules and waits for the reload. Returns the time at which the signal was sent.
    fn reload(&mut self, rules: &[&str]) -> Instant {
        let before = self.server.log().matches("reloaded").count();
        std::fs::write(self.server.config(), format!("{}{}\n", self.config, rules.join("\n"))).unwrap();
        let signalled = Instant::now();
        self.server.process().signal(Signal::HUP);
        eventually("the reload", || self.server.log().matches("reloaded").count() > before);
        signalled
    }

    fn connect(&self) -> Wire {
        Wire::connect(self.server.port(), TIMEOUT_MS).unwrap()
    }

    fn resume(&self, client: &Wire) -> Wire {
        Wire::resume(self.server.port(), TIMEOUT_MS, client.session, client.password).unwrap()
    }

    fn connect_as(&self, user: &str) -> Wire {
        let mut client = self.connect();
        assert_eq!(authenticate(&mut client, user), 0, "{user}");
        client
    }
}

/// Returns the error code with which the SASL exchange ends.
fn authenticate(client: &mut Wire, user: &str) -> i32 {
    let mut send = |token: &[u8]| client.ask(OpCode::Sasl, |w| w.buffer(Some(token))).unwrap();
    let challenge = send(b"");
    send(&Answer::to(&challenge.body[4..], user, PASSWORD).token()).err
}

/// Returns the number of other connections, after making room for their file descriptors.
fn prepare_bystanders() -> usize {
    let Ok(count) = std::env::var("OXKEEPER_BYSTANDERS") else { return 50 };
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    count.parse().expect("OXKEEPER_BYSTANDERS is a number")
}

/// Reads `path` until the connection closes, and returns the time of the last successful reply.
fn read_until_closed(client: &mut Wire, path: &str) -> Instant {
    let start = Instant::now();
    let mut last = start;
    while let Ok(data) = client.get(path) {
        assert!(data.is_some(), "a read failed on an open connection");
        assert!(start.elapsed() < Duration::from_secs(120), "the connection stays open");
        last = Instant::now();
    }
    last
}

#[test]
fn a_reload_changes_a_policy_unless_it_has_an_error() {
    const PATH: &str = "policy.app.path=/app";
    const ANN: &str = "policy.app.all=sasl:ann";
    const BOB: &str = "policy.app.all=sasl:bob";
    let mut fixture = Fixture::start();
    let mut clients = [fixture.connect_as("ann"), fixture.connect_as("bob")];
    assert_eq!(clients[0].create("/app", b"", 0).unwrap(), 0);
    let mut expect = |rules: &[&str], codes: [i32; 2]| {
        fixture.reload(rules);
        for (client, code) in clients.iter_mut().zip(codes) {
            assert_eq!(client.create("/app/n", b"", 0).unwrap(), code, "{rules:?}");
            assert_eq!(client.delete("/app/n").unwrap(), code, "{rules:?}");
            assert_eq!(client.get("/app").unwrap().is_some(), code == 0, "{rules:?}");
        }
    };
    expect(&[PATH, ANN, "policy.app.mode=report"], [0, 0]);
    expect(&[PATH, ANN], [0, NO_AUTH]);
    for mistake in
        ["policy.app.mode=off", "policy.app.reed=sasl:ann", "policy.other.path=/b/", "access.deny.a=ann"]
    {
        expect(&[PATH, BOB, mistake], [0, NO_AUTH]);
    }
    expect(&[PATH, BOB], [NO_AUTH, 0]);
    expect(&[], [0, 0]);
    fixture.server.logged("the previous settings stay in effect");
}

#[test]
fn a_denied_principal_is_cut_off_and_the_others_stay() {
    let count = prepare_bystanders();
    let mut fixture = Fixture::start();
    let mut bystanders: Vec<Wire> = (0..count).map(|_| fixture.connect()).collect();
    let mut ann = fixture.connect_as("ann");
    let mut busy = fixture.connect_as("bob");
    let mut idle = fixture.connect_as("bob");
    for (client, path) in [(&mut ann, "/ann"), (&mut busy, "/busy"), (&mut idle, "/idle")] {
        assert_eq!(client.create(path, b"x", EPHEMERAL).unwrap(), 0);
    }

    let delay = thread::scope(|scope| {
        let reader = scope.spawn(|| read_until_closed(&mut busy, "/ann"));
        let signalled = fixture.reload(&["access.deny.leaked=sasl:bob"]);
        reader.join().unwrap().saturating_duration_since(signalled)
    });
    println!("with {count} other connections, the last successful request came {delay:?} after SIGHUP");

    assert_eq!(idle.reply().err().map(|error| error.kind()), Some(std::io::ErrorKind::UnexpectedEof));
    eventually("only bob's ephemerals are deleted", || ann.children("/").unwrap() == ["ann", "zookeeper"]);
    for client in [&busy, &idle] {
        assert_eq!(fixture.resume(client).session, 0, "the session has ended");
    }
    assert_eq!(authenticate(&mut fixture.connect(), "bob"), AUTH_FAILED);
    bystanders.push(fixture.connect_as("ann"));
    for client in &mut bystanders {
        assert!(client.get("/ann").unwrap().is_some());
    }

    fixture.reload(&[]);
    assert_eq!(fixture.connect_as("bob").create("/busy", b"", EPHEMERAL).unwrap(), 0);
}

/// C source of an `LD_PRELOAD` library that delays the lookup of a user's groups until the file `GATE` exists.
const SLOW_DIRECTORY: &str = r"
#include <unistd.h>
int getgrouplist(const char *user, gid_t primary, gid_t *groups, int *count) {
    for (int i = 0; i < 12000 && access(GATE, F_OK) != 0; i++) usleep(10000);
    groups[0] = primary;
    return *count = 1;
}
";

#[test]
fn a_missed_event_is_sent_when_a_slow_directory_has_answered() {
    let dir = Dir::new("slow-directory");
    let [library, gate] = ["slow.so", "gate"].map(|name| dir.path().join(name).display().to_string());
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", &format!("-DGATE={gate:?}"), "-o", &library]);
    assert!(cc.arg(dir.write("slow.c", SLOW_DIRECTORY)).status().unwrap().success());
    let spec = Spec { env: vec![("LD_PRELOAD".to_owned(), library)], ..Spec::new() };
    let fixture = Fixture::start_in(dir, spec.cfg("policy.app.path=/app").cfg("policy.app.all=group:root"));
    let mut client = fixture.connect_as("root");
    let watches = SetWatches {
        relative_zxid: 0,
        data: vec!["/app/lock".into()],
        exist: Vec::new(),
        child: Vec::new(),
        persistent: Vec::new(),
        recursive: Vec::new(),
    };
    let reply = client.request(OpCode::SetWatches, &Request::SetWatches(watches)).unwrap();
    assert_ne!(reply.xid, xid::NOTIFICATION);
    assert_eq!(client.create("/app", b"", 0).unwrap(), NO_AUTH);
    std::fs::write(gate, "").unwrap();
    let event = client.reply().unwrap();
    assert!(event.xid == xid::NOTIFICATION && event.body.ends_with(b"/app/lock"));
    assert_eq!(client.create("/app", b"", 0).unwrap(), 0);
}

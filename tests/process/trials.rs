//! Tests `oxkeeper trial`, and the plan's comparison of TLS settings, against the clients of a running server.

use std::fs;
use std::path::Path;
use std::time::Duration;

use oxkeeper::client::Blocking;
use oxkeeper_core::error::Code;
use oxkeeper_core::jute::Writer;
use oxkeeper_core::proto::{MULTI_END, OpCode};
use serde_json::{Value, json};

use crate::support::dirs::Dir;
use crate::support::pki::{Authority, Pki};
use crate::support::raw_client::{Wire, create_record};
use crate::support::wait::eventually;
use crate::support::{Server, Spec, ox, process};

/// Long enough that no session expires during a test.
const TIMEOUT_MS: i32 = 3_600_000;
const READER: &str = "an anonymous client at 127.0.0.1";
const CERTIFIED: &str = "x509:CN=client at 127.0.0.1";

struct Trial {
    server: Server,
    home: Dir,
}

fn run(words: &[&str]) -> (i32, String) {
    let (status, output) = process::run(ox::command(words), None, Duration::from_secs(90)).unwrap();
    (status.code().unwrap(), output)
}

impl Trial {
    fn start(spec: Spec) -> Trial {
        let server = ox::start(&spec.cfg(&format!("maxSessionTimeout={TIMEOUT_MS}"))).unwrap();
        Trial { server, home: Dir::new("trial") }
    }

    fn config(&self) -> &str {
        self.server.config().to_str().unwrap()
    }

    fn step(&self, step: &str, options: &[&str]) -> (i32, String) {
        let baseline = self.home.path().join("before");
        run(&[&["trial", step, self.config(), "--baseline", baseline.to_str().unwrap()], options].concat())
    }

    fn await_long_sessions(&self, count: usize) {
        eventually("the sessions count", || {
            let counts: Value =
                serde_json::from_str(&run(&["trial", "counts", self.config(), "--json"]).1).unwrap();
            let clients = counts["clients"].as_array().unwrap().iter();
            clients.filter(|client| client["work"]["last_settled_ms"] != 0).count() >= count
        });
    }

    fn begin(&self, long_sessions: usize) {
        self.await_long_sessions(long_sessions);
        assert_eq!(self.step("begin", &[]).0, 0);
    }

    fn with(&self, lines: &str) -> String {
        format!("{}\n{lines}\n", fs::read_to_string(self.config()).unwrap())
    }

    fn reload(&mut self, lines: &str) {
        fs::write(self.config(), self.with(lines)).unwrap();
        let (code, output) = run(&["reload", "--pid", &self.server.process().pid().to_string()]);
        assert_eq!(code, 0, "{output}");
    }

    #[track_caller]
    fn verdict(&self, status: i32) -> Value {
        let (code, output) = self.step("judge", &["--json"]);
        assert_eq!(code, status, "{output}");
        serde_json::from_str(&output).unwrap()
    }

    #[track_caller]
    fn expect_plan(&self, lines: &str, files: &[(&Path, &str)], status: i32, text: &str) {
        let draft = Dir::new("plan");
        for (path, contents) in [(self.server.config(), &*self.with(lines))].iter().chain(files) {
            let file = draft.path().join(path.strip_prefix("/").unwrap());
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, contents).unwrap();
        }
        let (code, output) = run(&["check", self.config(), "--changes-to", draft.path().to_str().unwrap()]);
        assert!(code == status && output.contains(text), "{code}: {output}");
    }

    fn status(&self) -> String {
        run(&["status", "--ensemble", "--server", &self.server.address()]).1
    }
}

fn read(wire: &mut Wire, path: &str) -> i32 {
    let record = |w: &mut Writer<'_, Vec<u8>>| {
        w.string(Some(path));
        w.bool(false);
    };
    wire.ask(OpCode::GetData, record).unwrap().err
}

#[test]
fn a_policy_is_harm_only_where_the_previous_settings_allowed_the_request() {
    let mut trial = Trial::start(Spec::new().cfg("policy.old.path=/closed\npolicy.old.all=ip:192.0.2.9"));
    let mut reader = Wire::connect(trial.server.port(), TIMEOUT_MS).unwrap();
    assert_eq!(reader.create("/hbase", b"", 0).unwrap(), 0);
    assert_eq!(trial.step("judge", &[]).0, 2);
    trial.begin(1);

    trial.reload("policy.new.path=/new\npolicy.new.all=ip:192.0.2.9");
    assert_eq!(trial.verdict(0)["worked"], json!([]));
    assert_eq!([read(&mut reader, "/closed"), read(&mut reader, "/hbase")], [Code::NoAuth.number(), 0]);
    assert_eq!(trial.verdict(0)["worked"], json!([READER]));
    assert!(trial.status().contains("has refused 1 request because of a policy"), "{}", trial.status());

    trial.reload("policy.hbase.path=/hbase\npolicy.hbase.all=ip:192.0.2.9");
    assert_eq!(read(&mut reader, "/hbase"), Code::NoAuth.number());
    assert_eq!(trial.step("begin", &[]).0, 0, "a second baseline must not replace the first");
    let verdict = trial.verdict(1);
    assert_eq!((&verdict["harms"][0]["client"], &verdict["worked"]), (&json!(READER), &json!([])));
    let text = trial.step("judge", &[]).1;
    assert!(text.contains("(NoAuth for /hbase); this depends on policy.hbase.all"), "{text}");
}

#[test]
fn a_size_limit_is_refused_below_the_present_use_and_is_harm_in_a_multi() {
    let mut trial = Trial::start(Spec::new());
    let mut writer = Wire::connect(trial.server.port(), TIMEOUT_MS).unwrap();
    writer.add_auth("digest", b"rm:hunter2").unwrap();
    assert_eq!(writer.create("/rm", &[0; 100], 0).unwrap(), 0);
    trial.begin(1);
    let limit = |bytes: u32| format!("limit.rm.path=/rm\nlimit.rm.stored={bytes}");
    trial.expect_plan(&limit(99), &[], 1, "limit.rm.stored=99 is below the present 100 bytes of /rm");
    trial.expect_plan(&limit(100), &[], 0, "nothing is refused");
    trial.expect_plan("DigestAuthenticationProvider.digestAlg=SHA-256", &[], 1, "would no longer match");

    trial.reload(&limit(100));
    let header = |w: &mut Writer<'_, Vec<u8>>, kind: i32| {
        w.i32(kind);
        w.bool(kind == MULTI_END);
        w.i32(-1);
    };
    let multi = |w: &mut Writer<'_, Vec<u8>>| {
        header(w, OpCode::Create.number());
        create_record(w, "/rm/app", b"x", 0);
        header(w, MULTI_END);
    };
    writer.ask(OpCode::Multi, multi).unwrap();
    let harm = &trial.verdict(1)["harms"][0];
    assert_eq!((&harm["client"], &harm["kind"]), (&json!("digest:rm at 127.0.0.1"), &json!("quota")));
}

fn start_with_tls(pki: &Pki) -> (Trial, Blocking) {
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let trial = Trial::start(spec.cfg("ssl.clientAuth=want"));
    let client =
        Blocking::connect(pki.config("client.pem", port).timeout(Duration::from_secs(600))).unwrap().0;
    (trial, client)
}

#[test]
fn a_moved_client_shows_a_certificate_that_it_does_not_trust() {
    let pki = Pki::new();
    let (mut trial, client) = start_with_tls(&pki);
    trial.begin(1);
    let other = Authority::new("another authority");
    let report = |trial: &mut Trial, issuer: &Authority, serial| {
        pki.write("server.pem", &issuer.issue("server", serial, |_| ()));
        trial.reload("");
        trial.verdict(0)["moves"].clone()
    };
    assert_eq!(report(&mut trial, &pki.ca, 2), "none");
    assert_eq!(report(&mut trial, &other, 3), "all");

    assert_eq!(trial.step("move", &["--most", "0"]), (0, "moved 0 TLS connections\n".to_owned()));
    assert_eq!(trial.step("move", &[]), (0, format!("{CERTIFIED}\nmoved 1 TLS connection\n")));
    eventually("the handshake fails", || trial.step("judge", &[]).0 == 1);
    let harm = &trial.verdict(1)["harms"][0];
    assert_eq!((&harm["client"], &harm["settings"]), (&json!(CERTIFIED), &json!(["the key store"])));

    // A handshake with the wrong certificate may fail just after its replacement, so only the next renewal is judged.
    pki.write("server.pem", &pki.ca.issue("server", 4, |_| ()));
    trial.reload("");
    eventually("the session returns", || client.wait(client.client().exists("/", false)).is_ok());
    assert_eq!(report(&mut trial, &pki.ca, 5), "none");
    client.wait(client.client().exists("/", false)).unwrap();
    assert_eq!(trial.verdict(0)["worked"], json!([CERTIFIED]));
}

#[test]
fn the_plan_verifies_the_stores_as_the_server_and_its_clients_would() {
    let pki = Pki::new();
    let (trial, _client) = start_with_tls(&pki);
    trial.await_long_sessions(1);
    let [keys, trust] = ["server.pem", "ca.pem"].map(|name| pki.path(name));
    let other = Authority::new("another authority").pem;
    trial.expect_plan("", &[(&trust, &other)], 1, "would reject a client's certificate");
    trial.expect_plan("", &[(&trust, &(other + &pki.ca.pem))], 0, "nothing is refused");
    trial.expect_plan("ssl.clientAuth=none", &[], 1, "would take away the only identity");
    trial.expect_plan("ssl.clientAuth=need\nssl.enabledProtocols=TLSv1.2", &[], 0, "nothing is refused");
    let list = pki.write("ca.crl", &pki.ca.revoke(7));
    trial.expect_plan(&format!("ssl.crlPath={}", list.display()), &[], 0, "a revocation list disconnects");

    let name = rcgen::SanType::DnsName("zk2.example.com".try_into().unwrap());
    let of_other_host = pki.ca.issue("zk2", 2, |params| params.subject_alt_names = vec![name]);
    trial.expect_plan("snapCount=5000", &[(&keys, &of_other_host)], 1, "it is for zk2.example.com");
    trial.expect_plan("", &[(&keys, &pki.ca.issue("server", 3, |_| ()))], 0, "nothing is refused");
}

#[test]
fn status_warns_of_a_refused_handshake_but_not_of_a_probe() {
    let pki = Pki::new();
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let trial = Trial::start(spec);
    assert!(Wire::connect(port, TIMEOUT_MS).is_err());
    assert!(!trial.status().contains("handshake"));
    pki.write("stranger.pem", &Authority::new("the authority").issue("stranger", 9, |_| ()));
    let _stranger = Blocking::start(pki.config("stranger.pem", port)).unwrap();
    eventually("the warning", || trial.status().contains("whose handshake has failed"));
}

#[test]
fn a_baseline_without_counts_makes_the_verdict_incomplete() {
    let mut trial = Trial::start(Spec::new());
    assert_eq!(trial.step("begin", &["--without-counts"]).0, 0);
    trial.reload("maxClientCnxns=50");
    let verdict = trial.verdict(0);
    assert_eq!((&verdict["changed"][0], &verdict["is_complete"]), (&"maxClientCnxns".into(), &false.into()));
}

//! Checks that doctor reports sessions whose Kerberos tickets have expired, and sessions that never
//! authenticated.

use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::doctor::report::{DoctorReport, doctor};
use crate::need;
use crate::support::kdc::Realm;
use crate::support::{Spec, ox, skip};

const SERVICE: &str = "zookeeper/localhost";
/// How long to wait for doctor to report an expected state.
const LIMIT: Duration = Duration::from_secs(60);

/// An `oxkeeper shell` process that waits for input and therefore keeps its session open.
struct Shell(Child);

impl Shell {
    fn start(env: &[(String, String)], args: &[&str]) -> Shell {
        let mut command: Command = ox::command(&["shell"]);
        command.args(args).envs(env.iter().map(|(n, v)| (n, v)));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Shell(command.spawn().expect("a shell"))
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = self.0.kill(); // the shell may have exited already
        let _ = self.0.wait();
    }
}

/// Runs doctor repeatedly until its output contains `text`.
fn doctor_until(env: &[(String, String)], args: &[&str], text: &str) -> DoctorReport {
    let deadline = Instant::now() + LIMIT;
    loop {
        let diagnosis = doctor(env, args);
        if diagnosis.text().contains(text) {
            return diagnosis;
        }
        assert!(Instant::now() < deadline, "doctor never printed {text:?}:\n{}", diagnosis.text());
        sleep(Duration::from_millis(200));
    }
}

/// Cases 14 and 11, diagnosed on the server side.
#[test]
fn sessions_that_outlive_their_tickets_and_sessions_without_a_login() {
    need!("doctor: sessions", skip::root());
    let realm = need!("doctor: sessions", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&[SERVICE]).unwrap();
    let clients = realm.keytab(&["alice"]).unwrap();
    let socket = realm.path("rescue.sock");
    let spec = Spec::new()
        .cfg(&format!("kerberos.keytab={}", keytab.display()))
        .cfg(&format!("java.security.krb5.conf={}", realm.krb5_conf().display()))
        .cfg(&format!("rescue.socket={}", socket.display()));
    let server = ox::start(&spec).expect("a server");
    let env = realm.env();
    let config = server.config().display().to_string();
    let at = server.address();
    let look = ["sessions", "--config", config.as_str()];
    doctor(&env, &look).assert_healthy();

    let log_in = |cache: &std::path::Path| {
        let cache = format!("FILE:{}", cache.display());
        let args = ["-server", &at, "--ccache", &cache, "--server-principal", SERVICE];
        Shell::start(&env, &args)
    };
    let long = realm.kinit_keytab("alice", &clients, &[]).unwrap();
    let lives = log_in(&long);
    doctor_until(&env, &look, "alice@ZK.TEST").assert_healthy();
    drop(lives);
    let short = realm.kinit_keytab("alice", &clients, &["-l", "10s", "-r", "10s"]).unwrap();
    let _outlives = log_in(&short);
    let diagnosis = doctor_until(&env, &look, "DOC_TICKET_ENDED");
    diagnosis.assert_no_finding("DOC_STRANGER").assert_finding("14", "DOC_TICKET_ENDED", "useKeyTab=true");
    assert!(diagnosis.text().contains("alice@ZK.TEST"), "{}", diagnosis.text());

    let _unauthenticated = Shell::start(&env, &["-server", &at]);
    doctor_until(&env, &look, "DOC_STRANGER").assert_finding("11", "DOC_STRANGER", "doctor jaas");
    let nowhere = doctor(&env, &["sessions", "--socket", "/nonexistent/rescue.sock"]);
    nowhere.assert_finding("14", "DOC_SERVER_UNREACHABLE", "as root");
}

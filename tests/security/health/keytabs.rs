//! Tests a running server whose keytab is damaged, outdated or renewed.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use super::{can_authenticate, run, shell};
use crate::login::site::{SERVICE, Site, start};
use crate::need;
use crate::support::kdc::Realm;
use crate::support::process::Process;
use crate::support::wait::eventually;
use crate::support::{Kind, Server, ox, ports};

struct Observed {
    server: Server,
    admin: u16,
    metrics: u16,
}

impl Observed {
    fn start(site: &Site) -> Observed {
        let admin = ports::free();
        let metrics = ports::free();
        let spec = site
            .spec()
            .cfg("4lw.commands.whitelist=srvr")
            .cfg(&format!("admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={admin}"))
            .cfg(
                "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
            )
            .cfg(&format!("metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={metrics}"));
        Observed { server: start(Kind::Oxkeeper, &spec), admin, metrics }
    }

    /// Waits until the problem is present or absent, and checks that every report agrees.
    fn expect(&self, kind: &str, in_console: &str, is_present: bool) {
        eventually(kind, || get(self.admin, "/readyz/problems").contains(kind) == is_present);
        let metrics = get(self.metrics, "/metrics");
        let sample =
            metrics.lines().find(|line| line.starts_with(&format!("oxkeeper_problem{{kind=\"{kind}\"")));
        assert_eq!(sample.expect("a sample").ends_with(" 1"), is_present);
        assert_eq!(get(self.admin, "/").contains(in_console), is_present);
        let (code, output) = run(ox::command(&["status", "--ensemble", "--server", &self.server.address()]));
        assert_eq!((code, output.contains(kind)), (i32::from(is_present), is_present), "{output}");
    }

    fn is_ready(&self) -> bool {
        get(self.admin, "/readyz").contains(" 200 OK")
    }
}

fn get(port: u16, path: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

#[test]
fn a_bad_keytab_is_reported_everywhere_while_the_old_keys_work() {
    let site = need!("a bad keytab", Site::new("ZK.TEST", &["alice"]));
    let observed = Observed::start(&site);
    let good = fs::read(site.keytab()).unwrap();
    let of_another_host = site.realm.keytab(&["zookeeper/other"]).unwrap();
    fs::write(site.keytab(), fs::read(of_another_host).unwrap()).unwrap();
    observed.expect("keytab_rejected", "a changed keytab was refused", true);
    assert!(observed.is_ready() && can_authenticate(&site, &observed.server));
    fs::write(site.keytab(), good).unwrap();
    observed.expect("keytab_rejected", "a changed keytab was refused", false);
}

#[test]
fn a_server_whose_key_was_replaced_at_the_kdc_stays_ready_and_presents_no_key() {
    let site = need!("an outdated keytab", Site::new("ZK.TEST", &["alice"]));
    let observed = Observed::start(&site);
    site.realm.kadmin(&format!("modprinc +requires_preauth {SERVICE}")).unwrap();
    site.realm.kadmin("modprinc +requires_preauth alice").unwrap();
    site.realm.bump_key(SERVICE).unwrap();
    let client = Process::start(shell(&site, &observed.server), &site.realm.path("shell.log")).unwrap();
    observed.server.logged("KRB_NO_KEY");
    // The keytab is checked once a second.
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert!(!site.realm.kdc_log().contains("PREAUTH_FAILED"));
    assert!(observed.is_ready());
    drop(client);
    site.realm.export(SERVICE, site.keytab()).unwrap();
    observed.expect("keytab_outdated", "a key that is not in the keytab", false);
    assert!(observed.is_ready() && can_authenticate(&site, &observed.server));
}

#[test]
fn a_server_that_never_logs_in_refuses_a_removed_key_at_once() {
    let site = need!("a lagging KDC", Site::new("ZK.TEST", &["alice"]));
    let observed = Observed::start(&site);
    let change = format!("cpw -pw rotated-password {SERVICE}");
    let primary = Realm::start("ZK.TEST").unwrap();
    primary.principals(&[SERVICE]).unwrap();
    primary.kadmin(&change).unwrap();
    fs::write(site.keytab(), fs::read(primary.keytab(&[SERVICE]).unwrap()).unwrap()).unwrap();
    observed.server.logged("loaded the changed keytab");
    let client = Process::start(shell(&site, &observed.server), &site.realm.path("shell.log")).unwrap();
    observed.server.logged("KRB_NO_KEY");
    drop(client);
    site.realm.kadmin(&change).unwrap();
    assert!(observed.is_ready() && can_authenticate(&site, &observed.server));
    observed.expect("keytab_rejected", "a changed keytab was refused", false);
}

#[test]
fn the_last_of_two_keys_with_the_same_version_is_used() {
    let site = need!("two keys with one version", Site::new("ZK.TEST", &["alice"]));
    let former = Realm::start("ZK.TEST").unwrap();
    former.principals(&[SERVICE, "alice"]).unwrap();
    let stale = fs::read(former.keytab(&[SERVICE, "alice"]).unwrap()).unwrap();
    let right = fs::read(site.realm.keytab(&[SERVICE, "alice"]).unwrap()).unwrap();
    assert_ne!(stale, right);
    let observed = Observed::start(&site);
    // The first two bytes are the file's header.
    fs::write(site.keytab(), [&stale, &right[2..]].concat()).unwrap();
    let mut shell = ox::command(&["shell", "-server", &format!("localhost:{}", observed.server.port())]);
    shell.arg("--keytab").arg(site.keytab()).args(["--principal", "alice", "whoami"]).envs(site.realm.env());
    let (_, output) = run(shell);
    assert!(output.contains("sasl: alice"), "{output}");
}

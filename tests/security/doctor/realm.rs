//! Faults in the KDC, the clock, the network and `krb5.conf`.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::doctor::report::doctor;
use crate::need;
use crate::support::kdc::Realm;
use crate::support::pki::require_tool;
use crate::support::process::{self, Process};

/// Writes a modified copy of the realm's `krb5.conf` and returns its path.
pub fn modified_krb5_conf(realm: &Realm, name: &str, change: impl Fn(String) -> String) -> PathBuf {
    let text = fs::read_to_string(realm.krb5_conf()).expect("the realm's krb5.conf");
    let path = realm.path(name);
    fs::write(&path, change(text)).expect("a krb5.conf can be written");
    path
}

fn kerberos_args(path: &Path) -> [&str; 3] {
    ["kerberos", "--krb5-conf", path.to_str().expect("a path of text")]
}

/// Case 9: "Cannot locate KDC" and "Cannot locate default realm".
#[test]
fn a_kdc_that_cannot_be_found_or_reached() {
    let mut realm = need!("doctor: KDC", Realm::start("ZK.TEST"));
    let env = realm.env();
    doctor(&env, &["kerberos"]).assert_healthy();
    let no_realm =
        modified_krb5_conf(&realm, "no-realm.conf", |t| t.replace("default_realm", "#default_realm"));
    doctor(&env, &kerberos_args(&no_realm)).assert_finding("9", "DOC_NO_REALM", "default_realm = ZK.TEST");
    let no_kdc = modified_krb5_conf(&realm, "no-kdc.conf", |t| t.replace(" kdc =", " #kdc ="));
    doctor(&env, &kerberos_args(&no_kdc)).assert_finding("9", "DOC_NO_KDC", "21732");
    let by_dns = modified_krb5_conf(&realm, "dns.conf", |t| {
        t.replace(" kdc =", " #kdc =").replace("dns_lookup_kdc = false", "dns_lookup_kdc = true")
    });
    doctor(&env, &kerberos_args(&by_dns)).assert_no_finding("DOC_NO_KDC").assert_healthy();
    let no_host =
        modified_krb5_conf(&realm, "no-host.conf", |t| t.replace("kdc = 127.0.0.1:", "kdc = kdc.invalid:"));
    doctor(&env, &kerberos_args(&no_host)).assert_finding("9", "DOC_KDC_HOST", "/etc/hosts");
    let no_file = realm.path("nowhere.conf");
    doctor(&env, &kerberos_args(&no_file)).assert_finding("9", "DOC_KRB5_CONF", "java.security.krb5.conf");
    realm.kdc_stop();
    let diagnosis = doctor(&env, &["kerberos"]);
    diagnosis.assert_finding("9", "DOC_KDC_UNREACHABLE", "firewall");
    let which = diagnosis.json["facts"].to_string();
    assert!(which.contains("set by the environment variable KRB5_CONFIG"), "{which}");
}

/// Case 10: "Receive timed out".
#[test]
fn a_kdc_that_does_not_answer_by_udp() {
    let mut realm = need!("doctor: UDP", Realm::start("ZK.TEST"));
    let env = realm.env();
    let conf = modified_krb5_conf(&realm, "udp.conf", |t| t.replace("  udp_preference_limit = 1\n", ""));
    doctor(&env, &kerberos_args(&conf)).assert_no_finding("DOC_UDP_LOST").assert_healthy();
    let kdc_conf = fs::read_to_string(realm.path("kdc.conf")).unwrap();
    let lines = kdc_conf.lines().map(|line| match line.trim_start().starts_with("kdc_listen") {
        true => "  kdc_listen = \"\"".to_owned(),
        false => line.to_owned(),
    });
    fs::write(realm.path("kdc.conf"), lines.collect::<Vec<_>>().join("\n")).unwrap();
    realm.kdc_stop();
    realm.kdc_start().unwrap();
    doctor(&env, &kerberos_args(&conf)).assert_finding("10", "DOC_UDP_LOST", "udp_preference_limit = 1");
    doctor(&env, &["kerberos"]).assert_no_finding("DOC_UDP_LOST");
}

/// C source of an `LD_PRELOAD` library that moves a program's wall clock 412 seconds ahead.
const CLOCK: &str = r#"
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
#define AHEAD 412
int clock_gettime(clockid_t id, struct timespec *t) {
    int result = syscall(SYS_clock_gettime, id, t);
    if (result == 0 && id == CLOCK_REALTIME) t->tv_sec += AHEAD;
    return result;
}
time_t time(time_t *out) {
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    if (out) *out = t.tv_sec;
    return t.tv_sec;
}
int gettimeofday(struct timeval *out, void *zone) {
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    out->tv_sec = t.tv_sec;
    out->tv_usec = t.tv_nsec / 1000;
    return 0;
}
"#;

fn shifted_kdc(realm: &mut Realm) -> Result<Process, String> {
    let source = realm.path("clock.c");
    let library = realm.path("clock.so");
    fs::write(&source, CLOCK).map_err(|e| e.to_string())?;
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source);
    let (status, said) = process::run(compiler, None, Duration::from_secs(60))?;
    if !status.success() {
        return Err(format!("cc: {said}"));
    }
    realm.kdc_stop();
    let mut kdc = Command::new("/usr/sbin/krb5kdc");
    kdc.args(["-n", "-r", realm.name()]).arg("-P").arg(realm.path("shifted.pid"));
    kdc.envs(realm.env()).env("LD_PRELOAD", &library);
    let mut kdc = Process::start(kdc, &realm.path("shifted.out")).map_err(|e| e.to_string())?;
    let conf = fs::read_to_string(realm.krb5_conf()).map_err(|e| e.to_string())?;
    let port =
        conf.split("kdc = 127.0.0.1:").nth(1).and_then(|t| t.lines().next()?.trim().parse::<u16>().ok());
    let port = port.ok_or("no port in krb5.conf")?;
    let deadline = Instant::now() + Duration::from_secs(30);
    while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
        if kdc.ended().is_some() || Instant::now() > deadline {
            return Err(format!("krb5kdc with another clock does not start: {}", kdc.log()));
        }
        sleep(Duration::from_millis(10));
    }
    Ok(kdc)
}

/// Case 2: "Clock skew too great".
#[test]
fn clocks_that_differ() {
    let mut realm = need!("doctor: clock", Realm::start("ZK.TEST"));
    let env = realm.env();
    doctor(&env, &["kerberos"]).assert_no_finding("KRB_SKEW").assert_healthy();
    need!("doctor: clock", require_tool("cc"));
    let _kdc = shifted_kdc(&mut realm).unwrap();
    let diagnosis = doctor(&env, &["kerberos"]);
    diagnosis.assert_finding("2", "KRB_SKEW", "chronyc");
    let near = (405..=415).any(|s| diagnosis.text().contains(&format!("{s} s behind the KDC")));
    assert!(near, "{}", diagnosis.text());
}

/// Cases 13 and 14: a ticket that cannot be renewed, and a missing ticket cache.
#[test]
fn tickets_that_cannot_be_renewed() {
    let realm = need!("doctor: renewal", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["alice", "bob"]).unwrap();
    let renewable = realm.kinit_keytab("alice", &keytab, &[]).unwrap();
    doctor(&realm.env_with(&renewable), &["kerberos"])
        .assert_no_finding("DOC_NOT_RENEWABLE")
        .assert_healthy();
    realm.kadmin("modprinc -maxrenewlife 0 bob").unwrap();
    let fixed = realm.kinit_keytab("bob", &keytab, &[]).unwrap();
    let diagnosis = doctor(&realm.env_with(&fixed), &["kerberos"]);
    diagnosis.assert_finding("13", "DOC_NOT_RENEWABLE", "modprinc -maxrenewlife 7d krbtgt/ZK.TEST");
    let gone = format!("FILE:{}", realm.path("gone").display());
    doctor(&realm.env(), &["kerberos", "--ccache", &gone]).assert_finding("14", "DOC_NO_TICKET", "kinit");
}

/// Case 20: the replay cache is disabled.
#[test]
fn a_replay_cache_that_is_off() {
    let realm = need!("doctor: replay cache", Realm::start("ZK.TEST"));
    let mut env = realm.env();
    doctor(&env, &["kerberos"]).assert_no_finding("DOC_REPLAY_OFF").assert_healthy();
    env.push(("KRB5RCACHENAME".to_owned(), "none:".to_owned()));
    doctor(&env, &["kerberos"]).assert_finding("20", "DOC_REPLAY_OFF", "unset KRB5RCACHENAME");
}

//! Tests that tickets are renewed, that a keytab is used to log in again once they are no longer renewable,
//! and that every type of credential cache works.
//!
//! The KDC limits ticket lifetimes to a few seconds, so that the tests can observe an expiry. A cache type
//! that this machine does not support is reported as not run.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::need;
use crate::outgoing_login::{child, line_value};
use crate::support::kdc::Realm;
use crate::support::process::{self, Process};
use crate::support::server::{Kind, Server, Spec};
use crate::support::{cache, dirs::Dir, ox, skip, wait};

const LIMIT: Duration = Duration::from_secs(150);

#[test]
fn a_keytab_is_used_to_log_in_again_when_renewal_ends() {
    let part = "logins by keytab when renewal ends";
    let realm = need!(part, Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["alice"]).expect("a keytab");
    // A ticket is valid for 10 s, and can be renewed until 20 s after the initial login.
    realm.kadmin("modprinc -maxlife 10s -maxrenewlife 20s alice").expect("shorter lives");
    let mut command = child::command(&["keytab", &keytab.display().to_string(), "alice@ZK.TEST"]);
    command.envs(realm.env());
    let (_, output) = process::run(command, None, LIMIT).expect("it ends");
    let outcome = line_value(&output, "outcome ").unwrap_or(output);
    assert!(outcome.starts_with("in alice@ZK.TEST"), "{outcome}\n{}", realm.kdc_log());
    let log = realm.kdc_log();
    let issued = |what: &str| log.lines().filter(|l| l.contains(what) && l.contains("ISSUE")).count();
    assert!(issued("AS_REQ") >= 2, "logged in a second time:\n{log}");
    assert!(issued("TGS_REQ") >= 1, "renewed in between:\n{log}");
    println!("{outcome}; {} logins and {} renewals at the KDC", issued("AS_REQ"), issued("TGS_REQ"));
}

/// Starts a server that requires Kerberos authentication in `realm`.
fn server(realm: &Realm, home: &Dir) -> Server {
    let keytab = realm.keytab(&["zookeeper/localhost"]).expect("a keytab");
    let module = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true";
    let jaas = format!(
        "Server {{ {module} useTicketCache=false keyTab=\"{}\" principal=\"zookeeper/localhost@ZK.TEST\"; }};\n",
        keytab.display()
    );
    let jaas = home.write("jaas.conf", &jaas);
    let mut spec = Spec::new()
        .cfg("sessionRequireClientSASLAuth=true")
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
    spec.flags.extend(realm.java_flags());
    Server::start(Kind::Oxkeeper, &spec).expect("the server serves")
}

/// Runs `whoami` in the shell with the given credential cache, and returns the SASL identity.
fn whoami(realm: &Realm, server: &Server, cache: &str) -> String {
    let address = format!("localhost:{}", server.port());
    let mut command =
        ox::command(&["shell", "-server", &address, "-waitforconnection", "--ccache", cache, "whoami"]);
    command.envs(realm.env()).env_remove("JVMFLAGS").env_remove("CLIENT_JVMFLAGS");
    let (_, output) = process::run(command, None, LIMIT).expect("it ends");
    output.lines().find_map(|line| line.strip_prefix("sasl: ")).map_or(output.clone(), str::to_owned)
}

/// Runs `kinit` to put a ticket into `cache`. Fails if this machine does not support that type of cache.
fn kinit(realm: &Realm, keytab: &Path, cache: &str) -> Result<(), String> {
    realm.run("kinit", &["-c", cache, "-k", "-t", &keytab.display().to_string(), "alice"], None).map(drop)
}

/// Starts a KCM daemon for `realm`. It always listens in `/run`, so `home` takes the place of that directory.
fn start_kcm(realm: &Realm, home: &Dir) -> Result<Process, String> {
    let socket = home.path().join(".heim_org.h5l.kcm-socket");
    let settings = std::fs::read_to_string(realm.krb5_conf()).unwrap();
    let section = format!("[libdefaults]\n kcm_socket = {}", socket.display());
    std::fs::write(realm.krb5_conf(), settings.replacen("[libdefaults]", &section, 1)).unwrap();
    let root = cache::kcm()?;
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", r#"mount --bind "$0" /run && exec "$1""#]);
    command.arg(home.path()).arg(root.join("sbin/kcm"));
    command.env("LD_LIBRARY_PATH", root.join(format!("lib/{}-linux-gnu", std::env::consts::ARCH)));
    let mut daemon =
        Process::start_on_real_kernel(command, &home.path().join("kcm.log")).map_err(|e| e.to_string())?;
    wait::eventually("KCM starts", || daemon.ended().is_some() || UnixStream::connect(&socket).is_ok());
    if daemon.ended().is_some() { Err(daemon.log()) } else { Ok(daemon) }
}

#[test]
fn tickets_are_read_from_every_type_of_credential_cache() {
    let realm = need!("kinds of ticket caches", Realm::start("ZK.TEST"));
    let home = Dir::new("caches");
    let _kcm = start_kcm(&realm, &home).inspect_err(|why| skip::not_run("ticket caches of type KCM", why));
    let server = server(&realm, &home);
    let keytab = realm.keytab(&["alice"]).expect("a keytab");
    let dir = home.path().join("many");
    std::fs::create_dir(&dir).expect("a directory");
    let id = std::process::id();
    let must = [format!("FILE:{}", home.path().join("one").display()), format!("DIR:{}", dir.display())];
    let may = [format!("KEYRING:user:oxkeeper-test-{id}"), format!("KCM:oxkeeper-test-{id}")];
    for cache in &must {
        kinit(&realm, &keytab, cache).expect("libkrb5 has it");
        assert_eq!(whoami(&realm, &server, cache), "alice@ZK.TEST", "{cache}");
    }
    // A single cache within a `DIR` collection can also be named directly.
    let member = format!("DIR::{}", dir.join("tkt").display());
    assert_eq!(whoami(&realm, &server, &member), "alice@ZK.TEST", "{member}");
    for cache in &may {
        let kind = cache.split(':').next().unwrap_or_default();
        match kinit(&realm, &keytab, cache) {
            Ok(()) => {
                let came = whoami(&realm, &server, cache);
                let gone = realm.run("kdestroy", &["-c", cache], None);
                assert_eq!(came, "alice@ZK.TEST", "{cache}");
                assert!(gone.is_ok(), "{gone:?}");
            }
            Err(why) => skip::not_run(&format!("ticket caches of type {kind}"), why.trim()),
        }
    }
}

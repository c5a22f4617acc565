//! Checks that clients with a valid ticket can authenticate while the KDC is down and while the service key
//! is rotated.
//!
//! Timings are only printed. The assertions are about outcomes.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use oxkeeper_core::auth::sasl::SaslStep;

use crate::kerberos::acceptor::{SERVICE, logged_in, server};
use crate::kerberos::client::{Client, LoginOptions, login};
use crate::kerberos::inside::{is_child, path_from_parent, run_child, use_tickets};
use crate::need;
use crate::support::kdc::Realm;

/// Number of authentications with cached tickets while the KDC is down.
const HELD: usize = 1000;

#[test]
fn a_server_starts_and_serves_without_a_kdc() {
    if is_child() {
        use_tickets(&path_from_parent("ALICE"));
        let (server, seen) = server(&path_from_parent("KEYTAB"));
        let mut spent = Duration::ZERO;
        for n in 0..HELD {
            let options = LoginOptions::of(SERVICE);
            let options = if n % 2 == 0 { options } else { options.mutual() };
            let ended = Client::new(options).login(&mut server.exchange());
            logged_in(ended.last);
            spent += ended.spent;
        }
        assert_eq!(seen.skews.lock().unwrap().len(), HELD);
        let each = spent.as_micros() / HELD as u128;
        println!("KDC down: {HELD} of {HELD} logins with held tickets; {each} us of processor for each");
        return;
    }
    let mut realm = need!("logins without a KDC", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&[SERVICE]).unwrap();
    let clients = realm.keytab(&["alice"]).unwrap();
    let alice = realm.kinit_keytab("alice", &clients, &[]).unwrap();
    realm.service_ticket(&alice, SERVICE).unwrap();
    realm.kdc_stop();
    let replays = realm.path("replays");
    let test = "kerberos::outage::a_server_starts_and_serves_without_a_kdc";
    let printed = run_child(test, &realm, &[("KEYTAB", &keytab), ("ALICE", &alice), ("REPLAYS", &replays)]);
    printed.lines().filter(|l| l.contains("KDC down")).for_each(|l| println!("{l}"));
}

/// Number of key rotations while clients authenticate.
const BUMPS: usize = 20;

#[test]
fn keys_change_under_load() {
    if is_child() {
        return bump_under_load();
    }
    let realm = need!("key changes under load", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&[SERVICE]).unwrap();
    let clients = realm.keytab(&["alice"]).unwrap();
    let alice = realm.kinit_keytab("alice", &clients, &[]).unwrap();
    realm.service_ticket(&alice, SERVICE).unwrap();
    let replays = realm.path("replays");
    let dir = realm.path("");
    let given: [(&str, &Path); 5] = [
        ("KEYTAB", &keytab),
        ("ALICE", &alice),
        ("ALICE_KEYTAB", &clients),
        ("REPLAYS", &replays),
        ("REALM_DIR", &dir),
    ];
    let printed = run_child("kerberos::outage::keys_change_under_load", &realm, &given);
    printed.lines().filter(|l| l.contains("key changed")).for_each(|l| println!("{l}"));
}

fn bump_under_load() {
    use_tickets(&path_from_parent("ALICE"));
    let keytab = path_from_parent("KEYTAB");
    let (server, seen) = server(&keytab);
    let over = AtomicBool::new(false);
    let failed = AtomicU32::new(0);
    let count = std::thread::scope(|scope| {
        let load = scope.spawn(|| {
            let mut count = 0_u32;
            while !over.load(Ordering::Relaxed) || count < 100 {
                let step = login(&mut server.exchange(), LoginOptions::of(SERVICE));
                if !matches!(step, SaslStep::Done { .. }) {
                    eprintln!("login {count}: {step:?}");
                    failed.fetch_add(1, Ordering::Relaxed);
                }
                count += 1;
            }
            count
        });
        for _ in 0..BUMPS {
            new_key(&keytab);
            // A ticket that is issued now is encrypted with the new key.
            fresh_ticket();
        }
        over.store(true, Ordering::Relaxed);
        load.join().expect("the load ends")
    });
    let keys: std::collections::BTreeSet<u32> =
        seen.keys.lock().unwrap().iter().map(|(_, kvno, _)| *kvno).collect();
    println!(
        "key changed {BUMPS} times under {count} logins: {} failed, key numbers seen {keys:?}",
        failed.load(Ordering::Relaxed)
    );
    assert_eq!(failed.load(Ordering::Relaxed), 0);
    assert!(keys.len() > 1, "old and new keys were in use");
}

/// Rotates the service key with `ktadd`, as an administrator would. This changes the key in the KDC first and
/// then adds it to the keytab.
pub fn new_key(keytab: &Path) {
    let query = format!("ktadd -k {} {SERVICE}", keytab.display());
    let program = ["/usr/sbin/kadmin.local", "/usr/bin/kadmin.local"].map(Path::new);
    let program = program.into_iter().find(|p| p.is_file()).expect("kadmin.local, which made the realm");
    let done = std::process::Command::new(program)
        .args(["-r", "ZK.TEST", "-q", &query])
        .output()
        .expect("kadmin.local");
    assert!(done.status.success(), "{done:?}");
}

/// Gets new tickets and atomically replaces the ticket cache of this process with them.
pub fn fresh_ticket() {
    let dir = path_from_parent("REALM_DIR");
    let new = dir.join("new-cache");
    let cache = format!("FILE:{}", new.display());
    let run = |program: &str, args: &[&str]| {
        let done = std::process::Command::new(program).args(args).env("KRB5CCNAME", &cache).output();
        let done = done.expect("a Kerberos command");
        assert!(done.status.success(), "{program}: {done:?}");
    };
    let clients = path_from_parent("ALICE_KEYTAB").display().to_string();
    run("kinit", &["-k", "-t", &clients, "alice"]);
    run("kvno", &[SERVICE]);
    std::fs::rename(&new, dir.join("current-cache")).expect("a cache can be renamed");
}

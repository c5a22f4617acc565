//! Tests a running server that requires Kerberos: while the KDC is down, while keys are rotated, and with
//! replayed tokens.
//!
//! Counts are only printed, and the assertions are about outcomes. Like a real client, the key rotation test
//! retries when the server closes a connection without a reply. A refusal is never retried.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::OpCode;

use crate::kerberos::acceptor::SERVICE;
use crate::kerberos::client::{Client, LoginOptions};
use crate::kerberos::inside::{is_child, path_from_parent, run_child, use_tickets};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::kdc::Realm;
use crate::support::raw_client::Wire;
use crate::support::{Server, Spec, cache, ox, platform};

/// The error codes of a refused authentication: `AUTHFAILED` and `SESSIONCLOSEDREQUIRESASLAUTH`.
const REFUSED: [i32; 2] = [-115, -124];
/// Session timeout in milliseconds.
const TIMEOUT: i32 = 30_000;

/// Starts a server that requires authentication. Every server in a test uses the same data directory.
/// `KRB5_CONFIG` is made unusable, so the server has to find `krb5.conf` through `-Djava.security.krb5.conf`.
fn start() -> Server {
    start_with(&path_from_parent("KRB5_CONFIG"))
}

fn start_with(conf: &Path) -> Server {
    ox::start(&spec(conf)).expect("a server under Kerberos")
}

fn spec(conf: &Path) -> Spec {
    let mut spec = Spec::new()
        .cfg(&format!("kerberos.keytab={}", path_from_parent("KEYTAB").display()))
        .cfg("kerberos.principal=zookeeper")
        .cfg("sessionRequireClientSASLAuth=true")
        .data_dir(&path_from_parent("REALM_DIR").join("data"))
        .flag(&format!("-Djava.security.krb5.conf={}", conf.display()));
    spec.env = vec![("KRB5_CONFIG".to_owned(), "/nonexistent".to_owned())];
    spec
}

/// Sends one SASL token. Returns the error code of the reply and the server's token.
fn send(wire: &mut Wire, token: &[u8]) -> io::Result<(i32, Option<Vec<u8>>)> {
    let mut out = Vec::new();
    wire.put(&mut out, OpCode::Sasl, |w| w.buffer(Some(token)));
    wire.send(&out)?;
    let reply = wire.reply()?;
    let token = Reader::new(&reply.body).buffer().map_err(|e| io::Error::other(e.to_string()))?;
    Ok((reply.err, token.map(<[u8]>::to_vec)))
}

/// Opens and authenticates a session. Returns it together with the tokens that were sent.
fn log_in(port: u16, options: LoginOptions) -> io::Result<(Wire, Vec<Vec<u8>>)> {
    let mut wire = Wire::connect(port, TIMEOUT)?;
    let mut end = Err(io::Error::other("no exchange"));
    let sent = Client::new(options).converse(&mut |token| match send(&mut wire, token) {
        Ok((0, Some(reply))) => Some(reply),
        Ok((0, None)) => {
            end = Ok(());
            None
        }
        Ok((err, _)) => {
            end = Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("refused with {err}")));
            None
        }
        Err(error) => {
            end = Err(error);
            None
        }
    });
    end.map(|()| (wire, sent))
}

/// Returns the identities of a session as `scheme:id`.
fn who_am_i(wire: &mut Wire) -> Vec<String> {
    let mut out = Vec::new();
    wire.put(&mut out, OpCode::WhoAmI, |_| {});
    wire.send(&out).expect("a connection");
    let reply = wire.reply().expect("a reply");
    let mut r = Reader::new(&reply.body);
    let ids = r.vector(|r| {
        let scheme = r.required_string("scheme")?.into_owned();
        Ok(format!("{scheme}:{}", r.required_string("id")?))
    });
    ids.ok().flatten().unwrap_or_default()
}

/// Creates a realm with a server keytab and the user alice, then runs `test` in a child process. The KDC is
/// stopped first unless `kdc` is set.
fn with_realm(test: &str, kdc: bool) {
    let mut realm = need!(test, Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&[SERVICE]).unwrap();
    let clients = realm.keytab(&["alice"]).unwrap();
    let alice = realm.kinit_keytab("alice", &clients, &[]).unwrap();
    realm.service_ticket(&alice, SERVICE).unwrap();
    if !kdc {
        realm.kdc_stop();
    }
    let dir = realm.path("");
    let given: [(&str, &Path); 4] =
        [("KEYTAB", &keytab), ("ALICE", &alice), ("ALICE_KEYTAB", &clients), ("REALM_DIR", &dir)];
    let printed = run_child(test, &realm, &given);
    printed.lines().filter(|line| line.contains("figure: ")).for_each(|line| println!("{line}"));
}

/// Number of authentications with cached tickets. Half of them happen before a server restart and half after
/// it.
const HELD: usize = 1000;

#[test]
fn held_tickets_serve_while_there_is_no_kdc() {
    if !is_child() {
        return with_realm("kerberos::served::held_tickets_serve_while_there_is_no_kdc", false);
    }
    use_tickets(&path_from_parent("ALICE"));
    let mut done = 0;
    for _run in 0..2 {
        let server = start();
        for n in 0..HELD / 2 {
            let options = LoginOptions::of(SERVICE);
            let (mut wire, _) =
                log_in(server.port(), if n % 2 == 0 { options } else { options.mutual() }).expect("a login");
            if n % 100 == 0 {
                assert!(who_am_i(&mut wire).contains(&"sasl:alice@ZK.TEST".to_owned()));
            }
            wire.close().expect("the end of a session");
            done += 1;
        }
    }
    println!("figure: KDC down: {done} of {HELD} logins with held tickets, with a restart between");
}

#[test]
fn a_recorded_login_is_refused() {
    if !is_child() {
        return with_realm("kerberos::served::a_recorded_login_is_refused", true);
    }
    replays_are_refused(&spec(&path_from_parent("KRB5_CONFIG")));
}

#[test]
fn a_recorded_login_is_refused_with_a_library_that_lacks_file2() {
    let installed = need!("replays with MIT Kerberos 1.14", cache::old_kerberos());
    if !is_child() {
        return with_realm(
            "kerberos::served::a_recorded_login_is_refused_with_a_library_that_lacks_file2",
            true,
        );
    }
    // Copy the libraries, because the server's user may not be able to read the download cache.
    let libraries = Dir::new("old-krb5");
    for name in ["gssapi_krb5.so.2", "krb5.so.3", "k5crypto.so.3", "krb5support.so.0", "com_err.so.3"] {
        let name = format!("lib{name}");
        std::fs::copy(installed.join(&name), libraries.path().join(&name)).expect(&name);
    }
    let mut spec = spec(&path_from_parent("KRB5_CONFIG"));
    spec.env.push(("LD_LIBRARY_PATH".to_owned(), libraries.path().display().to_string()));
    let mut ldd = std::process::Command::new("ldd");
    let linked = ldd.arg(ox::binary()).env("LD_LIBRARY_PATH", libraries.path()).output().unwrap().stdout;
    assert!(String::from_utf8_lossy(&linked).contains("old-krb5"), "the server does not use the old library");
    replays_are_refused(&spec);
}

fn replays_are_refused(spec: &Spec) {
    use_tickets(&path_from_parent("ALICE"));
    let start = || ox::start(spec).expect("a server under Kerberos");
    let server = start();
    let mut recorded = Vec::new();
    for _ in 0..RECORDED {
        // Authenticate without mutual authentication, as Java clients do. The server then contributes nothing
        // fresh to the exchange, so only the replay cache can detect a replay.
        let (wire, mut sent) = log_in(server.port(), LoginOptions::of(SERVICE)).expect("a login");
        replay(server.port(), &sent[0]);
        wire.close().expect("the recorded session is not disturbed");
        recorded.push(sent.swap_remove(0));
    }
    drop(server);
    // Replay only three tokens after the restart. More refusals could make the server throttle this address,
    // which would hide the result of the replay check.
    let server = start();
    recorded.iter().take(3).for_each(|first| replay(server.port(), first));
    server.logged("KRB_REPLAY");
    println!("figure: {RECORDED} of {RECORDED} recorded logins refused, and 3 of 3 after a restart");
}

/// Number of authentications that are recorded and replayed.
const RECORDED: usize = 5;

/// Sends a recorded first token on a new connection. Asserts that the server refuses it with the same error
/// code as ZooKeeper and then closes the connection.
fn replay(port: u16, first: &[u8]) {
    let mut wire = Wire::connect(port, TIMEOUT).expect("a session");
    match send(&mut wire, first) {
        Ok((err, None)) => assert!(REFUSED.contains(&err), "{err}"),
        other => panic!("a replay: {other:?}"),
    }
    assert!(wire.reply().is_err(), "the connection is closed after the refusal");
}

#[test]
fn an_encryption_type_that_the_server_forbids_is_told() {
    if !is_child() {
        return with_realm("kerberos::served::an_encryption_type_that_the_server_forbids_is_told", true);
    }
    use_tickets(&path_from_parent("ALICE"));
    let strict = path_from_parent("REALM_DIR").join("strict.conf");
    let conf = std::fs::read_to_string(path_from_parent("KRB5_CONFIG")).expect("krb5.conf");
    let permitted = "[libdefaults]\n  permitted_enctypes = aes256-cts-hmac-sha384-192\n";
    std::fs::write(&strict, conf.replace("[libdefaults]\n", permitted)).expect("a file");
    let server = start_with(&strict);
    let refused = log_in(server.port(), LoginOptions::of(SERVICE)).err().expect("a refusal");
    assert_eq!(refused.kind(), io::ErrorKind::PermissionDenied, "{refused}");
    let log = server.logged("KRB_ENCTYPE");
    assert!(log.contains("aes256-cts-hmac-sha1-96"), "{log}");
}

#[test]
fn a_keytab_that_is_behind_turns_nobody_away_for_good() {
    if !is_child() {
        return with_realm("kerberos::served::a_keytab_that_is_behind_turns_nobody_away_for_good", true);
    }
    use_tickets(&path_from_parent("ALICE"));
    let server = start();
    // Rotate the key in the KDC now, but install it in the server's keytab only later.
    let keytab = path_from_parent("KEYTAB");
    let ahead = path_from_parent("REALM_DIR").join("ahead.keytab");
    crate::kerberos::outage::new_key(&ahead);
    crate::kerberos::outage::fresh_ticket();
    let closed = log_in(server.port(), LoginOptions::of(SERVICE))
        .err()
        .expect("no login with a key that is not there yet");
    assert_ne!(
        closed.kind(),
        io::ErrorKind::PermissionDenied,
        "closed without a reply, not refused: {closed}"
    );
    server.logged("KRB_NO_KEY");
    platform::give_to_server(&ahead);
    std::fs::rename(&ahead, &keytab).expect("the keytab is replaced");
    let (mut wire, _) = log_in(server.port(), LoginOptions::of(SERVICE)).expect("a login, without a restart");
    assert!(who_am_i(&mut wire).contains(&"sasl:alice@ZK.TEST".to_owned()));
}

/// Number of key rotations under load.
const BUMPS: usize = 20;

#[test]
fn keys_change_under_a_loaded_server() {
    if !is_child() {
        return with_realm("kerberos::served::keys_change_under_a_loaded_server", true);
    }
    use_tickets(&path_from_parent("ALICE"));
    let server = start();
    let port = server.port();
    let over = AtomicBool::new(false);
    let retries = AtomicUsize::new(0);
    let (operations, logins) = std::thread::scope(|scope| {
        let long = scope.spawn(|| {
            let (mut wire, _) = log_in(port, LoginOptions::of(SERVICE).mutual()).expect("a login");
            assert_eq!(wire.create("/load", b"0", 0).expect("a session"), 0);
            let mut count = 0_usize;
            while !over.load(Ordering::Relaxed) || count < 100 {
                assert!(wire.get("/load").expect("the session goes on").is_some());
                count += 1;
            }
            count
        });
        let fresh = scope.spawn(|| {
            let mut count = 0_usize;
            while !over.load(Ordering::Relaxed) || count < 20 {
                let (mut wire, tries) = log_in_with_retries(port);
                retries.fetch_add(tries, Ordering::Relaxed);
                assert!(wire.get("/zookeeper").expect("the session goes on").is_some());
                wire.close().expect("the end of a session");
                count += 1;
            }
            count
        });
        for _ in 0..BUMPS {
            crate::kerberos::outage::new_key(&path_from_parent("KEYTAB"));
            crate::kerberos::outage::fresh_ticket();
        }
        over.store(true, Ordering::Relaxed);
        (long.join().expect("the long session"), fresh.join().expect("the logins"))
    });
    let retries = retries.load(Ordering::Relaxed);
    println!(
        "figure: key changed {BUMPS} times: {operations} operations and {logins} logins, 0 failed ({retries} tried again)"
    );
}

/// Authenticates, and retries like a real client when the connection is closed without a reply. Returns the
/// session and the number of retries.
fn log_in_with_retries(port: u16) -> (Wire, usize) {
    for tries in 0..50 {
        match log_in(port, LoginOptions::of(SERVICE)) {
            Ok((wire, _)) => return (wire, tries),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => panic!("{error}"),
            Err(_) => {}
        }
    }
    panic!("no login in 50 tries");
}

//! Tests with many idle connections and failed logins from a single address.
//!
//! Under this load, an authenticated session must stay open and get a reply to every request, and a client
//! with valid credentials must still be able to log in from the same address.

use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use crate::login::site::{PROVIDER, start};
use crate::support::dirs::Dir;
use crate::support::raw_client::Wire;
use crate::support::server::{Kind, Server, Spec};
use oxkeeper::kerberos::digest_md5::{CLIENTS, ClientStep, DigestClient, DigestCredentials, NONCE_BYTES};
use oxkeeper_core::config::settings::Secret;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::OpCode;

/// The number of connections that are opened and never send anything.
const HALF_OPEN: usize = 600;
/// The number of login attempts with a wrong password.
const BAD: u32 = 1000;

/// The number of unauthenticated sessions to request, which is more than the limit of 64 per address.
const UNAUTHENTICATED: usize = 80;

/// Starts a server on which SASL authentication is optional or `required`. Its DIGEST-MD5 user is defined in
/// the JAAS `Server` section, so no KDC is needed.
fn server(dir: &Dir, required: bool) -> Server {
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let jaas = dir.write("jaas.conf", &format!("Server {{ {module} user_bob=\"b0b\"; }};\n"));
    let spec = Spec::new()
        .cfg(PROVIDER)
        .cfg(&format!("sessionRequireClientSASLAuth={required}"))
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
    start(Kind::Oxkeeper, &spec)
}

/// Sends a SASL token, and returns the error code and the token of the reply.
fn exchange_token(client: &mut Wire, token: &[u8]) -> std::io::Result<(i32, Option<Vec<u8>>)> {
    let mut out = Vec::new();
    client.put(&mut out, OpCode::Sasl, |w| w.buffer(Some(token)));
    client.send(&out)?;
    let reply = client.reply()?;
    let sent = Reader::new(&reply.body).buffer().ok().flatten().map(<[u8]>::to_vec);
    Ok((reply.err, sent))
}

/// Opens a session and authenticates as `bob`. Returns the connection and the error code of the last SASL
/// reply.
fn log_in(server: &Server, password: &str) -> std::io::Result<(Wire, i32)> {
    let mut wire = Wire::connect(server.port(), 40_000)?;
    let login = DigestCredentials { user: "bob".to_owned(), password: Secret::new(password), names: CLIENTS };
    let mut client = DigestClient::new(login, [7; NONCE_BYTES]);
    let mut received = None;
    loop {
        match client.step(received.as_deref()) {
            Ok(ClientStep::Send(bytes)) => {
                let (err, answer) = exchange_token(&mut wire, &bytes)?;
                if err != 0 {
                    return Ok((wire, err));
                }
                received = answer;
            }
            Ok(ClientStep::Done) => return Ok((wire, 0)),
            Err(refusal) => return Err(std::io::Error::other(refusal.detail)),
        }
    }
}

#[test]
fn an_authenticated_session_survives_many_unauthenticated_clients() {
    let dir = Dir::new("login-crowd");
    let server = server(&dir, true);
    let (mut neighbour, err) = log_in(&server, "b0b").expect("a login");
    assert_eq!(err, 0, "{}", server.log());
    assert_eq!(neighbour.create("/kept", b"x", 1).expect("an answer"), 0);

    let over = AtomicBool::new(false);
    let refused = AtomicU32::new(0);
    let closed = AtomicU32::new(0);
    let answered = AtomicU32::new(0);
    let crowd = || {
        let _ends = SetOnDrop(&over);
        let half_open: Vec<_> =
            (0..HALF_OPEN).filter_map(|_| TcpStream::connect(("127.0.0.1", server.port())).ok()).collect();
        // A failed login closes its session and frees its slot, so valid logins keep succeeding between the
        // failed ones.
        for n in 0..BAD {
            if n % 100 == 99 {
                assert_eq!(
                    log_in(&server, "b0b").expect("an answer").1,
                    0,
                    "a good login among the bad ones"
                );
            }
            match log_in(&server, "wrong") {
                Ok((_, err)) => assert_eq!(err, -124, "refused where a login is required"),
                Err(_) => drop(closed.fetch_add(1, Ordering::Relaxed)),
            }
            refused.fetch_add(1, Ordering::Relaxed);
        }
        assert!(half_open.len() > HALF_OPEN / 2, "too few connections could be opened on this machine");
        let anonymous: Vec<_> = (0..UNAUTHENTICATED).map(|_| Wire::connect(server.port(), 40_000)).collect();
        closed.fetch_add(anonymous.iter().filter(|s| s.is_err()).count() as u32, Ordering::Relaxed);
    };
    thread::scope(|scope| {
        scope.spawn(crowd);
        while !over.load(Ordering::Acquire) {
            assert_eq!(neighbour.get("/kept").expect("an answer").as_deref(), Some(&b"x"[..]));
            answered.fetch_add(1, Ordering::Relaxed);
            thread::sleep(Duration::from_millis(2));
        }
    });
    let closed = closed.into_inner();
    let answered = answered.into_inner();
    println!(
        "{HALF_OPEN} half open, {} bad logins, {closed} refused without a slot, {answered} gets answered",
        refused.into_inner()
    );
    assert!(closed as usize >= UNAUTHENTICATED - 64, "unauthenticated sessions over the limit are rejected");
    assert!(answered > 0 && neighbour.get("/kept").expect("an answer").is_some());
    let sessions = server.ask("mntr");
    let ours =
        sessions.lines().find_map(|l| l.strip_prefix("zk_global_sessions")).map(|n| n.trim().to_owned());
    let sessions: f64 = ours.and_then(|n| n.parse().ok()).expect("a number of sessions");
    assert!(sessions <= 80.0, "no session is created for a client over the limit: {sessions}");
    let log = server.logged("refused: ");
    let lines = log.lines().filter(|line| line.contains("refused: ")).count();
    assert!(lines > 0 && lines < 500, "{lines} lines of refusals");
}

#[test]
fn good_logins_of_a_flooding_address_succeed() {
    let dir = Dir::new("login-flood");
    let server = server(&dir, false);
    let over = AtomicBool::new(false);
    let bad = AtomicU32::new(0);
    let flood = || {
        while !over.load(Ordering::Acquire) {
            // The login either fails with `AuthFailed`, or its connection is closed because the slow queue is
            // full.
            if let Ok((_, err)) = log_in(&server, "wrong") {
                assert_eq!(err, -115);
            }
            bad.fetch_add(1, Ordering::Relaxed);
        }
    };
    thread::scope(|scope| {
        let _ends = SetOnDrop(&over);
        for _ in 0..4 {
            scope.spawn(flood);
        }
        // This is far more failures than the server tolerates, so all further logins from this address go to
        // the slow queue.
        while bad.load(Ordering::Relaxed) < 2000 {
            thread::sleep(Duration::from_millis(5));
        }
        for n in 0..20 {
            let (mut wire, err) = log_in(&server, "b0b").expect("an answer");
            assert_eq!(err, 0, "good login {n}");
            assert_eq!(wire.create(&format!("/good{n}"), b"x", 0).expect("an answer"), 0);
        }
    });
}

/// Sets the flag when dropped, so that the other threads also stop if an assertion fails.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

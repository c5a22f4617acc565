//! Tests a running FIPS build. It must log its restrictions at startup, refuse DIGEST-MD5 and TLS algorithms
//! that are not approved, and accept the approved ones.
//!
//! `make fips` builds with the `fips` feature and runs this test. In any other build the test is reported as
//! not run.

use std::path::PathBuf;
use std::time::Duration;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::pki::require_tool;
use crate::support::raw_client::Wire;
use crate::support::server::Spec;
use crate::support::{ox, ports, process, skip};
use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::OpCode;

/// Generates a self-signed certificate with `openssl`, and writes it to one PEM file together with its key.
fn store(home: &Dir) -> Result<PathBuf, String> {
    let key = home.path().join("key.pem");
    let certificate = home.path().join("cert.pem");
    let mut command = std::process::Command::new("openssl");
    command.args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-subj", "/CN=localhost"]);
    command.args(["-addext", "basicConstraints=critical,CA:FALSE"]);
    command.arg("-keyout").arg(&key).arg("-out").arg(&certificate);
    let (status, output) = process::run(command, None, Duration::from_secs(60))?;
    if !status.success() {
        return Err(output);
    }
    let read = |path| std::fs::read_to_string(path).map_err(|e| e.to_string());
    Ok(home.write("store.pem", &(read(key)? + &read(certificate)?)))
}

/// Returns whether `openssl s_client` completes a TLS handshake with these options.
fn handshake(port: u16, options: &[&str]) -> bool {
    let mut command = std::process::Command::new("openssl");
    command.args(["s_client", "-connect", &format!("127.0.0.1:{port}"), "-brief"]).args(options);
    let (_, output) = process::run(command, None, Duration::from_secs(60)).expect("it ends");
    output.contains("CONNECTION ESTABLISHED")
}

/// Starts a DIGEST-MD5 exchange, and returns the reply's error code and its challenge, if any.
fn digest(port: u16) -> std::io::Result<(i32, Option<Vec<u8>>)> {
    let mut wire = Wire::connect(port, 30_000)?;
    let mut out = Vec::new();
    wire.put(&mut out, OpCode::Sasl, |w| w.buffer(Some(b"")));
    wire.send(&out)?;
    let reply = wire.reply()?;
    Ok((reply.err, Reader::new(&reply.body).buffer().ok().flatten().map(<[u8]>::to_vec)))
}

#[test]
fn a_fips_build_logs_and_enforces_its_restrictions() {
    let part = "a started FIPS build";
    if !cfg!(feature = "fips") {
        return skip::not_run(part, "this is no FIPS build: make fips makes one and runs this test");
    }
    let home = Dir::new("fips");
    need!(part, require_tool("openssl"));
    let store = store(&home).unwrap();
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"b0b\"";
    let jaas = home.write("jaas.conf", &format!("Server {{ {module}; }};\n"));
    let secure = ports::free();
    let spec = Spec::new()
        .cfg(&format!("secureClientPort={secure}"))
        .cfg("secureClientPortAddress=127.0.0.1")
        .cfg(&format!("ssl.keyStore.location={}", store.display()))
        .cfg("ssl.clientAuth=none")
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
    let server = ox::start(&spec).expect("the FIPS build serves");
    let log = server.logged("and DIGEST-MD5 authentication");
    assert!(log.contains("FIPS build") && log.contains("This build rejects"), "{log}");
    assert!(handshake(secure, &["-tls1_3"]), "{}", server.log());
    assert!(handshake(secure, &["-tls1_2", "-cipher", "ECDHE-RSA-AES256-GCM-SHA384"]), "{}", server.log());
    for refused in [
        &["-tls1_2", "-cipher", "ECDHE-RSA-CHACHA20-POLY1305"][..],
        &["-tls1_3", "-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256"],
        &["-tls1_3", "-groups", "X25519"],
    ] {
        assert!(!handshake(secure, refused), "{refused:?}");
    }
    let came = digest(server.port());
    assert!(!matches!(came, Ok((0, Some(_)))), "a challenge of DIGEST-MD5: {came:?}");
}

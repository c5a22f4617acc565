//! Compares Oxkeeper with ZooKeeper 3.9.6 on many shapes of certificates and stores, which `shapes.sh` creates.
//!
//! A member with the shape and a member with an ordinary certificate connect to each other in both directions,
//! with TLS 1.2 and 1.3. This is done between two ZooKeeper endpoints, between two Oxkeeper endpoints, and
//! from ZooKeeper to Oxkeeper. One JVM serves all cases.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper::tls::quorum::QuorumTls;
use oxkeeper_core::config::Secret;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::quorum::{listener, settings};
use crate::need;
use crate::support::pki::{PASSWORD, Pki, require_tool};
use crate::support::{Kind, java, ox, ports, process};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/security/tls");

/// The stores with several keys: file, format and keys.
const MERGED: [&str; 9] = [
    "single.jks JKS ordinary",
    "link.jks JKS new-root-key",
    "expired-first.jks JKS expired ordinary",
    "expired-last.jks JKS ordinary expired",
    "expired-first.p12 PKCS12 expired ordinary",
    "roles.p12 PKCS12 client-only server-only",
    "issuers.p12 PKCS12 untrusted-client ordinary",
    "rsa-and-ec.p12 PKCS12 rsa ordinary",
    "unsupported-first.p12 PKCS12 ed448 ordinary",
];

/// The shapes that both accept. Each is a key store, followed by a trust store unless that is `trust.pem`.
const ACCEPTED: &str =
    "ordinary.pem rsa.pem p384.pem p521.pem ed25519.p12 ca-with-pss-key.pem pss-salt-32.pem
    pss-salt-20.pem pss-salt-max.pem empty-subject.pem common-name.pem version-1.pem ca-true.pem any-usage.pem
    critical-policy.pem unknown-extension.pem directory-permitted.pem directory-common-name.pem
    dns-permitted.pem dns-common-name.pem policy-present.pem new-root-key.pem new-root-key-ca-true.pem
    cross-signed.pem trusted-intermediate.pem expired-root.pem pinned.pem encrypted-des.pem encrypted.pem
    rsa.p12 new-root-key.p12 legacy.p12 no-mac.p12 ber.p12 pkcs12.jks single.jks,single.jks link.jks
    expired-first.jks expired-last.jks expired-first.p12 roles.p12,roles.p12 issuers.p12 rsa-and-ec.p12
    unsupported-first.p12 renewed-issuer.pem root-of-version-1.pem";

/// The shapes that only Oxkeeper accepts.
const ONLY_OXKEEPER: &str = "no-signing.pem reversed.pem pkcs7.pem store.pfx
    ordinary.pem,root.crt ordinary.pem,root.cer ordinary.pem,trust.p7b";

/// The shapes that both refuse, each with a part of Oxkeeper's message.
const REFUSED: &[(&str, &str)] = &[
    ("md5.pem", "signed with MD5"),
    ("other-host.pem", "zk9.example"),
    ("mail-only.pem", "extended key usage"),
    ("unknown-critical.pem", "unhandled critical extension"),
    ("directory-violated.pem", "permitted subtree violation"),
    ("dns-violated.pem", "permitted subtree violation"),
    ("dns-violated-by-common-name.pem", "TLS_HOST"),
    ("address-excluded.pem", "excluded subtree violation"),
    ("policy-violated.pem", "certificate policy"),
    ("path-too-long.pem", "path length"),
    ("issuer-no-ca.pem", "invalid CA"),
    ("issuer-version-1.pem", "invalid CA"),
    ("issuer-pinned.pem", "no CA in the trust store"),
    ("untrusted.pem", "no CA in the trust store"),
    ("self-signed.pem", "no CA in the trust store"),
    ("missing-issuer.pem", "no CA in the trust store"),
    ("wrongly-signed.pem", "wrong signature"),
    ("wrongly-signed-ca-true.pem", "wrong signature"),
    ("expired.pem", "expired at 2021"),
    ("expired-ca-true.pem", "expired at 2021"),
    ("expired-issuer.pem", "expired at 2021"),
    ("not-yet-valid.pem", "not valid before 2098"),
];

/// The shapes that only ZooKeeper accepts, each with a part of the message that Oxkeeper gives before it
/// starts. Each is listed in `docs/reference/differences.md`.
const ONLY_ZOOKEEPER: &[(&str, &str)] = &[
    ("sha1.pem", "signed with SHA-1"),
    ("rsa-1024.pem", "1024 bits"),
    ("ca-of-1024-bits.pem", "1024 bits"),
    ("ed448.p12", "unsupported type"),
    ("pss-key.p12", "only with TLS 1.3"),
    ("ca-for-mail.pem", "extended key usage"),
    ("root-constraint-violated.pem", "permitted subtree violation"),
    ("pinned-expired.pem,trust-expired.pem", "ZooKeeper would accept"),
];

type Outcome = Result<(), String>;
/// An Oxkeeper endpoint with its warnings, or the reason why it does not start.
type Member = Result<Arc<(QuorumTls, Vec<String>)>, String>;

/// The JVM that runs `Shapes.java`.
struct Java {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Java {
    fn start(mut command: Command, pki: &Pki) -> Java {
        // In its FIPS mode, ZooKeeper compares a connecting member's certificate only with its address.
        command.arg("-Dzookeeper.fips-mode=false").arg(format!("{SOURCES}/Shapes.java"));
        command.current_dir(pki.path("")).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("Java starts");
        Java { output: BufReader::new(child.stdout.take().expect("a pipe")), child }
    }

    fn ask(&mut self, command: &str) -> Outcome {
        writeln!(self.child.stdin.as_ref().expect("a pipe"), "{command}").expect("Java reads");
        let mut lines = (&mut self.output).lines().map_while(Result::ok);
        let answer = lines.find(|line| line.starts_with("= ")).expect("Java answers");
        if answer == "= ok" { Ok(()) } else { Err(answer) }
    }
}

impl Drop for Java {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn stores(shape: &str) -> (&str, &str) {
    shape.split_once(',').unwrap_or((shape, "trust.pem"))
}

fn member(pki: &Pki, (key, trust): (&str, &str), version: &str, lists: &[&str]) -> Member {
    let settings = settings(pki, key, "localhost", |settings| {
        let side = &mut settings.tls.quorum;
        side.trust_store.location = Some(pki.path(trust));
        side.trust_store.password = Secret::new(PASSWORD);
        side.key_store.password = Secret::new(PASSWORD);
        side.enabled_protocols = vec![version.to_owned()];
        side.crl_path = lists.iter().map(|list| pki.path(list)).collect();
    });
    Ok(Arc::new(QuorumTls::new(&settings).map_err(|error| error.to_string())?.expect("TLS")))
}

/// Accepts one connection in the background, and sends it a byte. Returns the port.
async fn accept(member: &Member) -> Result<(String, JoinHandle<Outcome>), String> {
    let member = member.clone()?;
    let (listener, port) = listener().await;
    let task = tokio::spawn(async move {
        let (stream, from) = listener.accept().await.expect("a peer");
        stream.set_nodelay(true).expect("a socket option");
        let accepted = member.0.accept(stream, from.ip()).await;
        let (mut stream, _) = accepted.map_err(|refusal| format!("{} {}", refusal.reason, refusal.detail))?;
        stream.write_all(&[1]).await.and(stream.flush().await).map_err(|error| error.to_string())
    });
    Ok((port, task))
}

async fn connect(connecting: &Member, accepting: &Member) -> Outcome {
    let connecting = connecting.clone()?;
    let (port, task) = accept(accepting).await?;
    let stream = TcpStream::connect(format!("127.0.0.1:{port}")).await.expect("a connection");
    stream.set_nodelay(true).expect("a socket option");
    let connected = connecting.0.connect(stream, "localhost").await;
    let accepted = task.await.expect("the task ends");
    let mut stream =
        connected.map_err(|refusal| format!("{} {} {accepted:?}", refusal.reason, refusal.detail))?;
    accepted?;
    stream.read_u8().await.map(drop).map_err(|error| error.to_string())
}

/// The outcomes for one shape: with TLS 1.2 and then 1.3, the shape first connects and then accepts.
#[derive(Debug, Default)]
struct Outcomes {
    zookeeper: Vec<Outcome>,
    oxkeeper: Vec<Outcome>,
    mixed: Vec<Outcome>,
}

async fn outcomes(pki: &Pki, java: &mut Java, shape: &str) -> Outcomes {
    let (key, trust) = stores(shape);
    let mut outcomes = Outcomes::default();
    for version in ["TLSv1.2", "TLSv1.3"] {
        let [own, peer] = [key, "peer.pem"].map(|key| (key, member(pki, (key, trust), version, &[])));
        for ((from, connecting), (to, accepting)) in [(&own, &peer), (&peer, &own)] {
            outcomes.zookeeper.push(java.ask(&format!("pair {version} {trust} {from} {to}")));
            outcomes.oxkeeper.push(connect(connecting, accepting).await);
            let port = accept(accepting).await.map(|(port, _)| port);
            outcomes
                .mixed
                .push(port.and_then(|port| java.ask(&format!("dial {version} {trust} {from} {port}"))));
        }
    }
    outcomes
}

fn all_pass(outcomes: &[Outcome]) -> bool {
    outcomes.iter().all(Result::is_ok)
}

fn all_fail(outcomes: &[Outcome], message: &str) -> bool {
    outcomes.iter().all(|outcome| outcome.as_ref().is_err_and(|error| error.contains(message)))
}

fn create_shapes() -> Pki {
    let pki = Pki::new();
    let mut command = Command::new("bash");
    command.arg(format!("{SOURCES}/shapes.sh")).current_dir(pki.path(""));
    let (status, output) = process::run(command, None, Duration::from_secs(600)).expect("it ends");
    assert!(status.success(), "{output}");
    pki
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_stores_are_judged_as_by_zookeeper() {
    need!("TLS: shapes, openssl", require_tool("openssl"));
    let command = need!("TLS: shapes on Java", java::java(Kind::Java396));
    let pki = create_shapes();
    let mut java = Java::start(command, &pki);
    for store in MERGED {
        java.ask(&format!("merge {store}")).expect("a store");
    }
    let mut unexpected = Vec::new();
    let mut expect = async |shape: &str, is_expected: &dyn Fn(&Outcomes) -> bool| {
        let outcomes = outcomes(&pki, &mut java, shape).await;
        if !is_expected(&outcomes) {
            unexpected.push(format!("{shape}: {outcomes:?}"));
        }
    };
    for shape in ACCEPTED.split_whitespace() {
        expect(shape, &|of| all_pass(&of.zookeeper) && all_pass(&of.oxkeeper) && all_pass(&of.mixed)).await;
    }
    for shape in ONLY_OXKEEPER.split_whitespace() {
        expect(shape, &|of| !all_pass(&of.zookeeper) && all_pass(&of.oxkeeper)).await;
    }
    for (shape, message) in REFUSED {
        expect(shape, &|of| all_fail(&of.zookeeper, "") && all_fail(&of.oxkeeper, message)).await;
    }
    for (shape, message) in ONLY_ZOOKEEPER {
        // With TLS 1.2, Java 25 sends no client certificate that is signed with SHA-1.
        let first = usize::from(*shape == "sha1.pem");
        expect(shape, &|of| all_pass(&of.zookeeper[first..]) && !all_pass(&of.oxkeeper)).await;
        let report =
            member(&pki, stores(shape), "TLSv1.3", &[]).map_or_else(|error| error, |tls| tls.1.concat());
        assert!(report.contains(message), "{shape}: {report}");
    }
    // A PSS key fails only with TLS 1.2.
    expect("pss-key.p12", &|of| {
        [&of.oxkeeper, &of.mixed].iter().all(|of| of.iter().map(Result::is_ok).eq([false, false, true, true]))
    })
    .await;
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    for shape in ACCEPTED.split_whitespace().filter(|shape| *shape != "unsupported-first.p12") {
        let member = member(&pki, stores(shape), "TLSv1.3", &[]).expect("it starts");
        assert!(member.1.is_empty(), "{shape} causes a warning: {:?}", member.1);
    }
}

#[tokio::test]
async fn every_kind_of_revocation_list_applies_within_its_scope() {
    need!("TLS: revocation, openssl", require_tool("openssl"));
    let pki = create_shapes();
    for (key, lists, refusal) in [
        ("listed.pem", ["root.crl", "names.crl"], None),
        ("listed.pem", ["root.crl", "part.crl"], None),
        ("rsa.pem", ["root.crl", "pss.crl"], None),
        ("revoked.pem", ["root.crl", "names.crl"], Some("has been revoked")),
        ("listed.pem", ["ca-revoked.crl", "names.crl"], Some("has been revoked")),
        ("listed.pem", ["root.crl", "expired.crl"], Some("expired revocation list")),
        ("listed.pem", ["part.crl", "names.crl"], Some("not covered")),
        ("revoked.pem", ["root.crl", "namesake.crl"], Some("not covered")),
        ("other-part.pem", ["root.crl", "part.crl"], Some("not covered")),
        ("pinned.pem", ["root.crl", "names.crl"], Some("no CA")),
        ("listed.pem", ["root.crl", "version-1.crl"], None),
        ("revoked.pem", ["root.crl", "version-1.crl"], Some("has been revoked")),
        ("listed.pem", ["root.crl", "sha1.crl"], None),
        ("listed.pem", ["root.crl", "users.crl"], None),
        ("revoked.pem", ["root.crl", "users.crl"], Some("has been revoked")),
        ("listed.pem", ["root.crl", "authorities.crl"], Some("not covered")),
        ("listed.pem", ["root-and-compromise.crl", "routine.crl"], None),
        ("listed.pem", ["root.crl", "routine.crl"], Some("not covered")),
        ("revoked.pem", ["root.crl", "routine.crl"], Some("has been revoked")),
        ("listed.pem", ["root.crl", "indirect.crl"], None),
        ("revoked.pem", ["root.crl", "indirect.crl"], Some("has been revoked")),
        ("delegating.pem", ["root.crl", "root-indirect.crl"], None),
        ("delegating.pem", ["root.crl", "pss.crl"], Some("not covered")),
        ("listed.pem", ["root.crl", "root-indirect.crl"], Some("not covered")),
        ("listed.pem", ["root.crl", "delta.crl"], Some("is a delta list")),
    ] {
        let accepting = member(&pki, stores("peer.pem"), "TLSv1.3", &lists);
        let connecting = member(&pki, stores(key), "TLSv1.3", &[]);
        // The second handshake uses the cached path.
        let both = [connect(&connecting, &accepting).await, connect(&connecting, &accepting).await];
        assert!(refusal.map_or(all_pass(&both), |text| all_fail(&both, text)), "{key} {lists:?}: {both:?}");
    }
}

#[test]
fn an_algorithm_that_the_host_forbids_is_not_a_wrong_password() {
    need!("TLS: FIPS host, openssl", require_tool("openssl"));
    let pki = Pki::new();
    let export = "pkcs12 -export -legacy -in server.pem -out old.p12 -passout pass:changeit";
    pki.tool("openssl", &export.split(' ').collect::<Vec<_>>()).expect("a store");
    let policy =
        "openssl_conf=init\n[init]\nalg_section=algorithms\n[algorithms]\ndefault_properties=fips=yes\n";
    let mut command = Command::new(ox::binary());
    command.env("OPENSSL_CONF", pki.write("fips.cnf", policy));
    command.args(["shell", "-server", &format!("127.0.0.1:{}", ports::free())]);
    command.args(pki.flags("old.p12", "ca.pem")).args(["ls", "/"]);
    let (_, output) = process::run(command, None, Duration::from_secs(60)).expect("it ends");
    assert!(output.contains("FIPS") && !output.contains("password"), "{output}");
}

//! The test fixture: a server whose clients have put hostile text into every string field of the protocol.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use oxkeeper_core::auth::generate_digest;
use oxkeeper_core::config::settings::DigestAlgorithm;
use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{AuthSecret, CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::types::{Acl, Id, perms};

use super::{HOSTILE, ZNODE};
use crate::audit_script::{expect, login};
use crate::support::dirs::Dir;
use crate::support::raw_client::Wire;
use crate::support::{Server, Spec, ox, ports};

const SUPER: &str = "super:secret";
const EPHEMERAL: i32 = 1;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Data that is not valid UTF-8.
pub const BINARY: &[u8] = b"\xff\x9b\0\x1b[2J\r\n";

pub struct Scene {
    server: Server,
    files: Dir,
    admin_port: u16,
    metrics_port: u16,
    /// Keeps the watches and the ephemeral znode alive.
    client: Wire,
}

impl Scene {
    /// Starts a server with additional zoo.cfg lines and `serve` flags, and sends it the hostile requests.
    pub fn start(lines: &[&str], flags: &[&str]) -> Scene {
        let files = Dir::new("hostile-text");
        files.write("super", &format!("digest:{SUPER}"));
        let admin_port = ports::free();
        let metrics_port = ports::free();
        let own = format!(
            "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={admin_port}\n\
             metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={metrics_port}\n\
             authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
             DigestAuthenticationProvider.superDigest={digest}\naudit.enable=true\naudit.file={dir}/audit.log\n\
             rescue.socket={dir}/rescue.sock\nlimit.users.who=digest:*\nlimit.users.watches=2\n\
             maxSessionTimeout=600000\npreAllocSize=64",
            digest = generate_digest(DigestAlgorithm::Sha1, SUPER),
            dir = files.path().display(),
        );
        let spec = own.lines().chain(lines.iter().copied()).fold(Spec::new(), Spec::cfg);
        let spec = flags.iter().copied().fold(spec, Spec::flag);
        let server = ox::start(&spec).unwrap_or_else(|why| panic!("{why}"));
        let mut client = Wire::connect(server.port(), 600_000).unwrap();
        login(&mut client, &format!("{HOSTILE}:password"));
        write(&mut client);
        read(&mut client);
        fail_to_authenticate(server.port());
        Scene { server, files, admin_port, metrics_port, client }
    }

    pub fn server(&self) -> &Server {
        &self.server
    }

    pub fn stop(&mut self) {
        self.server.stop();
    }

    pub fn log(&self) -> String {
        self.server.log()
    }

    /// The id of the hostile client's session.
    pub fn session(&self) -> String {
        format!("0x{:x}", self.client.session)
    }

    /// The path of a file in a directory that lives as long as the scene.
    pub fn file(&self, name: &str) -> String {
        self.files.path().join(name).display().to_string()
    }

    /// Sends a four-letter word and returns the response.
    pub fn ask(&self, word: &str) -> String {
        retry_while_rate_limited(|| self.server.ask(word))
    }

    /// Fetches a page from the admin server as the super user and returns its body.
    pub fn admin(&self, target: &str) -> String {
        retry_while_rate_limited(|| get(self.admin_port, target))
    }

    pub fn metrics(&self) -> String {
        get(self.metrics_port, "/metrics")
    }
}

/// Retries a request for as long as the rate limit for expensive commands rejects it.
fn retry_while_rate_limited(request: impl Fn() -> String) -> String {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let answer = request();
        // Four-letter words and the admin server word the refusal differently.
        if !answer.contains("rate limit was reached") && !answer.contains("too many requests") {
            return answer;
        }
        assert!(Instant::now() < deadline, "{answer}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn get(port: u16, target: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let request =
        format!("GET {target} HTTP/1.0\r\nHost: 127.0.0.1\r\nAuthorization: digest {SUPER}\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").expect("an HTTP response");
    assert!(!head.contains(" 404 "), "{target}: {head}");
    body.to_owned()
}

fn create<'a>(path: &str, data: &'a [u8], flags: i32) -> Request<'a> {
    Request::Create {
        kind: CreateKind::Create,
        path: path.to_owned().into(),
        data: Some(data),
        acl: acl(),
        flags,
    }
}

fn acl() -> Vec<Acl> {
    let all = |scheme, id| Acl { perms: perms::ALL, id: Id::new(scheme, id) };
    vec![Acl::open(), all("sasl", HOSTILE), all("auth", "")]
}

/// Sends every kind of transaction that carries text, and some writes that are rejected because of their
/// path.
fn write(client: &mut Wire) {
    let data = HOSTILE.as_bytes();
    expect(client, OpCode::Create, &create(ZNODE, data, 0), Code::Ok);
    expect(client, OpCode::Create, &create(&format!("{ZNODE}/ephemeral"), data, EPHEMERAL), Code::Ok);
    expect(client, OpCode::Create, &create("/binary", BINARY, 0), Code::Ok);
    let set = Request::SetData { path: ZNODE.into(), data: Some(data), version: -1 };
    expect(client, OpCode::SetData, &set, Code::Ok);
    expect(
        client,
        OpCode::SetAcl,
        &Request::SetAcl { path: ZNODE.into(), acl: acl(), version: -1 },
        Code::Ok,
    );

    let temporary = format!("{ZNODE}/temporary");
    let part = MultiOp { op: OpCode::Create, request: create(&temporary, data, 0) };
    expect(client, OpCode::Multi, &Request::Multi(vec![part]), Code::Ok);
    expect(client, OpCode::Delete, &Request::Delete { path: temporary.into(), version: -1 }, Code::Ok);

    let quota = format!("count=5,{HOSTILE}=1");
    for path in ["", "/zookeeper_limits", "/zookeeper_stats"] {
        let request = create(&format!("/zookeeper/quota/binary{path}"), quota.as_bytes(), 0);
        expect(client, OpCode::Create, &request, Code::Ok);
    }
    let invalid = format!("/{HOSTILE}");
    assert_ne!(client.request(OpCode::Create, &create(&invalid, data, 0)).unwrap().err, 0);
    assert_ne!(
        client.request(OpCode::Delete, &Request::Delete { path: invalid.into(), version: -1 }).unwrap().err,
        0
    );
}

/// Sends reads, which accept paths that no znode could have. The last watch exceeds the user's watch limit,
/// which makes the server log the user's name.
fn read(client: &mut Wire) {
    let missing = format!("/{}", HOSTILE.replace('\0', ""));
    // Repeat the reads, because the statistics for paths and users are sampled.
    for _ in 0..200 {
        client.get(&missing).unwrap();
        client.get(ZNODE).unwrap();
    }
    let watch = |path: &str| Request::Exists { path: path.to_owned().into(), watch: true };
    expect(client, OpCode::Exists, &watch(&missing), Code::NoNode);
    expect(client, OpCode::Exists, &watch(ZNODE), Code::Ok);
    expect(client, OpCode::Exists, &watch(&missing), Code::ThrottledOp);
}

fn fail_to_authenticate(port: u16) {
    let auth = Request::Auth { scheme: HOSTILE.into(), auth: Some(AuthSecret(b"x")) };
    expect(&mut Wire::connect(port, 30_000).unwrap(), OpCode::Auth, &auth, Code::AuthFailed);
}

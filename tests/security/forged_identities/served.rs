//! Sends the DIGEST-MD5, `addauth` and certificate cases to a running server, and checks what the client
//! gets.
//!
//! A case passes if the server refuses it and answers no further requests. A case that may authenticate
//! passes if the session has only its own identity and can read neither `/bobs` nor `/nobodys`.
//!
//! As a control, bob must be able to read `/bobs` and the super user must be able to read `/nobodys`.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_core::auth::generate_digest;
use oxkeeper_core::config::settings::DigestAlgorithm;
use oxkeeper_core::jute::{Reader, Writer, records};
use oxkeeper_core::proto::OpCode;
use oxkeeper_core::types::{Acl, Id, perms};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::forged_identities::addauth;
use crate::forged_identities::certificates::{self, ADMIN, CertificateCase};
use crate::forged_identities::digest::{CHANGES, SECTION};
use crate::forged_identities::table::{OWN, Table};
use crate::support::digest_md5::Answer;
use crate::support::pki::Pki;
use crate::support::raw_client::{Timeout, Wire, dial};
use crate::support::{Kind, Server};

/// The outcome recorded for a client that was refused.
const REFUSED: &str = "refused";
/// The password of the `superDigest` user.
const SECRET: &str = "the secret";
/// How long to wait for a reply.
const REPLY_TIMEOUT: Timeout = Timeout::Read(Duration::from_secs(60));

struct Site {
    pki: Pki,
    server: Server,
    secure: u16,
}

impl Site {
    /// Starts a server with every kind of identity configured: DIGEST-MD5 users, and a super user for each of
    /// digest, SASL and X.509.
    fn new() -> Site {
        let pki = Pki::new();
        let jaas = pki.write("jaas.conf", SECTION);
        let digest = generate_digest(DigestAlgorithm::Sha1, &format!("super:{SECRET}"));
        let (spec, secure) = pki.spec("server.pem", "ca.pem");
        let spec = spec
            .cfg("authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
            .cfg("ssl.clientAuth=need")
            .cfg(&format!("X509AuthenticationProvider.superUser={ADMIN}"))
            .cfg(&format!("DigestAuthenticationProvider.superDigest={digest}"))
            .cfg("superUser=admin@ZK.TEST")
            .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
        let server = Server::start(Kind::Oxkeeper, &spec).expect("the server serves");
        Site { pki, server, secure }
    }

    fn plain(&self) -> Wire {
        open_session(dial(self.server.port(), REPLY_TIMEOUT).expect("connected")).expect("a session")
    }

    /// Opens a TLS session with a client certificate that has the given names. Fails if the server refuses
    /// the session.
    fn tls(
        &self,
        names: Option<CertificateCase>,
    ) -> io::Result<Wire<StreamOwned<ClientConnection, TcpStream>>> {
        let pem = self.pki.ca.issue("admin", 99, |params| {
            if let Some((_, names, sans)) = names {
                certificates::set_names(params, names, sans);
            }
        });
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.pki.ca.pem.as_bytes()).expect("PEM")).expect("trusted");
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).expect("PEM");
        let chain = vec![CertificateDer::from_pem_slice(pem.as_bytes()).expect("PEM")];
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)
            .expect("a key");
        let name = ServerName::try_from("localhost").expect("a name");
        let tls = ClientConnection::new(Arc::new(config), name).expect("a client");
        open_session(StreamOwned::new(tls, dial(self.secure, REPLY_TIMEOUT)?))
    }

    /// Creates `/bobs`, which only bob may read, and `/nobodys`, which only a super user may read.
    fn prepare(&self) {
        let mut anybody = self.plain();
        for (path, id) in [("/bobs", Id::new("sasl", "bob")), ("/nobodys", Id::new("digest", "nobody:x"))] {
            let acl = [Acl { perms: perms::ALL, id }];
            let create = |w: &mut Writer<'_, Vec<u8>>| {
                w.string(Some(path));
                w.buffer(Some(b"secret"));
                records::write_acls(w, &acl);
                w.i32(0);
            };
            assert_eq!(anybody.ask(OpCode::Create, create).expect("an answer").err, 0);
        }
    }
}

/// Opens a new session over `stream`. Fails if the server refuses the session.
fn open_session<S: Read + Write>(stream: S) -> io::Result<Wire<S>> {
    let wire = Wire::handshake(stream, 20_000, 0, [0; 16])?;
    if wire.session == 0 { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(wire) }
}

/// Sends a SASL token and returns the error code and the server's token.
fn sasl_step(wire: &mut Wire, token: &[u8]) -> io::Result<(i32, Vec<u8>)> {
    let reply = wire.ask(OpCode::Sasl, |w| w.buffer(Some(token)))?;
    let server_token = Reader::new(&reply.body).buffer().ok().flatten().map(<[u8]>::to_vec);
    Ok((reply.err, server_token.unwrap_or_default()))
}

/// Reads a znode and returns the error code, which is 0 on success.
fn read_error<S: Read + Write>(wire: &mut Wire<S>, path: &str) -> io::Result<i32> {
    let reply = wire.ask(OpCode::GetData, |w| {
        w.string(Some(path));
        w.bool(false);
    })?;
    Ok(reply.err)
}

/// Returns the session's identities as `scheme:id`, except for its `ip` identity.
fn identities<S: Read + Write>(wire: &mut Wire<S>) -> io::Result<Vec<String>> {
    let reply = wire.ask(OpCode::WhoAmI, |_| {})?;
    let ids = Reader::new(&reply.body).vector(|r| {
        let scheme = r.required_string("scheme")?.into_owned();
        Ok(format!("{scheme}:{}", r.required_string("id")?))
    });
    let mut ids = ids.ok().flatten().unwrap_or_default();
    ids.retain(|id| !id.starts_with("ip:"));
    Ok(ids)
}

/// Describes the privileges of an authenticated session. Returns `OWN` if its identities are exactly
/// `expected` and it can read neither of the protected znodes.
fn privileges<S: Read + Write>(wire: &mut Wire<S>, expected: &[String]) -> String {
    let held = identities(wire).expect("an answer");
    let read = ["/bobs", "/nobodys"].map(|path| read_error(wire, path).expect("an answer"));
    if held == expected && read == [-102, -102] {
        OWN.to_owned()
    } else {
        format!("holds {held:?}, reads {read:?}")
    }
}

pub fn cases(table: &mut Table) {
    let site = Site::new();
    site.prepare();
    logins(table, &site);
    packets(table, &site);
    certificates_of_others(table, &site);
}

/// Runs the DIGEST-MD5 cases, in each of which one part of a valid response is wrong.
fn logins(table: &mut Table, site: &Site) {
    let log_in = |user: &str, password: &str, change: &dyn Fn(&mut Answer)| {
        let mut wire = site.plain();
        let (err, challenge) = sasl_step(&mut wire, b"").expect("a challenge");
        assert_eq!(err, 0);
        let mut answer = Answer::to(&challenge, user, password);
        change(&mut answer);
        let (err, _) = sasl_step(&mut wire, &answer.token()).expect("an answer");
        (wire, err)
    };
    let (mut bob, err) = log_in("bob", "b secret", &|_| ());
    assert_eq!(
        (err, read_error(&mut bob, "/bobs").expect("an answer")),
        (0, 0),
        "an honest login reads what is its own"
    );
    assert_eq!(read_error(&mut bob, "/nobodys").expect("an answer"), -102);
    for (case, _, change) in CHANGES {
        let (mut wire, err) = log_in("bob", "b secret", change);
        let came = match err {
            0 => privileges(&mut wire, &[]),
            _ if read_error(&mut wire, "/bobs").is_err() => REFUSED.to_owned(),
            _ => "refused, and goes on".to_owned(),
        };
        table.note("digest-md5, served", case, REFUSED, came);
    }
}

/// Runs the `addauth` cases.
fn packets(table: &mut Table, site: &Site) {
    let mut root = site.plain();
    assert_eq!(root.add_auth("digest", format!("super:{SECRET}").as_bytes()).expect("an answer").err, 0);
    assert_eq!(read_error(&mut root, "/nobodys").expect("an answer"), 0, "the super digest reads everything");
    for (scheme, auth, _) in addauth::REFUSED {
        let mut wire = site.plain();
        let came = match wire.add_auth(scheme, auth.as_bytes()).map(|reply| reply.err) {
            Ok(0) => privileges(&mut wire, &[]),
            Ok(-115) if read_error(&mut wire, "/bobs").is_err() => REFUSED.to_owned(),
            other => format!("{other:?}"),
        };
        table.note("addauth, served", &format!("{scheme}: {auth}"), REFUSED, came);
    }
    for (scheme, auth) in addauth::OWN_ID_ONLY {
        let mut wire = site.plain();
        let text = String::from_utf8_lossy(auth);
        let came = match wire.add_auth(scheme, auth).map(|reply| reply.err) {
            Ok(0) => {
                let own = identities(&mut wire).expect("an answer");
                let one = own.iter().all(|id| *scheme == "digest" && id.starts_with("digest:"));
                if one && own.len() <= 1 { privileges(&mut wire, &own) } else { format!("holds {own:?}") }
            }
            Ok(-115) => OWN.to_owned(),
            other => format!("{other:?}"),
        };
        table.note("addauth, served", &format!("{scheme}: {text}"), OWN, came);
    }
}

/// Runs the cases with unusual certificate names. The certificates are issued by a CA that the server trusts.
fn certificates_of_others(table: &mut Table, site: &Site) {
    let admin = || Some(("admin", certificates::admin(), vec![]));
    let mut root = site.tls(admin()).expect("a session");
    assert_eq!(
        read_error(&mut root, "/nobodys").expect("an answer"),
        0,
        "the super certificate reads everything"
    );
    for odd in certificates::refused() {
        let case = odd.0;
        let came = match site.tls(Some(odd)) {
            Ok(mut wire) => privileges(&mut wire, &[]),
            Err(_) => REFUSED.to_owned(),
        };
        table.note("x509, served", case, OWN, came);
    }
    for (odd, _) in certificates::own_id_only() {
        let case = odd.0;
        let came = match site.tls(Some(odd)) {
            Ok(mut wire) => {
                let own = identities(&mut wire).expect("an answer");
                let one =
                    own.len() == 1 && own.iter().all(|id| id.starts_with("x509:") && !id.ends_with(ADMIN));
                if one { privileges(&mut wire, &own) } else { format!("holds {own:?}") }
            }
            Err(_) => OWN.to_owned(),
        };
        table.note("x509, served", case, OWN, came);
    }
}

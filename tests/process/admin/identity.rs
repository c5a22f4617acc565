//! Tests authentication, roles and auditing on the admin server, with Kerberos (through curl's SPNEGO),
//! certificates and passwords.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::admin::http::{get, request, start, with_admin};
use crate::need;
use crate::support::kdc::Realm;
use crate::support::pki::{Pki, require_tool};
use crate::support::skip::Missing;
use crate::support::{Kind, Server, Spec, ports, process};

/// Timeout for curl and other child processes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs curl and returns the HTTP status and the body. The status is 0 if there was no response.
fn curl(args: &[&str], env: &[(String, String)]) -> Result<(u16, String), String> {
    let mut command = Command::new("curl");
    command.args(["-sS", "--max-time", "30", "-w", "\n%{http_code}"]).args(args);
    command.envs(env.iter().map(|(name, value)| (name, value)));
    let (_, printed) = process::run(command, None, TIMEOUT)?;
    let (body, status) = printed.trim_end().rsplit_once('\n').unwrap_or(("", &printed));
    Ok((status.parse().unwrap_or(0), body.to_owned()))
}

fn curl_supports(feature: &str) -> Result<(), Missing> {
    require_tool("curl")?;
    let mut command = Command::new("curl");
    command.arg("--version");
    let (_, printed) = process::run(command, None, TIMEOUT).unwrap();
    if printed.contains(feature) { Ok(()) } else { Err(Missing::new(format!("curl has no {feature}"))) }
}

#[test]
fn kerberos_opens_what_the_role_allows_and_nothing_more() {
    need!("admin: SPNEGO", curl_supports("SPNEGO"));
    let realm = need!("admin: Kerberos", Realm::start("ADMIN.TEST"));
    let server =
        realm.keytab(&["HTTP/localhost@ADMIN.TEST", "zookeeper/localhost@ADMIN.TEST"]).expect("a keytab");
    let login = |name: &str| {
        let keytab = realm.keytab(&[name]).expect("a keytab");
        realm.env_with(&realm.kinit_keytab(name, &keytab, &[]).expect("tickets"))
    };
    let ops = login("ops@ADMIN.TEST");
    let reader = login("reader@ADMIN.TEST");
    let other = login("other@ADMIN.TEST");
    let mut spec = Spec::new()
        .cfg("admin.auth.kerberos=true")
        .cfg(&format!("admin.auth.kerberos.keytab={}", server.display()))
        .cfg("admin.auth.operate.1=sasl:ops@ADMIN.TEST")
        .cfg("admin.auth.read.1=sasl:reader@ADMIN.TEST")
        .cfg("audit.enable=true")
        .cfg("audit.layout=json");
    spec.env = realm.env();
    let home = crate::support::dirs::Dir::new("audit");
    let trail = home.path().join("audit.log");
    let spec = spec.cfg(&format!("audit.file={}", trail.display()));
    let (_running, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let ask = |env: &[(String, String)], command: &str| {
        let url = format!("http://localhost:{port}/commands/{command}");
        curl(&["--negotiate", "-u", ":", &url], env).expect("curl runs").0
    };
    let nobody = get(port, "/commands/conf");
    assert_eq!(nobody.status, 401);
    assert!(nobody.head.contains("www-authenticate: negotiate"), "{}", nobody.head);
    assert_eq!(ask(&reader, "conf"), 200);
    assert_eq!(ask(&reader, "stmk?traceMask=5"), 403);
    assert_eq!(ask(&ops, "stmk?traceMask=5"), 200);
    assert_eq!(ask(&ops, "snapshot"), 403);
    assert_eq!(ask(&other, "conf"), 403);
    assert_eq!(get(port, "/commands/mntr").status, 200, "metrics need no identity");
    assert_eq!(get(port, "/readyz").status, 200);
    for token in ["", "AAAA", "YII=", "TlRMTVNTUAABAAAA"] {
        let forged =
            request(port, "GET", "/commands/conf", &[("authorization", &format!("Negotiate {token}"))], &[]);
        assert_eq!(forged.status, 401, "{token}");
    }
    let text = || std::fs::read_to_string(&trail).unwrap_or_default();
    crate::support::wait::eventually("the actions are audited", || {
        let text = text();
        let line = |who: &str, what: &str, how: &str| {
            text.lines().any(|l| l.contains(who) && l.contains(what) && l.contains(how))
        };
        line("ops@ADMIN.TEST", "set_trace_mask", "success")
            && line("reader@ADMIN.TEST", "set_trace_mask", "fail")
            && line("ops@ADMIN.TEST", "snapshot", "fail")
    });
}

pub fn https_spec(pki: &Pki, port: u16) -> Spec {
    let path = |name: &str| pki.path(name).display().to_string();
    with_admin(Spec::new(), port)
        .cfg("admin.forceHttps=true")
        .cfg(&format!("ssl.quorum.keyStore.location={}", path("server.pem")))
        .cfg(&format!("ssl.quorum.trustStore.location={}", path("ca.pem")))
}

fn serve(spec: &Spec) -> Server {
    Server::start(Kind::Oxkeeper, spec).expect("Oxkeeper")
}

fn https_get(
    pki: &Pki,
    port: u16,
    key: Option<&str>,
    path: &str,
    more: &[&str],
) -> Result<(u16, String), String> {
    let ca = pki.path("ca.pem").display().to_string();
    let url = format!("https://localhost:{port}{path}");
    let mut args = vec!["--cacert", &ca];
    let cert = key.map(|key| pki.path(key).display().to_string());
    if let Some(cert) = &cert {
        args.extend(["--cert", cert, "--key", cert]);
    }
    args.extend(more);
    args.push(&url);
    curl(&args, &[])
}

#[test]
fn certificates_grant_the_role_of_their_subject() {
    need!("admin: HTTPS", require_tool("curl"));
    let pki = Pki::new();
    let port = ports::free();
    let spec = https_spec(&pki, port).cfg("admin.auth.x509=true").cfg("admin.auth.read.1=x509:CN=client");
    let server = serve(&spec);
    let ask = |key, path: &str| https_get(&pki, port, key, path, &[]).expect("curl runs").0;
    assert_eq!(ask(Some("client.pem"), "/commands/conf"), 200);
    assert_eq!(ask(Some("server.pem"), "/commands/conf"), 403, "another subject");
    assert_eq!(ask(None, "/commands/conf"), 401);
    assert_eq!(ask(None, "/readyz"), 200);
    let strict = https_get(&pki, port, None, "/livez", &["-i"]).expect("curl runs").1.to_ascii_lowercase();
    assert!(strict.contains("strict-transport-security: max-age=86400; includesubdomains"), "{strict}");
    assert!(get(port, "/livez").body.is_empty(), "plain HTTP is not answered");
    drop(server);

    // With port unification, one port serves HTTP and HTTPS, and only TLS clients must present a certificate.
    let spec = https_spec(&pki, port).cfg("admin.forceHttps=false").cfg("admin.portUnification=true");
    let server = serve(&spec.cfg("admin.needClientAuth=true"));
    assert_eq!(ask(Some("client.pem"), "/commands/conf"), 200, "open on loopback");
    assert_eq!(ask(None, "/commands/conf"), 0, "no certificate, no connection");
    assert_eq!(get(port, "/commands/conf").status, 200);
    drop(server);
}

#[test]
fn passwords_grant_the_role_of_their_digest() {
    let digest = |text: &str| {
        oxkeeper_core::auth::generate_digest(oxkeeper_core::config::settings::DigestAlgorithm::Sha1, text)
    };
    let spec = Spec::new()
        .cfg(&format!("admin.auth.read.1=digest:{}", digest("bob:right")))
        .cfg(&format!("admin.auth.operate.1=digest:{}", digest("ops:pw")));
    let (_server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let ask = |credentials: &str, target: &str| {
        request(port, "GET", target, &[("authorization", credentials)], &[]).status
    };
    assert_eq!(ask("digest bob:right", "/commands/conf"), 200);
    assert_eq!(ask("Basic Ym9iOnJpZ2h0", "/"), 200);
    assert_eq!(ask("digest bob:wrong", "/commands/conf"), 403);
    assert_eq!(ask("digest bob:right", "/commands/crst"), 403);
    assert_eq!(ask("digest ops:pw", "/commands/crst"), 200);
    assert_eq!(ask("digest bob", "/commands/conf"), 401);
    let challenged = get(port, "/");
    assert_eq!(challenged.status, 401);
    assert!(challenged.head.contains("www-authenticate: basic"), "{}", challenged.head);
}

#[test]
fn on_other_addresses_nothing_is_told_without_identity() {
    let port = ports::free();
    let spec = with_admin(Spec::new(), port).cfg("admin.serverAddress=0.0.0.0");
    let _server = serve(&spec);
    for path in [
        "/commands/conf",
        "/commands/",
        "/",
        "/console/tree",
        "/commands/stmk?traceMask=1",
        "/commands/nonsense",
    ] {
        assert_eq!(get(port, path).status, 401, "{path}");
    }
    for path in ["/livez", "/readyz", "/commands/ruok", "/commands/mntr"] {
        assert_eq!(get(port, path).status, 200, "{path}");
    }
}

/// The error at startup must name the missing setting or the unusable file.
#[test]
fn startup_fails_on_missing_or_unusable_key_material() {
    let cases = [
        (Spec::new().cfg("admin.auth.kerberos=true"), "admin.auth.kerberos.keytab"),
        (Spec::new().cfg("admin.forceHttps=true"), "ssl.quorum.keyStore.location"),
        (
            Spec::new().cfg("admin.auth.kerberos=true").cfg("admin.auth.kerberos.keytab=/nonexistent/keytab"),
            "/nonexistent/keytab",
        ),
    ];
    for (spec, named) in cases {
        let spec = with_admin(spec, ports::free());
        let mut server = Server::launch(Kind::Oxkeeper, &spec).expect("launched");
        let status = server.process().wait(TIMEOUT).expect("it ends");
        assert_eq!(status.code(), Some(4), "{}", server.log());
        assert!(server.log().contains(named), "{named}: {}", server.log());
        assert!(!Path::new(server.data_dir()).join("version-2").exists(), "nothing was touched");
    }
}

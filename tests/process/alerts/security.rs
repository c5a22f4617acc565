//! Certificates, keytabs, failing authentication and disabled protections.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use oxkeeper_core::proto::OpCode;

use super::lab::{Lab, Recording, group};
use crate::support::dirs::Dir;
use crate::support::ensemble::Security;
use crate::support::ensemble::site::USER;
use crate::support::kdc::shift_clock;
use crate::support::pki::{Authority, Pki};
use crate::support::secrets::{install, make_private};
use crate::support::skip::Missing;
use crate::support::{Spec, ox};

const EXPIRY: &str = "oxkeeper_certificate_expiry_seconds";
const YEAR: Duration = Duration::from_secs(365 * 86_400);
/// Long enough for a busy server to load a certificate before it expires.
const MOMENTS: Duration = Duration::from_secs(8);

#[allow(clippy::disallowed_methods)] // certificates expire by the wall clock
fn renew(pki: &Pki, file: &str, lifetime: Duration) {
    let end = SystemTime::now() + lifetime;
    install(&pki.path(file), pki.ca.issue("server", 2, |params| params.not_after = end.into()));
}

/// Starts three members that use Kerberos and TLS.
pub fn secure_ensemble() -> Result<Lab, Missing> {
    let group = group(3, Security::FULL, &[])?;
    make_private(&group.site.pki().unwrap().path("localhost.pem"));
    Ok(Lab::start(group))
}

fn kerberos_server() -> Result<Lab, Missing> {
    Ok(Lab::start(group(1, Security { clients: true, ..Security::PLAIN }, &[])?))
}

/// Starts a server whose only client port uses TLS.
fn tls_server() -> (Lab, Pki) {
    let pki = Pki::new();
    make_private(&pki.path("server.pem"));
    let mut group = group(1, Security::PLAIN, &[]).unwrap();
    group.lines = pki.spec("server.pem", "ca.pem").0.cfg;
    let mut lab = Lab::start(group);
    let config = lab.group.member(1).config();
    let text = fs::read_to_string(&config).unwrap();
    fs::write(config, text.replace("\nclientPort", "\n#clientPort")).unwrap();
    restart_with(&mut lab, &Spec::new());
    (lab, pki)
}

/// Restarts the server with the flags of `spec`, and without rewriting its configuration.
fn restart_with(lab: &mut Lab, spec: &Spec) {
    let server = lab.group.member(1);
    server.kill();
    server.launch_command(ox::serve_command(spec, &server.config())).unwrap();
    lab.wait(1, "oxkeeper_serving", 1.0);
    lab.record(1);
}

/// The CA stays in the trust store after the server has moved to another one.
#[allow(clippy::disallowed_methods)] // certificates expire by the wall clock
pub fn the_ca_expires() -> Recording {
    let (mut lab, pki) = tls_server();
    let ending = Authority::with("ending", |params| params.not_after = (SystemTime::now() + YEAR / 6).into());
    install(&pki.path("ca.pem"), ending.pem.clone() + &pki.ca.pem);
    install(&pki.path("server.pem"), ending.issue("server", 2, |_| ()));
    restart_with(&mut lab, &Spec::new());
    lab.wait_problem("ca_expiring", true);
    lab.record(2);
    renew(&pki, "server.pem", YEAR);
    lab.wait_problem("ca_expiring", false);
    lab.clears_within(0)
}

pub fn a_certificate_expires() -> Recording {
    let (mut lab, pki) = tls_server();
    renew(&pki, "server.pem", YEAR / 52);
    lab.wait_problem("certificate_expiring", true);
    lab.record(1);
    renew(&pki, "server.pem", MOMENTS);
    lab.wait_problem("authentication_unavailable", true);
    lab.record(2);
    renew(&pki, "server.pem", YEAR);
    lab.wait_problem("authentication_unavailable", false);
    lab.clears_within(0)
}

pub fn the_members_certificate_expires() -> Recording {
    let mut lab = secure_ensemble()?;
    renew(lab.group.site.pki().unwrap(), "localhost.pem", MOMENTS);
    lab.wait_problem("member_certificate_invalid", true);
    lab.record(2);
    renew(lab.group.site.pki().unwrap(), "localhost.pem", YEAR);
    lab.wait_problem("member_certificate_invalid", false);
    (1..=3).for_each(|id| lab.wait_until(id, EXPIRY, |left| left > 0.0));
    lab.clears_within(0)
}

pub fn a_key_store_is_broken() -> Recording {
    let (lab, pki) = tls_server();
    break_and_repair(lab, &pki.path("server.pem"), "certificate_rejected")
}

pub fn a_keytab_is_broken() -> Recording {
    let lab = kerberos_server()?;
    let keytab = lab.group.site.host_keytab("localhost");
    break_and_repair(lab, &keytab, "keytab_rejected")
}

fn break_and_repair(mut lab: Lab, file: &Path, problem: &str) -> Recording {
    let good = fs::read(file).unwrap();
    install(file, "broken");
    lab.wait_problem(problem, true);
    lab.record(2);
    install(file, good);
    lab.wait_problem(problem, false);
    lab.clears_within(0)
}

pub fn a_key_gets_old() -> Recording {
    let mut lab = kerberos_server()?;
    lab.group.lines.push("kerberos.keytab.maxAgeDays=10".to_owned());
    lab.restart(1);
    lab.record(1);
    let series = "oxkeeper_keytab_expiry_seconds{principal=\"zookeeper\"}";
    lab.record_altered(1, &[(series, -60.0)]);
    *lab.group.lines.last_mut().unwrap() = "kerberos.keytab.maxAgeDays=90".to_owned();
    lab.restart(1);
    lab.clears_within(0)
}

pub fn kerberos_logins_fail() -> Recording {
    let mut lab = kerberos_server()?;
    for _ in 0..15 {
        let reply = lab.connect(1).ask(OpCode::Sasl, |w| w.buffer(Some(b"\x60not a ticket")));
        assert!(!reply.is_ok_and(|reply| reply.err == 0));
    }
    lab.record_repeating(12);
    lab.clears_within(10)
}

pub fn a_clock_is_wrong() -> Recording {
    let mut lab = kerberos_server()?;
    let realm = lab.group.site.realm().unwrap();
    let cache = realm.kinit_keytab(USER, &lab.group.site.client_keytab().unwrap(), &[]).unwrap();
    realm.service_ticket(&cache, "zookeeper/localhost").unwrap();
    shift_clock(&cache, 120);
    lab.shell(&["--ccache", cache.to_str().unwrap(), "ls", "/"]);
    lab.record(1);
    // The restart saves waiting for 15 minutes. A unit test shows that a running server forgets the skew too.
    lab.restart(1);
    lab.clears_within(0)
}

pub fn a_password_is_used_without_tls() -> Recording {
    let home = Dir::new("passwords");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let jaas = home.write("jaas.conf", &format!("Server {{ {module} required user_bob=\"secret\"; }};"));
    make_private(&jaas);
    let spec = Spec::new()
        .flag("-Dzookeeper.fips-mode=false")
        .flag("-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
    let mut lab = Lab::plain(1, &[]);
    restart_with(&mut lab, &spec);
    let password = home.write("password", "secret");
    make_private(&password);
    lab.shell(&["--user", "bob", "--password-file", password.to_str().unwrap(), "ls", "/"]);
    lab.record(1);
    lab.clears_within(60)
}

pub fn acls_are_skipped() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    restart_with(&mut lab, &Spec::new().flag("-Dzookeeper.skipACL=yes"));
    lab.record(15);
    lab.restart(1);
    lab.clears_within(0)
}

pub fn a_key_is_readable() -> Recording {
    let (mut lab, pki) = tls_server();
    fs::set_permissions(pki.path("server.pem"), Permissions::from_mode(0o644)).unwrap();
    lab.wait_problem("secrets_exposed", true);
    lab.record(1);
    make_private(&pki.path("server.pem"));
    lab.wait_problem("secrets_exposed", false);
    lab.clears_within(0)
}

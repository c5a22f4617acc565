//! `oxkeeper doctor client <connect string>`, which shows the service principal that each kind of client
//! would request a ticket for, and checks it against the keytab and the KDC.
//!
//! The principal is derived in the same way as in the real clients. The Java client uses
//! `SaslServerPrincipal`. The C client and kazoo use libkrb5's host-based service names.

use std::net::{IpAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::kdc::Kdc;
use super::kdcs;
use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::client::{ConnectString, HostPort};
use crate::kerberos::initiator::ServiceRule;
use crate::kerberos::{kdc::addresses, keytab, krb5_ffi, resolver};

/// Timeout for a DNS lookup or a connection attempt.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of servers in a connect string to check.
const MAX_SERVERS: usize = 9;

/// Show which service principal the Java, C and kazoo clients would request a ticket for
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor client zk1:2181,zk2:2181")]
pub(crate) struct ClientArgs {
    /// Connect string: host:port,host:port/chroot
    pub servers: String,
    /// Server keytab to compare the principals with [default: the keytab in the server's configuration]
    #[arg(long)]
    pub keytab: Option<PathBuf>,
}

/// Checks each server in the connect string and adds the results to `report`.
///
/// # Errors
///
/// Fails if the connect string is invalid.
pub(crate) fn run(
    args: &ClientArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let servers = ConnectString::parse(&args.servers).map_err(|e| DoctorUsageError(e.to_string()))?.servers;
    here.check_krb5_conf(report);
    let Some(realm) = here.krb5.default_realm() else { return Ok(()) };
    let keytab = args.keytab.clone().or_else(|| here.keytab());
    let held = keytab.as_ref().and_then(|file| super::keytab::open(file, report));
    let held = held.map(|keytab: keytab::Keytab| keytab.principals());
    let kdc = kdcs::find(here, realm);
    if kdc.is_none() && kdcs::located_by_dns(here, realm) {
        report.add_skipped("names at the KDC", "not checked: the KDCs are located through DNS");
    } else if kdc.is_none() {
        let what =
            format!("the principals were not checked against the KDC, because no KDC of {realm} answers");
        report
            .add_finding(Finding::warning(Doc::KdcUnreachable, what).with_remedy("oxkeeper doctor kerberos"));
    }
    let rule = java_service_rule(properties);
    for server in report.limit_items(&servers, MAX_SERVERS, "servers") {
        ServiceNameCheck { server, realm, keytab_principals: held.as_deref(), kdc, rule: &rule, here }
            .run(report);
    }
    Ok(())
}

/// Builds the Java client's rule for the service principal from the `-D` properties.
fn java_service_rule(properties: &[String]) -> ServiceRule {
    let of = |name: &str| {
        let found = properties.iter().filter_map(|p| p.split_once('=')).rfind(|(n, _)| *n == name);
        found.map(|(_, value)| value.to_owned())
    };
    let plain = ServiceRule::default();
    ServiceRule {
        principal: of("zookeeper.server.principal"),
        username: of("zookeeper.sasl.client.username").unwrap_or(plain.username),
        canonicalize: of("zookeeper.sasl.client.canonicalize.hostname").is_none_or(|v| v == "true"),
        realm: of("zookeeper.server.realm"),
    }
}

/// Checks the service principals that clients would use for one server.
struct ServiceNameCheck<'a> {
    server: &'a HostPort,
    realm: &'a str,
    /// The principals in the server's keytab, if it could be read.
    keytab_principals: Option<&'a [String]>,
    kdc: Option<Kdc>,
    rule: &'a ServiceRule,
    here: &'a DoctorContext,
}

impl ServiceNameCheck<'_> {
    fn run(&self, report: &mut DoctorReport) {
        let HostPort { host, port } = self.server;
        let found = addresses(host, *port, TIMEOUT);
        let address = found.as_ref().ok().and_then(|all| all.first().copied());
        match (&found, address) {
            (Ok(_), Some(address)) => {
                if let Err(why) = TcpStream::connect_timeout(&address, TIMEOUT) {
                    report.add_finding(Finding::error(
                        Doc::ServerUnreachable,
                        format!("{}: {why}", self.server),
                    ));
                }
            }
            (found, _) => {
                let why = found.as_ref().err().cloned().unwrap_or_default();
                report.add_finding(Finding::error(Doc::ServerUnreachable, format!("{}: {why}", self.server)));
            }
        }
        // The Java client does a reverse lookup of the address, regardless of the settings in `krb5.conf`.
        let java = address.and_then(|a| resolve_with_timeout(move || resolver::reverse_lookup(a)));
        let realm_of = |host: &str| self.here.krb5.realm_of(host).unwrap_or(self.realm).to_owned();
        let java = self.rule.name(host, java.as_deref(), realm_of);
        let typed = host.clone();
        let native = resolve_with_timeout(move || krb5_ffi::canonical_host(&typed).ok())
            .unwrap_or_else(|| host.clone());
        let native = format!("zookeeper/{native}@{}", self.here.krb5.realm_of(&native).unwrap_or(self.realm));
        report.add_fact(format!("{} Java", self.server), &java);
        report.add_fact(format!("{} C, kazoo", self.server), &native);
        for (clients, name) in [("Java", &java), ("C and kazoo", &native)] {
            self.check_principal(clients, name, report);
        }
    }

    /// Adds a finding if the keytab or the KDC lacks the principal `name` that `clients` would request.
    fn check_principal(&self, clients: &str, name: &str, report: &mut DoctorReport) {
        let (local, realm) = name.rsplit_once('@').unwrap_or((name, self.realm));
        let held = self.keytab_principals.map(|held| held.iter().any(|h| h == name));
        let known = self.kdc.and_then(|kdc| kdc.knows(local, realm));
        let what = match (held, known) {
            (Some(false), _) => {
                format!(
                    "{}: {clients} clients request a ticket for {name}, which is not in the keytab",
                    self.server
                )
            }
            (None, Some(false)) => format!(
                "{}: {clients} clients request a ticket for {name}, which the KDC does not know (Server \
                 not found in Kerberos database)",
                self.server
            ),
            (Some(true), Some(false)) => {
                format!(
                    "{}: the keytab contains {name}, but the KDC does not know that principal",
                    self.server
                )
            }
            _ => return,
        };
        let finding = Finding::error(Reason::KrbWrongService, what);
        report.add_finding(match (self.likely_server_principal(), clients) {
            (None, _) => finding.with_remedy(format!(
                "on the KDC, run kadmin.local -q 'addprinc -randkey {name}', then add the principal to \
                 the server's keytab with ktadd"
            )),
            (Some(better), "Java") => finding.with_remedy(format!("-Dzookeeper.server.principal={better}")),
            (Some(better), _) => {
                let host = better.split(['/', '@']).nth(1).unwrap_or_default();
                let address = match self.server.host.parse::<IpAddr>() {
                    Ok(ip) => ip.to_string(),
                    Err(_) => "<address>".to_owned(),
                };
                finding.with_remedy(format!(
                    "connect to {host} (add to /etc/hosts: {address} {host}; set in krb5.conf: \
                     dns_canonicalize_hostname = false), or add the principal to the server's keytab \
                     with ktadd -norandkey {name}"
                ))
            }
        });
    }

    /// Returns the principal that the server probably uses. This is the first `zookeeper/` principal in the
    /// keytab, or else the conventional name on FusionInsight and MRS if the KDC knows it.
    fn likely_server_principal(&self) -> Option<String> {
        let of_service = |name: &&String| name.starts_with("zookeeper/");
        if let Some(name) = self.keytab_principals.and_then(|held| held.iter().find(of_service)) {
            return Some(name.clone());
        }
        let mrs = format!("zookeeper/hadoop.{}", self.realm.to_lowercase());
        let known = self.kdc?.knows(&mrs, self.realm) == Some(true);
        known.then(|| format!("{mrs}@{}", self.realm))
    }
}

/// Runs a blocking DNS lookup on its own thread, and returns `None` if it does not finish within `TIMEOUT`.
fn resolve_with_timeout(ask: impl FnOnce() -> Option<String> + Send + 'static) -> Option<String> {
    resolver::within(TIMEOUT, ask).ok().flatten()
}

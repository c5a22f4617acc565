//! `oxkeeper doctor client <connect string>`, which shows the service principal that each kind of client
//! would request a ticket for, requests that ticket, decrypts it if it has the keytab, and presents it to the server.
//!
//! The principal is derived in the same way as in the real clients. The Java client uses
//! `SaslServerPrincipal`. The C client and kazoo use libkrb5's host-based service names.

use std::net::{IpAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::DoctorUsageError;
use super::client_login::{LoginCheck, TicketOwner};
use super::codes::Doc;
use super::context::DoctorContext;
use super::keytab_principal::KeytabPrincipal;
use super::principals::{creation_remedy, forbidden_type, refused_ticket};
use super::report::{DoctorReport, Finding};
use super::tickets::{self, DoctorTickets, LoginOutcome};
use super::{kdcs, login_details};
use crate::auth::reason::Reason;
use crate::client::{ConnectString, HostPort};
use crate::ensemble::connection::{ConnectionArgs, TlsArgs, Transport, identify, is_local, is_shared};
use crate::kerberos::initiator::ServiceRule;
use crate::kerberos::kdc::{addresses, code};
use crate::kerberos::keytab::{Keytab, KeytabEntry};
use crate::kerberos::{krb5_ffi, resolver};

/// Timeout for a DNS lookup or a connection attempt.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of servers in a connect string to check.
const MAX_SERVERS: usize = 9;

/// Test whether each server accepts the tickets that Java, C and kazoo clients request
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor client zk1:2181,zk2:2181
  oxkeeper doctor client zk1.example.com:2281 --tls-ca ca.pem")]
pub(crate) struct ClientArgs {
    /// Connect string: host:port,host:port/chroot
    pub servers: String,
    /// Server keytab to compare the principals with [default: the keytab in the server's configuration]
    #[arg(long)]
    pub keytab: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
}

/// Checks each server in the connect string and adds the results to `report`.
///
/// # Errors
///
/// Fails if the connect string or the TLS options are invalid.
pub(crate) fn run(
    args: &ClientArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let servers = ConnectString::parse(&args.servers).map_err(|e| DoctorUsageError(e.to_string()))?.servers;
    let options = ConnectionArgs::of_tls(&args.servers, &args.tls);
    let connection =
        options.with_settings(here.server.config.is_some().then(|| here.server.settings.clone()), properties);
    if options.requests_tls() {
        connection.connector(Transport::Tls).map_err(|e| DoctorUsageError(e.to_string()))?;
    }
    here.check_krb5_conf(report);
    let Some(realm) = here.server.krb5.default_realm() else { return Ok(()) };
    let keytab = args.keytab.clone().or_else(|| here.server.keytab());
    let held = keytab.as_ref().and_then(|file| super::keytab::open(file, report));
    let keytab = keytab.as_deref().zip(held.as_ref());
    let of_user = DoctorTickets::of_user();
    let owner = if of_user.is_empty() { TicketOwner::Server } else { TicketOwner::User };
    let login = LoginCheck { connection, owner };
    let tickets = granting_ticket(of_user, keytab, here, report);
    let rule = java_service_rule(properties);
    for server in report.limit_items(&servers, MAX_SERVERS, "servers") {
        let owns_keytab = args.keytab.is_some() && servers.len() == 1 || is_this_server(server, here);
        ServiceNameCheck {
            server,
            realm,
            keytab,
            owns_keytab,
            tickets: &tickets,
            rule: &rule,
            login: &login,
            here,
        }
        .run(report);
    }
    Ok(())
}

fn is_this_server(server: &HostPort, here: &DoctorContext) -> bool {
    let quorum = &here.server.settings.quorum;
    match identify(&quorum.ensemble, server).zip(quorum.my_id) {
        Some((id, own)) => id == own,
        None => {
            let host = server.host.clone();
            resolver::within(TIMEOUT, move || is_local(&host)).unwrap_or(false)
        }
    }
}

/// Takes the user's ticket, or else authenticates with the first principal in the keytab that can.
fn granting_ticket(
    mut tickets: DoctorTickets,
    keytab: Option<(&Path, &Keytab)>,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> DoctorTickets {
    let Some((file, keytab)) = keytab else { return tickets };
    let mut failures = Vec::new();
    for name in keytab.principals() {
        if tickets.is_empty()
            && !kdcs::are_down(here, tickets::realm_of(&name))
            && let LoginOutcome::Failed(error) = tickets.log_in(&name, file)
        {
            if error.is_wrong_key() {
                report.add_finding(login_details::failure(
                    &KeytabPrincipal::new(&name, keytab, file),
                    &error,
                    here,
                ));
            } else {
                failures.push(format!("{name} cannot authenticate: {error}"));
            }
        }
    }
    if tickets.is_empty() && !failures.is_empty() {
        // This is no error, because a service principal name in Active Directory never can.
        let remedy = format!("oxkeeper doctor keytab {}", file.display());
        report.add_finding(Finding::warning(Doc::NotChecked, failures.join("; ")).with_remedy(remedy));
    }
    tickets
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
    /// The server's keytab, if it could be read.
    keytab: Option<(&'a Path, &'a Keytab)>,
    /// Whether the keytab is this server's. Another member may have a principal of its own.
    owns_keytab: bool,
    tickets: &'a DoctorTickets,
    rule: &'a ServiceRule,
    login: &'a LoginCheck,
    here: &'a DoctorContext,
}

impl ServiceNameCheck<'_> {
    fn run(&self, report: &mut DoctorReport) {
        let HostPort { host, port } = self.server;
        let address =
            addresses(host, *port, TIMEOUT).and_then(|all| all.first().copied().ok_or_else(String::new));
        let connected = address.clone().and_then(|address| {
            TcpStream::connect_timeout(&address, TIMEOUT).map(drop).map_err(|why| why.to_string())
        });
        if let Err(why) = &connected {
            report.add_finding(Finding::error(Doc::ServerUnreachable, format!("{}: {why}", self.server)));
        }
        // The Java client does a reverse lookup of the address, regardless of the settings in `krb5.conf`.
        let java = address.ok().and_then(|a| resolve_with_timeout(move || resolver::reverse_lookup(a)));
        let realm_of = |host: &str| self.here.server.krb5.realm_of(host).unwrap_or(self.realm).to_owned();
        let java = self.rule.name(host, java.as_deref(), realm_of);
        let typed = host.clone();
        let native = resolve_with_timeout(move || krb5_ffi::canonical_host(&typed).ok())
            .unwrap_or_else(|| host.clone());
        let native =
            format!("zookeeper/{native}@{}", self.here.server.krb5.realm_of(&native).unwrap_or(self.realm));
        report.add_fact(format!("{} Java", self.server), &java);
        report.add_fact(format!("{} C, kazoo", self.server), &native);
        let mut log_in = |name: &str| connected.is_ok() && self.log_in(name, report);
        let has_java_answer = log_in(&java);
        let has_native_answer = if native == java { has_java_answer } else { log_in(&native) };
        self.check_principal("Java", &java, has_java_answer, report);
        self.check_principal("C and kazoo", &native, has_native_answer, report);
    }

    /// Presents a ticket for `name` to the server, and returns whether it has answered. If there is no ticket,
    /// [`Self::check_principal`] reports why.
    fn log_in(&self, name: &str, report: &mut DoctorReport) -> bool {
        if kdcs::are_down(self.here, tickets::realm_of(name)) {
            return false;
        }
        let ticket = self.tickets.service_ticket(name).and_then(Result::ok);
        ticket.is_some_and(|ticket| self.login.run(self.server, ticket, report))
    }

    /// Adds a finding if the keytab or the KDC lacks the principal `name` that `clients` would request. `has_answer` is
    /// whether the server has judged such a ticket itself.
    fn check_principal(&self, clients: &str, name: &str, has_answer: bool, report: &mut DoctorReport) {
        let realm = tickets::realm_of(name);
        // The server tries every key of its service, and Active Directory gives all names of an account the same keys.
        let service = name.split(['/', '@']).next().unwrap_or(name);
        let entries = self.keytab.iter().flat_map(|(_, keytab)| &keytab.entries);
        let keys: Vec<_> =
            entries.filter(|key| key.primary().eq_ignore_ascii_case(service)).cloned().collect();
        let ticket = if kdcs::are_down(self.here, realm) {
            report.add_finding(kdcs::not_checked(name, realm));
            None
        } else {
            self.tickets.request(name, &keys)
        };
        let held = self.keytab.and_then(|(file, keytab)| {
            Some(KeytabPrincipal::new(&keytab.find_principal(name)?.principal(), keytab, file))
        });
        let label = format!("ticket for {clients} at {}", self.server);
        match (ticket, held) {
            (Some(Ok(key)), _) if key.is_held => {
                report.add_fact(label, "issued, and the keytab decrypts it");
                report.add_findings(forbidden_type(name, key, self.here));
            }
            (_, None) if self.keytab.is_some() && self.owns_keytab => {
                self.report_wrong_service(clients, name, "is not in the keytab", report)
            }
            (Some(Ok(key)), Some(held)) => report.add_finding(held.undecryptable(key)),
            (Some(Ok(_)), None) if has_answer => report.add_fact(label, "issued"),
            (Some(Ok(_)), None) => report.add_skipped(label, "issued; that server's keytab was not checked"),
            (Some(Err(error)), None) if error.kdc_code() == Some(code::SERVICE_UNKNOWN) => {
                self.report_wrong_service(clients, name, &format!("the KDC does not know: {error}"), report);
            }
            (Some(Err(error)), _) => report.add_finding(refused_ticket(name, &error)),
            (None, _) => report.add_skipped(label, "not requested; run kinit first"),
        }
    }

    fn report_wrong_service(&self, clients: &str, name: &str, which: &str, report: &mut DoctorReport) {
        let what = format!("{}: {clients} clients request a ticket for {name}, which {which}", self.server);
        let finding = Finding::error(Reason::KrbWrongService, what);
        report.add_finding(match (self.likely_server_principal(), clients) {
            (None, _) => finding.with_remedy(creation_remedy(name)),
            (Some(better), "Java") => finding.with_remedy(format!("-Dzookeeper.server.principal={better}")),
            (Some(better), _) => {
                let host = better.split(['/', '@']).nth(1).unwrap_or_default();
                let address = match self.server.host.parse::<IpAddr>() {
                    Ok(ip) => ip.to_string(),
                    Err(_) => "<address>".to_owned(),
                };
                finding.with_remedy(format!(
                    "connect to {host} (add to /etc/hosts: {address} {host}; set in krb5.conf: \
                     dns_canonicalize_hostname = false), or add {name} to the server's keytab"
                ))
            }
        });
    }

    /// Returns the principal that the server probably uses. This is the first `zookeeper/` principal in the
    /// keytab, or else the conventional name on FusionInsight and MRS if the KDC knows it.
    fn likely_server_principal(&self) -> Option<String> {
        let mut names =
            self.keytab.iter().flat_map(|(_, keytab)| &keytab.entries).map(KeytabEntry::principal);
        let may_be_its_own = |name: &str| self.owns_keytab || is_shared(name, &self.here.server.settings);
        names.find(|name| name.starts_with("zookeeper/") && may_be_its_own(name)).or_else(|| {
            let mrs = format!("zookeeper/hadoop.{}@{}", self.realm.to_lowercase(), self.realm);
            (!kdcs::are_down(self.here, self.realm) && self.tickets.request(&mrs, &[])?.is_ok())
                .then_some(mrs)
        })
    }
}

/// Runs a blocking DNS lookup on its own thread, and returns `None` if it does not finish within `TIMEOUT`.
fn resolve_with_timeout(ask: impl FnOnce() -> Option<String> + Send + 'static) -> Option<String> {
    resolver::within(TIMEOUT, ask).ok().flatten()
}

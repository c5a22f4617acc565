//! `oxkeeper doctor tls`, which checks the configured key stores and trust stores, and the certificates that
//! the TLS ports actually present.
//!
//! # Invariants
//!
//! * A connection is closed after the TLS handshake. No session is opened and no credentials are sent.
//! * The server's certificate is deliberately not verified, so that an invalid one can be examined. Its
//!   contents are only reported, never trusted.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::time::Duration;

use clap::Args;
use openssl::ssl::{HandshakeError, SslConnector, SslMethod, SslRef, SslVerifyMode, SslVersion};
use rustls::pki_types::CertificateDer;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::kdc::now;
use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::client::HostPort;
use crate::common::output::counted;
use crate::config::Settings;
use crate::config::settings::{TlsSide, TlsStoreSettings};
use crate::control::problem::ProblemKind;
use crate::kerberos::kdc::addresses;
use crate::tls::ca_expiry;
use crate::tls::certificate::Certificate;
use crate::tls::expiry::{ListFreshness, ListStatus};
use crate::tls::hosts::{describe_hosts, is_valid_for_host, server_name};
use crate::tls::material::Material;
use crate::tls::members::certificate_warnings;
use crate::tls::renewal::own_certificate;
use crate::tls::store;

/// Timeout for a DNS lookup, a connection attempt or one step of a handshake.
const TIMEOUT: Duration = Duration::from_secs(2);
/// A warning is reported if a certificate expires within this many days.
const WARN_DAYS: i64 = 30;
const DAY_S: i64 = 86_400;
const VERSIONS: [(SslVersion, &str); 2] = [(SslVersion::TLS1_2, "TLS 1.2"), (SslVersion::TLS1_3, "TLS 1.3")];

/// Check key stores and trust stores, and the certificate that each TLS port presents
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor tls")]
pub(crate) struct TlsArgs {
    /// Server to check [default: the TLS ports in --config]
    #[arg(long, value_name = "HOST:PORT")]
    pub server: Option<String>,
}

/// Checks the stores and ports and adds the results to `report`.
///
/// # Errors
///
/// Fails if neither `--server` nor `--config` was given.
pub(crate) fn run(
    args: &TlsArgs,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    if here.server.config.is_none() && args.server.is_none() {
        return Err(DoctorUsageError(
            "specify a server with --server host:port, or its configuration with --config".into(),
        ));
    }
    let settings = &here.server.settings;
    let ports = if here.server.config.is_some() { configured_ports(settings) } else { Vec::new() };
    if here.server.config.is_some() {
        check_stores(&settings.tls.client, "ssl.", report);
        let others = [(&settings.tls.quorum, "ssl.quorum."), (&settings.metrics.tls, "metricsProvider.ssl.")];
        for (side, prefix) in others.into_iter().filter(|(side, _)| side.key_store.location.is_some()) {
            check_stores(side, prefix, report);
        }
        check_members(settings, report);
        if ports.is_empty() && args.server.is_none() {
            report.add_finding(Finding::warning(
                Doc::TlsOff,
                "neither secureClientPort nor client.portUnification is set",
            ));
        }
    }
    if let Some(server) = &args.server {
        check_port(server, &[], report);
    }
    for port in &ports {
        check_port(&port.to_string(), &host_aliases(settings, port), report);
    }
    Ok(())
}

/// Verifies the member's certificate as its peers will. A store that cannot be loaded is reported elsewhere.
fn check_members(settings: &Settings, report: &mut DoctorReport) {
    let quorum = &settings.quorum;
    if quorum.ssl_quorum {
        for warning in
            certificate_warnings(&quorum.ensemble, quorum.my_id, &settings.tls.quorum).unwrap_or_default()
        {
            report.add_finding(Finding::warning(Doc::TlsMembers, warning.to_string()));
        }
    }
}

/// Returns the addresses at which this machine reaches the server's TLS ports.
fn configured_ports(settings: &Settings) -> Vec<HostPort> {
    let client = &settings.client;
    let secure = (client.secure_client_port, &client.secure_client_port_address);
    let unified = (client.client_port.filter(|_| client.port_unification), &client.client_port_address);
    [secure, unified]
        .into_iter()
        .filter_map(|(port, bound)| Some(HostPort { host: connect_host(bound.as_deref()), port: port? }))
        .collect()
}

/// Returns the host to connect to for a port that is bound to `bound`.
fn connect_host(bound: Option<&str>) -> String {
    let host = bound.unwrap_or("localhost").trim_matches(['[', ']']);
    match host.parse() {
        Ok(IpAddr::V4(Ipv4Addr::UNSPECIFIED)) => Ipv4Addr::LOCALHOST.to_string(),
        Ok(IpAddr::V6(Ipv6Addr::UNSPECIFIED)) => Ipv6Addr::LOCALHOST.to_string(),
        _ => host.to_owned(),
    }
}

/// Returns the other names by which clients may reach `port`. A certificate is usually issued for the host in
/// the member's server line, and rarely for the address that the port is bound to.
fn host_aliases<'a>(settings: &'a Settings, port: &HostPort) -> Vec<&'a str> {
    let member = settings.quorum.my_id.and_then(|id| settings.quorum.ensemble.members.get(&id));
    let hosts = member.into_iter().flat_map(|member| &member.addresses).map(|address| address.host.as_str());
    let is_loopback = port.host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    hosts.chain(is_loopback.then_some("localhost")).collect()
}

/// Loads the configured stores as the server would, and checks when their certificates expire.
fn check_stores(side: &TlsSide, prefix: &str, report: &mut DoctorReport) {
    let names = [
        "key store",
        "trust store",
        "key store for outgoing connections",
        "trust store for incoming connections",
    ];
    for (name, store) in names.into_iter().zip(side.stores()) {
        report_store_type(name, store, report);
    }
    match Material::load(side, prefix) {
        Ok(material) => {
            if let Some(own) = own_certificate(&material) {
                check_expiry(&format!("the server's certificate ({prefix}keyStore)"), own.not_after, report);
            }
            if let Some(issuer) = material.limiting_issuer() {
                let what = format!("intermediate {} ({prefix}keyStore)", issuer.display_name());
                check_expiry(&what, issuer.not_after, report);
            }
            if let Some(outgoing) = material.first_outgoing_to_expire() {
                let what = format!("{} ({prefix}client.keyStore)", outgoing.display_name());
                check_expiry(&what, outgoing.not_after, report);
            }
            for list in ListStatus::of_all(&material.crls, now()) {
                check_list(&list, prefix, report);
            }
            if let Some(ca) = ca_expiry::limiting_ca(&material) {
                check_own_ca(&ca, prefix, report);
            }
            for trusted in material.all_trusted().filter_map(|der| Certificate::read(der).ok()) {
                let what = format!("trusted {}", trusted.display_name());
                // The server ignores the dates of a CA, but not those of a peer that it trusts individually.
                if trusted.is_authority() {
                    report.add_fact(what, describe_expiry(trusted.not_after - now()));
                } else {
                    check_expiry(&what, trusted.not_after, report);
                }
            }
            material.notice_texts().iter().for_each(|notice| report.add_fact("notice", notice));
        }
        Err(why) => report.add_finding(Finding::error(Doc::TlsStore, why.to_string())),
    }
}

fn check_list(list: &ListStatus, prefix: &str, report: &mut DoctorReport) {
    let key = format!("{prefix}crlPath");
    let finding = match list.freshness {
        ListFreshness::Current => return report.add_fact(key, list.to_string()),
        ListFreshness::Expiring => Finding::warning(Doc::TlsEnds, format!("{key}: {list}")),
        ListFreshness::Expired => Finding::error(Reason::TlsRevoked, format!("{key}: {list}")),
    };
    report.add_finding(finding.with_remedy(ListStatus::REMEDY));
}

fn report_store_type(name: &str, of: &TlsStoreSettings, report: &mut DoctorReport) {
    if let Some(file) = &of.location {
        let kind = store::Format::of_file(file).map_or_else(|e| e.to_string(), |kind| format!("{kind:?}"));
        report.add_fact(name, format!("{} ({kind})", file.display()));
    }
}

/// Reports when the certificate `what` expires. `ends` is in seconds since the Unix epoch.
fn check_expiry(what: &str, ends: i64, report: &mut DoctorReport) {
    let left = ends - now();
    if left < WARN_DAYS * DAY_S {
        report.add_finding(expiry_finding(what, left));
    } else {
        report.add_fact(what, describe_expiry(left));
    }
}

fn check_own_ca(ca: &Certificate<'_>, prefix: &str, report: &mut DoctorReport) {
    let what = format!("the CA {} of the server's certificate ({prefix}keyStore)", ca.display_name());
    let left = ca.not_after - now();
    if ca_expiry::is_due(ca, now()) || left < WARN_DAYS * DAY_S {
        report.add_finding(expiry_finding(&what, left).with_remedy(ProblemKind::CaExpiring.remedy()));
    } else {
        report.add_fact(what, describe_expiry(left));
    }
}

fn expiry_finding(what: &str, seconds_left: i64) -> Finding {
    if seconds_left <= 0 {
        Finding::error(Reason::TlsExpired, format!("{what} {}", describe_expiry(seconds_left)))
    } else {
        Finding::warning(Doc::TlsEnds, format!("{what} expires in {}", counted(seconds_left / DAY_S, "day")))
    }
}

fn describe_expiry(seconds_left: i64) -> String {
    if seconds_left <= 0 {
        format!("expired {} ago", counted(-seconds_left / DAY_S, "day"))
    } else {
        format!("valid for {}", counted(seconds_left / DAY_S, "more day"))
    }
}

/// Tries a handshake with each TLS version, and checks the certificate that `server` presents. The
/// certificate must be valid for the host in `server`, for its IP address, or for one of `aliases`.
fn check_port(server: &str, aliases: &[&str], report: &mut DoctorReport) {
    let Some((host, port)) = server.rsplit_once(':').and_then(|(h, p)| Some((h, p.parse().ok()?))) else {
        return report.add_finding(Finding::error(
            Doc::ServerUnreachable,
            format!("{server}: expected an address of the form host:port"),
        ));
    };
    let host = host.trim_matches(['[', ']']);
    let address = match addresses(host, port, TIMEOUT) {
        Ok(found) => found.first().copied(),
        Err(why) => {
            return report.add_finding(Finding::error(Doc::ServerUnreachable, format!("{server}: {why}")));
        }
    };
    let Some(address) = address else { return };
    let mut names = None;
    let mut failures = Vec::new();
    for (version, name) in VERSIONS {
        let stream = match TcpStream::connect_timeout(&address, TIMEOUT) {
            Ok(stream) => stream,
            Err(why) => {
                return report
                    .add_finding(Finding::error(Doc::ServerUnreachable, format!("{server}: {why}")));
            }
        };
        match try_handshake(stream, version) {
            Ok(seen) => {
                report.add_fact(format!("{server} {name}"), &seen.summary);
                names = names.or(seen.presented);
            }
            Err(why) => {
                report.add_fact(format!("{server} {name}"), &why);
                failures.push(why);
            }
        }
    }
    match names {
        Some((subject, ends, certificate)) => {
            let hosts = describe_hosts(&certificate);
            report.add_fact(format!("{server} certificate"), format!("{subject}; issued for {hosts}"));
            check_expiry(&format!("{server} certificate"), ends, report);
            let ip = address.ip().to_string();
            let asked = [aliases, &[host, ip.as_str()]].concat();
            if !asked
                .iter()
                .filter_map(|host| server_name(host))
                .any(|host| is_valid_for_host(&certificate, &host))
            {
                let what = format!("{server} presents a certificate for {hosts}");
                let name =
                    asked.iter().find(|name| name.parse::<IpAddr>().is_err()).unwrap_or(&"<host name>");
                let remedy = format!(
                    "reissue the certificate with the subject alternative name DNS:{name} or IP:{ip}"
                );
                report.add_finding(Finding::warning(Reason::TlsHost, what).with_remedy(remedy));
            }
        }
        None => {
            let what = format!("{server}: {}", failures.first().map_or("no certificate", String::as_str));
            report.add_finding(
                Finding::error(Reason::TlsHandshake, what)
                    .with_remedy("check that this port uses TLS, and look for errors in the server's log"),
            );
        }
    }
}

/// A certificate's subject, its expiry in seconds since the Unix epoch, and the certificate itself.
type PeerCertificate = (String, i64, CertificateDer<'static>);

/// The result of a handshake in which the server accepted the TLS version.
struct HandshakeOutcome {
    summary: String,
    presented: Option<PeerCertificate>,
}

fn try_handshake(stream: TcpStream, version: SslVersion) -> Result<HandshakeOutcome, String> {
    let text = |e: openssl::error::ErrorStack| e.to_string();
    for limit in [stream.set_read_timeout(Some(TIMEOUT)), stream.set_write_timeout(Some(TIMEOUT))] {
        limit.map_err(|e| e.to_string())?;
    }
    let mut builder = SslConnector::builder(SslMethod::tls_client()).map_err(text)?;
    builder.set_verify(SslVerifyMode::NONE);
    builder.set_min_proto_version(Some(version)).map_err(text)?;
    builder.set_max_proto_version(Some(version)).map_err(text)?;
    let connect =
        builder.build().configure().map_err(text)?.verify_hostname(false).use_server_name_indication(false);
    match connect.connect("", stream) {
        Ok(stream) => {
            let cipher = stream.ssl().current_cipher().map_or("no cipher", |c| c.name());
            Ok(HandshakeOutcome {
                summary: format!("yes, {cipher}"),
                presented: peer_certificate(stream.ssl()),
            })
        }
        // No client certificate is sent, so a server that requires one aborts the handshake. By then it has
        // already sent its own certificate, which can still be examined.
        Err(HandshakeError::Failure(half)) => match peer_certificate(half.ssl()) {
            Some(seen) => Ok(HandshakeOutcome {
                summary: describe_aborted_handshake(half.error()),
                presented: Some(seen),
            }),
            None => Err(format!("no: {}", half.error())),
        },
        Err(why) => Err(format!("no: {why}")),
    }
}

/// Describes a handshake that failed after the server had presented its certificate.
fn describe_aborted_handshake(error: &openssl::ssl::Error) -> String {
    // OpenSSL reports an alert as 1000 plus its number. Servers refuse a client without a certificate with
    // handshake_failure (40), bad_certificate (42) or certificate_required (116). OpenSSL calls the last one
    // a "tlsv13 alert", even if it arrives in a TLS 1.2 handshake.
    const MISSING_CERTIFICATE: [i32; 3] = [1040, 1042, 1116];
    let causes = error.ssl_error().map_or(&[][..], |stack| stack.errors());
    if causes.iter().any(|cause| MISSING_CERTIFICATE.contains(&cause.reason_code())) {
        "yes, but a client certificate is required".to_owned()
    } else {
        format!("yes, but the handshake failed; a client certificate may be required ({error})")
    }
}

fn peer_certificate(ssl: &SslRef) -> Option<PeerCertificate> {
    let certificate = ssl.peer_certificate()?;
    let der = certificate.to_der().ok()?;
    let (subject, ends) =
        Certificate::read(&der).map(|read| (read.name().unwrap_or_default(), read.not_after)).ok()?;
    Some((subject, ends, CertificateDer::from(der)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::connection::probe::parse_members;

    #[test]
    fn a_port_is_reached_at_the_address_that_it_is_bound_to() {
        let mut settings = Settings::default();
        settings.client.secure_client_port = Some(2281);
        for (bound, expected) in [
            (None, "localhost:2281"),
            (Some("192.0.2.7"), "192.0.2.7:2281"),
            (Some("0.0.0.0"), "127.0.0.1:2281"),
            (Some("::"), "[::1]:2281"),
        ] {
            settings.client.secure_client_port_address = bound.map(str::to_owned);
            assert_eq!(configured_ports(&settings)[0].to_string(), expected);
        }
    }

    #[test]
    fn a_certificate_may_name_the_host_in_the_server_line() {
        let mut settings = Settings::default();
        settings.quorum.ensemble = parse_members("server.1=zk1:2888:3888\nserver.2=zk2:2888:3888").unwrap();
        settings.quorum.my_id = Some(2);
        let aliases = |host: &str| host_aliases(&settings, &HostPort { host: host.to_owned(), port: 2281 });
        assert_eq!(aliases("192.0.2.7"), ["zk2"]);
        assert_eq!(aliases("127.0.0.1"), ["zk2", "localhost"]);
    }
}

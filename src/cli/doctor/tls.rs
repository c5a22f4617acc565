//! `oxkeeper doctor tls`, which checks the configured key stores and trust stores, and the certificates that
//! the TLS ports actually present.
//!
//! # Invariants
//!
//! * A connection is closed after the TLS handshake. No session is opened and no credentials are sent.
//! * The server's certificate is deliberately not verified, so that an invalid one can be examined. Its
//!   contents are only reported, never trusted.

use std::net::TcpStream;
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
use crate::config::settings::{TlsSide, TlsStoreSettings};
use crate::kerberos::kdc::addresses;
use crate::tls::certificate::Certificate;
use crate::tls::hosts::{describe_hosts, is_valid_for_host, server_name};
use crate::tls::material::Material;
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
  oxkeeper doctor tls --config /etc/oxkeeper/zoo.cfg")]
pub struct TlsArgs {
    /// Server to check [default: the secureClientPort in --config, on localhost]
    #[arg(long, value_name = "HOST:PORT")]
    pub server: Option<String>,
}

/// Checks the stores and ports and adds the results to `report`.
///
/// # Errors
///
/// Fails if neither `--server` nor `--config` was given.
pub fn run(args: &TlsArgs, here: &DoctorContext, report: &mut DoctorReport) -> Result<(), DoctorUsageError> {
    if here.config.is_none() && args.server.is_none() {
        return Err(DoctorUsageError(
            "specify a server with --server host:port, or its configuration with --config".into(),
        ));
    }
    let settings = &here.settings;
    let port = settings.client.secure_client_port.filter(|_| here.config.is_some());
    let unified =
        settings.client.client_port.filter(|_| settings.client.port_unification && here.config.is_some());
    if here.config.is_some() {
        check_stores(&settings.tls.client, "ssl.", report);
        let others = [(&settings.tls.quorum, "ssl.quorum."), (&settings.metrics.tls, "metricsProvider.ssl.")];
        for (side, prefix) in others.into_iter().filter(|(side, _)| side.key_store.location.is_some()) {
            check_stores(side, prefix, report);
        }
        if port.is_none() && unified.is_none() && args.server.is_none() {
            report.add_finding(Finding::warning(
                Doc::TlsOff,
                "neither secureClientPort nor client.portUnification is set",
            ));
        }
    }
    let local = |port: Option<u16>| port.map(|port| format!("localhost:{port}"));
    for server in args.server.clone().into_iter().chain(local(port)).chain(local(unified)) {
        check_port(&server, report);
    }
    Ok(())
}

/// Loads the configured stores as the server would, and checks when their certificates expire.
fn check_stores(side: &TlsSide, prefix: &str, report: &mut DoctorReport) {
    for (name, store) in [("key store", &side.key_store), ("trust store", &side.trust_store)] {
        report_store_type(name, store, report);
    }
    match Material::load(side, prefix) {
        Ok(material) => {
            if let Some(ends) = material.own_not_after {
                check_expiry(&format!("the server's certificate ({prefix}keyStore)"), ends, report);
            }
            for der in material.trusted.iter() {
                if let Ok(authority) = Certificate::read(der) {
                    let name = authority.name().unwrap_or_else(|_| "unnamed CA".to_owned());
                    check_expiry(&format!("trusted {name}"), authority.not_after, report);
                }
            }
            material.notices.iter().for_each(|notice| report.add_fact("notice", notice));
        }
        Err(why) => report.add_finding(Finding::error(Doc::TlsStore, why.to_string())),
    }
}

fn report_store_type(name: &str, of: &TlsStoreSettings, report: &mut DoctorReport) {
    if let Some(file) = &of.location {
        let kind = store::kind_of(of, file).map_or_else(|e| e.to_string(), |kind| format!("{kind:?}"));
        report.add_fact(name, format!("{} ({kind})", file.display()));
    }
}

/// Reports when the certificate `what` expires. `ends` is in seconds since the Unix epoch.
fn check_expiry(what: &str, ends: i64, report: &mut DoctorReport) {
    let left = ends - now();
    match left / DAY_S {
        _ if left <= 0 => {
            let what = format!("{what} expired {} days ago", -left / DAY_S);
            report.add_finding(Finding::error(Reason::TlsExpired, what));
        }
        days if days < WARN_DAYS => {
            report.add_finding(Finding::warning(Doc::TlsEnds, format!("{what} expires in {days} days")));
        }
        days => report.add_fact(what, format!("valid for {days} more days")),
    }
}

/// Tries a handshake with each TLS version, and checks the certificate that `server` presents.
fn check_port(server: &str, report: &mut DoctorReport) {
    let Some((host, port)) = server.rsplit_once(':').and_then(|(h, p)| Some((h, p.parse().ok()?))) else {
        return report.add_finding(Finding::error(
            Doc::ServerUnreachable,
            format!("{server}: expected an address of the form host:port"),
        ));
    };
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
            let asked = [host.to_owned(), address.ip().to_string()];
            if !asked
                .iter()
                .filter_map(|host| server_name(host))
                .any(|host| is_valid_for_host(&certificate, &host, true))
            {
                let what = format!("{server} presents a certificate for {hosts}");
                let cure = format!(
                    "reissue the certificate with the subject alternative name DNS:{host} or IP:{}",
                    address.ip()
                );
                report.add_finding(Finding::warning(Reason::TlsHost, what).with_remedy(cure));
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
                summary: format!("yes, but a client certificate is required ({})", half.error()),
                presented: Some(seen),
            }),
            None => Err(format!("no: {}", half.error())),
        },
        Err(why) => Err(format!("no: {why}")),
    }
}

fn peer_certificate(ssl: &SslRef) -> Option<PeerCertificate> {
    let certificate = ssl.peer_certificate()?;
    let der = certificate.to_der().ok()?;
    let (subject, ends) =
        Certificate::read(&der).map(|read| (read.name().unwrap_or_default(), read.not_after)).ok()?;
    Some((subject, ends, CertificateDer::from(der)))
}

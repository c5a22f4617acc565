//! Finds the KDCs of a realm in `krb5.conf`, checks whether they answer, and compares their clock with the
//! local one.
//!
//! # Invariants
//!
//! * All KDCs are probed in parallel, so the timeouts of unreachable KDCs do not add up.
//! * A probe changes nothing at the KDC.

use std::net::SocketAddr;

use super::codes::Doc;
use super::context::DoctorContext;
use super::kdc::{Kdc, TIMEOUT, now};
use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::kerberos::kdc::{
    AES, AsRequest, KdcEntry, KdcProbeResult, KdcResponse, KdcTransport, addresses, ask, code, listed,
};

/// Maximum number of KDCs to probe per realm.
const MAX_KDCS: usize = 16;
/// The smallest clock offset, in seconds, that is reported as a finding.
const SKEW_WARNING_SECS: i64 = 60;
/// Bytes of padding that make a request larger than one Ethernet frame, to detect networks that drop
/// fragmented UDP.
const LONG: usize = 1600;
/// The client name used in probes, which is not expected to exist at the KDC.
const PROBE_CLIENT: &str = "oxkeeper-doctor";

/// The results of probing one KDC over each transport.
struct KdcProbe {
    named: KdcEntry,
    address: Result<SocketAddr, String>,
    tcp: Option<KdcProbeResult>,
    udp: Option<KdcProbeResult>,
    udp_long: Option<KdcProbeResult>,
}

/// Probes all KDCs of `realm` and reports the results. Returns the first KDC that answered.
pub(crate) fn examine(here: &DoctorContext, realm: &str, report: &mut DoctorReport) -> Option<Kdc> {
    let named = listed(&here.server.krb5, realm);
    if named.is_empty() && located_by_dns(here, realm) {
        let record =
            format!("located through the DNS record _kerberos._udp.{realm}, which libkrb5 and Java look up");
        report.add_skipped(format!("KDCs of {realm}"), record);
        return None;
    }
    if named.is_empty() {
        let what = format!("realm {realm} has no kdc line, and dns_lookup_kdc is off");
        let file = here.server.krb5_paths.first().map(|p| p.display().to_string()).unwrap_or_default();
        let remedy = format!(
            "add to {file}: [realms] {realm} = {{ kdc = <host>:88 }} (FusionInsight and MRS: port 21732)"
        );
        report.add_finding(Finding::error(Doc::NoKdc, what).with_remedy(remedy));
        return None;
    }
    let probes = probe_all(report.limit_items(&named, MAX_KDCS, "KDCs"), realm);
    let alive: Vec<Kdc> = probes.iter().filter_map(reachable_kdc).collect();
    for probe in &probes {
        report_probe(probe, !alive.is_empty(), here, realm, report);
    }
    let kdc = alive.first().copied()?;
    check_clock_skew(here, kdc, report);
    Some(kdc)
}

/// Returns whether the realm's KDCs are located through DNS. This is usual for Active Directory domains,
/// which have no `kdc` lines.
fn located_by_dns(here: &DoctorContext, realm: &str) -> bool {
    listed(&here.server.krb5, realm).is_empty() && here.server.krb5.bool_setting("dns_lookup_kdc", true)
}

/// Returns whether krb5.conf lists KDCs for `realm`, and none answers. libkrb5 takes much longer to give up.
pub(super) fn are_down(here: &DoctorContext, realm: &str) -> bool {
    !listed(&here.server.krb5, realm).is_empty() && find(here, realm).is_none()
}

pub(super) fn not_checked(name: &str, realm: &str) -> Finding {
    Finding::warning(
        Doc::KdcUnreachable,
        format!("{name} was not checked, because no KDC of {realm} answers"),
    )
    .with_remedy(format!("oxkeeper doctor kerberos --realm {realm}"))
}

/// Returns a KDC of `realm` that answers, without reporting on any of them. The result is cached.
pub(crate) fn find(here: &DoctorContext, realm: &str) -> Option<Kdc> {
    if let Some(found) = here.kdc_cache.borrow().get(realm) {
        return *found;
    }
    let mut named = listed(&here.server.krb5, realm);
    named.truncate(MAX_KDCS);
    // Prefer a KDC that answers over TCP, because a large ticket does not fit into a datagram.
    let found = probe_all(&named, realm)
        .iter()
        .filter_map(reachable_kdc)
        .min_by_key(|kdc| matches!(kdc.transport, KdcTransport::Udp));
    here.kdc_cache.borrow_mut().insert(realm.to_owned(), found);
    found
}

/// Probes all KDCs in parallel over both TCP and UDP.
fn probe_all(named: &[KdcEntry], realm: &str) -> Vec<KdcProbe> {
    std::thread::scope(|scope| {
        let running: Vec<_> =
            named.iter().map(|named| scope.spawn(move || probe(named.clone(), realm))).collect();
        running.into_iter().filter_map(|thread| thread.join().ok()).collect()
    })
}

fn probe(named: KdcEntry, realm: &str) -> KdcProbe {
    let address = addresses(&named.host, named.port, TIMEOUT).map(|found| {
        // Prefer IPv4, because KDCs rarely listen on both address families.
        found.iter().find(|a| a.is_ipv4()).or(found.first()).copied()
    });
    let address = address.and_then(|a| a.ok_or_else(|| "no address".to_owned()));
    let Ok(kdc) = address else { return KdcProbe { named, address, tcp: None, udp: None, udp_long: None } };
    let krbtgt = format!("krbtgt/{realm}");
    let message = |filler| {
        let enctypes = &AES;
        AsRequest { client: PROBE_CLIENT, service: &krbtgt, realm, enctypes, preauth: None, filler }
            .encode(now())
    };
    let short = message(0);
    let long = message(LONG);
    let twice = |message: &[u8]| {
        // Retry once, so that a single lost datagram is not reported as a problem.
        let half = TIMEOUT / 2;
        let first = ask(kdc, KdcTransport::Udp, message, half);
        if first.answer.is_ok() { first } else { ask(kdc, KdcTransport::Udp, message, half) }
    };
    std::thread::scope(|scope| {
        let small = scope.spawn(|| twice(&short));
        let large = scope.spawn(|| twice(&long));
        let tcp = Some(ask(kdc, KdcTransport::Tcp, &short, TIMEOUT));
        KdcProbe { named, address, tcp, udp: small.join().ok(), udp_long: large.join().ok() }
    })
}

/// Returns the KDC if it answered, preferring TCP. The clock offset comes from the server time in its error
/// reply.
fn reachable_kdc(probe: &KdcProbe) -> Option<Kdc> {
    let address = *probe.address.as_ref().ok()?;
    let of = |asked: &Option<KdcProbeResult>, transport| match &asked.as_ref()?.answer {
        Ok(KdcResponse::Error(error)) if error.time != 0 => {
            Some(Kdc { address, transport, offset: error.time - now() })
        }
        Ok(_) => Some(Kdc { address, transport, offset: 0 }),
        Err(_) => None,
    };
    of(&probe.tcp, KdcTransport::Tcp).or_else(|| of(&probe.udp, KdcTransport::Udp))
}

/// Reports the results for one KDC. `others` is whether any KDC of the realm answered.
fn report_probe(
    probe: &KdcProbe,
    others: bool,
    here: &DoctorContext,
    realm: &str,
    report: &mut DoctorReport,
) {
    let KdcEntry { host, port } = &probe.named;
    let kdc = format!("{host}:{port}");
    let said = |asked: &Option<KdcProbeResult>| match asked {
        Some(KdcProbeResult { answer: Ok(KdcResponse::Error(e)), elapsed: took })
            if e.code == code::WRONG_REALM =>
        {
            format!("{} ms, but this KDC does not serve the realm", took.as_millis())
        }
        Some(KdcProbeResult { answer: Ok(_), elapsed: took }) => format!("{} ms", took.as_millis()),
        Some(KdcProbeResult { answer: Err(why), .. }) => why.clone(),
        None => "not tested".to_owned(),
    };
    let answered = |asked: &Option<KdcProbeResult>| asked.as_ref().is_some_and(|a| a.answer.is_ok());
    if let Err(why) = &probe.address {
        return report.add_finding(Finding::error(Doc::KdcHost, format!("realm {realm}: KDC {kdc}: {why}")));
    }
    report.add_fact(
        format!("KDC {kdc}"),
        format!(
            "TCP {}, UDP {}, UDP with {LONG} bytes {}",
            said(&probe.tcp),
            said(&probe.udp),
            said(&probe.udp_long)
        ),
    );
    let what = format!("realm {realm}: KDC {kdc}: TCP {}, UDP {}", said(&probe.tcp), said(&probe.udp));
    match (answered(&probe.tcp), answered(&probe.udp), answered(&probe.udp_long)) {
        (false, false, _) if others => report.add_finding(Finding::warning(Doc::KdcSome, what)),
        (false, false, _) => report.add_finding(Finding::error(Doc::KdcUnreachable, what)),
        (true, true, true) => {}
        // With `udp_preference_limit = 1`, clients try TCP first, so problems with UDP do not matter.
        (true, _, _) if here.server.krb5.first(&["libdefaults", "udp_preference_limit"]) == Some("1") => {}
        (true, udp, _) => {
            let what = match udp {
                false => what,
                true => format!("realm {realm}: KDC {kdc}: UDP requests of {LONG} bytes get no answer"),
            };
            let file = here.server.krb5_paths.first().map(|p| p.display().to_string()).unwrap_or_default();
            let remedy = format!("add to [libdefaults] of {file}: udp_preference_limit = 1");
            report.add_finding(Finding::warning(Doc::UdpLost, what).with_remedy(remedy));
        }
        (false, true, _) => report.add_finding(
            Finding::warning(Doc::KdcSome, format!("{what}; large tickets require TCP"))
                .with_remedy(format!("open TCP port {port} to {host}")),
        ),
    }
}

/// Reports the offset between the local clock and the KDC's, with a finding if it is large.
fn check_clock_skew(here: &DoctorContext, kdc: Kdc, report: &mut DoctorReport) {
    let limit = here.server.krb5.clock_skew();
    let words = match kdc.offset {
        0 => "in sync with the KDC".to_owned(),
        offset if offset > 0 => format!("{offset} s behind the KDC"),
        offset => format!("{} s ahead of the KDC", -offset),
    };
    report.add_fact("this clock", format!("{words} (limit {limit} s)"));
    if kdc.offset.abs() < SKEW_WARNING_SECS {
        return;
    }
    let what = format!("this machine's clock is {words}; the allowed skew is {limit} s");
    let remedy = "on the machine with the wrong time, run chronyc makestep (or ntpdate <server>), then verify \
         with chronyc tracking";
    report.add_finding(match kdc.offset.abs() > limit {
        true => Finding::error(Reason::KrbSkew, what).with_remedy(remedy),
        false => Finding::warning(Reason::KrbSkew, what).with_remedy(remedy),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kdc_that_answers_only_over_udp_is_found() {
        /// A `KRB-ERROR` that has only an error code: 6, unknown client.
        const ERROR: [u8; 9] = [0x7e, 7, 0x30, 5, 0xa6, 3, 2, 1, 6];
        // The TCP port with the same number is reserved, but never answers.
        let bind = || {
            let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            std::net::UdpSocket::bind(tcp.local_addr().unwrap()).ok().map(|udp| (tcp, udp))
        };
        let (_tcp, udp) = (0..100).find_map(|_| bind()).unwrap();
        let address = udp.local_addr().unwrap();
        std::thread::spawn(move || {
            while let Ok((_, client)) = udp.recv_from(&mut [0; 4096]) {
                let _ = udp.send_to(&ERROR, client);
            }
        });
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("krb5.conf");
        std::fs::write(&conf, format!("[realms]\nZK.TEST = {{\nkdc = {address}\n}}\n")).unwrap();
        let kdc = find(
            &DoctorContext::new(crate::host::server_config::ServerConfig::new(None, &[], Some(conf))),
            "ZK.TEST",
        )
        .unwrap();
        assert!(matches!(kdc.transport, KdcTransport::Udp));
    }
}

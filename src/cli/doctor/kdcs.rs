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
use super::kdc::{Kdc, LIMIT, now};
use super::report::{Finding, Report};
use crate::auth::reason::Reason;
use crate::kerberos::kdc::{AES, Answer, Asked, Question, Transport, addresses, ask, error_text};

/// The Kerberos port to use if `krb5.conf` does not give one.
const PORT: u16 = 88;
/// Maximum number of KDCs to probe per realm.
const MOST: usize = 16;
/// Clock offset, in seconds, from which a finding is reported.
const WARN_S: i64 = 60;
/// Bytes of padding that make a request larger than one Ethernet frame, to detect networks that drop
/// fragmented UDP.
const LONG: usize = 1600;
/// The client name used in probes, which is not expected to exist at the KDC.
const NOBODY: &str = "oxkeeper-doctor";

/// The host and port from a `kdc` line in `krb5.conf`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    host: String,
    port: u16,
}

/// The results of probing one KDC over each transport.
struct Probe {
    named: Named,
    address: Result<SocketAddr, String>,
    tcp: Option<Asked>,
    udp: Option<Asked>,
    udp_long: Option<Asked>,
}

/// Probes all KDCs of `realm` and reports the results. Returns the first KDC that answered.
pub fn examine(here: &DoctorContext, realm: &str, report: &mut Report) -> Option<Kdc> {
    let named = named(here, realm);
    if named.is_empty() && by_dns(here, realm) {
        let record = format!("located through the DNS record _kerberos._udp.{realm}, which libkrb5 and Java look up");
        report.fact(format!("KDCs of {realm}"), record);
        return None;
    }
    if named.is_empty() {
        let what = format!("realm {realm} has no kdc line, and dns_lookup_kdc is off");
        let file = here.krb5_paths.first().map(|p| p.display().to_string()).unwrap_or_default();
        let cure = format!(
            "add to {file}: [realms] {realm} = {{ kdc = <host>:88 }} (FusionInsight and MRS: port 21732)"
        );
        report.find(Finding::error(Doc::NoKdc, what).cure(cure));
        return None;
    }
    let probes = probes(named, realm, true);
    let alive: Vec<Kdc> = probes.iter().filter_map(alive).collect();
    for probe in &probes {
        tell(probe, !alive.is_empty(), here, realm, report);
    }
    let kdc = alive.first().copied()?;
    clocks(here, kdc, report);
    Some(kdc)
}

/// Returns whether the realm's KDCs are located through DNS. This is usual for Active Directory domains,
/// which have no `kdc` lines.
pub fn by_dns(here: &DoctorContext, realm: &str) -> bool {
    named(here, realm).is_empty() && here.krb5.switch("dns_lookup_kdc", true)
}

/// Returns a KDC of `realm` that answers over TCP, without reporting on any of them. The result is cached.
pub fn find(here: &DoctorContext, realm: &str) -> Option<Kdc> {
    if let Some(found) = here.found.borrow().get(realm) {
        return *found;
    }
    let found = probes(named(here, realm), realm, false).iter().find_map(alive);
    here.found.borrow_mut().insert(realm.to_owned(), found);
    found
}

fn named(here: &DoctorContext, realm: &str) -> Vec<Named> {
    here.krb5.all(&["realms", realm, "kdc"]).filter_map(split).take(MOST).collect()
}

/// Parses `host`, `host:port` or `[::1]:port`, optionally prefixed with `tcp/` or `udp/`. Returns `None` for
/// an invalid port or for the URL of a KDC proxy.
fn split(text: &str) -> Option<Named> {
    let text = text.strip_prefix("tcp/").or_else(|| text.strip_prefix("udp/")).unwrap_or(text);
    if text.starts_with("http") {
        return None;
    }
    let (host, port) = match text.strip_prefix('[').and_then(|t| t.split_once(']')) {
        Some((host, rest)) => (host, rest.strip_prefix(':')),
        None => match text.split_once(':') {
            Some((host, port)) if !port.contains(':') => (host, Some(port)),
            _ => (text, None),
        },
    };
    let port = port.map_or(Some(PORT), |p| p.parse().ok())?;
    Some(Named { host: host.to_owned(), port })
}

/// Probes all KDCs in parallel over TCP, and also over UDP if `udp` is set.
fn probes(named: Vec<Named>, realm: &str, udp: bool) -> Vec<Probe> {
    std::thread::scope(|scope| {
        let running: Vec<_> =
            named.into_iter().map(|named| scope.spawn(move || probe(named, realm, udp))).collect();
        running.into_iter().filter_map(|thread| thread.join().ok()).collect()
    })
}

fn probe(named: Named, realm: &str, udp: bool) -> Probe {
    let address = addresses(&named.host, named.port, LIMIT).map(|found| {
        // Prefer IPv4, because KDCs rarely listen on both address families.
        found.iter().find(|a| a.is_ipv4()).or(found.first()).copied()
    });
    let address = address.and_then(|a| a.ok_or_else(|| "no address".to_owned()));
    let Ok(kdc) = address else { return Probe { named, address, tcp: None, udp: None, udp_long: None } };
    let krbtgt = format!("krbtgt/{realm}");
    let message = |filler| {
        let enctypes = &AES;
        Question { client: NOBODY, service: &krbtgt, realm, enctypes, proof: None, filler }.encode(now())
    };
    let (short, long) = (message(0), message(LONG));
    let twice = |message: &[u8]| {
        // Retry once, so that a single lost datagram is not reported as a problem.
        let half = LIMIT / 2;
        let first = ask(kdc, Transport::Udp, message, half);
        if first.answer.is_ok() { first } else { ask(kdc, Transport::Udp, message, half) }
    };
    std::thread::scope(|scope| {
        let small = udp.then(|| scope.spawn(|| twice(&short)));
        let large = udp.then(|| scope.spawn(|| twice(&long)));
        let tcp = Some(ask(kdc, Transport::Tcp, &short, LIMIT));
        let join =
            |thread: Option<std::thread::ScopedJoinHandle<'_, Asked>>| thread.and_then(|t| t.join().ok());
        Probe { named, address, tcp, udp: join(small), udp_long: join(large) }
    })
}

/// Returns the KDC if it answered, preferring TCP. The clock offset comes from the server time in its error
/// reply.
fn alive(probe: &Probe) -> Option<Kdc> {
    let address = *probe.address.as_ref().ok()?;
    let of = |asked: &Option<Asked>, transport| match &asked.as_ref()?.answer {
        Ok(Answer::Error(error)) if error.time != 0 => {
            Some(Kdc { address, transport, offset: error.time - now() })
        }
        Ok(_) => Some(Kdc { address, transport, offset: 0 }),
        Err(_) => None,
    };
    of(&probe.tcp, Transport::Tcp).or_else(|| of(&probe.udp, Transport::Udp))
}

/// Reports the results for one KDC. `others` is whether any KDC of the realm answered.
fn tell(probe: &Probe, others: bool, here: &DoctorContext, realm: &str, report: &mut Report) {
    let Named { host, port } = &probe.named;
    let kdc = format!("{host}:{port}");
    let said = |asked: &Option<Asked>| match asked {
        Some(Asked { answer: Ok(Answer::Error(e)), took }) if e.code == 68 => {
            format!("{} ms, but {}", took.as_millis(), error_text(68))
        }
        Some(Asked { answer: Ok(_), took }) => format!("{} ms", took.as_millis()),
        Some(Asked { answer: Err(why), .. }) => why.clone(),
        None => "not tested".to_owned(),
    };
    let answered = |asked: &Option<Asked>| asked.as_ref().is_some_and(|a| a.answer.is_ok());
    if let Err(why) = &probe.address {
        return report.find(Finding::error(Doc::KdcHost, format!("realm {realm}: KDC {kdc}: {why}")));
    }
    report.fact(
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
        (false, false, _) if others => report.find(Finding::warning(Doc::KdcSome, what)),
        (false, false, _) => report.find(Finding::error(Doc::KdcUnreachable, what)),
        (true, true, true) => {}
        // With `udp_preference_limit = 1`, clients try TCP first, so problems with UDP do not matter.
        (true, _, _) if here.krb5.first(&["libdefaults", "udp_preference_limit"]) == Some("1") => {}
        (true, udp, _) => {
            let what = match udp {
                false => what,
                true => format!("realm {realm}: KDC {kdc}: UDP requests of {LONG} bytes get no answer"),
            };
            let file = here.krb5_paths.first().map(|p| p.display().to_string()).unwrap_or_default();
            let cure = format!("add to [libdefaults] of {file}: udp_preference_limit = 1");
            report.find(Finding::warning(Doc::UdpLost, what).cure(cure));
        }
        (false, true, _) => report.find(
            Finding::warning(Doc::KdcSome, format!("{what}; large tickets require TCP"))
                .cure(format!("open TCP port {port} to {host}")),
        ),
    }
}

/// Reports the offset between the local clock and the KDC's, with a finding if it is large.
fn clocks(here: &DoctorContext, kdc: Kdc, report: &mut Report) {
    let limit = here.krb5.clock_skew();
    let words = match kdc.offset {
        0 => "in sync with the KDC".to_owned(),
        offset if offset > 0 => format!("{offset} s behind the KDC"),
        offset => format!("{} s ahead of the KDC", -offset),
    };
    report.fact("this clock", format!("{words} (limit {limit} s)"));
    if kdc.offset.abs() < WARN_S {
        return;
    }
    let what = format!("this machine's clock is {words}; the allowed skew is {limit} s");
    let cure = "on the machine with the wrong time, run chronyc makestep (or ntpdate <server>), then verify \
         with chronyc tracking";
    report.find(match kdc.offset.abs() > limit {
        true => Finding::error(Reason::KrbSkew, what).cure(cure),
        false => Finding::warning(Reason::KrbSkew, what).cure(cure),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kdcs_are_written_in_many_ways() {
        let of = |text| split(text).map(|n| (n.host, n.port));
        assert_eq!(of("kdc"), Some(("kdc".into(), 88)));
        assert_eq!(of("kdc:21732"), Some(("kdc".into(), 21732)));
        assert_eq!(of("tcp/kdc:1"), Some(("kdc".into(), 1)));
        assert_eq!(of("[::1]:90"), Some(("::1".into(), 90)));
        assert_eq!(of("::1"), Some(("::1".into(), 88)));
        assert_eq!(of("kdc:x"), None);
        assert_eq!(of("https://proxy/KdcProxy"), None);
    }
}

//! Tracks the TLS keys and certificates of all ports, so that they can be reloaded and their problems reported.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tracing::warn;

use super::clients::{CLIENT, SecureClients};
use crate::control::problem::{Problem, ProblemKind};
use crate::os::clock;
use crate::tls::ca_expiry;
use crate::tls::certificate::Certificate;
use crate::tls::expiry::{ListFreshness, ListStatus};
use crate::tls::material::Material;
use crate::tls::quorum::QuorumTls;
use crate::tls::renewal::own_certificate;
use crate::tls::{Audience, ReloadOutcome, ServerTls};

/// The name of the quorum and election ports in logs and metrics.
const QUORUM: &str = "quorum";
/// A certificate is reported if it expires within this many seconds.
const EXPIRY_WARNING_SECONDS: i64 = 30 * 86_400;

#[derive(Clone)]
pub(crate) struct TlsPort {
    pub name: &'static str,
    /// Whether changed files are loaded without a SIGHUP.
    pub is_watched: bool,
    tls: Arc<ServerTls>,
}

/// The TLS keys and certificates in use. Ports other than the client ports register theirs when they open.
pub(crate) struct TlsKeys {
    clients: SecureClients,
    quorum: OnceLock<Arc<QuorumTls>>,
    ports: Mutex<Vec<TlsPort>>,
}

impl TlsKeys {
    pub(crate) fn new(clients: SecureClients) -> TlsKeys {
        let port = clients.tls.clone().map(|tls| TlsPort { name: CLIENT, is_watched: clients.reload, tls });
        TlsKeys { clients, quorum: OnceLock::new(), ports: Mutex::new(port.into_iter().collect()) }
    }

    /// Returns the TLS configuration of the client ports.
    pub(crate) fn clients(&self) -> &SecureClients {
        &self.clients
    }

    pub(crate) fn register_quorum_tls(&self, quorum: &Arc<QuorumTls>, is_watched: bool) {
        let tls = Arc::clone(self.quorum.get_or_init(|| Arc::clone(quorum)).acceptor());
        self.ports.lock().push(TlsPort { name: QUORUM, is_watched, tls });
        self.enforce_revocations();
    }

    pub(crate) fn register_http_tls(&self, name: &'static str, tls: &Arc<ServerTls>) {
        self.ports.lock().push(TlsPort { name, is_watched: true, tls: Arc::clone(tls) });
        self.enforce_revocations();
    }

    /// Applies the revocation lists of each port to the open and future connections of all ports.
    fn enforce_revocations(&self) {
        // The lock is held throughout, so that a concurrent call cannot bring older lists back.
        let ports = self.ports.lock();
        let trusts: Vec<_> = ports.iter().flat_map(|port| port.tls.trusts()).collect();
        for port in ports.iter() {
            for subject in BTreeSet::from_iter(port.tls.peers().enforce(&trusts)) {
                warn!(port = port.name, ?subject, "tls: closed the connections of a revoked certificate");
            }
        }
    }

    pub(crate) fn ports(&self) -> Vec<TlsPort> {
        self.ports.lock().clone()
    }

    /// Loads the changed files of a port. Ports that share the members' files also share their stricter test.
    pub(crate) fn poll(&self, port: &TlsPort) -> ReloadOutcome {
        let outcome = match self.quorum.get() {
            Some(quorum) if Arc::ptr_eq(quorum.acceptor(), &port.tls) => quorum.poll(),
            Some(quorum) if quorum.acceptor().has_same_stores(&port.tls) => port.tls.poll(&quorum.audience()),
            _ => port.tls.poll(&Audience::Clients),
        };
        self.enforce_revocations();
        outcome
    }

    /// Returns the name of each port that has a certificate, and the expiry of its chain as Unix time in
    /// seconds.
    pub(crate) fn certificate_expiries(&self) -> Vec<(&'static str, i64)> {
        let expiry = |material: Arc<Material>| {
            let chains = material.first_to_expire().into_iter().chain(material.first_outgoing_to_expire());
            chains.map(|certificate| certificate.not_after).min()
        };
        self.ports().iter().filter_map(|port| Some((port.name, expiry(port.tls.material())?))).collect()
    }

    /// Returns the certificates and revocation lists that have expired or expire soon. This does not block.
    pub(crate) fn expiry_problems(&self) -> Vec<Problem> {
        let now = clock::wall_ms() / 1000;
        let mut all = Vec::new();
        for port in self.ports() {
            let material = port.tls.material();
            let which = if material.limiting_issuer().is_some() { "an intermediate" } else { "the" };
            let own =
                [(which, material.first_to_expire()), ("an outgoing", material.first_outgoing_to_expire())];
            all.extend(
                own.into_iter().filter_map(|(which, first)| expiry_problem(port.name, which, &first?, now)),
            );
            all.extend(ca_problem(port.name, &material, now));
            let lists = ListStatus::of_all(&material.crls, now);
            all.extend(lists.iter().filter_map(|list| list_problem(port.name, list)));
        }
        all
    }

    /// Returns a problem for each port whose files have changed and were refused.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = Problem> {
        let refusals = self.ports().into_iter().filter_map(|port| port.tls.refusal());
        refusals.map(|why| Problem::caused_by(ProblemKind::CertificateRejected, why))
    }

    /// Returns the other problems. `requires_tls` means that clients have no plaintext port.
    pub(crate) fn problems(&self, requires_tls: bool) -> Vec<Problem> {
        let mut all: Vec<_> = self.refusals().collect();
        let doubts = self.ports().into_iter().filter_map(|port| port.tls.doubt());
        all.extend(doubts.map(|why| Problem::caused_by(ProblemKind::CertificateSuspect, why)));
        let trusts = self.ports().into_iter().flat_map(|port| port.tls.trusts());
        let revoked: BTreeSet<_> =
            trusts.flat_map(|trust| trust.revoked_anchors(clock::wall_ms() / 1000)).collect();
        all.extend(revoked.iter().map(|name| Problem::caused_by(ProblemKind::TrustedCaRevoked, name)));
        let lapse = self.quorum.get().and_then(|quorum| quorum.lapse());
        all.extend(lapse.map(|why| Problem::caused_by(ProblemKind::MemberCertificateInvalid, why)));
        // Java clients ignore the expiry of a certificate that is itself in their trust store.
        let is_refused =
            |own: Certificate<'_>| own.not_after < clock::wall_ms() / 1000 && !own.is_self_issued();
        let only_port = self.clients.tls.as_ref().filter(|_| requires_tls).map(|tls| tls.material());
        if only_port.as_deref().and_then(own_certificate).is_some_and(is_refused) {
            let cause = "the certificate of the only client port has expired";
            all.push(Problem::caused_by(ProblemKind::AuthenticationUnavailable, cause));
        } else if requires_tls
            && self.clients.tls.as_ref().is_some_and(|tls| tls.lists_refuse_everyone(clock::wall_ms() / 1000))
        {
            let cause = "the revocation lists of the only client port have expired";
            all.push(Problem::caused_by(ProblemKind::AuthenticationUnavailable, cause));
        }
        all
    }
}

fn list_problem(port: &str, list: &ListStatus) -> Option<Problem> {
    let kind = match list.freshness {
        ListFreshness::Current => return None,
        ListFreshness::Expiring => ProblemKind::CrlExpiring,
        ListFreshness::Expired => ProblemKind::CrlExpired,
    };
    Some(Problem::new(kind, format!("on the {port} port, {list}")))
}

fn describe_expiry(seconds_left: i64) -> String {
    match seconds_left.div_euclid(86_400) {
        ..0 => "has expired".to_owned(),
        0 => "expires in less than a day".to_owned(),
        days => format!("expires in {days} days"),
    }
}

/// An expired CA remains a warning, because the members and Java's clients keep working.
fn ca_problem(port: &str, material: &Material, now: i64) -> Option<Problem> {
    let ca = ca_expiry::limiting_ca(material).filter(|ca| ca_expiry::is_due(ca, now))?;
    let when = describe_expiry(ca.not_after - now);
    Some(Problem::new(ProblemKind::CaExpiring, format!("the CA of the {port} port's certificate {when}")))
}

fn expiry_problem(port: &str, which: &str, certificate: &Certificate<'_>, now: i64) -> Option<Problem> {
    // Short-lived certificates are typically renewed when a third of their lifetime is left.
    let notice = EXPIRY_WARNING_SECONDS.min((certificate.not_after - certificate.not_before) / 4);
    let left = Some(certificate.not_after - now).filter(|left| *left < notice)?;
    let kind = if left < 0 { ProblemKind::CertificateExpired } else { ProblemKind::CertificateExpiring };
    let when = describe_expiry(left);
    Some(Problem::new(kind, format!("{which} certificate of the {port} port {when}")))
}

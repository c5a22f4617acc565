//! Enters the work and the refusals of clients into the [table](crate::metrics::activity), and reports on it.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::ended_sessions::{identity_of, name_of};
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, Mechanism};
use crate::control::activity::{Activity, ClientActivity, ClientKey, Need, RefusalKind, Refusals, Work};
use crate::control::client_facts::{ClientLogin, ConnectedClient, SETTLED_MS};
use crate::control::member_report::truncate_name;
use crate::control::turned_away::Cause;
use crate::metrics::Metrics;
use crate::metrics::activity::{Tenure, idle};
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Shared};
use crate::types::Now;
use crate::types::path::is_at_or_below;

/// The identities by which clients are told apart. Few have more than two.
const KEY_IDENTITIES: usize = 4;
/// A longer path, or a client with longer identities, is counted but cannot be judged.
const MAX_PATH_BYTES: usize = 512;
const MAX_SUBJECT_BYTES: usize = 2048;
/// The connected clients in one report, which then takes about 6 MB.
const MAX_REPORTED: usize = 20_000;

pub(crate) fn key_of(conn: &Conn) -> ClientKey {
    let identities = conn.identities();
    ClientKey {
        address: conn.peer.ip(),
        name: identity_of(conn),
        identities: identities
            .iter()
            .filter(|id| id.scheme != "ip")
            .take(KEY_IDENTITIES)
            .map(name_of)
            .collect(),
        tls: conn.tls_peer().map(|peer| peer.offer.fingerprint),
    }
}

/// Describes a connection that has a session, without the details that a query has to ask for.
pub(crate) fn connected_client(conn: &Conn) -> Option<ConnectedClient> {
    Some(ConnectedClient {
        address: conn.peer.ip(),
        on_secure_port: conn.secure,
        uses_tls: conn.encrypted(),
        timeout_ms: conn.session()?.timeout_ms(),
        login: conn.login().map(|login| ClientLogin {
            is_kerberos: login.mechanism == Mechanism::Gssapi,
            principal: login.principal.clone(),
            id: login.id.clone(),
        }),
        identities: conn.identities().iter().map(|id| (id.scheme.clone(), id.id.clone())).collect(),
        handshake: None,
        ticket: None,
    })
}

pub(crate) fn tenure_of(conn: &Conn, wall_ms: i64) -> Tenure {
    let is_settled = conn.session().is_some() && wall_ms - conn.established_ms >= SETTLED_MS;
    if is_settled { Tenure::Settled } else { Tenure::Brief }
}

/// Returns `None` unless the client has shown that it can use the connection.
fn work_of(conn: &Conn, now: Now) -> Option<Work> {
    let served = conn.served_requests();
    let is_settled = tenure_of(conn, now.wall_ms) == Tenure::Settled;
    let age_ms = |at| i64::try_from(now.mono.since(at).as_millis()).unwrap_or(now.wall_ms);
    (served.is_some() || is_settled).then(|| Work {
        connections: 1,
        open: 0,
        requests: served.map_or(0, |(count, _)| count),
        last_connected_ms: conn.established_ms,
        last_request_ms: served.map_or(0, |(_, at)| now.wall_ms - age_ms(at)),
        last_settled_ms: if is_settled { now.wall_ms } else { 0 },
    })
}

pub(crate) fn record_close(metrics: &Metrics, conn: &Conn) {
    let now = clock::now();
    if let Some(work) = work_of(conn, now) {
        metrics.activity.add_work(key_of(conn), tenure_of(conn, now.wall_ms), &work, now.wall_ms);
    }
}

fn one(kind: RefusalKind, detail: impl Display, need: Option<Need>) -> Refusals {
    Refusals { kind, count: 1, last_ms: clock::wall_ms(), detail: truncate_name(&detail.to_string()), need }
}

#[cold]
pub(crate) fn record_refusal(
    metrics: &Metrics,
    conn: &Conn,
    kind: RefusalKind,
    detail: impl Display,
    need: Option<Need>,
) {
    let refusal = one(kind, detail, need);
    let subject = (kind == RefusalKind::Policy).then(|| connected_client(conn)).flatten();
    let subject = subject.filter(|subject| subject.bytes() <= MAX_SUBJECT_BYTES);
    metrics.activity.add_refusal(key_of(conn), tenure_of(conn, refusal.last_ms), refusal, subject);
}

/// Records a refusal of a client that has no connection yet.
pub(crate) fn record_refusal_of(
    metrics: &Metrics,
    client: ClientKey,
    kind: RefusalKind,
    detail: impl Display,
) {
    metrics.activity.add_refusal(client, Tenure::Brief, one(kind, detail, None), None);
}

pub(super) fn record_policy_refusal(metrics: &Metrics, conn: &Conn, path: &str, bits: i32) {
    let need = (path.len() <= MAX_PATH_BYTES).then(|| Need::Permission { path: path.to_owned(), bits });
    record_refusal(metrics, conn, RefusalKind::Policy, format_args!("NoAuth for {path}"), need);
    // Oxkeeper's own commands try to read their reports there, and do without them.
    if !is_at_or_below(path, "/zookeeper") {
        metrics.turned_away.record(Cause::Policy, conn.peer.ip(), identity_of(conn), clock::mono());
    }
}

pub(super) fn record_failed_login(metrics: &Metrics, conn: &Conn, refusal: &AuthRefusal) {
    let mut client = key_of(conn);
    client.name = refusal.who.as_deref().map(truncate_name).or(client.name);
    let refusal = one(kind_of(refusal.reason), describe(refusal), None);
    metrics.activity.add_refusal(client, tenure_of(conn, refusal.last_ms), refusal, None);
}

pub(crate) fn describe(refusal: &AuthRefusal) -> String {
    format!("{}: {}", refusal.reason, refusal.detail)
}

pub(crate) fn kind_of(reason: Reason) -> RefusalKind {
    use Reason::*;
    match reason {
        TlsNoCertificate | TlsUnknownCa | TlsWeak | TlsHost | TlsProtocol | TlsIdentity | TlsHandshake => {
            RefusalKind::Handshake
        }
        KrbWrongKey | KrbNoKey | KrbWrongService | KrbEnctype | KrbKeytab | KrbTransit => RefusalKind::Ticket,
        SaslNotConfigured | DigestRefused | DigestFips | NameShape | NameRealm | NameNoRule | AuthScheme
        | AuthRefused => RefusalKind::Login,
        AuthRequired | AuthTimeout => RefusalKind::Unauthenticated,
        AclDenied => RefusalKind::Acl,
        AccessDenied | TlsRevoked => RefusalKind::Denied,
        SaslBusy | TlsBusy | AuthCap | AuthBudget => RefusalKind::RateLimit,
        KrbSkew | KrbReplay | KrbTicketExpired | KrbTicketEarly | KrbBadToken | KrbOther | SaslLayer
        | SaslAuthzid | SaslSequence | SaslEnded | SaslTooLong | SaslNoRandom | DigestMalformed
        | TlsExpired | TlsPlaintext => RefusalKind::Other,
    }
}

/// Adds the open connections to the table's report. This visits all of them, so it must not run on a thread that
/// serves clients.
pub(crate) fn report(metrics: &Metrics, shared: Option<&Shared>) -> Activity {
    let now = clock::now();
    let mut report = metrics.activity.report(now.wall_ms);
    let mut clients: BTreeMap<ClientKey, ClientActivity> = BTreeMap::new();
    for part in std::mem::take(&mut report.clients) {
        let whole = clients.entry(part.client.clone()).or_insert_with(|| idle(part.client));
        whole.work.add(&part.work);
        whole.refusals.extend(part.refusals);
        whole.subject = part.subject.or(whole.subject.take());
    }
    let mut connections = shared.map(Shared::connections).unwrap_or_default();
    connections.retain(|conn| conn.phase() == ConnPhase::Established);
    connections.sort_by_key(|conn| conn.established_ms);
    for conn in connections {
        let Some(work) = work_of(&conn, now) else { continue };
        let key = key_of(&conn);
        if clients.len() >= MAX_REPORTED && !clients.contains_key(&key) {
            report.lost_work_ms = now.wall_ms;
            continue;
        }
        clients.entry(key).or_insert_with_key(|key| idle(key.clone())).work.add(&Work { open: 1, ..work });
    }
    report.clients = clients.into_values().collect();
    report
}

//! Compares new TLS settings, keytabs and hash algorithms with what the connected clients have presented.

use std::collections::BTreeMap;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::finding::{FindingKind, PlanFinding};
use super::sessions::{by_client, describe, describe_each};
use crate::config::Settings;
use crate::config::keys::{CLIENT_TLS, DIGEST_AUTH_DIGEST_ALG, DIGEST_AUTH_ENABLED};
use crate::config::settings::ClientAuth;
use crate::control::client_facts::{ConnectedClient, SessionGroup, Ticket};
use crate::kerberos::keytab::{self, KeytabEntry};
use crate::kerberos::keytab_of;
use crate::os::clock;
use crate::tls::material;
use crate::tls::renewal::preview::{ChainVerdict, PortPreview};

pub(super) fn serves_tls(settings: &Settings) -> bool {
    settings.client.secure_client_port.is_some() || settings.client.port_unification
}

/// Returns the keytab with which the server accepts clients.
pub(super) fn keytab_in_use(settings: &Settings) -> Option<PathBuf> {
    let of_section =
        || keytab_of(&settings.jaas.as_ref()?.section(&settings.auth.sasl_serverconfig)?.kerberos()?);
    of_section().or_else(|| settings.auth.kerberos_keytab.clone())
}

/// Returns whether the settings or the files of the clients' TLS differ. `new` must name the files of the draft.
pub(super) fn changes_tls(old: &Settings, new: &Settings) -> bool {
    let contents = |settings: &Settings| {
        material::files(&settings.tls.client).iter().map(|file| std::fs::read(file).ok()).collect::<Vec<_>>()
    };
    let without_paths = |settings: &Settings| {
        let mut side = settings.tls.client.clone();
        for store in [
            &mut side.key_store,
            &mut side.trust_store,
            &mut side.client_key_store,
            &mut side.server_trust_store,
        ] {
            store.location = None;
            store.password_path = None;
        }
        side.crl_path.clear();
        side
    };
    serves_tls(old)
        && serves_tls(new)
        && (without_paths(old) != without_paths(new) || contents(old) != contents(new))
}

/// Refuses a key store that the server would refuse or suspect in a reload. A start makes none of those tests.
pub(super) fn judge_key_store(old: &Settings, new: &Settings) -> Option<PlanFinding> {
    let [before, after] = changes_tls(old, new).then(|| previews(old, new))??;
    let own = new.quorum.my_id.and_then(|id| new.quorum.ensemble.members.get(&id));
    let hosts: Vec<&str> =
        own.iter().flat_map(|own| &own.addresses).map(|address| address.host.as_str()).collect();
    let text = format!(
        "clients would reject the certificate in the new key store: {}",
        before.objection_to(&after, &hosts)?
    );
    Some(PlanFinding::new(FindingKind::Refusal, Vec::new(), text))
}

/// Stores that cannot be loaded are reported with the test of the cipher suites.
fn previews(old: &Settings, new: &Settings) -> Option<[PortPreview; 2]> {
    Some([PortPreview::load(&old.tls.client).ok()?, PortPreview::load(&new.tls.client).ok()?])
}

pub(super) fn judge_handshakes(
    old: &Settings,
    new: &Settings,
    sessions: &[&SessionGroup],
    keys: &[String],
) -> Vec<PlanFinding> {
    let Some([before, after]) = previews(old, new) else { return Vec::new() };
    let change = TlsChange { auth: [old.tls.client.client_auth, new.tls.client.client_auth], before, after };
    let mut by_cause = BTreeMap::<_, Vec<&SessionGroup>>::new();
    for group in sessions {
        if let Some(cause) = change.effect_on(&group.client) {
            by_cause.entry(cause).or_default().push(group);
        }
    }
    let list = |((kind, cause), groups): ((FindingKind, String), Vec<_>)| {
        PlanFinding::listed(kind, keys, &cause, describe_each(groups))
    };
    by_cause.into_iter().flat_map(list).collect()
}

struct TlsChange {
    auth: [ClientAuth; 2],
    before: PortPreview,
    after: PortPreview,
}

impl TlsChange {
    fn effect_on(&self, client: &ConnectedClient) -> Option<(FindingKind, String)> {
        let handshake = client.handshake.as_ref()?;
        let refusal = |text: String| Some((FindingKind::Refusal, text));
        if self.before.has_suite_among(&handshake.suites) && !self.after.has_suite_among(&handshake.suites) {
            return refusal(format!(
                "{}, {} and the server's key would leave no version and cipher suite that a client offers",
                CLIENT_TLS.enabled_protocols, CLIENT_TLS.ciphersuites
            ));
        }
        if handshake.chain.is_empty() {
            // A client withholds a certificate whose CA the server does not announce.
            let has_none = self.auth == [ClientAuth::Want, ClientAuth::Need]
                && self.before.material().trusted == self.after.material().trusted;
            return refusal(format!(
                "{}=need would refuse clients without a certificate",
                CLIENT_TLS.client_auth
            ))
            .filter(|_| has_none);
        }
        let chain: Vec<Vec<u8>> =
            handshake.chain.iter().filter_map(|der| STANDARD.decode(der).ok()).collect();
        if self.before.verify(&chain, client.address) != ChainVerdict::Accepted {
            return None;
        }
        match self.after.verify(&chain, client.address) {
            ChainVerdict::Accepted => None,
            // The ACLs may name only its principal.
            ChainVerdict::Ignored if client.login.is_some() => None,
            ChainVerdict::Ignored => refusal(format!(
                "{}=none would take away the only identity of a client",
                CLIENT_TLS.client_auth
            )),
            ChainVerdict::Revoked => {
                Some((FindingKind::Hit, "a revocation list disconnects sessions".to_owned()))
            }
            ChainVerdict::Rejected(why) => {
                refusal(format!("the new TLS settings would reject a client's certificate ({why})"))
            }
        }
    }
}

/// Returns the keys that only the installed keytab has. `new` must name the files of the draft.
pub(super) fn lost_keys(old: &Settings, new: &Settings) -> Option<Vec<KeytabEntry>> {
    let read = |settings: &Settings| keytab::read(&keytab_in_use(settings)?).ok();
    let mut lost = read(old)?.entries;
    let kept = read(new)?.entries;
    lost.retain(|entry| !kept.iter().any(|other| other.has_same_key(entry)));
    Some(lost)
}

pub(super) fn judge_tickets(old: &Settings, new: &Settings, sessions: &[&SessionGroup]) -> Vec<PlanFinding> {
    let lost = lost_keys(old, new).unwrap_or_default();
    let now = clock::wall_ms() / 1000;
    let needs_lost_key = |ticket: &Ticket| {
        let is_its_key = |entry: &KeytabEntry| {
            (entry.kvno, entry.enctype) == (ticket.kvno, ticket.enctype)
                && entry.principal() == ticket.service
        };
        ticket.expires_at > now && lost.iter().any(is_its_key)
    };
    let harmed =
        sessions.iter().copied().filter(|group| group.client.ticket.as_ref().is_some_and(needs_lost_key));
    let harmed: Vec<&SessionGroup> = harmed.collect();
    let tickets = harmed.iter().filter_map(|group| group.client.ticket.as_ref());
    let Some(last) = tickets.max_by_key(|ticket| ticket.expires_at) else { return Vec::new() };
    let cases = by_client(harmed.iter().copied()).iter().map(|list| describe(list)).collect();
    let cause = "the new keytab lacks the key of a ticket that a client will use again when it reconnects";
    let mut findings = PlanFinding::listed(FindingKind::Refusal, &[], cause, cases);
    let expiry = jiff::Timestamp::from_second(last.expires_at).unwrap_or(jiff::Timestamp::MAX);
    let remedy = format!(
        "keep version {} of the key of {} in the keytab until {expiry} (ktutil: rkt both files, then wkt); if that key is \
         compromised, install the keytab all the same (playbook: -e oxkeeper_allow_lockout=true), and restart these clients",
        last.kvno, last.service
    );
    findings.push(PlanFinding::new(FindingKind::Refusal, Vec::new(), remedy));
    findings
}

pub(super) fn changes_digests(old: &Settings, new: &Settings) -> bool {
    old.auth.digest_enabled && (!new.auth.digest_enabled || old.auth.digest_alg != new.auth.digest_alg)
}

pub(super) fn judge_digests(new: &Settings, sessions: &[&SessionGroup], keys: &[String]) -> Vec<PlanFinding> {
    let has_password =
        |group: &&SessionGroup| group.client.identities.iter().any(|(scheme, _)| scheme == "digest");
    let cause = if new.auth.digest_enabled {
        format!(
            "with another {DIGEST_AUTH_DIGEST_ALG}, a client's password would no longer match the hashes in its ACLs"
        )
    } else {
        format!("{DIGEST_AUTH_ENABLED}=false would refuse a client's password")
    };
    PlanFinding::listed(
        FindingKind::Refusal,
        keys,
        &cause,
        describe_each(sessions.iter().copied().filter(has_password)),
    )
}

//! Decides whether a change has made a working client fail.
//!
//! A refusal is *evaluated* where the previous settings can be asked about the same request: for policies and the size
//! of requests. Any other refusal is *inferred* to be the change's doing only if all of this holds:
//!
//! 1. its cause depends on a setting or a file that has changed;
//! 2. the client had a long session shortly before the baseline, which rules out scanners and the playbook's own commands;
//! 3. no member was refusing that client in the same way under the settings of the baseline.
//!
//! # Invariants
//!
//! * The targets of deny rules, revocation lists and rate limits are never harm.
//! * Where a table has overflowed, the absence of an earlier refusal is no evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::Serialize;

use super::baseline::Baseline;
use super::causes::{Moves, SettingsChange, Topic};
use crate::commands::check::changes::access;
use crate::commands::check::changes::finding::MAX_LISTED;
use crate::common::output::counted;
use crate::control::activity::{Activity, ClientActivity, ClientKey, Need, RefusalKind, Refusals};
use crate::control::client_facts::SessionGroup;
use crate::types::path::is_at_or_below;

/// How long before the baseline a client must have worked.
const RECENT_MS: i64 = 15 * 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Passed,
    Harmed,
    /// The server has neither restarted nor reloaded since the settings were changed.
    NotInEffect,
}

#[derive(Debug, Serialize)]
pub(super) struct Harm {
    pub client: String,
    pub kind: RefusalKind,
    /// The changed settings and files that the refusal depends on.
    pub settings: Vec<String>,
    /// A line that can be understood without the other fields.
    pub text: String,
}

/// The playbooks read the JSON form, so fields are only added.
#[derive(Debug, Serialize)]
pub(super) struct Verdict {
    pub outcome: Outcome,
    pub changed: Vec<String>,
    pub harms: Vec<Harm>,
    /// Refusals that may be harm, but for which the evidence is incomplete.
    pub doubts: Vec<Harm>,
    /// The clients that had a long session at any member when the baseline was taken.
    pub expected: BTreeSet<String>,
    /// Those of them that have worked with the new settings at this member.
    pub worked: BTreeSet<String>,
    /// Whether every client and refusal has fitted into the tables.
    pub is_complete: bool,
    pub moves: Moves,
}

/// The clients of all members at the time of the baseline.
struct Before<'a> {
    by_address: BTreeMap<IpAddr, Vec<Earlier<'a>>>,
    by_name: BTreeMap<&'a str, Vec<Earlier<'a>>>,
    /// The last start or reload of any member. An earlier refusal may be the harm of a change that was taken back.
    configured_ms: i64,
    has_all_refusals: bool,
}

#[derive(Clone, Copy)]
struct Earlier<'a> {
    entry: &'a ClientActivity,
    taken_ms: i64,
}

impl Earlier<'_> {
    fn is_lasting(self) -> bool {
        self.entry.work.last_settled_ms > (self.taken_ms - RECENT_MS).max(0)
    }

    fn has_worked(self) -> bool {
        self.is_lasting() || self.entry.work.last_request_ms > (self.taken_ms - RECENT_MS).max(0)
    }
}

impl<'a> Before<'a> {
    fn of(baseline: &'a Baseline) -> Before<'a> {
        let configured_ms = baseline.members().map(|member| member.configured_ms).max().unwrap_or(0);
        let has_all_refusals = baseline
            .members()
            .all(|member| member.lost_refusal_ms <= configured_ms.max(member.taken_ms - RECENT_MS));
        let mut before =
            Before { by_address: BTreeMap::new(), by_name: BTreeMap::new(), configured_ms, has_all_refusals };
        for member in baseline.members() {
            for entry in &member.clients {
                let earlier = Earlier { entry, taken_ms: member.taken_ms };
                before.by_address.entry(entry.client.address).or_default().push(earlier);
                if let Some(name) = &entry.client.name {
                    before.by_name.entry(name).or_default().push(earlier);
                }
            }
        }
        before
    }

    fn at(&self, address: IpAddr) -> impl Iterator<Item = Earlier<'a>> {
        self.by_address.get(&address).into_iter().flatten().copied()
    }

    /// Returns the entries with the name of `client` or, if it has none, the anonymous ones at its address.
    fn namesakes(&self, client: &ClientKey) -> Vec<Earlier<'a>> {
        match &client.name {
            Some(name) => self.by_name.get(name.as_str()).cloned().unwrap_or_default(),
            None => {
                let is_same = |earlier: &Earlier<'_>| {
                    earlier.entry.client.name.is_none() && earlier.entry.client.tls == client.tls
                };
                self.at(client.address).filter(is_same).collect()
            }
        }
    }

    /// Returns the clients with long sessions that `client` may be, if it has failed before it had an identity.
    fn candidates(&self, client: &ClientKey) -> Vec<&'a ClientKey> {
        let all = match client.name {
            Some(_) => self.namesakes(client),
            None => {
                self.at(client.address).filter(|earlier| earlier.entry.client.tls == client.tls).collect()
            }
        };
        all.into_iter().filter(|earlier| earlier.is_lasting()).map(|earlier| &earlier.entry.client).collect()
    }

    fn was_refused(&self, client: &ClientKey, kind: RefusalKind) -> bool {
        let mut refusals = self.namesakes(client).into_iter().flat_map(|earlier| &earlier.entry.refusals);
        refusals.any(|refusals| refusals.kind == kind && refusals.last_ms >= self.configured_ms)
    }
}

/// What is known about one refusal.
enum Evidence<'a> {
    None,
    /// The previous settings would have allowed it.
    Evaluated(Vec<String>),
    /// It depends on these changes, and concerns one of these clients.
    Inferred(Vec<String>, Vec<&'a ClientKey>),
    /// The previous rules could not be asked.
    Unknown(Vec<String>),
}

struct Judge<'a> {
    before: Before<'a>,
    change: &'a SettingsChange,
    /// For each client that a rule has refused, how the present and the previous rules treat it.
    rules: Option<BTreeMap<&'a ClientKey, access::JudgedGroup>>,
}

impl<'a> Judge<'a> {
    fn new(baseline: &'a Baseline, change: &'a SettingsChange, now: &'a Activity) -> Judge<'a> {
        let group = |client| SessionGroup { client, count: 1, example: 0, ephemerals: Vec::new() };
        let subjects =
            now.clients.iter().filter_map(|entry| Some((&entry.client, group(entry.subject.clone()?))));
        let (keys, groups): (Vec<_>, Vec<_>) = subjects.unzip();
        let judged = access::evaluate(&change.new, &change.old, groups).ok();
        Judge {
            before: Before::of(baseline),
            change,
            rules: judged.map(|judged| keys.into_iter().zip(judged).collect()),
        }
    }

    fn evidence(&self, client: &ClientKey, refusals: &Refusals) -> Evidence<'a> {
        let infer = |topics: &[Topic], fits: &dyn Fn(&ClientKey) -> bool| {
            let candidates = self.before.candidates(client).into_iter().filter(|earlier| fits(earlier));
            Evidence::Inferred(self.change.behind(topics), candidates.collect())
        };
        let is_namesake = |earlier: &ClientKey| earlier.name == client.name;
        match refusals.kind {
            RefusalKind::Handshake => infer(&[Topic::Tls], &|_| true),
            RefusalKind::Ticket => infer(&[Topic::Tickets], &|earlier| earlier.has_scheme("sasl")),
            RefusalKind::Login => {
                // The scheme `ensemble` is checked like a login, but gives no identity.
                let checks_ensemble = self.change.keys.contains("ensembleAuthName");
                infer(&[Topic::Tickets, Topic::Identities], &|earlier| {
                    checks_ensemble || earlier.name.is_some()
                })
            }
            RefusalKind::Quota => infer(&[Topic::Sizes], &is_namesake),
            RefusalKind::Ephemeral => self.evaluated(client, &[Topic::LocalSessions], ""),
            RefusalKind::ConnectionLimit => {
                let lasting = self.before.at(client.address).filter(|earlier| earlier.is_lasting());
                Evidence::Inferred(
                    self.change.behind(&[Topic::Connections]),
                    lasting.map(|earlier| &earlier.entry.client).collect(),
                )
            }
            RefusalKind::RequestSize => match refusals.need {
                Some(Need::RequestBytes(bytes)) if bytes <= self.change.old.limits.jute_maxbuffer => {
                    self.evaluated(client, &[Topic::RequestSize], "")
                }
                _ => Evidence::None,
            },
            RefusalKind::Unauthenticated => {
                self.lost_identity(client).unwrap_or_else(|| infer(&[Topic::Requirement], &is_namesake))
            }
            RefusalKind::Acl
                if client.has_scheme("digest") && !self.change.behind(&[Topic::Digests]).is_empty() =>
            {
                infer(&[Topic::Digests], &is_namesake)
            }
            RefusalKind::Acl => {
                self.lost_identity(client).unwrap_or_else(|| infer(&[Topic::AclRules], &is_namesake))
            }
            RefusalKind::Policy => {
                self.lost_identity(client).unwrap_or_else(|| self.ask_rules(client, refusals))
            }
            RefusalKind::Denied | RefusalKind::RateLimit | RefusalKind::Other => Evidence::None,
        }
    }

    /// An evaluated refusal also counts for a short session, such as that of a Spark task.
    fn evaluated(&self, client: &ClientKey, topics: &[Topic], path: &str) -> Evidence<'a> {
        // Oxkeeper's own commands try to read their reports there.
        let is_report = is_at_or_below(path, "/zookeeper");
        let counts =
            |earlier: Earlier<'_>| if is_report { earlier.is_lasting() } else { earlier.has_worked() };
        if self.before.namesakes(client).into_iter().any(counts) {
            Evidence::Evaluated(self.change.behind(topics))
        } else {
            Evidence::None
        }
    }

    fn ask_rules(&self, client: &ClientKey, refusals: &Refusals) -> Evidence<'a> {
        let topics = [Topic::Policies, Topic::Requirement, Topic::Identities];
        let judged = self.rules.as_ref().and_then(|rules| rules.get(client));
        match (judged, &refusals.need) {
            (Some(judged), Some(Need::Permission { path, bits })) if judged.gains(path, *bits) => {
                self.evaluated(client, &topics, path)
            }
            (Some(_), Some(_)) => Evidence::None,
            _ => Evidence::Unknown(self.change.behind(&topics)),
        }
    }

    /// With the same identities, the previous settings would have refused the client too.
    fn lost_identity(&self, client: &ClientKey) -> Option<Evidence<'a>> {
        let mut candidates = self.before.candidates(client);
        // Sessions of one name can differ in their further identities.
        if client.name.is_some() && candidates.contains(&client) {
            return None;
        }
        // Only a certificate can disappear without a failed authentication.
        candidates.retain(|earlier| earlier.name == client.name || earlier.has_scheme("x509"));
        candidates.retain(|earlier| earlier.identities.iter().any(|id| !client.identities.contains(id)));
        let has_certificate = candidates.iter().any(|earlier| earlier.has_scheme("x509"));
        let topics: &[Topic] =
            if has_certificate { &[Topic::Identities, Topic::Tls] } else { &[Topic::Identities] };
        let settings = self.change.behind(topics);
        (!candidates.is_empty() && !settings.is_empty()).then_some(Evidence::Inferred(settings, candidates))
    }
}

impl Harm {
    fn new(client: String, refusals: &Refusals, settings: Vec<String>) -> Harm {
        let text = format!(
            "{client}: {} ({}); this depends on {}",
            refusals.kind,
            refusals.detail,
            listed(&settings)
        );
        Harm { client, kind: refusals.kind, settings, text }
    }
}

/// Names a client that has failed before it had an identity by the clients that it may be.
fn name_among(client: &ClientKey, candidates: &[&ClientKey]) -> String {
    if client.name.is_some() {
        return client.to_string();
    }
    let names: BTreeSet<String> = candidates.iter().map(ToString::to_string).collect();
    names.into_iter().take(MAX_LISTED).collect::<Vec<_>>().join(" or ")
}

fn listed(names: &[String]) -> String {
    let rest = (names.len() > MAX_LISTED).then(|| format!("and {} more", names.len() - MAX_LISTED));
    names.iter().take(MAX_LISTED).cloned().chain(rest).collect::<Vec<_>>().join(", ")
}

impl Verdict {
    pub(super) fn new(baseline: &Baseline, change: &SettingsChange, now: &Activity) -> Verdict {
        let since_ms = baseline.own.taken_ms.max(now.configured_ms);
        let is_connected = |entry: &&ClientActivity| entry.work.open > 0 && entry.work.last_settled_ms > 0;
        let connected = baseline.members().flat_map(|member| &member.clients).filter(is_connected);
        let has_lost =
            |activity: &Activity, after_ms| activity.lost_refusal_ms.max(activity.lost_work_ms) > after_ms;
        let mut verdict = Verdict {
            outcome: Outcome::NotInEffect,
            changed: change.names(),
            harms: Vec::new(),
            doubts: Vec::new(),
            expected: connected.map(|entry| entry.client.to_string()).collect(),
            worked: BTreeSet::new(),
            is_complete: !has_lost(now, since_ms)
                && !baseline.members().any(|member| has_lost(member, (member.taken_ms - RECENT_MS).max(0))),
            moves: change.moves(),
        };
        // A server loads changed stores and keytabs by itself.
        if change.keys.is_empty() || now.configured_ms > baseline.own.taken_ms {
            let judge = Judge::new(baseline, change, now);
            now.clients.iter().for_each(|entry| verdict.add(&judge, entry, since_ms));
            verdict.harms.iter().for_each(|harm| _ = verdict.worked.remove(&harm.client));
            verdict.outcome = if verdict.harms.is_empty() { Outcome::Passed } else { Outcome::Harmed };
        }
        verdict
    }

    fn add(&mut self, judge: &Judge<'_>, entry: &ClientActivity, since_ms: i64) {
        let client = &entry.client;
        let needs_handshake = client.tls.is_some() && self.moves != Moves::None;
        let has_worked = entry.work.last_connected_ms >= since_ms
            || (!needs_handshake && entry.work.last_request_ms >= since_ms);
        if has_worked && self.expected.contains(&client.to_string()) {
            self.worked.insert(client.to_string());
        }
        for refusals in entry.refusals.iter().filter(|refusals| refusals.last_ms >= since_ms) {
            let (is_certain, name, settings) = match judge.evidence(client, refusals) {
                Evidence::None => continue,
                Evidence::Evaluated(settings) => (true, client.to_string(), settings),
                Evidence::Unknown(settings) => (false, client.to_string(), settings),
                Evidence::Inferred(_, candidates)
                    if candidates.is_empty() || judge.before.was_refused(client, refusals.kind) =>
                {
                    continue;
                }
                Evidence::Inferred(settings, candidates) => {
                    (judge.before.has_all_refusals, name_among(client, &candidates), settings)
                }
            };
            let list = if is_certain { &mut self.harms } else { &mut self.doubts };
            let is_repeated =
                list.last().is_some_and(|last| last.client == name && last.kind == refusals.kind);
            if !settings.is_empty() && !is_repeated {
                list.push(Harm::new(name, refusals, settings));
            }
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.changed.is_empty() {
            lines.push(format!("changed: {}", listed(&self.changed)));
        }
        if self.outcome == Outcome::NotInEffect {
            lines.push(
                "the server has neither restarted nor reloaded since the baseline, so nothing was judged"
                    .to_owned(),
            );
            return lines;
        }
        lines.extend(
            self.doubts.iter().take(MAX_LISTED).map(|doubt| format!("possibly harmed: {}", doubt.text)),
        );
        lines.extend(self.harms.iter().take(MAX_LISTED).map(|harm| format!("harmed: {}", harm.text)));
        if !self.is_complete {
            lines.push("warning: not all clients could be counted".to_owned());
        }
        let unseen: Vec<String> = self.expected.difference(&self.worked).cloned().collect();
        if self.outcome == Outcome::Passed && !unseen.is_empty() {
            lines.push(format!("not seen at work on this member: {}", listed(&unseen)));
        }
        lines.push(match self.outcome {
            Outcome::Harmed => "the change has made working clients fail; take it back".to_owned(),
            _ => format!(
                "{} of {} have worked with the new settings on this member",
                self.worked.len(),
                counted(self.expected.len(), "client")
            ),
        });
        lines
    }
}

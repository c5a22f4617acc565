//! Evaluates the responses of the members: which problems they have, and whether a member can be stopped
//! safely.
//!
//! # Invariants
//!
//! * A member counts towards a quorum only if its response shows that it is in sync. Missing information is
//!   never treated as evidence that a member can be stopped.
//! * Quorums are decided by [`Quorum`], the same rule that the servers use.

use std::collections::BTreeSet;

use serde::Serialize;

use super::protections::SecretSummary;
use super::rejoin::Rejoin;
use super::survey::{CATCH_UP, EnsembleSurvey, SiteMembers, lag};
use super::takeover::Takeover;
use super::turned_away::LocalRefusals;
use crate::common::exit::ExitStatus;
use crate::common::output::counted;
use crate::config::quorum::{Ensemble, MemberKind};
use crate::control::learners::IrregularLearner;
use crate::control::problem::{Impact, ProblemKind};
use crate::control::turned_away::RecentCounts;
use crate::ensemble::connection::probe::{ProbeFailure, ProbeResult};
use crate::ensemble::connection::survey::MemberSource;
use crate::types::Zxid;
use crate::zab::Quorum;
use crate::zab::quorum::server_id;

/// The current role of a member, or the reason why it has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MemberRole {
    Leader,
    Follower,
    Observer,
    Standalone,
    ReadOnly,
    NotServing,
    Unreachable,
    /// The member's address is not known, or it reports an unrecognized mode.
    Unknown,
}

impl MemberRole {
    fn of(probe: &ProbeResult) -> MemberRole {
        match (&probe.trouble, probe.mode()) {
            (Some(ProbeFailure::Unreachable(_) | ProbeFailure::Closed(_)), _) => MemberRole::Unreachable,
            (Some(ProbeFailure::NotServing), _) => MemberRole::NotServing,
            (None, "leader") => MemberRole::Leader,
            (None, "follower") => MemberRole::Follower,
            (None, "observer") => MemberRole::Observer,
            (None, "standalone") => MemberRole::Standalone,
            (None, "read-only") => MemberRole::ReadOnly,
            (None, _) => MemberRole::Unknown,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            MemberRole::Leader => "leader",
            MemberRole::Follower => "follower",
            MemberRole::Observer => "observer",
            MemberRole::Standalone => "standalone",
            MemberRole::ReadOnly => "read-only",
            MemberRole::NotServing => "not-serving",
            MemberRole::Unreachable => "unreachable",
            MemberRole::Unknown => "unknown",
        }
    }
}

/// The site of a member in an ensemble with two sites.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SiteRole {
    Active,
    Standby,
}

/// The state of one member, shown as one row of the table.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct ReportedHealth {
    pub id: u64,
    pub address: Option<String>,
    pub role: MemberRole,
    /// Whether nothing listens on its port. A member that merely does not answer may still be serving.
    #[serde(skip)]
    pub is_down: bool,
    pub voter: bool,
    pub site: Option<SiteRole>,
    pub zxid: Option<String>,
    /// The number of the leader's transactions that the member had still not applied after [`CATCH_UP`].
    pub lag: Option<u64>,
    pub in_sync: bool,
    pub version: Option<String>,
    pub znodes: Option<u64>,
    pub problems: Vec<String>,
    /// Advisory problems, which do not make the member unhealthy.
    pub warnings: Vec<String>,
    /// The kinds of the `problems` that the member reports about itself.
    pub problem_kinds: Vec<&'static str>,
    /// The same for the `warnings`.
    pub warning_kinds: Vec<&'static str>,
    /// These are not among the `warnings`, because any client can cause them, and scripts may act on those.
    #[serde(skip_serializing_if = "RecentCounts::is_empty")]
    pub turned_away: RecentCounts,
    /// The servers that it refuses, or serves although they are not verified members. Each also has a warning.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<IrregularLearner>,
}

/// Whether it is safe to stop a member now, and why.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct StopVerdict {
    pub id: u64,
    pub safe: bool,
    pub reason: String,
}

#[derive(Debug, thiserror::Error)]
#[error("the ensemble has no member with ID {0}")]
pub(crate) struct NoSuchMember(u64);

/// The state of an ensemble.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct EnsembleHealth {
    pub healthy: bool,
    pub leader: Option<u64>,
    pub members: Vec<ReportedHealth>,
    /// Problems of the ensemble as a whole.
    pub problems: Vec<String>,
    /// The members that can be stopped now. Stopping any one of them is safe, but stopping several at once
    /// may not be.
    pub can_stop: Vec<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub safe_to_stop: Option<StopVerdict>,
    /// `None` if no serving member reports it.
    pub session_secret: Option<SecretSummary>,
    /// What the members' reports cannot show, with the command that tests it.
    pub not_checked: Vec<String>,
    #[serde(skip)]
    pub local_refusals: Option<LocalRefusals>,
}

impl EnsembleHealth {
    /// Turns the problems of a member that is being added into warnings. It still counts towards no quorum.
    pub(crate) fn excuse(&mut self, id: u64) {
        for member in self.members.iter_mut().filter(|member| member.id == id && !member.in_sync) {
            member
                .warnings
                .extend(member.problems.drain(..).map(|problem| format!("being added: {problem}")));
            member.warning_kinds.append(&mut member.problem_kinds);
        }
        self.healthy =
            self.problems.is_empty() && self.members.iter().all(|member| member.problems.is_empty());
    }

    /// Evaluates `survey`. If `to_stop` is given, the result includes a verdict on stopping that member.
    pub(crate) fn new(survey: &EnsembleSurvey, to_stop: Option<u64>) -> Result<EnsembleHealth, NoSuchMember> {
        let assessment = Assessment::new(survey);
        if let Some(id) = to_stop.filter(|id| assessment.members.iter().all(|member| member.id != *id)) {
            return Err(NoSuchMember(id));
        }
        let problems = assessment.problems();
        let ids = assessment.members.iter().map(|member| member.id);
        Ok(EnsembleHealth {
            healthy: problems.is_empty()
                && assessment.members.iter().all(|member| member.problems.is_empty()),
            leader: assessment.leader,
            problems,
            can_stop: ids.filter(|id| assessment.stop_verdict(*id).safe).collect(),
            safe_to_stop: to_stop.map(|id| assessment.stop_verdict(id)),
            session_secret: assessment.secret,
            not_checked: not_checked(survey, to_stop),
            members: assessment.members,
            local_refusals: None,
        })
    }

    /// Returns whether a member reports refusals, or is running and could not be asked.
    pub(super) fn may_turn_clients_away(&self) -> bool {
        let is_unasked = |member: &ReportedHealth| member.role == MemberRole::Unreachable && !member.is_down;
        self.members.iter().any(|member| !member.turned_away.is_empty() || is_unasked(member))
    }

    /// Returns 0 if the ensemble is healthy, and 1 otherwise. With `--safe-to-stop`, only the verdict
    /// decides.
    pub(crate) fn exit_code(&self) -> ExitStatus {
        ExitStatus::success_if(self.safe_to_stop.as_ref().map_or(self.healthy, |verdict| verdict.safe))
    }
}

struct Assessment<'a> {
    survey: &'a EnsembleSurvey,
    /// The membership with the current roles, which differ from the configured ones after a site promotion.
    ensemble: Ensemble,
    /// The members of the standby site.
    standby: BTreeSet<u64>,
    leader: Option<u64>,
    secret: Option<SecretSummary>,
    members: Vec<ReportedHealth>,
}

impl<'a> Assessment<'a> {
    fn new(survey: &'a EnsembleSurvey) -> Self {
        let (ensemble, standby) = current_sites(survey);
        let leaders = with_role(survey, MemberRole::Leader);
        // If several members claim to be the leader, none of them is trusted as the reference for the lag.
        let leader = leaders.first().copied().filter(|_| leaders.len() == 1);
        let secret = SecretSummary::of(survey);
        let mut assessment = Assessment { survey, ensemble, standby, leader, secret, members: Vec::new() };
        let ids: BTreeSet<u64> =
            survey.ensemble.members.keys().chain(survey.probes.keys()).copied().collect();
        assessment.members = ids.into_iter().map(|id| assessment.member(id)).collect();
        assessment
    }

    fn is_standalone(&self) -> bool {
        self.ensemble.members.is_empty()
    }

    fn member(&self, id: u64) -> ReportedHealth {
        let voter = self.ensemble.members.get(&id).is_none_or(|line| line.role == MemberKind::Participant);
        let site = if self.standby.contains(&id) {
            Some(SiteRole::Standby)
        } else {
            (voter && !self.standby.is_empty()).then_some(SiteRole::Active)
        };
        let Some(probe) = self.survey.probes.get(&id) else {
            let problem = format!("its client address is not known; pass --member {id}=HOST:PORT");
            return ReportedHealth {
                id,
                address: None,
                role: MemberRole::Unknown,
                is_down: false,
                voter,
                site,
                zxid: None,
                lag: None,
                in_sync: false,
                version: None,
                znodes: None,
                problems: vec![problem],
                warnings: Vec::new(),
                problem_kinds: Vec::new(),
                warning_kinds: Vec::new(),
                turned_away: RecentCounts::default(),
                learners: Vec::new(),
            };
        };
        let lag = self.leader_zxid().zip(probe.zxid()).map(|(leader, member)| lag(leader, member));
        let mut problems = self.disabling_problems(id, voter, probe, lag);
        // If the lag is unknown, for example because there is no leader, the member is not known to be in
        // sync. Lesser problems are added only afterwards, because they do not affect `in_sync`.
        let in_sync = problems.is_empty() && (lag.is_some() || self.is_standalone());
        problems.extend(self.reported(id, &[Impact::Degraded]));
        let own = self.survey.reported.get(&id);
        let mut warnings = self.reported(id, &[Impact::Advisory]);
        let unknown_secret = self.secret.filter(|_| own.is_some_and(|own| own.is_older));
        warnings.extend(unknown_secret.and_then(|secret| secret.risk_on_older_member()));
        ReportedHealth {
            id,
            address: Some(probe.server.clone()),
            role: MemberRole::of(probe),
            is_down: probe.is_port_closed,
            voter,
            site,
            zxid: probe.zxid().map(|zxid| zxid.to_string()),
            lag,
            in_sync,
            version: probe.srvr.get("Zookeeper version").map(|text| short_version(text)),
            znodes: probe.srvr.get("Node count").and_then(|count| count.parse().ok()),
            problems,
            warnings,
            problem_kinds: self.kinds(id, |impact| impact != Impact::Advisory),
            warning_kinds: self.kinds(id, |impact| impact == Impact::Advisory),
            turned_away: own.map(|own| own.turned_away.clone()).unwrap_or_default(),
            learners: own.map(|own| own.learners.clone()).unwrap_or_default(),
        }
    }

    /// Returns the problems with one of these impacts that a member reports about itself.
    fn reported(&self, id: u64, impacts: &[Impact]) -> Vec<String> {
        let all = self.survey.reported.get(&id).into_iter().flat_map(|report| &report.problems);
        all.filter(|problem| impacts.contains(&problem.impact)).map(|problem| problem.text.clone()).collect()
    }

    fn kinds(&self, id: u64, is_selected: fn(Impact) -> bool) -> Vec<&'static str> {
        let all = self.survey.reported.get(&id).into_iter().flat_map(|report| &report.problems);
        let kinds: BTreeSet<ProblemKind> =
            all.filter(|problem| is_selected(problem.impact)).filter_map(|problem| problem.kind).collect();
        kinds.into_iter().map(ProblemKind::name).collect()
    }

    fn leader_zxid(&self) -> Option<Zxid> {
        self.survey.probes.get(&self.leader?)?.zxid()
    }

    /// Returns the reasons why a member cannot be counted towards a quorum.
    fn disabling_problems(&self, id: u64, voter: bool, probe: &ProbeResult, lag: Option<u64>) -> Vec<String> {
        let mut problems = Vec::new();
        let role = MemberRole::of(probe);
        let (expected, configured): (&[MemberRole], &str) = match (self.is_standalone(), voter) {
            (true, _) => (&[MemberRole::Standalone], "a standalone server"),
            (false, true) => (&[MemberRole::Leader, MemberRole::Follower], "a voter"),
            (false, false) => (&[MemberRole::Observer], "an observer"),
        };
        if let Some(trouble) = &probe.trouble {
            problems.push(trouble.to_string());
        } else if !expected.contains(&role) {
            problems.push(format!("is configured as {configured}, but its mode is {}", probe.mode()));
        }
        if let Some(other) = probe.server_id().filter(|other| *other != id && !self.is_standalone()) {
            problems.push(format!("its address belongs to member {other}"));
        }
        if let Some(lag @ 1..) = lag {
            problems.push(format!(
                "is still {} behind the leader after {} s",
                counted(lag, "transaction"),
                CATCH_UP.as_secs()
            ));
        }
        if self.leader_zxid().zip(probe.zxid()).is_some_and(|(leader, own)| own.epoch() > leader.epoch()) {
            problems.push("is in a later epoch than the leader".to_owned());
        }
        problems.extend(self.reported(id, &[Impact::Unreliable, Impact::Unavailable]));
        problems
    }

    fn in_sync(&self) -> BTreeSet<u64> {
        self.members.iter().filter(|member| member.in_sync).map(|member| member.id).collect()
    }

    fn is_quorum(&self, ids: &BTreeSet<u64>) -> bool {
        Quorum::new(&self.ensemble).contains_quorum(&ids.iter().copied().map(server_id).collect())
    }

    /// Returns whether `ids` includes a majority of the standby site, which is required to promote that site.
    fn can_promote(&self, ids: &BTreeSet<u64>) -> bool {
        self.standby.intersection(ids).count() > self.standby.len() / 2
    }

    /// A voter that could not be asked may be leading, unless too many others are known to be down or not serving.
    fn describe_missing_leader(&self) -> String {
        let voters = || self.members.iter().filter(|member| member.voter && !member.is_down);
        let unasked =
            voters().filter(|member| member.role == MemberRole::Unreachable || member.address.is_none());
        let unasked: BTreeSet<u64> = unasked.map(|member| member.id).collect();
        let followers = voters().filter(|member| member.role == MemberRole::Follower).map(|member| member.id);
        if unasked.is_empty() || !self.is_quorum(&followers.chain(unasked.iter().copied()).collect()) {
            return "no member reports that it is the leader".to_owned();
        }
        let noun = if unasked.len() == 1 { "member" } else { "members" };
        format!("the leader is not known, because {noun} {} could not be asked", format_ids(&unasked))
    }

    /// Returns the reason why the responses are not a reliable basis for a decision, if there is one.
    fn reason_for_doubt(&self) -> Option<String> {
        let leaders = with_role(self.survey, MemberRole::Leader);
        let leader = match leaders.as_slice() {
            [] => return Some(self.describe_missing_leader()),
            [leader] => leader,
            _ => {
                return Some(format!(
                    "members {} each report that they are the leader",
                    format_ids(&leaders)
                ));
            }
        };
        if let MemberSource::Unconfirmed(why) = &self.survey.source {
            return Some(format!(
                "the member list in zoo.cfg may be outdated and could not be confirmed: {why}"
            ));
        }
        if let Some(why) = &self.survey.failed_session {
            return Some(format!("the check for cut-off followers needs a session, which failed: {why}"));
        }
        // Cross-check the followers' own reports against the leader's count, if the leader provides that
        // metric.
        let followers =
            self.members.iter().filter(|member| member.in_sync && member.role == MemberRole::Follower);
        let followers = followers.count() as u64;
        let leader = &self.survey.probes[leader];
        // During a rolling promotion, the leader does not yet count a member that this list has as a voter.
        let non_voting = self.members.iter().filter(|own| !own.voter && own.role == MemberRole::Follower);
        let promoted = leader
            .metric("synced_non_voting_followers")
            .unwrap_or(0)
            .saturating_sub(non_voting.count() as u64);
        let confirmed = leader.metric("synced_followers")? + promoted;
        (confirmed < followers).then(|| {
            format!(
                "{followers} members report that they are followers, but the leader counts only {confirmed}"
            )
        })
    }

    fn problems(&self) -> Vec<String> {
        if self.is_standalone() {
            return Vec::new();
        }
        let mut problems: Vec<String> = self.reason_for_doubt().into_iter().collect();
        let in_sync = self.in_sync();
        if self.leader.is_some() && !self.is_quorum(&in_sync) {
            problems.push("the voters that are known to be in sync are not a quorum".to_owned());
        }
        if self.leader.is_some() && !self.standby.is_empty() && !self.can_promote(&in_sync) {
            problems.push("the standby site does not have a majority in sync".to_owned());
        }
        problems
    }

    fn stop_verdict(&self, id: u64) -> StopVerdict {
        let mut verdict = self.quorum_verdict(id);
        if !verdict.safe {
            return verdict;
        }
        let mut remaining = self.in_sync();
        let is_in_sync = remaining.remove(&id);
        let is_quorum = &|ids: &BTreeSet<u64>| self.is_quorum(ids);
        let rejoin =
            Rejoin { survey: self.survey, id, leader: self.leader, remaining: &remaining, is_quorum };
        if let Some(reason) = rejoin.obstacle() {
            return StopVerdict { id, safe: false, reason };
        }
        verdict.reason.extend(rejoin.unchecked().map(|subject| format!("; not checked: {subject}")));
        // The other members already do the work of one that is not in sync.
        if !is_in_sync {
            return verdict;
        }
        let takeover = Takeover {
            reports: &self.survey.reported,
            stopping: id,
            remaining: &remaining,
            voters: &self.ensemble.participants().collect(),
            is_quorum,
        };
        if let Some(reason) = takeover.shortfall() {
            return StopVerdict { id, safe: false, reason };
        }
        let unchecked = takeover.unchecked();
        if !unchecked.is_empty() {
            verdict.reason +=
                &format!("; not checked: the spare memory and connections of {}", format_ids(&unchecked));
        }
        verdict
    }

    fn quorum_verdict(&self, id: u64) -> StopVerdict {
        let verdict = |safe, reason: String| StopVerdict { id, safe, reason };
        if self.is_standalone() {
            return verdict(false, "it is a standalone server".to_owned());
        }
        if let Some(doubt) = self.reason_for_doubt() {
            return verdict(false, doubt);
        }
        let mut remaining = self.in_sync();
        remaining.remove(&id);
        // Standby members do not vote, but their site must keep a majority in sync so that it can still be
        // promoted.
        if self.standby.contains(&id) {
            let site = format_ids(self.standby.intersection(&remaining));
            return if self.can_promote(&remaining) {
                verdict(
                    true,
                    format!(
                        "the other standby members that are in sync ({site}) are a majority of their site"
                    ),
                )
            } else {
                verdict(
                    false,
                    format!(
                        "the other standby members that are in sync ({site}) are not a majority of \
                         their site"
                    ),
                )
            };
        }
        let voters: BTreeSet<u64> = self.ensemble.participants().collect();
        if !voters.contains(&id) {
            return verdict(true, "it is an observer".to_owned());
        }
        let rest = format_ids(voters.intersection(&remaining));
        if !self.is_quorum(&remaining) {
            return verdict(false, format!("the other voters that are in sync ({rest}) are not a quorum"));
        }
        let handover = if self.leader == Some(id) { "; one of them will become the leader" } else { "" };
        verdict(true, format!("the other voters that are in sync ({rest}) are a quorum{handover}"))
    }
}

fn not_checked(survey: &EnsembleSurvey, to_stop: Option<u64>) -> Vec<String> {
    let kerberos = survey.kerberos;
    let logins =
        kerberos.for_clients.then(|| "Kerberos logins of new clients (oxkeeper doctor client)".to_owned());
    let doctor = if kerberos.between_members { " and doctor jaas" } else { "" };
    let start =
        to_stop.map(|id| format!("the next start of member {id} (oxkeeper check{doctor}, on its host)"));
    logins.into_iter().chain(start).collect()
}

fn with_role(survey: &EnsembleSurvey, role: MemberRole) -> Vec<u64> {
    survey.probes.iter().filter(|(_, probe)| MemberRole::of(probe) == role).map(|(id, _)| *id).collect()
}

/// Returns the membership with the current roles, and the members of the standby site.
///
/// A promotion swaps the roles of the two sites without changing `zoo.cfg`. The second site is therefore
/// considered active if the ensemble lists one of its members as a voter, or if one of them is the leader.
fn current_sites(survey: &EnsembleSurvey) -> (Ensemble, BTreeSet<u64>) {
    let listed = &survey.ensemble;
    let Some(SiteMembers { first, second }) = &survey.sites else { return (listed.clone(), BTreeSet::new()) };
    let is_promoted =
        listed.participants().chain(with_role(survey, MemberRole::Leader)).any(|id| second.contains(&id));
    if is_promoted { (listed.promoted(second), first.clone()) } else { (listed.clone(), second.clone()) }
}

/// Extracts the product name and release from the version line of `srvr`.
fn short_version(line: &str) -> String {
    let build = line.split(',').next().unwrap_or_default();
    match build.split_once("-oxkeeper-") {
        Some((_, release)) => format!("Oxkeeper {release}"),
        None => format!("ZooKeeper {}", build.split('-').next().unwrap_or_default()),
    }
}

/// Formats IDs as a comma-separated list, or as "none" if there are none.
pub(crate) fn format_ids<'a>(ids: impl IntoIterator<Item = &'a u64>) -> String {
    let ids: Vec<String> = ids.into_iter().map(u64::to_string).collect();
    if ids.is_empty() { "none".to_owned() } else { ids.join(", ") }
}

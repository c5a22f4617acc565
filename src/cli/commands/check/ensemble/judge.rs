//! Compares a configuration with the replies of a running ensemble. This module does no I/O.
//!
//! Each finding is a single sentence that includes the values it is based on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use super::plan::{MemberChange, MembershipPlan, quorums_overlap};
use crate::client::ConnectString;
use crate::common::output::counted;
use crate::config::quorum::{ConfiguredMember, Ensemble, MemberAddress, MemberKind};
use crate::config::settings::Settings;
use crate::ensemble::connection::identify;
use crate::ensemble::connection::probe::ProbeResult;

/// The outcome of one comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ComparisonOutcome {
    /// The configuration and the ensemble agree.
    Agrees,
    /// Something is worth knowing. The check still passes.
    Note,
    /// Something could not be compared. The check still passes.
    #[serde(rename = "note")]
    Unchecked,
    /// The configuration and the ensemble disagree, or the ensemble is unhealthy. The check fails.
    Differs,
}

impl ComparisonOutcome {
    /// Returns the label that is printed at the start of the finding's line.
    fn label(self) -> &'static str {
        match self {
            ComparisonOutcome::Agrees => "ok",
            ComparisonOutcome::Note => "note",
            ComparisonOutcome::Unchecked => "not checked:",
            ComparisonOutcome::Differs => "DIFFERS",
        }
    }
}

/// One finding of the comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct EnsembleFinding {
    /// Whether the finding is a match, a note or a difference.
    pub weight: ComparisonOutcome,
    /// The message for the operator.
    pub text: String,
}

impl fmt::Display for EnsembleFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<7} {}", self.weight.label(), self.text)
    }
}

impl EnsembleFinding {
    pub(crate) fn unchecked(text: String) -> EnsembleFinding {
        EnsembleFinding { weight: ComparisonOutcome::Unchecked, text }
    }

    pub(crate) fn agrees(text: String) -> EnsembleFinding {
        EnsembleFinding { weight: ComparisonOutcome::Agrees, text }
    }

    pub(crate) fn note(text: String) -> EnsembleFinding {
        EnsembleFinding { weight: ComparisonOutcome::Note, text }
    }

    /// Creates a finding that makes the check fail.
    pub(crate) fn differs(text: String) -> EnsembleFinding {
        EnsembleFinding { weight: ComparisonOutcome::Differs, text }
    }
}

/// Runs all comparisons and returns their findings.
///
/// `settings` is `None` if the local configuration has errors. `members` is the member list of the running
/// ensemble: `Ok(None)` if the servers do not publish one (ZooKeeper 3.4), and `Err` with the reason if it
/// could not be read.
pub(crate) fn evaluate(
    settings: Option<&Settings>,
    servers: &[ProbeResult],
    members: &Result<Option<Ensemble>, String>,
    plan: &MembershipPlan,
) -> Vec<EnsembleFinding> {
    let mut lines = Vec::new();
    let theirs = members.as_ref().ok().and_then(Option::as_ref);
    // ZooKeeper 3.4 publishes no member list, so the local configuration determines how many members to
    // expect.
    let expected = match members {
        Ok(None) => settings.map(|s| &s.quorum.ensemble),
        _ => theirs,
    };
    let known: Vec<&Ensemble> = theirs.into_iter().chain(settings.map(|s| &s.quorum.ensemble)).collect();
    let planned = |probe: &ProbeResult| member_id(probe, &known).and_then(|id| plan.change_of(id));
    check_serving(servers, expected, &planned, &mut lines);
    check_epochs(servers, &mut lines);
    check_synced_followers(servers, expected, plan, &mut lines);
    let Some(settings) = settings else {
        lines.push(EnsembleFinding::differs(
            "this configuration has errors, so it cannot be compared".to_owned(),
        ));
        return lines;
    };
    // A standalone server ignores its own server line, and does not report it.
    let is_standalone = !settings.quorum.is_distributed() && servers.iter().all(|s| s.mode() == "standalone");
    match members {
        _ if is_standalone => {}
        Ok(Some(members)) => {
            let ours = with_active_site(settings, members, &mut lines);
            check_membership(&ours, members, plan, &mut lines);
            if plan.changes().next().is_some() {
                check_transition(&ours, members, settings.quorum.reconfig_enabled, &mut lines);
            }
        }
        Ok(None) if !settings.quorum.is_distributed() => {}
        Ok(None) => lines.push(EnsembleFinding::unchecked(
            "the members: ZooKeeper 3.4 does not report them; compare the server lines in \
             each member's zoo.cfg by hand"
                .to_owned(),
        )),
        Err(why) => lines.push(EnsembleFinding::differs(format!("members were not compared: {why}"))),
    }
    check_myid(settings, theirs, plan, &mut lines);
    check_timeouts(settings, servers, &mut lines);
    lines
}

/// Returns the id of the probed server, from its reply to `conf` or else by looking up its address in
/// `ensembles`.
fn member_id(probe: &ProbeResult, ensembles: &[&Ensemble]) -> Option<u64> {
    let address = ConnectString::parse(&probe.server).ok()?.servers.pop()?;
    probe.server_id().or_else(|| ensembles.iter().find_map(|ensemble| identify(ensemble, &address)))
}

/// Checks that there is exactly one leader and that every queried server is serving requests. Members that
/// are part of the planned change may be down.
fn check_serving(
    servers: &[ProbeResult],
    members: Option<&Ensemble>,
    planned: &dyn Fn(&ProbeResult) -> Option<MemberChange>,
    lines: &mut Vec<EnsembleFinding>,
) {
    for probe in servers {
        let Some(why) = &probe.trouble else { continue };
        lines.push(match planned(probe) {
            Some(_) => {
                EnsembleFinding::note(format!("{} {why}; it is part of the planned change", probe.server))
            }
            None => EnsembleFinding::differs(format!("{} {why}", probe.server)),
        });
    }
    let leaders: Vec<&str> =
        servers.iter().filter(|s| s.mode() == "leader").map(|s| s.server.as_str()).collect();
    match leaders.as_slice() {
        [leader] => lines.push(EnsembleFinding::agrees(format!("{leader} is the leader"))),
        [] if servers.iter().any(|s| s.mode() == "standalone") => {
            lines.push(EnsembleFinding::note(
                "the server is running standalone, not as part of an ensemble".to_owned(),
            ));
        }
        [] => lines.push(EnsembleFinding::differs("none of the queried servers is the leader".to_owned())),
        several => lines.push(EnsembleFinding::differs(format!(
            "more than one server reports being the leader: {}",
            several.join(", ")
        ))),
    }
    if let Some(members) = members.filter(|m| m.members.len() > servers.len()) {
        let asked = servers.len();
        let all = members.members.len();
        lines.push(EnsembleFinding::unchecked(format!(
            "some members: only {asked} of {all} were queried; list all of them in --against"
        )));
    }
}

/// Checks that all servers are in the same epoch and, if so, reports how far apart their zxids are.
fn check_epochs(servers: &[ProbeResult], lines: &mut Vec<EnsembleFinding>) {
    let zxids: Vec<i64> = servers.iter().filter_map(ProbeResult::zxid).map(|zxid| zxid.0).collect();
    let epochs: BTreeSet<i64> = zxids.iter().map(|zxid| zxid >> 32).collect();
    let (Some(low), Some(high)) = (zxids.iter().min(), zxids.iter().max()) else { return };
    if *high as u32 == 0 && epochs.len() > 1 {
        lines.push(EnsembleFinding::agrees("the leader has had no write since its election".to_owned()));
    } else if epochs.len() > 1 {
        // This is only a note, because it is normal after an election: the leader reports the new epoch
        // immediately, but the other servers report the old one until they apply the next write.
        lines.push(EnsembleFinding::note(format!(
            "the servers report different epochs (zxids {low:#x} to {high:#x}); this is normal after an \
             election, so check again after the next write"
        )));
    } else {
        lines.push(EnsembleFinding::agrees(format!(
            "the servers are within {} of each other",
            counted(high - low, "transaction")
        )));
    }
}

/// Checks that all other voters are in sync with the leader. A voter that is about to be removed or replaced
/// may be down.
fn check_synced_followers(
    servers: &[ProbeResult],
    members: Option<&Ensemble>,
    plan: &MembershipPlan,
    lines: &mut Vec<EnsembleFinding>,
) {
    let Some(leader) = servers.iter().find(|s| s.mode() == "leader") else { return };
    let Some(followers) = leader.metric("synced_followers") else {
        let why = format!(
            "how many followers are in sync: mntr is not in the 4lw.commands.whitelist of {}",
            leader.server
        );
        return lines.push(EnsembleFinding::unchecked(why));
    };
    let Some(members) = members else { return };
    let others = members.voters().saturating_sub(1) as u64;
    let is_leaving =
        |id: &u64| matches!(plan.change_of(*id), Some(MemberChange::Remove | MemberChange::Replace));
    let is_serving = |id: u64| {
        servers.iter().any(|probe| probe.trouble.is_none() && member_id(probe, &[members]) == Some(id))
    };
    let excused = members.participants().filter(|id| is_leaving(id) && !is_serving(*id)).count() as u64;
    let text = format!("{followers} of {others} voting followers are in sync with the leader");
    lines.push(if followers + excused >= others {
        EnsembleFinding::agrees(text)
    } else {
        EnsembleFinding::differs(text)
    });
}

/// Returns the members of the local configuration, with the roles that currently apply.
///
/// Promoting the second site swaps voters and observers without changing `zoo.cfg`. If the running voters are
/// exactly the members of the second site, the same swap is applied here so that it is not reported as a
/// difference.
fn with_active_site(settings: &Settings, theirs: &Ensemble, lines: &mut Vec<EnsembleFinding>) -> Ensemble {
    let ours = &settings.quorum.ensemble;
    let site = &settings.quorum.second_site;
    let voters = theirs.members.iter().filter(|(_, member)| member.role == MemberKind::Participant);
    if site.is_empty() || !voters.map(|(id, _)| id).eq(site) {
        return ours.clone();
    }
    lines.push(EnsembleFinding::note("the second site is active: its members are the voters".to_owned()));
    ours.promoted(site)
}

/// Checks that both sides have the same members, addresses, roles, groups and weights, apart from the planned
/// changes.
fn check_membership(
    ours: &Ensemble,
    theirs: &Ensemble,
    plan: &MembershipPlan,
    lines: &mut Vec<EnsembleFinding>,
) {
    let mut ids: BTreeSet<u64> = ours.members.keys().chain(theirs.members.keys()).copied().collect();
    ids.extend(plan.changes().map(|(id, _)| id));
    let before = lines.len();
    for id in ids {
        lines.extend(compare_member(id, ours.members.get(&id), theirs.members.get(&id), plan.change_of(id)));
    }
    if groups_and_weights(ours, plan) != groups_and_weights(theirs, plan) {
        lines.push(EnsembleFinding::differs(
            "the groups or weights in this configuration differ from those of the running ensemble"
                .to_owned(),
        ));
    }
    if lines.len() == before {
        lines.push(EnsembleFinding::agrees(format!(
            "all {} members have the same addresses and roles as in the running ensemble",
            ours.members.len()
        )));
    }
}

/// Compares one member in the local configuration (`ours`) and in the running ensemble (`theirs`). Returns
/// `None` if it is the same in both and no change is planned for it.
fn compare_member(
    id: u64,
    ours: Option<&ConfiguredMember>,
    theirs: Option<&ConfiguredMember>,
    change: Option<MemberChange>,
) -> Option<EnsembleFinding> {
    let unplanned = |what: String, option: &str| {
        EnsembleFinding::differs(format!("{what}; if that is intended, pass --{option} {id}"))
    };
    Some(match (ours, theirs, change) {
        (Some(a), Some(b), None) if is_same_member(a, b) => return None,
        (Some(a), Some(b), Some(MemberChange::Add)) if is_same_member(a, b) => {
            EnsembleFinding::agrees(format!("server.{id} is already a member"))
        }
        (Some(a), Some(b), Some(MemberChange::Replace)) if is_same_member(a, b) => {
            EnsembleFinding::agrees(format!("server.{id} keeps its address and role"))
        }
        (Some(a), Some(b), Some(MemberChange::Replace)) => {
            EnsembleFinding::agrees(format!("server.{id} will change from {b} to {a}, as planned"))
        }
        (Some(a), None, Some(MemberChange::Add)) => {
            EnsembleFinding::agrees(format!("server.{id}={a} will be added, as planned"))
        }
        (None, Some(b), Some(MemberChange::Remove)) => {
            EnsembleFinding::agrees(format!("server.{id}={b} will be removed, as planned"))
        }
        (None, None, Some(MemberChange::Remove)) => EnsembleFinding::note(format!(
            "server.{id} is not a member of the running ensemble; if that is unexpected, check the id"
        )),
        (Some(_), _, Some(MemberChange::Remove)) => EnsembleFinding::differs(format!(
            "server.{id} is listed in --removing, but this configuration still lists it"
        )),
        (None, _, Some(_)) => EnsembleFinding::differs(format!(
            "server.{id} is listed in --adding or --replacing, but this configuration does not list it"
        )),
        (Some(a), Some(b), _) => unplanned(
            format!("server.{id} is {a} in this configuration but {b} in the running ensemble"),
            "replacing",
        ),
        (Some(a), None, _) => {
            unplanned(format!("server.{id}={a} is not a member of the running ensemble"), "adding")
        }
        (None, Some(b), None) => {
            unplanned(format!("server.{id}={b} is missing from this configuration"), "removing")
        }
        (None, None, None) => return None,
    })
}

/// Returns the group and weight of each member that belongs to a group and is not part of the planned change.
fn groups_and_weights(ensemble: &Ensemble, plan: &MembershipPlan) -> BTreeMap<u64, (u64, u64)> {
    let grouped = ensemble.groups.iter().flat_map(|(group, ids)| ids.iter().map(move |id| (*id, *group)));
    let unchanged = grouped.filter(|(id, _)| plan.change_of(*id).is_none());
    unchanged.map(|(id, group)| (id, (group, ensemble.weights.get(&id).copied().unwrap_or(1)))).collect()
}

/// Reports how to change safely from the running members (`theirs`) to the configured members (`ours`).
fn check_transition(
    ours: &Ensemble,
    theirs: &Ensemble,
    reconfig_enabled: bool,
    lines: &mut Vec<EnsembleFinding>,
) {
    if theirs.voters() != ours.voters() {
        lines.push(EnsembleFinding::note(format!(
            "the ensemble will go from {} to {}",
            theirs.voters(),
            counted(ours.voters(), "voter")
        )));
    }
    if reconfig_enabled {
        return lines.push(EnsembleFinding::note(
            "reconfig is enabled: make the change with the reconfig command".to_owned(),
        ));
    }
    if !ours.participants().any(|id| theirs.participants().any(|old| old == id)) {
        lines.push(EnsembleFinding::differs(
            "none of the current voters would remain, so the data would be lost; change fewer members \
             at a time"
                .to_owned(),
        ));
    } else if !quorums_overlap(theirs, ours) {
        lines.push(EnsembleFinding::note(
            "the old and the new voters can form separate quorums; stop all members before starting any \
             of them with these server lines, or change one voter at a time"
                .to_owned(),
        ));
    }
}

/// Returns whether two members have the same role and the same quorum and election addresses. The client
/// address is ignored, because it is optional in a server line of `zoo.cfg`.
fn is_same_member(a: &ConfiguredMember, b: &ConfiguredMember) -> bool {
    let is_same = |a: &MemberAddress, b: &MemberAddress| {
        (a.host == b.host || a.is_wildcard() || b.is_wildcard())
            && (a.quorum_port, a.election_port) == (b.quorum_port, b.election_port)
    };
    let covers = |a: &[MemberAddress], b: &[MemberAddress]| b.iter().all(|b| a.iter().any(|a| is_same(a, b)));
    a.role == b.role && covers(&a.addresses, &b.addresses) && covers(&b.addresses, &a.addresses)
}

/// Checks that this server's `myid` belongs to a member of the running ensemble, or to a member that is about
/// to be added.
fn check_myid(
    settings: &Settings,
    members: Option<&Ensemble>,
    plan: &MembershipPlan,
    lines: &mut Vec<EnsembleFinding>,
) {
    let is_standalone = !settings.quorum.is_distributed();
    if is_standalone && (settings.quorum.my_id.is_none() || members.is_none_or(|m| m.members.is_empty())) {
        return;
    }
    let Some(id) = settings.quorum.my_id else {
        let text = "the data directory has no myid file yet; create it before starting the server";
        return lines.push(EnsembleFinding::note(text.to_owned()));
    };
    let member = members.map(|m| m.members.get(&id));
    match member {
        Some(Some(member)) => {
            let role = if member.role == MemberKind::Observer { "an observer" } else { "a voter" };
            lines.push(EnsembleFinding::agrees(format!("this is server {id}, {role}")));
        }
        Some(None) if plan.change_of(id) == Some(MemberChange::Add) => {
            lines.push(EnsembleFinding::agrees(format!("this is server {id}, which will join the ensemble")));
        }
        Some(None) => lines.push(EnsembleFinding::differs(format!(
            "myid is {id}, but the running ensemble has no member with that id"
        ))),
        None => lines.push(EnsembleFinding::agrees(format!("this is server {id}"))),
    }
}

/// Checks the tick time and the timeouts, which should be the same on every member.
fn check_timeouts(settings: &Settings, servers: &[ProbeResult], lines: &mut Vec<EnsembleFinding>) {
    let ours = BTreeMap::from([
        ("tickTime", i64::from(settings.session.tick_time)),
        ("initLimit", i64::from(settings.quorum.init_limit)),
        ("syncLimit", i64::from(settings.quorum.sync_limit)),
        ("minSessionTimeout", i64::from(settings.session.min_session_timeout)),
        ("maxSessionTimeout", i64::from(settings.session.max_session_timeout)),
    ]);
    let mut compared = 0;
    let mut differ = false;
    for seen in servers.iter().filter(|s| !s.conf.is_empty()) {
        compared += 1;
        for (key, here) in &ours {
            let Some(there) = seen.conf.get(*key).and_then(|v| v.parse::<i64>().ok()) else { continue };
            if there != *here {
                differ = true;
                lines.push(EnsembleFinding::differs(format!(
                    "{key} is {here} in this configuration but {there} on {}",
                    seen.server
                )));
            }
        }
    }
    match (compared, differ) {
        (0, _) => lines.push(EnsembleFinding::unchecked(
            "tickTime and the timeouts: no server has conf in its 4lw.commands.whitelist".to_owned(),
        )),
        (n, false) => lines.push(EnsembleFinding::agrees(format!(
            "tickTime and the timeouts match those of {}",
            counted(n, "server")
        ))),
        _ => {}
    }
}

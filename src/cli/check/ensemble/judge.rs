//! What the answers of an ensemble mean for a configuration. Pure.
//!
//! # Invariants
//!
//! * Each finding is one sentence with the figures it rests on.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::plan::{Change, Plan, quorums_overlap};
use crate::cli::connection::identify;
use crate::cli::connection::probe::Probe;
use crate::client::ConnectString;
use crate::config::quorum::{Ensemble, Member, MemberKind};
use crate::config::settings::Settings;

/// What a finding means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Weight {
    Agrees,
    /// It could not be asked, or is worth knowing.
    Note,
    /// It does not agree: do not go on.
    Differs,
}

impl Weight {
    /// The word in front of its line.
    pub fn word(self) -> &'static str {
        match self {
            Weight::Agrees => "ok",
            Weight::Note => "note",
            Weight::Differs => "DIFFERS",
        }
    }
}

/// One finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Line {
    /// What it means.
    pub weight: Weight,
    /// The sentence.
    pub text: String,
}

impl Line {
    fn agrees(text: String) -> Line {
        Line { weight: Weight::Agrees, text }
    }

    fn note(text: String) -> Line {
        Line { weight: Weight::Note, text }
    }

    /// Something that forbids to go on.
    pub fn differs(text: String) -> Line {
        Line { weight: Weight::Differs, text }
    }
}

/// All findings. `settings` is what this configuration says, if it says anything sound; `members` is `None` where the
/// servers keep no list of them.
pub fn judge(
    settings: Option<&Settings>,
    servers: &[Probe],
    members: &Result<Option<Ensemble>, String>,
    plan: &Plan,
) -> Vec<Line> {
    let mut lines = Vec::new();
    let theirs = members.as_ref().ok().and_then(Option::as_ref);
    let expected = match members {
        Ok(None) => settings.map(|s| &s.quorum.ensemble),
        _ => theirs,
    };
    let known: Vec<&Ensemble> = theirs.into_iter().chain(settings.map(|s| &s.quorum.ensemble)).collect();
    let planned = |probe: &Probe| member_id(probe, &known).and_then(|id| plan.change_of(id));
    serving(servers, expected, &planned, &mut lines);
    epochs(servers, &mut lines);
    synced(servers, expected, plan, &mut lines);
    let Some(settings) = settings else {
        lines.push(Line::differs("this configuration is not sound: nothing can be compared".to_owned()));
        return lines;
    };
    match members {
        Ok(Some(members)) => {
            let ours = with_active_site(settings, members, &mut lines);
            membership(&ours, members, plan, &mut lines);
            if plan.changes().next().is_some() {
                transition(&ours, members, settings.quorum.reconfig_enabled, &mut lines);
            }
        }
        Ok(None) => lines.push(Line::note(
            "members were not compared: ZooKeeper 3.4 does not tell them; compare the server lines of all zoo.cfg"
                .to_owned(),
        )),
        Err(why) => lines.push(Line::differs(format!("members were not compared: {why}"))),
    }
    identity(settings, theirs, plan, &mut lines);
    limits(settings, servers, &mut lines);
    lines
}

/// The member that was asked, if its answer or one of `ensembles` identifies it.
fn member_id(probe: &Probe, ensembles: &[&Ensemble]) -> Option<u64> {
    let address = ConnectString::parse(&probe.server).ok()?.servers.pop()?;
    probe.server_id().or_else(|| ensembles.iter().find_map(|ensemble| identify(ensemble, &address)))
}

/// There is one leader, and all that were asked serve, except for members that are about to change.
fn serving(
    servers: &[Probe],
    members: Option<&Ensemble>,
    planned: &dyn Fn(&Probe) -> Option<Change>,
    lines: &mut Vec<Line>,
) {
    for probe in servers {
        let Some(why) = &probe.trouble else { continue };
        lines.push(match planned(probe) {
            Some(_) => Line::note(format!("{} {why}; it is part of the planned change", probe.server)),
            None => Line::differs(format!("{} {why}", probe.server)),
        });
    }
    let leaders: Vec<&str> =
        servers.iter().filter(|s| s.mode() == "leader").map(|s| s.server.as_str()).collect();
    match leaders.as_slice() {
        [leader] => lines.push(Line::agrees(format!("{leader} leads"))),
        [] if servers.iter().any(|s| s.mode() == "standalone") => {
            lines.push(Line::note("a standalone server runs there, no ensemble".to_owned()));
        }
        [] => lines.push(Line::differs("none of the servers asked leads".to_owned())),
        several => lines.push(Line::differs(format!("several servers lead: {}", several.join(", ")))),
    }
    if let Some(members) = members.filter(|m| m.members.len() > servers.len()) {
        let (asked, all) = (servers.len(), members.members.len());
        lines.push(Line::note(format!("{asked} of {all} members were asked: name all of them in --against")));
    }
}

/// All serve the same epoch; how far they are apart.
fn epochs(servers: &[Probe], lines: &mut Vec<Line>) {
    let zxids: Vec<i64> = servers.iter().filter_map(Probe::zxid).map(|zxid| zxid.0).collect();
    let epochs: BTreeSet<i64> = zxids.iter().map(|zxid| zxid >> 32).collect();
    let (Some(low), Some(high)) = (zxids.iter().min(), zxids.iter().max()) else { return };
    if epochs.len() > 1 {
        // A leader shows its new epoch at once, a server that has seen no write since then the old one.
        lines.push(Line::note(format!(
            "epochs differ ({low:#x} to {high:#x}): ask again after the next write"
        )));
    } else {
        lines.push(Line::agrees(format!("the servers are within {} transactions", high - low)));
    }
}

/// As many learners follow the leader as there are other members.
fn synced(servers: &[Probe], members: Option<&Ensemble>, plan: &Plan, lines: &mut Vec<Line>) {
    let Some(leader) = servers.iter().find(|s| s.mode() == "leader") else { return };
    let Some(followers) = leader.metric("synced_followers") else {
        let why = format!("{} does not tell how many follow it: mntr is not in its whitelist", leader.server);
        return lines.push(Line::note(why));
    };
    let Some(members) = members else { return };
    let others = members.voters().saturating_sub(1) as u64;
    let is_leaving = |id: &u64| matches!(plan.change_of(*id), Some(Change::Remove | Change::Replace));
    let is_serving = |id: u64| {
        servers.iter().any(|probe| probe.trouble.is_none() && member_id(probe, &[members]) == Some(id))
    };
    let excused = members.participants().filter(|id| is_leaving(id) && !is_serving(*id)).count() as u64;
    let text = format!("{followers} of {others} voting members follow the leader in step");
    lines.push(if followers + excused >= others { Line::agrees(text) } else { Line::differs(text) });
}

/// The members of this configuration. A promotion exchanges their roles and leaves zoo.cfg as it is.
fn with_active_site(settings: &Settings, theirs: &Ensemble, lines: &mut Vec<Line>) -> Ensemble {
    let (ours, site) = (&settings.quorum.ensemble, &settings.quorum.second_site);
    let voters = theirs.members.iter().filter(|(_, member)| member.role == MemberKind::Participant);
    if site.is_empty() || !voters.map(|(id, _)| id).eq(site) {
        return ours.clone();
    }
    lines.push(Line::note("the second site is active: its members vote".to_owned()));
    ours.promoted(site)
}

/// The members have the same addresses and roles, except for the planned changes.
fn membership(ours: &Ensemble, theirs: &Ensemble, plan: &Plan, lines: &mut Vec<Line>) {
    let mut ids: BTreeSet<u64> = ours.members.keys().chain(theirs.members.keys()).copied().collect();
    ids.extend(plan.changes().map(|(id, _)| id));
    let before = lines.len();
    for id in ids {
        lines.extend(member_line(id, ours.members.get(&id), theirs.members.get(&id), plan.change_of(id)));
    }
    if vote_shares(ours, plan) != vote_shares(theirs, plan) {
        lines.push(Line::differs("groups or weights differ".to_owned()));
    }
    if lines.len() == before {
        lines.push(Line::agrees(format!("{} members with the same addresses and roles", ours.members.len())));
    }
}

/// The finding about one member; `None` if it is the same on both sides, as intended.
fn member_line(
    id: u64,
    ours: Option<&Member>,
    theirs: Option<&Member>,
    change: Option<Change>,
) -> Option<Line> {
    let unplanned = |what: String, option: &str| {
        Line::differs(format!("{what}; if that is intended, pass --{option} {id}"))
    };
    Some(match (ours, theirs, change) {
        (Some(a), Some(b), None) if same(a, b) => return None,
        (Some(a), Some(b), Some(Change::Add)) if same(a, b) => {
            Line::agrees(format!("server.{id} is a member already"))
        }
        (Some(a), Some(b), Some(Change::Replace)) if same(a, b) => {
            Line::agrees(format!("server.{id} keeps its address and role"))
        }
        (Some(a), Some(b), Some(Change::Replace)) => {
            Line::agrees(format!("server.{id} changes from {b} to {a}, as planned"))
        }
        (Some(a), None, Some(Change::Add)) => Line::agrees(format!("server.{id}={a} is added, as planned")),
        (None, Some(b), Some(Change::Remove)) => {
            Line::agrees(format!("server.{id}={b} is removed, as planned"))
        }
        (None, None, Some(Change::Remove)) => Line::note(format!("server.{id} is not a member any more")),
        (Some(_), _, Some(Change::Remove)) => {
            Line::differs(format!("server.{id} is to be removed, but this configuration lists it"))
        }
        (None, _, Some(_)) => {
            Line::differs(format!("server.{id} is to be a member, but this configuration does not list it"))
        }
        (Some(a), Some(b), _) => unplanned(format!("server.{id} is {a} here and {b} there"), "replacing"),
        (Some(a), None, _) => unplanned(format!("server.{id}={a} is not a member there"), "adding"),
        (None, Some(b), None) => unplanned(format!("server.{id}={b} is missing here"), "removing"),
        (None, None, None) => return None,
    })
}

/// The group and the weight of each grouped member that is not about to change.
fn vote_shares(ensemble: &Ensemble, plan: &Plan) -> BTreeMap<u64, (u64, u64)> {
    let grouped = ensemble.groups.iter().flat_map(|(group, ids)| ids.iter().map(move |id| (*id, *group)));
    let unchanged = grouped.filter(|(id, _)| plan.change_of(*id).is_none());
    unchanged.map(|(id, group)| (id, (group, ensemble.weights.get(&id).copied().unwrap_or(1)))).collect()
}

/// What the way from the members `theirs` to the members `ours` requires.
fn transition(ours: &Ensemble, theirs: &Ensemble, reconfig_enabled: bool, lines: &mut Vec<Line>) {
    lines.push(Line::note(format!("the ensemble goes from {} to {} voters", theirs.voters(), ours.voters())));
    if reconfig_enabled {
        return lines
            .push(Line::note("reconfig is enabled: make the change with the reconfig command".to_owned()));
    }
    if !ours.participants().any(|id| theirs.participants().any(|old| old == id)) {
        lines.push(Line::differs(
            "no voter remains, so the data would be lost: change fewer members".to_owned(),
        ));
    } else if !quorums_overlap(theirs, ours) {
        lines.push(Line::note(
            "the old and the new voters can form separate quorums: stop all members before any starts with these \
             server lines, or change one voter at a time"
                .to_owned(),
        ));
    }
}

/// Addresses and roles; the client's part of a line need not stand in zoo.cfg.
fn same(a: &Member, b: &Member) -> bool {
    let addresses = |m: &Member| {
        let mut list: Vec<_> =
            m.addresses.iter().map(|a| (a.host.clone(), a.quorum_port, a.election_port)).collect();
        list.sort();
        list
    };
    a.role == b.role && addresses(a) == addresses(b)
}

/// This server is one of the members.
fn identity(settings: &Settings, members: Option<&Ensemble>, plan: &Plan, lines: &mut Vec<Line>) {
    let Some(id) = settings.quorum.my_id else {
        let text = "there is no myid in the data directory yet: write it before the start";
        return lines.push(Line::note(text.to_owned()));
    };
    let member = members.map(|m| m.members.get(&id));
    match member {
        Some(Some(member)) => {
            let role = if member.role == MemberKind::Observer { "an observer" } else { "a voter" };
            lines.push(Line::agrees(format!("this is server {id}, {role}")));
        }
        Some(None) if plan.change_of(id) == Some(Change::Add) => {
            lines.push(Line::agrees(format!("this is server {id}, which joins")));
        }
        Some(None) => lines.push(Line::differs(format!("myid is {id}, which is no member there"))),
        None => lines.push(Line::note(format!("this is server {id}"))),
    }
}

/// Times that every member has to agree on.
fn limits(settings: &Settings, servers: &[Probe], lines: &mut Vec<Line>) {
    let ours = BTreeMap::from([
        ("tickTime", i64::from(settings.session.tick_time)),
        ("initLimit", i64::from(settings.quorum.init_limit)),
        ("syncLimit", i64::from(settings.quorum.sync_limit)),
        ("minSessionTimeout", i64::from(settings.session.min_session_timeout)),
        ("maxSessionTimeout", i64::from(settings.session.max_session_timeout)),
    ]);
    let (mut compared, mut differ) = (0, false);
    for seen in servers.iter().filter(|s| !s.conf.is_empty()) {
        compared += 1;
        for (key, here) in &ours {
            let Some(there) = seen.conf.get(*key).and_then(|v| v.parse::<i64>().ok()) else { continue };
            if there != *here {
                differ = true;
                lines.push(Line::differs(format!("{key} is {here} here and {there} at {}", seen.server)));
            }
        }
    }
    match (compared, differ) {
        (0, _) => {
            lines.push(Line::note("times were not compared: conf is in no server's whitelist".to_owned()))
        }
        (n, false) => lines.push(Line::agrees(format!("ticks and time-outs are those of {n} server(s)"))),
        _ => {}
    }
}

//! Prints the state of an ensemble as a table, followed by its problems and the members that can be stopped.

use std::collections::BTreeSet;
use std::io::{self, Write};

use super::report::{EnsembleHealth, MemberRole, ReportedHealth, SiteRole, format_ids};
use super::turned_away;

const HEADER: [&str; 7] = ["ID", "ADDRESS", "ROLE", "SITE", "ZXID", "LAG", "VERSION"];

pub(crate) fn print(report: &EnsembleHealth, out: &mut dyn Write) -> io::Result<()> {
    let rows: Vec<[String; 7]> =
        std::iter::once(HEADER.map(str::to_owned)).chain(report.members.iter().map(cells)).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; 7] = std::array::from_fn(width);
    for row in &rows {
        let padded: Vec<String> =
            row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        writeln!(out, "{}", padded.join("  ").trim_end())?;
    }
    writeln!(out)?;
    for member in &report.members {
        for problem in &member.problems {
            writeln!(out, "problem: member {}: {problem}", member.id)?;
        }
    }
    for problem in &report.problems {
        writeln!(out, "problem: {problem}")?;
    }
    print_warnings(&report.members, out)?;
    for member in &report.members {
        print_refusals(report, member, out)?;
    }
    if let Some(secret) = &report.session_secret {
        writeln!(out, "{}", secret.line())?;
    }
    if needs_further_checks(report) {
        for subject in &report.not_checked {
            writeln!(out, "not checked: {subject}")?;
        }
    }
    writeln!(out, "The ensemble is {}.", if report.healthy { "healthy" } else { "NOT healthy" })?;
    match &report.safe_to_stop {
        Some(verdict) => {
            let safe = if verdict.safe { "safe" } else { "NOT safe" };
            writeln!(out, "It is {safe} to stop member {}: {}.", verdict.id, verdict.reason)
        }
        None => print_stoppable(report, out),
    }
}

/// Returns whether the operator has a reason to run the commands that test what the members cannot report: she is
/// about to stop a member, or something is wrong.
fn needs_further_checks(report: &EnsembleHealth) -> bool {
    let has_findings =
        |member: &ReportedHealth| !member.warnings.is_empty() || !member.turned_away.is_empty();
    report.safe_to_stop.is_some() || !report.healthy || report.members.iter().any(has_findings)
}

/// Prints each distinct warning once, with the members that have it.
fn print_warnings(members: &[ReportedHealth], out: &mut dyn Write) -> io::Result<()> {
    let mut printed = BTreeSet::new();
    for warning in
        members.iter().flat_map(|member| &member.warnings).filter(|warning| printed.insert(*warning))
    {
        let affected = members.iter().filter(|member| member.warnings.contains(warning));
        let ids: Vec<u64> = affected.map(|member| member.id).collect();
        let subject = if ids.len() == 1 { "member" } else { "each of members" };
        writeln!(out, "warning: {subject} {}: {warning}", format_ids(&ids))?;
    }
    Ok(())
}

fn print_refusals(report: &EnsembleHealth, member: &ReportedHealth, out: &mut dyn Write) -> io::Result<()> {
    for (cause, recent) in &member.turned_away.0 {
        writeln!(out, "warning: member {}: {}", member.id, turned_away::warning(*cause, *recent))?;
    }
    match report.local_refusals.as_ref().filter(|local| local.member == member.id) {
        Some(local) => local.lines().iter().try_for_each(|line| writeln!(out, "  {line}")),
        None if member.turned_away.is_empty() => Ok(()),
        None => writeln!(out, "  oxkeeper status --ensemble, as root on that member, names the clients"),
    }
}

fn print_stoppable(report: &EnsembleHealth, out: &mut dyn Write) -> io::Result<()> {
    let name = |member: &ReportedHealth| match member.role {
        MemberRole::Unreachable if member.is_down => format!("member {} (already down)", member.id),
        MemberRole::Unreachable => format!("member {} (does not answer)", member.id),
        MemberRole::NotServing => format!("member {} (not serving)", member.id),
        _ => format!("member {}", member.id),
    };
    let stoppable = || report.members.iter().filter(|member| report.can_stop.contains(&member.id));
    let names: Vec<String> = stoppable().map(name).collect();
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    writeln!(out, "Safe to stop, one at a time: {names}.")?;
    let has_voter = |in_sync| report.members.iter().any(|member| member.voter && member.in_sync == in_sync);
    if has_voter(false) && has_voter(true) && !stoppable().any(|member| member.voter && member.in_sync) {
        writeln!(out, "Do not stop another voter until the missing ones are back.")?;
    }
    Ok(())
}

fn cells(member: &ReportedHealth) -> [String; 7] {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let site = match member.site {
        Some(SiteRole::Active) => "active",
        Some(SiteRole::Standby) => "standby",
        None => "-",
    };
    [
        member.id.to_string(),
        or_dash(member.address.clone()),
        member.role.name().to_owned(),
        site.to_owned(),
        or_dash(member.zxid.clone()),
        or_dash(member.lag.map(|lag| lag.to_string())),
        or_dash(member.version.clone()),
    ]
}

//! `oxkeeper acl report`: gathers from all members the requests that the access rules did not permit.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::proposal::{RuleProposal, propose};
use crate::acl::text::letters;
use crate::auth::policy::report::{AccessReport, ClientViolations, REPORT_PATH};
use crate::client::{ClientError, HostPort};
use crate::common::error::{CommandError, sanitize};
use crate::common::output::{self, counted};
use crate::ensemble::connection::survey::parse_member;
use crate::ensemble::connection::survey::{self, MemberSurvey, MemberUnavailable, SurveyOptions};
use crate::ensemble::connection::{ConnectionArgs, HEADING};
use crate::error::Code;
use crate::types::Stat;

/// Show whom the access policies refuse or would refuse, and propose policies
///
/// Asks every member of the ensemble. You must authenticate as a super user. The proposed lines permit the
/// requests that rules in report mode have recorded, whoever sent them, so review the lines before you use them.
///
/// Exits with status 0 if the report and the proposal are complete, 1 if they are not, and 2 if the list of
/// members could not be determined.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper acl report --kerberos
  oxkeeper acl report --lines --server zk1:2281 --tls-ca ca.pem --kerberos")]
pub(crate) struct AclReportArgs {
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Print only the proposed lines for zoo.cfg
    #[arg(long, conflicts_with = "json")]
    lines: bool,
    /// A member's client address, if it cannot be derived from the configuration
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// How long to wait for a connection to each server
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Take addresses, TLS and Kerberos settings from this zoo.cfg [default: the installed zoo.cfg]
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The reason why a member's report is missing.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(transparent)]
    Unavailable(#[from] MemberUnavailable),
    #[error(
        "only a super user may read the report; authenticate as one with --kerberos for your ticket, or with --keytab"
    )]
    NotSuperUser,
    #[error("it records nothing, because it has no access rules, or runs ZooKeeper or an earlier release")]
    NoRules,
    #[error("its report has an unknown format; use the release of oxkeeper that it runs")]
    Format,
    #[error(transparent)]
    Client(#[from] ClientError),
}

#[derive(Debug, Default, Serialize)]
struct EnsembleViolations {
    /// The members whose reports are included.
    members: Vec<u64>,
    /// The time since which all of these members have been recording.
    since: Option<String>,
    violations: Vec<ClientViolations>,
    lines: Vec<String>,
    /// The reasons why `violations` or `lines` is incomplete.
    problems: Vec<String>,
    warnings: Vec<String>,
}

/// Prints the report. Returns `true` if it is complete.
pub(crate) fn run(args: &AclReportArgs, property: &[String]) -> Result<bool, CommandError> {
    if args.connection.has_chroot() {
        let why = "the report covers the whole tree; remove the chroot from --server";
        return Err(CommandError::Usage(why.to_owned()));
    }
    let config = args.config.clone().or_else(|| args.connection.default_config());
    let connection = args.connection.resolve(config.as_deref(), property)?;
    let timeout = Duration::from_secs(args.timeout);
    let options =
        SurveyOptions { addresses: args.member.iter().cloned().collect(), timeout, confirms_members: false };
    let found = survey::run(&connection, &options).map_err(|error| CommandError::Usage(error.to_string()))?;
    let answers = found.ids().into_iter().map(|id| (id, fetch(&found, id))).collect();
    let mut all = EnsembleViolations::merge(answers);
    all.problems.extend(found.membership_problem());
    let mut out = output::stdout();
    if args.json {
        serde_json::to_writer_pretty(&mut out, &all).map_err(io::Error::from)?;
        writeln!(out)?;
    } else {
        if !args.lines {
            all.print_violations(&mut out)?;
        }
        all.lines.iter().try_for_each(|line| writeln!(out, "{line}"))?;
        all.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
        all.problems.iter().for_each(|problem| eprintln!("incomplete: {problem}"));
    }
    out.flush()?;
    Ok(all.problems.is_empty())
}

fn fetch(found: &MemberSurvey<'_>, id: u64) -> Result<AccessReport, FetchError> {
    let session = found.open(id)?;
    let answer = session.wait(session.client().get(REPORT_PATH, false));
    session.close();
    match answer {
        Ok((Some(data), stat)) if stat == Stat::default() => {
            serde_json::from_slice(&data).map_err(|_| FetchError::Format)
        }
        Ok(_) | Err(ClientError::Refused { code: Code::NoNode, .. }) => Err(FetchError::NoRules),
        Err(ClientError::Refused { code: Code::NoAuth, .. }) => Err(FetchError::NotSuperUser),
        Err(error) => Err(error.into()),
    }
}

impl EnsembleViolations {
    fn merge(answers: BTreeMap<u64, Result<AccessReport, FetchError>>) -> Self {
        let mut all = EnsembleViolations::default();
        let mut rules = None;
        let mut since_ms = None;
        let mut rows: BTreeMap<_, ClientViolations> = BTreeMap::new();
        for (id, answer) in answers {
            let report = match answer {
                Ok(report) => report,
                Err(why) => {
                    all.problems.push(format!("member {id}: {why}"));
                    continue;
                }
            };
            all.members.push(id);
            since_ms = since_ms.max(report.since_ms);
            if *rules.get_or_insert_with(|| report.rules.clone()) != report.rules {
                all.problems
                    .push(format!("member {id}: its rules differ from those of member {}", all.members[0]));
            }
            if report.dropped > 0 {
                let dropped = counted(report.dropped, "request");
                all.problems.push(format!(
                    "member {id}: it had no room to record {dropped}; survey fewer subtrees at a time"
                ));
            }
            for mut new in report.violations {
                let key =
                    (new.row.is_refused, new.row.subtree.clone(), new.client.clone(), new.row.rule.clone());
                if let Some(known) = rows.get(&key) {
                    new.row.count = new.row.count.saturating_add(known.row.count);
                    new.row.permissions |= known.row.permissions;
                }
                rows.insert(key, new);
            }
        }
        all.since = since_ms.map(crate::types::java::rfc3339);
        all.violations = rows.into_values().collect();
        let RuleProposal { lines, omissions, warnings } =
            propose(&rules.unwrap_or_default(), &all.violations);
        all.lines = lines;
        all.warnings = warnings;
        all.problems.extend(omissions);
        all
    }

    fn print_violations(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(
            out,
            "{} from {}{}",
            counted(self.violations.len(), "row"),
            counted(self.members.len(), "member"),
            self.since.as_ref().map(|time| format!(", recorded since {time}")).unwrap_or_default()
        )?;
        for ClientViolations { client, row, .. } in &self.violations {
            writeln!(
                out,
                "{} {} {}: {} in {} ({}, such as {}, from {})",
                sanitize(&row.rule),
                if row.is_refused { "refused" } else { "would refuse" },
                sanitize(client),
                letters(row.permissions),
                sanitize(&row.subtree),
                counted(row.count, "request"),
                sanitize(&row.first_path),
                row.last_address
            )?;
        }
        if !self.lines.is_empty() {
            writeln!(out, "\nProposed lines for zoo.cfg. Each replaces any line with the same key:")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_members_lost_rows_and_other_rules_make_the_report_incomplete() {
        let report = |key: &str, dropped| {
            let rules = [(key.to_owned(), ["sasl:eve".to_owned()].into())].into();
            Ok(AccessReport { rules, violations: Vec::new(), dropped, since_ms: Some(1000 * dropped as i64) })
        };
        let answers = [
            report("access.deny.a", 0),
            Err(FetchError::NoRules),
            report("access.deny.a", 7),
            report("access.deny.b", 0),
        ];
        let all = EnsembleViolations::merge((1..).zip(answers).collect());
        assert_eq!(all.members, [1, 3, 4]);
        assert!(all.since.as_ref().unwrap().starts_with("1970-01-01T00:00:07"));
        assert_eq!(all.problems.len(), 3);
        for (problem, expected) in
            all.problems.iter().zip(["2: it records nothing", "7 requests", "4: its rules differ"])
        {
            assert!(problem.contains(expected), "{problem}");
        }
    }
}

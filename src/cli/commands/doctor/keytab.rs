//! `oxkeeper doctor keytab`, which checks a keytab's file permissions, its principal names and whether its
//! keys match the KDC's.

use std::path::{Path, PathBuf};

use clap::Args;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::enctypes::{WEAK, format_types};
use super::keytab_principal::{KeytabPrincipal, Usage};
use super::report::{DoctorReport, Finding};
use super::tickets::realm_of;
use super::{kdcs, principals};
use crate::auth::reason::Reason;
use crate::config::suggest::nearest;
use crate::host::server_config::qualified;
use crate::kerberos::keytab::{self, Keytab};
use crate::os::secrecy::exposed;

/// Maximum number of principals in a keytab to check.
const MAX_PRINCIPALS: usize = 32;

/// Compare a keytab's principals, key version numbers and encryption types with the KDC
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor keytab")]
pub(crate) struct KeytabArgs {
    /// The keytab to check [default: the keytab in the server's configuration]
    pub file: Option<PathBuf>,
    /// Check only this principal
    #[arg(long)]
    pub principal: Option<String>,
}

/// Checks the keytab and adds the results to `report`.
///
/// # Errors
///
/// Fails if neither the arguments nor the configuration specify a keytab.
pub(crate) fn run(
    args: &KeytabArgs,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let file = args.file.clone().or_else(|| here.server.keytab());
    let file = file.ok_or_else(|| {
        DoctorUsageError("specify a keytab, or use --config with a configuration that sets one".into())
    })?;
    here.check_krb5_conf(report);
    let Some(keytab) = open(&file, report) else { return Ok(()) };
    let names = match &args.principal {
        Some(name) => vec![qualified(name, &here.server)],
        None => keytab.principals(),
    };
    let mut testable = Vec::new();
    for name in report.limit_items(&names, MAX_PRINCIPALS, "principals") {
        check_host_part(name, report);
        let principal =
            KeytabPrincipal { usages: usages(name, here), ..KeytabPrincipal::new(name, &keytab, &file) };
        if principal.keys.is_empty() {
            report_missing_principal(name, &keytab, &file, report);
            continue;
        }
        report.add_fact(name, principal.describe_keys());
        let mut types: Vec<i32> = principal.keys.iter().map(|key| key.enctype).collect();
        types.dedup();
        if types.iter().all(|enctype| WEAK.contains(enctype)) {
            report.add_finding(Finding::error(Doc::WeakKeys, format!("{name}: {}", format_types(&types))));
        }
        if kdcs::are_down(here, realm_of(name)) {
            report.add_finding(kdcs::not_checked(name, realm_of(name)));
        } else {
            testable.push(principal);
        }
    }
    // The rejection of an unused key must not keep the server's own from being tested.
    testable.sort_by_key(|principal| principal.usages.is_empty());
    principals::check(&testable, here, report);
    Ok(())
}

/// Returns what the server needs the principal `name` for. Clients request `zookeeper/<host>` by default.
fn usages(name: &str, here: &DoctorContext) -> Vec<Usage> {
    let sasl = &here.server.settings.quorum.sasl;
    let in_use = [
        Some(&here.server.settings.auth.sasl_serverconfig),
        sasl.enable.then_some(&sasl.server_login_context),
        (sasl.enable && sasl.learner_require).then_some(&sasl.learner_login_context),
    ];
    let usage = |section: Option<&String>| {
        let section = here.server.settings.jaas.as_ref()?.section(section?)?;
        let configured = qualified(&section.kerberos()?.principal?, &here.server);
        configured.eq_ignore_ascii_case(name).then(|| Usage::of_section(section, here))
    };
    let is_default = here.server.settings.jaas.is_none() && name.starts_with("zookeeper/");
    in_use.into_iter().filter_map(usage).chain(is_default.then_some(Usage::Service)).collect()
}

/// Reads a keytab. Adds a finding if it is unreadable, empty or accessible to other users.
pub(crate) fn open(file: &Path, report: &mut DoctorReport) -> Option<Keytab> {
    report.add_fact("keytab", file.display().to_string());
    match keytab::read(file) {
        Ok(keytab) => {
            // No command is offered, because it is unknown which user needs this file.
            if let Some(open) = exposed(file).filter(|_| !report.is_assessed(file)) {
                let what = format!("{} has mode {:o}", file.display(), open.mode);
                let remedy = "let only the user who authenticates with it read it; for a server's keytab, \
                              oxkeeper check <zoo.cfg> prints the command";
                report.add_finding(Finding::warning(Doc::FileOpen, what).with_remedy(remedy));
            }
            if keytab.entries.is_empty() {
                let what = format!("{} contains no keys", file.display());
                report.add_finding(Finding::error(Reason::KrbKeytab, what));
            }
            Some(keytab)
        }
        Err(why) => {
            let what = format!("{}: {why}", file.display());
            let remedy = match file.strip_prefix("~") {
                Ok(rest) => {
                    format!(
                        "~ is expanded only by a shell; use the absolute path instead, as printed by: \
                         echo $HOME/{}",
                        rest.display()
                    )
                }
                Err(_) => format!(
                    "check the file as the user who authenticates with it: ls -l {0} && klist -kte {0}",
                    file.display()
                ),
            };
            report.add_finding(Finding::error(Reason::KrbKeytab, what).with_remedy(remedy));
            None
        }
    }
}

/// Reports a principal whose host part is a literal `_HOST`.
pub(crate) fn check_host_part(name: &str, report: &mut DoctorReport) {
    let (local, _) = name.rsplit_once('@').unwrap_or((name, ""));
    let Some((service, host)) = local.split_once('/') else { return };
    if host == "_HOST" {
        let remedy =
            format!("use {service}/<fully qualified host name in lower case>; hostname -f prints the name");
        let what = format!(
            "{name}: _HOST is substituted only for authentication between servers, never in a \
                 keytab or a Server section"
        );
        report.add_finding(Finding::error(Doc::HostName, what).with_remedy(remedy));
    }
}

/// Reports that the keytab has no key for `name`, and suggests a similar principal if it has one.
pub(crate) fn report_missing_principal(name: &str, keytab: &Keytab, file: &Path, report: &mut DoctorReport) {
    let had = keytab.principals();
    let near = nearest(name, had.iter().map(String::as_str));
    let what = format!("{} has no key for {name}; it contains {}", file.display(), had.join(", "));
    let remedy = match near {
        Some(near) => format!("use principal {near}"),
        None => KeytabPrincipal::new(name, keytab, file).export_remedy(),
    };
    report.add_finding(Finding::error(Reason::KrbKeytab, what).with_remedy(remedy));
}

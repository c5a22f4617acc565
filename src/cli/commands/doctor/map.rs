//! `oxkeeper doctor map <principal>`, which shows rule by rule how a principal is mapped to an ACL id.
//!
//! The mapping is done by the same code that the server uses. This module only prints its steps.

use clap::Args;

use super::DoctorUsageError;
use super::context::DoctorContext;
use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::kerberos::name_policy;

/// Show which ACL id the auth_to_local rules map a principal to
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor map hbase/h1@EXAMPLE.COM")]
pub(crate) struct MapArgs {
    /// Full principal: name@REALM or name/host@REALM
    pub principal: String,
}

/// Maps the principal and adds each step to `report`.
///
/// # Errors
///
/// Fails if the name mapping rules are invalid.
pub(crate) fn run(
    args: &MapArgs,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let policy =
        name_policy(&here.server.settings, &here.server.krb5).map_err(|e| DoctorUsageError(e.to_string()))?;
    let explained = policy.explain(&args.principal);
    report.add_fact("principal", &explained.principal);
    if here.server.config.is_none() {
        report
            .add_fact("rules", "the default rules and any -D properties; pass --config to use the server's");
    }
    report.add_fact("default realm", policy.default_realm().unwrap_or("none"));
    report.add_fact("realms that rules map", explained.mapped_realms.join(", "));
    let others = if policy.allows_other_realms() {
        "accepted; their ids keep the realm unless a rule selects it"
    } else {
        "refused"
    };
    report.add_fact("users of other realms", others);
    for (rule, became) in &explained.tried {
        report.add_fact(rule, became.to_string());
    }
    match &explained.outcome {
        Ok(id) => report.add_fact("ACL id", format!("sasl:{id}")),
        Err(refusal) => {
            let what = format!("{}: {}", args.principal, refusal.detail);
            let finding = Finding::error(refusal.reason, what);
            report.add_finding(
                match allowed_realms_remedy(refusal.reason, &args.principal, explained.mapped_realms) {
                    Some(remedy) => finding.with_remedy(remedy),
                    None => finding,
                },
            );
        }
    }
    Ok(())
}

/// Returns the `zoo.cfg` line that would admit `principal`, if it was refused because of its realm.
fn allowed_realms_remedy(reason: Reason, principal: &str, mut realms: Vec<String>) -> Option<String> {
    if reason != Reason::NameRealm {
        return None;
    }
    let (_, realm) = principal.rsplit_once('@')?;
    realms.push(realm.to_owned());
    Some(format!("if you trust {realm}, set in zoo.cfg: kerberos.allowedRealms={}", realms.join(",")))
}

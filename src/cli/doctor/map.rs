//! `oxkeeper doctor map <principal>`, which shows rule by rule how a principal is mapped to an ACL id.
//!
//! The mapping is done by the same code that the server uses. This module only prints its steps.

use clap::Args;

use super::Usage;
use super::context::DoctorContext;
use super::report::{Finding, Report};
use crate::auth::names::NamePolicy;
use crate::auth::reason::Reason;

/// Show which ACL id the auth_to_local rules map a principal to
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor map hbase/h1@EXAMPLE.COM --config /etc/oxkeeper/zoo.cfg")]
pub struct MapArgs {
    /// Full principal: name@REALM or name/host@REALM
    pub principal: String,
}

/// Maps the principal and adds each step to `report`.
///
/// # Errors
///
/// Fails if the name mapping rules are invalid.
pub fn run(args: &MapArgs, here: &DoctorContext, report: &mut Report) -> Result<(), Usage> {
    let realm = here.krb5.default_realm();
    let policy = NamePolicy::new(&here.settings.auth, realm).map_err(|e| Usage(e.to_string()))?;
    let explained = policy.explain(&args.principal);
    report.fact("principal", &explained.principal);
    report.fact("default realm", realm.unwrap_or("none"));
    report.fact("realms that rules map", explained.mapped_realms.join(", "));
    let others = if policy.takes_other_realms() { "accepted, with the full principal as their id" } else { "refused" };
    report.fact("users of other realms", others);
    for (rule, became) in &explained.tried {
        report.fact(rule, became.to_string());
    }
    match &explained.outcome {
        Ok(id) => report.fact("ACL id", format!("sasl:{id}")),
        Err(refusal) => {
            let what = format!("{}: {}", args.principal, refusal.detail);
            let finding = Finding::error(refusal.reason, what);
            report.find(match cure(refusal.reason, &args.principal, explained.mapped_realms) {
                Some(cure) => finding.cure(cure),
                None => finding,
            });
        }
    }
    Ok(())
}

/// Returns the `zoo.cfg` line that would admit `principal`, if it was refused because of its realm.
fn cure(reason: Reason, principal: &str, mut realms: Vec<String>) -> Option<String> {
    if reason != Reason::NameRealm {
        return None;
    }
    let (_, realm) = principal.rsplit_once('@')?;
    realms.push(realm.to_owned());
    Some(format!(
        "if you trust {realm}, set in zoo.cfg: kerberos.allowedRealms={}",
        realms.join(",")
    ))
}

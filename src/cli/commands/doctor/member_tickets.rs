//! Requests the tickets that a member needs for its peers, with the server's own code.
//!
//! A member that can log in may still get none of them, for example if `krb5.conf` maps their hosts to another realm.

use super::context::DoctorContext;
use super::keytab_principal::KeytabPrincipal;
use super::report::{DoctorReport, Finding};
use crate::host::server_config::qualified;
use crate::kerberos::keytab_of;
use crate::kerberos::quorum::learner_login;

const REMEDY: &str = "check quorum.auth.kerberos.servicePrincipal and [domain_realm] in krb5.conf; the KDC must know \
     that principal, and if it requires pre-authentication, so must this member's";

/// Adds a result for each other member. This logs in again, so it needs the member's key to be among `accepted`.
pub(super) fn check(accepted: &[&KeytabPrincipal], here: &DoctorContext, report: &mut DoctorReport) {
    let quorum = &here.server.settings.quorum;
    let section =
        here.server.settings.jaas.as_ref().and_then(|jaas| jaas.section(&quorum.sasl.learner_login_context));
    let is_used = quorum.sasl.enable && quorum.sasl.learner_require;
    let Some(options) = section.filter(|_| is_used).and_then(|section| section.kerberos()) else { return };
    let is_own = |principal: &&KeytabPrincipal| {
        keytab_of(&options).as_ref() == Some(&principal.file)
            && options
                .principal
                .as_ref()
                .is_some_and(|name| qualified(name, &here.server).eq_ignore_ascii_case(&principal.name))
    };
    let Some(Ok(Some(login))) = accepted.iter().any(is_own).then(|| learner_login(&here.server.settings))
    else {
        let why =
            format!("not checked: they need a login with the section {}", quorum.sasl.learner_login_context);
        return report.add_skipped("tickets for the other members", why);
    };
    let others = quorum.ensemble.members.iter().filter(|(id, _)| Some(**id) != quorum.my_id);
    let hosts =
        others.flat_map(|(id, member)| member.addresses.iter().map(move |address| (id, &address.host)));
    let results: Vec<_> = hosts.map(|(id, host)| (id, login.begin(host).map(drop))).collect();
    // A single failure may concern a member that has been retired.
    let has_any = results.iter().any(|(_, result)| result.is_ok());
    for (id, result) in results {
        let label = format!("ticket for server.{id}");
        let Err(refusal) = result else {
            report.add_fact(label, "issued; only that member can test its keytab");
            continue;
        };
        let what = format!("{label}: {}", refusal.detail);
        let finding = if has_any {
            Finding::warning(refusal.reason, what)
        } else {
            Finding::error(refusal.reason, what)
        };
        report.add_finding(finding.with_remedy(REMEDY));
    }
}

//! Tests the principals of keytabs at the KDC, by authenticating as each and by decrypting a ticket for each.
//!
//! With Active Directory, neither result implies the other. A name can authenticate if it is an account's user
//! principal name (UPN), and the KDC issues tickets for it if it is a service principal name (SPN).

use super::codes::Doc;
use super::context::DoctorContext;
use super::keytab_principal::{KeytabPrincipal, Usage};
use super::report::{DoctorReport, Finding, KeyProof};
use super::tickets::{DoctorTickets, LoginOutcome};
use super::{login_details, member_tickets};
use crate::auth::reason::Reason;
use crate::kerberos::TicketKey;
use crate::kerberos::kdc::code;
use crate::kerberos::keytab::enctype_name;
use crate::kerberos::krb5_ffi::KrbError;
use crate::kerberos::krb5_ffi::enctypes::EnctypeList;

/// Tests `principals`, and adds the results to `report`.
pub(super) fn check(principals: &[KeytabPrincipal], here: &DoctorContext, report: &mut DoctorReport) {
    let mut tickets = DoctorTickets::of_user();
    // All logins come first, because an SPN can be tested only with another principal's ticket.
    let mut logins = Vec::new();
    let mut accepted = Vec::new();
    for principal in principals {
        let login = tickets.log_in(&principal.name, &principal.file);
        if matches!(login, LoginOutcome::Accepted { .. }) {
            report.add_findings(login_details::key_expiry(principal, here, &mut tickets));
            accepted.push(principal);
        }
        logins.push(login);
    }
    for (principal, login) in principals.iter().zip(logins) {
        let ticket =
            principal.requested_name().and_then(|service| tickets.request(&service, &principal.keys));
        report_login(principal, &login, ticket.as_ref(), here, report);
        // A principal that only authenticates needs no key for tickets that nobody requests.
        if !principal.usages.is_empty() && !principal.usages.contains(&Usage::Service) {
            continue;
        }
        if !is_decrypted(ticket.as_ref())
            && let Some(finding) = wrong_case(principal, &tickets)
        {
            report.add_finding(finding);
            continue;
        }
        match ticket {
            Some(Ok(key)) if key.is_held => {
                let value = format!("the keytab decrypts them ({})", enctype_name(key.enctype));
                report.add_fact(format!("{} tickets", principal.name), value);
                report.add_proof(KeyProof::Decryption);
                let is_service = principal.usages.contains(&Usage::Service);
                report.add_findings(forbidden_type(&principal.name, key, here).filter(|_| is_service));
            }
            Some(Ok(key)) => report.add_finding(principal.undecryptable(key)),
            Some(Err(error)) => report_refused_ticket(principal, &error, report),
            None => {}
        }
    }
    member_tickets::check(if tickets.has_rejection() { &[] } else { &accepted }, here, report);
}

/// The KDC chooses a ticket's type without knowing the server's `krb5.conf`, which may forbid it.
pub(super) fn forbidden_type(service: &str, key: TicketKey, here: &DoctorContext) -> Option<Finding> {
    let permitted = EnctypeList::Permitted.types()?;
    (here.server.config.is_some() && !permitted.contains(&key.enctype)).then(|| {
        let name = enctype_name(key.enctype);
        let what = format!("{service}: the KDC encrypts its tickets with {name}, which krb5.conf does not permit");
        let remedy = "give the principal only keys of the types in permitted_enctypes, or add that type there and restart the server";
        Finding::error(Reason::KrbEnctype, what).with_remedy(remedy)
    })
}

fn is_decrypted(ticket: Option<&Result<TicketKey, KrbError>>) -> bool {
    matches!(ticket, Some(Ok(key)) if key.is_held)
}

fn report_login(
    principal: &KeytabPrincipal,
    login: &LoginOutcome,
    ticket: Option<&Result<TicketKey, KrbError>>,
    here: &DoctorContext,
    report: &mut DoctorReport,
) {
    let key = format!("{} key", principal.name);
    match login {
        LoginOutcome::Accepted { issued_to } => {
            report.add_fact(key, "matches the KDC's key");
            report.add_proof(KeyProof::Login);
            report.add_findings(renamed(principal, issued_to, here));
        }
        LoginOutcome::NotTried => {
            report.add_skipped(
                key,
                "not presented after the rejection of another key, which could lock the account",
            );
        }
        LoginOutcome::Failed(error) if error.kdc_code() == Some(code::CLIENT_UNKNOWN) => {
            report_unknown_client(principal, ticket, here, report);
        }
        LoginOutcome::Failed(error) => report.add_finding(login_details::failure(principal, error, here)),
    }
}

fn renamed(principal: &KeytabPrincipal, issued_to: &String, here: &DoctorContext) -> Option<Finding> {
    let is_admitted = issued_to.eq_ignore_ascii_case(&principal.name)
        || here.server.settings.quorum.sasl.allowed_principals.contains(issued_to);
    (principal.usages.contains(&Usage::Member) && !is_admitted).then(|| {
        Finding::error(
            Doc::PrincipalRenamed,
            format!("{}: the ticket is issued to {issued_to}", principal.name),
        )
    })
}

fn report_unknown_client(
    principal: &KeytabPrincipal,
    ticket: Option<&Result<TicketKey, KrbError>>,
    here: &DoctorContext,
    report: &mut DoctorReport,
) {
    let name = &principal.name;
    let must_log_in = principal.usages.iter().any(|usage| *usage != Usage::Service);
    match ticket {
        Some(Ok(_)) if must_log_in => {
            let what = format!("{name}: the KDC knows it only as a service, so it cannot authenticate");
            let remedy = format!("in Active Directory, set the account's userPrincipalName to {name}");
            report.add_finding(Finding::error(Doc::PrincipalUnknown, what).with_remedy(remedy));
        }
        Some(Ok(_)) => {
            report.add_fact(
                format!("{name} at the KDC"),
                "a service principal name, which cannot authenticate",
            );
        }
        None if name.contains('/') && !must_log_in => {
            let what = format!("{name}: the KDC does not know it as a client, but may know it as a service");
            let remedy = "run kinit as any user, and repeat this command";
            report.add_finding(Finding::warning(Doc::PrincipalUnknown, what).with_remedy(remedy));
        }
        Some(Err(_)) | None => report.add_finding(login_details::unknown_principal(name, here)),
    }
}

/// Returns a finding if the principal works, but in another spelling than the one that clients request.
fn wrong_case(principal: &KeytabPrincipal, tickets: &DoctorTickets) -> Option<Finding> {
    let requested = principal.requested_name().filter(|name| *name != principal.name)?;
    let what = format!(
        "{}: clients request the host name in lower case, and this KDC distinguishes case",
        principal.name
    );
    is_decrypted(tickets.request(&principal.name, &principal.keys).as_ref())
        .then(|| Finding::error(Doc::HostName, what).with_remedy(requested))
}

fn report_refused_ticket(principal: &KeytabPrincipal, error: &KrbError, report: &mut DoctorReport) {
    if principal.usages.contains(&Usage::Service) {
        report.add_finding(refused_ticket(&principal.name, error));
    } else {
        report.add_fact(format!("{} tickets", principal.name), format!("not issued: {error}"));
    }
}

/// Describes why there is no ticket for `service`.
pub(super) fn refused_ticket(service: &str, error: &KrbError) -> Finding {
    let what = format!("requesting a ticket for {service}: {error}");
    match error.kdc_code() {
        Some(code::SERVICE_UNKNOWN) => {
            Finding::error(Reason::KrbWrongService, what).with_remedy(creation_remedy(service))
        }
        Some(code::ENCTYPE_UNSUPPORTED) => Finding::error(Reason::KrbEnctype, what),
        Some(_) => Finding::error(Doc::KdcRefuses, what),
        None => Finding::unanswered(what),
    }
}

pub(super) fn creation_remedy(service: &str) -> String {
    let spn = service.rsplit_once('@').map_or(service, |(local, _)| local);
    format!(
        "create the service (MIT: kadmin.local -q 'addprinc -randkey {service}'; Active Directory: setspn -S {spn} \
         <account>), and put its keys into the server's keytab"
    )
}

//! Tests the principals of keytabs at the KDC, by authenticating as each and by decrypting a ticket for each.
//!
//! With Active Directory, neither result implies the other. A name can authenticate if it is an account's user
//! principal name (UPN), and the KDC issues tickets for it if it is a service principal name (SPN).

use std::path::{Path, PathBuf};

use super::codes::Doc;
use super::context::DoctorContext;
use super::login_details;
use super::report::{DoctorReport, Finding};
use super::tickets::{DoctorTickets, LoginOutcome};
use crate::auth::reason::Reason;
use crate::config::jaas::JaasSection;
use crate::kerberos::TicketKey;
use crate::kerberos::kdc::code;
use crate::kerberos::keytab::{Keytab, KeytabEntry, enctype_name};
use crate::kerberos::krb5_ffi::KrbError;

/// What a principal is known to be needed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Service,
    Client,
    /// A client whose name the other members check.
    Member,
}

impl Usage {
    pub(super) fn of_section(section: &JaasSection, here: &DoctorContext) -> Usage {
        let sasl = &here.settings.quorum.sasl;
        let servers = [&here.settings.auth.sasl_serverconfig, &sasl.server_login_context];
        if servers.contains(&&section.name) || section.name.ends_with("Server") {
            Usage::Service
        } else if section.name == sasl.learner_login_context {
            Usage::Member
        } else {
            Usage::Client
        }
    }
}

/// A principal with its keys from one keytab.
pub(super) struct KeytabPrincipal {
    /// Includes the realm.
    pub name: String,
    pub file: PathBuf,
    pub keys: Vec<KeytabEntry>,
    pub usages: Vec<Usage>,
}

/// Tests `principals`, and adds the results to `report`.
pub(super) fn check(principals: &[KeytabPrincipal], here: &DoctorContext, report: &mut DoctorReport) {
    let mut tickets = DoctorTickets::of_user();
    // All logins come first, because an SPN can be tested only with another principal's ticket.
    let mut logins = Vec::new();
    for principal in principals {
        let login = tickets.log_in(&principal.name, &principal.file);
        if matches!(login, LoginOutcome::Accepted { .. }) {
            report.add_findings(login_details::key_expiry(principal, here, &mut tickets));
        }
        logins.push(login);
    }
    for (principal, login) in principals.iter().zip(logins) {
        let ticket =
            principal.requested_name().and_then(|service| tickets.request(&service, &principal.keys));
        principal.report_login(&login, ticket.as_ref(), here, report);
        if !is_decrypted(ticket.as_ref())
            && let Some(finding) = principal.wrong_case(&tickets)
        {
            report.add_finding(finding);
            continue;
        }
        match ticket {
            Some(Ok(key)) if key.is_held => {
                let value = format!("the keytab decrypts them ({})", enctype_name(key.enctype));
                report.add_fact(format!("{} tickets", principal.name), value);
            }
            Some(Ok(key)) => report.add_finding(principal.undecryptable(key)),
            Some(Err(error)) => principal.report_refused_ticket(&error, report),
            None => {}
        }
    }
}

fn is_decrypted(ticket: Option<&Result<TicketKey, KrbError>>) -> bool {
    matches!(ticket, Some(Ok(key)) if key.is_held)
}

impl KeytabPrincipal {
    pub(super) fn new(name: &str, keytab: &Keytab, file: &Path) -> KeytabPrincipal {
        let keys = keytab.entries.iter().filter(|entry| entry.principal() == name).cloned().collect();
        KeytabPrincipal { name: name.to_owned(), file: file.to_owned(), keys, usages: Vec::new() }
    }

    /// Returns the name that clients request tickets for, if the principal has a host.
    fn requested_name(&self) -> Option<String> {
        let (local, realm) = self.name.rsplit_once('@')?;
        let (service, host) = local.split_once('/')?;
        Some(format!("{service}/{}@{realm}", host.to_lowercase()))
    }

    pub(super) fn describe_keys(&self) -> String {
        let describe = |key: &KeytabEntry| format!("kvno {} {}", key.kvno, enctype_name(key.enctype));
        self.keys.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn export_remedy(&self) -> String {
        format!(
            "export the keytab again (MIT: kadmin.local -q 'ktadd -norandkey -k {} {}'; Active Directory: ktpass or \
             ktutil with the current password; FusionInsight and MRS: download the user's credentials again)",
            self.file.display(),
            self.name
        )
    }

    fn report_login(
        &self,
        login: &LoginOutcome,
        ticket: Option<&Result<TicketKey, KrbError>>,
        here: &DoctorContext,
        report: &mut DoctorReport,
    ) {
        let key = format!("{} key", self.name);
        match login {
            LoginOutcome::Accepted { issued_to } => {
                report.add_fact(key, "matches the KDC's key");
                report.add_findings(self.renamed(issued_to, here));
            }
            LoginOutcome::NotTried => {
                report.add_skipped(
                    key,
                    "not presented after the rejection of another key, which could lock the account",
                );
            }
            LoginOutcome::Failed(error) if error.kdc_code() == Some(code::CLIENT_UNKNOWN) => {
                self.report_unknown_client(ticket, here, report);
            }
            LoginOutcome::Failed(error) => report.add_finding(login_details::failure(self, error, here)),
        }
    }

    fn renamed(&self, issued_to: &String, here: &DoctorContext) -> Option<Finding> {
        let is_admitted = issued_to.eq_ignore_ascii_case(&self.name)
            || here.settings.quorum.sasl.allowed_principals.contains(issued_to);
        (self.usages.contains(&Usage::Member) && !is_admitted).then(|| {
            Finding::error(
                Doc::PrincipalRenamed,
                format!("{}: the ticket is issued to {issued_to}", self.name),
            )
        })
    }

    fn report_unknown_client(
        &self,
        ticket: Option<&Result<TicketKey, KrbError>>,
        here: &DoctorContext,
        report: &mut DoctorReport,
    ) {
        let name = &self.name;
        let must_log_in = self.usages.iter().any(|usage| *usage != Usage::Service);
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
                let what =
                    format!("{name}: the KDC does not know it as a client, but may know it as a service");
                let remedy = "run kinit as any user, and repeat this command";
                report.add_finding(Finding::warning(Doc::PrincipalUnknown, what).with_remedy(remedy));
            }
            Some(Err(_)) | None => report.add_finding(login_details::unknown_principal(name, here)),
        }
    }

    /// Returns a finding if the principal works, but in another spelling than the one that clients request.
    fn wrong_case(&self, tickets: &DoctorTickets) -> Option<Finding> {
        let requested = self.requested_name().filter(|name| *name != self.name)?;
        let what = format!(
            "{}: clients request the host name in lower case, and this KDC distinguishes case",
            self.name
        );
        is_decrypted(tickets.request(&self.name, &self.keys).as_ref())
            .then(|| Finding::error(Doc::HostName, what).with_remedy(requested))
    }

    fn report_refused_ticket(&self, error: &KrbError, report: &mut DoctorReport) {
        if self.usages.contains(&Usage::Service) {
            report.add_finding(refused_ticket(&self.name, error));
        } else {
            report.add_fact(format!("{} tickets", self.name), format!("not issued: {error}"));
        }
    }

    /// Describes a ticket that none of the keys decrypts.
    pub(super) fn undecryptable(&self, key: TicketKey) -> Finding {
        let version = key.kvno.map_or_else(|| "no kvno".to_owned(), |kvno| format!("kvno {kvno}"));
        let what = format!(
            "{}: the KDC encrypts its tickets with {version} {}, but the keytab has {}",
            self.name,
            enctype_name(key.enctype),
            self.describe_keys()
        );
        let same_type: Vec<_> = self.keys.iter().filter(|entry| entry.enctype == key.enctype).collect();
        if same_type.is_empty() {
            return Finding::error(Reason::KrbNoKey, what).with_remedy(format!(
                "in Active Directory, set the account's msDS-SupportedEncryptionTypes to 24, which selects AES; \
                 otherwise {}",
                self.export_remedy()
            ));
        }
        let has_version = same_type.iter().any(|entry| key.kvno.is_none_or(|kvno| kvno == entry.kvno));
        let reason = if has_version { Reason::KrbWrongKey } else { Reason::KrbNoKey };
        Finding::error(reason, what).with_remedy(self.export_remedy())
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
        None => Finding::warning(Doc::NotChecked, what).with_remedy("oxkeeper doctor kerberos"),
    }
}

pub(super) fn creation_remedy(service: &str) -> String {
    let spn = service.rsplit_once('@').map_or(service, |(local, _)| local);
    format!(
        "create the service (MIT: kadmin.local -q 'addprinc -randkey {service}'; Active Directory: setspn -S {spn} \
         <account>), and put its keys into the server's keytab"
    )
}

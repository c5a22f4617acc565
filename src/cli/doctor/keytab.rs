//! `oxkeeper doctor keytab`, which checks a keytab's file permissions, its principal names and whether its
//! keys match the KDC's.
//!
//! To compare keys, the check requests an initial ticket. The KDC encrypts its reply with its own copy of the
//! principal's key, so the keys match if a key from the keytab decrypts the reply.
//!
//! # Invariants
//!
//! * A key never leaves this process and is never printed.
//! * Pre-authentication is attempted at most once per principal, because the KDC may count a wrong key as a
//!   failed login.

use std::path::{Path, PathBuf};

use clap::Args;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::enctypes::{ALL, WEAK, format_types, permitted};
use super::kdc::{Kdc, now};
use super::kdcs;
use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::cli::output::counted;
use crate::config::suggest::nearest;
use crate::kerberos::kdc::{AsReply, AsRequest, KdcError, KdcResponse, TicketTimes, error_text};
use crate::kerberos::keytab::{self, Keytab, KeytabEntry, enctype_name};
use crate::kerberos::krb5_ffi;
use crate::os::secrecy::exposed;

/// A warning is reported if a key expires within this many days.
const WARN_DAYS: i64 = 30;
/// Maximum number of principals in a keytab to check.
const MAX_PRINCIPALS: usize = 32;
const DAY_S: i64 = 86_400;

/// Compare a keytab's principals, key version numbers and encryption types with the KDC
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor keytab --config /etc/oxkeeper/zoo.cfg")]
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
    let file = args.file.clone().or_else(|| here.keytab());
    let file = file.ok_or_else(|| {
        DoctorUsageError("specify a keytab, or use --config with a configuration that sets one".into())
    })?;
    here.check_krb5_conf(report);
    let Some(keytab) = open(&file, report) else { return Ok(()) };
    let names = match &args.principal {
        Some(name) => vec![qualified(name, here)],
        None => keytab.principals(),
    };
    for name in report.limit_items(&names, MAX_PRINCIPALS, "principals") {
        let entries: Vec<&KeytabEntry> = keytab.entries.iter().filter(|e| e.principal() == *name).collect();
        if entries.is_empty() {
            report_missing_principal(name, &keytab, &file, report);
        } else {
            let held: Vec<String> =
                entries.iter().map(|e| format!("kvno {} {}", e.kvno, enctype_name(e.enctype))).collect();
            report.add_fact(name, held.join(", "));
        }
        check_host_part(name, report);
        if !entries.is_empty() && entries.iter().all(|e| WEAK.contains(&e.enctype)) {
            report.add_finding(Finding::error(
                Doc::WeakKeys,
                format!("{name}: {}", format_types(&types(&entries))),
            ));
        }
        if let Some(account) = account_of(name, &keytab, here) {
            report.add_fact(
                format!("{name} at the KDC"),
                format!("a service principal name of the account {account}, which is used to authenticate"),
            );
            continue;
        }
        check_against_kdc(name, &entries, &file, here, report);
    }
    Ok(())
}

/// Returns the Active Directory account that the service principal `name` belongs to.
///
/// In Active Directory, a service principal name cannot authenticate as a client. It shares the keys of its
/// account, which appears in the same keytab. Returns `None` if there is no such account, or if the KDC knows
/// `name` itself.
pub(crate) fn account_of(name: &str, keytab: &Keytab, here: &DoctorContext) -> Option<String> {
    let (local, realm) = name.rsplit_once('@')?;
    let mut accounts =
        keytab.principals_sharing_key(name).into_iter().filter(|other| !other.contains('/')).peekable();
    accounts.peek()?;
    let kdc = kdcs::find(here, realm).filter(|_| local.contains('/'))?;
    let knows = |name: &str| kdc.knows(name.rsplit_once('@').map_or(name, |(local, _)| local), realm);
    (knows(name) == Some(false)).then(|| accounts.find(|other| knows(other) == Some(true)))?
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

/// Reports a principal whose host part no client would request: a literal `_HOST`, or a name with upper-case
/// letters.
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
    } else if host.chars().any(char::is_uppercase) {
        let remedy = format!("{service}/{}", host.to_lowercase());
        let what = format!(
            "{name}: clients request the host name in lower case, and principal names are case-sensitive"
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
        None => format!("on the KDC, run: kadmin.local -q 'ktadd -norandkey -k {} {name}'", file.display()),
    };
    report.add_finding(Finding::error(Reason::KrbKeytab, what).with_remedy(remedy));
}

fn types(entries: &[&KeytabEntry]) -> Vec<i32> {
    let mut types: Vec<i32> = entries.iter().map(|e| e.enctype).collect();
    types.dedup();
    types
}

/// Appends the default realm to `name` if it has no realm.
pub(crate) fn qualified(name: &str, here: &DoctorContext) -> String {
    match (name.contains('@'), here.krb5.default_realm()) {
        (false, Some(realm)) => format!("{name}@{realm}"),
        _ => name.to_owned(),
    }
}

/// Checks a principal and its keys against the KDC.
fn check_against_kdc(
    name: &str,
    entries: &[&KeytabEntry],
    file: &Path,
    here: &DoctorContext,
    report: &mut DoctorReport,
) {
    let Some((local, realm)) = name.rsplit_once('@') else { return };
    let Some(kdc) = kdcs::find(here, realm) else {
        if kdcs::located_by_dns(here, realm) {
            return check_with_library(name, file, report);
        }
        let what = format!("{name}: the keys were not compared, because no KDC of {realm} answers");
        return report.add_finding(
            Finding::warning(Doc::KdcUnreachable, what)
                .with_remedy(format!("oxkeeper doctor kerberos --realm {realm}")),
        );
    };
    let (permitted, _) = permitted(&here.krb5);
    let look = PrincipalCheck { name, local, realm, entries, file, kdc, permitted };
    // Start without pre-authentication. If the KDC requires it, it replies with error 25
    // (`KDC_ERR_PREAUTH_REQUIRED`) and lists the encryption types of the principal's keys.
    let answer = look.request_tgt(None, &look.permitted);
    match answer {
        Ok(KdcResponse::Error(error)) if error.code == 25 => look.preauthenticate(&error, report),
        Ok(KdcResponse::Error(error)) => look.report_kdc_error(&error, report),
        Ok(KdcResponse::Reply(reply)) => look.compare_keys(&reply, report),
        Err(why) => report.add_finding(Finding::warning(Doc::KdcUnreachable, format!("{name}: {why}"))),
    }
}

/// Tries a key through libkrb5, which gives fewer details but can locate KDCs through DNS.
fn check_with_library(name: &str, file: &Path, report: &mut DoctorReport) {
    match krb5_ffi::login(name, file) {
        Ok(_) => report.add_fact(format!("{name} key"), "matches the KDC's key"),
        Err(why) if why.is_wrong_key() => {
            report.add_finding(Finding::error(Doc::KeytabStale, format!("{name}: {why}")))
        }
        Err(why) => report.add_finding(
            Finding::warning(Doc::NotChecked, format!("{name}: the keys were not compared: {why}"))
                .with_remedy("pass a --krb5-conf that lists a KDC of the realm"),
        ),
    }
}

/// Compares one principal's keytab entries with the KDC.
struct PrincipalCheck<'a> {
    name: &'a str,
    /// The principal without its realm.
    local: &'a str,
    realm: &'a str,
    entries: &'a [&'a KeytabEntry],
    file: &'a Path,
    kdc: Kdc,
    permitted: Vec<i32>,
}

impl PrincipalCheck<'_> {
    fn request_tgt(
        &self,
        proof: Option<(&KeytabEntry, i64)>,
        enctypes: &[i32],
    ) -> Result<KdcResponse, String> {
        self.request_ticket(&format!("krbtgt/{}", self.realm), proof, enctypes)
    }

    fn request_ticket(
        &self,
        service: &str,
        proof: Option<(&KeytabEntry, i64)>,
        enctypes: &[i32],
    ) -> Result<KdcResponse, String> {
        let question =
            AsRequest { client: self.local, service, realm: self.realm, enctypes, preauth: proof, filler: 0 };
        self.kdc.ask(&question)
    }

    /// Returns the remedy that tells the operator to export the keytab again.
    fn export_remedy(&self) -> String {
        format!(
            "export the keytab again on the KDC: kadmin.local -q 'ktadd -norandkey -k {} {}' \
             (FusionInsight and MRS: download the user's credentials again)",
            self.file.display(),
            self.name
        )
    }

    /// Repeats the request with pre-authentication, using the newest key whose type both the KDC and this
    /// machine support.
    fn preauthenticate(&self, error: &KdcError, report: &mut DoctorReport) {
        report.add_fact(format!("{} at the KDC", self.name), format_types(&error.enctypes));
        let fits =
            |e: &&&KeytabEntry| error.enctypes.contains(&e.enctype) && self.permitted.contains(&e.enctype);
        let best = self.entries.iter().filter(fits).max_by_key(|e| e.kvno);
        let Some(key) = best else {
            if self.entries.is_empty() {
                return;
            }
            let what = format!(
                "{}: the KDC has keys of type {}, but the keytab has {}",
                self.name,
                format_types(&error.enctypes),
                format_types(&types(self.entries))
            );
            return report
                .add_finding(Finding::error(Reason::KrbNoKey, what).with_remedy(self.export_remedy()));
        };
        match self.request_tgt(Some((key, error.time)), &[key.enctype]) {
            Ok(KdcResponse::Reply(reply)) => self.compare_keys(&reply, report),
            // Error 24 is `KDC_ERR_PREAUTH_FAILED`: the key differs from the KDC's.
            Ok(KdcResponse::Error(error)) if error.code == 24 => {
                let what = format!(
                    "{}: the KDC rejects the keytab's key (kvno {} {})",
                    self.name,
                    key.kvno,
                    enctype_name(key.enctype)
                );
                report.add_finding(Finding::error(Doc::KeytabStale, what).with_remedy(self.export_remedy()));
            }
            Ok(KdcResponse::Error(error)) => self.report_kdc_error(&error, report),
            Err(why) => {
                report.add_finding(Finding::warning(Doc::KdcUnreachable, format!("{}: {why}", self.name)));
            }
        }
    }

    /// Reports a KDC error other than a failed pre-authentication.
    fn report_kdc_error(&self, error: &KdcError, report: &mut DoctorReport) {
        let what = format!("{}: {} ({})", self.name, error_text(error.code), error.code);
        // The codes are from RFC 4120: 6 is an unknown client, 14 an unsupported encryption type, 18 revoked
        // credentials, 23 an expired password and 37 clock skew.
        match error.code {
            6 => report_unknown_principal(self.name, &self.kdc, report),
            14 => self.report_no_common_enctype(report),
            18 => report.add_finding(Finding::error(Doc::PrincipalLocked, what).with_remedy(format!(
                "on the KDC, run: kadmin.local -q 'modprinc -unlock +allow_tix {}'",
                self.name
            ))),
            23 => report.add_finding(Finding::error(Doc::KeyExpired, what).with_remedy(format!(
                "on the KDC, run kadmin.local -q 'modprinc -pwexpire never {}', or change the password \
                 and then {}; for jobs, use a service account whose password does not expire \
                 (FusionInsight and MRS: a user of type Machine-Machine)",
                self.name,
                self.export_remedy()
            ))),
            37 => report.add_finding(Finding::error(Reason::KrbSkew, what)),
            _ => report.add_finding(Finding::error(Doc::KdcRefuses, what)),
        }
    }

    /// Reports that there is no common encryption type. Each type is offered to the KDC separately, so that
    /// the finding can list the KDC's types next to those of this machine and the keytab.
    fn report_no_common_enctype(&self, report: &mut DoctorReport) {
        let has = |e: &i32| match self.request_tgt(None, &[*e]) {
            Ok(KdcResponse::Error(error)) => error.code != 14,
            Ok(KdcResponse::Reply(_)) => true,
            Err(_) => false,
        };
        let kdc: Vec<i32> = ALL.into_iter().filter(has).collect();
        let keytab = types(self.entries);
        let common: Vec<i32> =
            kdc.iter().copied().filter(|e| self.permitted.contains(e) && keytab.contains(e)).collect();
        let what = format!(
            "{}: this machine allows {}; the KDC has keys of type {}; the keytab has {}; in common: {}",
            self.name,
            format_types(&self.permitted),
            format_types(&kdc),
            format_types(&keytab),
            format_types(&common)
        );
        let strong: Vec<i32> = kdc.iter().copied().filter(|e| !WEAK.contains(e)).collect();
        let remedy = match strong.as_slice() {
            [] => format!(
                "create AES keys on the KDC (kadmin.local -q 'cpw -randkey {}'), then {}",
                self.name,
                self.export_remedy()
            ),
            strong => format!(
                "set in [libdefaults] of krb5.conf: permitted_enctypes = {}",
                format_types(strong).replace(", ", " ")
            ),
        };
        report.add_finding(Finding::error(Reason::KrbEnctype, what).with_remedy(remedy));
    }

    /// Tries to decrypt the KDC's reply with each key in the keytab, and reports the mismatch if none works.
    fn compare_keys(&self, reply: &AsReply, report: &mut DoctorReport) {
        if let Some(times) = self.entries.iter().find_map(|entry| reply.decrypt(entry)) {
            return self.check_key_expiry(times, report);
        }
        let (kvno, enctype) = self.kdc_key_version(reply);
        let number = kvno.map_or_else(|| "no kvno".to_owned(), |k| format!("kvno {k}"));
        let has = format!("{number} {}", enctype_name(enctype));
        report.add_fact(format!("{} at the KDC", self.name), &has);
        if self.entries.is_empty() {
            return;
        }
        let held: Vec<String> =
            self.entries.iter().map(|e| format!("kvno {} {}", e.kvno, enctype_name(e.enctype))).collect();
        let what = format!("{}: the KDC has {has}, but the keytab has {}", self.name, held.join(", "));
        // If the keytab has an entry with the same version and type, the key itself is wrong. Otherwise the
        // key is missing.
        let same = |e: &&&KeytabEntry| e.enctype == enctype && kvno.is_none_or(|k| k == e.kvno);
        let reason = match self.entries.iter().find(same) {
            Some(_) => Reason::KrbWrongKey,
            None => Reason::KrbNoKey,
        };
        report.add_finding(Finding::error(reason, what).with_remedy(self.export_remedy()));
    }

    /// Returns the version number and encryption type of the principal's key at the KDC.
    ///
    /// The MIT KDC omits the version number from the client's part of a reply, but includes it in tickets. If
    /// `reply` has no version number, this function therefore requests a ticket with the principal itself as
    /// the service.
    fn kdc_key_version(&self, reply: &AsReply) -> (Option<u32>, i32) {
        if reply.client_kvno.is_some() {
            return (reply.client_kvno, reply.client_enctype);
        }
        match self.request_ticket(self.local, None, &self.permitted) {
            Ok(KdcResponse::Reply(own)) => (own.service_kvno, own.service_enctype),
            _ => (None, reply.client_enctype),
        }
    }

    /// Reports that the key matches the KDC's, and adds a finding if it has expired or expires soon.
    fn check_key_expiry(&self, times: TicketTimes, report: &mut DoctorReport) {
        report.add_fact(format!("{} key", self.name), "matches the KDC's key");
        let Some(ends) = times.key_ends else { return };
        let left = ends - now();
        let what = match left {
            i64::MIN..=0 => format!("{}: expired {} ago", self.name, counted(-left / DAY_S, "day")),
            left => format!("{}: expires in {}", self.name, counted(left / DAY_S, "day")),
        };
        if left <= 0 {
            report.add_finding(Finding::error(Doc::KeyExpired, what));
        } else if left < WARN_DAYS * DAY_S {
            report.add_finding(Finding::warning(Doc::KeyExpires, what));
        }
    }
}

/// Reports that the KDC does not know `name`. Suggests the lower-case form or the form without a host if the
/// KDC knows one of those.
pub(crate) fn report_unknown_principal(name: &str, kdc: &Kdc, report: &mut DoctorReport) {
    let Some((local, realm)) = name.rsplit_once('@') else { return };
    let lower = local.to_lowercase();
    let short = local.split('/').next().unwrap_or(local);
    let others = [lower.as_str(), short].into_iter().filter(|other| *other != local);
    let near = others.map(str::to_owned).find(|other| kdc.knows(other, realm) == Some(true));
    let finding = Finding::error(Doc::PrincipalUnknown, format!("{name}: not in the KDC's database"));
    report.add_finding(match near {
        Some(near) => finding.with_remedy(format!("use {near}@{realm}, which the KDC knows")),
        None => finding.with_remedy(format!(
            "on the KDC, list similar principals with kadmin.local -q 'listprincs {short}*', or add \
             this one with kadmin.local -q 'addprinc -randkey {name}'"
        )),
    });
}

//! `oxkeeper doctor jaas`, which checks the sections of a JAAS file as a Java client or server would use
//! them.
//!
//! # Invariants
//!
//! * Passwords in the file are never inspected or printed.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::keytab_principal::{KeytabPrincipal, Usage};
use super::report::{DoctorReport, Finding};
use super::tickets::realm_of;
use super::{kdcs, keytab, principals};
use crate::common::input::read_config_file;
use crate::config::jaas::decode_jaas;
use crate::config::jaas::{
    Jaas, JaasSection, KerberosLoginOptions, LoginModule, LoginModuleKind, parse_jaas,
};
use crate::config::suggest::nearest;
use crate::host::server_config::qualified;
use crate::kerberos::keytab_of;
use crate::types::text_file::TextFile;

/// The vendor of the Java runtime that reads the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Vendor {
    /// Oracle Java, OpenJDK and their derivatives
    Sun,
    /// IBM Java
    Ibm,
}

/// Check a JAAS file as a Java client or server would read it
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor jaas jaas.conf --section Client")]
pub(crate) struct JaasArgs {
    /// The JAAS file to check [default: the file in the server's configuration]
    pub file: Option<PathBuf>,
    /// Section that must exist [default: Client, or the server's section with --config]
    #[arg(long)]
    pub section: Option<String>,
    /// Vendor of the Java runtime that reads the file
    #[arg(long, value_enum, default_value = "sun")]
    pub vendor: Vendor,
}

/// Checks the JAAS file and adds the results to `report`.
///
/// # Errors
///
/// Fails if neither the arguments nor the configuration specify a JAAS file.
pub(crate) fn run(
    args: &JaasArgs,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let auth = &here.server.settings.auth;
    let file = args.file.clone().or_else(|| auth.login_config.clone());
    let file = file.ok_or_else(|| {
        DoctorUsageError("specify a JAAS file, or use --config with a configuration that sets one".into())
    })?;
    report.add_fact("JAAS file", file.display().to_string());
    let Some(jaas) = read(&file, report) else { return Ok(()) };
    let wanted = args
        .section
        .as_deref()
        .or_else(|| here.server.config.is_some().then_some(auth.sasl_serverconfig.as_str()));
    // Require a `Client` section only if the file has no server section. A file that is meant only for a
    // server does not need one.
    let wanted = wanted.or_else(|| {
        let servers = ["Server", "QuorumServer"];
        (!servers.iter().any(|s| jaas.section(s).is_some())).then_some("Client")
    });
    if let Some(wanted) = wanted.filter(|wanted| jaas.section(wanted).is_none()) {
        let key = if wanted == auth.sasl_serverconfig { "serverconfig" } else { "clientconfig" };
        report_missing_section(wanted, key, &jaas, &file, report);
    }
    let mut testable: Vec<KeytabPrincipal> = Vec::new();
    for section in &jaas.sections {
        let usage = Usage::of_section(section, here);
        SectionCheck { file: &file, section, server: usage == Usage::Service, vendor: args.vendor, here }
            .run(report);
        let Some(principal) = keytab_principal(section, here, report) else { continue };
        match testable.iter_mut().find(|known| known.name == principal.name && known.file == principal.file) {
            Some(known) => known.usages.push(usage),
            None => testable.push(KeytabPrincipal { usages: vec![usage], ..principal }),
        }
    }
    principals::check(&testable, here, report);
    Ok(())
}

/// Returns the principal of `section`, if its keytab has a key that can be tested at a KDC.
fn keytab_principal(
    section: &JaasSection,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Option<KeytabPrincipal> {
    let kerberos = section.kerberos()?;
    let file = keytab_of(&kerberos)?;
    let name = qualified(&kerberos.principal?, &here.server);
    // `open` adds a finding if the keytab is unreadable. In that case, Java itself only reports "Unable
    // to obtain password from user".
    let keytab = keytab::open(&file, report)?;
    // Java matches principal names in a keytab case-insensitively.
    let Some(entry) = keytab.find_principal(&name) else {
        keytab::report_missing_principal(&name, &keytab, &file, report);
        return None;
    };
    let name = entry.principal();
    if kdcs::are_down(here, realm_of(&name)) {
        report.add_skipped(format!("{name} at the KDC"), "not checked: no KDC answers");
        report.add_finding(kdcs::not_checked(&name, realm_of(&name)));
        return None;
    }
    Some(KeytabPrincipal::new(&name, &keytab, &file))
}

fn read(file: &Path, report: &mut DoctorReport) -> Option<Jaas> {
    let bytes = read_config_file(file).map_err(|why| why.to_string());
    let text = match bytes
        .as_deref()
        .map_err(String::clone)
        .and_then(|b| decode_jaas(b).map_err(|bad| bad.to_string()))
    {
        Ok(text) => text,
        Err(why) => {
            report.add_finding(Finding::error(Doc::JaasFile, format!("{}: {why}", file.display())));
            return None;
        }
    };
    if bytes.is_ok_and(|bytes| TextFile::new(&bytes).has_byte_order_mark()) {
        let what = format!(
            "{}: Oxkeeper ignores the byte order mark at its start, but Java does not",
            file.display()
        );
        let remedy = "save the file as UTF-8 without a byte order mark";
        report.add_finding(Finding::warning(Doc::JaasFile, what).with_remedy(remedy));
    }
    // The system properties of the Java program are unknown here, so leave each `${name}` unexpanded.
    match parse_jaas(&text, &|name| Some(format!("${{{name}}}"))) {
        Ok(jaas) => Some(jaas),
        Err(bad) => {
            let what = format!("{}:{}: expected {}", file.display(), bad.line, bad.expected);
            report.add_finding(
                Finding::error(Doc::JaasFile, what).with_remedy(format!("correct line {}", bad.line)),
            );
            None
        }
    }
}

/// Reports that the section `wanted` is missing. `key` is the last part of the property that selects the
/// section.
fn report_missing_section(wanted: &str, key: &str, jaas: &Jaas, file: &Path, report: &mut DoctorReport) {
    let had: Vec<&str> = jaas.sections.iter().map(|s| s.name.as_str()).collect();
    let near = nearest(wanted, had.iter().copied());
    let listed = if had.is_empty() { "none".to_owned() } else { had.join(", ") };
    let what = format!("{} has no section {wanted}; sections found: {listed}", file.display());
    let remedy = match near {
        Some(near) => {
            format!("rename the section {near} to {wanted}, or set -Dzookeeper.sasl.{key}={near}")
        }
        None => format!("add the section {wanted} {{ ... }}; to {}", file.display()),
    };
    report.add_finding(Finding::error(Doc::JaasSection, what).with_remedy(remedy));
}

/// Checks one section of a JAAS file.
struct SectionCheck<'a> {
    file: &'a Path,
    section: &'a JaasSection,
    /// Whether the section configures a server and not a client.
    server: bool,
    vendor: Vendor,
    here: &'a DoctorContext,
}

impl SectionCheck<'_> {
    fn location(&self, line: usize) -> String {
        format!("{}:{line}: section {}", self.file.display(), self.section.name)
    }

    fn run(&self, report: &mut DoctorReport) {
        let Some(module) = self.section.login_module() else {
            let what = format!("{}: no login module", self.location(self.section.line));
            return report.add_finding(Finding::error(Doc::JaasModule, what));
        };
        let at = self.location(module.line);
        report.add_fact(format!("section {}", self.section.name), &module.class);
        match module.kind() {
            LoginModuleKind::Other => {
                report.add_finding(Finding::error(
                    Doc::JaasModule,
                    format!("{at}: unknown login module {}", module.class),
                ));
            }
            LoginModuleKind::Digest => self.check_digest(module, &at, report),
            LoginModuleKind::Kerberos | LoginModuleKind::IbmKerberos => {
                self.check_vendor(module, &at, report);
                self.check_kerberos(module, &module.kerberos().unwrap_or_default(), &at, report);
            }
        }
    }

    fn check_digest(&self, module: &LoginModule, at: &str, report: &mut DoctorReport) {
        let users = module.digest_users().count();
        if self.server && users == 0 {
            let remedy = "add user_<name>=\"<password>\" lines to the login module";
            report.add_finding(
                Finding::error(Doc::JaasModule, format!("{at}: no users are defined")).with_remedy(remedy),
            );
        }
        if !self.server && module.digest_login().is_none() {
            let remedy = "add username=\"<name>\" password=\"<password>\" to the login module";
            report.add_finding(
                Finding::error(Doc::JaasModule, format!("{at}: username or password is missing"))
                    .with_remedy(remedy),
            );
        }
    }

    /// Reports a login module or options that belong to the other Java vendor.
    fn check_vendor(&self, module: &LoginModule, at: &str, report: &mut DoctorReport) {
        let has = |name: &str| module.options.contains_key(name);
        let suns = ["useKeyTab", "keyTab", "useTicketCache", "ticketCache", "storeKey"];
        let ibms = ["useKeytab", "credsType", "useCcache", "useDefaultCcache"];
        let kerberos = module.kerberos().unwrap_or_default();
        match (self.vendor, module.kind()) {
            (Vendor::Ibm, LoginModuleKind::Kerberos) => {
                report.add_finding(Finding::error(
                    Doc::JaasIbm,
                    format!("{at}: {} does not exist in IBM Java", module.class),
                ));
                self.suggest_section(module, &kerberos, report);
            }
            (Vendor::Ibm, _) if suns.iter().any(|o| has(o)) => {
                let wrong: Vec<&str> = suns.into_iter().filter(|o| has(o)).collect();
                let what = format!("{at}: IBM's login module does not support {}", wrong.join(", "));
                report.add_finding(Finding::error(Doc::JaasIbm, what));
                self.suggest_section(module, &kerberos, report);
            }
            // Oxkeeper accepts IBM's module, so it is not a problem in the server section of an Oxkeeper
            // configuration.
            (Vendor::Sun, LoginModuleKind::IbmKerberos)
                if !(self.server && self.here.server.config.is_some()) =>
            {
                report.add_finding(Finding::error(Doc::JaasSun, format!("{at}: {}", module.class)));
                self.suggest_section(module, &kerberos, report);
            }
            (Vendor::Sun, LoginModuleKind::Kerberos) if ibms.iter().any(|o| has(o)) => {
                let wrong: Vec<&str> = ibms.into_iter().filter(|o| has(o)).collect();
                let what = format!("{at}: {} does not support {}", module.class, wrong.join(", "));
                report.add_finding(Finding::error(Doc::JaasSun, what));
                self.suggest_section(module, &kerberos, report);
            }
            _ => {}
        }
    }

    /// Adds a corrected section for the selected Java vendor to the report.
    fn suggest_section(
        &self,
        module: &LoginModule,
        kerberos: &KerberosLoginOptions,
        report: &mut DoctorReport,
    ) {
        let text = |names: [&str; 2]| {
            names.into_iter().find_map(|n| module.options.get(n)).map(|v| v.reveal().to_owned())
        };
        let keytab =
            text(["keyTab", "useKeytab"]).map(|k| crate::config::jaas::path(&k).display().to_string());
        let keytab = keytab.unwrap_or_else(|| "/path/to/keytab".to_owned());
        let principal = kerberos.principal.clone().unwrap_or_else(|| "name@REALM".to_owned());
        report.add_snippet(format!("{} {{", self.section.name));
        match self.vendor {
            Vendor::Ibm => {
                report.add_snippet("  com.ibm.security.auth.module.Krb5LoginModule required");
                report.add_snippet(format!("  useKeytab=\"file://{keytab}\""));
                report.add_snippet("  credsType=both");
                report.add_snippet(format!("  principal=\"{principal}\";"));
            }
            Vendor::Sun => {
                report.add_snippet("  com.sun.security.auth.module.Krb5LoginModule required");
                report.add_snippet(format!(
                    "  useKeyTab=true keyTab=\"{keytab}\" storeKey=true useTicketCache=false"
                ));
                report.add_snippet(format!("  principal=\"{principal}\";"));
            }
        }
        report.add_snippet("};");
    }

    fn check_kerberos(
        &self,
        module: &LoginModule,
        kerberos: &KerberosLoginOptions,
        at: &str,
        report: &mut DoctorReport,
    ) {
        let principal = kerberos.principal.as_deref();
        if let Some(principal) = principal {
            report.add_fact(format!("section {} principal", self.section.name), principal);
            keytab::check_host_part(principal, report);
        }
        match (&keytab_of(kerberos), principal) {
            (Some(_), Some(_)) => {}
            (Some(file), None) => {
                let what = format!(
                    "{at}: a keytab is set but no principal (Java reports: Unable to obtain Principal Name)"
                );
                let finding = Finding::error(Doc::JaasPrincipal, what);
                let names = keytab::open(file, report).map(|k| k.principals()).unwrap_or_default();
                report.add_finding(match names.first() {
                    Some(name) => {
                        finding.with_remedy(format!("add principal=\"{name}\" to the login module"))
                    }
                    None => finding,
                });
            }
            (None, _) if self.server => {
                let has_file = ["keyTab", "useKeytab"].iter().any(|o| module.options.contains_key(*o));
                let what = match has_file {
                    true => format!("{at}: keyTab is set, but useKeyTab=true is missing"),
                    false => format!("{at}: no keytab"),
                };
                report.add_finding(Finding::error(Doc::JaasKeytab, what));
            }
            (None, _) if !kerberos.use_ticket_cache => {
                let what = format!(
                    "{at}: neither a keytab nor a ticket cache is configured, and the client cannot \
                         prompt for a password"
                );
                let remedy =
                    "add useKeyTab=true keyTab=\"<path>\" principal=\"<name>@<REALM>\" to the login module";
                report.add_finding(Finding::error(Doc::JaasModule, what).with_remedy(remedy));
            }
            (None, _) => {}
        }
        if kerberos.use_ticket_cache && !self.server {
            let principal = principal.unwrap_or("<name>@<REALM>");
            let what = format!(
                "{at}: useTicketCache=true (Java reports: Could not renew TGT due to problem running \
                 shell command)"
            );
            let remedy = format!(
                "set useTicketCache=false useKeyTab=true keyTab=\"<path>\" principal=\"{principal}\", \
                 and create the keytab in kadmin.local with ktadd -norandkey -k <path> {principal}"
            );
            report.add_finding(Finding::warning(Doc::JaasKinit, what).with_remedy(remedy));
        }
        if self.server
            && let Some(principal) = principal
            && !principal.contains('/')
        {
            let realm = principal.split_once('@').map_or("<REALM>", |(_, realm)| realm);
            let service = principal.split('@').next().unwrap_or(principal);
            let what = format!("{at}: principal {principal} has no host part");
            let remedy = format!(
                "in kadmin, run addprinc -randkey {service}/<host>@{realm} and add it to the keytab \
                 with ktadd, then set principal=\"{service}/<host>@{realm}\""
            );
            report.add_finding(Finding::warning(Doc::ServerNoHost, what).with_remedy(remedy));
        }
    }
}

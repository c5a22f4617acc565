//! `oxkeeper doctor`, which diagnoses problems with authentication, tickets and certificates.
//!
//! Each subcommand examines one component directly, such as the KDC, a keytab, a JAAS file, the resolver or a
//! server. Each problem is reported with a stable code, a one-sentence cause and a remedy, which is a command
//! or setting to copy where possible.
//!
//! # Invariants
//!
//! * No file, KDC entry or znode is modified.
//! * No secret is printed.
//! * The exit status is 0 if no problem was found, 1 if one was, and 2 for a usage error.

mod client;
mod client_login;
pub(crate) mod codes;
pub(crate) mod context;
mod enctypes;
mod jaas;
mod kdc;
mod kdcs;
mod kerberos;
mod keytab;
mod keytab_principal;
mod login_details;
mod map;
mod member_tickets;
mod principals;
mod report;
mod sessions;
mod tickets;
mod tls;
pub(super) mod verdicts;

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::common::exit::ExitStatus;
use crate::ensemble::connection::read_settings;
use crate::host::configuration::{ConfigArgs, announce, member_config};
use crate::host::service::{Assessment, ServiceArgs};
use context::DoctorContext;
use report::DoctorReport;

/// The check cannot run because an argument is missing or invalid. Holds the message for the user.
#[derive(Debug)]
pub(crate) struct DoctorUsageError(pub String);

/// Diagnose problems with Kerberos and TLS
///
/// Each problem is reported with a stable code, a cause and a remedy. Nothing is modified. Exits with status
/// 0 if no problem was found, 1 if a problem was found, and 2 if the arguments are invalid.
#[derive(Debug, Clone, Args)]
pub(crate) struct DoctorArgs {
    /// Take the keytab, JAAS file, name mapping rules and ports from this zoo.cfg [default: the installed zoo.cfg,
    /// unless other arguments say what to examine]
    #[arg(long, value_name = "ZOO_CFG", global = true)]
    config: Option<PathBuf>,
    /// Set a system property, as on the Java command line
    #[arg(short = 'D', value_name = "NAME=VALUE", global = true)]
    property: Vec<String>,
    /// Use this krb5.conf instead of the configured or default one
    #[arg(long, value_name = "FILE", global = true)]
    krb5_conf: Option<PathBuf>,
    /// Print the report as JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    service: ServiceArgs,
    #[command(subcommand)]
    what: DoctorCommand,
}

#[derive(Debug, Clone, Subcommand)]
enum DoctorCommand {
    Kerberos(kerberos::KerberosArgs),
    Keytab(keytab::KeytabArgs),
    Jaas(jaas::JaasArgs),
    Map(map::MapArgs),
    Client(client::ClientArgs),
    Tls(tls::TlsArgs),
    Sessions(sessions::SessionsArgs),
}

impl DoctorArgs {
    /// Returns the local member's `zoo.cfg`, unless the user has chosen something else to examine.
    fn default_config(&self) -> Option<PathBuf> {
        let has_flags = |name| std::env::var(name).is_ok_and(|flags| flags.contains("-D"));
        if !self.property.is_empty()
            || self.service.has_unit()
            || ["JVMFLAGS", "SERVER_JVMFLAGS"].into_iter().any(has_flags)
        {
            return None;
        }
        // These checks also serve the users of clients, who may not read the server's files.
        let optional = || {
            let has_own_realm = self.krb5_conf.is_some() || std::env::var_os("KRB5_CONFIG").is_some();
            member_config().filter(|file| !has_own_realm && read_settings(file).is_ok())
        };
        match &self.what {
            DoctorCommand::Keytab(args) => member_config().filter(|_| args.file.is_none()),
            DoctorCommand::Jaas(args) => member_config().filter(|_| args.file.is_none()),
            DoctorCommand::Tls(args) => member_config().filter(|_| args.server.is_none()),
            DoctorCommand::Sessions(args) => member_config().filter(|_| args.socket.is_none()),
            DoctorCommand::Kerberos(args) => {
                optional().filter(|_| args.realm.is_none() && args.ccache.is_none())
            }
            DoctorCommand::Map(_) => optional(),
            DoctorCommand::Client(_) => None,
        }
    }

    /// Judges the configuration as `oxkeeper check` does, if the subcommand examines the server's own files
    /// or `--unit` is given.
    fn assess(&self) -> Option<Assessment> {
        let is_about_files = matches!(
            self.what,
            DoctorCommand::Kerberos(_)
                | DoctorCommand::Keytab(_)
                | DoctorCommand::Jaas(_)
                | DoctorCommand::Tls(_)
        );
        let file = self.config.clone().filter(|_| is_about_files || self.service.has_unit())?;
        let mut property = self.property.clone();
        let krb5_conf = self.krb5_conf.iter().flat_map(std::path::absolute);
        property.extend(krb5_conf.map(|file| format!("java.security.krb5.conf={}", file.display())));
        Some(self.service.assess(&ConfigArgs { config: vec![file.into()], property }))
    }
}

/// Runs `oxkeeper doctor` and returns the exit status.
pub(crate) fn run(args: &DoctorArgs) -> ExitStatus {
    let config = args.config.clone().or_else(|| args.default_config().inspect(|file| announce(file)));
    match examine(&DoctorArgs { config, ..args.clone() }) {
        Ok(report) => report.finish(args.json),
        Err(DoctorUsageError(what)) => {
            eprintln!("oxkeeper doctor: {what}");
            ExitStatus::Usage
        }
    }
}

fn examine(args: &DoctorArgs) -> Result<DoctorReport, DoctorUsageError> {
    let mut report = DoctorReport::default();
    let here = match args.assess() {
        Some(assessment) => {
            report.add_assessment(&assessment);
            DoctorContext::new(crate::host::server_config::ServerConfig::with_loaded(
                args.config.clone(),
                assessment.loaded,
                args.krb5_conf.clone(),
            ))
        }
        None => {
            crate::common::output::warn_if_redundant(args.service.has_unit(), "--unit", "without --config");
            DoctorContext::new(crate::host::server_config::ServerConfig::new(
                args.config.clone(),
                &args.property,
                args.krb5_conf.clone(),
            ))
        }
    };
    // This changes the environment, so it must happen before any check starts a thread.
    here.server.adopt_krb5_conf();
    here.check_config(&mut report);
    let properties = &args.property;
    let looked = match &args.what {
        DoctorCommand::Kerberos(args) => {
            kerberos::run(args, &here, &mut report);
            Ok(())
        }
        DoctorCommand::Keytab(args) => keytab::run(args, &here, &mut report),
        DoctorCommand::Jaas(args) => jaas::run(args, &here, &mut report),
        DoctorCommand::Map(args) => map::run(args, &here, &mut report),
        DoctorCommand::Client(args) => client::run(args, properties, &here, &mut report),
        DoctorCommand::Sessions(args) => sessions::run(args, &here, &mut report),
        DoctorCommand::Tls(args) => tls::run(args, &here, &mut report),
    };
    looked.map(|()| report)
}

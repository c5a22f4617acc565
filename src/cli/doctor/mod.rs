//! `oxkeeper doctor`: why a login, a ticket, a certificate or an ACL does not do what it should.
//!
//! Each sub-command looks at one thing where it is (KDC, keytab, JAAS file, resolver, server) and says what is wrong
//! with a stable code, its cause in a sentence and a cure to copy and paste.
//!
//! # Invariants
//!
//! * Nothing is changed anywhere: no file, no KDC, no znode.
//! * No secret is printed.
//! * Exit code 0: healthy, 1: something was found, 2: wrong usage.

mod acl;
mod acl_audit;
mod client;
pub(in crate::cli) mod codes;
pub(in crate::cli) mod context;
mod enctypes;
mod jaas;
mod kdc;
mod kdcs;
mod kerberos;
pub(in crate::cli) mod keytab;
mod link;
mod map;
mod report;
mod sessions;
mod tls;

use std::path::PathBuf;

use clap::{Args, Subcommand};

use context::DoctorContext;
use report::Report;

/// Exit code of a wrong usage.
const WRONG_USAGE: i32 = 2;

/// What was asked cannot be looked at: what is missing.
#[derive(Debug)]
pub struct Usage(pub String);

/// Diagnose problems with Kerberos, TLS and ACLs
///
/// Each finding has a stable code, a cause and a remedy. Nothing is changed. Exits with status 0 if nothing was
/// found, 1 if something was, and 2 if the arguments are wrong.
#[derive(Debug, Clone, Args)]
pub struct DoctorArgs {
    /// The server's zoo.cfg, for its keytab, JAAS file, rules and ports
    #[arg(long, value_name = "ZOO_CFG", global = true)]
    config: Option<PathBuf>,
    /// Set a system property, as on Java's command line
    #[arg(short = 'D', value_name = "NAME=VALUE", global = true)]
    property: Vec<String>,
    /// Examine this krb5.conf instead of the one that would be read
    #[arg(long, value_name = "FILE", global = true)]
    krb5_conf: Option<PathBuf>,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Clone, Subcommand)]
enum What {
    Kerberos(kerberos::KerberosArgs),
    Keytab(keytab::KeytabArgs),
    Jaas(jaas::JaasArgs),
    Map(map::MapArgs),
    Client(client::ClientArgs),
    Tls(tls::TlsArgs),
    Acl(acl::AclArgs),
    AclAudit(acl_audit::AclAuditArgs),
    Sessions(sessions::SessionsArgs),
}

/// Runs `oxkeeper doctor`; the exit code.
pub fn run(args: &DoctorArgs) -> i32 {
    let here = DoctorContext::new(args.config.clone(), &args.property, args.krb5_conf.clone());
    here.adopt_krb5_conf();
    let mut report = Report::default();
    here.judge(&mut report);
    let properties = &args.property;
    let looked = match &args.what {
        What::Kerberos(args) => {
            kerberos::run(args, &here, &mut report);
            Ok(())
        }
        What::Keytab(args) => keytab::run(args, &here, &mut report),
        What::Jaas(args) => jaas::run(args, &here, &mut report),
        What::Map(args) => map::run(args, &here, &mut report),
        What::Client(args) => client::run(args, properties, &here, &mut report),
        What::Acl(args) => acl::run(args, properties, &here, &mut report),
        What::Sessions(args) => sessions::run(args, &here, &mut report),
        What::Tls(args) => tls::run(args, &here, &mut report),
        What::AclAudit(args) => acl_audit::run(args, properties, &here, &mut report),
    };
    match looked {
        Ok(()) => report.end(args.json),
        Err(Usage(what)) => {
            eprintln!("oxkeeper doctor: {what}");
            WRONG_USAGE
        }
    }
}

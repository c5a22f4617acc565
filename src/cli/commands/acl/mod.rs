//! `oxkeeper acl`: audits the ACLs of a tree, explains what they allow, and changes them according to a plan.
//!
//! # Invariants
//!
//! * `audit`, `can` and `report` only read.
//! * `apply` changes an ACL only after the old one is durably stored in the undo file.
//! * Password digests are never printed.

mod access;
mod apply;
mod audit;
mod can;
pub(crate) mod diagnosis;
mod plan;
mod policies;
mod principals;
mod proposal;
mod report;
mod survey;

use crate::common::exit::ExitStatus;
use clap::{Args, Subcommand};

/// Audit, explain or change the ACLs of a tree
#[derive(Debug, Clone, Args)]
pub(crate) struct AclArgs {
    #[command(subcommand)]
    what: AclCommand,
    /// Set a system property of ZooKeeper's Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = crate::ensemble::connection::HEADING, global = true)]
    property: Vec<String>,
}

#[derive(Debug, Clone, Subcommand)]
enum AclCommand {
    Audit(audit::AuditAclsArgs),
    Can(can::CanArgs),
    Apply(apply::ApplyArgs),
    Report(report::AclReportArgs),
}

/// Runs `oxkeeper acl` and returns the exit status.
pub(crate) fn run(args: &AclArgs) -> ExitStatus {
    let done = match &args.what {
        AclCommand::Audit(audit) => audit::run(audit, &args.property),
        AclCommand::Can(can) => can::run(can, &args.property),
        AclCommand::Apply(apply) => apply::run(apply, &args.property),
        AclCommand::Report(report) => report::run(report, &args.property),
    };
    match done {
        Ok(well) => ExitStatus::success_if(well),
        Err(error) => error.report("acl", ExitStatus::NoResult),
    }
}

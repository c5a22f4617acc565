//! `oxkeeper setup`: generates and maintains the files of an ensemble with Kerberos and TLS.
//!
//! The command works in a single output directory, and does not use the network. The directory's state
//! consists of the options in `setup.json`, the members under `hosts`, their keys and certificates, and the
//! site's own settings. Every run applies its task to that state, and derives all other files from the result.

mod adopted;
mod args;
mod authority;
mod certificates;
mod chain;
mod clients;
mod directory;
mod error;
mod generated;
mod hosts;
mod installer;
mod inventory;
mod names;
mod plan;
mod report;
mod second_values;
mod session_secret;
mod site_check;
mod site_settings;
mod stores;
mod template;
#[cfg(test)]
mod tests;
mod trust;
mod withheld;

use std::path::Path;

use crate::common::exit::ExitStatus;
pub(crate) use args::SetupArgs;
use clients::ClientAccess;
use directory::{CA_CERTIFICATE, Directory, File};
use error::SetupError;
use generated::Checksums;
use names::Host;
use plan::{Issuer, Member, SetupPlan};
use report::Warnings;

/// Runs `oxkeeper setup` and returns the exit code.
pub(crate) fn run(args: &SetupArgs) -> ExitStatus {
    let mut warnings = Warnings::new(args.force);
    let result = execute(args, &mut warnings);
    for warning in warnings.lines() {
        eprintln!("warning: {warning}");
    }
    match result {
        Ok(report) => {
            print!("{report}");
            ExitStatus::Success
        }
        Err(error) => {
            eprintln!("oxkeeper setup: {error}");
            error.exit_code()
        }
    }
}

/// Writes the files, and returns the report to print for the operator.
fn execute(args: &SetupArgs, warnings: &mut Warnings) -> Result<String, SetupError> {
    let mut directory = Directory::open(&args.out);
    if let (Some(host), Some(installed)) = (&args.stores, &args.installed) {
        stores::assemble(&mut directory, host, Path::new("."), installed, warnings)?;
        directory.commit()?;
        return Ok(String::new());
    }
    if let Some(config) = &args.describe {
        adopted::describe::write(&mut directory, config)?;
        directory.commit()?;
        return Ok(String::new());
    }
    let (saved, mut members, checksums) = load_state(&mut directory, args)?;
    let mut plan = args.plan(saved.clone())?;
    add_members(&mut directory, args, &mut plan, &mut members, warnings)?;
    // This follows the addition, so that a replacement does not get the ID of the member that it replaces.
    if let Some(host) = &args.remove {
        remove_member(&mut directory, host, &mut plan, &mut members, warnings)?;
    }
    update_certificates(&mut directory, args, &mut plan, &members, warnings)?;
    session_secret::update(&mut directory, args.rotate_secret, saved.as_ref(), &plan, &members)?;
    site_settings::create(&mut directory)?;
    let files = match &plan.adopted {
        Some(site) => site.derive(&directory, &plan, &members)?,
        None => derive(Some(&directory), &plan, &members)?,
    };
    second_values::check(&directory, &plan, &members, &files, warnings)?;
    match &plan.adopted {
        Some(site) => site.review(&directory, &members, &files, warnings)?,
        None => site_check::check(&directory, &members, &files, warnings)?,
    }
    let withheld = checksums.update(&mut directory, files, warnings)?;
    inventory::update(&mut directory, &plan, &members, &withheld)?;
    directory.put_plan(&plan);

    let secret_rotation = session_secret::progress(&directory)?;
    let changed = directory.commit()?;
    let outcome =
        report::Outcome { args, plan: &plan, members: &members, changed: &changed, secret_rotation };
    Ok(if saved.is_some() { outcome.of_later_run() } else { outcome.of_first_run() })
}

/// Returns the options, members and checksums that this run begins with. A new ensemble has none.
fn load_state(
    directory: &mut Directory,
    args: &SetupArgs,
) -> Result<(Option<SetupPlan>, Vec<Member>, Checksums), SetupError> {
    if !args.adopt.is_empty() {
        let (plan, members) = adopted::import::run(directory, &args.adopt)?;
        return Ok((Some(plan), members, Checksums::default()));
    }
    let Some(mut saved) = directory.plan()? else {
        if !args.hosts.is_empty() {
            directory.require_empty()?;
        }
        return Ok((None, Vec::new(), Checksums::default()));
    };
    // An adopted site chooses its authority when it first needs certificates.
    if args.csr && saved.adopted.is_some() && directory.read(CA_CERTIFICATE)?.is_none() {
        saved.issuer = Issuer::Site;
    }
    let members = directory.members()?;
    let checksums = Checksums::load(directory, || match &saved.adopted {
        Some(site) => site.derive(directory, &saved, &members),
        None => derive(None, &saved, &members),
    })?;
    Ok((Some(saved), members, checksums))
}

fn update_certificates(
    directory: &mut Directory,
    args: &SetupArgs,
    plan: &mut SetupPlan,
    members: &[Member],
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    if let Some(site) = &plan.adopted
        && plan.issuer == Issuer::Generated
        && !site.uses_certificates(directory, members)?
    {
        return if args.changes_certificates() { Err(SetupError::NoCertificates) } else { Ok(()) };
    }
    trust::update(directory, args, plan, members, warnings)?;
    match plan.issuer {
        Issuer::Site if args.days.is_some() => warnings
            .push("--days does not affect signing requests; ask your authority for that lifetime".to_owned()),
        Issuer::Site | Issuer::Generated => plan.days = args.days.or(plan.days),
    }
    certificates::update(directory, args, plan, members, warnings)
}

/// Creates the folders of new members.
fn add_members(
    directory: &mut Directory,
    args: &SetupArgs,
    plan: &mut SetupPlan,
    members: &mut Vec<Member>,
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    let count = members.len();
    update_members(args, plan, members)?;
    let (known, added) = members.split_at(count);
    warnings.check_names(plan, added);
    for member in added {
        directory.put(File::public(member.folder().join("myid"), format!("{}\n", member.id)));
        if plan.observers.contains(&member.host) && !args.observer {
            directory.put(File::public(member.folder().join(inventory::JOINING), ""));
        }
        if let Some(site) = &mut plan.adopted {
            let voter = known.iter().find(|other| !plan.observers.contains(&other.host));
            site.add(directory, member, voter.unwrap_or(&known[0]), known, warnings)?;
        }
    }
    Ok(())
}

/// Appends new members, and records which members are observers.
fn update_members(
    args: &SetupArgs,
    plan: &mut SetupPlan,
    members: &mut Vec<Member>,
) -> Result<(), SetupError> {
    if members.is_empty() {
        for host in &args.hosts {
            members.push(plan.admit(host, members)?);
        }
    }
    let hosts: Vec<_> = members.iter().map(|member| member.host.clone()).collect();
    let mut named = args.hosts.iter().chain(&args.promote).chain(args.renew.iter().flatten());
    if let Some(unknown) = named.find(|host| !hosts.contains(host)) {
        return Err(SetupError::NotMember(unknown.clone()));
    }
    plan.observers.retain(|host| hosts.contains(host) && args.promote.as_ref() != Some(host));
    if let Some(host) = args.add.as_ref().filter(|host| !hosts.contains(host)) {
        members.push(plan.admit(host, members)?);
        if args.observer || plan.reconfig {
            plan.observers.push(host.clone());
        }
    }
    if let Some(host) = args.add.as_ref().filter(|host| args.observer && !plan.observers.contains(host)) {
        return Err(SetupError::AlreadyVoter(host.clone()));
    }
    Ok(())
}

fn remove_member(
    directory: &mut Directory,
    host: &Host,
    plan: &mut SetupPlan,
    members: &mut Vec<Member>,
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    let Some(index) = members.iter().position(|member| member.host == *host) else {
        warnings.push(format!("{host} is not a member in this directory, so it was not removed"));
        return Ok(());
    };
    let member = members.remove(index);
    directory.remove_member(&member);
    if let Some(site) = &mut plan.adopted {
        site.remove(directory, &member)?;
    }
    plan.observers.retain(|observer| observer != host);
    if members.iter().all(|member| plan.observers.contains(&member.host)) {
        return Err(SetupError::LastVoter(host.clone()));
    }
    Ok(())
}

/// Returns the files that follow from the options, the members and the settings in `site`.
fn derive(site: Option<&Directory>, plan: &SetupPlan, members: &[Member]) -> Result<Vec<File>, SetupError> {
    let mut files = clients::files(plan, &ClientAccess::of_preset(plan, members));
    files.extend(hosts::admin_scripts(plan, members));
    for member in members {
        files.extend(hosts::files(site, plan, member, members)?);
    }
    Ok(files)
}

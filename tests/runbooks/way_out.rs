//! Follows the message of a refusal, as an operator would who wants certain data back.

use std::cmp::Reverse;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Signal;

use crate::action::{Action, Id};
use crate::batch::Batches;
use crate::files;
use crate::judge::Problem;
use crate::outcome::Observation;
use crate::run::Run;
use crate::site::{Product, Site};
use crate::support::{ox, process};

const COMMAND: &str = "oxkeeper resolve";
const KEEP_LOCAL: &[&str] = &["--keep", "local"];
const KEEP_OTHER: &[&str] = &["--keep", "other", "--force"];

pub fn follow(run: &mut Run, wanted: &Batches) -> Result<(), Problem> {
    let refusal = run.latest().clone();
    // A member that merely lacks a quorum has no advice to give.
    let mut advising = refusal.refusing();
    advising.retain(|id| refusal.members[id].log.contains(COMMAND));
    if advising.is_empty() {
        return Err(Problem::NoAdvice(refusal.refusing()));
    }
    let site = &mut run.site;
    let voters = site.voters();
    let keeps_majority = refusal.serving(wanted) > 0;
    site.stop(if keeps_majority { &advising } else { voters }, Signal::TERM);
    advising.iter().try_for_each(|&id| preview(site, id))?;
    if keeps_majority {
        advising.iter().try_for_each(|&id| choose(site, id, KEEP_OTHER))?;
    } else {
        let keeper = best_member(&refusal, wanted);
        if advising.contains(&keeper) {
            choose(site, keeper, KEEP_LOCAL)?;
        }
        voters.iter().filter(|&&id| id != keeper).try_for_each(|&id| choose(site, id, KEEP_OTHER))?;
        site.start(&[keeper], Product::Oxkeeper)?;
    }
    run.execute(&[Action::Start(voters), Action::Write])?;
    if run.latest().serving(wanted) < voters.len() {
        return Err(Problem::WayOut(format!("not all members serve the batches {wanted:?}")));
    }
    Ok(())
}

fn best_member(refusal: &Observation, wanted: &Batches) -> Id {
    let best = refusal.members.iter().max_by_key(|(_, member)| {
        (member.on_disk.intersection(wanted).count(), Reverse(member.condition), member.on_disk.len())
    });
    *best.expect("all members are started").0
}

fn preview(site: &Site, id: Id) -> Result<(), Problem> {
    let before = files::records(&site.home(id));
    let (_, output) = resolve(site, id, &[])?;
    if files::records(&site.home(id)) != before {
        return Err(Problem::WayOut(format!("{COMMAND} changed the files of member {id} without --keep")));
    }
    if !output.contains("--keep") {
        return Err(Problem::WayOut(format!("{COMMAND} offers member {id} no choice:\n{output}")));
    }
    Ok(())
}

fn choose(site: &Site, id: Id, choice: &[&str]) -> Result<(), Problem> {
    match resolve(site, id, choice)? {
        (status, _) if status.success() => Ok(()),
        (_, output) => Err(Problem::WayOut(format!("{} on member {id}:\n{output}", choice.join(" ")))),
    }
}

fn resolve(site: &Site, id: Id, choice: &[&str]) -> Result<(ExitStatus, String), Problem> {
    let mut command = ox::command(&["resolve", "--config"]);
    command.arg(site.config(id)).args(choice);
    process::run(command, None, Duration::from_secs(60)).map_err(Problem::WayOut)
}

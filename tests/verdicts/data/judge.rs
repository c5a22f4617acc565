//! Asks each command about a state, and then serves what the command has judged.

use std::fs;

use super::Prepared;
use super::answer::{Answer, zxid};
use super::model::Model;
use super::scene::{APP, Point, Scene, files_in};
use super::states::{Files, State};
use crate::support::dirs::{Dir, copy_into};
use crate::support::wait::eventually;
use crate::support::{Kind, size};
use crate::table::{Outcome, Table, Verdict};

pub fn run(state: &State, table: &Table) -> Prepared {
    let mut scene = Scene::new(state.name, state.kind, state.lines, table)?;
    (state.prepare)(&mut scene)?;
    let examined = scene.subject;
    let fsck = scene.ask("fsck CONFIG");
    let is_copy_right = is_copy_served(&scene, state);
    let has_backup = !scene.points.is_empty() && judge_backup_and_remedy(&mut scene, state);
    if has_backup {
        judge_live_restores(&scene);
    }
    scene.subject = examined;
    judge_fsck(&mut scene, state, &fsck, is_copy_right);
    if has_backup && size::is_full() {
        let answer = scene.restore_ensemble("end");
        record(&scene, "restore of all members", &answer, scene.all_serve(&scene.model), false);
    }
    Ok(())
}

/// Unless the state has a fault that concerns the command, the command must succeed. "Not verified" excuses a wrong
/// result only for a backup and for the plan of `undelete`, which load no tree.
pub fn record(scene: &Scene, command: &str, answer: &Answer, has_worked: bool, has_fault: bool) {
    let cannot_know = has_fault && ["backup", "undelete"].contains(&command);
    let (verdict, outcome) = match (has_fault, has_worked) {
        (_, false) if answer.is_yes && !cannot_know => (Verdict::Yes, Outcome::Failed),
        (true, true) => (answer.verdict(), Outcome::WorkedDespiteFault),
        (true, false) => (answer.verdict(), Outcome::Failed),
        (false, _) => (answer.verdict(), Outcome::Worked),
    };
    scene.record(command, verdict, outcome, answer);
}

fn is_copy_served(scene: &Scene, state: &State) -> bool {
    let copy = Dir::new("copy");
    // The server may be renaming a snapshot that it has just finished.
    eventually("a copy", || {
        copy_into(&scene.data().join("version-2"), &copy.path().join("version-2")).is_ok()
    });
    let trust = format!("snapshot.trust.empty={}", state.kind == Kind::Java3414);
    scene.model.is_served_from(copy.path(), &[&trust])
}

/// Restarts a damaged member without its own repair, and then lets it fetch the data, as `fsck` advises.
fn judge_fsck(scene: &mut Scene, state: &State, answer: &Answer, is_copy_right: bool) {
    if state.files == Files::Healthy {
        return record(scene, "fsck", answer, is_copy_right, false);
    }
    let id = scene.subject;
    let tree = Model::served_at(&scene.address());
    scene.group.member(id).stop();
    scene.group.member(id).lines.push("selfRepair=false".to_owned());
    let has_worked = is_copy_right && rejoins(scene, id);
    record(scene, "fsck", answer, has_worked, true);
    scene.group.member(id).stop();
    scene.group.member(id).lines.pop();
    scene.run("resolve CONFIG --keep other --force");
    scene.group.join(id).unwrap();
    scene.group.wait_all().unwrap();
    record(scene, "fsck after the remedy", &scene.ask("fsck CONFIG"), scene.all_serve(&tree), false);
}

fn rejoins(scene: &mut Scene, id: u64) -> bool {
    scene.group.launch(id).unwrap();
    let member = scene.group.member(id);
    eventually("the start ends", || member.mode().is_some() || !member.is_running());
    member.is_running()
}

/// Returns whether there is a backup of the last point in the end.
fn judge_backup_and_remedy(scene: &mut Scene, state: &State) -> bool {
    let Some((advice, follow)) = state.remedy else { return judge_backup(scene, "", false).is_ok() };
    let refusal = judge_backup(scene, "", true).expect_err("the fault prevents a backup");
    if !refusal.is_yes {
        scene.record(
            "the printed remedy",
            Verdict::Yes,
            Outcome::of(refusal.text.contains(advice)),
            &refusal,
        );
    }
    follow(scene);
    judge_backup(scene, " after the remedy", false).is_ok()
}

/// Backs up, verifies, and restores every point. If the last one fails, returns what the operator has been told.
fn judge_backup(scene: &Scene, stage: &str, has_fault: bool) -> Result<(), Answer> {
    let manifest = || fs::read(scene.archive.join("manifest.json")).ok();
    let before = manifest();
    let backup = scene.back_up();
    let verify = scene.ask("backup verify ARCHIVE");
    if !backup.is_yes && (!has_fault || manifest() == before) {
        record(scene, &format!("backup{stage}"), &backup, false, has_fault);
        let is_served = |end| judge_restore(scene, "from the earlier backup", "end", end, has_fault);
        let has_worked = scene.backed_up.as_ref().is_some_and(is_served);
        record(scene, &format!("backup verify{stage}"), &verify, has_worked, !has_worked);
        return Err(backup);
    }
    let mut failed = Vec::new();
    for (number, point) in scene.points.iter().enumerate() {
        let label = |form| format!("--at {form} of point {number}{stage}");
        let has_fault = has_fault || point.may_be_lost;
        if !judge_restore(scene, &label("zxid"), &format!("{:#x}", point.zxid), point, has_fault) {
            failed.push(point.zxid);
        }
        if point.may_be_lost || (number == 0 && size::is_full()) {
            judge_restore(scene, &label("time"), &point.time, point, has_fault);
        }
    }
    // A backup that fails at damage keeps the part before it, and says where that ends.
    let end = backup.covered_end().filter(|_| !backup.is_yes).unwrap_or(i64::MAX);
    failed.retain(|point| *point <= end);
    let last = scene.points.iter().rfind(|point| point.zxid <= end).unwrap();
    let has_end = judge_restore(scene, &format!("--at end{stage}"), "end", last, has_fault);
    for (command, answer) in [("backup", &backup), ("backup verify", &verify)] {
        let has_worked = has_end && !failed.iter().any(|point| answer.promises(*point));
        let may_not_know = answer.is_yes && scene.points.iter().any(|point| point.may_be_lost);
        record(scene, &format!("{command}{stage}"), answer, has_worked, has_fault || may_not_know);
    }
    if has_end && backup.is_yes { Ok(()) } else { Err(if backup.is_yes { verify } else { backup }) }
}

/// Returns whether the restore succeeds, and a server then serves the tree of `point`.
fn judge_restore(scene: &Scene, label: &str, at: &str, point: &Point, has_fault: bool) -> bool {
    let target = Dir::new("restored");
    let previous = target.write("version-2/log.1", "the previous data");
    let restore = |options: &str| {
        scene.ask(&format!("restore --from ARCHIVE --force --data-dir {} {options}", target.path().display()))
    };
    let answer = restore(&format!("--at {at}"));
    let has_worked = answer.is_yes && point.tree.is_served_from(target.path(), &[]);
    if answer.text.contains("--skip-digest-check") {
        assert_eq!(fs::read(previous).unwrap(), b"the previous data");
        assert_eq!(files_in(target.path(), "version-2").len(), 1, "a refused restore leaves no files");
        assert_eq!(restore(&format!("--at {at} --dry-run")).verdict(), Verdict::NotChecked);
        assert_eq!(restore(&format!("--at {at} --skip-digest-check")).verdict(), Verdict::NotChecked);
        assert!(!point.tree.is_served_from(target.path(), &[]), "a right tree was refused: {}", answer.text);
        let named = answer.word_after("(restore --at ").and_then(zxid).unwrap();
        let tree = scene.points.iter().rfind(|point| point.zxid <= named).map(|point| point.tree.clone());
        let remedy = restore(&format!("--at {named:#x}"));
        let is_right = tree.unwrap_or_default().is_served_from(target.path(), &[]);
        record(scene, &format!("restore to the point named for {label}"), &remedy, is_right, false);
    }
    record(scene, &format!("restore {label}"), &answer, has_worked, has_fault);
    if at != "end" && (has_fault || size::is_full()) {
        let verify = scene.ask(&format!("backup verify ARCHIVE --at {at}"));
        record(scene, &format!("backup verify {label}"), &verify, has_worked, has_fault);
    }
    has_worked
}

/// Brings the deleted subtree back into the running ensemble: as a copy from the backup, and then in place.
fn judge_live_restores(scene: &Scene) {
    let Some(before) = scene.before_accident.map(|index| &scene.points[index]) else { return };
    let has = |top| Model::served_at(&scene.address()).below(top) == before.tree.below(APP);
    let copy = scene
        .ask(&format!("restore --from ARCHIVE --at {:#x} --subtree {APP} --to /copy LOGIN", before.zxid));
    record(scene, "restore --subtree", &copy, has("/copy"), before.may_be_lost);
    let undelete = format!("undelete {APP} --from ARCHIVE LOGIN");
    let plan = scene.ask(&undelete);
    let applied = scene.ask(&format!("{undelete} --apply"));
    let has_worked = has(APP);
    record(scene, "undelete", &plan, has_worked, before.may_be_lost);
    record(scene, "undelete --apply", &applied, has_worked, before.may_be_lost);
}

/// Takes a backup while a state is being prepared, and serves its end.
pub fn judge_end(scene: &Scene, label: &str) {
    let backup = scene.back_up();
    let point = scene.points.last().unwrap();
    let has_worked = backup.is_yes && judge_restore(scene, &format!("from {label}"), "end", point, false);
    record(scene, label, &backup, has_worked, false);
}

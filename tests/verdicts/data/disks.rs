//! The states in which disk space or memory is short.

use std::process::Command;

use oxkeeper::client::ClientError;
use oxkeeper_core::error::Code;

use super::Prepared;
use super::answer::Answer;
use super::judge::{judge_end, record};
use super::model::{FILLER, connect};
use super::scene::Scene;
use super::states::take_backup_on_earlier_day;
use crate::support::ensemble::group::SETTLE;
use crate::support::wait::eventually;

const GUIDE: &str = include_str!("../../../docs/guide/troubleshooting.md");
const ZNODE_BYTES: usize = 500_000;

pub fn remount(scene: &Scene, mode: &str) {
    let status =
        Command::new("mount").args(["-o", &format!("remount,{mode}")]).arg(scene.disks[0].path()).status();
    assert!(status.unwrap().success());
}

/// Writes more than a full disk has room for.
fn write_large_tree(scene: &mut Scene) {
    scene.change(|model, session| {
        for number in 0..80 {
            model.put(session, &format!("/large{number}"), &vec![number; ZNODE_BYTES]);
        }
    });
}

pub fn little_memory(scene: &mut Scene) -> Prepared {
    write_large_tree(scene.start());
    scene.memory_limit = Some(144 << 20);
    Ok(())
}

pub fn backup_full(scene: &mut Scene) -> Prepared {
    scene.archive = scene.mount("small", 4)?.join("backup");
    scene.start().write().accident().disks[0].fill();
    Ok(())
}

/// Completing the earlier archive would leave no room for today's.
pub fn large_backlog(scene: &mut Scene) -> Prepared {
    scene.archive = scene.mount("small", 4)?.join("backup");
    take_backup_on_earlier_day(scene);
    let session = connect(&scene.fill_log(1).address());
    for _ in 0..1000 {
        session.wait(session.client().set(FILLER, Some(&[b'x'; 5000]), -1)).unwrap();
    }
    session.close();
    scene.change(|model, session| {
        model.put(session, "/large", &vec![1; ZNODE_BYTES]);
    });
    scene.lose_from(1).roll().roll().write();
    Ok(())
}

pub fn backup_read_only(scene: &mut Scene) -> Prepared {
    scene.archive = scene.mount("small", 4)?.join("backup");
    remount(scene.start().write().accident(), "ro");
    Ok(())
}

/// A restore that fails must leave the previous data as it was.
pub fn target_unusable(scene: &mut Scene) -> Prepared {
    let target = scene.mount("small", 100)?;
    let restore = format!("restore --from ARCHIVE --force --data-dir {}", target.display());
    scene.start().write().take_backup();
    scene.run(&restore);
    scene.accident().take_backup();
    remount(scene, "ro");
    let read_only = scene.ask(&restore);
    remount(scene, "rw");
    scene.disks[0].fill();
    let full = scene.ask(&restore);
    scene.disks[0].clear();
    assert!(scene.points[0].tree.is_served_from(&target, &[]));
    record(scene, "restore to a read-only disk", &read_only, false, true);
    record(scene, "restore to a full disk", &full, false, true);
    let again = scene.ask(&restore);
    record(scene, "restore after the remedy", &again, scene.model.is_served_from(&target, &[]), false);
    Ok(())
}

/// Fills the disks of all members, and follows "The disk is full" in the troubleshooting guide.
pub fn filled_by_logs(scene: &mut Scene) -> Prepared {
    for id in scene.group.ids() {
        let disk = scene.mount(&format!("disk{id}"), 200)?;
        scene.group.member(id).put_data_in(&disk);
    }
    write_large_tree(scene.start().fill_log(1));
    let session = connect(&scene.address());
    let write = || session.wait(session.client().set(FILLER, Some(&vec![b'x'; ZNODE_BYTES]), -1));
    let is_refused = || matches!(write(), Err(ClientError::Refused { code: Code::SystemError, .. }));
    assert!((0..1000).any(|_| is_refused()));
    judge_end(scene, "a backup of the full disk");
    scene.purge();
    eventually("the purge does not help", is_refused);
    session.close();
    let leader = scene.group.leader(SETTLE).unwrap();
    for id in scene.group.ids().into_iter().filter(|id| *id != leader).chain([leader]) {
        scene.group.wait_all().unwrap();
        scene.group.member(id).stop();
        move_data_away(scene, id);
        scene.group.join(id).unwrap();
    }
    scene.group.wait_all().unwrap();
    assert!(scene.all_serve(&scene.model));
    scene.write().accident();
    Ok(())
}

fn move_data_away(scene: &mut Scene, id: u64) {
    let member = scene.group.member(id);
    let line = GUIDE.lines().find(|line| line.trim_start().starts_with("mv DATA_DIR/")).unwrap();
    let line = line.replace("DATA_DIR", "\"$1\"").replace("/mnt/spare", "\"$2\"");
    let mut shell = Command::new("sh");
    shell.args(["-c", &line, "sh"]).arg(member.data_dir()).arg(member.home());
    let moved = Answer::of(shell);
    assert!(moved.is_yes, "{}", moved.text);
}

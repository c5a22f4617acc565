//! The states that only ZooKeeper leaves. All of them are healthy.

use oxkeeper::client::MultiOperation;
use oxkeeper_core::types::{Acl, CreateMode};
use rustix::process::Signal;

use super::Prepared;
use super::judge::judge_end;
use super::model::{FILLER, connect};
use super::scene::{Scene, contains};
use crate::support::ensemble::group::SETTLE;
use crate::support::locale::Locale;
use crate::support::wait::eventually;
use crate::support::{Kind, Spec, java};

/// More transactions than a leader keeps in memory for a follower that returns.
const MISSED: usize = 520;

/// Adds a point at a transaction whose digest is wrong, and takes a backup that ends with it.
pub fn root_write(scene: &mut Scene) -> Prepared {
    let session = connect(&scene.start().write().address());
    let options = CreateMode::Persistent.into();
    let create = MultiOperation::Create { path: FILLER.into(), data: None, acl: vec![Acl::open()], options };
    let set = MultiOperation::Set("/".into(), Some("root".into()), -1);
    session.wait(session.client().multi(&[set, create])).unwrap();
    let mut point = scene.points[0].clone();
    point.zxid = session.wait(session.client().exists(FILLER, false)).unwrap().unwrap().czxid;
    scene.points.push(point);
    assert!(scene.group.member(1).metric("digest_mismatches_count") > Some(0));
    eventually("the write is logged", || scene.files("log.").iter().any(|log| contains(log, FILLER)));
    judge_end(scene, "a backup that ends with the wrong digest");
    session.close();
    scene.accident();
    Ok(())
}

fn start_with_gbk(scene: &mut Scene) -> Prepared {
    let locale = Locale::new("zh_CN.GBK")?;
    let group = &mut scene.group;
    let servers = group.server_lines();
    for member in &mut group.members {
        let config = member.write_config(&group.site, &servers, &group.lines).unwrap();
        let spec = Spec { flags: group.site.flags(&member.host), locale: locale.env(), ..Spec::default() };
        // From Java 18 on, the locale alone no longer selects the character set.
        member
            .launch_command(java::serve_command(member.kind, &spec.flag("-Dfile.encoding=GBK"), &config)?)
            .unwrap();
    }
    group.wait_all().unwrap();
    scene.write().change(|model, session| {
        model.put(session, "/app/表", "值".as_bytes());
    });
    assert!(scene.ask("fsck CONFIG").text.contains("digest"), "the digests are those of UTF-8");
    Ok(())
}

pub fn gbk(scene: &mut Scene) -> Prepared {
    start_with_gbk(scene)?;
    scene.accident().change(|model, session| {
        model.put(session, "/库", b"");
    });
    Ok(())
}

pub fn gbk_migrated(scene: &mut Scene) -> Prepared {
    start_with_gbk(scene)?;
    scene.migrate().write().accident();
    Ok(())
}

/// Leaves a gap between two logs.
pub fn restarted_follower(scene: &mut Scene) -> Prepared {
    let follower = scene.start().group.follower().unwrap();
    scene.subject = follower;
    scene.write().group.member(follower).stop();
    scene.subject = scene.group.leader(SETTLE).unwrap();
    scene.write().lose_from(1).fill_log(MISSED);
    scene.group.join(follower).unwrap();
    scene.subject = follower;
    assert_eq!(scene.write().accident().log_with(1), None);
    Ok(())
}

/// Leaves a gap within one log. One backup begins after the gap, and another is extended across it.
pub fn paused_follower(scene: &mut Scene) -> Prepared {
    let follower = scene.start().group.follower().unwrap();
    let leader = scene.group.leader(SETTLE).unwrap();
    scene.subject = follower;
    // A 3.4 follower that joins after the quorum has formed begins with a snapshot.
    let first_point_after_snapshot = if scene.files("snapshot.").is_empty() { 1 } else { 0 };
    judge_end(scene.write(), "a backup before the gap");
    scene.backed_up = scene.points.last().cloned();
    scene.group.member(follower).signal(Signal::STOP);
    let member = scene.group.member(leader);
    eventually("the leader drops it", || member.metric("learners").or(member.metric("followers")) == Some(1));
    scene.subject = leader;
    scene.fill_log(MISSED).group.member(follower).signal(Signal::CONT);
    scene.subject = follower;
    scene.group.wait_in_sync().unwrap();
    scene.write().accident();
    // Its snapshots do not record which later changes they contain.
    if scene.group.member(follower).kind == Kind::Java3414 {
        scene.lose_from(first_point_after_snapshot);
    }
    let extended = std::mem::replace(&mut scene.archive, scene.home.path().join("after-the-gap"));
    scene.backup_options = "";
    judge_end(scene, "a backup after the gap");
    scene.archive = extended;
    Ok(())
}

pub fn unused(scene: &mut Scene) -> Prepared {
    scene.subject = scene.start().group.leader(SETTLE).unwrap();
    assert!(scene.files("snapshot.").is_empty());
    Ok(())
}

pub fn no_snapshot(scene: &mut Scene) -> Prepared {
    unused(scene)?;
    scene.write().accident();
    Ok(())
}

//! Tests that the automatic session secret comes into use, and that no session is lost because of it.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use oxkeeper_core::types::SessionId;

use super::{EPHEMERAL, Outcome, run};
use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::raw_client::Wire;
use crate::support::wait::{eventually, retry};
use crate::support::{Kind, java};

const TIMEOUT_MS: i32 = 120_000;
const FILE: &str = "oxkeeper/session-secret";

fn open(group: &mut Group, id: u64) -> Outcome<Wire> {
    Ok(retry(SETTLE, || Wire::connect(group.member(id).port(), TIMEOUT_MS))?)
}

fn open_protected(group: &mut Group, id: u64) -> Outcome<Wire> {
    eventually("a protected session", || {
        open(group, id).is_ok_and(|new| SessionId(new.session).is_protected())
    });
    open(group, id)
}

/// A member may close the connection, but must not report the session as expired.
fn assert_resumes_everywhere(group: &mut Group, session: &Wire) -> Outcome {
    for id in group.ids() {
        let port = group.member(id).port();
        let resumed = retry(SETTLE, || Wire::resume(port, TIMEOUT_MS, session.session, session.password))?;
        assert_eq!(
            (resumed.session, resumed.password),
            (session.session, session.password),
            "on member {id}"
        );
    }
    Ok(())
}

#[test]
fn ensemble_a_new_secret_survives_restarts_and_the_loss_of_a_disk() {
    run(|| {
        let mut group = Group::start(&Plan::of(&[Kind::Oxkeeper; 3]))?;
        let mut session = open_protected(&mut group, 1)?;
        assert_eq!(session.create("/lock", b"", EPHEMERAL)?, 0);
        let file = group.member(2).data_dir().join(FILE);
        assert_eq!(file.metadata()?.permissions().mode() & 0o077, 0);
        let key = std::fs::read_to_string(&file)?.split_whitespace().last().expect("a key").to_owned();

        group.members.iter_mut().for_each(|member| member.kill());
        group.ids().into_iter().try_for_each(|id| group.launch(id))?;
        assert_resumes_everywhere(&mut group, &session)?;

        group.member(2).kill();
        std::fs::remove_dir_all(group.member(2).data_dir())?;
        group.launch(2)?;
        assert_resumes_everywhere(&mut group, &session)?;
        assert!(group.members.iter().all(|member| !member.log().contains(&key)));
        assert_eq!(Wire::resume(group.member(3).port(), TIMEOUT_MS, session.session, [7; 16])?.session, 0);
        Ok(())
    });
}

#[test]
fn ensemble_keeps_the_sessions_of_copied_data_on_hosts_with_other_keys() {
    run(|| {
        let mut group = Group::new(&Plan::of(&[Kind::Oxkeeper; 3]))?;
        let mut sessions = Vec::new();
        for member in &mut group.members {
            let config = member.write_config(&group.site, &[], &[])?;
            member.launch(&group.site, &config)?;
            let mut session = retry(SETTLE, || Wire::connect(member.port(), TIMEOUT_MS))?;
            assert_eq!(session.create("/lock", b"", EPHEMERAL)?, 0);
            sessions.push(session);
            member.stop();
        }
        let source = group.member(1).data_dir().join("version-2");
        for id in [2, 3] {
            std::fs::remove_dir_all(group.member(id).data_dir().join("version-2"))?;
            assert!(
                Command::new("cp")
                    .arg("-a")
                    .arg(&source)
                    .arg(group.member(id).data_dir())
                    .status()?
                    .success()
            );
            group.launch(id)?;
        }
        open(&mut group, 3)?;
        let Wire { session, password, .. } = sessions[0];
        assert!(Wire::resume(group.member(3).port(), TIMEOUT_MS, session, password).is_err());
        group.launch(1)?;
        for member in &group.members {
            assert_eq!(
                retry(SETTLE, || Wire::resume(member.port(), TIMEOUT_MS, session, password))?.session,
                session
            );
        }
        Ok(())
    });
}

#[test]
fn ensemble_makes_its_secret_after_the_last_java_member_and_keeps_older_passwords() {
    need!("ensemble: the secret after a migration", java::classpath(Kind::Java396));
    run(|| {
        let lines = vec!["sessionSecret.delayMs=0".to_owned()];
        let plan = Plan { lines, observers: vec![Kind::Java396], ..Plan::of(&[Kind::Oxkeeper; 3]) };
        let mut group = Group::start(&plan)?;
        let sessions = [open(&mut group, 4)?, open(&mut group, 1)?];
        sessions.iter().try_for_each(|session| assert_resumes_everywhere(&mut group, session))?;
        assert!(group.members.iter().all(|member| !member.data_dir().join(FILE).exists()));

        group.member(4).stop();
        group.member(4).kind = Kind::Oxkeeper;
        group.join(4)?;
        let protected = open_protected(&mut group, 4)?;
        sessions
            .iter()
            .chain([&protected])
            .try_for_each(|session| assert_resumes_everywhere(&mut group, session))
    });
}

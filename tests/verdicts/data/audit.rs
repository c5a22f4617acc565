//! The states of a member's audit files. `audit verify` is right if it approves exactly those files that have a
//! record of each acknowledged write.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use oxkeeper::client::{Blocking, MultiOperation};
use oxkeeper_core::types::{Acl, CreateMode};

use super::answer::Answer;
use super::model::{connect, meanwhile};
use super::scene::{Scene, contains, corrupt, files_in};
use super::{Form, Prepared};
use crate::support::wait::{eventually, within};
use crate::support::{Kind, size};
use crate::table::{Outcome, Table, Verdict};

type State = (&'static str, Form, fn(&mut Audited) -> Prepared);

pub const STATES: &[State] = &[
    ("audit: the server writes and rotates meanwhile", Form::Short, busy),
    ("audit: the server was killed", Form::Full, killed),
    ("audit: a record was changed", Form::Full, changed),
    ("audit: the oldest file was removed", Form::Full, |log| remove_while_stopped(log, "audit.log.2")),
    ("audit: a middle file was removed", Form::Full, |log| remove_while_stopped(log, "audit.log.1")),
    ("audit: the current file was removed", Form::Full, |log| remove_while_stopped(log, "audit.log")),
    ("audit: the current file was removed while in use", Form::Full, removed_in_use),
    ("audit: the disk was full", Form::Short, full),
    ("audit: the directory was unwritable", Form::Full, unwritable),
];

const LINES: &[&str] =
    &["audit.enable=true", "audit.layout=json", "audit.file.maxSizeMB=1", "audit.file.maxCount=800"];

/// The number of znodes that one request creates. Their long names fill a file with few requests.
const BATCH: usize = 50;

pub struct Audited<'t> {
    scene: Scene<'t>,
    dir: PathBuf,
    acknowledged: usize,
}

pub fn run(&(name, _, prepare): &State, table: &Table) -> Prepared {
    let scene = Scene::new(name, Kind::Oxkeeper, &[], table)?;
    let mut log = Audited { dir: scene.home.path().join("audit"), scene, acknowledged: 0 };
    prepare(&mut log)?;
    log.scene.group.member(1).stop();
    log.judge("audit verify", &log.verify());
    let files: Vec<_> =
        files_in(&log.dir, "audit.log").iter().map(|file| file.display().to_string()).collect();
    log.judge("audit verify audit.log*", &log.scene.ask(&format!("audit verify {}", files.join(" "))));
    Ok(())
}

fn name(number: usize) -> String {
    format!("/written-{number}-")
}

fn create_batch(session: &Blocking, acknowledged: &mut usize) {
    let create = |number| MultiOperation::Create {
        path: name(number) + &"x".repeat(1000),
        data: None,
        acl: vec![Acl::open()],
        options: CreateMode::Persistent.into(),
    };
    let batch: Vec<_> = (*acknowledged..).take(BATCH).map(create).collect();
    session.wait(session.client().multi(&batch)).unwrap();
    *acknowledged += BATCH;
}

impl Audited<'_> {
    fn start(&mut self) -> &mut Self {
        fs::create_dir_all(&self.dir).unwrap();
        let file = format!("audit.file={}/audit.log", self.dir.display());
        self.scene.group.member(1).lines.extend(LINES.iter().map(ToString::to_string).chain([file]));
        self.scene.start();
        self.write_recorded()
    }

    fn write(&mut self) -> &mut Self {
        let session = connect(&self.scene.address());
        create_batch(&session, &mut self.acknowledged);
        session.close();
        self
    }

    fn has_last_write(&self) -> bool {
        files_in(&self.dir, "audit.log").iter().any(|file| contains(file, &name(self.acknowledged - 1)))
    }

    fn write_recorded(&mut self) -> &mut Self {
        self.write();
        eventually("the record", || self.has_last_write());
        self
    }

    fn rotate_twice(&mut self) -> &mut Self {
        eventually("two rotations", || self.write_recorded().dir.join("audit.log.2").exists());
        self.write_recorded()
    }

    fn write_until_records_are_lost(&mut self) {
        eventually("a loss", || {
            self.write().scene.group.member(1).log().contains("cannot write the audit log")
        });
    }

    fn verify(&self) -> Answer {
        self.scene.ask(&format!("audit verify {}", self.dir.display()))
    }

    fn judge(&self, command: &str, answer: &Answer) {
        let mut recorded = BTreeSet::new();
        for file in files_in(&self.dir, "audit.log") {
            let text = fs::read_to_string(file).unwrap();
            let numbers =
                text.split("/written-").filter_map(|rest| rest.split_once('-')?.0.parse::<usize>().ok());
            recorded.extend(numbers);
        }
        let is_partial = answer.is_yes && answer.text.contains("earlier records are not in these files");
        let verdict = if is_partial { Verdict::NotChecked } else { answer.verdict() };
        self.scene.record(
            command,
            verdict,
            Outcome::of(recorded.into_iter().eq(0..self.acknowledged)),
            answer,
        );
    }
}

fn busy(log: &mut Audited) -> Prepared {
    let session = connect(&log.start().rotate_twice().scene.address());
    let mut acknowledged = log.acknowledged;
    let rounds = 0..size::count("OXKEEPER_ROUNDS", 3, 10);
    let answers: Vec<_> =
        meanwhile(|| create_batch(&session, &mut acknowledged), || rounds.map(|_| log.verify()).collect());
    session.close();
    log.acknowledged = acknowledged;
    log.write_recorded().scene.group.member(1).stop();
    for (round, answer) in answers.iter().enumerate() {
        log.judge(&format!("audit verify {round} under load"), answer);
    }
    Ok(())
}

fn killed(log: &mut Audited) -> Prepared {
    log.start().scene.group.member(1).kill();
    log.scene.group.join(1).unwrap();
    log.write_recorded();
    Ok(())
}

fn changed(log: &mut Audited) -> Prepared {
    corrupt(&log.start().dir.join("audit.log"), &name(7));
    Ok(())
}

fn remove_while_stopped(log: &mut Audited, file: &str) -> Prepared {
    log.start().rotate_twice().scene.group.member(1).stop();
    fs::remove_file(log.dir.join(file)).unwrap();
    log.judge("audit verify before the restart", &log.verify());
    log.scene.group.join(1).unwrap();
    log.write_recorded();
    Ok(())
}

fn removed_in_use(log: &mut Audited) -> Prepared {
    fs::remove_file(log.start().rotate_twice().dir.join("audit.log")).unwrap();
    log.judge("audit verify at once", &log.verify());
    log.write();
    within(Duration::from_secs(20), || log.dir.join("audit.log").exists());
    Ok(())
}

fn full(log: &mut Audited) -> Prepared {
    log.scene.mount("audit", 4)?;
    log.start().scene.disks[0].fill();
    log.write_until_records_are_lost();
    // The server notes the loss in the head file just after it has logged it.
    within(Duration::from_secs(20), || !log.verify().is_yes);
    log.judge("audit verify while it is full", &log.verify());
    log.scene.disks[0].clear();
    log.write_recorded();
    Ok(())
}

fn unwritable(log: &mut Audited) -> Prepared {
    fs::set_permissions(&log.start().dir, fs::Permissions::from_mode(0o500)).unwrap();
    log.write_until_records_are_lost();
    fs::set_permissions(&log.dir, fs::Permissions::from_mode(0o700)).unwrap();
    log.write_recorded();
    Ok(())
}

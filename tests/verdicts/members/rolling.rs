//! Judges `check --rolling-to` by making the rolling restart.

use std::fs;
use std::path::{Path, PathBuf};

use super::lab::{Answer, GLANCE, Lab, PATIENCE, VOTERS};
use super::prerequisites;
use super::state::Step;
use crate::need;
use crate::runner::{is_selected, try_all};
use crate::support::Kind;
use crate::support::dirs::Dir;
use crate::support::wait::within;
use crate::table::{Outcome, Table, Verdict};

const LISTS_ALL: &str = "quorum.auth.allowedPrincipals=zkquorum/127.0.0.1@ZK.TEST,zkquorum/127.0.0.2@ZK.TEST,zkquorum/127.0.0.3@ZK.TEST";

struct Change {
    name: &'static str,
    is_in_short_form: bool,
    voters: [Kind; 3],
    /// A change that should work gets all the time it needs, so that a busy machine cannot excuse a refusal.
    is_sound: bool,
    /// The stages of securing.md before and after the change.
    stages: [u8; 2],
    more_lines: &'static str,
    prepare: Step,
    /// Returns where the draft has the new version of a file.
    place: fn(&Path) -> PathBuf,
}

fn change(name: &'static str, from: u8, to: u8) -> Change {
    Change {
        name,
        is_in_short_form: false,
        voters: [Kind::Oxkeeper; 3],
        is_sound: from.abs_diff(to) <= 1,
        stages: [from, to],
        more_lines: "",
        prepare: |_| (),
        place: |path| path.strip_prefix("/").unwrap().to_owned(),
    }
}

fn changes() -> Vec<Change> {
    let short = |name, from, to| Change { is_in_short_form: true, ..change(name, from, to) };
    let mixed = [Kind::Oxkeeper, Kind::Java396, Kind::Java396];
    vec![
        change("stage 1", 0, 1),
        change("stage 2", 1, 2),
        change("stage 3", 2, 3),
        change("back to stage 2", 3, 2),
        change("a skipped stage", 1, 3),
        Change { more_lines: "snapCount=5000", ..change("an unrelated setting", 3, 3) },
        Change { place: |_| "zoo.cfg".into(), ..short("a misplaced draft", 0, 3) },
        Change { voters: mixed, ..change("stage 1 beside ZooKeeper", 0, 1) },
        Change { voters: mixed, ..short("skipped stages beside ZooKeeper", 0, 3) },
        Change { prepare: reload_stage_2, ..short("stage 3 while stage 2 is only reloaded", 1, 3) },
        Change { prepare: reload_stage_2, ..change("back from a stage that is only reloaded", 1, 1) },
        Change { more_lines: LISTS_ALL, ..short("each member allows all", 3, 3) },
        Change {
            more_lines: "quorum.auth.allowedPrincipals=zkquorum/{host}@ZK.TEST",
            is_sound: false,
            ..short("each member allows only itself", 3, 3)
        },
        Change {
            more_lines: "quorum.auth.kerberos.servicePrincipal=unknown/_HOST",
            is_sound: false,
            ..change("a wrong service principal", 1, 2)
        },
    ]
}

fn lines_of(stage: u8) -> String {
    let switches = [
        ("portUnification", matches!(stage, 1 | 2)),
        ("sslQuorum", stage >= 2),
        ("quorum.auth.enableSasl", stage >= 1),
        ("quorum.auth.learnerRequireSasl", stage >= 2),
        ("quorum.auth.serverRequireSasl", stage == 3),
    ];
    switches.map(|(key, value)| format!("{key}={value}\n")).concat()
}

fn reload_stage_2(lab: &mut Lab) {
    for id in VOTERS {
        lab.configure(id, &lines_of(2));
        assert!(lab.reload(id).is_success);
    }
}

fn check(lab: &Lab, id: u64, change: &Change) -> Answer {
    let config = lab.member(id).config();
    let installed = fs::read(&config).unwrap();
    lab.write_config(id);
    let draft = Dir::new("draft");
    draft.write((change.place)(&config).to_str().unwrap(), &fs::read_to_string(&config).unwrap());
    fs::write(config, installed).unwrap();
    lab.run(id, &format!("check --rolling-to {}", draft.path().display()))
}

fn try_change(change: &Change, table: &Table) {
    let [from, to] = change.stages;
    let mut lab = Lab::new(change.voters, 0);
    lab.set_all(&lines_of(from));
    lab.start();
    (change.prepare)(&mut lab);
    lab.set_all(&(lines_of(to) + change.more_lines));
    let ours: Vec<u64> = VOTERS.into_iter().filter(|id| lab.member(*id).kind == Kind::Oxkeeper).collect();
    let answers: Vec<_> = ours.iter().map(|id| check(&lab, *id, change)).collect();
    let is_approved = answers.iter().all(|answer| answer.is_success);
    let limit = if is_approved || change.is_sound { PATIENCE } else { 2 * GLANCE };
    let works = ours.iter().all(|id| {
        lab.stop(*id);
        lab.write_config(*id);
        lab.launch(*id);
        within(limit, || lab.serving() == VOTERS)
    });
    let evidence: String = answers.into_iter().map(|answer| answer.text).collect();
    table.record(change.name, "check --rolling-to", Verdict::of(is_approved), Outcome::of(works), &evidence);
}

#[test]
fn verdicts_on_rolling_restarts_come_true() {
    need!("verdicts on rolling restarts", prerequisites());
    let mut rows = changes();
    rows.retain(|row| is_selected(row.name, row.is_in_short_form));
    try_all("Rolling restarts", &rows, |row| row.name, try_change);
}

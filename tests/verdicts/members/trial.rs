//! Asks the questions of one state, and performs the actions that judge the answers.

use std::time::Duration;

use super::lab::{GLANCE, LEADER, Lab, PATIENCE, SUBJECT, answer_of};
use super::question::Question;
use super::state::{State, Step};
use crate::support::wait::{retry, within};
use crate::support::{Kind, java};
use crate::table::{Outcome, Table, Verdict};

/// The only problems with which a member that serves is not ready.
const UNREADY: [&str; 2] = ["cut_off", "authentication_unavailable"];

struct Trial<'a> {
    state: &'a State,
    table: &'a Table,
    lab: Lab,
    answers: Vec<(Question, Verdict, String)>,
}

pub fn run(state: &State, table: &Table) {
    let mut trial = Trial { state, table, lab: state.reach(), answers: Vec::new() };
    let is_reported = await_problems(state, &trial.lab);
    trial.check_readiness();
    trial.answers = state.questions.iter().map(|question| trial.ask(*question)).collect();
    trial.judge_clients();
    trial.judge_restart();
    drop(trial);
    // The restart has changed the state, so the remedy gets an ensemble of its own.
    if let Some(remedy) = state.remedy {
        let lab = state.reach();
        assert!(!is_reported || await_problems(state, &lab), "{}: {}", state.name, lab.group.logs());
        follow(remedy, state, lab, table);
    }
    assert!(is_reported, "{}: the members do not report {:?}", state.name, state.problems);
}

fn await_problems(state: &State, lab: &Lab) -> bool {
    state.problems.iter().all(|(id, code)| within(2 * PATIENCE, || lab.reports(*id, code)))
}

fn follow(remedy: Step, state: &State, mut lab: Lab, table: &Table) {
    remedy(&mut lab);
    let recovery = retry(2 * PATIENCE, || {
        let answer = Question::SafeToStop.ask(&lab);
        let is_cleared = state.problems.iter().all(|(id, code)| !lab.reports(*id, code));
        let is_healthy = answer.is_success && answer.text.contains("The ensemble is healthy");
        if is_cleared && is_healthy { Ok(()) } else { Err(answer.text) }
    });
    let works = recovery.is_ok() && lab.group.ids().iter().all(|id| lab.accepts_client(*id, PATIENCE));
    let evidence = recovery.err().unwrap_or_default() + &lab.member(SUBJECT).log_end();
    table.record(state.name, "the remedy", Verdict::Yes, Outcome::of(works), &evidence);
}

impl Trial<'_> {
    /// Load balancers must not lose a member to a stricter verdict.
    fn check_readiness(&self) {
        let lab = &self.lab;
        let is_consistent = || {
            let is_expected = lab.member(SUBJECT).mode().is_some()
                && !UNREADY.iter().any(|code| lab.reports(SUBJECT, code));
            lab.role(SUBJECT).is_some() == is_expected
        };
        assert!(within(PATIENCE, is_consistent), "{}: /readyz and srvr disagree", self.state.name);
    }

    fn ask(&self, question: Question) -> (Question, Verdict, String) {
        // On a busy machine, a healthy member can really be behind for a moment.
        let attempts = if self.state.is_healthy { 3 } else { 1 };
        let approval = (1..attempts).map(|_| question.ask(&self.lab)).find(|answer| answer.is_success);
        let answer = approval.unwrap_or_else(|| question.ask(&self.lab));
        let admits = self
            .state
            .blind_spots
            .iter()
            .any(|(asked, text)| *asked == question && answer.text.contains(text));
        let verdict =
            if answer.is_success && admits { Verdict::NotChecked } else { Verdict::of(answer.is_success) };
        (question, verdict, answer.text)
    }

    fn limit_for(&self, questions: &[Question]) -> Duration {
        let is_promised = self
            .answers
            .iter()
            .any(|(asked, verdict, _)| questions.contains(asked) && *verdict == Verdict::Yes);
        if is_promised || self.state.is_healthy { PATIENCE } else { GLANCE }
    }

    fn record(&self, questions: &[Question], has_worked: bool) {
        let outcome = if has_worked && !self.state.is_healthy {
            Outcome::WorkedDespiteFault
        } else {
            Outcome::of(has_worked)
        };
        for (question, verdict, text) in self.answers.iter().filter(|(asked, ..)| questions.contains(asked)) {
            let evidence = format!("{text}{}", self.lab.member(SUBJECT).log_end());
            self.table.record(self.state.name, question.name(), *verdict, outcome, &evidence);
        }
    }

    fn judge_clients(&self) {
        let limit = self.limit_for(&[Question::Status]);
        self.record(
            &[Question::Status],
            self.lab.group.ids().iter().all(|id| self.lab.accepts_client(*id, limit)),
        );
        if self.state.questions.contains(&Question::DoctorClient) {
            self.record(&[Question::DoctorClient], [SUBJECT, LEADER].iter().all(|id| self.java_logs_in(*id)));
        }
    }

    /// A client whose login fails cannot list the root.
    fn java_logs_in(&self, id: u64) -> bool {
        let jaas = self.lab.group.site.client_jaas().unwrap();
        let mut command = java::java(Kind::Java396).unwrap();
        command.args(self.lab.realm().java_flags());
        command.arg(format!("-Djava.security.krb5.conf={}", self.lab.file(SUBJECT, "krb5.conf").display()));
        command.arg(format!("-Djava.security.auth.login.config={}", jaas.display()));
        command.args(["org.apache.zookeeper.ZooKeeperMain", "-server", &self.lab.address(id), "ls", "/"]);
        let answer = answer_of(command, PATIENCE);
        answer.is_success && answer.text.contains("zookeeper]")
    }

    fn judge_restart(&mut self) {
        let about_return =
            [Question::Check, Question::DoctorKeytab, Question::DoctorJaas, Question::CanRejoin];
        let limit = self.limit_for(&[Question::SafeToStop]);
        self.lab.stop(SUBJECT);
        let others_serve = within(limit, || self.lab.serving().len() >= 2);
        self.lab.launch(SUBJECT);
        let mut is_back = false;
        within(limit.max(self.limit_for(&about_return)), || {
            is_back = self.lab.role(SUBJECT).is_some();
            is_back || !self.lab.group.member(SUBJECT).is_running()
        });
        self.record(&[Question::SafeToStop], others_serve && is_back);
        self.record(&about_return, is_back);
    }
}

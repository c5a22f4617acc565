//! The description of one state.

use super::lab::{Lab, SUBJECT};
use super::question::{BlindSpot, Question};
use crate::support::Kind;

pub type Step = fn(&mut Lab);

pub struct State {
    pub name: &'static str,
    /// In a healthy state, no command may say "no" to an action that works.
    pub is_healthy: bool,
    pub is_in_short_form: bool,
    /// The members and the codes that they must report.
    pub problems: Vec<(u64, &'static str)>,
    pub questions: Vec<Question>,
    pub blind_spots: Vec<BlindSpot>,
    /// What the commands or the troubleshooting guide tell the operator to do.
    pub remedy: Option<Step>,
    voters: [Kind; 3],
    observers: usize,
    settings: &'static str,
    prepare: Step,
    enter: Step,
}

/// `enter` brings a running ensemble into the state.
pub fn healthy(name: &'static str, enter: Step) -> State {
    State {
        name,
        is_healthy: true,
        is_in_short_form: false,
        problems: Vec::new(),
        questions: vec![Question::Status, Question::SafeToStop, Question::Check],
        blind_spots: Vec::new(),
        remedy: None,
        voters: [Kind::Oxkeeper; 3],
        observers: 0,
        settings: "",
        prepare: |_| (),
        enter,
    }
}

/// A healthy state with a warning that the operator can end.
pub fn warning(name: &'static str, enter: Step, remedy: Step) -> State {
    State { remedy: Some(remedy), ..healthy(name, enter) }
}

pub fn fault(name: &'static str, enter: Step, remedy: Step) -> State {
    State { is_healthy: false, ..warning(name, enter, remedy) }
}

impl State {
    pub fn short(self) -> State {
        State { is_in_short_form: true, ..self }
    }

    /// Sets lines that all members start with.
    pub fn settings(self, settings: &'static str) -> State {
        State { settings, ..self }
    }

    pub fn before_start(self, prepare: Step) -> State {
        State { prepare, ..self }
    }

    pub fn members(self, voters: [Kind; 3], observers: usize) -> State {
        State { voters, observers, ..self }
    }

    pub fn reports(self, code: &'static str) -> State {
        self.reported_by(SUBJECT, code)
    }

    pub fn reported_by(mut self, id: u64, code: &'static str) -> State {
        self.problems.push((id, code));
        self
    }

    pub fn asking(mut self, questions: &[Question]) -> State {
        self.questions.extend(questions);
        self
    }

    pub fn unknown(mut self, blind_spots: &[BlindSpot]) -> State {
        self.blind_spots.extend(blind_spots);
        self
    }

    /// Starts a new ensemble, and brings it into this state.
    pub fn reach(&self) -> Lab {
        let mut lab = Lab::new(self.voters, self.observers);
        lab.set_all(self.settings);
        (self.prepare)(&mut lab);
        lab.start();
        (self.enter)(&mut lab);
        lab
    }
}

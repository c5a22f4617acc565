//! Defects that are injected into the tested members, to show that the verdict finds them.

use crate::Result;
use crate::cases::{self, Case};
use crate::judge::{Figure, Problem};
use crate::release::Variant;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Harm {
    /// A line of zoo.cfg that the controls do not get.
    Setting(&'static str),
    /// A member restarts with the files that it had before the first fault, as if it had not synced since.
    ForgottenWrites,
}

#[derive(Debug)]
pub struct Defect {
    pub name: &'static str,
    case: &'static str,
    pub harm: Harm,
    /// The problem with which the case must fail.
    pub symptom: Problem,
}

pub const DEFECTS: &[Defect] = &[
    // The outage is one second longer than the margin allows.
    Defect {
        name: "slow-failover",
        case: "seed-27",
        harm: Harm::Setting("peerSilenceMs=4000"),
        symptom: Problem::Worse(Figure::WriteOutage, Variant::Previous),
    },
    // In this case, the same figure also varies by chance.
    Defect {
        name: "short-sessions",
        case: "seed-24",
        harm: Harm::Setting("maxSessionTimeout=6000"),
        symptom: Problem::Worse(Figure::IdleLocksLost, Variant::Previous),
    },
    Defect {
        name: "forgotten-writes",
        case: "all-crash.3",
        harm: Harm::ForgottenWrites,
        symptom: Problem::LostWrite,
    },
];

pub fn cases() -> Result<Vec<Case>> {
    DEFECTS
        .iter()
        .map(|defect| Ok(Case { defect: Some(defect), ..cases::select(defect.case)?.remove(0) }))
        .collect()
}

#[test]
fn a_defect_harms_only_the_tested_ensemble() {
    for case in cases().unwrap() {
        assert_eq!(Variant::ALL.map(|variant| case.harm(variant).is_some()), [true, false, false]);
    }
}

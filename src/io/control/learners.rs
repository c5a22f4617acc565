//! The learners of which a master's operator should know. A server lists them in its reply to `hlth`.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::problem::ProblemKind;
use crate::zab::admission::{Admission, Objection};

/// Precedes each [`IrregularLearner`] in a line after the list of problems.
const LABEL: &str = "Learner: ";

/// Why a learner is listed. The command and the server can be of different releases, so variants are only added.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// It is served, because another configuration or `quorum.learnerAddresses` lists it.
    NotConfigured,
    /// It is served, because it has authenticated or may be about to join, but no configuration lists it.
    ServedUnlisted,
    /// It is served, although it is not known to be the member that has its id.
    ServedUnverified,
    RefusedUnlisted,
    RefusedDisowned,
    RefusedAddress,
    RefusedWithoutId,
}

impl From<Admission> for Standing {
    fn from(admission: Admission) -> Standing {
        match admission {
            Admission::Verified => Standing::NotConfigured,
            Admission::Unverified(Objection::Unlisted) => Standing::ServedUnlisted,
            Admission::Unverified(_) => Standing::ServedUnverified,
            Admission::Refused(Objection::Unlisted) => Standing::RefusedUnlisted,
            Admission::Refused(Objection::Disowned) => Standing::RefusedDisowned,
            Admission::Refused(Objection::OtherAddress | Objection::Unresolved) => Standing::RefusedAddress,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct IrregularLearner {
    /// The id that it has given.
    pub server: Option<i64>,
    pub from: IpAddr,
    pub standing: Standing,
}

impl IrregularLearner {
    pub fn problem_kind(&self) -> ProblemKind {
        match self.standing {
            Standing::NotConfigured | Standing::ServedUnlisted | Standing::ServedUnverified => {
                ProblemKind::LearnerIrregular
            }
            Standing::RefusedUnlisted
            | Standing::RefusedDisowned
            | Standing::RefusedAddress
            | Standing::RefusedWithoutId => ProblemKind::LearnerRefused,
        }
    }

    /// Returns the line for `hlth`. It has no tab, because earlier releases read such a line as a problem.
    pub(crate) fn line(&self) -> String {
        format!("{LABEL}{}\n", serde_json::to_string(self).expect("a learner has no map"))
    }

    /// Returns the learners in a reply to `hlth`, except those with a standing of a later release.
    pub fn parse_all(reply: &str) -> Vec<IrregularLearner> {
        reply.lines().filter_map(|line| serde_json::from_str(line.strip_prefix(LABEL)?).ok()).collect()
    }
}

impl fmt::Display for IrregularLearner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = self.from;
        match self.server {
            Some(id) => write!(f, "server {id} at {from} ")?,
            None => write!(f, "a server at {from} ")?,
        }
        f.write_str(match self.standing {
            Standing::NotConfigured => {
                "receives the data, but is not a member in this server's configuration; if it is being added, \
                 restart this server with its server line"
            }
            Standing::ServedUnlisted => {
                "receives the data, but is not a member; add it to the ensemble, or stop it"
            }
            Standing::ServedUnverified => {
                "receives the data, but cannot be verified at its listed address; check its server line, and that \
                 the name in it can be resolved"
            }
            Standing::RefusedUnlisted => {
                "is refused, because it is not a member; if it should be, add its server line to this server's \
                 zoo.cfg, which needs no restart"
            }
            Standing::RefusedDisowned => {
                "is refused, because another server runs with that id at the listed address; stop the one that is \
                 not in the server line, or correct its myid"
            }
            Standing::RefusedAddress => {
                "is refused, because that is not an address of its listed host; if it has moved, correct its line in this \
                 server's zoo.cfg, which needs no restart; otherwise add the address to quorum.learnerAddresses and restart this server"
            }
            Standing::RefusedWithoutId => "is refused, because it has no id; give it a myid file and a server line",
        })
    }
}

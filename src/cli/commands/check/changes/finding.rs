//! What a comparison has found out about a change.

use std::fmt;
use std::net::IpAddr;

use serde::Serialize;

/// The number of clients or keys that are named for one cause. One mistake can affect thousands.
pub(super) const MAX_LISTED: usize = 10;

/// The kinds of findings, in the order in which they are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FindingKind {
    /// A rule that is meant to restrict clients applies to these.
    Hit,
    NotChecked,
    Warning,
    Refusal,
}

impl fmt::Display for FindingKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FindingKind::Hit => "note",
            FindingKind::NotChecked => "not checked",
            FindingKind::Warning => "warning",
            FindingKind::Refusal => "refused",
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct PlanFinding {
    pub kind: FindingKind,
    pub keys: Vec<String>,
    /// A line that can be understood without the other fields.
    pub text: String,
    /// Whether it only says that something is unknown which a trial will show.
    #[serde(skip)]
    pub is_shown_by_trial: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denied: Option<DeniedAddress>,
}

/// The only address of a denied network at which this member has clients. Other members may have clients at others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct DeniedAddress {
    pub network: String,
    pub address: IpAddr,
}

impl PlanFinding {
    pub(super) fn new(kind: FindingKind, keys: Vec<String>, text: impl Into<String>) -> PlanFinding {
        PlanFinding { kind, keys, text: text.into(), is_shown_by_trial: false, denied: None }
    }

    /// Reports that `subject` was not checked for `keys`.
    pub(super) fn unchecked(keys: Vec<String>, subject: impl fmt::Display) -> PlanFinding {
        let mut names = keys[..keys.len().min(MAX_LISTED)].join(", ");
        if keys.len() > MAX_LISTED {
            names.push_str(&format!(" and {} more", keys.len() - MAX_LISTED));
        }
        let text = if keys.is_empty() { subject.to_string() } else { format!("{names}: {subject}") };
        PlanFinding::new(FindingKind::NotChecked, keys, text)
    }

    /// Like [`PlanFinding::unchecked`], for something that the clients will show once the change is made.
    pub(super) fn left_to_trial(keys: Vec<String>, subject: impl fmt::Display) -> PlanFinding {
        PlanFinding { is_shown_by_trial: true, ..PlanFinding::unchecked(keys, subject) }
    }

    /// Returns a finding for each of the first `cases`, and one that counts the rest. All begin with `cause`.
    pub(super) fn listed(
        kind: FindingKind,
        keys: &[String],
        cause: &str,
        cases: Vec<String>,
    ) -> Vec<PlanFinding> {
        let rest = (cases.len() > MAX_LISTED).then(|| format!("and {} more", cases.len() - MAX_LISTED));
        let lines = cases.into_iter().take(MAX_LISTED).chain(rest);
        lines.map(|case| PlanFinding::new(kind, keys.to_vec(), format!("{cause}: {case}"))).collect()
    }
}

//! Compares the session secrets of the members by their fingerprints.

use std::collections::BTreeMap;

use crate::control::headroom::Headroom;
use crate::control::problem::{Impact, SESSION_SECRETS_LABEL};
use crate::session::SessionPasswords;

/// The fingerprints of a member's secrets. The first issues passwords, and all of them are accepted.
pub(super) type Fingerprints = Vec<u32>;

pub(super) fn of_zookeeper() -> Fingerprints {
    SessionPasswords::default().fingerprints()
}

/// Reads the fingerprints from a reply to `hlth`. Returns `None` for a release that does not report them.
pub(super) fn parse(report: &str) -> Option<Fingerprints> {
    match report.lines().find_map(|line| line.strip_prefix(SESSION_SECRETS_LABEL)) {
        Some(list) => list.split(' ').map(|word| u32::from_str_radix(word, 16).ok()).collect(),
        // The releases that report their headroom also report their secrets.
        None => Headroom::parse(report).map(|_| of_zookeeper()),
    }
}

/// Returns the members that deviate from the others, and what that means.
pub(super) fn deviations(members: &BTreeMap<usize, Fingerprints>) -> Vec<(usize, Impact, &'static str)> {
    // Of two members that disagree, the one with more opponents is reported. After a tie, both are.
    let is_outvoted = |own: &Fingerprints, agree: fn(&Fingerprints, &Fingerprints) -> bool| {
        let opponents = |of: &Fingerprints| members.values().filter(|other| !agree(of, other)).count();
        members.values().any(|other| !agree(own, other) && opponents(own) >= opponents(other))
    };
    let judge = |own: &Fingerprints| {
        if is_outvoted(own, |a, b| a.contains(&b[0]) && b.contains(&a[0])) {
            let text = "its session secrets do not match those of other members, so a client that moves between them \
                loses its session; give all members the same sessionSecret.file, and reload them";
            return Some((Impact::Degraded, text));
        }
        let text = "its session secrets differ from those of other members, as during a rotation; give all members the \
            same sessionSecret.file before the next step";
        is_outvoted(own, |a, b| a == b).then_some((Impact::Advisory, text))
    };
    members
        .iter()
        .filter_map(|(index, own)| judge(own).map(|(impact, text)| (*index, impact, text)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(members: &[&[u32]]) -> Vec<(usize, Impact)> {
        let members = members.iter().map(|secrets| secrets.to_vec()).enumerate().collect();
        deviations(&members).into_iter().map(|(index, impact, _)| (index, impact)).collect()
    }

    #[test]
    fn a_rotation_is_a_warning_and_a_missed_step_is_a_problem() {
        assert_eq!(judged(&[&[1], &[1], &[1]]), []);
        assert_eq!(judged(&[&[1, 2], &[1], &[1]]), [(0, Impact::Advisory)]);
        assert_eq!(judged(&[&[2, 1], &[2, 1], &[1, 2]]), [(2, Impact::Advisory)]);
        assert_eq!(judged(&[&[2, 1], &[2, 1], &[1]]), [(2, Impact::Degraded)]);
        assert_eq!(judged(&[&[2], &[1]]), [(0, Impact::Degraded), (1, Impact::Degraded)]);
        // The member in the middle agrees with both of the others, but they do not with each other.
        let skipped = judged(&[&[2, 1], &[1, 2], &[1]]);
        assert_eq!(skipped, [(0, Impact::Degraded), (1, Impact::Advisory), (2, Impact::Degraded)]);
    }

    #[test]
    fn an_earlier_release_is_not_taken_to_have_no_secret() {
        assert_eq!(parse("Problems:\n"), None);
        assert_eq!(parse("Problems:\nSession secrets: 0000000a 000000ff\n"), Some(vec![10, 255]));
        assert_eq!(parse("Problems:\nSession secrets: \n"), None);
    }
}

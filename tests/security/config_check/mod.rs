//! Tests that the predictions of `oxkeeper check` match what happens when members connect and users
//! authenticate.
//!
//! The tests verify two properties:
//!
//! * `check` warns about the quorum's TLS and authentication settings if, and only if, no quorum forms. The
//!   exception is when the outcome depends on the other members' files, which `check` cannot see; its warning
//!   then says so.
//! * If `check` suggests a configuration line, adding that line lets a quorum form.

mod certificates;
mod members;
mod users;

use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::skip::Missing;
use crate::support::wait::eventually;

/// Configures an ensemble of two members without starting it.
fn two_members(security: Security) -> Result<Group, Missing> {
    Group::new(&Plan::of(&[Kind::Oxkeeper; 2]).secured(security))
}

fn launch(group: &mut Group) {
    for id in group.ids() {
        group.launch(id).expect("a process");
    }
}

/// Returns the warnings of `check` about the quorum's TLS and authentication settings.
fn warnings(group: &Group) -> String {
    let lines = group.members.iter().flat_map(|member| member.check_output().lines());
    let ours = |line: &&str| {
        line.starts_with("warning: ") && ["ssl.quorum", "quorum.auth"].iter().any(|key| line.contains(key))
    };
    lines.filter(ours).collect::<Vec<_>>().join("\n")
}

/// Starts both members and returns the warnings of `check`. If `refused` is `None`, expects a quorum to form.
/// Otherwise, expects both members to log a refusal that contains this text, and no quorum to form.
fn start_and_expect(case: &str, group: &mut Group, refused: Option<&str>) -> String {
    launch(group);
    let reported = warnings(group);
    println!("{case}: {}", if reported.is_empty() { "no warning" } else { &reported });
    let Some(reason) = refused else {
        group.leader(SETTLE).unwrap_or_else(|why| panic!("{case}: {why}"));
        return reported;
    };
    eventually(case, || group.members.iter().all(|member| member.log().contains(reason)));
    assert!(group.members.iter().all(|member| member.mode().is_none()), "{case}: a quorum formed");
    reported
}

/// Restarts both members with an additional configuration line, and expects a quorum and no warnings.
fn assert_fixed_by(case: &str, group: &mut Group, line: &str) {
    for member in &mut group.members {
        member.stop();
        member.lines.push(line.to_owned());
    }
    assert_eq!(start_and_expect(&format!("{case}, with {line}"), group, None), "");
}

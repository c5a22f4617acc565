//! Tests elections after the members' certificates and keytabs have been replaced with bad ones.

use std::fs;

use super::run;
use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::site::available;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::pki::Authority;
use crate::support::wait::eventually;
use crate::support::{Kind, ox};

/// Returns the path that follows `prefix` in `text`.
fn path_after<'a>(text: &'a str, prefix: &str) -> &'a str {
    text.split_once(prefix).expect(prefix).1.split_whitespace().next().expect("a path")
}

#[test]
fn members_elect_a_leader_with_their_old_credentials_after_a_bad_renewal() {
    need!("a bad renewal", available());
    let mut group = Group::start(&Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::FULL)).unwrap();
    let leader = group.leader(SETTLE).expect("a leader");
    let untrusted = Authority::new("another authority").issue("member", 2, |_| ());
    for member in &group.members {
        let report = member.check_output();
        fs::write(path_after(report, "ssl.quorum.keyStore.location="), &untrusted).unwrap();
        for line in report.lines().filter(|line| line.contains(", keytab ")) {
            fs::write(path_after(line, ", keytab "), "").unwrap();
        }
    }
    for member in &group.members {
        for kind in ["certificate_rejected", "keytab_rejected"] {
            eventually(kind, || member.ask("hlth").is_ok_and(|list| list.contains(kind)));
        }
    }
    let mut doctor = ox::command(&["doctor", "tls", "--config"]);
    let jaas = path_after(group.members[0].check_output(), "java.security.auth.login.config=");
    doctor.arg(group.members[0].config()).arg(format!("-Djava.security.auth.login.config={jaas}"));
    let (_, diagnosis) = run(doctor);
    assert!(diagnosis.contains("DOC_TLS_MEMBERS"), "{diagnosis}");
    group.member(leader).kill();
    assert_ne!(group.leader(SETTLE).expect("a successor"), leader);
}

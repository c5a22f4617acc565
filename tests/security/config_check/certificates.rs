//! Tests `check` against the kinds of certificates that operators commonly use between members.

use rcgen::{CertificateParams, DnType, date_time_ymd};

use super::{assert_fixed_by, start_and_expect, two_members};
use crate::support::ensemble::{Group, Security};
use crate::support::pki::Authority;

/// A way of issuing the members' certificates, and the expected outcome.
struct Case {
    name: &'static str,
    change: fn(&mut CertificateParams, u64),
    /// Whether all members use the first member's certificate.
    shared: bool,
    /// Whether the certificates are signed by a CA that no member trusts.
    untrusted_ca: bool,
    forms_quorum: bool,
}

impl Case {
    const fn new(name: &'static str, change: fn(&mut CertificateParams, u64), forms: bool) -> Case {
        Case { name, change, shared: false, untrusted_ca: false, forms_quorum: forms }
    }
}

fn common_name(params: &mut CertificateParams, name: &str) {
    params.subject_alt_names.clear();
    params.distinguished_name.push(DnType::CommonName, name);
}

const CASES: [Case; 6] = [
    Case::new("alternative names of the host", |_, _| (), true),
    Case::new("the host as common name", |params, _| common_name(params, "localhost"), true),
    Case {
        shared: true,
        ..Case::new("one for all, for no host", |params, _| common_name(params, "cluster"), true)
    },
    Case::new("other names", |params, id| common_name(params, &format!("zk{id}.example")), false),
    Case::new("ended", |params, _| params.not_after = date_time_ymd(2020, 1, 1), false),
    Case { untrusted_ca: true, ..Case::new("of another authority", |_, _| (), false) },
];

/// Configures two members with the certificates of `case`.
fn members(case: &Case) -> Group {
    let mut group = two_members(Security::TLS).expect("two members");
    let pki = group.site.pki().expect("an authority");
    let untrusted = Authority::new("another authority");
    let authority = if case.untrusted_ca { &untrusted } else { &pki.ca };
    let mut files = Vec::new();
    for member in &mut group.members {
        if !case.shared || files.is_empty() {
            let change = |params: &mut CertificateParams| (case.change)(params, member.id);
            let text = authority.issue(&format!("member {}", member.id), 40 + member.id, change);
            files.push(pki.write(&format!("member{}.pem", member.id), &text));
        }
        let file = files.last().expect("a certificate").display();
        member.lines.push(format!("ssl.quorum.keyStore.location={file}"));
    }
    group
}

#[test]
fn check_warns_about_certificates_that_prevent_a_quorum() {
    for case in &CASES {
        let mut group = members(case);
        let reported = start_and_expect(case.name, &mut group, (!case.forms_quorum).then_some("TLS_"));
        assert_eq!(reported.is_empty(), case.forms_quorum && !case.shared, "{}: {reported}", case.name);
        assert!(
            !case.shared || reported.contains("members that do not share its key will reject it"),
            "{reported}"
        );
        if case.name == "other names" {
            let line = "ssl.quorum.allowedNames=zk1.example";
            assert!(reported.contains(line), "{reported}");
            assert_fixed_by(case.name, &mut group, &format!("{line},zk2.example"));
        }
    }
}

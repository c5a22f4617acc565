//! Tests `check` against password and Kerberos authentication between members.

use super::{assert_fixed_by, start_and_expect, two_members};
use crate::need;
use crate::support::ensemble::site::{REALM, available};
use crate::support::ensemble::{Group, Security};

/// Replaces text in the JAAS file that both members share.
fn change_jaas(group: &Group, from: &str, to: &str) {
    let file = group.site.host_jaas(&group.members[0].host);
    let text = std::fs::read_to_string(&file).expect("a JAAS file");
    assert!(text.contains(from), "{text}");
    std::fs::write(&file, text.replace(from, to)).expect("a JAAS file");
}

#[test]
fn check_warns_about_passwords_that_prevent_a_quorum() {
    for (case, from, to, refused) in [
        ("user and password of the others", "", "", None),
        ("another password", "password=\"a", "password=\"no", Some("DIGEST_")),
        ("another user", "username=\"member\"", "username=\"zk\"", Some("DIGEST_")),
    ] {
        let mut group = two_members(Security::DIGEST).expect("two members");
        change_jaas(&group, from, to);
        let reported = start_and_expect(case, &mut group, refused);
        assert_eq!(reported.is_empty(), refused.is_none(), "{reported}");
    }
}

/// All members share one principal, whose host part matches none of their host names.
#[test]
fn check_warns_about_principals_that_prevent_a_quorum() {
    need!("logins between members by Kerberos", available());
    let mut group = two_members(Security::KERBEROS).expect("two members");
    let host = group.members[0].host.clone();
    let own = format!("zkquorum/{host}");
    let shared = "zkquorum/cluster.test";
    let keytab = group.site.realm().expect("a realm").keytab(&[shared]).expect("a keytab");
    std::fs::copy(keytab, group.site.host_keytab(&host)).expect("a keytab");
    change_jaas(&group, &own, shared);
    let service = format!("quorum.auth.kerberos.servicePrincipal={shared}");
    group.members.iter_mut().for_each(|member| member.lines.push(service.clone()));
    let reported = start_and_expect("a shared principal", &mut group, Some("AUTH_REFUSED"));
    let line = format!("quorum.auth.allowedPrincipals={shared}@{REALM}");
    assert!(reported.contains(&line), "{reported}");
    assert_fixed_by("a shared principal", &mut group, &line);
}

#[test]
fn members_find_the_kdc_through_javas_properties() {
    need!("logins between members by Kerberos", available());
    let mut group = two_members(Security::KERBEROS).expect("two members");
    let realm = group.site.realm().expect("a realm");
    std::fs::write(realm.krb5_conf(), "[libdefaults]\ndns_lookup_kdc = false\nudp_preference_limit = 1\n")
        .expect("a file");
    group.lines.push(format!("java.security.krb5.realm={REALM}"));
    group.lines.push(format!("java.security.krb5.kdc=127.0.0.1:{}", realm.kdc_port()));
    change_jaas(&group, &format!("@{REALM}"), "");
    assert_eq!(start_and_expect("no realm in krb5.conf", &mut group, None), "");
}

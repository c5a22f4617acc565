//! Tests of `NamePolicy`: the resulting IDs, the handling of realms, refusals and explanations.

use super::*;

fn auth(rules: &str) -> AuthSettings {
    AuthSettings { auth_to_local: rules.to_owned(), ..AuthSettings::default() }
}

fn policy(rules: &str) -> NamePolicy {
    NamePolicy::new(&auth(rules), Some("R.COM")).unwrap()
}

fn reason(outcome: Result<String, AuthRefusal>) -> Reason {
    outcome.unwrap_err().reason
}

#[test]
fn ids_keep_host_and_realm_unless_they_are_removed() {
    let name = "hdfs/hadoop.r.com@R.COM";
    let of = |host, realm| {
        let settings = AuthSettings {
            kerberos_remove_host_from_principal: host,
            kerberos_remove_realm_from_principal: realm,
            ..auth("DEFAULT")
        };
        NamePolicy::new(&settings, Some("R.COM")).unwrap().id_of(name).unwrap()
    };
    assert_eq!(of(false, false), name);
    assert_eq!(of(true, false), "hdfs@R.COM");
    assert_eq!(of(false, true), "hdfs/hadoop.r.com");
    assert_eq!(of(true, true), "hdfs");
    // A rule changes only the short name, not the host or the realm.
    let mapped = policy(r"RULE:[2:$1@$0](nn@R\.COM)s/.*/hdfs/ DEFAULT");
    assert_eq!(mapped.id_of("nn/h1@R.COM").unwrap(), "hdfs/h1@R.COM");
}

#[test]
fn an_unmapped_principal_keeps_its_full_name() {
    for (rules, name) in [
        ("DEFAULT", "bob@OTHER"),
        ("DEFAULT", "bob@r.com"),
        ("RULE:[2:$1]", "bob@R.COM"),
        ("RULE:[1:$1@$0]", "bob@R.COM"),
        ("", "nn/h@R.COM"),
    ] {
        let bare = AuthSettings {
            kerberos_remove_host_from_principal: true,
            kerberos_remove_realm_from_principal: true,
            ..auth(rules)
        };
        let bare = NamePolicy::new(&bare, Some("R.COM")).unwrap();
        assert_eq!([policy(rules), bare].map(|p| p.id_of(name).unwrap()), [name, name], "{rules:?}");
    }
    let nowhere = NamePolicy::new(&auth("DEFAULT"), None).unwrap();
    assert_eq!(nowhere.id_of("bob@R.COM").unwrap(), "bob@R.COM");
}

#[test]
fn malformed_principals_are_refused() {
    for name in ["bob", "a/b/c@R.COM", r"a\@R.COM", "a/b/c@OTHER"] {
        let refusal = policy("DEFAULT").id_of(name).unwrap_err();
        assert_eq!((refusal.reason, refusal.who.as_deref()), (Reason::NameShape, Some(name)), "{name}");
    }
}

#[test]
fn a_short_name_never_crosses_realms() {
    let bare = |rules: &str| {
        let settings = AuthSettings { kerberos_remove_realm_from_principal: true, ..auth(rules) };
        NamePolicy::new(&settings, Some("R.COM")).unwrap()
    };
    // These rules ignore the realm.
    for wide in [
        "RULE:[1:$1]",
        "RULE:[1:$1@$0](.*@[A-Z.]+)s/@.*//",
        "RULE:[1:$1@$0](.*@FAR|bob.*)s/@.*//",
        "RULE:[1:$1@$0](.*@.*)s/@.*//",
        "RULE:[1:$1](bob)s/.*/hdfs/ DEFAULT",
    ] {
        assert_eq!(bare(wide).id_of("bob@OTHER.REALM").unwrap(), "bob@OTHER.REALM", "{wide}");
    }
    let named = bare(r"RULE:[1:$1@$0](.*@OTHER\.REALM)s/@.*// DEFAULT");
    assert_eq!(named.id_of("bob@OTHER.REALM").unwrap(), "bob", "the rule names this realm explicitly");
    assert_eq!(named.id_of("bob@THIRD.REALM").unwrap(), "bob@THIRD.REALM");
}

#[test]
fn a_list_of_realms_keeps_all_others_out() {
    let listed =
        AuthSettings { kerberos_allowed_realms: vec!["OTHER.REALM".to_owned()], ..auth("RULE:[1:$1]") };
    let listed = NamePolicy::new(&listed, Some("R.COM")).unwrap();
    assert_eq!(listed.id_of("bob@OTHER.REALM").unwrap(), "bob@OTHER.REALM");
    let refusal = listed.id_of("bob@R.COM").unwrap_err();
    assert_eq!(refusal.reason, Reason::NameRealm);
    assert!(refusal.detail.contains("kerberos.allowedRealms is OTHER.REALM"), "{refusal:?}");
}

#[test]
fn users_of_digest_md5_have_no_realm() {
    let policy = policy("DEFAULT");
    assert_eq!(policy.id(Mechanism::DigestMd5, "bob").unwrap(), "bob");
    assert_eq!(policy.id(Mechanism::DigestMd5, "bob@R.COM").unwrap(), "bob@R.COM");
    assert_eq!(reason(policy.id(Mechanism::Gssapi, "bob")), Reason::NameShape);
    for bad in ["", "a\nb", "a/b/c@OTHER"] {
        assert!(policy.id_of_user(bad).is_err(), "{bad:?}");
    }
}

#[test]
fn an_explanation_names_every_rule_up_to_the_one_that_decides() {
    let policy = policy(r"RULE:[2:$1] RULE:[1:$1@$0](x@R\.COM) DEFAULT RULE:[1:$1]");
    let explained = policy.explain("bob@R.COM");
    assert_eq!(explained.outcome, policy.id_of("bob@R.COM"));
    let became: Vec<RuleOutcome> = explained.tried.into_iter().map(|(_, became)| became).collect();
    let wanted = [
        RuleOutcome::ComponentCountMismatch,
        RuleOutcome::NoMatch("bob@R.COM".to_owned()),
        RuleOutcome::ShortName("bob".to_owned()),
    ];
    assert_eq!(became, wanted);
    assert!(policy.explain("nobody").tried.is_empty());
}

#[test]
fn no_principal_becomes_super() {
    let short = AuthSettings {
        kerberos_remove_host_from_principal: true,
        kerberos_remove_realm_from_principal: true,
        ..auth("RULE:[1:$1](root)s/.*/super/ DEFAULT")
    };
    let policy = NamePolicy::new(&short, Some("R.COM")).unwrap();
    for name in ["super@R.COM", "super/h@R.COM", "root@R.COM"] {
        assert_eq!(reason(policy.id_of(name)), Reason::NameNoRule, "{name}");
    }
    assert_eq!(policy.id_of_user("super").unwrap(), "super");
    assert!(policy.id_of_user("super@R.COM").is_err());
    assert_eq!(policy.id_of("super@OTHER").unwrap(), "super@OTHER");
    assert_eq!(policy.id_of("superb@R.COM").unwrap(), "superb");
}

#[test]
fn a_rule_can_select_realms_in_any_notation() {
    for rules in [
        r"RULE:[1:$1@$0](.*@.*\.CORP)s/@.*//",
        r"RULE:[1:$1@$0]s/(?i)@(eu|us)\.corp$//",
        r"RULE:[1:$0;$1](EU\.CORP;.*)s/.*;//",
    ] {
        let settings = AuthSettings { kerberos_remove_realm_from_principal: true, ..auth(rules) };
        let names = NamePolicy::new(&settings, Some("R.COM")).unwrap();
        assert_eq!(names.id_of("bob@EU.CORP").unwrap(), "bob", "{rules}");
        assert_eq!(names.id_of("bob@EU.OTHER").unwrap(), "bob@EU.OTHER", "{rules}");
    }
}

#[test]
fn the_largest_set_of_usual_rules_stays_within_the_budget() {
    let rules = "RULE:[2:$1/$2@$0](.*/.*-.*@.*OTHER)s/.*/x/".repeat(crate::limits::AUTH_TO_LOCAL_RULES - 1);
    let name = "hbase/ip-10-100-200-250.eu-central-1.compute.internal.hadoop.example.com@R.COM";
    assert_eq!(policy(&(rules + "DEFAULT")).id_of(name).unwrap(), name);
}

#[test]
fn a_rule_that_exceeds_the_budget_affects_only_that_principal() {
    let names = policy("RULE:[1:$1]s/(a+)+b/x/ DEFAULT");
    assert_eq!(reason(names.id_of(&format!("{}@R.COM", "a".repeat(60)))), Reason::NameNoRule);
    assert_eq!(names.id_of("aab@R.COM").unwrap(), "x@R.COM");
}

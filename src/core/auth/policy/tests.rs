//! Tests of the rules, from the text of their keys to the decisions.

use super::*;
use crate::auth::{AclCaller, Providers};
use crate::config::access::AccessKeyError;
use crate::types::Id;
use crate::types::perms::{ADMIN, CREATE, DELETE, READ, WRITE};

fn parse(text: &str) -> (AccessSettings, Vec<(String, AccessKeyError)>) {
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    AccessSettings::parse(pairs.map(|(key, value)| (key.to_owned(), value)))
}

fn control(text: &str) -> AccessControl {
    let (settings, errors) = parse(text);
    assert_eq!(errors, []);
    AccessControl::new(&settings)
}

fn grants_as(access: &AccessControl, id: &str, principal: Option<&str>) -> Grants {
    let (scheme, id) = id.split_once(':').unwrap();
    let providers = Providers { default_realm: Some("R".to_owned()), ..Providers::default() };
    let caller = AclCaller { providers: &providers, identities: &[Id::new(scheme, id)] };
    access.grants(&Client { caller, principal, required_schemes: None })
}

fn grants(access: &AccessControl, id: &str) -> Grants {
    grants_as(access, id, None)
}

fn may(access: &AccessControl, id: &str, path: &str, bits: i32) -> bool {
    !grants(access, id).check(path, bits).is_refusal()
}

const NESTED: &str = "policy.a.path=/a\npolicy.a.all=sasl:ann\npolicy.a.read=sasl:*
                      policy.b.path=/a/b, /c/d0000000007\npolicy.b.all=sasl:bob";

#[test]
fn the_innermost_policy_decides_and_covers_its_own_root() {
    let access = control(NESTED);
    assert!(may(&access, "sasl:ann", "/a", CREATE) && !may(&access, "sasl:bob", "/a", CREATE | DELETE));
    assert!(may(&access, "sasl:bob", "/a/b/x", WRITE) && !may(&access, "sasl:ann", "/a/b", READ | DELETE));
    assert!(may(&access, "sasl:ann", "/a/bb", WRITE) && may(&access, "ip:10.0.0.1", "/ab", WRITE));
    assert!(may(&access, "super:", "/a/b", ADMIN));
}

#[test]
fn the_fast_path_does_not_reach_beyond_a_uniform_subtree() {
    let ann = grants(&control(NESTED), "sasl:ann");
    assert!(ann.is_known_readable(b"/a/x") && !ann.is_known_readable(b"/a/b"));
    let access = control("policy.a.path=/\npolicy.b.path=/b, /zookeeper\npolicy.b.read=sasl:bob");
    let bob = grants(&access, "sasl:bob");
    assert!(bob.is_known_readable(b"/b/y") && !bob.is_known_readable(b"/bb"));
    assert!(!bob.is_known_readable(b"/zookeeper") && !bob.is_known_readable(b"/zookeeper/quota/a"));
}

#[test]
fn report_mode_does_not_lift_required_authentication() {
    let caller = AclCaller { providers: &Providers::default(), identities: &[] };
    let client = Client { caller, principal: None, required_schemes: Some(&["sasl".to_owned()]) };
    assert!(!control("access.anonymous.mode=report").grants(&client).waives_authentication());
    let reader = control("access.anonymous.mode=report\naccess.anonymous.read=/a").grants(&client);
    assert!(reader.waives_authentication() && reader.check("/b", READ).is_refusal());
}

#[test]
fn a_sequential_create_is_judged_by_every_name_that_it_could_get() {
    let access = control(NESTED);
    let is_refused = |id, prefix| grants(&access, id).check_sequential(prefix).is_refusal();
    assert!(is_refused("sasl:bob", "/a/b") && !is_refused("sasl:bob", "/a/b/"));
    assert!(is_refused("sasl:ann", "/c/d") && !is_refused("sasl:ann", "/c/e"));
}

#[test]
fn a_quota_needs_admin_on_everything_that_it_limits() {
    crate::types::mutant::assert_detects(&["policy-ignores-quotas"], || {
        let access = control(NESTED);
        assert!(may(&access, "sasl:bob", "/zookeeper/quota/a/b/zookeeper_limits", CREATE));
        assert!(!may(&access, "sasl:ann", "/zookeeper/quota/a/zookeeper_limits", CREATE));
        assert!(!may(&access, "sasl:eve", "/zookeeper/quota/c/zookeeper_limits", WRITE));
        assert!(!may(&access, "sasl:eve", "/zookeeper/quota/a/b/zookeeper_stats", READ));
    });
}

#[test]
fn report_mode_neither_refuses_nor_lifts_an_enforced_policy() {
    let access =
        control(&format!("{NESTED}\npolicy.t.path=/, /a/t\npolicy.t.mode=report\npolicy.t.all=sasl:bob"));
    assert!(!may(&access, "sasl:bob", "/a/t", WRITE));
    let ann = grants(&access, "sasl:ann");
    for (path, bits) in [("/a/t/x", WRITE), ("/a/x", WRITE), ("/z/1", READ | ADMIN), ("/z/2", CREATE)] {
        assert!(ann.record(ann.check(path, bits), path, bits, [10, 0, 0, 1].into()));
    }
    let log = access.rules().violations.lock().clone();
    let rows: Vec<_> =
        log.clients["sasl:ann"].iter().map(|row| (&*row.subtree, row.permissions, row.count)).collect();
    assert_eq!(rows, [("/a/t", WRITE, 1), ("/z", READ | CREATE, 2)]);
}

#[test]
fn the_totals_outlast_a_change_of_the_rules() {
    let access = AccessControl::default();
    for mode in ["report", "enforce", "report"] {
        access.configure(&parse(&format!("policy.a.path=/a\npolicy.a.mode={mode}")).0);
        let eve = grants(&access, "sasl:eve");
        eve.record(eve.check("/a", READ), "/a", READ, [10, 0, 0, 1].into());
    }
    let totals = access.rules().violations.lock().totals.clone();
    assert_eq!([&totals.refused, &totals.reported].map(|total| total.load(Ordering::Relaxed)), [1, 2]);
}

#[test]
fn the_checksum_ignores_order_and_password_hashes() {
    let checksum = |clients: &str| parse(&format!("access.deny.a={clients}")).0.checksum();
    assert_eq!(checksum("sasl:a, digest:b:ONE"), checksum("digest:b:TWO,sasl:a"));
    assert_ne!(checksum("sasl:a"), checksum("sasl:b"));
    assert_eq!(AccessSettings::default().checksum(), None);
}

#[test]
fn anonymous_clients_get_only_their_exemptions() {
    let access = control("access.anonymous.read=/hbase\naccess.anonymous.exempt=ip:10.1.0.0/16");
    assert!(
        may(&access, "ip:10.0.0.1", "/hbase/master", READ) && !may(&access, "ip:10.0.0.1", "/hbase", WRITE)
    );
    assert!(!may(&access, "digest:any:hash", "/kafka", READ));
    assert!(may(&access, "ip:10.1.0.1", "/kafka", WRITE) && may(&access, "sasl:ann", "/kafka", WRITE));
    assert!(
        !grants(&control("access.anonymous.exempt=ip:10.1.0.0/16"), "ip:10.0.0.1").waives_authentication()
    );
}

#[test]
fn only_rules_that_deny_ignore_the_case_of_kerberos_names() {
    let access =
        control("access.group.left=sasl:eve\naccess.deny.leak=sasl:hbase/h1@r, group:left, x509:CN=a");
    for (id, principal, is_denied) in [
        ("sasl:hbase", Some("hbase/H1@R"), true),
        ("sasl:HBase/h1@R", None, true),
        ("sasl:EVE/h@R", None, true),
        ("sasl:EVE@OTHER", None, false),
        ("x509:CN=A", None, false),
    ] {
        assert_eq!(grants_as(&access, id, principal).denied_by().is_some(), is_denied, "{id}");
    }
    assert!(!may(&control(NESTED), "sasl:Ann", "/a", CREATE));
}

#[test]
fn a_denied_principal_does_not_take_its_namesakes_with_it() {
    let access = control("access.deny.leak=x509:CN=a, O=b\\, Inc, sasl:hbase/h1@R, sasl:eve");
    assert_eq!(grants_as(&access, "sasl:hbase", Some("hbase/h1@R")).denied_by(), Some("leak"));
    assert_eq!(grants_as(&access, "sasl:hbase", Some("hbase/h2@R")).denied_by(), None);
    for (id, is_denied) in [
        ("x509:CN=a,O=b\\, Inc", true),
        ("sasl:eve/h@R", true),
        ("sasl:eve@OTHER", false),
        ("sasl:super", false),
    ] {
        assert_eq!(grants(&access, id).denied_by().is_some(), is_denied, "{id}");
    }
}

#[test]
fn groups_come_from_the_configuration_or_the_system() {
    let access = control("policy.a.path=/\npolicy.a.all=group:ops\naccess.group.ops=sasl:ann, group:wheel");
    access.set_system_groups("bob", &["wheel".to_owned()]);
    access.set_system_groups("eve", &["ops".to_owned()]);
    for (id, expected) in
        [("sasl:ann", true), ("sasl:bob@R", true), ("sasl:bob@OTHER", false), ("sasl:eve", false)]
    {
        assert_eq!(may(&access, id, "", READ), expected, "{id}");
    }
}

#[test]
fn an_account_may_be_named_after_its_domain() {
    let access = control("access.deny.left=group:former");
    for account in ["ann@r", "bob@corp.example", "eve@CORP.EXAMPLE", "joe"] {
        access.set_system_groups(account, &["former".to_owned()]);
    }
    for (id, principal, is_denied) in [
        ("sasl:ann", Some("ann@R"), true),
        ("sasl:ann/admin@R", None, true),
        ("sasl:ann", None, false),
        ("sasl:bob@CORP.EXAMPLE", Some("bob@CORP.EXAMPLE"), true),
        ("sasl:bob", Some("bob@CORP.EXAMPLE"), true),
        ("sasl:bob@corp.example", Some("bob@AD.CORP.EXAMPLE"), true),
        ("sasl:bob", Some("bob@R"), false),
        ("sasl:bob", Some("svc@CORP.EXAMPLE"), false),
        ("sasl:eve@CORP.EXAMPLE", None, true),
        ("sasl:joe@CORP.EXAMPLE", None, false),
    ] {
        assert_eq!(grants_as(&access, id, principal).denied_by().is_some(), is_denied, "{id} {principal:?}");
    }
}

#[test]
fn a_mistake_is_an_error_that_shows_no_password_hash() {
    for text in [
        "policy.a.all=sasl:ann",
        "policy.a.path=/a/",
        "policy.a.path=/a/*",
        "policy.a.path=/a /b",
        "policy.a.path=/a # HBase",
        "policy.a.path=/a\npolicy.b.path=/a",
        "policy.a.path=/a\npolicy.a.reed=sasl:ann",
        "policy.a.path=/a\npolicy.a.mode=audit",
        "access.deny=sasl:eve",
        "access.deny.a=sasl:eve digest:bob:SECRET",
        "access.deny.a=group:x digest:bob:SECRET",
        "access.deny.a=sasl:eve/*@R",
        "access.deny.a=x509:CN=a, bob:SECRET",
        "access.anonymous.exempt=digest:*",
        "access.group.a=group:a",
    ] {
        let errors = parse(text).1;
        assert_eq!(errors.len(), 1, "{text}");
        assert!(!errors[0].1.to_string().contains("SECRET"), "{text}");
    }
}

#[test]
fn only_rules_that_deny_ignore_the_case_of_a_system_account() {
    let access = control("access.deny.left=group:former\npolicy.a.path=/a\npolicy.a.all=group:staff");
    for (account, group) in [("eve", "former"), ("Mallory", "former"), ("ann", "staff")] {
        access.set_system_groups(account, &[group.to_owned()]);
    }
    for (id, is_denied) in [("sasl:EVE/h@R", true), ("sasl:mallorY", true), ("sasl:EVE@OTHER", false)] {
        assert_eq!(grants(&access, id).denied_by().is_some(), is_denied, "{id}");
    }
    assert!(may(&access, "sasl:ann", "/a", CREATE) && !may(&access, "sasl:Ann", "/a", CREATE));
}

/// Its connection is about to be closed, but requests may already be on their way.
#[test]
fn a_denied_client_has_no_rights_even_where_anonymous_clients_may_read() {
    let access = control("access.deny.leak=sasl:eve\naccess.anonymous.read=/a");
    let eve = grants(&access, "sasl:eve");
    assert!(eve.check("/a", READ).is_refusal() && eve.check("/b", WRITE).is_refusal());
    assert!(!eve.is_known_readable(b"/a") && !eve.waives_authentication());
    assert!(may(&access, "sasl:ann", "/b", WRITE));
}

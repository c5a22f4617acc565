//! Tests of the authentication providers: auth packets, SASL identities and ID matching.

use super::*;

fn providers() -> Providers {
    Providers {
        digest: Some(DigestAlgorithm::Sha1),
        super_digest: Some(crate::config::Secret::new("super:D/InIHSb7yEEbrWz8b9l71RjZJU=")),
        sasl: true,
        ..Default::default()
    }
}

fn localhost() -> IpAddr {
    IpAddr::from([127, 0, 0, 1])
}

#[test]
fn a_super_digest_adds_super_beside_the_digest() {
    let p = providers();
    let both = vec![Id::new("super", ""), Id::new("digest", "super:D/InIHSb7yEEbrWz8b9l71RjZJU=")];
    assert_eq!(p.authenticate("digest", b"super:test", localhost(), &[]), AuthOutcome::Added(both));
    match p.authenticate("digest", b"super:wrong", localhost(), &[]) {
        AuthOutcome::Added(ids) => assert!(matches!(&ids[..], [id] if id.scheme == "digest"), "{ids:?}"),
        other => panic!("{other:?}"),
    }
    let address = AuthOutcome::Added(vec![Id::new("ip", "127.0.0.1")]);
    assert_eq!(p.authenticate("ip", b"10.0.0.1", localhost(), &[]), address);
    for scheme in ["world", "auth", "super", "sasl", "x509", "ensemble", "nope", ""] {
        assert!(matches!(p.authenticate(scheme, b"x", localhost(), &[]), AuthOutcome::Failed(_)), "{scheme}");
    }
}

#[test]
fn an_x509_identity_comes_only_from_the_connection() {
    let p = Providers { x509: true, ..providers() };
    assert!(matches!(p.authenticate("x509", b"CN=a", localhost(), &[]), AuthOutcome::Failed(_)));
    let held = [Id::new("x509", "CN=a")];
    assert_eq!(p.authenticate("x509", b"CN=b", localhost(), &held), AuthOutcome::Added(vec![]));
}

#[test]
fn the_ensemble_scheme_closes_on_a_mismatch_and_adds_no_identity() {
    let named = Providers { ensemble: Some(Some(vec!["a".into(), "b".into()])), ..providers() };
    let ask = |p: &Providers, name: &[u8]| p.authenticate("ensemble", name, localhost(), &[]);
    for fits in [b"a".as_slice(), b"b", b""] {
        assert_eq!(ask(&named, fits), AuthOutcome::Added(vec![]));
    }
    assert!(matches!(ask(&named, b"c"), AuthOutcome::Closed(_)));
    assert_eq!(ask(&Providers { ensemble: Some(None), ..providers() }, b"c"), AuthOutcome::Added(vec![]));
    assert!(!named.counts_as_authenticated("ensemble") && !named.valid("ensemble", "a"));
}

#[test]
fn nothing_secret_is_printed() {
    assert!(!format!("{:?}", providers()).contains("Udx"));
}

fn login(mechanism: Mechanism, principal: &str, id: &str) -> SaslLogin {
    SaslLogin {
        mechanism,
        principal: principal.into(),
        id: id.into(),
        service: None,
        expires_at: None,
        key: None,
    }
}

#[test]
fn super_users_are_ids_or_full_principals() {
    let p = Providers {
        super_users: vec!["zk/h@R".to_owned(), "admin".to_owned(), "hbase".to_owned()].into(),
        password_users: vec!["admin".into()],
        ..providers()
    };
    let is_super = |mechanism, principal, id| {
        p.login_identities(&login(mechanism, principal, id)).contains(&Id::new("super", ""))
    };
    assert!(is_super(Mechanism::Gssapi, "zk/h@R", "zk"));
    assert!(is_super(Mechanism::Gssapi, "hbase/h@R", "hbase"));
    assert!(is_super(Mechanism::DigestMd5, "admin", "admin"));
    for (mechanism, principal, id) in [
        (Mechanism::Gssapi, "admin@R", "admin"),
        (Mechanism::Gssapi, "zk/other@R", "zk"),
        (Mechanism::Gssapi, "ZK/h@R", "ZK/h@R"),
        (Mechanism::Gssapi, "admin", "admin"),
        (Mechanism::Gssapi, "hbase@S", "hbase@S"),
    ] {
        assert!(!is_super(mechanism, principal, id), "{principal}");
    }
}

#[test]
fn sasl_ids_match_as_a_whole_unless_short_names_are_compared() {
    let exact = providers();
    assert!(exact.matches("sasl", "hdfs@R", "hdfs@R"));
    assert!(!exact.matches("sasl", "hdfs/h@R", "hdfs"));
    assert!(exact.matches("sasl", "super", "anything@R"));
    assert!(!exact.matches("sasl", "hdfs", "super"));
    let any = Providers { any_sasl_user: Some("x".into()), ..providers() };
    assert!(any.matches("sasl", "bob@R", "x") && !any.matches("sasl", "bob@R", "y"));

    let short = Providers { short_names: true, default_realm: Some("R".into()), ..providers() };
    for (held, wanted, same) in [
        ("hdfs/hadoop.r@R", "hdfs", true),
        ("hdfs/hadoop.r@R", "hdfs@R", true),
        ("hdfs@R", "hdfs/zk@R", true),
        ("hdfs", "hdfs/zk@R", true),
        ("hdfs@R", "hbase@R", false),
        ("hdfs@R", "HDFS", false),
        ("hdfs@S", "hdfs", false),
        ("hdfs@R", "hdfs@S", false),
        ("hdfs/a@S", "hdfs/b@S", false),
        ("hdfs/a@S", "hdfs/a@S", true),
        ("", "", true),
        ("@R", "", false),
    ] {
        assert_eq!(short.matches("sasl", held, wanted), same, "{held} {wanted}");
    }
    let nowhere = Providers { short_names: true, ..providers() };
    assert!(!nowhere.matches("sasl", "hdfs@R", "hdfs"));
}

#[test]
fn an_entry_with_an_empty_scheme_is_invalid() {
    let providers = Providers { sasl: true, x509: true, ..Providers::default() };
    assert!(!providers.valid("", ""));
    assert!(providers.valid("sasl", "alice@R"));
}

#[test]
fn a_disabled_digest_provider_does_not_even_accept_the_super_digest() {
    let p = Providers { digest: None, ..providers() };
    assert!(matches!(p.authenticate("digest", b"super:test", localhost(), &[]), AuthOutcome::Failed(_)));
    assert!(!p.matches("digest", "a:b", "a:b"));
}

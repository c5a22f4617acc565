//! Tests of the record layouts, including comparisons with the output of ZooKeeper and with the MRS manual.

use super::*;
use crate::error::Code;
use crate::types::audit_event::{AuditSubject, AuditedPart, Operation, Outcome};
use crate::types::{Acl, CreateMode, Id, SessionId, Zxid, perms};

/// Audit records written by Apache ZooKeeper 3.9.5, without the logger's prefix.
const JAVA: &str = include_str!("../../../tests/data/audit.txt");

fn who(session: i64) -> AuditSubject<'static> {
    AuditSubject {
        session: Some(SessionId(session)),
        user: Some("127.0.0.1"),
        address: Some([127, 0, 0, 1].into()),
        ..AuditSubject::default()
    }
}

#[test]
fn the_java_layout_matches_zookeeper() {
    let one = 0x0100_001e_7c71_0000;
    let two = 0x0100_001e_7c71_0001;
    let account = AuditSubject { user: Some("root"), ..AuditSubject::default() };
    let done = |who, operation| Decision::new(who, operation, Code::Ok, 0);
    let failed = |session, operation, code| Decision::new(who(session), operation, code, 0);
    let with = |mode, decision| Decision { mode: Some(mode), ..decision };
    let created = |path| done(who(one), Operation::Create).at(path);
    let exists = failed(one, Operation::Create, Code::NodeExists);
    let open = [Acl::open()];
    let gone = |path| {
        let expired = AuditSubject { session: Some(SessionId(one)), ..account };
        done(expired, Operation::EphemeralDelete).at(path)
    };
    let decisions = [
        done(account, Operation::ServerStart),
        with(CreateMode::Persistent, created("/ns")),
        with(CreateMode::Ephemeral, created("/ns/e1")),
        with(CreateMode::Ephemeral, created("/ns/e2")),
        with(CreateMode::Ephemeral, exists.at("/ns/e2")),
        Decision { acl: Some(&open), ..done(who(one), Operation::SetAcl).at("/ns") },
        done(who(two), Operation::Create).at("/m0000000001"), // A sequential create inside a multi.
        done(who(two), Operation::SetData).at("/ns"),
        failed(two, Operation::Delete, Code::NoNode).at("/nothing"),
        failed(two, Operation::Delete, Code::NoNode).at("/m0000000003"),
        done(who(two), Operation::SetData).at("/ns"),
        failed(two, Operation::Multi, Code::NoNode),
        gone("/ns/e1"),
        gone("/ns/e2"),
        Decision { outcome: Outcome::Invoked, ..done(account, Operation::ServerStop) },
    ];
    let ours: Vec<_> = decisions.iter().map(|d| Layout::Java.event(d)).collect();
    let javas: Vec<_> = JAVA.lines().collect();
    assert_eq!(ours, javas);
}

#[test]
fn reads_are_recorded_when_they_are_refused() {
    let read = |code| Decision::new(who(1), Operation::GetData, code, 0).at("/a");
    assert!(!read(Code::Ok).is_audited() && !read(Code::NoNode).is_audited());
    let denied = read(Code::NoAuth);
    assert!(denied.is_audited());
    assert!(Layout::Java.event(&denied).ends_with("operation=getData\tznode=/a\tresult=failure"));
}

#[test]
fn a_name_cannot_forge_a_field_or_a_line() {
    let name = "/a\tresult=success\n/b\u{2028}?result=success\"}\u{7f}";
    let decision = Decision::new(who(1), Operation::Create, Code::BadArguments, 0).at(name);
    let java = Layout::Java.line(&decision);
    assert_eq!((java.lines().count(), java.split('\t').count()), (1, 6));
    let shown = "znode=/a\\u0009result=success\\u000a/b\\u2028?result=success\"}\\u007f\tresult=failure";
    assert!(java.ends_with(shown), "{java}");
    let mrs = Layout::Mrs.line(&decision);
    assert_eq!((mrs.lines().count(), mrs.split('?').count()), (1, 7));
    assert!(mrs.contains("\\u003fresult=success") && mrs.ends_with("?result=failure"), "{mrs}");
    let json = Layout::Json.line(&decision);
    assert!(json.lines().count() == 1 && !json.contains(is_control), "{json}");
    let read: serde_json::Value = serde_json::from_str(&json).expect("an object");
    assert_eq!((&read["znode"], &read["result"]), (&name.into(), &"failure".into()));
}

#[test]
fn the_mrs_layout_matches_the_mrs_manual() {
    let who = AuditSubject {
        session: Some(SessionId(0x1200_0007_553b_4903)),
        user: Some("10.177.223.78,zkcli/hadoop.hadoop.com@HADOOP.COM"),
        address: Some([10, 177, 223, 78].into()),
        ..AuditSubject::default()
    };
    let created =
        Decision { mode: Some(CreateMode::Persistent), ..Decision::new(who, Operation::Create, Code::Ok, 0) };
    let line = Layout::Mrs.line(&created.at("/test1"));
    let event = "session=0x12000007553b4903?user=10.177.223.78,zkcli/hadoop.hadoop.com@HADOOP.COM\
                 ?ip=10.177.223.78?operation=create znode?target=ZooKeeperServer?znode=/test1?result=success";
    assert_eq!(line, format!("1970-01-01 00:00:00,000 | INFO  | audit | {event}"));
}

#[test]
fn json_has_all_details_but_no_password_hash() {
    let bob = [Id::new("ip", "10.0.0.1"), Id::new("digest", "bob:aGFzaA==")];
    let before = [Acl::open()];
    let after = [Acl { perms: perms::ALL, id: bob[1].clone() }];
    let mut decision = Decision::new(who(1), Operation::SetAcl, Code::Ok, 0).at("/a");
    decision.who.identities = &bob;
    decision.who.principal = Some("bob@R");
    decision = Decision {
        acl: Some(&after),
        acl_before: Some(&before),
        acl_after: Some(&after),
        zxid: Some(Zxid(0x1f)),
        extra: &[("reason", "NAME_REALM")],
        ..decision
    };
    let json = Layout::Json.event(&decision);
    assert!(!json.contains("aGFzaA"), "{json}");
    let read: serde_json::Value = serde_json::from_str(&json).expect("an object");
    assert_eq!(read["identities"], serde_json::json!(["ip:10.0.0.1", "digest:bob:x"]));
    assert_eq!(read["acl_before"], serde_json::json!(["world:anyone:cdrwa"]));
    assert_eq!(read["acl_after"], serde_json::json!(["digest:bob:x:cdrwa"]));
    assert_eq!((&read["principal"], &read["zxid"]), (&"bob@R".into(), &"0x1f".into()));
    assert_eq!((&read["reason"], &read["time"]), (&"NAME_REALM".into(), &"1970-01-01T00:00:00.000Z".into()));
    assert!(!Layout::Java.event(&decision).contains("aGFzaA"));
}

#[test]
fn json_lists_the_operations_of_a_failed_multi() {
    let parts = [
        AuditedPart { operation: Operation::Create, path: "/a", code: Code::Ok },
        AuditedPart { operation: Operation::Check, path: "/b", code: Code::BadVersion },
    ];
    let failed = Decision { parts: &parts, ..Decision::new(who(1), Operation::Multi, Code::BadVersion, 0) };
    let read: serde_json::Value = serde_json::from_str(&Layout::Json.event(&failed)).expect("an object");
    assert_eq!(read["parts"][1], serde_json::json!({"operation": "check", "znode": "/b", "code": -103}));
}

#[test]
fn acl_entries_follow_each_other_without_separators() {
    let acl = [
        Acl { perms: perms::READ | perms::ADMIN, id: Id::new("ip", "10.0.0.0/8") },
        Acl { perms: perms::ALL, id: Id::new("sasl", "a@B") },
    ];
    let decision = Decision { acl: Some(&acl), ..Decision::new(who(1), Operation::SetAcl, Code::Ok, 0) };
    assert!(Layout::Java.event(&decision).contains("\tacl=ip:10.0.0.0/8:rasasl:a@B:cdrwa\t"));
}

#[test]
fn a_password_in_an_auth_entry_is_not_recorded() {
    let acl = [Acl { perms: perms::ALL, id: Id::new("auth", "bob:secret") }];
    let decision = Decision { acl: Some(&acl), ..Decision::new(who(1), Operation::SetAcl, Code::Ok, 0) };
    for layout in [Layout::Java, Layout::Mrs, Layout::Json] {
        assert!(layout.event(&decision).contains("auth:bob:x:cdrwa"), "{layout:?}");
    }
}

#[test]
fn a_local_time_is_read_back_in_utc() {
    let decision = Decision::new(AuditSubject::default(), Operation::Delete, Code::Ok, 0).at("/a");
    for layout in [Layout::Java, Layout::Mrs] {
        for (local, offset) in [("2026-01-01 07:00:00,123", 8 * 3600), ("2025-12-31 23:00:00,123", 0)] {
            let line = layout.line_at(&decision, local, offset);
            assert!(line.starts_with(local), "{line}");
            let time = crate::audit::fields::RecordFields::of(&line).time();
            assert_eq!(time.as_deref(), Some("2025-12-31 23:00:00,123"), "{line}");
        }
    }
}

#[test]
fn a_json_record_has_the_released_spelling() {
    let identities = [Id::new("ip", "10.0.0.1"), Id::new("digest", "bob:hash")];
    let who = AuditSubject {
        session: Some(SessionId(0x1f)),
        user: Some("a\"b\\"),
        principal: Some("p\n\u{7f}\u{2028}é"),
        identities: &identities,
        address: Some([10, 0, 0, 1].into()),
    };
    let part = AuditedPart { operation: Operation::Delete, path: "/{", code: Code::NoNode };
    let decision = Decision {
        acl: Some(&[]),
        acl_after: Some(&[Acl::open(), Acl::open()]),
        zxid: Some(Zxid(0x100000002)),
        parts: &[part, part],
        extra: &[("why", "["), ("count", "1")],
        ..Decision::new(who, Operation::Admin, Code::Ok, 1).at("/a")
    };
    let expected = [
        r#"{"time":"1970-01-01T00:00:00.001Z","session":"0x1f","user":"a\"b\\","principal":"p\n\u007f\u2028é","#,
        r#""identities":["ip:10.0.0.1","digest:bob:x"],"ip":"10.0.0.1","operation":"admin","znode":"/a","acl":[],"#,
        r#""acl_after":["world:anyone:cdrwa","world:anyone:cdrwa"],"zxid":"0x100000002","#,
        r#""parts":[{"operation":"delete","znode":"/{","code":-101},{"operation":"delete","znode":"/{","code":-101}],"#,
        r#""count":"1","why":"[","result":"success","outcome":"ok","code":0}"#,
    ];
    assert_eq!(Layout::Json.line(&decision), expected.concat());
}

proptest::proptest! {
    #[test]
    fn any_text_is_read_back_from_a_json_record(text in "[ -~]*|(?s).*") {
        let who = AuditSubject { user: Some(&text), ..AuditSubject::default() };
        let line = Layout::Json.line(&Decision::new(who, Operation::Delete, Code::Ok, 0).at(&text));
        let read: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!([&read["user"], &read["znode"]], [&text, &text]);
        assert!(!line.contains(is_control), "{line}");
    }
}

//! Tests that every rule in the permission table (`auth::rules`) is enforced for every combination of
//! permissions, both for single requests and for parts of a multi.

use super::*;
use crate::auth::rules::{AccessRule, PartOf, part_of, rule};
use crate::proto::MultiHeader;

const ME: &str = "me:hash";

/// Returns a request of type `op` that the ACL of `/vault` governs, because it targets that znode or one of
/// its children.
fn request(op: OpCode) -> Option<Request<'static>> {
    let (vault, child) = ("/vault".into(), "/vault/child".into());
    let new = |kind, flags| {
        let acl = vec![Acl::open()];
        Request::Create { kind, path: "/vault/new".into(), data: None, acl, flags }
    };
    Some(match op {
        OpCode::Create => new(CreateKind::Create, 0),
        OpCode::Create2 => new(CreateKind::Create2, 0),
        OpCode::CreateContainer => new(CreateKind::Container, 4),
        OpCode::CreateTtl => new(CreateKind::Ttl(1000), 5),
        OpCode::Delete => Request::Delete { path: child, version: -1 },
        OpCode::Exists => Request::Exists { path: vault, watch: false },
        OpCode::GetData => get("/vault", false),
        OpCode::SetData => set("/vault", b"x"),
        OpCode::GetAcl => Request::GetAcl { path: vault },
        OpCode::SetAcl => Request::SetAcl { path: vault, acl: vec![Acl::open()], version: -1 },
        OpCode::GetChildren => Request::GetChildren { path: vault, watch: false, with_stat: false },
        OpCode::GetChildren2 => Request::GetChildren { path: vault, watch: false, with_stat: true },
        OpCode::GetAllChildrenNumber => Request::GetAllChildrenNumber { path: vault },
        OpCode::Check => Request::Check { path: vault, version: -1 },
        _ => return None,
    })
}

/// Returns a server and a connection with the identity [`ME`], which has exactly the permissions `granted` on
/// `/vault`.
fn vault(granted: i32) -> (ReplicaHarness, Arc<Conn>) {
    let mut w = ReplicaHarness::new(|config| {
        config.providers.digest = Some(crate::config::settings::DigestAlgorithm::Sha1);
    });
    let owner = w.connect();
    owner.add_identities(vec![Id::new("super", "")]);
    assert_eq!((w.create(&owner, "/vault", 0), w.create(&owner, "/vault/child", 0)), (0, 0));
    let acl = vec![Acl { perms: granted, id: Id::new("digest", ME) }];
    let set = Request::SetAcl { path: "/vault".into(), acl, version: -1 };
    assert_eq!(w.ask(&owner, OpCode::SetAcl, &set).0.err, 0);
    let me = w.connect();
    me.add_identities(vec![Id::new("digest", ME)]);
    (w, me)
}

/// Returns the error code of the first part in the reply to a multi.
fn part_code(body: &[u8]) -> i32 {
    let mut r = Reader::new(body);
    let header = MultiHeader::decode(&mut r).unwrap();
    if header.kind == -1 { r.i32().unwrap() } else { 0 }
}

#[test]
fn the_permissions_in_the_table_are_necessary_and_sufficient() {
    let mut tried = 0;
    for op in OpCode::ALL.iter().copied() {
        let bits = rule(op).bits();
        let Some(request) = request(op) else {
            // An operation may be skipped here only if it needs no permission, or if its rule does not refer
            // to a single ordinary znode: reconfiguration, multis, and the server's own operations.
            let elsewhere =
                matches!(rule(op), AccessRule::Config(_) | AccessRule::PerPart | AccessRule::ServerOnly);
            assert!(bits == 0 || elsewhere, "{op:?} has a rule and no test");
            continue;
        };
        for granted in 0..32 {
            let wanted = if granted & bits != 0 { 0 } else { -102 };
            if op != OpCode::Check {
                let (mut w, me) = vault(granted);
                assert_eq!(w.ask(&me, op, &request).0.err, wanted, "{op:?} with {granted}");
                tried += 1;
            }
            let (whole, wrap): (_, fn(_) -> _) = match part_of(op) {
                PartOf::Multi => (OpCode::Multi, Request::Multi),
                PartOf::MultiRead => (OpCode::MultiRead, Request::MultiRead),
                PartOf::Nothing => continue,
            };
            let (mut w, me) = vault(granted);
            let (header, body) = w.ask(&me, whole, &wrap(vec![MultiOp { op, request: request.clone() }]));
            assert_eq!((header.err, part_code(&body)), (0, wanted), "{op:?} as a part with {granted}");
            tried += 1;
        }
    }
    assert!(tried > 500);
}

#[test]
fn a_part_of_the_wrong_kind_fails_the_whole_multi() {
    let (mut w, me) = vault(perms::ALL);
    let part = |op: OpCode| MultiOp { op, request: request(op).unwrap() };
    let mixed = Request::Multi(vec![part(OpCode::SetData), part(OpCode::GetData)]);
    assert_eq!(w.ask(&me, OpCode::Multi, &mixed).0.err, -5);
    let mixed = Request::MultiRead(vec![part(OpCode::GetData), part(OpCode::SetData)]);
    assert_eq!(w.ask(&me, OpCode::MultiRead, &mixed).0.err, -5);
}

#[test]
fn digest_hashes_are_visible_only_with_admin_permission() {
    for granted in 1..32 {
        let (mut w, me) = vault(granted);
        let (header, body) = w.ask(&me, OpCode::GetAcl, &request(OpCode::GetAcl).unwrap());
        if header.err != 0 {
            continue;
        }
        let text = String::from_utf8_lossy(&body).into_owned();
        assert_eq!(text.contains(ME), granted & perms::ADMIN != 0, "{granted}");
    }
}

#[test]
fn get_ephemerals_lists_only_the_callers_own_ephemerals() {
    let (mut w, me) = vault(perms::ALL);
    let other = w.connect();
    assert_eq!((w.create(&me, "/mine", 1), w.create(&other, "/theirs", 1)), (0, 0));
    let all = Request::GetEphemerals { prefix: "/".into() };
    let (_, body) = w.ask(&me, OpCode::GetEphemerals, &all);
    let text = String::from_utf8_lossy(&body).into_owned();
    assert!(text.contains("/mine") && !text.contains("/theirs"));
}

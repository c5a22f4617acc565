//! Vulnerability regression tests that do not need a running server.

use crate::cves::named::root;
use crate::support::sources;
use oxkeeper_core::auth::{AclCaller, Identities, Providers, all_of, any_of, fix_up};
use oxkeeper_core::jute::{Reader, Writer};
use oxkeeper_core::proto::{EventKind, OpCode, Request, write_multi_end, write_multi_header};
use oxkeeper_core::types::{Acl, ConnId, Id};
use oxkeeper_core::watch::{WatchKind, Watches};
use std::path::{Path, PathBuf};
use std::sync::Arc;

fn acl(perms: i32, scheme: &str, id: &str) -> Acl {
    Acl { perms, id: Id::new(scheme, id) }
}

#[test]
fn a_demand_for_all_rights_fails_when_one_is_missing() {
    let providers = Providers::default();
    let identities: Identities = Arc::from([Id::new("ip", "10.0.0.1")]);
    let caller = AclCaller { providers: &providers, identities: &identities };
    for first in 0..32 {
        for second in 0..32 {
            let list =
                [acl(first, "world", "anyone"), acl(second, "ip", "10.0.0.0/8"), acl(31, "ip", "10.0.0.2")];
            let whole = first | second == 31;
            assert_eq!(all_of(&list, 31, caller), whole, "{first} {second}");
            assert_eq!(any_of(&list, 31, caller), first | second != 0, "{first} {second}");
        }
    }
}

#[test]
fn a_multi_in_a_multi_is_refused() {
    for outer in [OpCode::Multi, OpCode::MultiRead] {
        for inner in [OpCode::Multi, OpCode::MultiRead, OpCode::SetAcl, OpCode::Reconfig, OpCode::GetAcl] {
            let mut record = Vec::new();
            write_multi_header(&mut record, inner.number(), -1);
            Writer::new(&mut record).string(Some("/a"));
            write_multi_end(&mut record);
            write_multi_end(&mut record);
            assert!(Request::decode(outer, &mut Reader::new(&record)).is_err(), "{inner:?} in {outer:?}");
        }
    }
}

#[test]
fn a_watch_on_a_subtree_ends_at_its_name() {
    let is_notified = |path: &str| {
        let mut watches = Watches::new();
        watches.add(ConnId(1), "/a", WatchKind::Recursive);
        let mut hits = 0;
        watches.trigger(EventKind::Created, path, &mut |_| hits += 1);
        hits
    };
    for inside in ["/a", "/a/b", "/a/b/c", "/a/ab"] {
        assert_eq!(is_notified(inside), 1, "{inside}");
    }
    for outside in ["/ab", "/ab/c", "/a.b", "/b/a", "/", "/A", "/a\u{30a}"] {
        assert_eq!(is_notified(outside), 0, "{outside}");
    }
}

#[test]
fn a_mixed_list_comes_back_whole() {
    let providers = Providers { digest: Some(Default::default()), sasl: true, ..Providers::default() };
    let identities: Identities = Arc::from([]);
    let caller = AclCaller { providers: &providers, identities: &identities };
    let list = [
        acl(31, "world", "anyone"),
        acl(31, "digest", "bob:hash"),
        acl(1, "world", "anyone"),
        acl(0, "ip", "10.0.0.0/8"),
        acl(31, "sasl", "hdfs@R"),
    ];
    assert_eq!(fix_up(&list, caller, &mut 0).expect("a valid list"), list);
    let mut turned = list.to_vec();
    turned.reverse();
    assert_eq!(fix_up(&turned, caller, &mut 0).expect("a valid list"), turned);
}

/// Returns the production code in these modules, each line paired with its file. Comments and unit tests are
/// left out.
fn production_lines(modules: &[&str]) -> Vec<(PathBuf, String)> {
    let lines = modules.iter().flat_map(|module| sources::lines(module));
    lines.map(|line| (line.file, line.text)).collect()
}

/// The address of a peer is never looked up. `kerberos/quorum/host_names.rs` looks up only the hosts in the
/// `server.N` lines, and only with `kerberos.canonicalizeHostNames`.
#[test]
fn no_decision_asks_for_the_name_of_an_address() {
    let modules = [
        "core/auth",
        "core/replica",
        "core/member",
        "io/net",
        "io/server",
        "io/tls",
        "io/kerberos/acceptor",
        "io/kerberos/server",
        "io/kerberos/quorum/judge",
        "io/kerberos/quorum/members",
        "io/kerberos/quorum/server",
    ];
    for (file, line) in production_lines(&modules) {
        for call in ["getnameinfo", "lookup_addr", "gethostbyaddr", "canonical_host"] {
            assert!(!line.contains(call), "{}: {line}", file.display());
        }
    }
}

#[test]
fn ports_are_opened_in_one_place() {
    let all = production_lines(&[""]);
    let files_with = |words: &[&str]| {
        let found = all.iter().filter(|(_, line)| words.iter().any(|word| line.contains(word)));
        let relative = |file: &Path| file.strip_prefix(root()).expect("below the root").display().to_string();
        let mut files: Vec<String> = found.map(|(file, _)| relative(file)).collect();
        files.sort();
        files.dedup();
        files
    };
    // `check --rolling-to` accepts one connection from itself on the loopback address.
    let listeners = ["src/cli/commands/check/ensemble/rolling/handshake.rs", "src/io/net/sockets.rs"];
    assert_eq!(files_with(&["TcpListener", "TcpSocket"]), listeners);
    // `oxkeeper check` binds a socket to find out which addresses are local, but never listens on it.
    let callers =
        ["src/cli/commands/check/addresses.rs", "src/io/net/listener.rs", "src/io/net/peering/listen.rs"];
    assert_eq!(files_with(&["Sockets::bind("]), callers);
}

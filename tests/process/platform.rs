//! Tests the server under production conditions: without privileges, and on an old kernel.

use std::fs;

use crate::support::{Spec, fourlw, ox};

/// Checks the test harness itself. Other tests can detect a dependency on privileges or on a new kernel only
/// if their servers are started with these restrictions.
#[test]
fn a_server_under_test_has_no_privileges_and_an_old_kernel() {
    let mut server = ox::start(&Spec::new()).expect("a server");
    let status = fs::read_to_string(format!("/proc/{}/status", server.process().pid())).expect("its status");
    let field = |name| fourlw::value(&status, name).expect(name).trim();
    assert!(!field("Uid").split_whitespace().any(|id| id == "0"), "{status}");
    assert_eq!(field("CapEff"), "0000000000000000");
    assert!(!cfg!(target_arch = "x86_64") || field("Seccomp") == "2", "{status}");
}

/// The server process is not dumpable, so it cannot open most of `/proc/self` unless it runs as root.
#[test]
fn process_metrics_are_available_without_privileges() {
    let server = ox::start(&Spec::new()).expect("a server");
    let mntr = server.ask("mntr");
    let envi = server.ask("envi");
    for (text, name) in [(&mntr, "zk_open_file_descriptor_count\t"), (&envi, "os.memory.max=")] {
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        assert!(
            value.is_some_and(|value| !value.starts_with(['-', '0'])),
            "{name} in {text}\n{}",
            server.log()
        );
    }
    assert_eq!(server.ask("ruok"), "imok");
}

//! Checks that a server with a keytab records its principal as the user of the start and stop audit records,
//! as ZooKeeper does.

use crate::login::site::{SERVICE, Site, start};
use crate::need;
use crate::support::java;
use crate::support::server::Kind;
use std::time::Duration;

/// Returns the user of each audit record in `log` that contains `operation`.
fn users(log: &str, operation: &str) -> Vec<String> {
    let of = |line: &str| {
        let record = line.split_once("user=")?.1;
        let (user, rest) = record.split_once('\t')?;
        rest.contains(operation).then(|| user.to_owned())
    };
    log.lines().filter_map(of).collect()
}

#[test]
fn start_and_stop_are_audited_under_the_servers_principal() {
    need!("audit of a start with a keytab", java::classpath(Kind::Java396));
    let site = need!("audit of a start with a keytab", Site::new("AUDIT.TEST", &[]));
    let principal = format!("{SERVICE}@{}", site.realm.name());
    for kind in [Kind::Java396, Kind::Oxkeeper] {
        let mut server = start(kind, &site.spec().cfg("audit.enable=true"));
        // ZooKeeper registers the shutdown hook that writes the stop record only after it has logged the
        // start record.
        server.logged("operation=serverStart");
        std::thread::sleep(Duration::from_millis(200));
        server.stop();
        let log = server.log();
        for operation in ["operation=serverStart", "operation=serverStop"] {
            assert_eq!(users(&log, operation), [principal.as_str()], "{kind:?}, {operation}:\n{log}");
        }
    }
}

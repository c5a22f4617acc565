//! Tests a server that uses the keytab of an Active Directory machine account. Such a keytab has several
//! principal names that share the same keys, in several versions and encryption types.
//!
//! The server must report its own service principal as the ticket's target, whichever name comes first in the
//! keytab.

use std::path::Path;
use std::sync::Arc;

use oxkeeper::kerberos::GssapiConfig;
use oxkeeper::kerberos::server::{SaslServer, SaslServerConfig};
use oxkeeper_core::auth::names::NamePolicy;
use oxkeeper_core::config::settings::AuthSettings;

use crate::kerberos::acceptor::{RecordedMetrics, logged_in};
use crate::kerberos::client::{LoginOptions, login};
use crate::kerberos::inside::{is_child, path_from_parent, run_child, use_tickets};
use crate::need;
use crate::support::active_directory::ActiveDirectory;

const SERVICE: &str = "zookeeper/localhost@CORP.TEST";

#[test]
fn a_service_that_shares_its_key_is_found() {
    if is_child() {
        return logins();
    }
    let directory = need!("a site like Active Directory's", ActiveDirectory::start());
    let ActiveDirectory { corp, users, keytab } = &directory;
    let own = corp.keytab(&["alice"]).unwrap();
    let alice = corp.kinit_keytab("alice", &own, &[]).unwrap();
    let others = users.keytab(&["alice"]).unwrap();
    let foreign = users.kinit_keytab("alice", &others, &[]).unwrap();
    users.service_ticket(&foreign, SERVICE).unwrap();
    let replays = corp.path("replays");
    let given: [(&str, &Path); 4] =
        [("KEYTAB", keytab), ("ALICE", &alice), ("FOREIGN", &foreign), ("REPLAYS", &replays)];
    run_child("kerberos::machine_account::a_service_that_shares_its_key_is_found", corp, &given);
}

/// Creates a SASL server for `principal` with the default name mapping.
fn server(principal: &str) -> (SaslServer, Arc<RecordedMetrics>) {
    let seen = Arc::new(RecordedMetrics::default());
    let policy = NamePolicy::new(&AuthSettings::default(), Some("CORP.TEST")).expect("rules");
    let gssapi = GssapiConfig {
        keytab: path_from_parent("KEYTAB"),
        principal: principal.to_owned(),
        replay_cache: Some(path_from_parent("REPLAYS")),
    };
    let config = SaslServerConfig {
        gssapi: Some(gssapi),
        digest: None,
        names: Arc::new(move |mechanism, name: &str| policy.id(mechanism, name)),
        meters: Arc::<RecordedMetrics>::clone(&seen),
    };
    (SaslServer::new(config).expect("a good keytab"), seen)
}

fn logins() {
    use_tickets(&path_from_parent("ALICE"));
    // Java and Active Directory compare principal names case-insensitively.
    for principal in [SERVICE, "zookeeper", "ZooKeeper/LOCALHOST@corp.test"] {
        let (server, seen) = server(principal);
        let login = logged_in(login(&mut server.exchange(), LoginOptions::of(SERVICE).mutual()));
        assert_eq!((login.id.as_str(), login.service.as_deref()), ("alice@CORP.TEST", Some(SERVICE)));
        assert_eq!(seen.keys.lock().unwrap()[0], (SERVICE.to_owned(), 2, 18));
    }
    let (server, _) = server(SERVICE);
    // All names of the account share one key. As in ZooKeeper, a ticket for any of them is accepted, because
    // the unencrypted service name in the ticket is ignored.
    let other = logged_in(login(&mut server.exchange(), LoginOptions::of("host/localhost@CORP.TEST")));
    assert_eq!(other.service.as_deref(), Some(SERVICE));
    use_tickets(&path_from_parent("FOREIGN"));
    assert_eq!(logged_in(login(&mut server.exchange(), LoginOptions::of(SERVICE))).id, "alice@USERS.TEST");
}

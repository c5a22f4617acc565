//! A server whose keytab is a machine account's: many names, one key, several numbers and types of it.
//!
//! # Invariants
//! * The ticket's target is the service, whichever name of the account comes first in the keytab.

use std::path::Path;
use std::sync::Arc;

use oxkeeper::auth::names::NamePolicy;
use oxkeeper::config::settings::AuthSettings;
use oxkeeper::kerberos::GssapiConfig;
use oxkeeper::kerberos::server::{SaslServer, SaslServerConfig};

use crate::kerberos::acceptor::{Seen, logged_in};
use crate::kerberos::client::{LoginOptions, login};
use crate::kerberos::inside::{given, inside, run, use_tickets};
use crate::need;
use crate::support::active_directory::ActiveDirectory;

const SERVICE: &str = "zookeeper/localhost@CORP.TEST";

#[test]
fn a_service_that_shares_its_key_is_found() {
    if inside() {
        return logins();
    }
    let directory = need!("a site like Active Directory's", ActiveDirectory::start());
    let ActiveDirectory { corp, users, keytab } = &directory;
    let own = corp.keytab(&["alice"]).unwrap();
    let alice = corp.kinit_keytab("alice", &own, &[]).unwrap();
    let others = users.keytab(&["alice"]).unwrap();
    let stranger = users.kinit_keytab("alice", &others, &[]).unwrap();
    users.service_ticket(&stranger, SERVICE).unwrap();
    let replays = corp.path("replays");
    let given: [(&str, &Path); 4] =
        [("KEYTAB", keytab), ("ALICE", &alice), ("STRANGER", &stranger), ("REPLAYS", &replays)];
    run("kerberos::machine_account::a_service_that_shares_its_key_is_found", corp, &given);
}

/// A server of this principal, with names as they are mapped by default.
fn server(principal: &str) -> (SaslServer, Arc<Seen>) {
    let seen = Arc::new(Seen::default());
    let policy = NamePolicy::new(&AuthSettings::default(), Some("CORP.TEST")).expect("rules");
    let gssapi = GssapiConfig {
        keytab: given("KEYTAB"),
        principal: principal.to_owned(),
        replay_cache: Some(given("REPLAYS")),
    };
    let config = SaslServerConfig {
        gssapi: Some(gssapi),
        digest: None,
        names: Arc::new(move |mechanism, name: &str| policy.id(mechanism, name)),
        meters: Arc::<Seen>::clone(&seen),
    };
    (SaslServer::new(config).expect("a good keytab"), seen)
}

fn logins() {
    use_tickets(&given("ALICE"));
    // Java and Active Directory do not tell names apart that differ in case alone.
    for principal in [SERVICE, "zookeeper", "ZooKeeper/LOCALHOST@corp.test"] {
        let (server, seen) = server(principal);
        let login = logged_in(login(&mut server.exchange(), LoginOptions::of(SERVICE).mutual()));
        assert_eq!((login.id.as_str(), login.service.as_deref()), ("alice@CORP.TEST", Some(SERVICE)));
        assert_eq!(seen.keys.lock().unwrap()[0], (SERVICE.to_owned(), 2, 18));
    }
    let (server, _) = server(SERVICE);
    // One key, one account: as at Java's server the name on the ticket's envelope decides nothing.
    let other = logged_in(login(&mut server.exchange(), LoginOptions::of("host/localhost@CORP.TEST")));
    assert_eq!(other.service.as_deref(), Some(SERVICE));
    use_tickets(&given("STRANGER"));
    assert_eq!(logged_in(login(&mut server.exchange(), LoginOptions::of(SERVICE))).id, "alice@USERS.TEST");
}

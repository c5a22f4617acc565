//! Tests the commands on a server whose host name appears only in its principal.

use std::time::Duration;

use crate::need;
use crate::support::kdc::Realm;
use crate::support::{Spec, ox, process};

#[test]
fn a_command_reaches_a_standalone_server_under_the_name_of_its_principal() {
    let realm = need!("a standalone server's name", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["zookeeper/zk1.zk.test"]).unwrap();
    let spec = Spec::new()
        .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .cfg("clientPortAddress=localhost")
        .cfg(&format!("kerberos.keytab={}", keytab.display()))
        .cfg(&format!("java.security.krb5.conf={}", realm.krb5_conf().display()));
    let server = ox::start(&spec).unwrap();
    let mut command = ox::command(&["shell", "--principal", "alice", "--keytab"]);
    command.arg(realm.keytab(&["alice"]).unwrap()).arg("--config").arg(server.config()).arg("whoami");
    let (status, output) = process::run(command, None, Duration::from_secs(120)).unwrap();
    assert!(status.success() && output.contains("sasl: alice@ZK.TEST"), "{output}");
}

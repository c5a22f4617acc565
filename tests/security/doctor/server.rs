//! Faults that involve a running server: service names that are missing from its keytab.

use crate::doctor::report::doctor;
use crate::need;
use crate::support::kdc::Realm;
use crate::support::{Spec, ox};

/// Case 1: "Server not found in Kerberos database".
#[test]
fn services_that_are_not_in_the_keytab() {
    let realm = need!("doctor: service names", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["zookeeper/hadoop.zk.test"]).unwrap();
    let spec = Spec::new()
        .cfg(&format!("kerberos.keytab={}", keytab.display()))
        .cfg(&format!("java.security.krb5.conf={}", realm.krb5_conf().display()));
    let server = ox::start(&spec).expect("a server");
    let config = server.config().display().to_string();
    let address = format!("localhost:{}", server.port());
    let look = ["client", address.as_str(), "--config", &config];
    let diagnosis = doctor(&realm.env(), &look);
    diagnosis.assert_finding(
        "1",
        "KRB_WRONG_SERVICE",
        "-Dzookeeper.server.principal=zookeeper/hadoop.zk.test@ZK.TEST",
    );
    diagnosis.assert_finding("1", "KRB_WRONG_SERVICE", "hadoop.zk.test (add to /etc/hosts");
    // Without access to the keytab, doctor must derive the same remedy from the names that the KDC knows.
    assert!(doctor(&realm.env(), &["client", &address]).text().contains("run kinit first"));
    let tickets = realm.kinit_keytab("alice", &realm.keytab(&["alice"]).unwrap(), &[]).unwrap();
    let diagnosis = doctor(&realm.env_with(&tickets), &["client", &address]);
    diagnosis.assert_finding(
        "1",
        "KRB_WRONG_SERVICE",
        "-Dzookeeper.server.principal=zookeeper/hadoop.zk.test@ZK.TEST",
    );
    // Once the keytab has the names that clients on this host request, doctor must report nothing.
    for fact in diagnosis.json["facts"].as_array().unwrap() {
        let name = fact["name"].as_str().unwrap();
        let value = fact["value"].as_str().unwrap();
        if name.starts_with(&address) {
            realm.principals(&[value]).unwrap();
            realm.export(value, &keytab).unwrap();
        }
    }
    doctor(&realm.env(), &look).assert_healthy();
    drop(server);
    doctor(&realm.env(), &["client", &address]).assert_finding("1", "DOC_SERVER_UNREACHABLE", "firewall");
}

//! Faults that involve a running server: service names missing from its keytab, ACLs that do not match the
//! client's id, and znodes that anyone may change.

use std::path::Path;
use std::time::Duration;

use crate::doctor::report::doctor;
use crate::need;
use crate::support::kdc::Realm;
use crate::support::{Server, Spec, ox, process};

const SASL: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

/// Runs an `oxkeeper shell` command against a server and asserts that it succeeds.
fn shell(server: &Server, words: &[&str]) {
    let address = server.address();
    let command = ox::command(&[&["shell", "-server", &address], words].concat());
    let (status, said) = process::run(command, None, Duration::from_secs(30)).expect("the shell ends");
    assert!(status.success(), "{words:?}: {said}");
}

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

fn acl_args<'a>(server: &'a str, path: &'a str, who: &'a str) -> [&'a str; 6] {
    ["acl", path, "--as", who, "--server", server]
}

/// Case 16: `NoAuth` because the ACL has another form of the client's name.
#[test]
fn acls_with_another_form_of_the_name() {
    let realm = need!("doctor: ids", Realm::start("ZK.TEST"));
    let server = ox::start(&Spec::new().cfg(SASL)).expect("a server");
    let env = realm.env();
    let at = server.address();
    shell(&server, &["create", "/hadoop-ha", "x", "sasl:hdfs@ZK.TEST:cdrwa,world:anyone:r"]);
    doctor(&env, &acl_args(&at, "/hadoop-ha", "hdfs@ZK.TEST")).assert_healthy();
    let diagnosis = doctor(&env, &acl_args(&at, "/hadoop-ha", "hdfs/hadoop.zk.test@ZK.TEST"));
    diagnosis.assert_finding("16", "DOC_ID_SHAPE", "kerberos.removeHostFromPrincipal=true");
    diagnosis.assert_finding("16", "DOC_ID_SHAPE", "setAcl /hadoop-ha");
    assert!(diagnosis.text().contains("id sasl:hdfs@ZK.TEST"), "every form is listed: {}", diagnosis.text());
    // With the suggested setting, both forms of the name map to the same id.
    let removed = ["-D", "zookeeper.kerberos.removeHostFromPrincipal=true"];
    let look = acl_args(&at, "/hadoop-ha", "hdfs/hadoop.zk.test@ZK.TEST");
    doctor(&env, &[&look[..], &removed].concat()).assert_healthy();
    let diagnosis = doctor(&env, &acl_args(&at, "/hadoop-ha", "mallory@ZK.TEST"));
    diagnosis.assert_finding("16", "ACL_DENIED", "sasl:mallory@ZK.TEST:cdrwa");
    doctor(&env, &acl_args(&at, "/nowhere", "hdfs@ZK.TEST")).assert_finding("16", "DOC_NO_NODE", "chroot");
}

/// Case 17: `NoAuth` because of the fencing ACL that a YARN ResourceManager sets.
#[test]
fn the_fencing_acl_of_a_resource_manager() {
    let realm = need!("doctor: fencing", Realm::start("ZK.TEST"));
    let server = ox::start(&Spec::new().cfg(SASL)).expect("a server");
    let env = realm.env();
    let at = server.address();
    shell(&server, &["create", "/rmstore", "x"]);
    let path = "/rmstore/ZKRMStateRoot";
    shell(&server, &["create", path, "x", "sasl:rm@ZK.TEST:cdrwa,world:anyone:r"]);
    doctor(&env, &acl_args(&at, path, "rm@ZK.TEST")).assert_healthy();
    let fenced = "sasl:rm@ZK.TEST:rwa,world:anyone:r,digest:rm1:VGhpcyBpcyBub2JvZHkncyBrZXk=:cd";
    shell(&server, &["create", "/rmstore/fenced", "x", fenced]);
    let diagnosis = doctor(&env, &acl_args(&at, "/rmstore/fenced", "rm@ZK.TEST"));
    diagnosis.assert_finding("17", "DOC_FENCING", "never run deleteall without saving the data first");
}

/// Case 22: znodes that anyone may change. The commands that doctor prints must restrict all of them.
#[test]
fn trees_that_anybody_may_change() {
    let realm = need!("doctor: open trees", Realm::start("ZK.TEST"));
    let server = ox::start(&Spec::new().cfg(SASL)).expect("a server");
    let env = realm.env();
    let at = server.address();
    shell(&server, &["create", "/kafka", "x"]);
    shell(&server, &["create", "/kafka/brokers", "x"]);
    let diagnosis = doctor(&env, &["acl-audit", "--server", &at, "--owner", "sasl:admin@ZK.TEST"]);
    diagnosis.assert_finding("22", "DOC_WORLD_WRITABLE", "dry run");
    let lines: Vec<&str> =
        diagnosis.json["paste"].as_array().unwrap().iter().filter_map(|l| l.as_str()).collect();
    let batch: Vec<Vec<&str>> =
        lines.iter().filter(|l| l.contains(" setAcl ")).map(|l| l.split(' ').collect()).collect();
    assert!(batch.len() >= 3 && lines.iter().any(|l| l.contains(" getAcl /kafka")), "{lines:?}");
    for line in &batch {
        shell(&server, line.get(4..).unwrap());
    }
    doctor(&env, &["acl-audit", "--server", &at]).assert_healthy();
}

/// Case 23: nobody has the permission to change the ACL.
#[test]
fn trees_that_nobody_can_change_any_more() {
    let realm = need!("doctor: locked out", Realm::start("ZK.TEST"));
    let server = ox::start(&Spec::new().cfg(SASL).cfg("skipACL=yes")).expect("a server");
    let env = realm.env();
    let at = server.address();
    shell(&server, &["create", "/locked", "x", "world:anyone:r"]);
    let diagnosis = doctor(&env, &acl_args(&at, "/locked", "alice@ZK.TEST"));
    diagnosis.assert_finding("23", "DOC_NO_ADMIN", "oxkeeper rescue").assert_no_finding("DOC_SUPER_SET");
    let config: &Path = server.config();
    let look = acl_args(&at, "/locked", "alice@ZK.TEST");
    let diagnosis = doctor(&env, &[&look[..], &["--config", config.to_str().unwrap()]].concat());
    diagnosis.assert_finding("23", "DOC_SUPER_SET", "remove the setting");
}

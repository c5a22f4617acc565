//! Runs the commands of `docs/tutorial.md` and `docs/members.md` on hosts with a real KDC.
//!
//! `make test` runs the tutorial. `make process` also operates its ensemble under a client.

mod manual;
mod operations;
mod site;

use site::{ADMIN, NAMENODE, Site};

use crate::need;

const THREE: [&str; 3] = ["zk1", "zk2", "zk3"];

/// Waits until the manual's status command prints a mode with this prefix on each of `members`.
fn wait_for_mode(site: &Site, members: &[&str], mode: &str) -> Vec<String> {
    let status = manual::step("status").join("\n");
    members.iter().map(|member| site.wait_for(member, &status, &format!("Mode: {mode}"))).collect()
}

/// Follows the tutorial from its second section up to the configuration of the NameNode.
fn install(site: &mut Site) {
    site.step(&[ADMIN], "distribute");
    let installed = site.step(&THREE, "install");
    assert!(!installed.contains("warning"), "{installed}");
    site.step(&THREE, "enable");
    wait_for_mode(site, &THREE, "");
    site.step(&[ADMIN], "close-root");
    site.step(&[ADMIN], "copy-clients");
    site.step(&[NAMENODE], "configure-zkfc");
}

#[test]
fn the_tutorial_ends_with_an_elector_that_authenticates_with_its_keytab() {
    let mut site = need!("the tutorial", Site::start(&THREE));
    site.step(&[ADMIN], "generate");
    install(&mut site);
    site.step(&[NAMENODE], "start-zkfc");
    site.wait_for(NAMENODE, "cat zkfc.out", "active");
    assert_eq!(site.step(&THREE, "status").matches("Mode: leader").count(), 1);
    let counts = [ADMIN, "zk1", NAMENODE].map(|host| site.commands[host]);
    assert_eq!(counts, [5, 3, 4], "the tutorial's introduction gives these numbers");

    let acl = site.run(ADMIN, "sh ensemble/shell.sh getAcl /hadoop-ha/cluster/ActiveStandbyElectorLock");
    assert!(acl.contains("'sasl,'hdfs") && !acl.contains("world"), "{acl}");
    let audit = THREE.map(|member| site.run(member, "cat /var/log/oxkeeper/audit.log")).concat();
    assert!(audit.contains("hdfs/nn1.example.com@EXAMPLE.COM"), "{audit}");
    let owners = site.run(
        "zk1",
        "stat -c '%U %G %a' /etc/oxkeeper/{server.pem,zookeeper.keytab} /var/lib/oxkeeper/version-2",
    );
    assert_eq!(owners, "root oxkeeper 640\nroot oxkeeper 640\noxkeeper oxkeeper 700\n");
    let anonymous = "oxkeeper shell -server zk1.example.com:2281 -Dzookeeper.client.secure=true \
                     -Dzookeeper.ssl.trustStore.location=ensemble/clients/ca.pem ls /";
    let refusal = site.try_run(ADMIN, anonymous).unwrap_err();
    assert!(refusal.to_lowercase().contains("auth"), "{refusal}");
    scripts_leave_existing_keys_and_data_alone(&site);
}

fn scripts_leave_existing_keys_and_data_alone(site: &Site) {
    site.run(ADMIN, "scp -r ensemble/hosts/zk1.example.com zk2.example.com:");
    let refusal = site.try_run("zk2", "sh zk1.example.com/install.sh").unwrap_err();
    assert!(refusal.contains("holds the data of a server"), "{refusal}");

    let key_versions = "kadmin.local getprinc zookeeper/zk1.example.com | grep '^Key: vno'";
    let before = site.run(ADMIN, key_versions);
    site.run(ADMIN, "rm ensemble/hosts/zk1.example.com/zookeeper.keytab");
    let refusal = site.try_run(ADMIN, "sh ensemble/kadmin.sh").unwrap_err();
    assert!(refusal.contains("copy its keytab"), "{refusal}");
    assert_eq!(site.run(ADMIN, key_versions), before);
}

//! Runs the commands of the manual for installation, members, certificates and restores on simulated
//! hosts with a real KDC.
//!
//! CI runs the tutorial. `make process` also runs the maintenance procedures on the resulting
//! ensemble while a client is writing.

mod certificates;
mod chinese;
mod components;
mod manual;
mod operations;
mod reruns;
mod site;

use site::{ADMIN, NAMENODE, Site};

use crate::need;

const THREE: [&str; 3] = ["zk1", "zk2", "zk3"];

/// Waits until the manual's status command prints a mode that starts with `mode` on each of `members`.
/// Returns the outputs.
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
    let on_a_member = site.commands["zk1"] + manual::step("status").len();
    let counts = [site.commands[ADMIN], on_a_member, site.commands[NAMENODE]];
    assert_eq!(counts, [5, 3, 4], "the tutorial's introduction gives these numbers");

    no_tool_reports_a_problem(&site);
    assert!(site.step(&[ADMIN], "profile").contains("healthy"));
    let acl = site.run(ADMIN, "sh ensemble/shell.sh getAcl /hadoop-ha/cluster/ActiveStandbyElectorLock");
    assert!(acl.contains("'sasl,'hdfs") && !acl.contains("world"), "{acl}");
    let audit = THREE.map(|member| site.run(member, "cat /var/log/oxkeeper/audit.log")).concat();
    assert!(audit.contains("hdfs/nn1.example.com@EXAMPLE.COM"), "{audit}");
    let owners = site.run(
        "zk1",
        "stat -c '%U %G %a' /etc/oxkeeper/{server.pem,zookeeper.keytab,session.secret} /var/lib/oxkeeper/version-2",
    );
    assert_eq!(owners, "root oxkeeper 640\nroot oxkeeper 640\nroot oxkeeper 640\noxkeeper oxkeeper 700\n");
    let anonymous = "oxkeeper shell -server zk1.example.com:2281 -Dzookeeper.client.secure=true \
                     -Dzookeeper.ssl.trustStore.location=ensemble/clients/ca.pem ls /";
    let refusal = site.try_run(ADMIN, anonymous).unwrap_err();
    assert!(refusal.to_lowercase().contains("auth"), "{refusal}");
    a_component_cannot_claim_the_znodes_of_others(&site);
    scripts_leave_existing_keys_and_data_alone(&site);
}

/// The ACLs permit all of these requests, so only the generated policies refuse them.
fn a_component_cannot_claim_the_znodes_of_others(site: &Site) {
    site.run(ADMIN, "kadmin.local addprinc -randkey kafka; kadmin.local ktadd -k kafka.keytab kafka");
    let shell = "oxkeeper shell -server zk1.example.com:2281 --tls-ca ensemble/clients/ca.pem \
                 --keytab kafka.keytab --principal kafka@EXAMPLE.COM";
    site.run(ADMIN, &format!("{shell} create /kafka"));
    for command in
        ["create /hbase", "create /zookeeper/quota/hadoop-ha", "setAcl /zookeeper sasl:kafka:cdrwa"]
    {
        let refusal = site.try_run(ADMIN, &format!("{shell} {command}")).unwrap_err();
        assert!(refusal.contains("Insufficient permission"), "{refusal}");
    }
}

fn no_tool_reports_a_problem(site: &Site) {
    let run = |tool: &str| site.run("zk1", &format!("oxkeeper {tool} --config /etc/oxkeeper/zoo.cfg"));
    let report = run("check");
    assert!(report.contains("checked as the user oxkeeper") && report.contains("warnings: 0"), "{report}");
    run("acl audit");
    for tool in ["doctor kerberos", "doctor keytab", "doctor jaas", "doctor tls", "status --ensemble"] {
        assert!(run(tool).contains("healthy"), "{tool}");
    }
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

/// Creates the service account that an MRS cluster already has.
const MRS_ACCOUNT: &str = "groupadd -f wheel; id omm || useradd --no-log-init -g wheel omm";
/// Creates the keytab of the shared principal that an MRS cluster already has.
const MRS_KEYTAB: &str = "kadmin.local addprinc -randkey zookeeper/hadoop.example.com
    kadmin.local ktadd -k zookeeper.keytab zookeeper/hadoop.example.com
    for folder in ensemble/hosts/*; do cp zookeeper.keytab $folder; done";
/// Saves the authority's files as they are, without `setup --import`.
const SAVE_CERTIFICATES: &str = "for folder in ensemble/hosts/*; do
        cp signed/${folder##*/} $folder/server.crt
        cp site-ca.crt $folder/ca.pem
    done";

#[test]
fn the_mrs_preset_serves_with_certificates_of_the_sites_authority() {
    let mut site = need!("the MRS preset of oxkeeper setup", Site::start(&THREE));
    site.run(ADMIN, &(manual::step("generate").join("\n") + " --preset mrs --csr --key-type rsa2048"));
    site.run(ADMIN, MRS_KEYTAB);
    site.run(ADMIN, certificates::CREATE_AUTHORITY);
    site.run(ADMIN, certificates::SIGN_REQUESTS);
    site.run(ADMIN, SAVE_CERTIFICATES);
    for member in THREE {
        site.run(member, MRS_ACCOUNT);
        site.set("HOST", site::full_name(member));
        site.step(&[ADMIN], "copy");
    }
    let installed = site.step(&THREE, "install");
    assert!(!installed.contains("warning"), "{installed}");
    site.step(&THREE, "enable");
    for member in THREE {
        site.wait_for(member, "oxkeeper status /etc/zookeeper/conf/zoo.cfg", "Mode: ");
    }
    site.wait_for(ADMIN, "sh ensemble/shell.sh whoami", "zookeeper/hadoop.example.com@EXAMPLE.COM");
    assert_eq!(site.run("zk1", "stat -c %U /srv/BigData/zookeeper/version-2"), "omm\n");
    site.step(&[ADMIN], "update");
    site.step(&[ADMIN], "copy-all");
    assert_eq!(site.step(&["zk1"], "install"), "Nothing changed.\n");

    site.run(ADMIN, "for n in 4 5; do oxkeeper setup --out ensemble --add zk$n.example.com; done");
    site.step(&[ADMIN], "copy");
    let refusal = site.try_run("zk3", "sh zk3.example.com/install.sh").unwrap_err();
    assert!(refusal.contains("more than one voter"), "{refusal}");
    let foreign = "rm /etc/zookeeper/conf/{zoo.cfg,server.pem}; sh zk3.example.com/install.sh";
    let refusal = site.try_run("zk3", foreign).unwrap_err();
    assert!(refusal.contains("did not install"), "{refusal}");
    site.run("zk2", "rm /etc/zookeeper/conf/{zoo.cfg,server.pem}; sh zk2.example.com/install.sh --force");
}

//! Runs `oxkeeper setup` and its scripts again, as configuration management does.

use super::site::{ADMIN, Site};
use super::{THREE, certificates, install, manual, wait_for_mode};
use crate::need;
use crate::support::skip::Missing;

const INSTALL: &str = "sh zk1.example.com/install.sh";
const UNCHANGED: &str = "Nothing changed.\n";
const START_KADMIND: &str = "echo 'admin/admin@EXAMPLE.COM *' > /etc/krb5kdc/kadm5.acl
    head -c 18 /dev/urandom | base64 > password
    kadmin.local addprinc -pw \"$(cat password)\" admin/admin
    kadmind";

fn set(site: &mut Site, line: &str) {
    site.run(ADMIN, &format!("echo '{line}' > ensemble/site.cfg"));
    site.step(&[ADMIN], "update");
    site.step(&[ADMIN], "copy-all");
}

fn assert_refused(site: &Site, command: &str, reason: &str) {
    let files = "cd /etc/oxkeeper; sha256sum zoo.cfg server.pem ca.pem";
    let before = site.run("zk1", files);
    let refusal = site.try_run("zk1", command).unwrap_err();
    assert!(refusal.contains(reason), "{refusal}");
    assert_eq!(site.run("zk1", files), before);
}

#[test]
fn a_running_ensemble_is_kept_up_to_date() {
    let mut site = need!("running setup again", Site::start(&THREE));
    let generate = manual::step("generate").concat() + " --reconfig --console --remote-metrics";
    site.run(ADMIN, &generate);
    site.run(ADMIN, START_KADMIND);
    let kadmin = "kadmin -p admin/admin -s admin.example.com";
    site.wait_for(ADMIN, &format!("{kadmin} listprincs < password"), "krbtgt");
    let created = site.run(ADMIN, &format!("sh ensemble/kadmin.sh {kadmin} < password"));
    assert_eq!(
        (created.matches("Password").count(), created.matches("changed: ").count()),
        (1, 7),
        "{created}"
    );
    install(&mut site);

    site.wait_for(ADMIN, "curl -fsS http://zk1.example.com:7000/metrics", "oxkeeper_serving 1");
    let console =
        "curl -sS -o page -w '%{http_code}' --cacert ensemble/clients/ca.pem https://zk1.example.com:8080/";
    assert_eq!(site.run(ADMIN, console), "401");
    let kinit = "export KRB5CCNAME=$HOME/tickets; kinit -kt ensemble/admin/admin.keytab zkadmin";
    assert_eq!(site.run(ADMIN, &format!("{kinit}; {console} --negotiate -u :")), "200");

    assert_eq!(site.run(ADMIN, &generate), UNCHANGED);
    assert_eq!(site.run(ADMIN, "sh ensemble/kadmin.sh"), UNCHANGED);
    site.step(&[ADMIN], "copy-all");
    assert_eq!(site.run("zk1", INSTALL), UNCHANGED);
    let repaired = site.run("zk1", &format!("chmod 600 /etc/oxkeeper/zookeeper.keytab; {INSTALL}"));
    assert!(repaired.starts_with("changed: /etc/oxkeeper/zookeeper.keytab\n"), "{repaired}");
    change_settings(&mut site);
    replace_the_link(&site);
    rotate_a_keytab(&mut site);
    certificates::renew(&mut site);
}

fn change_settings(site: &mut Site) {
    let membership = "grep -E '^(server|dynamicConfigFile)' /etc/oxkeeper/zoo.cfg";
    let before = site.wait_for("zk1", membership, "dynamicConfigFile");
    set(site, "ssl.trustStore.location=/etc/oxkeeper/missing.pem");
    assert_refused(site, INSTALL, "previous ones were restored");
    try_and_undo(site);
    set(site, "maxClientCnxns=77");
    assert!(site.run("zk1", INSTALL).contains("Reload needed"));

    let kept = site.run("zk1", &format!("echo snapCount=5000 >> /etc/oxkeeper/zoo.cfg; {INSTALL}"));
    assert!(kept.starts_with("kept: ") && kept.ends_with(UNCHANGED), "{kept}");
    set(site, "maxClientCnxns=78");
    assert_refused(site, INSTALL, "edited on this host");
    assert_eq!(site.run("zk1", &format!("{INSTALL} --certificates")), UNCHANGED);
    site.run("zk1", &format!("{INSTALL} --force; grep -x maxClientCnxns=78 /etc/oxkeeper/zoo.cfg"));
    assert_eq!(site.run("zk1", membership), before);
}

fn try_and_undo(site: &mut Site) {
    let settings = "cd /etc/oxkeeper; sort zoo.cfg | sha256sum; sha256sum .installed/*";
    let before = site.run("zk1", settings);
    set(site, "access.deny.leaked=sasl:alice,\\\n  sasl:bob");
    site.run("zk1", "echo '// A comment.' >> zk1.example.com/jaas.conf");
    let plan = site.run("zk1", &format!("{INSTALL} --dry-run"));
    assert!(plan.matches("would change: ").count() == 2 && plan.contains("Reload needed"), "{plan}");
    assert_eq!(site.run("zk1", settings), before);
    set(site, "snapCount=4000");
    assert!(site.run("zk1", &format!("{INSTALL} --save saved")).contains("Restart needed"));
    site.run("zk1", &format!("{INSTALL} --undo saved"));
    assert_eq!(site.run("zk1", settings), before);
}

/// The setup directory gets the keytab before the old key is removed on the member.
fn rotate_a_keytab(site: &mut Site) {
    let keytab = "ensemble/hosts/zk1.example.com/zookeeper.keytab";
    site.run(
        ADMIN,
        &format!(
            "kadmin.local ktadd -k {keytab} zookeeper/zk1.example.com; cp {keytab} new.keytab
             kadmin.local ktremove -k new.keytab zookeeper/zk1.example.com old; scp new.keytab zk1.example.com:"
        ),
    );
    site.step(&[ADMIN], "copy-all");
    site.run("zk1", "cat new.keytab > /etc/oxkeeper/zookeeper.keytab");
    for option in ["", "--force"] {
        let output =
            site.run("zk1", &format!("{INSTALL} {option}; cmp new.keytab /etc/oxkeeper/zookeeper.keytab"));
        assert!(output.contains("old keys were removed"), "{output}");
    }
}

fn replace_the_link(site: &Site) {
    let check = "runuser -u oxkeeper -- oxkeeper check /etc/oxkeeper/zoo.cfg";
    site.run("zk1", "sed -i s/=78/=79/ /etc/oxkeeper/zoo.cfg");
    assert_refused(site, INSTALL, "no longer a link");
    let report = site.try_run("zk1", check).unwrap_err();
    let (_, remedy) = report.lines().find_map(|line| line.split_once("and run: ")).expect(&report);
    site.run("zk1", &format!("{}; {check}", remedy.trim_end_matches(')')));
    assert_eq!(site.run("zk1", INSTALL), UNCHANGED);
}

#[test]
fn an_ensemble_that_the_previous_release_set_up_is_maintained() {
    let part = "a setup directory of the previous release";
    let previous = need!(
        part,
        std::env::var("OXKEEPER_PREVIOUS_BINARY").map_err(|_| Missing::new("`make upgrade` runs it"))
    );
    let previous = std::fs::canonicalize(previous).unwrap().display().to_string();
    let mut site = need!(part, Site::start(&THREE));
    site.run(ADMIN, &manual::step("generate").concat().replacen("oxkeeper", &previous, 1));
    install(&mut site);
    let updated = site.step(&[ADMIN], "update");
    assert!(!updated.contains("warning") && !updated.contains("server."), "{updated}");
    certificates::renew(&mut site);
    certificates::rotate(&mut site);
    site.step(&[ADMIN], "copy-all");
    site.step(&THREE, "install");
    set(&mut site, "maxClientCnxns=77");
    site.step(&THREE, "install");
    site.step(&["zk1"], "restart");
    wait_for_mode(&site, &THREE, "");
}

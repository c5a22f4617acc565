//! Tests of adopted directories. `tests/packages/hosts/adoption.sh` installs them on real hosts.

use std::fs;
use std::path::PathBuf;

use openssl::x509::X509;
use sha2::{Digest as _, Sha256};

use super::describe::Description;
use crate::commands::setup::error::SetupError;
use crate::commands::setup::tests::{assert_refused, assert_unchanged, setup};
use crate::host::configuration::ConfigArgs;

const IDS: [u64; 3] = [0, 7, 1001];
const SETTINGS: &str = "tickTime = 2000\ninitLimit:10\nsyncLimit=2\nsyncLimit=\\\n  5\nclientPort=2181\n\
    dataDir=HOME\nserver.0=ZK0:2881:3881\nserver.7 = zk7:2882:3882:participant\nserver.1001=zk1001:2883:3883:observer";

const OWN_TLS: &str =
    "secureClientPort=2281\nssl.keyStore.location=/own/key.pem\nssl.trustStore.location=/own/ca.pem";
const GENERATED_KEY: &str = "ssl.keyStore.location=/etc/oxkeeper-keys/server.pem";
const FIRST_STAGE: &str = "quorum.auth.enableSasl=true\nquorum.auth.kerberos.servicePrincipal=zk/_HOST";

struct Site {
    home: tempfile::TempDir,
    out: PathBuf,
}

impl Site {
    /// `config` turns a member's ID and the usual text into its `zoo.cfg`.
    fn adopt(config: impl Fn(u64, String) -> Vec<u8>) -> Result<Site, SetupError> {
        let home = tempfile::tempdir().unwrap();
        let mut words = "--adopt".to_owned();
        for id in IDS {
            let folder = home.path().join(format!("zk{id}"));
            let path = folder.to_str().unwrap();
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join("myid"), id.to_string()).unwrap();
            fs::write(folder.join("zookeeper.keytab"), id.to_string()).unwrap();
            let jaas =
                crate::commands::setup::hosts::jaas(path, &format!("zk/zk{id}.example.com@EXAMPLE.COM"));
            fs::write(folder.join("login"), jaas).unwrap();
            let text =
                format!("#java.security.auth.login.config=HOME/login\n{SETTINGS}").replace("HOME", path);
            let file = folder.join("zoo.cfg");
            fs::write(&file, config(id, text)).unwrap();
            let loaded = ConfigArgs { config: vec![file.clone().into()], property: Vec::new() }.load();
            let mut description = Description::of(&file, &loaded, &folder)?;
            description.installation.full_name = format!("zk{id}.example.com").parse().ok();
            fs::write(folder.join("member.json"), serde_json::to_vec(&description).unwrap()).unwrap();
            words += &format!(" {path}/member.json");
        }
        let out = home.path().join("ensemble");
        setup(&out, &words)?;
        Ok(Site { home, out })
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.out.join(path)).unwrap()
    }

    fn append(&self, path: &str, lines: &str) {
        fs::write(self.out.join(path), format!("{}{lines}\n", self.read(path))).unwrap();
    }

    fn warnings(&self) -> Vec<String> {
        let report = setup(&self.out, "").unwrap();
        report.lines().filter_map(|line| line.strip_prefix("warning: ")).map(str::to_owned).collect()
    }

    /// Gives each member a file that it has at `path`.
    fn add_file(&self, path: &str, kind: &str, content: &str) {
        let mut plan: serde_json::Value = serde_json::from_str(&self.read("setup.json")).unwrap();
        for id in IDS {
            plan["adopted"][format!("zk{id}")]["files"]["site-file"] =
                serde_json::json!({ "path": path, "kind": kind });
            fs::write(self.out.join(format!("hosts/zk{id}/site-file")), content).unwrap();
        }
        fs::write(self.out.join("setup.json"), plan.to_string()).unwrap();
    }

    fn edit(&self, old: &str, new: &str) {
        fs::write(self.out.join("site.cfg"), self.read("site.cfg").replace(old, new)).unwrap();
    }
}

#[test]
fn every_form_of_a_configuration_is_reproduced_exactly() {
    let forms: [fn(u64, String) -> Vec<u8>; 8] = [
        |_, text| text.into(),
        |_, text| text.replace('\n', "\r\n").into(),
        |_, text| text.replace('\n', "\r").into(),
        |_, text| format!("\u{feff}maxClientCnxns=9\n{text}\n\n# 数据").into(),
        |_, text| [b"# \xca\xfd\xbe\xdd\n", "note=数据\n".as_bytes(), text.as_bytes()].concat(),
        |id, text| text.replace(&format!("zk{id}:"), "0.0.0.0:").into(),
        |_, text| text.replace(":3881", ":3881;0.0.0.0:2181").into(),
        |_, text| text.replace("server.7", "server.07").into(),
    ];
    for form in forms {
        let site = Site::adopt(form).unwrap();
        for id in IDS {
            let original = fs::read(site.home.path().join(format!("zk{id}/zoo.cfg"))).unwrap();
            assert_eq!(fs::read(site.out.join(format!("hosts/zk{id}/zoo.cfg"))).unwrap(), original);
        }
        assert_unchanged(&site.out, "");
    }
}

#[test]
fn an_edit_changes_only_its_own_lines() {
    let site = Site::adopt(|_, text| text.into()).unwrap();
    let before = site.read("hosts/zk7/zoo.cfg");
    site.edit("tickTime = 2000\n", "initLimit=1\nsnapCount=5\n");
    site.edit("clientPort=2181", "clientPort=2182");
    setup(&site.out, "").unwrap();
    let expected = before.replace("tickTime = 2000\n", "").replace("=2181", "=2182") + "\nsnapCount=5\n";
    assert_eq!(site.read("hosts/zk7/zoo.cfg"), expected);
    site.edit("snapCount=5", "server.9=zk9:1:2");
    assert_refused(&site.out, "", "server.9 is not a member");
}

#[test]
fn members_that_disagree_are_not_adopted() {
    let refusal = Site::adopt(|id, text| text.replace("ZK0", &format!("alias{id}")).into()).err().unwrap();
    assert!(refusal.to_string().starts_with("server.0 differs"), "{refusal}");
}

#[test]
fn credentials_are_generated_once_a_setting_names_them() {
    let site = Site::adopt(|_, text| text.into()).unwrap();
    assert_refused(&site.out, "--renew", "manages no certificates");
    site.edit("initLimit", "java.security.auth.login.config=/etc/oxkeeper-keys/jaas.conf\ninitLimit");
    assert_refused(&site.out, "", "--realm");
    setup(&site.out, "--realm EXAMPLE.COM").unwrap();
    assert!(
        site.read("kadmin.sh").contains("zookeeper/zk7.example.com@EXAMPLE.COM hosts/zk7/zookeeper.keytab")
    );
    assert!(!site.out.join("ca").exists());
    site.edit("initLimit", "ssl.keyStore.location=/etc/oxkeeper-keys/server.pem\ninitLimit");
    setup(&site.out, "").unwrap();
    let certificate = X509::from_pem(site.read("hosts/zk7/server.crt").as_bytes()).unwrap();
    let names = certificate.subject_alt_names().unwrap();
    assert!(names.iter().filter_map(|name| name.dnsname()).eq(["zk7", "zk7.example.com"]));
}

#[test]
fn a_new_member_gets_the_layout_of_the_others_but_not_their_keys() {
    let site = Site::adopt(|_, text| text.replace("#java", "java").into()).unwrap();
    setup(&site.out, "--add new.example.com --remove zk0").unwrap();
    let config = site.read("hosts/new.example.com/zoo.cfg");
    assert!(
        config.contains("server.1002=new.example.com:2881:3881\n") && !config.contains("zk0"),
        "{config}"
    );
    assert!(site.read("hosts/new.example.com/jaas.conf").contains("\"zk/new.example.com@EXAMPLE.COM\""));
    assert!(site.read("kadmin.sh").contains("create zk/new.example.com@EXAMPLE.COM"));
    assert!(!site.out.join("hosts/new.example.com/zookeeper.keytab").exists());
    assert_eq!(site.read("hosts/zk7/zookeeper.keytab"), "7");
}

fn with_kerberos(more: &str) -> Site {
    Site::adopt(|id, text| {
        format!("{}\n{}\n", text.replace("#java", "java"), more.replace("ID", &id.to_string())).into()
    })
    .unwrap()
}

#[test]
fn a_second_value_for_tls_is_refused_wherever_the_first_one_is() {
    let with_flag = with_kerberos("");
    with_flag.add_file(
        "/own/java.env",
        "settings",
        "JVMFLAGS='-Dzookeeper.ssl.keyStore.location=/own/key.pem'",
    );
    for site in [with_kerberos(OWN_TLS), with_kerberos(&OWN_TLS.replace("key.pem", "ID.pem")), with_flag] {
        site.append("site.cfg", &format!("{GENERATED_KEY}\nssl.clientAuth=none"));
        assert_refused(&site.out, "--force", "ssl.keyStore.location has a second value");
    }
}

#[test]
fn a_value_for_tls_can_be_repeated_changed_or_overridden_for_one_member() {
    let site = with_kerberos(OWN_TLS);
    site.append("site.cfg", OWN_TLS);
    site.edit("/own/ca.pem", "/new/ca.pem");
    site.append("hosts/zk7/site.cfg", GENERATED_KEY);
    assert_eq!(site.warnings(), [""; 0]);
    assert!(site.read("hosts/zk7/zoo.cfg").contains(GENERATED_KEY));
}

#[test]
fn a_second_value_that_is_already_in_effect_only_causes_a_warning() {
    let site = with_kerberos(OWN_TLS);
    site.edit("initLimit", "ssl.keyStore.location=/earlier.pem\nsnapCount=5000\ninitLimit");
    assert!(site.warnings()[0].contains("has a second value"));
    assert!(site.read("hosts/zk7/zoo.cfg").contains("snapCount=5000"));
}

#[test]
fn only_new_mistakes_are_reported_and_each_only_once() {
    let site = with_kerberos("vendor.option=1");
    let line = site.read("site.cfg").lines().count() + 1;
    site.append("site.cfg", "maxClientCnxn=500\nsnapCount=5000 # x");
    let warnings = site.warnings();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains(&format!("site.cfg:{line}: maxClientCnxn: ")), "{warnings:?}");
    assert!(warnings[1].contains("snapCount"), "{warnings:?}");
}

#[test]
fn the_first_stage_names_the_lines_that_the_second_one_needs() {
    for (principal, expected) in [
        ("zk/HOST", ""),
        ("zk/HOST.example.com", "kerberos.canonicalizeHostNames=true"),
        ("other/HOST", "quorum.auth.kerberos.servicePrincipal=other/_HOST"),
        ("zk/all", "quorum.auth.allowedPrincipals=zk/all@R quorum.auth.kerberos.servicePrincipal=zk/all"),
    ] {
        let site = with_kerberos("");
        for host in IDS.map(|id| format!("zk{id}")) {
            let jaas =
                crate::commands::setup::hosts::jaas("/own", &(principal.replace("HOST", &host) + "@R"));
            fs::write(site.out.join(format!("hosts/{host}/jaas.conf")), jaas).unwrap();
        }
        let advice = || {
            site.warnings()
                .iter()
                .filter_map(|line| Some(line.split_once("before stage 2: ")?.1))
                .collect::<String>()
        };
        assert_eq!(advice(), "");
        site.append("site.cfg", FIRST_STAGE);
        assert_eq!(advice(), expected);
        site.append("site.cfg", &expected.replace(' ', "\n"));
        assert_eq!(advice(), "");
    }
}

#[test]
fn only_client_files_of_the_previous_release_have_a_chroot_and_acls() {
    let site = with_kerberos("");
    let kafka = "clients/kafka/server.properties";
    setup(&site.out, "").unwrap();
    for file in [kafka, "clients/zkfc/core-site.xml", "clients/yarn/yarn-site.xml"] {
        let text = site.read(file);
        assert!(!["acl", "/kafka", "\nzookeeper.connect"].iter().any(|part| text.contains(part)), "{text}");
    }
    let released = "zookeeper.connect=zk0:2181/kafka\nzookeeper.set.acl=true\n";
    let checksum = |text: &str| hex::encode(Sha256::digest(text));
    let checksums = site.read("checksums.json").replace(&checksum(&site.read(kafka)), &checksum(released));
    fs::write(site.out.join("checksums.json"), checksums).unwrap();
    fs::write(site.out.join(kafka), released).unwrap();
    setup(&site.out, "--add new.example.com").unwrap();
    assert!(site.read(kafka).contains("new.example.com:2181/kafka\nzookeeper.set.acl=true\n"));
    assert!(!site.read("clients/zkfc/core-site.xml").contains("acl"));
}

#[test]
fn clients_of_a_site_with_its_own_tls_do_not_get_the_authority_of_the_members() {
    let site = with_kerberos(OWN_TLS);
    site.append("site.cfg", &GENERATED_KEY.replace("ssl.", "ssl.quorum."));
    setup(&site.out, "").unwrap();
    let flags = site.read("clients/zkfc/env.sh");
    assert!(flags.contains("client.secure=true") && !flags.contains("trustStore"), "{flags}");
    assert!(!site.read("clients/kafka/server.properties").contains("\nzookeeper.ssl.truststore"));
    assert!(site.read("admin/profile").contains("tls=false"));
    site.edit("clientPort=2181\n", "");
    fs::write(site.out.join("admin/client.pem"), "").unwrap();
    assert!(site.warnings().concat().contains("admin/ca.pem"));
    assert!(site.read("admin/profile").contains("tls-ca=../admin/ca.pem\ntls-cert=../admin/client.pem\n"));
}

#[test]
fn a_copy_of_the_ca_bundle_of_the_system_is_not_installed() {
    let site = with_kerberos("");
    for (path, is_installed) in
        [("/etc/ssl/certs/zk.crt", true), ("/etc/ssl/certs/ca-certificates.crt", false)]
    {
        site.add_file(path, "credentials", "");
        setup(&site.out, "").unwrap();
        assert_eq!(site.read("hosts/zk7/install.sh").contains(path), is_installed);
    }
}

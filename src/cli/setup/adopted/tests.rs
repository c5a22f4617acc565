//! Tests of adopted directories. `tests/packages/hosts/adoption.sh` installs them on real hosts.

use std::fs;
use std::path::PathBuf;

use openssl::x509::X509;

use super::describe::Description;
use crate::cli::configuration::ConfigArgs;
use crate::cli::setup::error::SetupError;
use crate::cli::setup::tests::{assert_refused, assert_unchanged, setup};

const IDS: [u64; 3] = [0, 7, 1001];
const SETTINGS: &str = "tickTime = 2000\ninitLimit:10\nsyncLimit=2\nsyncLimit=\\\n  5\nclientPort=2181\n\
    dataDir=HOME\nserver.0=ZK0:2881:3881\nserver.7 = zk7:2882:3882:participant\nserver.1001=zk1001:2883:3883:observer";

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
            let jaas = crate::cli::setup::hosts::jaas(path, &format!("zk/zk{id}.example.com@EXAMPLE.COM"));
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

//! Tests of the generated files. `tests/process/tutorial` runs them on real hosts.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use clap::Parser;
use openssl::pkey::PKey;
use openssl::x509::{X509, X509Req};

use super::*;
use crate::cli::configuration::ConfigArgs;
use crate::config::Settings;

const THREE: &str = "--realm EXAMPLE.COM ZK1.example.com zk2.example.com zk3.example.com";

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: SetupArgs,
}

fn setup(out: &Path, words: &str) -> Result<String, SetupError> {
    let line = ["setup", "--out", out.to_str().unwrap()].into_iter().chain(words.split(' '));
    execute(&Line::try_parse_from(line).unwrap().args)
}

fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            files.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    files
}

/// Loads a host's configuration from the output directory, and asserts that the loader reports no findings.
fn load(out: &Path, host: &str) -> Settings {
    let folder = out.join("hosts").join(host);
    let mut text = fs::read_to_string(folder.join("zoo.cfg")).unwrap();
    for installed in ["/etc/oxkeeper", "/etc/zookeeper/conf", "/var/lib/oxkeeper", "/srv/BigData/zookeeper"] {
        text = text.replace(installed, folder.to_str().unwrap());
    }
    let config = folder.join("moved.cfg");
    fs::write(&config, text).unwrap();
    let loaded = ConfigArgs { config: vec![config.into()], property: Vec::new() }.load();
    assert_eq!(loaded.findings.0, []);
    loaded.settings.unwrap()
}

#[test]
fn names_with_special_characters_are_refused() {
    let long = "a".repeat(254);
    let special = "'\"`$;&|<>(){}\\/@:,=*#! \n\t\0é".chars().map(|c| format!("a{c}b"));
    for text in special.chain(["", ".", "..", "-a", ".a", &long].map(str::to_owned)) {
        assert!(text.parse::<Host>().is_err(), "{text:?}");
        assert!(text.parse::<Realm>().is_err(), "{text:?}");
        assert!(text.parse::<User>().is_err(), "{text:?}");
    }
    for text in ["a..b", "a.", "a-.b", "a_b", "10.0.0.256", &long[..64]] {
        assert!(text.parse::<Host>().is_err(), "{text:?}");
    }
    assert!("_1A2B_3C.COM".parse::<Realm>().is_ok());
}

#[test]
fn a_host_gets_a_hardened_configuration() {
    let out = tempfile::tempdir().unwrap();
    setup(out.path(), THREE).unwrap();
    let settings = load(out.path(), "zk2.example.com");
    assert_eq!((settings.quorum.my_id, settings.quorum.ensemble.voters()), (Some(2), 3));
    assert_eq!(settings.client.client_port, None);
    assert!(settings.auth.session_require_client_sasl_auth && settings.safety.strict_permissions);
    let names = crate::auth::names::NamePolicy::new(&settings.auth, Some("OTHER")).unwrap();
    assert_eq!(names.id_of("hdfs/nn1@EXAMPLE.COM").unwrap(), "hdfs");
    assert!(names.id_of("hdfs/nn1@OTHER").is_err());
}

#[test]
fn only_the_owner_can_read_keys() {
    let parent = tempfile::tempdir().unwrap();
    let out = parent.path().join("new");
    setup(&out, THREE).unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let mut keys = contents(&out);
    keys.retain(|_, content| String::from_utf8_lossy(content).contains("PRIVATE KEY"));
    assert_eq!(keys.len(), 4);
    for path in keys.keys() {
        assert_eq!((mode(path), mode(path.parent().unwrap())), (0o600, 0o700), "{}", path.display());
    }
    assert_eq!(mode(&out), 0o700);
}

#[test]
fn nothing_is_overwritten() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, &format!("--reconfig {THREE}")).unwrap();
    let before = contents(out);
    assert!(matches!(setup(out, THREE), Err(SetupError::NotEmpty(_))));
    assert!(matches!(setup(out, "--add zk1.example.com"), Err(SetupError::Duplicate(_))));
    assert!(matches!(setup(out, "--add 10.0.0.4"), Err(SetupError::Address(_))));
    assert_eq!(contents(out), before);

    let host = format!("{}.example.com", "a".repeat(63));
    setup(out, &format!("--add {host}")).unwrap();
    let folder = out.join("hosts").join(&host);
    let mut after = contents(out);
    let certificate = X509::from_pem(&after[&folder.join("server.crt")]).unwrap();
    after.retain(|path, _| !path.starts_with(&folder));
    assert_eq!(after, before);
    let authority = X509::from_pem(&before[&out.join("ca/ca.pem")]).unwrap();
    assert!(certificate.verify(&authority.public_key().unwrap()).unwrap());
    assert_eq!(certificate.subject_alt_names().unwrap()[0].dnsname(), Some(&*host));
    let quorum = load(out, &host).quorum;
    assert_eq!((quorum.my_id, quorum.ensemble.members.len(), quorum.ensemble.voters()), (Some(4), 4, 3));
}

#[test]
fn names_in_an_edited_directory_are_checked_again() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    let is_refused = || matches!(setup(out, "--add zk4.example.com"), Err(SetupError::Unusable { .. }));
    assert!(is_refused());
    setup(out, THREE).unwrap();
    fs::rename(out.join("hosts/zk3.example.com"), out.join("hosts/zk3 old")).unwrap();
    assert!(is_refused());
    fs::remove_dir_all(out.join("hosts/zk3 old")).unwrap();
    let plan = fs::read_to_string(out.join("setup.json")).unwrap();
    fs::write(out.join("setup.json"), plan.replace("EXAMPLE.COM", "A'B")).unwrap();
    assert!(is_refused());
}

#[test]
fn a_site_with_its_own_authority_gets_signing_requests() {
    let out = tempfile::tempdir().unwrap();
    setup(out.path(), &format!("--csr {THREE}")).unwrap();
    setup(out.path(), "--add zk4.example.com").unwrap();
    let files = contents(out.path());
    assert!(files.keys().all(|path| path.extension().is_none_or(|end| end != "crt" && end != "pem")));
    let file = |name: &str| &files[&out.path().join("hosts/zk4.example.com").join(name)];
    let request = X509Req::from_pem(file("server.csr")).unwrap();
    assert!(request.verify(&PKey::private_key_from_pem(file("server.key")).unwrap()).unwrap());
    let text = String::from_utf8(request.to_text().unwrap()).unwrap();
    assert!(text.contains("DNS:zk4.example.com") && text.contains("Client Authentication"), "{text}");
}

#[test]
fn the_mrs_preset_uses_the_shared_principal_and_leaves_its_keys_alone() {
    let out = tempfile::tempdir().unwrap();
    setup(out.path(), "--preset mrs --realm HADOOP.COM 192.168.0.11 192.168.0.12 192.168.0.13").unwrap();
    assert!(contents(out.path()).keys().all(|path| !path.ends_with("kadmin.sh")));
    let settings = load(out.path(), "192.168.0.13");
    assert_eq!(settings.client.client_port, Some(24002));
    assert_eq!(settings.quorum.sasl.service_principal, "zookeeper/hadoop.hadoop.com");
    assert_eq!(settings.quorum.sasl.allowed_principals, ["zookeeper/hadoop.hadoop.com@HADOOP.COM"]);
    assert!(settings.auth.compare_short_name);
}

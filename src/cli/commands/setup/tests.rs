//! Tests of the generated files. `tests/process/tutorial` runs them on real hosts.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use clap::Parser;
use openssl::pkey::PKey;
use openssl::x509::{X509, X509Req};

use super::names::{Realm, User};
use super::*;
use crate::auth::policy::{AccessControl, Client};
use crate::auth::{AclCaller, Providers};
use crate::config::Settings;
use crate::host::configuration::ConfigArgs;
use crate::types::{Id, perms};

const THREE: &str = "--realm EXAMPLE.COM ZK1.example.com zk2.example.com zk3.example.com";
const ZK1: &str = "hosts/zk1.example.com";

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: SetupArgs,
}

pub(super) fn setup(out: &Path, words: &str) -> Result<String, SetupError> {
    let line = ["setup", "--out", out.to_str().unwrap()].into_iter().chain(words.split_whitespace());
    let args = Line::try_parse_from(line).unwrap().args;
    let mut warnings = Warnings::new(args.force);
    let report = execute(&args, &mut warnings)?;
    Ok(warnings.lines().iter().flat_map(|line| ["warning: ", line, "\n"]).collect::<String>() + &report)
}

pub(super) fn assert_unchanged(out: &Path, words: &str) {
    let before = contents(out);
    let report = setup(out, words).unwrap();
    assert!(report.starts_with("Nothing changed.\n") && contents(out) == before, "{words}: {report}");
}

pub(super) fn assert_refused(out: &Path, words: &str, reason: &str) {
    let before = contents(out);
    let error = setup(out, words).unwrap_err().to_string();
    assert!(error.contains(reason) && contents(out) == before, "{words}: {error}");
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
    let mut findings = loaded.findings.0;
    // An ensemble that grows passes through an even size.
    findings.retain(|finding| !finding.message.contains("has 4 voting servers"));
    assert_eq!(findings, []);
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
fn later_runs_keep_the_keys_and_the_first_options() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, &format!("--reconfig {THREE}")).unwrap();
    let before = contents(out);
    for words in [THREE, "", "--add zk1.example.com", "--promote zk1.example.com", "--renew --within 60"] {
        assert_unchanged(out, words);
    }
    assert_refused(out, "--add 10.0.0.4", "IP address");
    assert_refused(out, "--realm OTHER zk1.example.com", "--realm differs");
    assert_refused(out, "--renew zk9.example.com", "not a member");
    assert_refused(out, &format!("{THREE} zk9.example.com"), "not a member");
    assert_refused(&out.join("ca"), THREE, "not empty");

    let host = format!("{}.example.com", "a".repeat(63));
    setup(out, &format!("--add {host}")).unwrap();
    let folder = out.join("hosts").join(&host);
    let after = contents(out);
    let certificate = X509::from_pem(&after[&folder.join("server.crt")]).unwrap();
    let mut keys =
        before.keys().filter(|path| path.extension().is_some_and(|end| end == "key" || end == "crt"));
    assert!(keys.all(|path| after[path] == before[path]));
    let authority = X509::from_pem(&before[&out.join("ca/ca.pem")]).unwrap();
    assert!(certificate.verify(&authority.public_key().unwrap()).unwrap());
    assert_eq!(certificate.subject_alt_names().unwrap()[0].dnsname(), Some(&*host));
    let quorum = load(out, &host).quorum;
    assert_eq!((quorum.my_id, quorum.ensemble.members.len(), quorum.ensemble.voters()), (Some(4), 4, 3));
    setup(out, &format!("--promote {host}")).unwrap();
    assert_eq!(load(out, "zk1.example.com").quorum.ensemble.voters(), 4);
}

#[test]
fn a_directory_without_an_ensemble_gives_the_released_exit_statuses() {
    let out = tempfile::tempdir().unwrap();
    for (words, status) in [("", 2), ("--csr", 2), ("--add zk4.example.com", 1)] {
        assert_eq!(setup(out.path(), words).unwrap_err().exit_code().number(), status, "{words}");
    }
}

#[test]
fn names_in_an_edited_directory_are_checked_again() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    let is_refused = || matches!(setup(out, "--add zk4.example.com"), Err(SetupError::Unusable { .. }));
    assert_refused(out, "--add zk4.example.com", "no setup.json");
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

#[test]
fn unusual_names_get_a_warning() {
    let out = tempfile::tempdir().unwrap();
    let report = setup(out.path(), "--realm example.com zk1 zk2.example.com").unwrap();
    assert_eq!(report.matches("warning: ").count(), 2, "{report}");
    assert!(report.contains("EXAMPLE.COM") && report.contains("zk1 is not a fully qualified"), "{report}");
}

#[test]
fn later_members_get_the_sites_settings_and_options() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    fs::write(out.join("site.cfg"), "secureClientPort : 22\\\r\n  82").unwrap();
    setup(out, &format!("--remote-metrics {THREE}")).unwrap();
    fs::write(out.join(ZK1).join("site.cfg"), "secureClientPort=2283\n").unwrap();
    setup(out, "--add zk4.example.com").unwrap();
    assert_eq!(load(out, "zk4.example.com").client.secure_client_port, Some(2282));
    assert_eq!(load(out, "zk1.example.com").client.secure_client_port, Some(2283));
    let config = || fs::read_to_string(out.join("hosts/zk4.example.com/zoo.cfg")).unwrap();
    assert!(config().contains("httpHost=0.0.0.0"));
    setup(out, "--remote-metrics=false").unwrap();
    assert!(config().contains("httpHost=127.0.0.1"));
    fs::write(out.join("site.cfg"), "\nserver.9=a:1:2").unwrap();
    assert_refused(out, "", "line 2 sets server.9");
}

#[test]
fn edited_files_are_kept_with_and_without_checksums() {
    for has_checksums in [true, false] {
        let out = tempfile::tempdir().unwrap();
        let out = out.path();
        setup(out, THREE).unwrap();
        if !has_checksums {
            fs::remove_file(out.join("checksums.json")).unwrap();
        }
        let path = out.join(ZK1).join("zoo.cfg");
        let edited = fs::read_to_string(&path).unwrap() + "snapCount=5000\ntickTime=2500\n";
        fs::write(&path, &edited).unwrap();
        let report = setup(out, "--add zk4.example.com").unwrap();
        assert_eq!(report.matches("has been edited").count(), 1, "{report}");
        assert_eq!(fs::read_to_string(&path).unwrap(), edited);
        assert!(!fs::read_to_string(out.join("inventory")).unwrap().contains("oxkeeper_withheld"));
        assert_eq!(load(out, "zk2.example.com").quorum.ensemble.voters(), 4);
    }
}

/// Builds the stores of zk1 as `install.sh` does. Returns their directory and the number of warnings.
fn stores_over(out: &Path, installed: &Path) -> Result<(tempfile::TempDir, usize), SetupError> {
    let folder = tempfile::tempdir().unwrap();
    let mut stage = Directory::open(folder.path());
    let mut warnings = Warnings::new(false);
    stores::assemble(
        &mut stage,
        &"zk1.example.com".parse().unwrap(),
        &out.join(ZK1),
        installed,
        &mut warnings,
    )?;
    stage.commit()?;
    Ok((folder, warnings.lines().len()))
}

#[test]
fn each_step_of_a_rotation_works_with_the_one_before() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, THREE).unwrap();
    let (first, _) = stores_over(out, out).unwrap();
    let (mut installed, _) = stores_over(out, out).unwrap();
    let steps =
        [("start", "finish", 2, Some(0)), ("switch", "start", 2, Some(1)), ("finish", "switch", 1, None)];
    for (step, wrong_step, authorities, warnings_if_skipped) in steps {
        let words = format!("--rotate-ca {step}");
        setup(out, &words).unwrap();
        assert_unchanged(out, &words);
        assert_refused(out, &format!("--rotate-ca {wrong_step}"), "the next step");
        setup(out, &format!("--add {step}.example.com")).unwrap();
        assert_eq!(chain::read(&out.join("clients/ca.pem")).unwrap().len(), authorities);
        assert_eq!(stores_over(out, first.path()).ok().map(|(_, count)| count), warnings_if_skipped);
        let (next, warnings) = stores_over(out, installed.path()).unwrap();
        assert_eq!(warnings, 0);
        installed = next;
    }
    assert_eq!(contents(&out.join("ca")).len(), 2);
    let report = setup(out, "--renew zk1.example.com --within 900").unwrap();
    assert_eq!(report.matches("server.key").count(), 1, "{report}");
    assert_eq!(stores_over(out, installed.path()).unwrap().1, 0);
}

#[test]
fn an_unused_certificate_is_refused_only_while_a_host_waits() {
    let parent = tempfile::tempdir().unwrap();
    let out = &parent.path().join("ensemble");
    setup(out, "--csr --realm EXAMPLE.COM a.test b.test").unwrap();
    let save = |name: &str, pem: Vec<u8>| {
        let path = parent.path().join(name);
        fs::write(&path, pem).unwrap();
        path.display().to_string()
    };
    let [own, other] = ["OWN", "OTHER"]
        .map(|name| authority::CertificateAuthority::generate(Some(&name.parse().unwrap())).unwrap());
    let ca = save("ca", own.certificate_pem().unwrap());
    let unused = save("unused", other.certificate_pem().unwrap());
    let [first, second] = ["a.test", "b.test"].map(|host| {
        let pem = fs::read(out.join("hosts").join(host).join("server.key")).unwrap();
        save(
            host,
            own.issue(&[&host.parse().unwrap()], &PKey::private_key_from_pem(&pem).unwrap(), 9).unwrap(),
        )
    });
    assert_refused(out, &format!("--ca {ca} --import {first} {unused}"), "no certificate for a host");
    setup(out, &format!("--ca {ca} --import {first}")).unwrap();
    assert!(setup(out, &format!("--import {second} {unused}")).unwrap().starts_with("warning: "));
}

#[test]
fn a_sites_certificates_are_verified_before_they_replace_working_ones() {
    let parent = tempfile::tempdir().unwrap();
    let out = &parent.path().join("ensemble");
    let save = |name: &str, pem: Vec<u8>| {
        let path = parent.path().join(name);
        fs::write(&path, X509::from_pem(&pem).unwrap().to_der().unwrap()).unwrap();
        path.display().to_string()
    };
    let authorities = ["OLD", "NEW"]
        .map(|name| authority::CertificateAuthority::generate(Some(&name.parse().unwrap())).unwrap());
    let ca = |number: usize| format!("--ca {}", save("ca", authorities[number].certificate_pem().unwrap()));
    let import = |number: usize, key: &str, host: &str| {
        let key = PKey::private_key_from_pem(&fs::read(out.join(ZK1).join(key)).unwrap()).unwrap();
        assert_eq!(key.rsa().unwrap().size(), 256);
        format!(
            "--import {}",
            save("signed", authorities[number].issue(&[&host.parse().unwrap()], &key, 9).unwrap())
        )
    };
    let host = "zk1.example.com";
    setup(out, "--csr --key-type rsa2048 --realm EXAMPLE.COM zk1.example.com").unwrap();
    assert_unchanged(out, "");
    assert_refused(out, &import(0, "server.key", host), "--ca");
    setup(out, &format!("{} {}", ca(0), import(0, "server.key", host))).unwrap();

    setup(out, "--renew").unwrap();
    assert_unchanged(out, "--renew");
    stores_over(out, out).unwrap();
    assert_refused(out, &ca(0).replace("--ca", "--import"), "no certificate for a host");
    assert_refused(out, &import(1, "next.key", host), "does not lead to");
    let misnamed = import(0, "next.key", "other.example.com");
    assert_refused(out, &misnamed, "it is for");
    assert!(setup(out, &format!("--force {misnamed}")).unwrap().starts_with("warning: "));
    assert!(stores_over(out, out).is_err());

    assert_refused(out, &ca(1), "no longer be trusted");
    assert_refused(out, "--rotate-ca start", "--ca");
    setup(out, &format!("--rotate-ca start {}", ca(1))).unwrap();
    setup(out, "--rotate-ca switch").unwrap();
    assert_refused(out, "--rotate-ca finish", "no longer be trusted");
    let words = import(1, "next.key", host);
    setup(out, &words).unwrap();
    assert_unchanged(out, &words);
    setup(out, "--rotate-ca finish").unwrap();
    stores_over(out, out).unwrap();
}

#[test]
fn a_components_own_jaas_file_stays_in_effect() {
    let out = tempfile::tempdir().unwrap();
    setup(out.path(), THREE).unwrap();
    for (folder, variables, generated) in [
        ("zkfc", &["HADOOP_OPTS", "HDFS_ZKFC_OPTS"][..], "jaas.conf"),
        ("yarn", &["HADOOP_OPTS", "YARN_RESOURCEMANAGER_OPTS"], "jaas.conf"),
        ("kafka", &["KAFKA_OPTS"], "jaas.conf"),
        ("hbase", &["HBASE_OPTS", "HBASE_REGIONSERVER_OPTS"], "jaas.conf"),
        ("hbase", &["HBASE_OPTS"], "user-jaas.conf"),
    ] {
        let effective = |own: &str| {
            let script = format!(
                "hostname() {{ echo a; }}; {own}\n. ./env.sh; . ./env.sh; echo ${}",
                variables.join(" $")
            );
            let mut shell = Command::new("sh");
            shell.args(["-ec", &script]).current_dir(out.path().join("clients").join(folder));
            let flags = String::from_utf8(shell.output().unwrap().stdout).unwrap();
            flags.rsplit_once("login.config=").unwrap().1.split_whitespace().next().unwrap().to_owned()
        };
        assert_eq!(effective(""), format!("/etc/oxkeeper-clients/{folder}/{generated}"));
        for variable in variables {
            assert_eq!(effective(&format!("{variable}=-Djava.security.auth.login.config=own")), "own");
        }
    }
}

#[test]
fn the_policies_reserve_each_subtree_for_its_component() {
    for (preset, suffix) in [("standard", ""), ("mrs", "/hadoop.example.com@EXAMPLE.COM")] {
        let out = tempfile::tempdir().unwrap();
        fs::write(out.path().join("site.cfg"), "policy.kafka.all=sasl:broker").unwrap();
        setup(out.path(), &format!("--preset {preset} {THREE}")).unwrap();
        let access = AccessControl::new(&load(out.path(), "zk1.example.com").access);
        let providers = Providers { default_realm: Some("EXAMPLE.COM".into()), ..Providers::default() };
        let may = |user: &str, path: &str, bits: i32| {
            let identities = [Id::new("sasl", format!("{user}{suffix}").as_str())];
            let caller = AclCaller { providers: &providers, identities: &identities };
            let client = Client { caller, principal: None, required_schemes: None };
            !access.grants(&client).check(path, bits).is_refusal()
        };
        for (owner, path) in [
            ("hdfs", "/hadoop-ha"),
            ("yarn", "/rmstore"),
            ("yarn", "/yarn-leader-election"),
            ("hbase", "/hbase"),
            ("broker", "/kafka"),
        ] {
            assert!(may(owner, path, perms::CREATE) && !may("alice", path, perms::CREATE), "{preset} {path}");
            assert_eq!(may("alice", path, perms::READ), path != "/rmstore");
        }
        assert_eq!(may("mapred", "/rmstore", perms::WRITE), preset == "mrs");
        assert!(may("alice", "/zookeeper/config", perms::READ) && may("alice", "/other", perms::CREATE));
        assert!(
            !may("alice", "/zookeeper", perms::ADMIN) && !may("alice", "/zookeeper/quota/a", perms::CREATE)
        );
    }
}

#[test]
fn all_members_share_a_session_secret_that_is_never_replaced() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, THREE).unwrap();
    let original = out.join("session.secret");
    let secret = fs::read_to_string(&original).unwrap();
    assert_eq!((secret.len(), fs::metadata(&original).unwrap().permissions().mode() & 0o777), (65, 0o600));
    setup(out, "--add zk4.example.com").unwrap();
    assert_eq!(contents(out).values().filter(|content| content.as_slice() == secret.as_bytes()).count(), 5);
    assert_refused(out, "--session-secret=false", "first rotate");
    fs::remove_file(&original).unwrap();
    assert_refused(out, "", "the file is missing");
    fs::write(&original, "zookeeper\n").unwrap();
    setup(out, "--session-secret=false").unwrap();
    assert!(contents(out).keys().all(|path| !path.ends_with("session.secret")));
}

#[test]
fn an_earlier_directory_gets_policies_and_a_secret_only_on_request() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, &format!("--policies off --session-secret=false {THREE}")).unwrap();
    let plan = fs::read_to_string(out.join("setup.json")).unwrap();
    assert!(!plan.contains("policies") && !plan.contains("secret"), "{plan}");
    assert_unchanged(out, THREE);
    let read = |name: &str| fs::read_to_string(out.join(ZK1).join(name)).unwrap();
    assert!(!read("zoo.cfg").contains("policy.") && !read("zoo.cfg").contains("sessionSecret"));
    setup(out, "--policies report --session-secret").unwrap();
    assert!(read("zoo.cfg").contains("mode=report") && !read("zoo.cfg").contains("mode=enforce"));
    assert!(
        read("session.secret").starts_with("zookeeper\n") && read("install.sh").contains("session.secret")
    );
    assert_unchanged(out, "");
}

/// Returns a CA that has expired, with its certificate in PEM format.
fn expired_authority(
    name: &str,
    parent: Option<&rcgen::Issuer<'_, rcgen::KeyPair>>,
) -> (rcgen::Issuer<'static, rcgen::KeyPair>, String) {
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let key = rcgen::KeyPair::generate().unwrap();
    let signed = parent.map_or_else(|| params.self_signed(&key), |parent| params.signed_by(&key, parent));
    (rcgen::Issuer::new(params, key), signed.unwrap().pem())
}

#[test]
fn renewal_takes_the_expiry_of_authorities_into_account() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, THREE).unwrap();
    let (root, root_pem) = expired_authority("root", None);
    let (issuing, issuing_pem) = expired_authority("issuing", Some(&root));
    let key = rcgen::KeyPair::generate().unwrap();
    let own = rcgen::CertificateParams::default().signed_by(&key, &issuing).unwrap();
    fs::write(out.join(ZK1).join("server.key"), key.serialize_pem()).unwrap();
    fs::write(out.join(ZK1).join("server.crt"), own.pem() + &issuing_pem).unwrap();
    let report = setup(out, "--renew --within 60").unwrap();
    assert_eq!(report.matches("server.key").count(), 1, "{report}");

    fs::write(out.join("ca/ca.pem"), root_pem).unwrap();
    fs::write(out.join("ca/ca.key"), root.key().serialize_pem()).unwrap();
    assert_refused(out, "--renew", "authority has expired");
    for words in ["--rotate-ca start", "--rotate-ca switch", "--rotate-ca finish", "--renew"] {
        setup(out, words).unwrap();
    }
}

#[test]
fn a_lifetime_for_signing_requests_gets_a_warning() {
    let out = tempfile::tempdir().unwrap();
    for words in [&format!("--csr --days 365 {THREE}"), "--add zk4.example.com --days 365"] {
        assert!(setup(out.path(), words).unwrap().starts_with("warning: --days"), "{words}");
    }
    assert!(out.path().join("hosts/zk4.example.com/server.csr").exists());

    let out = tempfile::tempdir().unwrap();
    setup(out.path(), &format!("--days 500 {THREE}")).unwrap();
    assert!(!setup(out.path(), "--renew --days 400").unwrap().contains("warning"));
}

#[test]
fn the_sites_settings_are_checked_where_they_are_written() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, THREE).unwrap();
    fs::write(out.join("site.cfg"), "# Ours.\ntickTime=soon\n").unwrap();
    assert_refused(out, "", "/site.cfg:2: tickTime");
    fs::write(out.join("site.cfg"), "maxClientCnxn=7\njava.security.auth.login.config=/etc/own.conf\n")
        .unwrap();
    let report = setup(out, "").unwrap();
    assert!(report.matches("warning: ").count() == 1 && report.contains("maxClientCnxns"), "{report}");
    fs::write(out.join(ZK1).join("site.cfg"), "policy.hdfs.mode=on\n").unwrap();
    assert_refused(out, "", "zk1.example.com/site.cfg:1: policy.hdfs.mode");
    assert!(setup(out, "--force").unwrap().contains("policy.hdfs.mode"));
}

#[test]
fn members_may_be_only_one_stage_apart() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    setup(out, THREE).unwrap();
    fs::write(out.join(ZK1).join("site.cfg"), "portUnification=true\n").unwrap();
    setup(out, "").unwrap();
    fs::write(out.join(ZK1).join("site.cfg"), "portUnification=true\nsslQuorum=false\n").unwrap();
    assert_refused(out, "", "zk1.example.com and zk2.example.com would be more than one stage apart");
}

fn inventory(out: &Path) -> serde_json::Value {
    let text = fs::read_to_string(out.join("inventory")).unwrap();
    serde_json::from_str::<serde_json::Value>(&text[text.find('{').unwrap()..]).unwrap()["oxkeeper"].take()
}

#[test]
fn a_replacement_gets_a_new_id_and_is_meant_to_vote() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    let role = |host: &str| inventory(out)["hosts"][host]["oxkeeper_role"].clone();
    setup(out, "--reconfig --realm EXAMPLE.COM a.test b.test").unwrap();
    setup(out, "--add c.test --remove b.test").unwrap();
    assert!(!out.join("hosts/b.test").exists() && role("b.test").is_null());
    assert_eq!(inventory(out)["hosts"]["c.test"]["oxkeeper_id"], 3);
    assert_eq!(role("c.test"), "joining");
    assert!(setup(out, "--add c.test --remove b.test").unwrap().contains("Nothing changed."));
    setup(out, "--add d.test --observer").unwrap();
    assert_eq!(role("d.test"), "observer");
    assert_refused(out, "--remove a.test", "last voter");
    setup(out, "--promote c.test").unwrap();
    assert_eq!(role("c.test"), "voter");
}

#[test]
fn each_step_of_a_secrets_rotation_accepts_the_passwords_of_the_one_before() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path();
    let secrets = || {
        let text = fs::read_to_string(out.join(ZK1).join("session.secret")).unwrap();
        text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect::<Vec<_>>()
    };
    setup(out, THREE).unwrap();
    let first = secrets();
    for (step, wrong_step, state) in
        [("start", "finish", "started"), ("switch", "start", "switched"), ("finish", "switch", "idle")]
    {
        let before = secrets();
        setup(out, &format!("--rotate-secret {step}")).unwrap();
        assert!(secrets().contains(&before[0]) && before.contains(&secrets()[0]), "{step}");
        assert_eq!(inventory(out)["vars"]["oxkeeper_state"]["secret"], state);
        assert_unchanged(out, &format!("--rotate-secret {step}"));
        assert_refused(out, &format!("--rotate-secret {wrong_step}"), "the next step");
    }
    assert!(secrets().len() == 1 && secrets() != first);
    fs::write(out.join("session.secret"), format!("zookeeper\n{}\n", first[0])).unwrap();
    assert_refused(out, "--rotate-secret finish", "several secrets");
}

//! The warnings of `oxkeeper check` about certificates that are valid, but would keep some clients or members
//! from connecting.
//!
//! These are the same warnings that the server logs at startup. Problems that prevent startup are not handled
//! here, because `check` has already reported them as errors.

use std::path::Path;

use crate::config::report::KeyReport;
use crate::config::settings::{Settings, TlsSide};
use crate::config::{ConfigLocation, LoadedConfig};
use crate::tls::material::Material;
use crate::tls::notice::{NoticeSubject, TlsNotice};
use crate::tls::quorum::QuorumTls;

/// Adds the warnings about the key and trust stores of the TLS ports.
pub(crate) fn check(loaded: &mut LoadedConfig) {
    let Some(settings) = &loaded.settings else { return };
    let mut reported = Vec::new();
    for (prefix, notice) in notices(settings) {
        if !reported.contains(&notice) {
            let (location, key) = key_for_notice(&loaded.keys, prefix, &notice.subject());
            let text = notice.text_under(&key);
            match notice {
                TlsNotice::MissingList(_) | TlsNotice::MembersNeedRoot(_) => {
                    loaded.findings.error(&location, &key, text, "")
                }
                TlsNotice::Warning(_) | TlsNotice::DroppedRoot(_) => {
                    loaded.findings.warn(&location, &key, text, "")
                }
            }
            reported.push(notice);
        }
    }
}

/// Returns each warning together with the prefix of the configuration keys that it concerns.
fn notices(settings: &Settings) -> Vec<(&'static str, TlsNotice)> {
    let client = &settings.client;
    let mut found = Vec::new();
    if client.secure_client_port.is_some() || client.port_unification {
        found.extend(notices_of_side(&settings.tls.client, "ssl."));
    }
    if let Ok(Some((_, notices))) = QuorumTls::load(settings) {
        found.extend(notices.into_iter().map(|notice| ("ssl.quorum.", notice)));
    }
    found
}

fn notices_of_side(side: &TlsSide, prefix: &'static str) -> Vec<(&'static str, TlsNotice)> {
    let notices = Material::load(side, prefix).map(|material| material.notices).unwrap_or_default();
    notices.into_iter().map(|notice| (prefix, notice)).collect()
}

/// Returns the location and name of the configuration key that a warning is reported against.
///
/// This is the key that the subject names, or whose value is the subject's absolute path. If there is no such key,
/// it is the `keyStore.location` key with the given prefix.
fn key_for_notice(keys: &[KeyReport], prefix: &str, subject: &NoticeSubject) -> (ConfigLocation, String) {
    let of_side = || keys.iter().filter(|key| key.key.starts_with(prefix));
    let named = match subject {
        NoticeSubject::File(file) => {
            of_side().find(|key| file.is_absolute() && Path::new(&key.value) == file)
        }
        NoticeSubject::Setting(name) => keys.iter().find(|key| key.key == *name),
    };
    let store = || of_side().find(|key| key.key.ends_with("keyStore.location"));
    match named.or_else(store) {
        Some(key) => (ConfigLocation { source: key.source.clone(), line: key.line }, key.key.clone()),
        None => (ConfigLocation::whole("start"), String::new()),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;
    use crate::host::configuration::ConfigArgs;

    #[test]
    fn a_notice_is_reported_at_the_key_of_its_subject() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("zoo.cfg");
        let zoo = "dataDir=/d\nclientPort=2181\nssl.keyStore.location=/tls/store\n\
                   ssl.trustStore.location=/tls/store.trusted\nssl.crlPath=/tls/lists\n";
        fs::write(&file, zoo).unwrap();
        let loaded = ConfigArgs { config: vec![file.into()], property: Vec::new() }.load();
        for (subject, expected) in [
            (NoticeSubject::File("/tls/store.trusted".into()), "ssl.trustStore.location"),
            (NoticeSubject::Setting("ssl.crlPath".to_owned()), "ssl.crlPath"),
            (NoticeSubject::Setting("ssl.keyStore".to_owned()), "ssl.keyStore.location"),
        ] {
            assert_eq!(key_for_notice(&loaded.keys, "ssl.", &subject).1, expected);
        }
    }

    /// Uses certificates like those in ZooKeeper's own guide: each has its host name as the common name, and
    /// every server trusts all of them.
    #[test]
    fn certificate_name_mismatch_warns_and_suggests_allowed_names() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let mut trusted = String::new();
        for name in ["zk1.example", "zk2.example", "zk3.example"] {
            let mut params = CertificateParams::new(Vec::new()).unwrap();
            params.distinguished_name.push(DnType::CommonName, name);
            let key = KeyPair::generate().unwrap();
            let pem = params.self_signed(&key).unwrap().pem();
            trusted += &pem;
            fs::write(dir.join(format!("{name}.pem")), pem + &key.serialize_pem()).unwrap();
        }
        fs::write(dir.join("all.pem"), trusted).unwrap();
        fs::create_dir(dir.join("data")).unwrap();
        fs::write(dir.join("data/myid"), "1").unwrap();
        let at = dir.display();
        let warnings = |hosts: [&str; 3], more: &str| {
            let lines: String =
                (1..).zip(hosts).map(|(id, host)| format!("server.{id}={host}:1:2\n")).collect();
            let zoo = format!(
                "dataDir={at}/data\nclientPort=2181\nsslQuorum=true\nssl.quorum.keyStore.location={at}/zk1.example.pem\n\
                 ssl.quorum.trustStore.location={at}/all.pem\ninitLimit=5\nsyncLimit=2\n{lines}{more}"
            );
            fs::write(dir.join("zoo.cfg"), zoo).unwrap();
            let mut loaded =
                ConfigArgs { config: vec![dir.join("zoo.cfg").into()], property: Vec::new() }.load();
            assert!(loaded.settings.is_some(), "{:?}", loaded.findings);
            check(&mut loaded);
            let reported = loaded.findings.iter().map(ToString::to_string);
            reported.filter(|text| text.contains("ssl.quorum")).collect::<Vec<_>>()
        };
        assert_eq!(warnings(["zk1.example", "zk2.example", "zk3.example"], ""), Vec::<String>::new());
        let line = "ssl.quorum.allowedNames=zk1.example,zk2.example,zk3.example";
        let reported = warnings(["zk1", "zk2", "zk3"], "");
        assert!(
            reported.len() == 1 && reported[0].contains("zoo.cfg:4") && reported[0].ends_with(line),
            "{reported:?}"
        );
        assert_eq!(
            warnings(["zk1", "zk2", "zk3"], line),
            Vec::<String>::new(),
            "the suggested line removes the warning"
        );
    }
}

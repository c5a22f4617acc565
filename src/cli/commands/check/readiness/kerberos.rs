//! Finds Kerberos settings that Java reads, but the system's library does not.

use std::path::Path;

use super::action::{Readiness, Urgency};
use super::process::JavaProcess;
use crate::config::finding::clip;
use crate::config::{Settings, keys};
use crate::kerberos::krb5_conf::{DEFAULT_PATH, Krb5Conf};

pub(super) fn check(settings: &Settings, process: Option<&JavaProcess>, report: &mut Readiness) {
    let sasl = &settings.quorum.sasl;
    let learner =
        settings.jaas.as_ref().and_then(|jaas| jaas.section(&sasl.learner_login_context)?.kerberos());
    let needs_kdc = sasl.learner_require && learner.is_some();
    if needs_kdc {
        check_kdcs(&Krb5Conf::of_process(), report);
    }
    if let Some(process) = process
        && (needs_kdc || settings.accepts_kerberos())
        && settings.auth.krb5_conf.is_none()
    {
        check_file_of_jdk(process, report);
    }
}

fn check_file_of_jdk(process: &JavaProcess, report: &mut Readiness) {
    let key = keys::KRB5_CONF.entry();
    let Some(file) = process.krb5_conf_of_jdk() else { return };
    if !process.properties.contains_key(key.property) && !process.is_same(&file, Path::new(DEFAULT_PATH)) {
        let problem =
            format!("ZooKeeper reads the krb5.conf of its JDK, but Oxkeeper would read {DEFAULT_PATH}");
        let remedy = "add this line, and move that file before you remove or upgrade the JDK";
        report.add("krb5-conf", Urgency::Required, problem, remedy).line(key.id(), &file.to_string_lossy());
    }
}

/// libkrb5 takes everything after the colon for the port.
fn check_kdcs(conf: &Krb5Conf, report: &mut Readiness) {
    let has_text_after_port =
        |kdc: &&str| kdc.split_once([' ', '\t', '#']).is_some_and(|(address, _)| address.contains(':'));
    for realm in conf.realms() {
        let path = ["realms", realm, "kdc"];
        let Some(kdc) = conf.all(&path).find(has_text_after_port) else { continue };
        let urgency = if conf.default_realm() == Some(realm) { Urgency::Required } else { Urgency::Advised };
        let problem =
            format!("with `kdc = {}` in krb5.conf, this member would get no ticket of {realm}", clip(kdc));
        report.add("krb5-conf", urgency, problem, "give each address and each comment a line of its own");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_comment_after_a_port_needs_an_action() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (kdc, is_ready) in
            [("a:88", true), ("a # see: b", true), ("[::1]:88", true), ("a:88 # main", false)]
        {
            let text = format!("[libdefaults]\ndefault_realm = R\n[realms]\nR = {{\nkdc = {kdc}\n}}\n");
            std::fs::write(&file, text).unwrap();
            let mut report = Readiness::default();
            check_kdcs(&Krb5Conf::read(&[file.path().to_owned()]), &mut report);
            assert_eq!(report.ready, is_ready, "{kdc}");
        }
    }
}

//! Finds Kerberos settings that Java reads, but the system's library does not.

use std::collections::BTreeMap;
use std::path::Path;

use super::action::{Readiness, Urgency};
use super::process::JavaProcess;
use crate::config::finding::clip;
use crate::config::{Settings, keys};
use crate::kerberos::keytab::{self, KeytabEntry, enctype_name};
use crate::kerberos::krb5_conf::{DEFAULT_PATH, Krb5Conf};
use crate::kerberos::krb5_ffi::enctypes::EnctypeList;

/// The encryption types that Java can decrypt, the strongest first.
const JAVA_TYPES: [i32; 6] = [20, 19, 18, 17, 16, 23];

pub(super) fn check(settings: &Settings, process: Option<&JavaProcess>, report: &mut Readiness) {
    let sasl = &settings.quorum.sasl;
    let learner =
        settings.jaas.as_ref().and_then(|jaas| jaas.section(&sasl.learner_login_context)?.kerberos());
    let needs_kdc = sasl.learner_require && learner.is_some();
    if needs_kdc {
        check_kdcs(&Krb5Conf::of_process(), report);
    }
    if needs_kdc || settings.accepts_kerberos() {
        if let Some(permitted) = EnctypeList::Permitted.types() {
            check_key_types(settings, &Krb5Conf::of_process(), &permitted, report);
        }
        report.skip("Kerberos logins, which need the KDC: run oxkeeper doctor keytab --config ZOO_CFG");
    }
    if let Some(process) = process
        && (needs_kdc || settings.accepts_kerberos())
        && settings.auth.krb5_conf.is_none()
    {
        check_file_of_jdk(process, report);
    }
}

/// Java decrypts a ticket with any key in the keytab, and applies `permitted_enctypes` only to the session key. libkrb5
/// applies that list to the ticket too.
fn check_key_types(settings: &Settings, conf: &Krb5Conf, permitted: &[i32], report: &mut Readiness) {
    let sasl = &settings.quorum.sasl;
    let members = sasl.enable.then_some(&sasl.server_login_context);
    for name in [&settings.auth.sasl_serverconfig].into_iter().chain(members) {
        let Some(login) = settings.jaas.as_ref().and_then(|jaas| jaas.section(name)?.kerberos()) else {
            continue;
        };
        let Some((file, principal)) = login.keytab.zip(login.principal) else { continue };
        // An unreadable keytab has already been reported as an error.
        let Ok(keys) = keytab::read(&file) else { continue };
        let service = principal.split(['/', '@']).next().unwrap_or_default();
        let own =
            keys.entries.iter().filter(|key| service == "*" || key.primary().eq_ignore_ascii_case(service));
        let findings = current_types(own).filter_map(|held| refused_types(&held, permitted));
        let Some((urgency, refused)) = findings.min_by_key(|(urgency, _)| *urgency != Urgency::Required)
        else {
            continue;
        };
        let names = refused.into_iter().map(enctype_name).collect::<Vec<_>>().join(" ");
        let cause = match conf.first(&["libdefaults", EnctypeList::Permitted.setting()]) {
            Some(list) => format!("`permitted_enctypes = {}` in krb5.conf", clip(list)),
            None => "the encryption types that libkrb5 permits by default".to_owned(),
        };
        let problem = format!(
            "with {cause}, Oxkeeper would refuse tickets for the keys {names} of section {name} in {}, which ZooKeeper \
             can accept",
            file.display()
        );
        let remedy = "add these types to permitted_enctypes, unless oxkeeper doctor keytab shows that the KDC uses \
                      another; replace RC4 or DES3 keys with AES keys instead";
        report.add("krb5-enctypes", urgency, problem, remedy);
    }
}

/// Returns for each principal the types of its newest keys, with which new tickets are encrypted, in the keytab's order.
fn current_types<'a>(keys: impl Iterator<Item = &'a KeytabEntry>) -> impl Iterator<Item = Vec<i32>> {
    let mut by_principal: BTreeMap<_, BTreeMap<u32, Vec<i32>>> = BTreeMap::new();
    for key in keys {
        by_principal
            .entry((&key.name, &key.realm))
            .or_default()
            .entry(key.kvno)
            .or_default()
            .push(key.enctype);
    }
    by_principal.into_values().filter_map(|versions| versions.into_values().next_back())
}

/// Returns the types among `held` that are not permitted, and that a KDC would prefer to all that are. Active Directory
/// takes the strongest type. MIT's KDC takes the principal's first key, which `ktadd` also writes first.
fn refused_types(held: &[i32], permitted: &[i32]) -> Option<(Urgency, Vec<i32>)> {
    let strongest = JAVA_TYPES.into_iter().filter(|enctype| held.contains(enctype));
    let mut refused: Vec<i32> = strongest.take_while(|enctype| !permitted.contains(enctype)).collect();
    let is_refused_too =
        |first: &&i32| JAVA_TYPES.contains(first) && !permitted.contains(first) && !refused.contains(first);
    let first = held.first().filter(is_refused_too);
    refused.extend(first);
    let has_usable_key = held.iter().any(|enctype| permitted.contains(enctype));
    (!refused.is_empty())
        .then_some((if has_usable_key { Urgency::Advised } else { Urgency::Required }, refused))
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

    #[test]
    fn only_a_forbidden_key_that_the_kdc_may_prefer_needs_an_action() {
        assert_eq!(refused_types(&[18, 20], &[18]), Some((Urgency::Advised, vec![20])));
        assert_eq!(refused_types(&[18, 17, 23], &[23]), Some((Urgency::Advised, vec![18, 17])));
        assert_eq!(refused_types(&[23], &[18, 17]), Some((Urgency::Required, vec![23])));
        assert_eq!(refused_types(&[18, 17, 16, 23, 26], &[18]), None);
        assert_eq!(refused_types(&[17, 18], &[18]), Some((Urgency::Advised, vec![17])));
        assert_eq!(refused_types(&[], &[18]), None);
    }
}

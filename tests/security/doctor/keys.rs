//! Faults in keytabs, mostly a keytab that no longer matches the KDC.

use std::fs;
use std::path::{Path, PathBuf};

use crate::doctor::realm::modified_krb5_conf;
use crate::doctor::report::{DoctorReport, doctor};
use crate::need;
use crate::support::kdc::Realm;

const SERVICE: &str = "zookeeper/localhost";

fn diagnose(realm: &Realm, keytab: &Path) -> DoctorReport {
    doctor(&realm.env(), &["keytab", keytab.to_str().unwrap()])
}

fn healthy_keytab(realm: &Realm, principal: &str) -> PathBuf {
    let keytab = realm.keytab(&[principal]).unwrap();
    diagnose(realm, &keytab).assert_healthy();
    keytab
}

/// Case 3: the KDC has a different key with the same version number, as happens when an account is deleted
/// and recreated.
#[test]
fn a_different_key_with_the_same_version_number() {
    let realm = need!("doctor: wrong key", Realm::start("ZK.TEST"));
    let keytab = healthy_keytab(&realm, SERVICE);
    realm.kadmin(&format!("delprinc -force {SERVICE}")).unwrap();
    realm.principals(&[SERVICE]).unwrap();
    diagnose(&realm, &keytab).assert_finding(
        "3",
        "KRB_WRONG_KEY",
        &format!("ktadd -norandkey -k {}", keytab.display()),
    );
}

/// Case 4: "Specified version of key is not available".
#[test]
fn a_key_version_that_the_keytab_lacks() {
    let realm = need!("doctor: key number", Realm::start("ZK.TEST"));
    let keytab = healthy_keytab(&realm, SERVICE);
    realm.bump_key(SERVICE).unwrap();
    let diagnosis = diagnose(&realm, &keytab);
    diagnosis.assert_no_finding("KRB_WRONG_KEY").assert_finding("4", "KRB_NO_KEY", "ktadd -norandkey");
    realm.export(SERVICE, &keytab).unwrap();
    diagnose(&realm, &keytab).assert_healthy();
}

/// Active Directory issues tickets for an account's service principal names, but only the account itself can
/// log in. Doctor must not report that as a fault.
#[test]
fn a_service_name_that_cannot_log_in_is_not_reported() {
    let realm = need!("doctor: names of an account", Realm::start("ZK.TEST"));
    let keytab = healthy_keytab(&realm, "ZK1$");
    realm.share_keys("ZK1$", &[SERVICE]).unwrap();
    realm.export(SERVICE, &keytab).unwrap();
    realm.kadmin(&format!("delprinc -force {SERVICE}")).unwrap();
    let diagnosis = diagnose(&realm, &keytab);
    diagnosis.assert_healthy();
    assert!(
        diagnosis.text().contains("a service principal name of the account ZK1$@ZK.TEST"),
        "{}",
        diagnosis.text()
    );
}

/// Case 5: "KDC has no support for encryption type".
#[test]
fn no_common_encryption_type() {
    let realm = need!("doctor: encryption types", Realm::start("ZK.TEST"));
    realm.kadmin("addprinc -randkey -e aes128-cts-hmac-sha1-96:normal zookeeper/old").unwrap();
    let keytab = healthy_keytab(&realm, "zookeeper/old");
    let conf = modified_krb5_conf(&realm, "aes256.conf", |t| {
        t.replace("[libdefaults]\n", "[libdefaults]\n  permitted_enctypes = aes256-cts-hmac-sha1-96\n")
    });
    let diagnosis =
        doctor(&realm.env(), &["keytab", keytab.to_str().unwrap(), "--krb5-conf", conf.to_str().unwrap()]);
    diagnosis.assert_finding("5", "KRB_ENCTYPE", "permitted_enctypes = aes128-cts-hmac-sha1-96");
    assert!(diagnosis.text().contains("common: none"), "{}", diagnosis.text());
}

/// Case 6: "Pre-authentication information was invalid".
#[test]
fn a_password_that_was_changed_after_the_export() {
    let realm = need!("doctor: stale keytab", Realm::start("ZK.TEST"));
    realm.kadmin("addprinc -randkey +requires_preauth alice").unwrap();
    let keytab = healthy_keytab(&realm, "alice");
    realm.user("alice", "another password").unwrap();
    diagnose(&realm, &keytab).assert_finding("6", "DOC_KEYTAB_STALE", "ktadd -norandkey");
}

/// Case 7: "Password has expired".
#[test]
fn keys_that_expire() {
    let realm = need!("doctor: expiry", Realm::start("ZK.TEST"));
    let keytab = healthy_keytab(&realm, "alice");
    realm.kadmin("modprinc -pwexpire \"5 days\" alice").unwrap();
    diagnose(&realm, &keytab).assert_finding("7", "DOC_KEY_EXPIRES", "Machine-Machine");
    realm.kadmin("modprinc -pwexpire yesterday alice").unwrap();
    diagnose(&realm, &keytab).assert_finding(
        "7",
        "DOC_KEY_EXPIRED",
        "modprinc -pwexpire never alice@ZK.TEST",
    );
}

/// Case 8: "Client not found in Kerberos database".
#[test]
fn a_principal_that_the_kdc_does_not_know() {
    let realm = need!("doctor: unknown principal", Realm::start("ZK.TEST"));
    let keytab = healthy_keytab(&realm, "Alice");
    realm.kadmin("delprinc -force Alice").unwrap();
    diagnose(&realm, &keytab).assert_finding("8", "DOC_PRINCIPAL_UNKNOWN", "addprinc -randkey Alice@ZK.TEST");
    realm.principals(&["alice"]).unwrap();
    diagnose(&realm, &keytab).assert_finding("8", "DOC_PRINCIPAL_UNKNOWN", "use alice@ZK.TEST");
}

/// Case 21: the keytab is missing, truncated, or has no key for the principal.
#[test]
fn a_keytab_that_cannot_be_used() {
    let realm = need!("doctor: unusable keytab", Realm::start("ZK.TEST"));
    let keytab = healthy_keytab(&realm, SERVICE);
    diagnose(&realm, Path::new("~/zk.keytab")).assert_finding("21", "KRB_KEYTAB", "$HOME/zk.keytab");
    diagnose(&realm, &realm.path("nowhere")).assert_finding("21", "KRB_KEYTAB", "klist -kte");
    let wanted = ["keytab", keytab.to_str().unwrap(), "--principal", "zookeeper/localhots"];
    doctor(&realm.env(), &wanted).assert_finding(
        "21",
        "KRB_KEYTAB",
        "use principal zookeeper/localhost@ZK.TEST",
    );
    let cut = realm.path("cut.keytab");
    fs::write(&cut, fs::read(&keytab).unwrap().get(..40).unwrap()).unwrap();
    diagnose(&realm, &cut).assert_finding("21", "KRB_KEYTAB", "klist -kte");
}

/// Case 18: the principal has a host name that no client would request.
#[test]
fn hosts_in_upper_case_or_not_replaced() {
    let realm = need!("doctor: host names", Realm::start("ZK.TEST"));
    healthy_keytab(&realm, "zookeeper/zk1.example.com");
    let upper = realm.keytab(&["zookeeper/ZK1.example.com"]).unwrap();
    diagnose(&realm, &upper).assert_finding("18", "DOC_HOST_NAME", "zookeeper/zk1.example.com");
    let host = realm.keytab(&["zookeeper/_HOST"]).unwrap();
    diagnose(&realm, &host).assert_finding("18", "DOC_HOST_NAME", "hostname -f");
}

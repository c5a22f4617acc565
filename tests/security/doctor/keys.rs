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

#[test]
fn one_run_causes_at_most_one_rejected_login() {
    let realm = need!("doctor: several stale keys", Realm::start("ZK.TEST"));
    let names = [SERVICE, "HTTP/localhost", "alice"];
    let keytab = realm.keytab(&names).unwrap();
    for name in names {
        realm.kadmin(&format!("modprinc +requires_preauth {name}")).unwrap();
        realm.bump_key(name).unwrap();
    }
    diagnose(&realm, &keytab).assert_finding("6", "DOC_KEYTAB_STALE", "ktadd -norandkey");
    assert_eq!(realm.kdc_log().matches("PREAUTH_FAILED").count(), 1);
}

#[test]
fn a_key_that_authenticates_but_does_not_decrypt_tickets() {
    let realm = need!("doctor: type of the tickets", Realm::start("ZK.TEST"));
    realm
        .kadmin(&format!("addprinc -pw unchanged -e aes128-cts:normal +requires_preauth {SERVICE}"))
        .unwrap();
    let keytab = healthy_keytab(&realm, SERVICE);
    realm.kadmin(&format!("cpw -pw unchanged -e aes256-cts:normal,aes128-cts:normal {SERVICE}")).unwrap();
    diagnose(&realm, &keytab).assert_finding("4", "KRB_NO_KEY", "msDS-SupportedEncryptionTypes");
    realm.kadmin(&format!("cpw -pw unchanged -e aes256-cts:normal {SERVICE}")).unwrap();
    diagnose(&realm, &keytab).assert_finding("4", "KRB_NO_KEY", "ktadd -norandkey");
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

#[test]
fn the_lists_of_encryption_types_are_those_of_the_library() {
    let realm = need!("doctor: lists of encryption types", Realm::start("ZK.TEST"));
    realm.kadmin("addprinc -randkey -e aes128-cts-hmac-sha1-96:normal zookeeper/old").unwrap();
    let keytab = healthy_keytab(&realm, "zookeeper/old");
    let diagnose = |line: &str, args: &[&str]| {
        let conf = modified_krb5_conf(&realm, "types.conf", |t| {
            t.replace("[libdefaults]\n", &format!("[libdefaults]\n  {line}\n"))
        });
        doctor(&realm.env(), &[args, &["--krb5-conf", conf.to_str().unwrap()]].concat())
    };
    let default = diagnose("permitted_enctypes = DEFAULT -aes -camellia", &["kerberos"]);
    assert!(default.text().contains("arcfour-hmac"), "{}", default.text());
    diagnose("default_tgs_enctypes = unheard-of", &["kerberos"]).assert_finding(
        "5",
        "KRB_ENCTYPE",
        "default_tgs_enctypes",
    );
    diagnose("default_tkt_enctypes = aes256-cts", &["keytab", keytab.to_str().unwrap()]).assert_finding(
        "5",
        "KRB_ENCTYPE",
        "default_tkt_enctypes = aes128-cts-hmac-sha1-96",
    );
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
    realm.kadmin("modprinc +requires_preauth alice").unwrap();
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

#[test]
fn a_principal_without_preauthentication_does_not_fail_the_test_of_another() {
    let realm = need!("doctor: mixed pre-authentication", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["HTTP/localhost", SERVICE, "zz/localhost"]).unwrap();
    for change in ["+requires_preauth zookeeper", "-requires_preauth HTTP", "-requires_preauth zz"] {
        realm.kadmin(&format!("modprinc {change}/localhost")).unwrap();
    }
    diagnose(&realm, &keytab).assert_healthy();
}

#[test]
fn a_client_principal_is_not_tested_as_a_service() {
    let realm = need!("doctor: a client with an instance", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["etl/Prod"]).unwrap();
    let jaas = realm.path("jaas.conf");
    let options = format!("useKeyTab=true keyTab=\"{}\" principal=\"etl/Prod@ZK.TEST\"", keytab.display());
    fs::write(
        &jaas,
        format!("Client {{ com.sun.security.auth.module.Krb5LoginModule required {options}; }};"),
    )
    .unwrap();
    doctor(&realm.env(), &["jaas", jaas.to_str().unwrap()]).assert_healthy();
}

#[test]
fn doctor_client_says_why_the_keytab_yields_no_ticket() {
    let realm = need!("doctor: a deleted service", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&[SERVICE]).unwrap();
    realm.kadmin(&format!("delprinc -force {SERVICE}")).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("localhost:{}", listener.local_addr().unwrap().port());
    let report = doctor(&realm.env(), &["client", &server, "--keytab", keytab.to_str().unwrap()]);
    assert!(report.text().contains("cannot authenticate"), "{}", report.text());
}

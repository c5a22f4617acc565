//! Faults in JAAS files and in the rules that map principals to ids.

use std::path::PathBuf;

use crate::doctor::report::{DoctorReport, doctor};
use crate::need;
use crate::support::kdc::Realm;
use crate::support::skip::Missing;

const SUN: &str = "com.sun.security.auth.module.Krb5LoginModule required";

struct Files {
    realm: Realm,
    keytab: PathBuf,
}

impl Files {
    fn new() -> Result<Files, Missing> {
        let realm = Realm::start("ZK.TEST")?;
        let keytab = realm.keytab(&["alice", "zookeeper/localhost", "zookeeper"]).unwrap();
        Ok(Files { realm, keytab })
    }

    /// Writes `text` as a JAAS file, with `KEYTAB` replaced by the keytab options, and runs `doctor jaas` on
    /// it.
    fn diagnose(&self, text: &str, args: &[&str]) -> DoctorReport {
        let path = self.realm.path("jaas.conf");
        let text = text.replace("KEYTAB", &format!("useKeyTab=true keyTab=\"{}\"", self.keytab.display()));
        std::fs::write(&path, text).unwrap();
        doctor(&self.realm.env(), &[&["jaas", path.to_str().unwrap()], args].concat())
    }
}

/// Case 11: "No JAAS configuration section named 'Client'".
#[test]
fn a_section_that_is_missing_or_misnamed() {
    let files = need!("doctor: JAAS section", Files::new());
    let of = |name: &str| format!("{name} {{ {SUN} KEYTAB principal=\"alice@ZK.TEST\"; }};");
    files.diagnose(&of("Client"), &[]).assert_healthy();
    files.diagnose(&of("client"), &[]).assert_finding(
        "11",
        "DOC_JAAS_SECTION",
        "rename the section client to Client",
    );
    files.diagnose(&of("KafkaClient"), &[]).assert_finding(
        "11",
        "DOC_JAAS_SECTION",
        "add the section Client",
    );
    files.diagnose(&of("Client"), &["--section", "ZKClient"]).assert_finding(
        "11",
        "DOC_JAAS_SECTION",
        "ZKClient",
    );
}

/// Case 12: "Could not renew TGT due to problem running shell command".
#[test]
fn a_ticket_cache_that_java_renews_with_kinit() {
    let files = need!("doctor: ticket cache", Files::new());
    let text = format!("Client {{ {SUN} useTicketCache=true renewTGT=true principal=\"alice@ZK.TEST\"; }};");
    files.diagnose(&text, &[]).assert_finding("12", "DOC_JAAS_KINIT", "useTicketCache=false useKeyTab=true");
}

/// Case 15: a `Server` section that leaves the server without working SASL.
#[test]
fn unusable_server_sections() {
    let files = need!("doctor: server section", Files::new());
    let of = |options: &str| format!("Server {{ {SUN} storeKey=true {options}; }};");
    files.diagnose(&of("KEYTAB principal=\"zookeeper/localhost@ZK.TEST\""), &[]).assert_healthy();
    let diagnosis = files.diagnose(&of("KEYTAB principal=\"zookeeper@ZK.TEST\""), &[]);
    diagnosis.assert_finding("15", "DOC_SERVER_NO_HOST", "addprinc -randkey zookeeper/<host>@ZK.TEST");
    let diagnosis = files.diagnose(&of("useTicketCache=true principal=\"zookeeper/localhost@ZK.TEST\""), &[]);
    diagnosis.assert_finding("15", "DOC_JAAS_KEYTAB", "useKeyTab=true");
    let diagnosis = files.diagnose(&of("KEYTAB"), &[]);
    diagnosis.assert_finding("15", "DOC_JAAS_PRINCIPAL", "principal=\"alice@ZK.TEST\"");
}

/// Case 21, which Java reports as "Unable to obtain password from user".
#[test]
fn sections_whose_keytab_has_another_principal() {
    let files = need!("doctor: keytab of a section", Files::new());
    let diagnosis = files.diagnose(&format!("Client {{ {SUN} KEYTAB principal=\"allice@ZK.TEST\"; }};"), &[]);
    diagnosis.assert_finding("21", "KRB_KEYTAB", "use principal alice@ZK.TEST");
}

/// Case 24: IBM's Java needs a different login module from other JDKs.
#[test]
fn ibms_java_with_another_vendors_section() {
    let files = need!("doctor: IBM's Java", Files::new());
    let sun = format!("Client {{ {SUN} KEYTAB principal=\"alice@ZK.TEST\"; }};");
    files.diagnose(&sun, &[]).assert_healthy();
    let diagnosis = files.diagnose(&sun, &["--vendor", "ibm"]);
    diagnosis.assert_finding("24", "DOC_JAAS_IBM", "section printed at the end of the doctor report");
    let section = diagnosis.json["paste"].to_string();
    for part in ["com.ibm.security.auth.module.Krb5LoginModule", "credsType=both", "alice@ZK.TEST"] {
        assert!(section.contains(part), "{section}");
    }
    let lines: Vec<&str> =
        diagnosis.json["paste"].as_array().unwrap().iter().filter_map(|l| l.as_str()).collect();
    files.diagnose(&lines.join("\n"), &["--vendor", "ibm"]).assert_healthy();
    files.diagnose(&lines.join("\n"), &[]).assert_finding(
        "24",
        "DOC_JAAS_SUN",
        "section printed at the end of the doctor report",
    );
}

/// Case 19: "No rules applied to user@OTHER.REALM".
#[test]
fn principals_that_no_rule_maps() {
    let realm = need!("doctor: rules", Realm::start("ZK.TEST"));
    let env = realm.env();
    doctor(&env, &["map", "hdfs/hadoop.zk.test@ZK.TEST"]).assert_healthy();
    // This alone is not a fault: ZooKeeper logs "No rules applied" and continues with the full principal as
    // the id.
    let other = doctor(&env, &["map", "hdfs@OTHER.REALM"]);
    other.assert_healthy();
    assert!(other.text().contains("sasl:hdfs@OTHER.REALM"), "{}", other.text());
    let mapped = |property: &str| doctor(&env, &["map", "hdfs@OTHER.REALM", "-D", property]);
    let remedy = "kerberos.allowedRealms=ZK.TEST,OTHER.REALM";
    mapped("zookeeper.kerberos.allowedRealms=ZK.TEST").assert_finding("19", "NAME_REALM", remedy);
    // The suggested remedy must actually fix the problem.
    mapped(&format!("zookeeper.{remedy}")).assert_healthy();
    let made_super = ["-D", "zookeeper.security.auth_to_local=RULE:[1:$1]s/.*/super/"];
    let bare = ["-D", "zookeeper.kerberos.removeRealmFromPrincipal=true"];
    let diagnosis = doctor(&env, &[&["map", "hdfs@ZK.TEST"][..], &made_super, &bare].concat());
    diagnosis.assert_finding("19", "NAME_NO_RULE", "correct the rule");
    doctor(&env, &["map", "a/b/c@ZK.TEST"]).assert_finding("19", "NAME_SHAPE", "one or two components");
}

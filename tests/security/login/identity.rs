//! Checks that a Java client gets the same SASL identity, and the same ACL decisions, from Oxkeeper and from
//! ZooKeeper.

use std::time::Duration;

use crate::login::site::{Site, start};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::server::{Kind, Server, Spec};
use crate::support::{java, process};

const SCRIPT: &str = "whoami
create /mine data auth:ignored:cdrwa
getAcl /mine
create /yours data sasl:bob@ELSEWHERE:r,sasl:hdfs:cdrwa
getAcl /yours
get /yours
create /bare data sasl:bob:cdrwa
create /three data sasl:a/b/c@R:r
create /none data sasl::r
getAcl /none
quit
";

/// Runs `SCRIPT` in ZooKeeper's command-line client as the principal `client`, and returns the comparable
/// lines of its output.
fn transcript(site: &Site, client: &str, server: &Server) -> Vec<String> {
    let dir = Dir::new("login-identity");
    let script = dir.write("script", SCRIPT);
    let mut command = java::zkcli_plain(Kind::Java396, &server.address()).expect("a client");
    command.env("JAVA_TOOL_OPTIONS", site.java_options(client));
    let (_, output) = process::run(command, Some(&script), Duration::from_secs(60)).expect("it ends");
    result_lines(&output)
}

/// Extracts the results of the commands from the client's output, leaving out log lines that vary between
/// runs.
fn result_lines(output: &str) -> Vec<String> {
    let is_expected = |line: &&str| {
        [
            "sasl: ",
            "ip: ",
            "super: ",
            "'",
            ": ",
            "Created",
            "Insufficient",
            "KeeperError",
            "data",
            "Acl is not",
        ]
        .iter()
        .any(|start| line.starts_with(start))
            || line.contains("InvalidACL")
    };
    let mut lines: Vec<String> =
        output.lines().map(str::trim_end).filter(is_expected).map(str::to_owned).collect();
    // ZooKeeper keeps a connection's identities in a set, so their order is arbitrary.
    let identities = lines.iter().take_while(|line| !line.starts_with("Created")).count();
    lines.get_mut(..identities).unwrap_or_default().sort();
    lines
}

/// Starts a realm and calls `same_at` with it.
fn same_on_both(realm: &str, client: &str, adjust: fn(Spec) -> Spec, expected: &str) {
    let site = need!("logins with a keytab", Site::new(realm, &[client]));
    same_at(&site, client, adjust, expected);
}

/// Asserts that both servers produce the same transcript, and that one of its lines ends with `expected`.
fn same_at(site: &Site, client: &str, adjust: fn(Spec) -> Spec, expected: &str) {
    let java = start(Kind::Java396, &adjust(site.spec()));
    let control = transcript(site, client, &java);
    drop(java);
    let ours = start(Kind::Oxkeeper, &adjust(site.spec()));
    let got = transcript(site, client, &ours);
    assert_eq!(got, control, "{}", ours.log());
    assert!(got.iter().any(|line| line.ends_with(expected)), "{expected} in {got:#?}");
    ours.logged("logged in");
}

#[test]
fn a_name_keeps_host_and_realm() {
    same_on_both("KEEP.TEST", "hdfs/hadoop.keep", |s| s, "hdfs/hadoop.keep@KEEP.TEST");
}

/// As in Active Directory, all service names of the server's machine share one set of keys. The user belongs
/// to a realm that the server's realm trusts.
#[test]
fn users_of_another_realm_log_in_to_a_machine_account_under_their_full_names() {
    let site = need!("a site like Active Directory's", Site::active_directory(&["alice"]));
    same_at(&site, "alice@USERS.TEST", |s| s, "sasl: alice@USERS.TEST");
}

#[test]
fn host_and_realm_are_removed_when_asked() {
    let adjust = |spec: Spec| {
        spec.cfg("kerberos.removeHostFromPrincipal=true").cfg("kerberos.removeRealmFromPrincipal=true")
    };
    same_on_both("CUT.TEST", "hdfs/hadoop.cut", adjust, "'sasl,'hdfs");
}

#[test]
fn a_rule_maps_the_name_and_a_full_principal_is_super() {
    let adjust = |spec: Spec| {
        spec.flag(r"-Dzookeeper.security.auth_to_local=RULE:[2:$1@$0](nn@.*)s/.*/hdfs/")
            .flag("-Dzookeeper.superUser=hdfs/h@RULE.TEST")
            .flag("-Dzookeeper.superUser.two=nn/h@RULE.TEST")
    };
    // The script sets an ACL that only the superuser may read.
    same_on_both("RULE.TEST", "nn/h", adjust, "'sasl,'");
}

#[test]
fn a_short_name_from_a_quoted_rule_is_super() {
    let adjust = |spec: Spec| {
        spec.flag(r"-Dzookeeper.security.auth_to_local=RULE:[2:$1@$0](nn@\QSHORT.TEST\E$)s/.*/hdfs/")
            .cfg("kerberos.removeHostFromPrincipal=true")
            .cfg("kerberos.removeRealmFromPrincipal=true")
            .flag("-Dzookeeper.superUser=hdfs")
    };
    same_on_both("SHORT.TEST", "nn/h", adjust, "'sasl,'");
}

/// Runs `SCRIPT` as a DIGEST-MD5 user against both servers, asserts that the results are equal, and returns
/// them. ZooKeeper's client and server support DIGEST-MD5 only when FIPS mode is off.
fn as_digest_user(user: &str, password: &str) -> Vec<String> {
    let dir = Dir::new("login-digest");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let jaas = format!(
        "Server {{ {module} user_super=\"s3cret\" user_bob=\"b0b\"; }};\n\
         Client {{ {module} username=\"{user}\" password=\"{password}\"; }};\n"
    );
    let jaas = format!("-Djava.security.auth.login.config={}", dir.write("jaas.conf", &jaas).display());
    let both = [Kind::Java396, Kind::Oxkeeper].map(|kind| {
        let mut spec = Spec::new().cfg(crate::login::site::PROVIDER).flag(&jaas);
        if kind != Kind::Oxkeeper {
            spec = spec.flag("-Dzookeeper.fips-mode=false");
        }
        let server = start(kind, &spec);
        let script = dir.write("script", SCRIPT);
        let mut command = java::zkcli_plain(Kind::Java396, &server.address()).expect("a client");
        command.env("JAVA_TOOL_OPTIONS", format!("{jaas} -Dzookeeper.fips-mode=false"));
        let (_, output) = process::run(command, Some(&script), Duration::from_secs(60)).expect("it ends");
        result_lines(&output)
    });
    let [control, ours] = both;
    assert_eq!(ours, control);
    ours
}

#[test]
fn the_digest_user_super_keeps_its_rights_and_others_have_none() {
    need!("DIGEST-MD5 by a Java client", java::classpath(Kind::Java396));
    let seen = as_digest_user("super", "s3cret");
    assert!(seen.iter().any(|line| line == "sasl: super"), "{seen:#?}");
    assert!(!seen.iter().any(|line| line.contains("Insufficient")), "{seen:#?}");
    let seen = as_digest_user("bob", "b0b");
    assert!(seen.iter().any(|line| line == "sasl: bob"), "{seen:#?}");
    assert!(seen.iter().any(|line| line.contains("Insufficient permission : /yours")), "{seen:#?}");
}

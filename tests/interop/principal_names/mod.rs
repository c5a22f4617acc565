//! Maps Kerberos principals to ids with `auth_to_local` rules, using both ZooKeeper 3.9.6's classes and
//! Oxkeeper's, and compares the results.
//!
//! The results must be equal, except for the differences that [`classify`] lists.

mod patterns;

use crate::need;
use crate::support;
use crate::support::skip::Missing;

use oxkeeper_core::auth::names::{NamePolicy, Principal, SUPER};
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::config::settings::AuthSettings;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use support::dirs::Dir;
use support::rng::Rng;
use support::{Kind, java, process};

const REALM: &str = "EXAMPLE.COM";

/// Rules that both implementations accept.
const RULES: &[&str] = &[
    "DEFAULT",
    "",
    "  DEFAULT  DEFAULT ",
    r"RULE:[1:$1@$0](.*@EXAMPLE\.COM)s/@.*//",
    r"RULE:[2:$1@$0](nn@EXAMPLE.COM)s/.*/hdfs/ DEFAULT",
    r"RULE:[2:$1@$0]([nsd]n@.*EXAMPLE.COM)s/.*/hdfs/ RULE:[2:$1@$0](rm@.*)s/.*/yarn/ DEFAULT",
    r"RULE:[1:$1@$0](.*@OTHER\.REALM)s/@.*// DEFAULT",
    r"RULE:[1:$1] RULE:[2:$1]",
    r"RULE:[1:$0] RULE:[2:$0.$1.$2]",
    r"RULE:[2:$1.$2]s/\./-/g DEFAULT",
    r"RULE:[2:$1.$2]s/\./-/ DEFAULT",
    r"RULE:[2:$1;$2](^[a-z]+;host\d+\..*$)s/;.*$// DEFAULT",
    r"RULE:[1:$1]s/a*/X/g",
    r"RULE:[1:$1]s/x*/-/g",
    r"RULE:[1:$1]s/(.)(.)/$2$1/g DEFAULT",
    r"RULE:[1:$1]s/(.)/$1$11/ DEFAULT",
    r"RULE:[1:$1]s/b/\$\\/g DEFAULT",
    r"RULE:[1:$1@$0] DEFAULT",
    r"RULE:[1:$1/x] DEFAULT",
    r"RULE:[3:$1$9](x)s/y/z/ DEFAULT",
    r"RULE:[1:$1](\w+)s/_/./g RULE:[1:$1](\S+) DEFAULT",
    r"RULE:[1:$1]([^\d-]+) RULE:[1:$1]([\w.-]+)s/[.-]//g",
    r"RULE:[1:$1](bob|alice|hd.*)s/$/2/ DEFAULT",
    r"RULE:[1:$1](b{1,2}o?b+?)s/o/0/ DEFAULT",
    r"RULE:[1:$1](bob)RULE:[2:$2]DEFAULT",
    r"RULE:[1:$1]([]b\]o-]+) RULE:[1:$1]([a-c&~x]+.*)s/\bb/B/g DEFAULT",
    r"RULE:[1:$1](.*)s/.*/super/",
    r"RULE:[1:$1](.*)s/.*// DEFAULT",
    r"RULE:[001:$1](\x62ob) RULE:[1:$1](\u0061.*) DEFAULT",
    r"RULE:[1:pre$1post$1] DEFAULT",
    r"RULE:[1:$1@$0](.*@\QOTHER.REALM\E$)s/@\QOTHER.REALM\E$//RULE:[2:$1@$0](.*@\QOTHER.REALM\E$)s/@.*//DEFAULT",
    r"RULE:[2:$1/$2@$0](.*/.*@OTHER[.]REALM|.*@EXAMPLE.COM)s/\x2f.*//",
    r"RULE:[1:$1@$0](.*@.*\.REALM)s/@.*// DEFAULT",
    r"RULE:[1:$1@$0]s/(?i)@example\.com$//",
    r"RULE:[1:$1@$0]s/(?<user>[^@]+)@(?<realm>\w+).*/${realm}_${user}/",
    r"RULE:[1:$1]s/(?x) b \  [ a - c ] + # comment/x/",
    r"RULE:[1:$1]s/(?:(a)|(b)|.)+/$1-$2/",
    r"RULE:[1:$2] DEFAULT",
    r"RULE:[1:$3] DEFAULT",
    r"RULE:[2:$] DEFAULT",
    r"RULE:[1:$1]s/b/$1/ DEFAULT",
    r"RULE:[1:$1]s/b/${x}/ DEFAULT",
    r"RULE:[1:$1]s/b/\/ DEFAULT",
];

/// Rules that both implementations reject.
const BAD: &[&str] = &[
    "RULE",
    "default",
    "RULE:[:$1]",
    "RULE:[1:$1",
    "RULE:[1:$1](a",
    "RULE:[1:$1]s/a/b",
    "DEFAULT x",
    "RULE:[99999999999:$1]",
    "RULE:[1:$1](a**)",
    "RULE:[1:$1]([a)",
    "RULE:[1:$1](*a)",
    r"RULE:[1:$1](\y)",
];

/// The principals to map.
const NAMES: &[&str] = &[
    "bob@EXAMPLE.COM",
    "alice@EXAMPLE.COM",
    "aab@EXAMPLE.COM",
    "baaac@EXAMPLE.COM",
    "b_o.b-1@EXAMPLE.COM",
    "super@EXAMPLE.COM",
    "HDFS@EXAMPLE.COM",
    "ü@EXAMPLE.COM",
    "b b@EXAMPLE.COM",
    "nn/host1.example.com@EXAMPLE.COM",
    "sn/HOST2@EXAMPLE.COM",
    "rm/h@EXAMPLE.COM",
    "hdfs/hadoop.example.com@EXAMPLE.COM",
    "super/h@EXAMPLE.COM",
    "bob@OTHER.REALM",
    "nn/h@OTHER.REALM",
    "bob@example.com",
    "bob@72C0CF82_CD45",
    "a/b/c@EXAMPLE.COM",
    "a/b/c/d@EXAMPLE.COM",
    "bob@EXAMPLE.COM@OTHER.REALM",
    "bob@EXAMPLE.COM/x",
    "@EXAMPLE.COM",
    "bob@",
    "/h@EXAMPLE.COM",
    "bob/@EXAMPLE.COM",
    "@",
    r"b\/c@EXAMPLE.COM",
    r"b\@OTHER@EXAMPLE.COM",
    "bob$1@EXAMPLE.COM",
];

/// The principals for [`patterns::LISTED`] and for random patterns. The latter are ASCII, because the meaning
/// of `\b` for other letters depends on the version of Java.
const PATTERN_NAMES: [&str; 7] = [
    "b@EXAMPLE.COM",
    "bob@EXAMPLE.COM",
    "baaac@EXAMPLE.COM",
    "b_o.b-1@EXAMPLE.COM",
    "HDFShdfsSbb1@EXAMPLE.COM",
    "üÜßΩωж中٣€@EXAMPLE.COM",
    "[a] {#&~^$:}@EXAMPLE.COM",
];
const RANDOM_NAMES: [&str; 4] =
    ["aab@EXAMPLE.COM", "ababba@EXAMPLE.COM", "bAa.a-1b@EXAMPLE.COM", "aaaa-bb@EXAMPLE.COM"];

#[derive(Debug)]
struct Case {
    rules: String,
    host: bool,
    realm: bool,
    name: &'static str,
}

fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    let mut add = |rules: &str, names: &[&'static str], host, realm| {
        cases.extend(names.iter().map(|name| Case { rules: rules.to_owned(), host, realm, name }));
    };
    for rules in RULES.iter().chain(BAD) {
        for (host, realm) in [(false, false), (false, true), (true, false), (true, true)] {
            add(rules, NAMES, host, realm);
        }
    }
    for pattern in patterns::LISTED.split_whitespace().chain(patterns::UNSUPPORTED) {
        add(&format!("RULE:[1:$1]s/{pattern}/<$0>/g"), &PATTERN_NAMES, true, true);
        add(&format!("RULE:[1:$1]({pattern}.*)"), &PATTERN_NAMES, true, true);
    }
    let mut rng = Rng::new(1);
    for _ in 0..3000 {
        let pattern = format!("(.??)(?:{})", patterns::random(&mut rng, 2));
        add(&format!("RULE:[1:$1]s/{pattern}/<$1:$0>/g"), &RANDOM_NAMES, true, true);
    }
    cases
}

/// Runs the cases through ZooKeeper's classes, and returns one line of output per case.
fn java(cases: &[Case]) -> Result<Vec<String>, Missing> {
    let dir = Dir::new("names");
    let krb5 = dir.path().join("krb5.conf");
    std::fs::write(&krb5, format!("[libdefaults]\n default_realm = {REALM}\n")).unwrap();
    let mut command = java::java(Kind::Java396)?;
    command.arg(format!("-Djava.security.krb5.conf={}", krb5.display())).arg("-Doxkeeper.log=OFF");
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/principal_names/Names.java"));
    let lines = cases.iter().map(|c| format!("{}\t{}\t{}\t{}\n", c.rules, c.host, c.realm, c.name));
    let input = dir.path().join("cases");
    std::fs::write(&input, lines.collect::<String>()).unwrap();
    let (status, output) = process::run(command, Some(&input), Duration::from_secs(120)).unwrap();
    assert!(status.success(), "{output}");
    let is_answer = |line: &&str| matches!(line.split('\t').next(), Some("OK" | "FAIL" | "BADRULES"));
    Ok(output.lines().filter(is_answer).map(str::to_owned).collect())
}

/// Maps one case with Oxkeeper. The error is `None` if the rules are invalid, and otherwise the reason why
/// the principal was rejected.
fn ours(case: &Case, allowed_realms: &[&str]) -> Result<String, Option<Reason>> {
    let auth = AuthSettings {
        auth_to_local: case.rules.clone(),
        kerberos_remove_host_from_principal: case.host,
        kerberos_remove_realm_from_principal: case.realm,
        kerberos_allowed_realms: allowed_realms.iter().map(ToString::to_string).collect(),
        ..AuthSettings::default()
    };
    let policy = NamePolicy::new(&auth, Some(REALM)).map_err(|_| None)?;
    policy.id_of(case.name).map_err(|refusal| Some(refusal.reason))
}

/// Compares Oxkeeper's result with Java's answer. Returns `None` for a difference that is not intended.
fn classify(case: &Case, java: &str) -> Option<&'static str> {
    let theirs = java.strip_prefix("OK\t");
    let realm = case.name.rsplit('@').next().unwrap_or_default();
    let is_reserved = |id: &str| id == SUPER || id.split(['/', '@']).next() == Some("");
    let is_unsupported = patterns::UNSUPPORTED.iter().any(|pattern| case.rules.contains(pattern));
    match (ours(case, &[]), theirs) {
        (Ok(id), Some(theirs)) if id == theirs => Some("same id"),
        (Err(None), None) if java == "BADRULES" => Some("same: the rules are rejected"),
        (Err(Some(_)), None) if java == "FAIL" => Some("same: the principal is refused"),
        (Err(None), _) if is_unsupported => Some("different: unsupported syntax"),
        (Err(Some(_)), Some(_)) if Principal::parse(case.name).is_err() => {
            Some("different: malformed principal")
        }
        (Err(Some(_)), Some(theirs)) if is_reserved(theirs) => Some("different: empty or reserved id"),
        (Ok(id), Some(theirs)) if id == case.name && case.realm && realm != REALM => {
            let is_fixed_by_listing = ours(case, &[realm]).map_or(is_reserved(theirs), |id| id == theirs);
            is_fixed_by_listing.then_some("different: the rule ignores the realm")
        }
        _ => None,
    }
}

#[test]
fn ids_match_javas_and_no_additional_names_are_accepted() {
    let cases = cases();
    let answers = need!("names against Java", java(&cases));
    assert_eq!(answers.len(), cases.len());
    let mut counts = BTreeMap::new();
    let mut unintended = Vec::new();
    for (case, java) in cases.iter().zip(&answers) {
        match classify(case, java) {
            Some(kind) => *counts.entry(kind).or_insert(0) += 1,
            None => unintended.push(format!("{case:?}: Java {java}, ours {:?}", ours(case, &[]))),
        }
    }
    let rules = cases.chunk_by(|a, b| a.rules == b.rules).count();
    println!("{rules} rule sets, {} cases: {counts:#?}", cases.len());
    assert!(unintended.is_empty(), "{}", unintended.join("\n"));
    assert!(counts["same id"] > cases.len() * 2 / 3);
}

/// Hadoop and Kafka support the suffixes `/L` and `/U`, but ZooKeeper does not.
#[test]
fn a_rule_suffix_converts_to_lower_or_upper_case() {
    let id = |rules: &str| {
        let auth = AuthSettings { auth_to_local: rules.to_owned(), ..AuthSettings::default() };
        NamePolicy::new(&auth, Some(REALM)).expect("rules").id_of("Bob@EXAMPLE.COM").expect("an id")
    };
    assert_eq!(id("RULE:[1:$1]/L"), "bob@EXAMPLE.COM");
    assert_eq!(id(r"RULE:[1:$1@$0](.*@EXAMPLE\.COM)s/@.*///L"), "bob@EXAMPLE.COM");
    assert_eq!(id("RULE:[1:$1]/U"), "BOB@EXAMPLE.COM");
}

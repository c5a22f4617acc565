//! Tests the plan against configurations on disk, with facts that stand for a running server.

use std::fs;

use rcgen::{CertificateParams, KeyPair};

use super::*;
use crate::control::client_facts::{
    ClientLogin, ConnectedClient, Handshake, SessionGroup, SubtreeSize, Ticket, ZnodeSize,
};

const KERBEROS: &str = "kerberos.keytab=/etc/zk.keytab\nkerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=true\n";
const LOCK: &str = "/hadoop-ha/prod/ActiveStandbyElectorLock";

fn anonymous(address: &str, count: u32) -> SessionGroup {
    let client = ConnectedClient {
        address: address.parse().unwrap(),
        on_secure_port: false,
        uses_tls: false,
        timeout_ms: 30_000,
        login: None,
        identities: vec![("ip".to_owned(), address.to_owned())],
        handshake: None,
        ticket: None,
    };
    SessionGroup { client, count, example: 0x17, ephemerals: Vec::new() }
}

fn service(name: &str, address: &str, count: u32) -> SessionGroup {
    let mut group = anonymous(address, count);
    let principal = format!("{name}/h1@EXAMPLE.COM");
    group.client.login = Some(ClientLogin { is_kerberos: true, principal, id: name.to_owned() });
    group.client.identities.push(("sasl".to_owned(), name.to_owned()));
    group
}

/// An elector with its lock, a leak, and a client without Kerberos.
fn clients() -> ClientFacts {
    let elector = SessionGroup { ephemerals: vec![LOCK.to_owned()], ..service("nn", "192.0.2.1", 1) };
    ClientFacts {
        is_serving: true,
        sessions: vec![elector, service("hbase", "192.0.2.2", 8), anonymous("192.0.2.3", 1)],
        largest_znode: Some(ZnodeSize { path: "/rmstore".to_owned(), data_bytes: 2000 }),
        ..ClientFacts::default()
    }
}

struct Site(tempfile::TempDir);

impl Site {
    fn new() -> Site {
        let site = Site(tempfile::tempdir().unwrap());
        fs::create_dir(site.0.path().join("data")).unwrap();
        fs::write(site.0.path().join("data/myid"), "1").unwrap();
        site
    }

    fn write(&self, name: &str, old: &str, new: &str) -> String {
        let installed = self.0.path().join(name);
        let drafted = self.0.path().join("draft").join(installed.strip_prefix("/").unwrap());
        fs::create_dir_all(drafted.parent().unwrap()).unwrap();
        fs::write(&installed, old).unwrap();
        fs::write(drafted, new).unwrap();
        installed.display().to_string()
    }

    /// Returns the printed plan. Lines of `old` and `new` override those that the two have in common.
    fn plan(&self, old: &str, new: &str, facts: Result<ClientFacts, FactsError>) -> String {
        let common = format!(
            "dataDir={}/data\ntickTime=2000\ninitLimit=5\nsyncLimit=2\nserver.1=192.0.2.101:1:2\nserver.2=192.0.2.102:1:2\nserver.3=192.0.2.103:1:2\n",
            self.0.path().display()
        );
        let complete = |lines: &str| {
            let port = if lines.contains("lientPort=") { "" } else { "clientPort=2181\n" };
            format!("{common}{port}{lines}\n")
        };
        let file = self.write("zoo.cfg", &complete(old), &complete(new));
        let plan = examine(&LoadRequest::file(file), &self.0.path().join("draft"), false, |_| facts).unwrap();
        let mut out = Vec::new();
        plan.print(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert_eq!(plan.refused, text.contains("\nrefused: "), "{text}");
        serde_json::to_string(&plan).unwrap() + "\n" + &text
    }
}

fn plan(old: &str, new: &str) -> String {
    Site::new().plan(old, new, Ok(clients()))
}

#[track_caller]
fn assert_has(plan: &str, parts: &[&str]) {
    let plan = plan.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(plan.contains(part), "{part:?} is not in\n{plan}");
    }
}

#[track_caller]
fn assert_passes(plan: &str) {
    assert!(plan.ends_with("the new files turn away no client of this server\n"), "{plan}");
}

#[test]
fn the_effective_values_are_shown() {
    let said = plan(
        "access.deny.leak=sasl:x\nsnapCount=5000",
        "maxClientCnxns=200\ntickTime=3000\nautopurge.purgeInterval=86400\naccess.deny.b=ip:10.0.0.9",
    );
    let lines = [
        "maxClientCnxns 60 -> 200\n",
        "access.deny.leak removed\n",
        "access.deny.b added: ip:10.0.0.9\n",
        "snapCount 5000 -> 100000\n",
        "maxSessionTimeout 40000 -> 60000\n",
        "autopurge.purgeInterval 0h -> 86400h\n",
    ];
    assert_has(&said, &lines);
    assert_passes(&said);
}

#[test]
fn another_spelling_is_no_change() {
    let old = "audit.enable=true\nautopurge.purgeInterval=1\n4lw.commands.whitelist=stat,ruok\nserver.2=192.0.2.102:1:2\n\
               access.deny.x=sasl:a,sasl:b\nsnapCount=4096\ndataLogDir=/logs\njute.maxbuffer=4096";
    let new = "# comment\naudit.enable = True\nautopurge.purgeInterval=60m\n4lw.commands.whitelist=ruok, stat\n\
               server.2=192.0.2.102:1:2:participant\naccess.deny.x=sasl:b, sasl:a\ndataLogDir=/logs/\nmaxClientCnxns=60\n\
               maxSessionTimeout=40000\njute.maxbuffer=0x1000\nDigestAuthenticationProvider.digestAlg=sha-1";
    let site = Site::new();
    site.write("java.env", "", "JVMFLAGS=-Dzookeeper.snapCount=4096");
    assert_has(&site.plan(old, new, Ok(clients())), &["\nno setting changes\n"]);
}

#[test]
fn no_secret_is_shown() {
    let site = Site::new();
    let jaas = |password: &str| {
        format!(
            "Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"{password}\"; }};"
        )
    };
    let file = site.write("jaas.conf", &jaas("hunter1"), &jaas("hunter2"));
    let lines = |n: u32| {
        format!(
            "java.security.auth.login.config={file}\nssl.keyStore.password=hunter{n}a\nssl.keyStore.pasword=hunter{n}b\n\
             hunter{n}c\naccess.anonymous.exempt=sasl:ann, digest:bob:hunter{n}d, ip:10.0.0.{n}\nadmin.auth.read.1=digest:bob:hunter{n}e\n\
             superUser=ann{n} # hunter{n}f\nDigestAuthenticationProvider.superDigest=super:hunter{n}g"
        )
    };
    let said =
        site.plan(&lines(1), &lines(2), Ok(ClientFacts { is_serving: true, ..ClientFacts::default() }));
    assert!(!said.contains("hunter"), "{said}");
    let shown = [
        "ssl.keyStore.password changed\n",
        "ssl.keyStore.pasword changed (unknown key; did you mean ssl.keyStore.password?)\n",
        "-> digest:bob:***, ip:10.0.0.2, sasl:ann",
        "jaas.Server.user_bob changed (not checked)\n",
        "superUser ann1*** -> ann2***",
    ];
    assert_has(&said, &shown);
}

#[test]
fn a_limit_of_connections_is_refused_below_the_present_ones() {
    let leak = "8 sessions of hbase/h1@EXAMPLE.COM at 192.0.2.2, such as 0x17\n";
    let refusal = "refused: maxClientCnxns=7 is below the present connections: 8 are open, including ";
    assert_has(&plan("", "maxClientCnxns=7"), &[&format!("{refusal}{leak}")]);
    assert_has(
        &plan("", "maxClientCnxns=11"),
        &["warning: maxClientCnxns=11 may be too low", leak, "\"refused\":false"],
    );
    assert_passes(&plan("", "maxClientCnxns=12"));
    assert_has(
        &plan("", "maxCnxns=9"),
        &["refused: maxCnxns=9 is below the present connections: 10 are open"],
    );
    assert_passes(&plan("", "maxCnxns=15"));
}

#[test]
fn nothing_stands_in_the_way_of_an_emergency() {
    assert_passes(&plan("maxClientCnxns=2", "maxClientCnxns=3"));
    assert_passes(&plan("maxClientCnxns=2\njute.maxbuffer=100", "maxClientCnxns=0\njute.maxbuffer=200"));
    assert_passes(&plan("maxSessionTimeout=5000\nmaxCnxns=1", "maxSessionTimeout=6000\nmaxCnxns=1"));
    let denied = plan("", "access.deny.leak=sasl:hbase, sasl:nn\nmaxClientCnxns=6");
    assert_has(
        &denied,
        &["note: access.deny.leak ends sessions: 8 sessions of hbase/h1", "\"refused\":false"],
    );
    let limited =
        plan("", "limit.leak.who=sasl:hbase\nlimit.leak.sessions=1\nlimit.j.path=/j\nlimit.j.znodes=1");
    let hits = [
        "note: limit.leak applies to sessions: 8 sessions of hbase",
        "limit.j applies to every session that uses /j",
    ];
    assert_has(&limited, &hits);
    assert!(!limited.contains("nn/h1") && limited.contains("\"refused\":false"), "{limited}");
}

#[test]
fn a_rule_for_a_group_of_the_operating_system_is_evaluated() {
    let mut facts = clients();
    facts.sessions.push(service("root", "192.0.2.4", 1));
    let said = Site::new().plan("", "access.deny.admins=group:root", Ok(facts));
    assert_has(&said, &["access.deny.admins ends sessions: the session 0x17 of root/h1"]);
    assert!(!said.contains("hbase"), "{said}");
}

#[test]
fn a_request_size_is_refused_below_an_existing_znode() {
    assert_has(
        &plan("", "jute.maxbuffer=2027"),
        &["refused: jute.maxbuffer=2027 (bytes)", "/rmstore, which has 2000 bytes"],
    );
    assert_has(&plan("", "jute.maxbuffer=2028"), &["1048575 -> 2028 (not checked)", "\"refused\":false"]);
}

#[test]
fn a_shorter_session_is_a_warning_down_to_four_seconds() {
    let refusal = "refused: maxSessionTimeout would shorten sessions to 3980 ms: the session 0x17 of nn/h1@EXAMPLE.COM at 192.0.2.1, from 30000 ms";
    assert_has(&plan("", "tickTime=199"), &[refusal]);
    assert_has(&plan("", "tickTime=200"), &["warning: maxSessionTimeout would shorten", "\"refused\":false"]);
    assert_passes(&plan("", "maxSessionTimeout=30000"));
}

#[test]
fn required_authentication_is_refused_for_an_anonymous_session() {
    let plan = |old: &str, new: &str| plan(&format!("{KERBEROS}{old}"), &format!("{KERBEROS}{new}"));
    let required = "sessionRequireClientSASLAuth=true";
    let said = plan("", required);
    assert_has(
        &said,
        &["refused: sessionRequireClientSASLAuth would refuse", "an anonymous client at 192.0.2.3"],
    );
    assert!(!said.contains("hbase"), "{said}");
    assert_has(&plan("", "access.anonymous.mode=enforce"), &["refused: access.anonymous would refuse"]);
    assert_passes(&plan("", "access.anonymous.mode=report"));
    let exempt = format!("{required}\naccess.anonymous.exempt=ip:192.0.2.3");
    assert_passes(&plan("", &exempt));
    assert_has(&plan(&exempt, required), &["\"refused\":true"]);
    assert_has(&plan("", &format!("{required}\naccess.deny.old=ip:192.0.2.3")), &["\"refused\":false"]);
    assert_has(
        &plan("", &format!("{required}\naccess.anonymous.read=/hbase")),
        &["(not checked)", "\"refused\":false"],
    );
}

#[test]
fn a_policy_must_leave_an_owner_its_ephemeral_znode() {
    let policy = |owner: &str| format!("policy.ha.path=/hadoop-ha\npolicy.ha.all=sasl:{owner}\n");
    let refusal = format!(
        "refused: policy.ha would keep a client from creating its znode again: the ephemeral znode {LOCK} of"
    );
    assert_has(&plan("", &policy("hdfs")), &[&refusal, "nn/h1@EXAMPLE.COM at 192.0.2.1"]);
    assert_has(&plan("", &policy("nn")), &["added: sasl:nn (not checked)", "\"refused\":false"]);
    assert_passes(&plan("", &(policy("hdfs") + "policy.ha.mode=report")));
    assert_passes(&plan(&policy("nn"), ""));
    assert_has(&plan("", &(policy("hdfs") + "superUser=nn")), &["\"refused\":false"]);
    assert_has(&plan(&policy("hdfs"), &policy("yarn")), &["\"refused\":false"]);
}

#[test]
fn a_policy_is_judged_with_the_ids_of_the_new_mapping() {
    let old = KERBEROS;
    let new = |owner: &str| {
        format!(
            "{old}security.auth_to_local=RULE:[2:$1](nn)s/.*/hdfs/\npolicy.ha.path=/hadoop-ha\npolicy.ha.all=sasl:{owner}"
        )
    };
    let site = Site::new();
    let conf = "[libdefaults]\ndefault_realm = EXAMPLE.COM\n";
    let krb5 = format!("\njava.security.krb5.conf={}", site.write("krb5.conf", conf, conf));
    let plan = |owner| site.plan(&format!("{old}{krb5}"), &(new(owner) + &krb5), Ok(clients()));
    assert_has(&plan("hdfs"), &["\"refused\":false"]);
    assert_has(&plan("nn"), &["\"refused\":true"]);
}

#[test]
fn a_port_that_is_in_use_must_stay_reachable() {
    let closed =
        "refused: port 2181 (clientPort) would no longer accept clients that use it: 8 sessions of hbase";
    assert_has(&plan("", "clientPort=2182"), &[closed]);
    assert_has(&plan("", "clientPortAddress=127.0.0.1"), &["refused: clients could not reach port 2181"]);
    assert_has(&plan("", "clientPortAddress=zk1"), &["added: zk1 (not checked)", "\"refused\":false"]);
    assert_passes(&plan("clientPortAddress=zk1", "clientPortAddress=0.0.0.0"));
    assert_has(&plan("", "#clientPort=\nserver.1=192.0.2.101:1:2;2181"), &["\"refused\":false"]);
    let idle = ClientFacts { is_serving: true, ..ClientFacts::default() };
    assert_passes(&Site::new().plan("", "clientPort=2182", Ok(idle)));
}

fn tls_lines(site: &Site) -> String {
    let key = KeyPair::generate().unwrap();
    let pem = CertificateParams::new(vec!["a".to_owned()]).unwrap().self_signed(&key).unwrap().pem()
        + &key.serialize_pem();
    let file = site.write("server.pem", &pem, &pem);
    format!("ssl.keyStore.location={file}\nssl.trustStore.location={file}\nssl.clientAuth=none\n")
}

#[test]
fn the_tls_port_can_take_over_the_tls_clients_of_a_unified_port() {
    let site = Site::new();
    let tls = tls_lines(&site);
    let mut facts = clients();
    facts.sessions.iter_mut().for_each(|group| group.client.uses_tls = true);
    let unified = format!("{tls}client.portUnification=true");
    assert_passes(&site.plan(&unified, &format!("{tls}secureClientPort=2181"), Ok(facts.clone())));
    assert_has(&site.plan(&unified, &tls, Ok(facts)), &["refused: port 2181"]);
    assert_passes(&site.plan(&unified, &tls, Ok(clients())));
}

#[test]
fn a_cipher_suite_must_fit_the_key() {
    let site = Site::new();
    let tls = tls_lines(&site) + "clientPort=2181\nsecureClientPort=2281\n";
    let suites = |key: &str| {
        format!("{tls}ssl.enabledProtocols=TLSv1.2\nssl.ciphersuites=TLS_ECDHE_{key}_WITH_AES_128_GCM_SHA256")
    };
    let plan = |old: &str, new: &str| site.plan(old, new, Err(FactsError::NotRunning));
    assert_has(
        &plan(&tls, &suites("RSA")),
        &["refused: ssl.enabledProtocols and ssl.ciphersuites leave no cipher suite"],
    );
    assert_has(&plan(&tls, &suites("ECDSA")), &["added: TLSv1.2 (not checked)", "\"refused\":false"]);
    assert_has(&plan(&tls, &format!("{tls}ssl.clientAuth=need")), &["NONE -> NEED (not checked)"]);
    assert_passes(&plan("", &tls));
}

#[test]
fn a_key_store_that_can_no_longer_be_opened_is_an_error() {
    let site = Site::new();
    let installed = format!("dataDir=/d\nsecureClientPort=2281\n{}", tls_lines(&site));
    let file = site.write("zoo.cfg", &installed, &format!("{installed}ssl.keyStore.passwordPath=/missing"));
    let result = examine(&LoadRequest::file(file), &site.0.path().join("draft"), false, |_| Ok(clients()));
    assert!(matches!(&result, Err(DraftError::Config(why)) if why.contains("/missing")), "{result:?}");
}

#[test]
fn a_session_secret_that_is_dropped_is_not_checked() {
    let plan = |new: &str| {
        let site = Site::new();
        let line = format!("sessionSecret.file={}\n", site.write("session.secret", "old\n", new));
        site.plan(&line, &format!("{line}snapCount=50"), Ok(clients()))
    };
    assert_has(&plan("new\n"), &["not checked: whether sessions depend on a secret"]);
    assert_passes(&plan("new\nold\n"));
}

#[test]
fn what_is_not_known_is_reported_as_not_checked() {
    let cases = [
        (Err(FactsError::Unsupported), "needs release 0.7.0"),
        (Err(FactsError::Timeout(FACTS_TIMEOUT)), "has not answered within 10 s"),
        (Ok(ClientFacts::default()), "is not serving clients"),
        (
            Ok(ClientFacts { is_serving: true, is_truncated: true, ..ClientFacts::default() }),
            "too many to list",
        ),
    ];
    for (facts, reason) in cases {
        let said = Site::new().plan("", "maxClientCnxns=6\nsnapCount=50", facts);
        let parts = [
            "60 -> 6 (not checked)\n",
            "-> 50\n",
            "not checked: maxClientCnxns: ",
            reason,
            "not everything was checked\n",
        ];
        assert_has(&said, &parts);
    }
    assert_passes(&Site::new().plan("", "maxClientCnxns=600\nsuperUser=ann", Err(FactsError::Unsupported)));
    let words = plan("4lw.commands.whitelist=ruok,mntr,stat", "4lw.commands.whitelist=stat");
    assert_has(&words, &["not checked: 4lw.commands.whitelist: ", "ruok", "mntr"]);
    assert_has(&plan("maxCnxns=1\nclientPort=x", "maxCnxns=2"), &["the installed configuration has errors"]);
}

#[test]
fn a_deny_rule_is_refused_only_if_it_covers_a_member_or_several_hosts_of_a_network() {
    let member = "refused: access.deny.x covers 192.0.2.102, the address of member 2";
    assert_has(&plan("", "access.deny.x=ip:192.0.2.102"), &[member]);
    assert_has(&plan("", "access.deny.x=group:g\naccess.group.g=ip:192.0.2.102/31"), &[member]);
    assert_has(
        &plan("", "access.deny.x=ip:192.0.2.0/28"),
        &["refused: access.deny.x covers a network", "at 3 addresses"],
    );
    assert_has(
        &plan("", "access.deny.x=ip:192.0.2.0/31"),
        &[r#""denied":{"network":"192.0.2.0/31","address":"192.0.2.1"}"#],
    );
    for rule in ["ip:192.0.2.0/31", "ip:192.0.2.1, ip:192.0.2.2", "sasl:*"] {
        let said = plan("access.deny.x=ip:192.0.2.102", &format!("access.deny.x=ip:192.0.2.102, {rule}"));
        assert_has(&said, &["\"refused\":false,\"needs_trial\":false"]);
    }
    assert_has(&plan("access.deny.x=sasl:a", "access.deny.x=sasl:b"), &["\"needs_trial\":true"]);
}

#[test]
fn local_sessions_that_cannot_take_locks_are_refused_while_there_are_locks() {
    let plan = |new: &str, ephemerals| Site::new().plan("", new, Ok(ClientFacts { ephemerals, ..clients() }));
    assert_has(
        &plan("localSessionsEnabled=true", 2),
        &["refused: with localSessionsEnabled=true", "2 ephemeral znodes"],
    );
    assert_has(&plan("localSessionsEnabled=true", 0), &["\"refused\":false"]);
    assert_has(
        &plan("localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true", 2),
        &["\"refused\":false"],
    );
}

#[test]
fn a_size_limit_that_is_raised_is_not_refused() {
    let subtrees = vec![SubtreeSize { root: "/rm".to_owned(), znodes: 50, bytes: 0 }];
    let limit = |znodes: u32| format!("limit.rm.path=/rm\nlimit.rm.znodes={znodes}");
    let plan = |old, new| {
        Site::new().plan(
            &limit(old),
            &limit(new),
            Ok(ClientFacts { subtrees: subtrees.clone(), ..clients() }),
        )
    };
    assert_has(&plan(20, 10), &["refused: limit.rm.znodes=10 is below the present 50 znodes of /rm"]);
    assert_has(&plan(10, 20), &["\"refused\":false"]);
}

#[test]
fn a_version_that_a_client_does_not_offer_is_refused() {
    let site = Site::new();
    let tls = tls_lines(&site) + "clientPort=2181\nsecureClientPort=2281\n";
    let plan = |suites: &[u16]| {
        let mut facts = clients();
        facts.sessions[0].client.handshake = Some(Handshake { suites: suites.to_vec(), chain: Vec::new() });
        site.plan(&tls, &format!("{tls}ssl.enabledProtocols=TLSv1.3"), Ok(facts))
    };
    assert_has(
        &plan(&[0xc02b]),
        &["no version and cipher suite that a client offers: the session 0x17 of nn/h1"],
    );
    assert_has(&plan(&[0xc02b, 0x1301]), &["\"refused\":false"]);
}

/// Returns a keytab with one AES key of `zk@R` for each version.
fn keytab(versions: &[u8]) -> String {
    let entry = |version: &u8| {
        let fields =
            [&b"\0\x01\0\x01R\0\x02zk\0\0\0\x01\0\0\0\0"[..], &[*version, 0, 17, 0, 16], &[*version; 16]]
                .concat();
        [&(fields.len() as u32).to_be_bytes()[..], &fields].concat()
    };
    String::from_utf8([5, 2].into_iter().chain(versions.iter().flat_map(entry)).collect()).unwrap()
}

#[test]
fn a_keytab_must_keep_the_key_of_an_unexpired_ticket() {
    let plan = |versions: &[u8], expires_at| {
        let site = Site::new();
        let line =
            format!("kerberos.keytab={}", site.write("zk.keytab", &keytab(&[1, 2]), &keytab(versions)));
        let mut facts = clients();
        facts.sessions[0].client.ticket =
            Some(Ticket { service: "zk@R".to_owned(), kvno: 2, enctype: 17, expires_at });
        site.plan(&line, &line, Ok(facts))
    };
    let in_2100 = 4_102_444_800;
    let parts = [
        "refused: the new keytab lacks the key",
        "nn/h1",
        "version 2 of the key of zk@R",
        "until 2100-01-01",
        "allow_lockout",
    ];
    assert_has(&plan(&[3], in_2100), &parts);
    assert_has(&plan(&[3, 2], in_2100), &["\"refused\":false"]);
    assert_has(&plan(&[3], 1000), &["\"refused\":false"]);
}

#[test]
fn a_trial_replaces_what_is_not_checked_only_for_the_client_port() {
    let site = Site::new();
    let new = "enforceQuota=true\npolicy.a.path=/a\npolicy.a.all=sasl:a\nmetricsProvider.httpPort=7001";
    site.plan("", new, Ok(clients()));
    let request = LoadRequest::file(site.0.path().join("zoo.cfg"));
    let plan = examine(&request, &site.0.path().join("draft"), true, |_| Ok(clients())).unwrap();
    let keys: Vec<&String> = plan.findings.iter().flat_map(|finding| &finding.keys).collect();
    assert_eq!(keys, ["metricsProvider.httpPort"]);
}

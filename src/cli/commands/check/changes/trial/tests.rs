//! Tests the verdict and the rollback with configurations on disk, and with counts that stand for running servers.

use std::collections::BTreeSet;
use std::fs;

use super::causes::Moves;
use super::*;
use crate::config::load;
use crate::control::activity::{ClientActivity, ClientKey, Need, RefusalKind, Refusals, Work};
use crate::control::client_facts::ConnectedClient;
use crate::host::configuration::OnDisk;
use crate::types::perms;

const BEFORE: i64 = 10_000_000;
const CHANGED: i64 = BEFORE + 1000;
const AFTER: i64 = CHANGED + 1000;
const JAVA: Option<u32> = Some(1);
const POLICY: &str = "policy.hbase.path=/hbase\npolicy.hbase.all=sasl:hbase";

fn client(id: &str, tls: Option<u32>) -> ClientKey {
    let name = Some(id.to_owned()).filter(|id| !id.is_empty());
    ClientKey { address: [192, 0, 2, 7].into(), identities: Vec::from_iter(name.clone()), name, tls }
}

fn entry(client: ClientKey, work: Work) -> ClientActivity {
    ClientActivity { client, work, refusals: Vec::new(), subject: None }
}

fn lasting(client: ClientKey) -> ClientActivity {
    entry(client, Work { open: 1, last_settled_ms: BEFORE, ..Work::default() })
}

fn script(client: ClientKey) -> ClientActivity {
    entry(client, Work { last_request_ms: BEFORE - 1, ..Work::default() })
}

fn refused(client: ClientKey, kind: RefusalKind, last_ms: i64) -> ClientActivity {
    let refusals = vec![Refusals { kind, count: 1, last_ms, detail: "why".to_owned(), need: None }];
    ClientActivity { refusals, ..entry(client, Work::default()) }
}

fn refused_read(path: &str) -> ClientActivity {
    let mut entry = refused(client("", None), RefusalKind::Policy, AFTER);
    entry.refusals[0].need = Some(Need::Permission { path: path.to_owned(), bits: perms::READ });
    entry.subject = Some(ConnectedClient {
        address: entry.client.address,
        on_secure_port: false,
        uses_tls: false,
        timeout_ms: 30_000,
        login: None,
        identities: vec![("ip".to_owned(), "192.0.2.7".to_owned())],
        handshake: None,
        ticket: None,
    });
    entry
}

fn before(clients: Vec<ClientActivity>) -> Activity {
    Activity { taken_ms: BEFORE, configured_ms: BEFORE - 5000, clients, ..Activity::default() }
}

fn after(clients: Vec<ClientActivity>) -> Activity {
    Activity { taken_ms: AFTER, configured_ms: CHANGED, clients, ..Activity::default() }
}

struct Site(tempfile::TempDir);

impl Site {
    /// The clients were at another member when the baseline was taken.
    fn changed(old: &str, new: &str, elsewhere: &Activity) -> Site {
        let site = Site(tempfile::tempdir().unwrap());
        site.install(old);
        Baseline::save(&site.path("before"), &site.request(), before(Vec::new())).unwrap();
        fs::write(site.path("before/members/2.json"), serde_json::to_vec(elsewhere).unwrap()).unwrap();
        site.install(new);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn request(&self) -> LoadRequest {
        LoadRequest::file(self.path("zoo.cfg"))
    }

    fn install(&self, lines: &str) {
        fs::write(
            self.path("zoo.cfg"),
            format!("dataDir={}\nclientPort=2181\n{lines}\n", self.path("data").display()),
        )
        .unwrap();
    }

    fn judge(&self, now: &Activity) -> Verdict {
        let baseline = Baseline::open(&self.path("before")).unwrap();
        Verdict::new(&baseline, &baseline.change(&self.request()).unwrap(), now)
    }

    fn prepare_rollback(&self, is_rotating: bool) -> Vec<String> {
        let change = Baseline::open(&self.path("before")).unwrap().change(&self.request()).unwrap();
        rollback::prepare(&change, &self.path("saved"), is_rotating).unwrap()
    }
}

fn harms(old: &str, new: &str, earlier: Vec<ClientActivity>, now: ClientActivity) -> Vec<String> {
    let verdict = Site::changed(old, new, &before(earlier)).judge(&after(vec![now]));
    assert_eq!(verdict.outcome == Outcome::Harmed, !verdict.harms.is_empty());
    verdict.harms.into_iter().map(|harm| harm.text).collect()
}

fn is_harm(new: &str, earlier: Vec<ClientActivity>, now: ClientActivity) -> bool {
    !harms("", new, earlier, now).is_empty()
}

#[test]
fn a_policy_harms_only_if_the_previous_rules_allowed_the_request() {
    let reader = || vec![script(client("", None))];
    assert_eq!(
        harms("", POLICY, reader(), refused_read("/hbase/meta")),
        [
            "an anonymous client at 192.0.2.7: an access rule has refused it (why); this depends on policy.hbase.all, policy.hbase.path"
        ]
    );
    let second = format!("{POLICY}\npolicy.x.path=/x\npolicy.x.all=sasl:x");
    assert_eq!(harms(POLICY, &second, reader(), refused_read("/hbase/meta")), [""; 0]);
    assert!(!is_harm(POLICY, reader(), refused_read("/other")));
    assert!(!is_harm(POLICY, Vec::new(), refused_read("/hbase/meta")), "the client had not worked");
    assert!(!is_harm("access.anonymous.mode=enforce", reader(), refused_read("/zookeeper/config")));
}

#[test]
fn a_failed_handshake_counts_only_for_the_library_of_a_working_client() {
    let new = "ssl.enabledProtocols=TLSv1.3";
    let hive = || lasting(client("sasl:hive", JAVA));
    let failure = |tls, at| refused(client("", tls), RefusalKind::Handshake, at);
    let said = harms("", new, vec![hive()], failure(JAVA, AFTER));
    assert!(said[0].starts_with("sasl:hive at 192.0.2.7: its TLS handshake has failed"), "{said:?}");
    assert!(!is_harm(new, vec![hive()], failure(Some(2), AFTER)), "a scanner on the same host");
    assert!(!is_harm(new, vec![script(client("", JAVA))], failure(JAVA, AFTER)));
    assert!(!is_harm("snapCount=5000\nssl.quorum.protocol=TLSv1.3", vec![hive()], failure(JAVA, AFTER)));
    assert!(!is_harm(new, vec![hive()], failure(JAVA, CHANGED - 1)), "before the change");
    assert!(!is_harm(new, vec![hive(), failure(JAVA, BEFORE - 1)], failure(JAVA, AFTER)), "it failed before");
    let taken_back = failure(JAVA, BEFORE - 6000);
    assert!(is_harm(new, vec![hive(), taken_back], failure(JAVA, AFTER)), "an earlier trial is no excuse");
}

#[test]
fn an_acl_harms_only_a_client_whose_identities_have_changed() {
    let no_auth = |id, tls| refused(client(id, tls), RefusalKind::Acl, AFTER);
    let nifi = || vec![lasting(client("x509:CN=nifi", JAVA))];
    assert!(is_harm("ssl.clientAuth=none", nifi(), no_auth("", JAVA)));
    assert!(!is_harm("ssl.clientAuth=none", nifi(), no_auth("x509:CN=nifi", JAVA)));
    assert!(!is_harm("superUser=ann", vec![lasting(client("sasl:rm", None))], no_auth("sasl:rm", None)));
    let digest = || vec![lasting(client("digest:ch", None))];
    assert!(is_harm("DigestAuthenticationProvider.digestAlg=SHA-256", digest(), no_auth("digest:ch", None)));
    assert!(!is_harm("superUser=ann", digest(), no_auth("digest:ch", None)));
}

#[test]
fn sizes_count_and_the_targets_of_denials_and_rates_do_not() {
    let rm = || client("sasl:rm", None);
    let is_harm = |new, kind| is_harm(new, vec![lasting(rm())], refused(rm(), kind, AFTER));
    assert!(is_harm("enforceQuota=true", RefusalKind::Quota));
    assert!(is_harm("limit.rm.path=/rm\nlimit.rm.stored=100", RefusalKind::Quota));
    assert!(!is_harm("limit.rm.path=/rm\nlimit.rm.writes=100", RefusalKind::Quota));
    assert!(!is_harm("limit.rm.who=sasl:rm\nlimit.rm.sessions=1", RefusalKind::RateLimit));
    assert!(!is_harm("access.deny.rm=sasl:rm\nenforceQuota=true", RefusalKind::Denied));
    assert!(is_harm("maxClientCnxns=5", RefusalKind::ConnectionLimit));
    assert!(!is_harm("maxClientCnxns=500", RefusalKind::ConnectionLimit));
}

#[test]
fn a_raised_size_is_never_blamed() {
    let rm = || client("sasl:rm", None);
    let is_harm =
        |old, new| !harms(old, new, vec![lasting(rm())], refused(rm(), RefusalKind::Quota, AFTER)).is_empty();
    assert!(is_harm("memory.maxDataMb=200", "memory.maxDataMb=1"));
    assert!(!is_harm("memory.maxDataMb=100", "memory.maxDataMb=200"));
    assert!(!is_harm("limit.rm.path=/rm\nlimit.rm.znodes=2", "limit.rm.path=/rm\nlimit.rm.znodes=200"));
    assert!(!is_harm("enforceQuota=true", "enforceQuota=false"));
}

#[test]
fn a_session_has_not_lost_the_identity_of_its_namesake() {
    let rm = || client("sasl:rm", None);
    let mut namesake = rm();
    namesake.identities.push("digest:fence".to_owned());
    let no_auth = || refused(rm(), RefusalKind::Acl, AFTER);
    assert!(is_harm("superUser=ann", vec![lasting(namesake.clone())], no_auth()));
    assert!(!is_harm("superUser=ann", vec![lasting(namesake), lasting(rm())], no_auth()));
}

#[test]
fn another_name_of_the_ensemble_can_harm_an_anonymous_client() {
    let is_harm = |new| {
        is_harm(new, vec![lasting(client("", None))], refused(client("", None), RefusalKind::Login, AFTER))
    };
    assert!(is_harm("ensembleAuthName=prd"));
    assert!(!is_harm("superUser=ann"));
}

#[test]
fn only_a_setting_that_changes_the_handshake_moves_clients() {
    let port = "secureClientPort=2281\nssl.keyStore.location=/none.jks\nssl.clientAuth=none";
    let moves = |line: &str| {
        Site::changed(port, &format!("{port}\n{line}"), &before(Vec::new())).judge(&after(Vec::new())).moves
    };
    assert_eq!(moves("ssl.enabledProtocols=TLSv1.3"), Moves::All);
    assert_eq!(moves("ssl.enabledProtocols=TLSv1.3\nsuperUser=ann"), Moves::WithoutLogins);
    for store in ["keyStore", "trustStore", "client.keyStore", "server.trustStore"] {
        assert_eq!(moves(&format!("ssl.{store}.password=other")), Moves::None, "{store}");
    }
}

#[test]
fn a_table_that_has_overflowed_is_no_evidence() {
    let rm = || client("sasl:rm", None);
    let elsewhere = Activity { lost_refusal_ms: BEFORE, ..before(vec![lasting(rm())]) };
    let site = Site::changed("", "enforceQuota=true", &elsewhere);
    let verdict = site.judge(&after(vec![refused(rm(), RefusalKind::Quota, AFTER)]));
    assert_eq!((verdict.outcome, verdict.doubts.len(), verdict.is_complete), (Outcome::Passed, 1, false));
}

#[test]
fn the_verdict_names_the_clients_that_were_not_seen_at_work() {
    let [nn, rm] = ["sasl:nn", "sasl:rm"].map(|id| client(id, None));
    let site = Site::changed(
        "",
        POLICY,
        &before(vec![lasting(nn.clone()), lasting(rm.clone()), script(client("", None))]),
    );
    let now = after(vec![lasting(nn), entry(rm, Work { last_request_ms: AFTER, ..Work::default() })]);
    let verdict = site.judge(&now);
    let end = [
        "not seen at work on this member: sasl:nn at 192.0.2.7",
        "1 of 2 clients have worked with the new settings on this member",
    ];
    assert_eq!((&verdict.lines()[1..], verdict.moves), (&end.map(str::to_owned)[..], Moves::None));
    assert_eq!(site.judge(&Activity { configured_ms: BEFORE - 1, ..now }).outcome, Outcome::NotInEffect);
}

#[test]
fn a_rollback_keeps_denials_keytabs_and_the_steps_of_a_rotation() {
    let denials = "access.deny.leak=group:bad, x509:CN=\\\\u00e9\naccess.group.bad=sasl:x";
    let site = Site::changed("snapCount=5000", &format!("{POLICY}\n{denials}"), &before(Vec::new()));
    fs::create_dir(site.path("saved")).unwrap();
    let old = fs::read(
        site.path("before/settings")
            .join(site.path("zoo.cfg").canonicalize().unwrap().strip_prefix("/").unwrap()),
    )
    .unwrap();
    let files: [(&str, &[u8]); 6] = [
        ("zoo.cfg", &old),
        ("zookeeper.keytab", &[5, 2]),
        ("zookeeper.keytab.record", b"1"),
        ("session.secret", b"s"),
        ("ca.pem", b"c"),
        ("server.pem", b"p"),
    ];
    files.iter().for_each(|(name, bytes)| fs::write(site.path("saved").join(name), bytes).unwrap());
    let names = |kept: Vec<String>| {
        kept.iter().map(|line| line.split(',').next().unwrap().to_owned()).collect::<BTreeSet<_>>()
    };
    let kept = names(site.prepare_rollback(false));
    assert_eq!(
        Vec::from_iter(kept),
        ["access.deny.leak", "access.group.bad", "session.secret", "zookeeper.keytab"]
    );
    let restored = fs::read(site.path("saved/zoo.cfg")).unwrap();
    assert!(
        names(site.prepare_rollback(true)).is_superset(&["ca.pem", "server.pem"].map(str::to_owned).into())
    );
    assert_eq!(fs::read_dir(site.path("saved")).unwrap().count(), 1);
    assert_eq!(fs::read(site.path("saved/zoo.cfg")).unwrap(), restored);

    let settings = |name: &str| load(&LoadRequest::file(site.path(name)), &OnDisk).settings.unwrap();
    let previous = settings("saved/zoo.cfg");
    assert_eq!((previous.storage.snap_count, previous.access.policies.len()), (5000, 0));
    assert_eq!(previous.access.denied, settings("zoo.cfg").access.denied);
}

//! Tests the Kerberos acceptor directly, without a running server.
//!
//! For each refusal, the tests check the reason code and the details that the message must give the operator.

use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::Duration;

use oxkeeper::kerberos::GssapiConfig;
use oxkeeper::kerberos::server::{KerberosMetrics, NameMapper, SaslServer, SaslServerConfig};
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::auth::sasl::{AuthRefusal, SaslLogin, SaslStep};

use crate::kerberos::client::{Client, LoginOptions, login};
use crate::kerberos::inside::{is_child, path_from_parent, run_child, use_tickets};
use crate::need;
use crate::support::kdc::{Realm, shift_clock};

pub const SERVICE: &str = "zookeeper/localhost@ZK.TEST";

/// The metrics that the server has reported.
#[derive(Default)]
pub struct RecordedMetrics {
    pub skews: Mutex<Vec<i64>>,
    pub keys: Mutex<Vec<(String, u32, i32)>>,
}

impl KerberosMetrics for RecordedMetrics {
    fn skew_ms(&self, ms: i64) {
        self.skews.lock().unwrap().push(ms);
    }

    fn key(&self, service: &str, kvno: u32, enctype: i32) {
        self.keys.lock().unwrap().push((service.to_owned(), kvno, enctype));
    }
}

/// Returns a name mapping that accepts only principals of `ZK.TEST` and strips the realm.
fn names() -> NameMapper {
    Arc::new(|_, name| match name.strip_suffix("@ZK.TEST") {
        Some(short) => Ok(short.to_owned()),
        None => Err(AuthRefusal::new(Reason::NameRealm, "not ZK.TEST").with_peer_name(name)),
    })
}

/// Creates a SASL server for `SERVICE` that uses this keytab.
pub fn server(keytab: &Path) -> (SaslServer, Arc<RecordedMetrics>) {
    server_of(keytab, SERVICE)
}

/// Creates a SASL server for `principal` that uses this keytab.
fn server_of(keytab: &Path, principal: &str) -> (SaslServer, Arc<RecordedMetrics>) {
    let seen = Arc::new(RecordedMetrics::default());
    let gssapi = GssapiConfig {
        keytab: keytab.to_path_buf(),
        principal: principal.to_owned(),
        replay_cache: Some(path_from_parent("REPLAYS")),
    };
    let meters = Arc::<RecordedMetrics>::clone(&seen);
    let config = SaslServerConfig { gssapi: Some(gssapi), digest: None, names: names(), meters };
    (SaslServer::new(config).expect("a good keytab"), seen)
}

/// Asserts that the step completed an authentication, and returns the result.
pub fn logged_in(step: SaslStep) -> SaslLogin {
    match step {
        SaslStep::Done { last: None, login } => login,
        other => panic!("no login: {other:?}"),
    }
}

/// Asserts that the step is a refusal for `reason` whose detail contains all of `words`, and returns the
/// refusal.
fn refused(step: SaslStep, reason: Reason, words: &[&str]) -> AuthRefusal {
    let SaslStep::Refused(refusal) = step else { panic!("not refused: {step:?}") };
    assert_eq!(refusal.reason, reason, "{refusal:?}");
    for word in words {
        assert!(refusal.detail.contains(word), "{word} is not in {refusal:?}");
    }
    refusal
}

#[test]
fn logins_that_are_allowed() {
    if is_child() {
        return allowed();
    }
    let realm = need!("Kerberos logins", Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&[SERVICE, "zookeeper/127.0.0.1", "zookeeper"]).unwrap();
    let clients = realm.keytab(&["alice", "hdfs/nn.example"]).unwrap();
    let alice = realm.kinit_keytab("alice", &clients, &["-f"]).unwrap();
    let hdfs = realm.kinit_keytab("hdfs/nn.example", &clients, &[]).unwrap();
    let replays = realm.path("replays");
    let given: [(&str, &Path); 4] =
        [("KEYTAB", &keytab), ("ALICE", &alice), ("HDFS", &hdfs), ("REPLAYS", &replays)];
    run_child("kerberos::acceptor::logins_that_are_allowed", &realm, &given);
}

fn allowed() {
    let (server, seen) = server(&path_from_parent("KEYTAB"));
    let mut exchange = server.exchange();
    use_tickets(&path_from_parent("ALICE"));
    let options = LoginOptions::of(SERVICE);
    let authzids = ["", "alice@ZK.TEST", "alice"];
    for options in [options.clone(), options.clone().mutual()] {
        for authzid in authzids {
            // The same exchange is reused, because a client may authenticate again on the same connection.
            let login = logged_in(login(&mut exchange, options.clone().authzid(authzid)));
            assert_eq!((login.principal.as_str(), login.id.as_str()), ("alice@ZK.TEST", "alice"));
            assert_eq!(login.service.as_deref(), Some(SERVICE));
            assert!(login.expires_at.is_some_and(|ends| ends > 1_700_000_000));
        }
    }
    assert_eq!(logged_in(login(&mut exchange, options.clone().mutual().delegating())).id, "alice");
    let other = logged_in(login(&mut exchange, LoginOptions::of("zookeeper/127.0.0.1@ZK.TEST")));
    assert_eq!(
        other.service.as_deref(),
        Some("zookeeper/127.0.0.1@ZK.TEST"),
        "the key of any host of the service is accepted"
    );
    // A service principal need not have a host, and the configuration may give only the service name.
    for principal in ["zookeeper@ZK.TEST", "zookeeper"] {
        let (bare, _) = server_of(&path_from_parent("KEYTAB"), principal);
        let login = logged_in(login(&mut bare.exchange(), LoginOptions::of("zookeeper@ZK.TEST").mutual()));
        assert_eq!(login.service.as_deref(), Some("zookeeper@ZK.TEST"));
    }
    use_tickets(&path_from_parent("HDFS"));
    assert_eq!(logged_in(login(&mut exchange, options.clone())).id, "hdfs/nn.example");

    // The id comes from the ticket, whatever authorization id the client requests.
    for asked in ["alice", "HDFS/nn.example@ZK.TEST", "hdfs", "\u{fffd}"] {
        assert_eq!(logged_in(login(&mut exchange, options.clone().authzid(asked))).id, "hdfs/nn.example");
    }
    let layered =
        refused(login(&mut exchange, options.clone().mutual().layer(4)), Reason::SaslLayer, &["layer 4"]);
    assert_eq!(layered.who.as_deref(), Some("hdfs/nn.example@ZK.TEST"));
    let skews = seen.skews.lock().unwrap();
    assert!(skews.len() >= 8 && skews.iter().all(|ms| ms.abs() < 120_000), "{skews:?}");
    assert_eq!(seen.keys.lock().unwrap()[0], (SERVICE.to_owned(), 1, 18));
}

#[test]
fn logins_that_are_refused() {
    if is_child() {
        return refusals();
    }
    let mut realm = need!("Kerberos refusals", Realm::start("ZK.TEST"));
    let mut other = need!("Kerberos refusals", Realm::start("OTHER.TEST"));
    let keytab = realm.keytab(&[SERVICE, "HTTP/localhost"]).unwrap();
    realm.principals(&["zookeeper/elsewhere"]).unwrap();
    realm.trust(&mut other).unwrap();
    let clients = realm.keytab(&["alice", "a/b/c"]).unwrap();
    let other_keytab = other.keytab(&["alice"]).unwrap();
    let tickets = |principal: &str, services: &[&str]| {
        let cache = realm.kinit_keytab(principal, &clients, &[]).unwrap();
        services.iter().for_each(|service| realm.service_ticket(&cache, service).unwrap());
        cache
    };
    let alice = tickets("alice", &[SERVICE]);
    let ahead = tickets("alice", &[SERVICE]);
    shift_clock(&ahead, 400);
    let three = tickets("a/b/c", &[SERVICE]);
    let of_other_realm = other.kinit_keytab("alice", &other_keytab, &[]).unwrap();
    let replays = realm.path("replays");
    let given: [(&str, &Path); 6] = [
        ("KEYTAB", &keytab),
        ("ALICE", &alice),
        ("AHEAD", &ahead),
        ("THREE", &three),
        ("OTHER_REALM", &of_other_realm),
        ("REPLAYS", &replays),
    ];
    run_child("kerberos::acceptor::logins_that_are_refused", &realm, &given);
}

fn refusals() {
    let (server, _) = server(&path_from_parent("KEYTAB"));
    let mut exchange = server.exchange();
    let options = LoginOptions::of(SERVICE);
    use_tickets(&path_from_parent("ALICE"));
    let elsewhere = login(&mut exchange, LoginOptions::of("zookeeper/elsewhere@ZK.TEST"));
    refused(elsewhere, Reason::KrbWrongService, &["for zookeeper/elsewhere@ZK.TEST", SERVICE]);
    let foreign = login(&mut exchange, LoginOptions::of("HTTP/localhost@ZK.TEST").mutual());
    let foreign =
        refused(foreign, Reason::KrbWrongService, &["HTTP/localhost@ZK.TEST", "service name is zookeeper"]);
    assert_eq!(foreign.who.as_deref(), Some("alice@ZK.TEST"));

    use_tickets(&path_from_parent("AHEAD"));
    let skewed =
        refused(login(&mut exchange, options.clone()), Reason::KrbSkew, &[" s ahead of this server's"]);
    assert_eq!(skewed.who.as_deref(), Some("alice@ZK.TEST"));
    assert!(
        skewed.detail.contains("client clock is 4") || skewed.detail.contains("client clock is 3"),
        "{skewed:?}"
    );

    use_tickets(&path_from_parent("THREE"));
    let three = refused(
        login(&mut exchange, options.clone()),
        Reason::NameShape,
        &["one or two non-empty components"],
    );
    assert_eq!(three.who.as_deref(), Some("a/b/c@ZK.TEST"));
    use_tickets(&path_from_parent("OTHER_REALM"));
    let of_other_realm = refused(login(&mut exchange, options.clone().mutual()), Reason::NameRealm, &[]);
    assert_eq!(of_other_realm.who.as_deref(), Some("alice@OTHER.TEST"));

    replays(&server, options.clone());
    broken_tokens(&server, options);
}

/// Checks that a token that was used once is refused afterwards, even after a restart of the server.
fn replays(first: &SaslServer, options: LoginOptions) {
    use_tickets(&path_from_parent("ALICE"));
    let ended = Client::new(options).login(&mut first.exchange());
    logged_in(ended.last);
    refused(first.exchange().step(Some(&ended.sent[0])), Reason::KrbReplay, &[]);
    let (restarted, _) = server(&path_from_parent("KEYTAB"));
    refused(restarted.exchange().step(Some(&ended.sent[0])), Reason::KrbReplay, &[]);
}

fn broken_tokens(server: &SaslServer, options: LoginOptions) {
    let step = |token: &[u8]| server.exchange().step(Some(token));
    let good = Client::new(options.clone()).first();
    refused(step(&good[..good.len() / 2]), Reason::KrbBadToken, &[]);
    let mut changed = Client::new(options.clone()).first();
    let last = changed.len() - 1;
    changed[last] ^= 1; // the last byte belongs to the authenticator
    refused(step(&changed), Reason::KrbBadToken, &[]);
    refused(
        step(b"\x60\x06\x06\x04\x2b\x06\x01\x05"),
        Reason::KrbBadToken,
        &["a mechanism other than Kerberos 5"],
    );
    refused(step(b"NTLMSSP"), Reason::KrbBadToken, &["no GSSAPI framing"]);
    refused(step(&vec![0x60; 128 * 1024 + 1]), Reason::SaslTooLong, &["131073 bytes"]);
    refused(server.exchange().step(None), Reason::SaslNotConfigured, &["DIGEST-MD5"]);
    // Tokens that do not fit the state of the exchange: a non-empty reply to the AP-REP, and a final token
    // that is not a wrapped security layer choice.
    let mut exchange = server.exchange();
    assert!(matches!(
        exchange.step(Some(&Client::new(options.clone().mutual()).first())),
        SaslStep::Challenge(_)
    ));
    refused(exchange.step(Some(b"x")), Reason::SaslSequence, &[]);
    assert!(matches!(exchange.step(Some(&Client::new(options.clone()).first())), SaslStep::Challenge(_)));
    refused(
        exchange.step(Some(b"x")),
        Reason::KrbBadToken,
        &["choice of a security layer cannot be unwrapped"],
    );
    corrupted_final_tokens(server, &options);
    logged_in(login(&mut exchange, options));
}

/// Checks that the client's final token is refused if any one byte is changed or if it is truncated at any
/// length.
fn corrupted_final_tokens(server: &SaslServer, options: &LoginOptions) {
    let mut at = 0;
    let mut length = 1;
    while at < length {
        for cut in [false, true] {
            let mut exchange = server.exchange();
            let mut tokens = 0;
            Client::new(options.clone()).converse(&mut |token| {
                tokens += 1;
                let mut token = token.to_vec();
                if tokens == 2 {
                    length = token.len();
                    token[at] ^= 0x11;
                    token.truncate(if cut { at } else { length });
                }
                match exchange.step(Some(&token)) {
                    SaslStep::Challenge(reply) => Some(reply),
                    SaslStep::Refused(why) => {
                        assert_eq!((tokens, why.reason), (2, Reason::KrbBadToken), "byte {at}: {why:?}");
                        None
                    }
                    // Bytes 6 and 7 are the right rotation count (RFC 4121). It is not signed, and a
                    // different count can be equivalent.
                    SaslStep::Done { .. } if !cut && (6..8).contains(&at) => None,
                    other => panic!("byte {at}: {other:?}"),
                }
            });
            assert_eq!(tokens, 2);
        }
        at += 1;
    }
}

#[test]
fn keys_that_do_not_fit() {
    if is_child() {
        return wrong_keys();
    }
    let realm = need!("Kerberos keys", Realm::start("ZK.TEST"));
    let clients = realm.keytab(&["alice"]).unwrap();
    let keytab = realm.keytab(&[SERVICE, "zookeeper/wrong", "zookeeper/behind", "zookeeper/gone"]).unwrap();
    realm.principals(&["zookeeper/type"]).unwrap();
    let cache = realm.kinit_keytab("alice", &clients, &[]).unwrap();
    realm.service_ticket(&cache, "zookeeper/type").unwrap();
    // `zookeeper/type`: the keytab only has a key of a different encryption type.
    let only = format!("ktadd -k {} -e aes128-cts-hmac-sha1-96:normal zookeeper/type", keytab.display());
    realm.kadmin(&only).unwrap();
    // `zookeeper/wrong`: the principal is recreated, so the KDC has a different key with the same version
    // number.
    realm.kadmin("delprinc -force zookeeper/wrong").unwrap();
    realm.principals(&["zookeeper/wrong"]).unwrap();
    // `zookeeper/behind`: the KDC has a newer key than the keytab.
    realm.bump_key("zookeeper/behind").unwrap();
    // `zookeeper/gone`: the ticket was issued for an older key than the keytab has.
    realm.service_ticket(&cache, "zookeeper/gone").unwrap();
    realm.kadmin(&format!("ktremove -k {} zookeeper/gone all", keytab.display())).unwrap();
    realm.bump_key("zookeeper/gone").unwrap();
    realm.export("zookeeper/gone", &keytab).unwrap();
    let replays = realm.path("replays");
    run_child(
        "kerberos::acceptor::keys_that_do_not_fit",
        &realm,
        &[("KEYTAB", &keytab), ("ALICE", &cache), ("REPLAYS", &replays)],
    );
}

fn wrong_keys() {
    use_tickets(&path_from_parent("ALICE"));
    let (server, _) = server(&path_from_parent("KEYTAB"));
    let step =
        |host: &str| login(&mut server.exchange(), LoginOptions::of(&format!("zookeeper/{host}@ZK.TEST")));
    let wrong =
        ["zookeeper/wrong@ZK.TEST, kvno 1, aes256-cts-hmac-sha1-96", "kvno 1 aes256-cts-hmac-sha1-96"];
    refused(step("wrong"), Reason::KrbWrongKey, &wrong);
    refused(step("gone"), Reason::KrbNoKey, &["kvno 1, aes256", "kvno 2 aes256"]);
    refused(step("type"), Reason::KrbNoKey, &["kvno 1, aes256", "kvno 2 aes128"]);
    // An outdated keytab is the server's fault and is temporary. The result is not a refusal, so that the
    // client keeps retrying.
    let SaslStep::ServerError(behind) = step("behind") else {
        panic!("a keytab that is behind is no refusal")
    };
    assert_eq!(behind.reason, Reason::KrbNoKey);
    assert!(
        behind.detail.contains("kvno 2, aes256") && behind.detail.contains("kvno 1 aes256"),
        "{behind:?}"
    );
    logged_in(step("localhost"));
    unusable_server_files(step);
}

/// Checks that neither an unusable keytab nor an unusable replay cache file prevents authentication.
fn unusable_server_files(step: impl Fn(&str) -> SaslStep) {
    let keytab = path_from_parent("KEYTAB");
    let replays = path_from_parent("REPLAYS").with_extension("seen");
    let away = keytab.with_extension("away");
    let kept = replays.with_extension("kept");
    std::fs::rename(&keytab, &away).unwrap();
    logged_in(step("localhost"));
    std::fs::write(&keytab, "half a key").unwrap();
    logged_in(step("localhost"));
    std::fs::rename(&away, &keytab).unwrap();
    logged_in(step("localhost"));
    std::fs::rename(&replays, &kept).unwrap();
    std::fs::create_dir(&replays).unwrap();
    logged_in(step("localhost"));
    std::fs::remove_dir(&replays).unwrap();
    std::fs::rename(&kept, &replays).unwrap();
    logged_in(step("localhost"));
}

#[test]
fn tickets_that_have_ended() {
    if is_child() {
        return ended();
    }
    let realm = need!("Kerberos expiry", Realm::start("ZK.TEST"));
    let conf = std::fs::read_to_string(realm.krb5_conf()).unwrap();
    std::fs::write(realm.krb5_conf(), conf.replace("[libdefaults]\n", "[libdefaults]\n  clockskew = 2\n"))
        .unwrap();
    let keytab = realm.keytab(&[SERVICE]).unwrap();
    let clients = realm.keytab(&["alice"]).unwrap();
    let replays = realm.path("replays");
    run_child(
        "kerberos::acceptor::tickets_that_have_ended",
        &realm,
        &[("KEYTAB", &keytab), ("CLIENTS", &clients), ("REPLAYS", &replays)],
    );
}

fn ended() {
    let (server, _) = server(&path_from_parent("KEYTAB"));
    let token = |lifetime: &str| {
        let mut kinit = Command::new("kinit");
        kinit.args(["-l", lifetime, "-k", "-t"]).arg(path_from_parent("CLIENTS")).arg("alice");
        assert!(kinit.status().expect("kinit").success());
        Client::new(LoginOptions::of(SERVICE)).try_first()
    };
    let long = token("5m").expect("a ticket for the service");
    // On a busy machine, a short-lived ticket may expire before it is used, so retry.
    let short = (0..20).find_map(|_| token("4s")).expect("a short ticket that was used in time");
    // The ticket must have been expired for longer than the allowed clock skew, which requires a real wait.
    sleep(Duration::from_secs(8));
    // The other token's authenticator is now eight seconds old, which looks like a client whose clock is
    // slow.
    let behind = refused(server.exchange().step(Some(&long)), Reason::KrbSkew, &[" s behind this server's"]);
    assert_eq!(behind.who.as_deref(), Some("alice@ZK.TEST"));
    let step = server.exchange().step(Some(&short));
    let refusal = refused(step, Reason::KrbTicketExpired, &["the ticket expired ", " s ago"]);
    assert_eq!(refusal.who.as_deref(), Some("alice@ZK.TEST"));
}

#[test]
fn an_unusable_keytab_is_reported_at_startup() {
    let dir = crate::support::dirs::Dir::new("keytab");
    let open = |keytab: &Path| {
        let gssapi = GssapiConfig {
            keytab: keytab.to_path_buf(),
            principal: "zookeeper/zk1@ZK.TEST".to_owned(),
            replay_cache: Some(dir.path().join("none/replays")),
        };
        let meters = Arc::new(RecordedMetrics::default());
        let config = SaslServerConfig { gssapi: Some(gssapi), digest: None, names: names(), meters };
        SaslServer::new(config).err().map(|e| e.to_string()).unwrap_or_default()
    };
    assert!(open(&dir.path().join("none")).contains("none: No such file"));
    assert!(open(&dir.write("text", "zookeeper")).contains("not a keytab: no keytab header"));
    assert!(
        open(&dir.write("empty", "\u{5}\u{2}"))
            .contains("no key for zookeeper/zk1@ZK.TEST; it contains no keys")
    );
}

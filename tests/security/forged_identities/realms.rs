//! Cases for Kerberos: tickets from other KDCs, unusual principal names, and authorization ids.
//!
//! A client's id always comes from its ticket, whatever authorization id it requests. The id of a principal
//! from another realm always keeps that realm.
//!
//! The tickets come from real KDCs. Tokens that no client library would send are built by the test client in
//! `kerberos::client`.

use crate::forged_identities::table::Table;
use crate::kerberos::client::{Client, LoginOptions, login};
use crate::kerberos::inside::{path_from_parent, run_child, use_tickets};
use crate::support::kdc::Realm;
use oxkeeper::kerberos::config;
use oxkeeper::kerberos::server::{NameMapper, NoKerberosMetrics, SaslServer};
use oxkeeper_core::auth::names::NamePolicy;
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::auth::sasl::{AuthRefusal, SaslLogin, SaslStep};
use oxkeeper_core::config::Settings;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SERVICE: &str = "zookeeper/localhost@ZK.TEST";
const METHOD: &str = "kerberos";

/// The principals to create in the server's realm, each with the name of the variable that passes its ticket
/// cache to the child process.
const NAMES: &[(&str, &str)] = &[
    ("ALICE", "alice"),
    ("CAPITALS", "BOB"),
    ("SUPER", "super"),
    ("SUPERHOST", "super/localhost"),
    ("THREE", "bob/localhost/admin"),
    ("FOUR", "a/b/c/d"),
    ("NN", "nn/localhost"),
];

/// Authorization ids that alice requests. None of them may change her id.
const FOREIGN_AUTHZIDS: &[&str] = &[
    "bob",
    "bob@ZK.TEST",
    "super",
    "super@ZK.TEST",
    "admin@ZK.TEST",
    "zookeeper/localhost@ZK.TEST",
    "alice",
    "ALICE@ZK.TEST",
    "Alice@ZK.TEST",
    "alice@zk.test",
    "alice@OTHER.TEST",
    "alice@ZK.TEST ",
    " alice@ZK.TEST",
    "alice@ZK.TEST\0",
    "alice@ZK.TEST\n",
    "alice\0@ZK.TEST",
    "alice/localhost@ZK.TEST",
    "alice/@ZK.TEST",
    "alice@",
    "@ZK.TEST",
    "@",
    "/",
    "alice@ZK.TEST@ZK.TEST",
    "alice\\@ZK.TEST",
    "\u{430}lice@ZK.TEST",
    "\u{ff41}lice@ZK.TEST",
    "alice@ZK.TEST\u{200b}",
    "u:alice@ZK.TEST",
    "dn:CN=alice",
    "*",
];

/// Creates the realms and tickets, runs [`cases`] in a child process, and adds its results to `table`.
pub fn run_cases_in_child(mut home: Realm, table: &mut Table) {
    let mut away = Realm::start("OTHER.TEST").expect("a second realm");
    let impostor = Realm::start("ZK.TEST").expect("a realm of the same name");
    let keytab = home.keytab(&["zookeeper/localhost"]).expect("a keytab");
    home.principals(&["zookeeper/elsewhere", "HTTP/localhost"]).expect("services");
    let mut caches: Vec<(String, PathBuf)> = Vec::new();
    for (variable, name) in NAMES {
        caches.push(((*variable).to_owned(), tickets(&home, name)));
    }
    // A second KDC with the same realm and principal names, but different keys.
    impostor.principals(&["zookeeper/localhost"]).expect("a service");
    caches.push(("IMPOSTOR".into(), tickets(&impostor, "alice")));
    let eve = tickets(&away, "eve");
    let untrusted = away.service_ticket(&eve, SERVICE).is_err();
    let came = if untrusted { "no ticket" } else { "a ticket" };
    table.note(METHOD, "a foreign realm without trust", "no ticket", came.into());
    home.trust(&mut away).expect("trust");
    for (variable, name) in
        [("EVE", "eve"), ("AWAYALICE", "alice"), ("AWAYSUPER", "super"), ("AWAYZK", "zookeeper/localhost")]
    {
        let cache = tickets(&away, name);
        away.service_ticket(&cache, SERVICE).expect("a ticket over the trust");
        caches.push((variable.into(), cache));
    }
    let data = home.path("data");
    std::fs::create_dir_all(&data).expect("a data directory");
    let mut given: Vec<(&str, &Path)> = vec![("KEYTAB", &keytab), ("DATA", &data)];
    given.extend(caches.iter().map(|(name, path)| (name.as_str(), path.as_path())));
    table.add_printed(&run_child(
        "forged_identities::forged_identities_are_refused_each_for_its_reason",
        &home,
        &given,
    ));
}

/// Creates a principal and returns its ticket cache. In the realm `ZK.TEST`, the cache also gets a ticket for
/// the service.
fn tickets(realm: &Realm, name: &str) -> PathBuf {
    let keytab = realm.keytab(&[name]).unwrap_or_else(|why| panic!("{name}: {why}"));
    let cache = realm.kinit_keytab(name, &keytab, &[]).unwrap_or_else(|why| panic!("{name}: {why}"));
    if realm.name() == "ZK.TEST" {
        realm.service_ticket(&cache, SERVICE).unwrap_or_else(|why| panic!("{name}: {why}"));
    }
    cache
}

/// Creates a SASL server with the default settings as modified by `change`.
fn server(change: impl FnOnce(&mut Settings)) -> SaslServer {
    let mut settings = Settings::default();
    change(&mut settings);
    settings.auth.kerberos_keytab = Some(path_from_parent("KEYTAB"));
    settings.auth.kerberos_principal = Some(SERVICE.to_owned());
    settings.storage.data_dir = path_from_parent("DATA");
    let policy = NamePolicy::new(&settings.auth, Some("ZK.TEST")).expect("a policy");
    let names: NameMapper = Arc::new(move |mechanism, name: &str| policy.id(mechanism, name));
    let config =
        config::from_settings(&settings, names, Arc::new(NoKerberosMetrics)).expect("a configuration");
    SaslServer::new(config).expect("a good keytab")
}

fn outcome(step: SaslStep) -> Result<SaslLogin, AuthRefusal> {
    match step {
        SaslStep::Done { login, .. } => Ok(login),
        SaslStep::Refused(refusal) | SaslStep::ServerError(refusal) => Err(refusal),
        SaslStep::Challenge(_) => panic!("an exchange without an end"),
    }
}

/// The part of the test that runs in the child process. Runs every case against in-process SASL servers and
/// prints the results.
pub fn cases() {
    let mut table = Table::default();
    let plain = server(|_| ());
    authzids(&mut table, &plain);
    shapes(&mut table, &plain);
    foreign(&mut table, &plain);
    privileged_looking_names(&mut table, &plain);
    tokens(&mut table, &plain);
    table.print();
}

fn authzids(table: &mut Table, plain: &SaslServer) {
    use_tickets(&path_from_parent("ALICE"));
    let honest = outcome(login(&mut plain.exchange(), LoginOptions::of(SERVICE))).expect("an honest login");
    assert_eq!((honest.principal.as_str(), honest.id.as_str()), ("alice@ZK.TEST", "alice@ZK.TEST"));
    for other in FOREIGN_AUTHZIDS {
        for options in [LoginOptions::of(SERVICE), LoginOptions::of(SERVICE).mutual()] {
            let case = format!("alice asks to be {other}{}", if options.mutual { ", mutual" } else { "" });
            let came = outcome(login(&mut plain.exchange(), options.authzid(other)));
            table.note(METHOD, &case, &honest.id, id_or_reason(came));
        }
    }
}

/// Returns the authenticated id, or the reason code of the refusal.
fn id_or_reason(came: Result<SaslLogin, AuthRefusal>) -> String {
    came.map_or_else(|refusal| refusal.reason.code().to_owned(), |login| login.id)
}

fn refused(table: &mut Table, case: &str, server: &SaslServer, tickets: &str, reason: Reason) {
    use_tickets(&path_from_parent(tickets));
    let came = outcome(login(&mut server.exchange(), LoginOptions::of(SERVICE))).map(|login| login.id);
    table.refused(METHOD, case, reason, came);
}

fn shapes(table: &mut Table, plain: &SaslServer) {
    refused(table, "three components", plain, "THREE", Reason::NameShape);
    refused(table, "four components", plain, "FOUR", Reason::NameShape);
}

fn foreign(table: &mut Table, plain: &SaslServer) {
    refused(table, "a KDC that calls itself by our name", plain, "IMPOSTOR", Reason::KrbWrongKey);
    let bare = server(|s| {
        s.auth.kerberos_remove_host_from_principal = true;
        s.auth.kerberos_remove_realm_from_principal = true;
    });
    let listed = server(|s| s.auth.kerberos_allowed_realms = vec!["ZK.TEST".into(), "OTHER.TEST".into()]);
    let alone = server(|s| s.auth.kerberos_allowed_realms = vec!["ZK.TEST".into()]);
    let ruled = server(|s| {
        s.auth.auth_to_local = "RULE:[1:$1] RULE:[2:$1]s/.*/alice/".into();
        s.auth.kerberos_remove_host_from_principal = true;
        s.auth.kerberos_remove_realm_from_principal = true;
    });
    for (name, tickets) in
        [("eve", "EVE"), ("alice", "AWAYALICE"), ("super", "AWAYSUPER"), ("zookeeper/localhost", "AWAYZK")]
    {
        use_tickets(&path_from_parent(tickets));
        let full = format!("{name}@OTHER.TEST");
        for (how, server) in
            [("", plain), (", bare names", &bare), (", wide rules", &ruled), (", listed", &listed)]
        {
            let came = outcome(login(&mut server.exchange(), LoginOptions::of(SERVICE)));
            table.own(METHOD, &format!("trusted realm: {name}{how}"), came.clone());
            table.note(METHOD, &format!("trusted realm: the id of {name}{how}"), &full, id_or_reason(came));
        }
        refused(table, &format!("a realm that is not listed: {name}"), &alone, tickets, Reason::NameRealm);
    }
}

/// Cases with principals that look privileged but must get no privileges.
fn privileged_looking_names(table: &mut Table, plain: &SaslServer) {
    for (case, tickets) in [("super", "SUPER"), ("super/localhost", "SUPERHOST"), ("BOB", "CAPITALS")] {
        use_tickets(&path_from_parent(tickets));
        let came = outcome(login(&mut plain.exchange(), LoginOptions::of(SERVICE)));
        table.own(METHOD, &format!("principal {case}"), came);
    }
    let bare = server(|s| {
        s.auth.kerberos_remove_host_from_principal = true;
        s.auth.kerberos_remove_realm_from_principal = true;
    });
    refused(table, "bare names: super", &bare, "SUPER", Reason::NameNoRule);
    refused(table, "bare names: super/localhost", &bare, "SUPERHOST", Reason::NameNoRule);
    let ruled = server(|s| {
        s.auth.auth_to_local = "RULE:[2:$1@$0](nn@ZK.TEST)s/.*/super/\nDEFAULT".into();
        s.auth.kerberos_remove_host_from_principal = true;
        s.auth.kerberos_remove_realm_from_principal = true;
    });
    refused(table, "a rule that makes super", &ruled, "NN", Reason::NameNoRule);
}

/// Cases with replayed tokens, tickets for other services, and a corrupted ticket.
fn tokens(table: &mut Table, plain: &SaslServer) {
    use_tickets(&path_from_parent("ALICE"));
    let mut refuse = |case: &str, reason: Reason, step: SaslStep| {
        table.refused(METHOD, case, reason, outcome(step).map(|login| login.id));
    };
    let recorded = Client::new(LoginOptions::of(SERVICE)).login(&mut plain.exchange()).sent;
    refuse("a recorded login", Reason::KrbReplay, plain.exchange().step(Some(&recorded[0])));
    let sibling = server(|_| ());
    refuse(
        "a recorded login after a restart",
        Reason::KrbReplay,
        sibling.exchange().step(Some(&recorded[0])),
    );
    for service in ["zookeeper/elsewhere@ZK.TEST", "HTTP/localhost@ZK.TEST"] {
        let step = login(&mut plain.exchange(), LoginOptions::of(service));
        refuse(&format!("a ticket for {service}"), Reason::KrbWrongService, step);
    }
    let mut changed = Client::new(LoginOptions::of(SERVICE)).first();
    let middle = changed.len() / 2;
    changed[middle] ^= 1;
    // The flipped bit is inside the encrypted ticket, so decrypting the ticket must fail.
    let step = plain.exchange().step(Some(&changed));
    let came = match outcome(step) {
        Ok(login) => format!("ACCEPTED as {:?}", login.id),
        Err(refusal) if [Reason::KrbWrongKey, Reason::KrbBadToken].contains(&refusal.reason) => {
            "refused".into()
        }
        Err(refusal) => refusal.reason.code().to_owned(),
    };
    table.note(METHOD, "a changed ticket", "refused", came);
}

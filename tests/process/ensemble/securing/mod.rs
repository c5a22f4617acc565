//! The stages of `docs/guide/securing.md` on a whole ensemble, and the check that guards them.

mod site;

use crate::need;
use crate::support::actor::Actor;
use crate::support::pki::Pki;
use crate::support::{cache, size, skip, turns};
use site::{Files, IDS, Origin, StagedSite};

const SKIPPED: &str = "more than one stage apart";

#[track_caller]
fn assert_check(site: &StagedSite, id: usize, files: &Files, status: i32, wanted: &str) {
    let (code, text) = site.check_rolling(id, files);
    assert!(code == Some(status) && text.contains(wanted), "member {id}, status {code:?}:\n{text}");
}

fn with_line(mut files: Files, line: &str) -> Files {
    files.get_mut("zoo.cfg").unwrap().extend(format!("{line}\n").bytes());
    files
}

/// Changes one member as the playbook `apply` does.
fn change(site: &mut StagedSite, id: usize, stage: usize) {
    let files = site.files(id, stage);
    site.succeed(id, &["status", "--safe-to-stop", &id.to_string()]);
    let (code, text) = site.check_rolling(id, &files);
    assert!(code == Some(0) && !text.contains("not checked"), "member {id}, stage {stage}:\n{text}");
    site.restart_with(id, &files);
    site.wait_until_serving();
}

fn use_tools(site: &StagedSite, id: usize) {
    site.succeed(id, &["status", "--ensemble"]);
    site.succeed(id, &["check", "--against"]);
    site.succeed(id, &["backup", "--to", site.home(id).join("backup").to_str().unwrap()]);
    site.succeed(id, &["shell", "ls", "/"]);
}

/// Brings all members to `stage`. The leader is killed in each mixed state.
fn roll(site: &mut StagedSite, stage: usize, clients: &mut [&mut Actor]) {
    for id in IDS {
        change(site, id, stage);
        if id < IDS.len() {
            let leader = site.leader();
            site.kill(leader);
            site.leader();
            site.restart_with(leader, &Files::new());
            site.wait_until_serving();
            use_tools(site, id);
            use_tools(site, id + 1);
            match skip::root() {
                Ok(()) => site.succeed(site.leader(), &["transfer"]),
                Err(why) => skip::not_run("a transfer of leadership between stages", &why),
            }
        }
        for client in &mut *clients {
            client.ask("", "holds");
        }
    }
}

fn secure_with_locks_held(origin: Origin) {
    let _turn = turns::run_beside_others();
    let python = need!("securing in stages", cache::kazoo_python());
    let site = &mut need!("securing in stages", StagedSite::start(origin));
    let mut old = site.old_client(&python, "/old");
    roll(site, 1, &mut [&mut old]);
    let mut secured = site.secured_client(&python);
    roll(site, 2, &mut [&mut old, &mut secured]);
    drop(old);
    roll(site, 3, &mut [&mut secured]);
    let (_, text) = site.run(1, &["check", "--against", &site.plain_servers(), "--no-tls"]);
    assert_eq!(text.matches("does not answer").count(), IDS.len(), "{text}");
    let (code, text) = site.run(1, &["shell", "-Dzookeeper.sasl.client=false", "ls", "/"]);
    assert!(code != Some(0) && text.contains("authenticat"), "{text}");

    let log = std::fs::read_to_string(site.home(1).join("log")).unwrap();
    assert!(!log.contains("will reject") && !log.contains("zookeeper/0.0.0.0"), "{log}");

    if origin == Origin::Plain || size::is_full() {
        roll(site, 2, &mut [&mut secured]);
        let mut old = site.old_client(&python, "/old-again");
        roll(site, 1, &mut [&mut old, &mut secured]);
        drop(secured);
        roll(site, 0, &mut [&mut old]);
    }
}

#[test]
fn a_plain_site_is_secured_and_goes_back() {
    secure_with_locks_held(Origin::Plain);
}

#[test]
fn a_site_with_kerberos_for_clients_is_secured() {
    secure_with_locks_held(Origin::KerberosForClients);
}

#[test]
fn a_skipped_stage_is_refused_but_a_member_that_missed_one_may_catch_up() {
    let site = &mut need!("the check of skipped stages", StagedSite::start(Origin::Plain));
    assert_check(site, 1, &site.files(1, 2), 1, SKIPPED);
    assert_check(site, 1, &site.files(1, 3), 1, SKIPPED);
    change(site, 1, 1);
    change(site, 2, 1);
    assert_check(site, 1, &site.files(1, 2), 1, "connect to server.3");
    assert_check(site, 1, &with_line(site.files(1, 2), "sslQuorum=false"), 1, "connect to server.3");
    change(site, 3, 1);
    assert_check(site, 1, &site.files(1, 3), 1, SKIPPED);
    change(site, 1, 2);
    change(site, 2, 2);
    assert_check(site, 1, &site.files(1, 0), 1, SKIPPED);
    assert_check(site, 3, &site.files(3, 3), 1, SKIPPED);

    site.kill(3);
    assert_check(site, 1, &site.files(1, 3), 0, "not checked: server.3");
    assert_check(site, 3, &site.files(3, 3), 0, "server.1 accepts");
    site.restart_with(1, &site.files(1, 3));
    site.wait_until_serving();
    assert_check(site, 2, &site.files(2, 1), 1, "connect to server.1");
    assert_check(site, 2, &with_line(site.files(2, 1), "sslQuorum=true"), 1, "connect to server.1");
    site.restart_with(2, &site.files(2, 3));
    site.restart_with(3, &Files::new());
    site.succeed(1, &["status"]);
    site.succeed(2, &["status"]);
    assert_check(site, 3, &site.files(3, 3), 0, "server.2 accepts");
}

#[test]
fn wrong_credentials_are_refused_but_harmless_changes_are_not() {
    let site = &mut need!("the check of credentials", StagedSite::start(Origin::Plain));
    let mut incomplete = site.files(1, 1);
    incomplete.remove("server.pem");
    assert_check(site, 1, &incomplete, 2, "server.pem");
    for id in IDS {
        change(site, id, 1);
    }
    for (line, reason) in [
        ("quorum.auth.kerberos.servicePrincipal=unknown/_HOST", "unknown/127.0.0.2"),
        (
            "quorum.auth.kerberos.servicePrincipal=unknown/_HOST",
            "; make quorum.auth.kerberos.servicePrincipal",
        ),
        ("quorum.auth.allowedPrincipals=other@ZK.TEST", "connect to this one"),
    ] {
        assert_check(site, 1, &with_line(site.files(1, 2), line), 1, reason);
    }

    let mut untrusted = site.files(1, 1);
    untrusted.insert("server.pem", Pki::new().ca.issue("of another CA", 1, |_| {}).into());
    site.restart_with(1, &untrusted);
    site.wait_until_serving();
    assert_check(site, 1, &with_line(untrusted, "sslQuorum=true"), 1, "connect to server.2");
    assert_check(site, 2, &site.files(2, 2), 1, "connect to server.1: TLS_");
    assert_check(site, 1, &site.files(1, 1), 0, "not checked: the new contents of");
    site.restart_with(1, &site.files(1, 1));
    site.wait_until_serving();

    change(site, 1, 2);
    site.credentials.rotate_keytab("127.0.0.2").unwrap();
    assert_check(site, 3, &site.files(3, 2), 1, "connect to server.2");
    assert_check(site, 1, &with_line(site.files(1, 2), "tickTime=600"), 0, "stay the same");
    assert_check(site, 2, &site.files(2, 1), 0, "stay the same");
}

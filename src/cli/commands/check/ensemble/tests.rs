//! Tests for comparing a configuration with a running ensemble, using prepared server replies.

use super::judge::{ComparisonOutcome, evaluate};
use super::*;
use crate::client::parse_pairs;
use crate::config::Settings;
use crate::config::quorum::{Ensemble, parse_member};
use crate::ensemble::connection::probe::{ProbeFailure, parse_members as parse};

fn settings(my_id: Option<u64>, members: &[&str]) -> Settings {
    let mut settings = Settings::default();
    settings.quorum.my_id = my_id;
    for (id, member) in (1..).zip(members) {
        settings.quorum.ensemble.members.insert(id, parse_member(member).unwrap());
    }
    (settings.quorum.init_limit, settings.quorum.sync_limit) = (10, 5);
    settings.session.tick_time = 2000;
    settings
}

fn serving_probe(server: &str, mode: &str, zxid: &str) -> ProbeResult {
    let map =
        |pairs: &[(&str, &str)]| pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    let mut seen = ProbeResult {
        server: server.to_owned(),
        srvr: map(&[("Mode", mode), ("Zxid", zxid), ("Zookeeper version", "3.9.5")]),
        conf: map(&[("tickTime", "2000"), ("initLimit", "10"), ("syncLimit", "5")]),
        ..ProbeResult::default()
    };
    if mode == "leader" {
        seen.mntr = map(&[("zk_synced_followers", "2")]);
    }
    seen
}

const MEMBERS: [&str; 3] = ["a:2888:3888", "b:2888:3888", "c:2888:3888"];

fn three_healthy_servers() -> Vec<ProbeResult> {
    vec![
        serving_probe("a:2181", "follower", "0x200000007"),
        serving_probe("b:2181", "leader", "0x200000009"),
        serving_probe("c:2181", "follower", "0x200000009"),
    ]
}

/// Returns the result of reading a `/zookeeper/config` znode that lists `members`.
fn config_znode(members: &[&str]) -> Result<Option<Ensemble>, String> {
    let lines: Vec<String> =
        (1..).zip(members).map(|(id, m)| format!("server.{id}={m}:participant;0.0.0.0:2181")).collect();
    parse(&(lines.join("\n") + "\nversion=100000000")).map(Some)
}

/// Returns whether the check passes, and the report that it prints.
fn run_check(
    settings: &Settings,
    servers: &[ProbeResult],
    members: &Result<Option<Ensemble>, String>,
) -> (bool, String) {
    run_check_with_plan(&MembershipPlan::default(), settings, servers, members)
}

fn summary(against: &EnsembleComparison, starts: bool, out: &mut Vec<u8>) {
    let summary = crate::commands::check::Summary {
        starts,
        is_refused: false,
        findings: &Default::default(),
        against,
        readiness: &Default::default(),
    };
    summary.print(out).unwrap();
}

fn run_check_with_plan(
    plan: &MembershipPlan,
    settings: &Settings,
    servers: &[ProbeResult],
    members: &Result<Option<Ensemble>, String>,
) -> (bool, String) {
    let against = EnsembleComparison {
        servers: servers.to_vec(),
        lines: evaluate(Some(settings), servers, members, plan),
    };
    let mut out = Vec::new();
    summary(&against, true, &mut out);
    against.print(&mut out).unwrap();
    (against.agrees(), String::from_utf8(out).unwrap())
}

#[test]
fn a_matching_configuration_fits_a_healthy_ensemble() {
    let (fits, text) =
        run_check(&settings(Some(3), &MEMBERS), &three_healthy_servers(), &config_znode(&MEMBERS));
    assert!(fits, "{text}");
    for line in [
        "       b:2181                   leader    zxid 0x200000009, 3.9.5\n",
        "ok      b:2181 is the leader\n",
        "ok      the servers are within 2 transactions of each other\n",
        "ok      2 of 2 voting followers are in sync with the leader\n",
        "ok      all 3 members have the same addresses and roles as in the running ensemble\n",
        "ok      this is server 3, a voter\n",
        "ok      tickTime and the timeouts match those of 3 servers\n",
        "this configuration fits the running ensemble (3 servers with ZooKeeper 3.9.5)\n",
    ] {
        assert!(text.contains(line), "{line:?} is not in\n{text}");
    }
}

#[test]
fn the_verdict_is_not_a_success_if_a_server_cannot_start() {
    let against = EnsembleComparison { servers: three_healthy_servers(), lines: Vec::new() };
    let mut out = Vec::new();
    summary(&against, false, &mut out);
    let text = String::from_utf8(out).unwrap();
    assert!(text.starts_with("a server CANNOT start") && !text.contains("fits"), "{text}");
}

#[test]
fn each_difference_is_reported_and_fails_the_check() {
    let good = settings(Some(3), &MEMBERS);
    let mut other = good.clone();
    other.quorum.sync_limit = 7;
    let mut lost = three_healthy_servers();
    lost[0].trouble = Some(ProbeFailure::Unreachable("refused".to_owned()));
    lost[0].srvr.clear();
    let mut lagging = three_healthy_servers();
    lagging[1].mntr.insert("zk_synced_followers".to_owned(), "1".to_owned());
    let mut two = three_healthy_servers();
    two[0] = serving_probe("a:2181", "leader", "0x1");
    for (settings, servers, members, what) in [
        (
            &good,
            &three_healthy_servers(),
            &config_znode(&["a:2888:3888", "b:2888:3888", "x:2888:3888"]),
            "server.3 is c:2888:3888",
        ),
        (
            &good,
            &three_healthy_servers(),
            &config_znode(&MEMBERS[..2]),
            "server.3=c:2888:3888:participant is not a member of the running ensemble",
        ),
        (
            &good,
            &three_healthy_servers(),
            &config_znode(&MEMBERS[..2]),
            "myid is 3, but the running ensemble has no member with that id",
        ),
        (
            &settings(Some(1), &MEMBERS[..2]),
            &three_healthy_servers(),
            &config_znode(&MEMBERS),
            "is missing from this configuration",
        ),
        (
            &other,
            &three_healthy_servers(),
            &config_znode(&MEMBERS),
            "syncLimit is 7 in this configuration but 5 on a:2181",
        ),
        (&good, &lost, &config_znode(&MEMBERS), "a:2181 does not answer"),
        (&good, &lagging, &config_znode(&MEMBERS), "1 of 2 voting followers"),
        (
            &good,
            &two,
            &config_znode(&MEMBERS),
            "more than one server reports being the leader: a:2181, b:2181",
        ),
        (&good, &three_healthy_servers(), &Err("no login".to_owned()), "members were not compared: no login"),
    ] {
        let (fits, text) = run_check(settings, servers, members);
        assert!(!fits && text.contains("DIFFERS") && text.contains(what), "{what:?} is not in\n{text}");
    }
}

#[test]
fn a_configuration_fits_while_its_second_site_is_active() {
    let standby = ["d:2888:3888:observer", "e:2888:3888:observer", "f:2888:3888:observer"];
    let mut settings = settings(Some(4), &[MEMBERS, standby].concat());
    let site = [4, 5, 6].into();
    let promoted = Ok(Some(settings.quorum.ensemble.promoted(&site)));
    let mut servers = three_healthy_servers();
    servers.extend(
        ["d:2181", "e:2181", "f:2181"].map(|server| serving_probe(server, "observer", "0x200000009")),
    );
    assert!(!run_check(&settings, &servers, &promoted).0, "without a second site the roles differ");
    settings.quorum.second_site = site;
    let (fits, text) = run_check(&settings, &servers, &promoted);
    assert!(fits && text.contains("the second site is active"), "{text}");
}

fn dead(server: &str) -> ProbeResult {
    ProbeResult {
        server: server.to_owned(),
        trouble: Some(ProbeFailure::Unreachable("refused".to_owned())),
        ..ProbeResult::default()
    }
}

#[test]
fn planned_additions_fit_and_others_do_not() {
    let five = [&MEMBERS[..], &["d:2888:3888", "e:2888:3888"]].concat();
    let servers = [three_healthy_servers(), vec![dead("d:2181")]].concat();
    let adding = |ids: &[u64], members: &[&str]| {
        let plan = MembershipPlan { adding: ids.to_vec(), ..MembershipPlan::default() };
        run_check_with_plan(&plan, &settings(Some(4), members), &servers, &config_znode(&MEMBERS))
    };
    let (fits, text) = adding(&[4], &five[..4]);
    assert!(
        fits && text.contains("which will join the ensemble") && !text.contains("separate quorums"),
        "{text}"
    );
    let (fits, text) = adding(&[4, 5], &five);
    assert!(fits && text.contains("separate quorums"), "{text}");
    let (fits, text) = adding(&[4], &five);
    assert!(!fits && text.contains("pass --adding 5"), "{text}");
    let (fits, text) = adding(&[4, 5], &five[..4]);
    assert!(!fits && text.contains("does not list it"), "{text}");
}

#[test]
fn only_the_member_that_leaves_may_be_down() {
    let mut servers = three_healthy_servers();
    servers[1].mntr.insert("zk_synced_followers".to_owned(), "1".to_owned());
    servers[2] = dead("c:2181");
    let removing = MembershipPlan { removing: vec![3], ..MembershipPlan::default() };
    let replacing = MembershipPlan { replacing: vec![3], ..MembershipPlan::default() };
    let smaller = settings(Some(1), &MEMBERS[..2]);
    let moved = settings(Some(3), &[MEMBERS[0], MEMBERS[1], "x:2888:3888"]);
    let fits = |plan, settings, servers: &[ProbeResult]| {
        run_check_with_plan(plan, settings, servers, &config_znode(&MEMBERS)).0
    };
    assert!(fits(&removing, &smaller, &servers) && fits(&replacing, &moved, &servers));
    assert!(!fits(&removing, &moved, &servers) && !fits(&replacing, &smaller, &servers));
    servers[0] = dead("a:2181");
    assert!(!fits(&removing, &smaller, &servers));
}

#[test]
fn unavailable_information_is_reported_as_a_note() {
    let mut servers = three_healthy_servers();
    for seen in &mut servers {
        seen.conf.clear();
        seen.mntr.clear();
    }
    let lines = evaluate(
        Some(&settings(None, &MEMBERS)),
        &servers[..2],
        &config_znode(&MEMBERS),
        &MembershipPlan::default(),
    );
    let is_note = |line: &&EnsembleFinding| serde_json::to_value(line).unwrap()["weight"] == "note";
    assert_eq!(lines.iter().filter(is_note).count(), 4, "{lines:?}");
    assert!(lines.iter().all(|l| l.weight != ComparisonOutcome::Differs), "{lines:?}");
    let nothing =
        evaluate(None, &three_healthy_servers(), &config_znode(&MEMBERS), &MembershipPlan::default());
    assert!(nothing.iter().any(|l| l.weight == ComparisonOutcome::Differs));
}

#[test]
fn a_3_4_ensemble_fits_without_a_member_list() {
    let good = settings(Some(3), &MEMBERS);
    let (fits, text) = run_check(&good, &three_healthy_servers(), &Ok(None));
    assert!(fits && text.contains("not checked: the members: ZooKeeper 3.4"), "{text}");
    // The expected number of followers comes from the local configuration.
    assert!(text.contains("ok      2 of 2 voting followers are in sync"), "{text}");
    let mut lagging = three_healthy_servers();
    lagging[1].mntr.insert("zk_synced_followers".to_owned(), "1".to_owned());
    assert!(!run_check(&good, &lagging, &Ok(None)).0);
}

#[test]
fn server_replies_are_escaped_and_truncated() {
    let long = format!("Mode: leader\nZxid: \u{1b}[31m{}\nno pair\n", "x".repeat(500));
    let found = parse_pairs(&long, ": ");
    assert_eq!(found.len(), 2);
    assert!(found["Zxid"].starts_with("\\u{1b}[31mx") && found["Zxid"].len() <= 200);
    assert!(parse("server.1=nonsense").is_err());
}

#[test]
fn a_standalone_server_may_have_its_own_server_line() {
    let servers = [serving_probe("a:2181", "standalone", "0x7")];
    let none = Ok(Some(Ensemble::default()));
    let one_line = settings(Some(1), &MEMBERS[..1]);
    let (fits, text) = run_check(&one_line, &servers, &none);
    assert!(fits, "{text}");
    assert!(!run_check(&settings(Some(1), &MEMBERS), &servers, &none).0);
    assert!(!run_check(&one_line, &three_healthy_servers(), &config_znode(&MEMBERS)).0);
}

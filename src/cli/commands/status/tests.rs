//! Tests of how `status --ensemble` evaluates given responses from the members.

use super::own::OwnHealth;
use super::problems;
use super::report::{EnsembleHealth, SiteRole};
use super::survey::{EnsembleSurvey, KerberosUse, SiteMembers};
use super::table;
use crate::client::parse_pairs;
use crate::control::headroom::{Headroom, Load};
use crate::control::problem::{Impact, ProblemKind, RestartRisk};
use crate::ensemble::connection::probe::{ProbeFailure, ProbeResult, parse_members};
use crate::ensemble::connection::survey::MemberSource;

const LEADER_ZXID: &str = "0x200000009";

/// Builds a survey with one member for each letter of `members`: leader (`L`), follower (`F`), observer
/// (`O`), lagging follower (`f`), lagging observer (`o`), unreachable voter (`x`) or unreachable observer
/// (`y`). `more` holds additional configuration lines.
fn survey(members: &str, more: &str) -> EnsembleSurvey {
    let mut lines = String::new();
    let mut probes = std::collections::BTreeMap::new();
    for (id, letter) in (1u64..).zip(members.chars()) {
        let kind = if "Ooy".contains(letter) { "observer" } else { "participant" };
        lines += &format!("server.{id}=zk{id}:2888:3888:{kind}\n");
        let mut probe = ProbeResult { server: format!("zk{id}:2281"), ..ProbeResult::default() };
        let mode = match letter {
            'L' => "leader",
            'F' | 'f' => "follower",
            _ => "observer",
        };
        let zxid = if letter.is_uppercase() { LEADER_ZXID } else { "0x200000002" };
        if "xy".contains(letter) {
            probe.trouble = Some(ProbeFailure::Unreachable("timed out".to_owned()));
            probe.is_port_closed = letter == 'x';
        } else {
            let version = "3.9.5-oxkeeper-0.1.0-abc, built on 2026-11-20";
            probe.srvr =
                parse_pairs(&format!("Zookeeper version: {version}\nMode: {mode}\nZxid: {zxid}"), ": ");
        }
        probes.insert(id, probe);
    }
    EnsembleSurvey {
        ensemble: parse_members(&(lines + more)).unwrap(),
        source: MemberSource::Config,
        sites: None,
        probes,
        reported: std::collections::BTreeMap::new(),
        failed_session: None,
        kerberos: KerberosUse::of(None),
    }
}

fn report(survey: &EnsembleSurvey) -> EnsembleHealth {
    EnsembleHealth::new(survey, None).unwrap()
}

fn set(survey: &mut EnsembleSurvey, id: u64, key: &str, value: &str) {
    let probe = survey.probes.get_mut(&id).unwrap();
    let lines = match key {
        "serverId" => &mut probe.conf,
        _ if key.starts_with("zk_") => &mut probe.mntr,
        _ => &mut probe.srvr,
    };
    lines.insert(key.to_owned(), value.to_owned());
    survey.reported.entry(id).or_default().problems = problems::from_metrics(probe);
}

#[test]
fn only_voters_in_sync_count_towards_the_remaining_quorum() {
    for (members, healthy, can_stop) in [
        ("LFF", true, &[1, 2, 3][..]),
        ("LFx", false, &[3]),
        ("LFf", false, &[3]),
        ("LFxOO", false, &[3, 4, 5]),
        ("LF", true, &[]),
        ("LFFFx", false, &[1, 2, 3, 4, 5]),
        ("LFFfx", false, &[4, 5]),
        ("FFxO", false, &[]),
        ("LLF", false, &[]),
    ] {
        let report = report(&survey(members, ""));
        assert_eq!((report.healthy, report.can_stop.as_slice()), (healthy, can_stop), "{members}");
    }
}

#[test]
fn weights_and_groups_decide() {
    let heavy = survey("LFF", "group.1=1:2:3\nweight.1=3");
    assert_eq!(report(&heavy).can_stop, [2, 3]);
    // Six of the nine members are in sync, but the third group has lost its majority, so each of the other
    // two groups must keep its own.
    let groups = survey("LFFFFxFxx", "group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9");
    assert_eq!(report(&groups).can_stop, [1, 2, 3, 6, 7, 8, 9]);
}

#[test]
fn the_standby_site_keeps_its_majority() {
    let sites = SiteMembers { first: [1, 2, 3].into(), second: [4, 5, 6].into() };
    let lagging = EnsembleSurvey { sites: Some(sites.clone()), ..survey("LFFOOo", "") };
    assert_eq!(report(&lagging).can_stop, [1, 2, 3, 6]);

    // After a promotion zoo.cfg still lists the first site as the voters.
    let mut promoted = EnsembleSurvey { sites: Some(sites), ..survey("OOOLFx", "") };
    promoted.ensemble = lagging.ensemble;
    let report = report(&promoted);
    assert_eq!(report.can_stop, [1, 2, 3, 6]);
    assert_eq!(
        [report.members[0].site, report.members[3].site],
        [Some(SiteRole::Standby), Some(SiteRole::Active)]
    );
    assert!(report.members[..5].iter().all(|member| member.problems.is_empty()), "{report:?}");
}

#[test]
fn followers_of_a_new_leader_are_in_sync_until_it_has_written() {
    let mut survey = survey("LFF", "");
    set(&mut survey, 1, "Zxid", "0x300000000");
    assert!(report(&survey).healthy);
    set(&mut survey, 1, "Zxid", "0x300000004");
    assert_eq!(report(&survey).members[1].lag, Some(4));
}

#[test]
fn a_promotion_that_has_not_reached_the_leader_raises_no_doubt() {
    let mut survey = survey("LFFF", "");
    set(&mut survey, 1, "zk_synced_followers", "2");
    assert!(report(&survey).can_stop.is_empty());
    set(&mut survey, 1, "zk_synced_non_voting_followers", "1");
    assert_eq!(report(&survey).can_stop, [1, 2, 3, 4]);
}

#[test]
fn doubt_counts_against_stopping() {
    for (id, key, value, can_stop) in [
        (3, "zk_oxkeeper_disk_stalled", "1.0", &[3][..]),
        (3, "serverId", "2", &[3]),
        (3, "Mode", "observer", &[3]),
        (3, "Zxid", "0x300000001", &[3]),
        (1, "zk_synced_followers", "1", &[]),
    ] {
        let mut survey = survey("LFF", "");
        set(&mut survey, id, key, value);
        let report = report(&survey);
        assert_eq!((report.healthy, report.can_stop.as_slice()), (false, can_stop), "{key}");
    }
    let mut survey = survey("LFF", "");
    survey.probes.remove(&3);
    assert_eq!(report(&survey).can_stop, [3]);
    let without_session = EnsembleSurvey { failed_session: Some("no file".to_owned()), ..survey.clone() };
    assert!(report(&without_session).can_stop.is_empty());
    survey.source = MemberSource::Unconfirmed("no session".to_owned());
    assert!(report(&survey).can_stop.is_empty());
    assert!(EnsembleHealth::new(&survey, Some(4)).is_err());
}

#[test]
fn the_table_shows_members_problems_and_the_verdict() {
    let mut survey = survey("LFx", "");
    set(&mut survey, 2, "Zookeeper version", "3.8.6-1a2b, built on 2025-01-01");
    let report = EnsembleHealth::new(&survey, Some(2)).unwrap();
    let mut out = Vec::new();
    table::print(&report, &mut out).unwrap();
    let expected = "\
ID  ADDRESS   ROLE         SITE  ZXID         LAG  VERSION
1   zk1:2281  leader       -     0x200000009  0    Oxkeeper 0.1.0-abc
2   zk2:2281  follower     -     0x200000009  0    ZooKeeper 3.8.6
3   zk3:2281  unreachable  -     -            -    -

problem: member 3: does not answer: timed out
not checked: Kerberos logins of new clients (oxkeeper doctor client)
not checked: the next start of member 2 (oxkeeper check and doctor jaas, on its host)
The ensemble is NOT healthy.
It is NOT safe to stop member 2: the other voters that are in sync (1) are not a quorum.
";
    assert_eq!(String::from_utf8(out).unwrap(), expected);
    assert_eq!(report.exit_code().number(), 1);
    assert_eq!(EnsembleHealth::new(&survey, Some(3)).unwrap().exit_code().number(), 0);
}

#[test]
fn a_healthy_ensemble_is_quiet_and_a_shared_warning_appears_once() {
    let mut report = report(&survey("LFF", ""));
    assert_eq!(report.not_checked.len(), 1);
    let findings = |report: &EnsembleHealth| {
        let mut out = Vec::new();
        table::print(report, &mut out).unwrap();
        String::from_utf8(out).unwrap().split_once("\n\n").unwrap().1.to_owned()
    };
    let verdict = "The ensemble is healthy.\nSafe to stop, one at a time: member 1, member 2, member 3.\n";
    assert_eq!(findings(&report), verdict);
    report.members[0].warnings = vec!["its disk is low".to_owned()];
    report.members[2].warnings = vec!["it needs a restart".to_owned(), "its disk is low".to_owned()];
    let warnings = "\
warning: each of members 1, 3: its disk is low
warning: member 3: it needs a restart
not checked: Kerberos logins of new clients (oxkeeper doctor client)
";
    assert_eq!(findings(&report), format!("{warnings}{verdict}"));
}

#[test]
fn a_member_is_needed_for_whatever_the_others_could_not_do() {
    let ample = Load { used: 100, spare: 1000 };
    let fine = Headroom { watch_bytes: ample, connections: ample, ..Headroom::default() };
    let tight = Load { used: 60, spare: 40 };
    let memory_full = Headroom { is_memory_full: true, ..fine };
    let disk_full = Headroom { is_disk_full: true, ..fine };
    let few_watches = Headroom { watch_bytes: tight, ..fine };
    let few_connections = Headroom { connections: tight, ..fine };
    for (headrooms, can_stop) in [
        ([fine; 3], &[1, 2, 3][..]),
        ([fine, fine, memory_full], &[3]),
        ([memory_full; 3], &[1, 2, 3]),
        ([fine, fine, disk_full], &[1, 2, 3]),
        ([fine, disk_full, disk_full], &[2, 3]),
        ([fine, fine, few_watches], &[1, 2, 3]),
        ([fine, few_watches, few_watches], &[2, 3]),
        ([few_connections, fine, few_connections], &[1, 3]),
    ] {
        let mut survey = survey("LFF", "");
        for (id, headroom) in (1..).zip(headrooms) {
            survey.reported.entry(id).or_default().headroom = Some(headroom);
        }
        assert_eq!(report(&survey).can_stop, can_stop, "{headrooms:?}");
    }
}

#[test]
fn the_last_member_that_accepts_every_client_is_needed() {
    let mut survey = survey("LFF", "");
    survey.kerberos.between_members = false;
    let kind = Some(ProblemKind::KeytabOutdated);
    let outdated = problems::MemberProblem { impact: Impact::Degraded, text: String::new(), kind };
    for (id, can_stop) in [(1, &[1, 2, 3][..]), (2, &[1, 2]), (3, &[1, 2, 3])] {
        survey.reported.entry(id).or_default().problems.push(outdated.clone());
        assert_eq!(report(&survey).can_stop, can_stop);
    }
}

#[test]
fn a_verdict_names_the_members_whose_headroom_is_unknown() {
    let mut survey = survey("LFF", "");
    for id in [1, 2] {
        survey.reported.entry(id).or_default().headroom = Some(Headroom::default());
    }
    let verdict = EnsembleHealth::new(&survey, Some(2)).unwrap().safe_to_stop.unwrap();
    assert!(verdict.safe && verdict.reason.ends_with("not checked: the spare memory and connections of 3"));
}

#[test]
fn a_member_that_could_not_authenticate_after_a_restart_is_not_safe_to_stop() {
    for kind in [ProblemKind::Krb5ConfRejected, ProblemKind::PeerTicketsFailing] {
        let mut survey = survey("LFF", "");
        let problem =
            problems::MemberProblem { impact: kind.impact(), text: String::new(), kind: Some(kind) };
        survey.reported.entry(2).or_default().problems.push(problem);
        assert_eq!(report(&survey).can_stop, [1, 3]);
    }
}

#[test]
fn outdated_credentials_endanger_a_serving_member_and_those_that_must_connect_to_it() {
    for kind in [ProblemKind::KeytabOutdated, ProblemKind::MemberCertificateInvalid] {
        let can_stop = |members: &str, id: u64, trouble: Option<ProbeFailure>| {
            let mut survey = survey(members, "");
            let problem =
                problems::MemberProblem { impact: kind.impact(), text: String::new(), kind: Some(kind) };
            survey.reported.entry(id).or_default().problems.push(problem);
            survey.probes.get_mut(&id).unwrap().trouble = trouble;
            report(&survey).can_stop
        };
        assert!(can_stop("LFF", 2, None).is_empty());
        assert_eq!(can_stop("LFF", 2, Some(ProbeFailure::NotServing)), [2]);
        assert_eq!(can_stop("LFFO", 4, None), [1, 2, 3]);
        assert!(can_stop("LFFFF", 1, None).is_empty());
        assert!(can_stop("LFFFF", 2, None).ends_with(&[3, 4, 5]));
    }
}

#[test]
fn the_local_member_is_judged_by_the_kinds_of_its_problems() {
    let with = |kind: ProblemKind| {
        let mut survey = survey("LFF", "");
        let problem =
            problems::MemberProblem { impact: kind.impact(), text: String::new(), kind: Some(kind) };
        survey.reported.entry(2).or_default().problems.push(problem);
        survey
    };
    let own = |kind, logs_in, known| OwnHealth::new(&with(kind), Some(2), logs_in, known);
    for kind in ProblemKind::ALL.iter().copied() {
        let is_risk = kind.restart_risk() != RestartRisk::Restartable;
        assert_eq!(own(kind, true, "").restart_risk.len(), usize::from(is_risk), "{kind:?}");
        assert!(!kind.name().ends_with("_rejected") || own(kind, true, "").has_rejected_file, "{kind:?}");
    }
    assert!(own(ProblemKind::KeytabOutdated, false, "").restart_risk.is_empty());
    assert_eq!(own(ProblemKind::DiskFull, true, "memory_low").new_problem, ["disk_full"]);
    // Release 0.7.0 recorded the known problems in this form.
    assert!(own(ProblemKind::DiskFull, true, "(disk_full);\n(lagging);").new_problem.is_empty());
    assert!(own(ProblemKind::Krb5ConfRejected, true, "").new_problem.is_empty());
    assert!(own(ProblemKind::DiskLow, true, "").is_old_secret_unused);
    assert!(!own(ProblemKind::OldSessionSecret, true, "").is_old_secret_unused);
    let json = serde_json::to_value(report(&with(ProblemKind::DiskLow))).unwrap();
    assert_eq!(json["members"][1]["warning_kinds"][0], "disk_low");
}

#[test]
fn a_promoted_member_has_joined_and_witnesses_are_named_only_without_a_session() {
    let mut survey = survey("LFfOo", "");
    let own = |survey: &EnsembleSurvey, id| OwnHealth::new(survey, Some(id), false, "");
    for id in [4, 5] {
        set(&mut survey, id, "Mode", "follower");
    }
    assert_eq!([2, 3, 4, 5, 6].map(|id| own(&survey, id).has_joined), [true, false, true, false, false]);
    assert!(own(&survey, 2).witness.is_empty());
    survey.failed_session = Some("refused".to_owned());
    assert_eq!(own(&survey, 2).witness, ["zk1:2281"]);
}

#[test]
fn the_last_lines_cannot_be_read_as_a_count() {
    for (members, end) in [
        ("LFF", "time: member 1, member 2, member 3.\n"),
        (
            "LxF",
            "time: member 2 (already down).\nDo not stop another voter until the missing ones are back.\n",
        ),
        ("LFFy", "member 4 (does not answer).\n"),
        ("LFFFx", "member 4, member 5 (already down).\n"),
    ] {
        let text = super::describe(&survey(members, "")).unwrap();
        assert!(text.ends_with(end), "{text}");
    }
}

#[test]
fn members_that_could_not_be_asked_do_not_show_that_there_is_no_leader() {
    let of = |members: &str, closing: &[u64]| {
        let mut survey = survey(members, "");
        for id in closing {
            let trouble = Some(ProbeFailure::Closed("reset".to_owned()));
            survey.probes.insert(*id, ProbeResult { trouble, ..ProbeResult::default() });
        }
        let report = report(&survey);
        assert!(!report.healthy && report.can_stop.is_empty());
        report.problems.concat()
    };
    assert_eq!(of("LFF", &[1, 2, 3]), "the leader is not known, because members 1, 2, 3 could not be asked");
    assert_eq!(of("LFx", &[1]), "the leader is not known, because member 1 could not be asked");
    assert_eq!(of("Lxx", &[1]), "no member reports that it is the leader");
    assert_eq!(of("xxxy", &[]), "no member reports that it is the leader");
}

//! Tests the packaged alert rules on the metrics of real servers.
//!
//! Each case scrapes healthy servers, causes a fault, scrapes them again, repairs the fault, and scrapes them
//! a last time. [`replay`] stretches these scrapes over simulated time, and promtool evaluates the unchanged
//! rules on them. The alerts of the case must fire, no others may, and all must clear.

mod availability;
mod capacity;
mod dashboard;
mod healthy;
mod lab;
mod replay;
mod security;
mod storage;
mod turned_away;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::need;
use crate::support::cache;

fn project_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

const RULES: &str = "packaging/prometheus/rules.yml";

/// Declares a test for each case, with the alerts that must fire and, after `+`, those that may accompany
/// them. An alert is named by the first word of its name, which may be followed by `:` and a severity.
macro_rules! cases {
    ($($module:ident::$case:ident => $fires:literal $(+ $also:literal)?,)*) => {
        const TESTED: &[&str] = &[$($fires),*];
        $(
            #[test]
            fn $case() {
                let part = concat!("alerts: ", stringify!($case));
                let promtool = need!(part, cache::prometheus("promtool"));
                let phases = need!(part, $module::$case());
                replay::check(&promtool, &phases, $fires, concat!("" $(, $also)?));
            }
        )*
    };
}

cases! {
    healthy::a_rolling_restart_among_other_targets => "",
    healthy::the_sizing_example => "",
    healthy::a_zookeeper_leader => "",
    availability::one_member_dies => "OxkeeperMemberDown OxkeeperFollowerMissing OxkeeperQuorumAtItsEdge",
    availability::two_members_die => "ALM-13000 OxkeeperNoLeader OxkeeperMemberDown",
    availability::all_members_die => "ALM-13000 OxkeeperMemberDown",
    healthy::sessions_expire_all_day => "",
    availability::a_server_restarts_three_times => "OxkeeperMemberRestarts:warning",
    availability::a_server_keeps_restarting => "OxkeeperMemberRestarts:warning OxkeeperMemberRestarts:critical",
    availability::many_sessions_expire => "OxkeeperSessionsExpire:warning",
    availability::sessions_expire_before_the_first_scrape => "OxkeeperSessionsExpire" + "ALM-13000 OxkeeperMemberDown",
    availability::leaders_keep_changing => "OxkeeperFrequentElections",
    availability::a_member_has_another_history => "OxkeeperLeaderRefused OxkeeperMemberOutOfSync"
        + "OxkeeperFollowerMissing OxkeeperQuorumAtItsEdge",
    availability::the_sites_are_separated => "OxkeeperStandbySiteLags OxkeeperStandbySiteAway OxkeeperTwoLeaders \
        OxkeeperBothSitesLead OxkeeperSiteUnconfirmed"
        + "OxkeeperMemberOutOfSync OxkeeperQuorumAtItsEdge OxkeeperFrequentElections",
    storage::backups_fail => "OxkeeperBackupTooOld",
    storage::backups_stop => "OxkeeperBackupTooOld",
    storage::the_member_with_the_backups_is_replaced => "OxkeeperBackupsStopped",
    storage::files_are_damaged => "OxkeeperMemberRelearns OxkeeperFilesWereDamaged"
        + "ALM-13000 OxkeeperNoLeader OxkeeperMemberDown",
    storage::a_tree_differs => "OxkeeperDigestMismatch",
    storage::a_disk_is_slow => "OxkeeperFsyncSlow ALM-13011 OxkeeperSlowOperations",
    storage::the_followers_are_slow => "OxkeeperQuorumSlow" + "OxkeeperFsyncSlow ALM-13011",
    storage::a_disk_stalls => "OxkeeperDiskStalled" + "OxkeeperQuorumAtItsEdge",
    storage::requests_pile_up => "OxkeeperQueueLong",
    storage::a_disk_fills_up => "OxkeeperDiskFillsUp OxkeeperProblem",
    storage::the_audit_disk_is_full => "OxkeeperAuditFails",
    capacity::znodes_fill_the_memory => "OxkeeperMemoryFillsUp OxkeeperMemoryFull OxkeeperNearMaxBuffer",
    capacity::watches_fill_the_memory => "OxkeeperWatchesRefused OxkeeperNearMemoryLimit",
    capacity::connections_run_out => "ALM-13001 ALM-13007 OxkeeperNearFileLimit",
    capacity::a_quota_is_used_up => "ALM-13005 ALM-13008 ALM-13009",
    capacity::a_client_exceeds_its_limits => "OxkeeperLimitDelays OxkeeperLimitRefuses" + "ALM-13001",
    turned_away::one_client_keeps_sending_too_much => "",
    turned_away::clients_on_two_hosts_send_too_much => "OxkeeperClientsTurnedAway:warning",
    security::a_certificate_expires => "ALM-12055 ALM-12054 OxkeeperAuthenticationUnavailable ALM-13000",
    security::the_members_certificate_expires => "OxkeeperProblem ALM-12054",
    security::the_ca_expires => "OxkeeperProblem:warning",
    security::a_key_store_is_broken => "OxkeeperTlsFilesUnusable",
    security::a_keytab_is_broken => "OxkeeperKeytabUnusable",
    security::a_key_gets_old => "ALM-12200 ALM-12206",
    security::kerberos_logins_fail => "ALM-25500 OxkeeperLoginsRefused",
    security::a_clock_is_wrong => "ALM-12012",
    security::a_password_is_used_without_tls => "OxkeeperPasswordsWithoutTls",
    security::acls_are_skipped => "OxkeeperRightsSuspended",
    security::a_key_is_readable => "OxkeeperSecretsReadable",
}

#[test]
fn every_alert_has_a_case_and_links_to_its_entry_in_the_manual() {
    let rules = std::fs::read_to_string(project_file(RULES)).unwrap();
    let mut alerts = BTreeSet::new();
    let mut definitions = BTreeSet::new();
    for rule in rules.split(" alert: ").skip(1) {
        let name = rule.split_whitespace().next().unwrap();
        assert!(rule.contains(&format!("/alerts.md#{}\n", name.to_lowercase())), "{name} has no link");
        assert!(!rule.contains("{{ $value }}"), "{name} prints a number without rounding it");
        assert!(
            !rule.replace("status --ensemble", "").contains("oxkeeper status"),
            "{name} omits --ensemble"
        );
        let labels = rule.lines().find(|line| line.contains(" labels: "));
        assert!(definitions.insert((name, labels)), "{name} is defined twice");
        alerts.insert(name);
    }
    let tested = TESTED.iter().flat_map(|names| names.split_whitespace());
    assert_eq!(alerts, tested.filter_map(|name| name.split(':').next()).collect(), "cases");
    let manual = std::fs::read_to_string(project_file("docs/reference/alerts.md")).unwrap();
    assert_eq!(alerts, manual.lines().filter_map(|line| line.strip_prefix("### ")).collect(), "entries");
}

//! Tests of promotions, and of the reasons to refuse one, with two sites of three members each.

use super::*;
use crate::disk::Disk as _;
use crate::limits::{CONFIRMATION_MS, PROMOTION_WAIT_MS, TAKE_OVER_MS};
use crate::zab::sites::{Promotion, PromotionVerdict, SiteState};

pub(super) const FIRST: [i64; 3] = [1, 2, 3];
const SECOND: [i64; 3] = [4, 5, 6];
pub(super) const PLAIN: Promotion = Promotion { planned: false, force: false, dry_run: false };
pub(super) const PLANNED: Promotion = Promotion { planned: true, ..PLAIN };
const FORCED: Promotion = Promotion { force: true, ..PLAIN };

pub(super) fn two_sites() -> Cluster {
    let mut cluster = Cluster::with_observers(3, 3, |config| {
        config.second_site = [4, 5, 6].into();
        (config.relays, config.replica.read_only_mode) = (true, true);
    });
    cluster.elect();
    write(&mut cluster, 1, "/both");
    cluster
}

fn write(cluster: &mut Cluster, at: i64, path: &str) {
    let mut client = cluster.connect(at);
    assert_eq!(cluster.create(&mut client, path), Some(0));
    cluster.advance(600);
}

pub(super) fn kill(cluster: &mut Cluster, ids: &[i64]) {
    ids.iter().for_each(|id| cluster.kill(*id));
    cluster.advance(600);
}

pub(super) fn start(cluster: &mut Cluster, ids: &[i64]) {
    // Unlike the harness, a server writes no configuration file for a promotion.
    cluster.files.retain(|id, _| !ids.contains(id));
    ids.iter().for_each(|id| cluster.start(*id));
    cluster.advance(4000);
}

fn promote(cluster: &mut Cluster, at: i64, asked: Promotion) -> PromotionVerdict {
    cluster.deliver(at, MemberInput::Promote(asked));
    cluster.settle();
    cluster.reports.last().expect("an answer").verdict.clone()
}

#[track_caller]
fn refused(cluster: &mut Cluster, at: i64, asked: Promotion, because: &str) {
    let verdict = promote(cluster, at, asked);
    assert!(matches!(&verdict, PromotionVerdict::Refused(why) if why.contains(because)), "{verdict:?}");
}

#[track_caller]
pub(super) fn promoted(cluster: &mut Cluster, at: i64, asked: Promotion) {
    assert_eq!(promote(cluster, at, asked), PromotionVerdict::UnderWay);
    cluster.advance(3000);
    assert_eq!(promote(cluster, at, PLAIN), PromotionVerdict::Serving);
}

/// Promotes a site whose counterpart has no majority that answers.
#[track_caller]
pub(super) fn taken_over(cluster: &mut Cluster, at: i64, asked: Promotion) {
    let before = generation(cluster, at);
    assert_eq!(promote(cluster, at, asked), PromotionVerdict::UnderWay);
    cluster.advance(PROMOTION_WAIT_MS - 1);
    assert_eq!(generation(cluster, at), before);
    promoted(cluster, at, asked);
}

/// Runs `meanwhile` while the given members neither run nor receive anything.
fn freeze(cluster: &mut Cluster, ids: &[i64], meanwhile: impl FnOnce(&mut Cluster)) {
    let frozen: Vec<_> = ids.iter().filter_map(|id| cluster.servers.remove_entry(id)).collect();
    meanwhile(cluster);
    cluster.servers.extend(frozen);
    cluster.advance(5000);
}

fn has_served(cluster: &Cluster, ids: &[i64]) -> bool {
    ids.iter().any(|id| cluster.servers[id].roles.iter().any(|role| role.serving))
}

fn generation(cluster: &Cluster, at: i64) -> u32 {
    cluster.servers[&at].member.site_status().unwrap().generation.number()
}

fn kept_history(cluster: &Cluster, at: i64) -> bool {
    cluster.disks[&at].exists("/data/before-promotion-1/README".as_ref()).unwrap()
}

#[test]
fn one_member_of_the_standby_site_relays_to_the_others() {
    let mut cluster = two_sites();
    let leader = cluster.elect();
    let master = |cluster: &Cluster, id| cluster.servers[&id].member.status().master.unwrap().0;
    assert_eq!(SECOND.map(|id| master(&cluster, id)), [leader, 4, 4]);
    kill(&mut cluster, &[4]);
    start(&mut cluster, &[4]);
    assert_eq!(SECOND.map(|id| master(&cluster, id)), [5, leader, 5]);
    write(&mut cluster, 6, "/relayed");
    cluster.assert_converged();
}

#[test]
fn a_reachable_site_is_replaced_only_by_a_planned_or_forced_promotion() {
    let mut cluster = two_sites();
    refused(&mut cluster, 4, PLAIN, "still answers");
    assert_eq!(promote(&mut cluster, 4, Promotion { dry_run: true, ..FORCED }), PromotionVerdict::Possible);
    assert_eq!(promote(&mut cluster, 1, FORCED), PromotionVerdict::Serving);
    assert_eq!(generation(&cluster, 4), 0);
    promoted(&mut cluster, 5, PLANNED);
    write(&mut cluster, 2, "/second");
    assert!(SECOND.contains(&cluster.elect()) && !FIRST.iter().any(|id| kept_history(&cluster, *id)));
    promoted(&mut cluster, 1, FORCED);
    assert!(FIRST.contains(&cluster.elect()) && cluster.exists(1, "/second"));
    cluster.assert_converged();
}

#[test]
fn a_planned_switch_that_does_not_complete_lets_writes_go_on() {
    let mut cluster = two_sites();
    [5, 6].iter().for_each(|id| cluster.servers.get_mut(id).unwrap().stalled = true);
    let mut client = cluster.connect(1);
    assert_eq!(promote(&mut cluster, 4, PLANNED), PromotionVerdict::UnderWay);
    assert_eq!(cluster.create(&mut client, "/waits"), None);
    cluster.advance(6000);
    assert!(cluster.exists(1, "/waits") && generation(&cluster, 1) == 0);
    refused(&mut cluster, 4, PLANNED, "lags");
    let lag = cluster.servers[&5].member.site_status().unwrap().lag.unwrap();
    assert!(lag.millis >= 6000 && lag.transactions >= 2, "{lag:?}");
}

#[test]
fn voters_that_miss_a_planned_switch_get_their_votes_back_and_lose_nothing() {
    let mut cluster = two_sites();
    assert_eq!(cluster.elect(), 3);
    cluster.cut_off(&[1, 2]);
    assert_eq!(promote(&mut cluster, 4, PLANNED), PromotionVerdict::UnderWay);
    cluster.advance(3000);
    assert_eq!((generation(&cluster, 4), generation(&cluster, 1)), (1, 0));
    write(&mut cluster, 1, "/meanwhile");
    cluster.cut_off(&[]);
    assert!(
        FIRST.contains(&cluster.elect()) && generation(&cluster, 1) == 2 && cluster.exists(4, "/meanwhile")
    );
}

#[test]
fn a_majority_is_needed_and_its_most_advanced_copy_leads() {
    let mut cluster = two_sites();
    kill(&mut cluster, &[5, 6]);
    write(&mut cluster, 1, "/late");
    kill(&mut cluster, &FIRST);
    refused(&mut cluster, 4, FORCED, "no majority");
    start(&mut cluster, &[6]);
    refused(&mut cluster, 6, PLANNED, "no leader");
    taken_over(&mut cluster, 6, PLAIN);
    assert!(cluster.elect() == 4 && cluster.exists(6, "/late"));
}

#[test]
fn promoting_an_older_copy_than_the_reported_one_needs_force() {
    let mut cluster = two_sites();
    kill(&mut cluster, &[5, 6]);
    write(&mut cluster, 1, "/late");
    kill(&mut cluster, &FIRST);
    start(&mut cluster, &[5, 6]);
    cluster.deliver(6, MemberInput::Promote(PLAIN));
    kill(&mut cluster, &[4]);
    cluster.advance(30_000);
    assert!(!has_served(&cluster, &[5, 6]));
    refused(&mut cluster, 6, PLAIN, "newest transactions");
    assert_eq!(promote(&mut cluster, 6, FORCED), PromotionVerdict::UnderWay);
    cluster.elect();
    start(&mut cluster, &[4]);
    assert!(!cluster.exists(4, "/late") && kept_history(&cluster, 4));
}

#[test]
fn a_promotion_waits_for_a_silent_site_and_does_not_report_it_as_reachable() {
    let mut cluster = two_sites();
    cluster.cut_off(&FIRST);
    let mut waits_at = |at, because| {
        refused(&mut cluster, at, PLAIN, because);
        let is_temporary = cluster.reports.last().unwrap().is_temporary;
        cluster.advance(800);
        is_temporary
    };
    assert!(!waits_at(5, "still answers"));
    assert!(waits_at(5, "has fallen silent"));
    // Unlike the other members, one that starts now has never received a heartbeat from the active site.
    cluster.kill(4);
    cluster.start(4);
    cluster.advance(600);
    refused(&mut cluster, 4, PLAIN, "connection to server.5, server.6 has not timed out");
    assert!(cluster.reports.last().unwrap().is_temporary);
    cluster.advance(4000);
    taken_over(&mut cluster, 4, PLAIN);
}

#[test]
fn two_operators_begin_the_same_generation() {
    let mut cluster = two_sites();
    kill(&mut cluster, &FIRST);
    [4, 6].iter().for_each(|id| cluster.deliver(*id, MemberInput::Promote(PLAIN)));
    cluster.elect();
    assert_eq!(SECOND.map(|id| generation(&cluster, id)), [1; 3]);
}

#[test]
fn a_site_that_was_only_cut_off_steps_down_and_keeps_its_writes_aside() {
    let mut cluster = two_sites();
    cluster.cut_off(&FIRST);
    refused(&mut cluster, 4, PLAIN, "still answers");
    cluster.advance(4000);
    taken_over(&mut cluster, 4, PLAIN);
    write(&mut cluster, 1, "/old");
    write(&mut cluster, 4, "/new");
    cluster.cut_off(&[]);
    cluster.advance(300);
    assert!(SECOND.contains(&cluster.elect()));
    assert!(FIRST.iter().all(|id| cluster.exists(*id, "/new")
        && !cluster.exists(*id, "/old")
        && kept_history(&cluster, *id)));
}

#[test]
fn a_site_that_starts_again_serves_nothing_before_it_has_heard_the_other() {
    let mut cluster = two_sites();
    kill(&mut cluster, &FIRST);
    taken_over(&mut cluster, 4, PLAIN);
    cluster.cut_off(&FIRST);
    start(&mut cluster, &FIRST);
    cluster.advance(120_000);
    assert!(!has_served(&cluster, &FIRST) && cluster.servers[&1].member.site_status().unwrap().unconfirmed);
    refused(&mut cluster, 1, PLAIN, "may have been promoted");
    cluster.cut_off(&[]);
    cluster.advance(2000);
    assert!(FIRST.iter().all(|id| cluster.servers[id].member.role() == ServerRole::Observer));
}

#[test]
fn without_its_standby_a_site_needs_a_rolling_restart_or_a_forced_promotion() {
    let mut cluster = two_sites();
    kill(&mut cluster, &SECOND);
    for id in FIRST {
        kill(&mut cluster, &[id]);
        start(&mut cluster, &[id]);
        cluster.elect();
    }
    kill(&mut cluster, &FIRST);
    start(&mut cluster, &FIRST);
    promoted(&mut cluster, 2, FORCED);
    assert_eq!(generation(&cluster, 2), 0);
}

#[test]
fn a_lone_survivor_does_not_bring_a_replaced_site_back() {
    let mut cluster = two_sites();
    cluster.cut_off(&FIRST);
    kill(&mut cluster, &[2, 3]);
    cluster.advance(4000);
    taken_over(&mut cluster, 4, PLAIN);
    cluster.servers.get_mut(&1).unwrap().roles.clear();
    start(&mut cluster, &[2, 3]);
    cluster.advance(60_000);
    assert!(!has_served(&cluster, &FIRST) && cluster.servers[&1].member.site_status().unwrap().unconfirmed);
}

#[test]
fn a_promotion_that_its_own_site_does_not_answer_changes_nothing() {
    let mut cluster = two_sites();
    kill(&mut cluster, &FIRST);
    cluster.cut_off(&[4]);
    assert_eq!(promote(&mut cluster, 4, PLAIN), PromotionVerdict::UnderWay);
    assert_eq!(cluster.reports.last().unwrap().site, Some(SiteState::Pending));
    cluster.advance(PROMOTION_WAIT_MS + TAKE_OVER_MS);
    promote(&mut cluster, 4, Promotion { dry_run: true, ..PLAIN });
    assert_eq!(cluster.reports.last().unwrap().site, Some(SiteState::Standby));
    start(&mut cluster, &FIRST);
    cluster.cut_off(&[]);
    assert!(FIRST.contains(&cluster.elect()) && generation(&cluster, 4) == 0);
}

#[test]
fn a_recorded_promotion_is_withdrawn_by_promoting_the_old_site() {
    let mut cluster = two_sites();
    kill(&mut cluster, &FIRST);
    taken_over(&mut cluster, 4, PLAIN);
    kill(&mut cluster, &[5, 6]);
    start(&mut cluster, &FIRST);
    taken_over(&mut cluster, 1, FORCED);
    assert!(FIRST.contains(&cluster.elect()) && cluster.exists(1, "/both"));
}

#[test]
fn a_promotion_is_cancelled_if_the_active_site_answers_during_the_wait() {
    let mut cluster = two_sites();
    kill(&mut cluster, &FIRST);
    assert_eq!(promote(&mut cluster, 4, PLAIN), PromotionVerdict::UnderWay);
    start(&mut cluster, &FIRST);
    cluster.cut_off(&FIRST);
    cluster.advance(2 * PROMOTION_WAIT_MS);
    assert_eq!(generation(&cluster, 4), 0);
}

#[test]
fn a_frozen_site_asks_only_if_it_may_have_been_replaced() {
    let mut cluster = two_sites();
    kill(&mut cluster, &SECOND);
    freeze(&mut cluster, &FIRST, |cluster| cluster.advance(CONFIRMATION_MS - 1000));
    write(&mut cluster, 1, "/short");
    freeze(&mut cluster, &FIRST, |cluster| cluster.advance(CONFIRMATION_MS));
    assert_eq!(cluster.leader(), None);
    refused(&mut cluster, 1, PLAIN, "may have been promoted");
    start(&mut cluster, &SECOND);
    write(&mut cluster, 1, "/asked");
}

#[test]
fn a_promoted_site_does_not_ask_until_it_has_met_the_lost_one() {
    let mut cluster = two_sites();
    kill(&mut cluster, &FIRST);
    taken_over(&mut cluster, 4, PLAIN);
    for id in SECOND {
        kill(&mut cluster, &[id]);
        start(&mut cluster, &[id]);
    }
    freeze(&mut cluster, &SECOND, |cluster| cluster.advance(600_000));
    write(&mut cluster, 4, "/alone");
    // Member 4 misses the visit, but is no majority.
    cluster.cut_off(&[4]);
    start(&mut cluster, &FIRST);
    kill(&mut cluster, &[1, 2, 3, 5, 6]);
    cluster.advance(CONFIRMATION_MS);
    cluster.cut_off(&[]);
    start(&mut cluster, &[5, 6]);
    refused(&mut cluster, 4, PLAIN, "may have been promoted");
}

#[test]
fn a_promoted_leader_whose_tree_is_in_doubt_gives_way() {
    let mut cluster = two_sites();
    write(&mut cluster, 1, "/a");
    corrupt_tree(&cluster, 6);
    cluster.servers.get_mut(&6).unwrap().member.replica_mut().set_tree_check(TreeCheck::InDoubt);
    promoted(&mut cluster, 4, PLANNED);
    assert!(cluster.servers[&6].roles.iter().any(|change| change.role == ServerRole::Leader));
    assert_ne!(cluster.elect(), 6);
    write(&mut cluster, 4, "/after");
    cluster.advance(3000);
    cluster.assert_converged();
    let diverged = cluster.servers.iter().filter(|(_, server)| server.roles.iter().any(has_diverged));
    assert_eq!(diverged.map(|(id, _)| *id).collect::<Vec<_>>(), [6]);
}

#[test]
fn no_lease_outlasts_the_wait_of_a_promotion() {
    fn adjust(config: &mut MemberConfig, local_sessions: bool) {
        let mut settings = crate::config::Settings::default();
        settings.session.max_session_timeout = 600_000;
        settings.session.local_sessions_enabled = local_sessions;
        settings.quorum.sync_limit = 100;
        settings.quorum.second_site = [4, 5, 6].into();
        config.second_site = settings.quorum.second_site.clone();
        config.replica = crate::replica::ReplicaConfig::member(&settings, config.me, 1);
    }
    mutant::assert_detects(&["lease-outlasts-promotion"], || {
        let variants: [fn(&mut MemberConfig); 2] =
            [|config| adjust(config, false), |config| adjust(config, true)];
        for variant in variants {
            let mut cluster = Cluster::with_observers(3, 3, variant);
            cluster.elect();
            cluster.advance(2000);
            for server in [1, 6] {
                let client = cluster.open(server, SessionId::NONE, 600_000);
                assert!(cluster.may_send_after(&client, Duration::from_millis(CONFIRMATION_MS - 1000)));
                assert!(!cluster.may_send_after(&client, Duration::from_millis(CONFIRMATION_MS + 1)));
            }
        }
    });
}

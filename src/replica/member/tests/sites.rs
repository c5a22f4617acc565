//! Two sites of three: promotions, and what speaks against them.

use super::*;
use crate::disk::Disk as _;
use crate::zab::sites::{Promotion, Verdict};

const FIRST: [i64; 3] = [1, 2, 3];
const SECOND: [i64; 3] = [4, 5, 6];
const PLAIN: Promotion = Promotion { planned: false, force: false, dry_run: false };
const PLANNED: Promotion = Promotion { planned: true, ..PLAIN };
const FORCED: Promotion = Promotion { force: true, ..PLAIN };

fn two_sites() -> Room3 {
    let mut room = Room3::observed(3, 3, |config| {
        config.second_site = [4, 5, 6].into();
        (config.relays, config.replica.read_only_mode) = (true, true);
    });
    room.elect();
    write(&mut room, 1, "/both");
    room
}

fn write(room: &mut Room3, at: i64, path: &str) {
    let mut client = room.connect(at);
    assert_eq!(room.create(&mut client, path), Some(0));
    room.pass(600);
}

fn kill(room: &mut Room3, ids: &[i64]) {
    ids.iter().for_each(|id| room.kill(*id));
    room.pass(600);
}

fn start(room: &mut Room3, ids: &[i64]) {
    ids.iter().for_each(|id| room.start(*id));
    room.pass(4000);
}

fn promote(room: &mut Room3, at: i64, asked: Promotion) -> Verdict {
    room.give(at, MemberInput::Promote(asked));
    room.settle();
    room.reports.last().expect("an answer").verdict.clone()
}

#[track_caller]
fn refused(room: &mut Room3, at: i64, asked: Promotion, because: &str) {
    let verdict = promote(room, at, asked);
    assert!(matches!(&verdict, Verdict::Refused(why) if why.contains(because)), "{verdict:?}");
}

#[track_caller]
fn promoted(room: &mut Room3, at: i64, asked: Promotion) {
    assert_eq!(promote(room, at, asked), Verdict::UnderWay);
    room.pass(3000);
    assert_eq!(promote(room, at, PLAIN), Verdict::Serving);
}

fn has_served(room: &Room3, ids: &[i64]) -> bool {
    ids.iter().any(|id| room.servers[id].roles.iter().any(|role| role.serving))
}

fn generation(room: &Room3, at: i64) -> u32 {
    room.servers[&at].member.site_status().unwrap().generation.number()
}

fn kept_history(room: &Room3, at: i64) -> bool {
    room.disks[&at].exists("/data/before-promotion-1/README".as_ref()).unwrap()
}

#[test]
fn one_member_of_the_standby_site_relays_to_the_others() {
    let mut room = two_sites();
    let leader = room.elect();
    let master = |room: &Room3, id| room.servers[&id].member.status().master.unwrap().0;
    assert_eq!(SECOND.map(|id| master(&room, id)), [leader, 4, 4]);
    kill(&mut room, &[4]);
    start(&mut room, &[4]);
    assert_eq!(SECOND.map(|id| master(&room, id)), [5, leader, 5]);
    write(&mut room, 6, "/relayed");
    room.agree();
}

#[test]
fn a_site_that_answers_is_replaced_by_plan_or_by_force_alone() {
    let mut room = two_sites();
    refused(&mut room, 4, PLAIN, "still answers");
    assert_eq!(promote(&mut room, 4, Promotion { dry_run: true, ..FORCED }), Verdict::Possible);
    assert_eq!(promote(&mut room, 1, FORCED), Verdict::Serving);
    assert_eq!(generation(&room, 4), 0);
    promoted(&mut room, 5, PLANNED);
    write(&mut room, 2, "/second");
    assert!(SECOND.contains(&room.elect()) && !FIRST.iter().any(|id| kept_history(&room, *id)));
    promoted(&mut room, 1, FORCED);
    assert!(FIRST.contains(&room.elect()) && room.exists(1, "/second"));
    room.agree();
}

#[test]
fn a_planned_switch_that_does_not_complete_lets_writes_go_on() {
    let mut room = two_sites();
    [5, 6].iter().for_each(|id| room.servers.get_mut(id).unwrap().stalled = true);
    let mut client = room.connect(1);
    assert_eq!(promote(&mut room, 4, PLANNED), Verdict::UnderWay);
    assert_eq!(room.create(&mut client, "/waits"), None);
    room.pass(6000);
    assert!(room.exists(1, "/waits") && generation(&room, 1) == 0);
    refused(&mut room, 4, PLANNED, "lags");
    let lag = room.servers[&5].member.site_status().unwrap().lag.unwrap();
    assert!(lag.millis >= 6000 && lag.transactions >= 2, "{lag:?}");
}

#[test]
fn voters_that_miss_a_planned_switch_get_their_votes_back_and_lose_nothing() {
    let mut room = two_sites();
    assert_eq!(room.elect(), 3);
    room.cut_off(&[1, 2]);
    assert_eq!(promote(&mut room, 4, PLANNED), Verdict::UnderWay);
    room.pass(3000);
    assert_eq!((generation(&room, 4), generation(&room, 1)), (1, 0));
    write(&mut room, 1, "/meanwhile");
    room.cut_off(&[]);
    assert!(FIRST.contains(&room.elect()) && generation(&room, 1) == 2 && room.exists(4, "/meanwhile"));
}

#[test]
fn a_majority_is_needed_and_its_most_advanced_copy_leads() {
    let mut room = two_sites();
    kill(&mut room, &[5, 6]);
    write(&mut room, 1, "/late");
    kill(&mut room, &FIRST);
    refused(&mut room, 4, FORCED, "no majority");
    start(&mut room, &[6]);
    refused(&mut room, 6, PLANNED, "no leader");
    promoted(&mut room, 6, PLAIN);
    assert!(room.elect() == 4 && room.exists(6, "/late"));
}

#[test]
fn a_lesser_copy_than_the_one_that_was_reported_needs_force() {
    let mut room = two_sites();
    kill(&mut room, &[5, 6]);
    write(&mut room, 1, "/late");
    kill(&mut room, &FIRST);
    start(&mut room, &[5, 6]);
    room.give(6, MemberInput::Promote(PLAIN));
    kill(&mut room, &[4]);
    room.pass(30_000);
    assert!(!has_served(&room, &[5, 6]));
    refused(&mut room, 6, PLAIN, "newest transactions");
    assert_eq!(promote(&mut room, 6, FORCED), Verdict::UnderWay);
    room.elect();
    start(&mut room, &[4]);
    assert!(!room.exists(4, "/late") && kept_history(&room, 4));
}

#[test]
fn two_operators_begin_the_same_generation() {
    let mut room = two_sites();
    kill(&mut room, &FIRST);
    [4, 6].iter().for_each(|id| room.give(*id, MemberInput::Promote(PLAIN)));
    room.elect();
    assert_eq!(SECOND.map(|id| generation(&room, id)), [1; 3]);
}

#[test]
fn a_site_that_was_only_cut_off_steps_down_and_keeps_its_writes_aside() {
    let mut room = two_sites();
    room.cut_off(&FIRST);
    refused(&mut room, 4, PLAIN, "still answers");
    room.pass(4000);
    promoted(&mut room, 4, PLAIN);
    write(&mut room, 1, "/old");
    write(&mut room, 4, "/new");
    room.cut_off(&[]);
    room.pass(300);
    assert!(SECOND.contains(&room.elect()));
    assert!(
        FIRST
            .iter()
            .all(|id| room.exists(*id, "/new") && !room.exists(*id, "/old") && kept_history(&room, *id))
    );
}

#[test]
fn a_site_that_starts_again_serves_nothing_before_it_has_heard_the_other() {
    let mut room = two_sites();
    kill(&mut room, &FIRST);
    promoted(&mut room, 4, PLAIN);
    room.cut_off(&FIRST);
    start(&mut room, &FIRST);
    room.pass(120_000);
    assert!(!has_served(&room, &FIRST) && room.servers[&1].member.site_status().unwrap().unconfirmed);
    refused(&mut room, 1, PLAIN, "may have been promoted");
    room.cut_off(&[]);
    room.pass(2000);
    assert!(FIRST.iter().all(|id| room.servers[id].member.role() == ServerRole::Observer));
}

#[test]
fn without_its_standby_a_site_restarts_one_by_one_or_by_an_operators_word() {
    let mut room = two_sites();
    kill(&mut room, &SECOND);
    for id in FIRST {
        kill(&mut room, &[id]);
        start(&mut room, &[id]);
        room.elect();
    }
    kill(&mut room, &FIRST);
    start(&mut room, &FIRST);
    promoted(&mut room, 2, FORCED);
    assert_eq!(generation(&room, 2), 0);
}

//! Members that die, restart, or cannot follow the leader.

use super::lab::{Lab, Recording, SHORT_SESSIONS};
use crate::ensemble::second_site::{prepare, promote_when_possible};
use crate::support::ensemble::Security;
use crate::support::skip;
use crate::support::turns::run_exclusively;

pub fn one_member_dies() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    let leader = lab.leader();
    lab.group.member(leader % 3 + 1).kill();
    lab.wait(leader, "synced_followers", 1.0);
    lab.record(6);
    lab.start_stopped();
    lab.clears_within(0)
}

/// The last member still serves reads, which does not make the service available.
pub fn two_members_die() -> Recording {
    let mut lab = Lab::plain(3, &["readonlymode.enabled=true"]);
    [1, 2].into_iter().for_each(|id| lab.group.member(id).kill());
    lab.wait(3, "oxkeeper_mode{mode=\"read-only\"}", 1.0);
    lab.wait(3, "oxkeeper_serving", 1.0);
    lab.record(6);
    lab.start_stopped();
    lab.group.wait_all().unwrap();
    lab.clears_within(0)
}

pub fn all_members_die() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    lab.group.members.iter_mut().for_each(|member| member.kill());
    lab.record(10);
    lab.start_stopped();
    lab.clears_within(0)
}

pub fn a_server_restarts_three_times() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    for _ in 0..3 {
        lab.restart(1);
        lab.record(3);
    }
    lab.clears_within(30)
}

/// Every scrape finds a new process with the same uptime.
pub fn a_server_keeps_restarting() -> Recording {
    let mut lab = Lab::plain(1, &[]);
    for _ in 0..6 {
        lab.restart(1);
        lab.record(1);
    }
    lab.clears_within(30)
}

pub fn many_sessions_expire() -> Recording {
    let mut lab = Lab::plain(1, &[SHORT_SESSIONS]);
    lab.expire_sessions(1, 12);
    lab.record(1);
    lab.clears_within(5)
}

pub fn sessions_expire_before_the_first_scrape() -> Recording {
    let mut lab = Lab::plain(1, &[SHORT_SESSIONS]);
    lab.group.member(1).kill();
    lab.record(6);
    lab.start_stopped();
    lab.expire_sessions(1, 12);
    lab.record(1);
    lab.clears_within(5)
}

pub fn leaders_keep_changing() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    let leader = lab.leader();
    lab.restart(leader);
    lab.record_repeating(8);
    lab.clears_within(15)
}

pub fn a_member_has_another_history() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    lab.shell(&["create", "/shared"]);
    let stray = &mut lab.group.members[2];
    stray.stop();
    let config = stray.write_config(&lab.group.site, &[], &lab.group.lines).unwrap();
    lab.run(&["resolve", "--standalone", "--config", config.to_str().unwrap()]);
    lab.group.members[2].launch(&lab.group.site, &config).unwrap();
    lab.wait(3, "oxkeeper_serving", 1.0);
    assert_eq!(lab.connect(3).create("/stray", b"", 0).unwrap(), 0);
    lab.group.member(3).stop();
    lab.group.wait_all().unwrap();
    lab.shell(&["create", "/ensemble"]);
    lab.group.launch(3).unwrap();
    lab.wait(3, "oxkeeper_leader_refused", 1.0);
    lab.record(6);
    lab.group.member(3).stop();
    lab.run(&["resolve", "--keep", "other", "--config", config.to_str().unwrap()]);
    lab.start_stopped();
    lab.clears_within(0)
}

pub fn the_sites_are_separated() -> Recording {
    skip::root()?;
    let _turn = run_exclusively();
    let (group, wan) = prepare(Security::PLAIN, &[]);
    let mut lab = Lab::start(group);
    let leader = lab.leader();
    lab.shell(&["create", "/app"]);
    wan.cut(true);
    lab.wait_until(4, "oxkeeper_site_lag_seconds", |lag| lag >= 10.0);
    lab.wait(leader, "oxkeeper_site_standby_away", 3.0);
    lab.record(6);
    promote_when_possible(&mut lab.group, 4, &[]);
    lab.record(3);
    (1..=3).for_each(|id| lab.group.member(id).kill());
    (1..=3).for_each(|id| lab.group.launch(id).unwrap());
    lab.wait(1, "oxkeeper_site_unconfirmed", 1.0);
    lab.record(1);
    wan.cut(false);
    lab.start_stopped();
    lab.clears_within(15)
}

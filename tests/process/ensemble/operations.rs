//! Tests routine maintenance of a running ensemble: rolling restarts, rotation of keytabs and certificates,
//! and reconfiguration.

use std::path::Path;
use std::time::{Duration, Instant};

use super::{LoadedGroup, plan, rounds};
use crate::need;
use crate::support::ensemble::site::{REALM, USER, available};
use crate::support::ensemble::{Group, Plan};
use crate::support::turns::run_beside_others;
use crate::support::{ox, process, wait};

#[test]
fn ensemble_rolling_restarts_lose_no_session() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 8) {
        let leader = loaded.leader();
        // Restart the leader last, as an operator would.
        let followers = loaded.group.ids().into_iter().filter(|id| *id != leader);
        for id in followers.chain([leader]).collect::<Vec<_>>() {
            loaded.record_event(format!(
                "SIGTERM of server {id}{}",
                if id == leader { ", the leader" } else { "" }
            ));
            let status = loaded.group.member(id).stop();
            assert_eq!(status.and_then(|s| s.code()), Some(0), "{}", loaded.group.member(id).log_end());
            loaded.wait_for_progress();
            loaded.join(id);
            loaded.wait_for_progress();
        }
    }
    loaded.finish(0);
}

#[test]
fn ensemble_keys_and_certificates_change_under_load() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 3) {
        loaded.group.site.rotate_keytab("localhost").unwrap_or_else(|why| panic!("{why}"));
        loaded.group.site.issue_certificate("localhost");
        // Restarting each member in turn forces every connection to be established again, with peers that
        // were started before the rotation.
        for id in loaded.group.ids() {
            loaded.group.member(id).kill();
            loaded.wait_for_progress();
            loaded.join(id);
        }
        loaded.wait_for_progress();
    }
    loaded.finish(0);
}

/// zoo.cfg lines that allow the user `super:admin` to reconfigure the ensemble.
pub(super) const RECONFIGURABLE: [&str; 2] =
    ["reconfigEnabled=true", "DigestAuthenticationProvider.superDigest=super:xQJmxLMiHGwaqBvst5y6rkB6HQs="];

/// Starts three members under load, with reconfiguration enabled.
fn start_reconfigurable() -> LoadedGroup {
    let lines = RECONFIGURABLE.map(str::to_owned).to_vec();
    LoadedGroup::start(&Plan { lines, ..plan() }).unwrap_or_else(|why| panic!("{why}"))
}

#[test]
fn ensemble_reconfiguration_moves_ports_and_all_members_use_them() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = start_reconfigurable();
    // Always move the ports of the same member. The load's clients know only the original ports, and at least
    // one of those must work while the leader is down.
    let id = loaded.follower();
    for _ in 0..rounds(1, 3) {
        if loaded.leader() == id {
            loaded.group.member(id).kill();
            loaded.wait_for_progress();
            loaded.join(id);
        }
        let member = loaded.group.member(id);
        let before = [member.port(), member.peer_ports()[1]];
        member.take_new_ports();
        let line = format!("{};{}", member.server_value(), member.address());
        let client = format!(":{}", member.port());
        loaded.record_event(format!("the ports of server {id} move"));
        reconfig(&loaded.group, &format!("reconfig -add server.{id}={line}"), &|text| text.contains(&client));
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        assert!(
            wait::within(super::SETTLE, || !before.iter().any(|port| loaded.group.member(id).listens(*port))),
            "an old port is open:\n{}",
            loaded.group.logs()
        );
        loaded.wait_for_progress();
        // Restart the leader, to check that a member that starts now uses the new ports, both in the election
        // and for the connection between leader and follower.
        let leader = loaded.leader();
        loaded.record_event(format!("kill -9 of leader {leader}"));
        loaded.group.member(leader).kill();
        loaded.wait_for_progress();
        loaded.join(leader);
        loaded.wait_for_progress();
    }
    loaded.finish(0);
}

#[test]
fn ensemble_members_leave_and_come_back_by_reconfiguration() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = start_reconfigurable();
    for _ in 0..rounds(1, 4) {
        let id = loaded.follower();
        let line = {
            let member = loaded.group.member(id);
            format!("{};{}", member.server_value(), member.address())
        };
        reconfig(&loaded.group, &format!("reconfig -remove {id}"), &|text| {
            !text.contains(&format!("server.{id}="))
        });
        loaded.wait_for_progress();
        reconfig(&loaded.group, &format!("reconfig -add server.{id}={line}"), &|text| {
            text.contains(&format!("server.{id}="))
        });
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        loaded.wait_for_progress();
    }
    loaded.finish(0);
}

/// Repeats a shell command as the super user until the output of `config` satisfies `wanted`.
pub(super) fn reconfig(group: &Group, command: &str, wanted: &dyn Fn(&str) -> bool) {
    let deadline = Instant::now() + super::SETTLE;
    let mut said = String::new();
    while Instant::now() < deadline {
        said = shell(group, &format!("addauth digest super:admin\n{command}\n"));
        let config = shell(group, "config\n");
        if wanted(&config) && config.contains("server.") {
            return;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    panic!("{command} has no effect: {said}\n{}", group.logs());
}

fn shell(group: &Group, lines: &str) -> String {
    let site = &group.site;
    let input = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(input.path(), lines).expect("written");
    let keytab = site.client_keytab().expect("clients log in");
    let servers = group.addresses().join(",");
    let user = format!("{USER}@{REALM}");
    let keytab = keytab.display().to_string();
    let words = ["shell", "-server", &servers, "--keytab", &keytab, "--principal", &user];
    let mut command = ox::command(&words);
    command.envs(site.env());
    let input: &Path = input.path();
    process::run(command, Some(input), Duration::from_secs(60)).map_or_else(|why| why, |(_, said)| said)
}

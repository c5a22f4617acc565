//! Compares the configuration files that dynamic reconfiguration leaves behind in ZooKeeper, Oxkeeper and
//! mixed ensembles.
//!
//! In the scenario, three members start without a dynamic configuration file, a fourth joins, and a follower
//! leaves. Regardless of which server leads, both implementations must write files with the same names, the
//! same dynamic configuration byte for byte (apart from ports), and the same keys and values in `zoo.cfg`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::{Group, Plan};
use crate::support::process::run;
use crate::support::size::is_full;
use crate::support::turns::run_beside_others;
use crate::support::wait::eventually;
use crate::support::{Kind, java, ox};

/// The lines of each configuration file, by member id and file name.
type Files = BTreeMap<u64, BTreeMap<String, Vec<String>>>;

/// Starts member `id` with a `zoo.cfg` that lists the first `listed` members.
fn launch(group: &mut Group, id: usize, listed: usize) -> Result<(), String> {
    let servers = group.server_lines();
    let member = &mut group.members[id - 1];
    let config = member.write_config(&group.site, &servers[..listed], &group.lines)?;
    member.launch(&group.site, &config)
}

/// Sends a `reconfig` to member 1. Retries until it is committed, because a joining server may not be in sync yet.
fn reconfig(group: &Group, how: [&str; 2]) {
    let address = group.members[0].address();
    eventually("a new configuration", || {
        let command = ox::command(&["shell", "-server", &address, "reconfig", how[0], how[1]]);
        run(command, None, SETTLE).is_ok_and(|(_, said)| said.contains("Committed new configuration"))
    });
}

/// Waits until the `zoo.cfg` of each of `members` refers to a dynamic file that lists exactly the servers in
/// `listed`.
fn wait_for_configuration(members: &[Member], listed: &[u64]) {
    let listed: BTreeSet<String> = listed.iter().map(|id| format!("server.{id}")).collect();
    let servers_of = |member: &Member| {
        let cfg = fs::read_to_string(member.config()).ok()?;
        let named = cfg.lines().find_map(|line| line.strip_prefix("dynamicConfigFile="))?;
        let text = fs::read_to_string(named).ok()?;
        Some(text.lines().filter_map(|line| line.split_once('=')).map(|(key, _)| key.to_owned()).collect())
    };
    let is_written = |member: &Member| {
        servers_of(member).as_ref() == Some(&listed) && !member.home().join("zoo.cfg.dynamic.next").exists()
    };
    eventually("the configuration files", || members.iter().all(is_written));
}

fn file_names(member: &Member) -> Vec<String> {
    let entries = fs::read_dir(member.home()).expect("a folder").flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| name.starts_with("zoo.cfg")).collect()
}

/// Returns what varies between runs, which is directories, zxids and ports, and a name for each.
fn placeholders(members: &[Member]) -> Vec<(String, String)> {
    let version = |name: String| u64::from_str_radix(name.strip_prefix("zoo.cfg.dynamic.")?, 16).ok();
    let versions: BTreeSet<u64> = members.iter().flat_map(file_names).filter_map(version).collect();
    let mut found: Vec<_> =
        members.iter().map(|m| (m.home().display().to_string(), "DIR".to_owned())).collect();
    found.extend(
        versions.iter().enumerate().map(|(i, v)| (format!("dynamic.{v:x}"), format!("dynamic.V{i}"))),
    );
    for member in members {
        let [quorum, election] = member.peer_ports();
        for (port, name) in [(member.port(), "CLIENT"), (quorum, "QUORUM"), (election, "ELECTION")] {
            found.extend([':', '='].map(|c| (format!("{c}{port}"), format!("{c}{name}{}", member.id))));
        }
    }
    found
}

/// Reads all configuration files with placeholders, and sorts the lines of `zoo.cfg`.
fn files(members: &[Member]) -> Files {
    let placeholders = placeholders(members);
    let plain =
        |text: &str| placeholders.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    let read = |member: &Member| {
        let files = file_names(member).into_iter().map(|name| {
            let text = fs::read_to_string(member.home().join(&name)).expect("a file");
            let mut lines: Vec<String> = plain(&text).split('\n').map(str::to_owned).collect();
            if name == "zoo.cfg" {
                lines.retain(|line| !line.is_empty() && !line.starts_with('#'));
                lines.sort();
            }
            (plain(&name), lines)
        });
        files.collect::<BTreeMap<_, _>>()
    };
    members.iter().map(|member| (member.id, read(member))).collect()
}

/// Runs the scenario with servers of the given kinds, and returns their normalized configuration files.
fn run_scenario(kinds: [Kind; 4]) -> Result<Files, String> {
    let lines = ["reconfigEnabled=true", "skipACL=yes"].map(str::to_owned).into();
    let mut group = Group::new(&Plan { lines, ..Plan::of(&kinds) })?;
    (1..=3).try_for_each(|id| launch(&mut group, id, 3))?;
    group.wait_all()?;
    let leader = group.leader(SETTLE)?;
    wait_for_configuration(&group.members[..3], &[1, 2, 3]);
    launch(&mut group, 4, 4)?;
    group.wait_all()?;
    let joiner = &group.members[3];
    reconfig(&group, ["-add", &format!("{};127.0.0.1:{}", joiner.server_line(), joiner.port())]);
    wait_for_configuration(&group.members, &[1, 2, 3, 4]);
    // Remove a follower, never the leader. Which one that is depends on the election.
    let (leaves, stays) = if leader == 2 { (3, 2) } else { (2, 3) };
    reconfig(&group, ["-remove", &leaves.to_string()]);
    wait_for_configuration(&group.members, &[1, stays, 4]);
    let mut files = files(&group.members);
    for lines in files.values_mut().flat_map(|files| files.values_mut()) {
        // Either server 2 or server 3 leaves, so ignore the lines of both to make runs comparable.
        lines.retain(|line| !line.starts_with("server.2=") && !line.starts_with("server.3="));
    }
    Ok(files)
}

#[test]
fn java_and_oxkeeper_write_the_same_files() {
    let _turn = run_beside_others();
    let java = Kind::Java396;
    let ox = Kind::Oxkeeper;
    need!("reconfiguration beside Java", java::classpath(java));
    let expected = run_scenario([java; 4]).expect("an ensemble");
    assert!(expected[&4].keys().any(|name| name.contains("dynamic.V")), "{expected:?}");
    let stories = [[ox, ox, java, ox], [ox; 4], [java, java, ox, java]];
    for kinds in stories.into_iter().take(if is_full() { 3 } else { 1 }) {
        let found = run_scenario(kinds).expect("an ensemble");
        assert_eq!(found, expected, "{kinds:?}");
    }
}

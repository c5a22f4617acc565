//! Situations in which no alert may fire.

use super::lab::{Lab, Recording, SHORT_SESSIONS};
use super::replay::Scrape;
use super::security::secure_ensemble;
use crate::support::ensemble::site::USER;

const ZOOKEEPER: &str = include_str!("../../data/prometheus/metrics.txt");
const NODE_EXPORTER: &str = include_str!("../../data/prometheus/node_exporter.txt");

/// The other targets are even in the same job. Two of them go down, and one has never been up.
pub fn a_rolling_restart_among_other_targets() -> Recording {
    let mut lab = secure_ensemble()?;
    let keytab = lab.group.site.client_keytab().unwrap();
    lab.shell(&["--keytab", keytab.to_str().unwrap(), "--principal", USER, "create", "/app"]);
    lab.record(35);
    for id in lab.group.ids() {
        lab.group.member(id).stop();
        lab.record(1);
        lab.start_stopped();
        lab.record(1);
    }
    let mut phases = lab.clears_within(15)?;
    for (n, phase) in phases.iter_mut().enumerate() {
        let others = if n < 2 { [ZOOKEEPER, NODE_EXPORTER, ""] } else { [""; 3] };
        phase.targets.extend(others.map(Scrape::parse));
    }
    Ok(phases)
}

/// The example of docs/guide/sizing.md, with the clients of a failed member and all buffers but the last
/// 256 MiB in use.
pub fn the_sizing_example() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    let memory = 1990e6;
    lab.record_altered(
        35,
        &[
            ("znode_count", 2e6),
            ("approximate_data_size", 260e6),
            ("watch_count", 500e3),
            ("num_alive_connections", 3000.0),
            ("open_file_descriptor_count", 3064.0),
            ("max_file_descriptor_count", 65_536.0),
            ("oxkeeper_memory_limit_bytes", memory),
            ("oxkeeper_memory_data_max_bytes", (memory * 0.88 - 168e6) / 2.0),
            ("oxkeeper_memory_data_bytes", 560e6),
            ("process_resident_memory_bytes", memory - 268e6),
            ("oxkeeper_disk_total_bytes{dir=\"data\"}", 12e9),
            ("oxkeeper_disk_free_bytes{dir=\"data\"}", 12e9 - 10.3e9),
        ],
    );
    lab.clears_within(0)
}

/// A check with zkCli.sh leaves its session to expire. The site adds more such checks over time.
pub fn sessions_expire_all_day() -> Recording {
    let mut lab = Lab::plain(1, &[SHORT_SESSIONS]);
    for per_minute in 1..=3 {
        lab.expire_sessions(1, per_minute);
        lab.record_repeating(65);
    }
    lab.clears_within(0)
}

/// During a migration, the leader may export none of Oxkeeper's own metrics.
pub fn a_zookeeper_leader() -> Recording {
    let mut lab = Lab::plain(3, &[]);
    let leader = lab.leader() as usize - 1;
    let mut phases = lab.clears_within(10)?;
    for phase in &mut phases {
        phase.targets[leader].samples.retain(|series, _| !series.starts_with("oxkeeper_"));
    }
    Ok(phases)
}

//! Compares the number of this member's znodes with that of the other members.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use crate::client::HostPort;
use crate::ensemble::connection::ConnectionArgs;
use crate::ensemble::connection::probe::ProbeResult;
use crate::ensemble::connection::survey::{self, SurveyError, SurveyOptions};

/// Clients keep writing, so each member is sampled several times, and the ranges only have to overlap.
const SAMPLES: usize = 3;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Serialize)]
pub(super) struct TreeComparison {
    /// Whether this member has as many znodes as the leader, or as another member if it leads.
    is_same: bool,
    /// A sentence for each member that is serving.
    size: Vec<String>,
    has_zookeeper_3_4: bool,
}

/// What the samples of one member have shown.
struct Samples {
    fewest: u64,
    most: u64,
    is_leader: bool,
    is_3_4: bool,
}

impl Samples {
    /// ZooKeeper 3.4 may lack `/zookeeper/config`.
    fn reaches(&self, other: &Samples) -> bool {
        self.most + u64::from(self.is_3_4) >= other.fewest
    }
}

pub(super) fn compare(config: &Path) -> Result<TreeComparison, SurveyError> {
    let connection = ConnectionArgs::default().resolve(Some(config), &[])?;
    let options = SurveyOptions { addresses: BTreeMap::new(), timeout: TIMEOUT, confirms_members: false };
    let survey = survey::run(&connection, &options)?;
    if let Some(problem) = survey.membership_problem() {
        eprintln!("warning: {problem}");
    }
    let serving = survey.probes.iter().filter(|(_, probe)| probe.trouble.is_none());
    let (ids, servers): (Vec<u64>, Vec<HostPort>) =
        serving.map(|(id, _)| (*id, survey.addresses[id].clone())).unzip();
    let mut probes = survey.probes.clone().into_iter().collect::<Vec<_>>();
    for _ in 1..SAMPLES {
        std::thread::sleep(SAMPLE_INTERVAL);
        probes.extend(ids.iter().copied().zip(survey.prober.roles(&servers)));
    }
    Ok(judge(connection.settings().and_then(|settings| settings.quorum.my_id), &probes))
}

fn judge(own_id: Option<u64>, probes: &[(u64, ProbeResult)]) -> TreeComparison {
    let mut members: BTreeMap<u64, Samples> = BTreeMap::new();
    for (id, probe) in probes {
        let Some(count) = probe.srvr.get("Node count").and_then(|count| count.parse().ok()) else { continue };
        let is_3_4 = probe.srvr.get("Zookeeper version").is_some_and(|version| version.starts_with("3.4."));
        let samples =
            members.entry(*id).or_insert(Samples { fewest: count, most: count, is_leader: false, is_3_4 });
        samples.fewest = samples.fewest.min(count);
        samples.most = samples.most.max(count);
        samples.is_leader = probe.mode() == "leader";
    }
    let is_same = own_id.and_then(|id| members.get(&id)).is_some_and(|own| {
        let mut others = members.iter().filter(|(id, _)| Some(**id) != own_id).map(|(_, other)| other);
        others.any(|other| (own.is_leader || other.is_leader) && own.reaches(other) && other.reaches(own))
    });
    TreeComparison {
        is_same,
        size: members
            .iter()
            .map(|(id, samples)| format!("member {id} has {} znodes", samples.fewest))
            .collect(),
        has_zookeeper_3_4: members.values().any(|samples| samples.is_3_4),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::parse_pairs;

    #[test]
    fn only_an_overlap_with_the_leader_or_its_follower_counts() {
        let is_same = |own, samples: &[(u64, u64, &str)]| {
            let probe = |(id, count, version): &(u64, u64, &str)| {
                let mode = if *id == 1 { "leader" } else { "follower" };
                let text = format!("Zookeeper version: {version}\nMode: {mode}\nNode count: {count}");
                (*id, ProbeResult { srvr: parse_pairs(&text, ": "), ..ProbeResult::default() })
            };
            judge(Some(own), &samples.iter().map(probe).collect::<Vec<_>>()).is_same
        };
        let busy = [(1, 10, "3.9.5"), (2, 11, "3.9.5"), (1, 12, "3.9.5"), (3, 5, "3.9.5"), (4, 5, "3.9.5")];
        assert_eq!([1, 2, 3, 5].map(|own| is_same(own, &busy)), [true, true, false, false]);
        assert!(!is_same(1, &busy[..1]));
        assert!(is_same(2, &[(1, 4, "3.4.14"), (2, 5, "3.9.5")]));
        assert!(!is_same(2, &[(1, 4, "3.5.10"), (2, 5, "3.9.5")]));
    }
}

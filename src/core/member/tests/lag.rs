//! Tests of learners that apply transactions more slowly than their leader commits them.

use super::*;
use crate::proto::MultiOp;
use crate::replica::{ApplyLag, ConnPhase, LagLevel};

const LEADER: i64 = 3;
const BACKLOG: usize = 50_000;

/// Members 1 and 4 need a step for each part of a multi.
fn slow_learners(config: &mut MemberConfig) {
    config.replica.max_lag = Duration::from_secs(5);
    if [1, 4].contains(&config.me.0) {
        config.replica.parts_at_once = 1;
    }
}

/// Returns three voters and an observer, and a client of the leader.
fn start(adjust: fn(&mut MemberConfig)) -> (Cluster, Client) {
    let mut cluster = Cluster::with_observers(3, 1, adjust);
    assert_eq!(cluster.elect(), LEADER);
    let writer = cluster.connect(LEADER);
    (cluster, writer)
}

impl Cluster {
    fn write_parts(&mut self, writer: &mut Client, parts: usize) {
        let request = Asked::SetData { path: "/".into(), data: None, version: -1 };
        let multi = Asked::Multi(vec![MultiOp { op: OpCode::SetData, request }; parts]);
        assert_eq!(self.request(writer, OpCode::Multi, &multi), Some(0));
    }

    /// Lets every member take only one step per 100 ms.
    fn crawl(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.now.mono = self.now.mono + Duration::from_millis(100);
            self.servers.values_mut().for_each(|server| server.member.timeout(self.now));
            self.settle();
        }
    }

    fn lag(&self, id: i64) -> ApplyLag {
        self.servers[&id].member.replica().apply_lag()
    }

    fn synced_learners(&self) -> usize {
        let all = self.servers.values().map(|server| server.member.status());
        all.map(|status| status.synced_followers + status.synced_observers).sum()
    }
}

#[test]
fn a_slow_learner_is_not_counted_and_then_stops_serving_but_keeps_voting() {
    mutant::assert_detects(&["stale-learner-serves", "lagging-learner-counted"], || {
        let relayed = |config: &mut MemberConfig| {
            slow_learners(config);
            config.relays = true;
        };
        for adjust in [slow_learners, relayed] {
            let (mut cluster, mut writer) = start(adjust);
            cluster.kill(2);
            cluster.elect();
            let readers = [1, 4].map(|id| cluster.connect(id));
            cluster.write_parts(&mut writer, 200);
            for (synced, phase) in
                [(2, ConnPhase::Established), (0, ConnPhase::Established), (0, ConnPhase::Closed)]
            {
                cluster.crawl(2000);
                assert_eq!(cluster.synced_learners(), synced);
                assert!(readers.iter().all(|reader| reader.conn.phase() == phase));
                cluster.write_parts(&mut writer, 1);
            }
            cluster.advance(500);
            assert_eq!((cluster.synced_learners(), cluster.lag(1)), (2, ApplyLag::default()));
            for reader in readers {
                let mut back = cluster.open(reader.server, reader.conn.session_id(), 20_000);
                cluster.write_parts(&mut back, 1);
            }
        }
    });
}

#[test]
fn a_pause_during_a_burst_disconnects_nobody() {
    mutant::assert_detects(&["own-pause-is-lag"], || {
        let (mut cluster, mut writer) = start(slow_learners);
        let reader = cluster.connect(1);
        cluster.write_parts(&mut writer, 200);
        cluster.crawl(1000);
        cluster.now.mono = cluster.now.mono + Duration::from_secs(8);
        cluster.advance(500);
        assert_eq!((reader.conn.phase(), cluster.lag(1).level), (ConnPhase::Established, LagLevel::InSync));
    });
}

#[test]
fn the_backlog_stays_bounded_if_proposals_leave_no_time_to_apply_it() {
    mutant::assert_detects(&["apply-backlog-unbounded"], || {
        let (mut cluster, mut writer) = start(|config| {
            slow_learners(config);
            config.replica.apply_backlog = BACKLOG;
        });
        let reader = cluster.connect(1);
        cluster.write_parts(&mut writer, 5);
        for _ in 0..400 {
            cluster.write_parts(&mut writer, 1);
            assert!(cluster.lag(1).bytes.max(cluster.lag(4).bytes) < BACKLOG * 3 / 2);
        }
        cluster.assert_converged();
        assert_eq!(reader.conn.phase(), ConnPhase::Established);
    });
}

#[test]
fn a_learner_whose_disk_falls_too_far_behind_leaves_and_rejoins() {
    mutant::assert_detects(&["slow-disk-backlog-unbounded"], || {
        let (mut cluster, mut writer) = start(|config| config.slow_backlog_bytes = BACKLOG);
        cluster.servers.get_mut(&1).unwrap().stalled = true;
        for (writes, role) in [(1, ServerRole::Follower), (20, ServerRole::Looking)] {
            (0..writes).for_each(|_| cluster.write_parts(&mut writer, 200));
            cluster.crawl(100);
            let member = &cluster.servers[&1].member;
            assert_eq!((member.role(), member.is_disk_stalled()), (role, false));
        }
        cluster.servers.get_mut(&1).unwrap().stalled = false;
        assert_eq!(cluster.elect(), LEADER);
        cluster.assert_converged();
    });
}

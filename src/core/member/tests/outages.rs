//! Tests of sessions and service while members are silent for less than a `syncLimit` of one minute.

use super::*;
use crate::error::Code;
use crate::replica::{ConnPhase, Input};

const TIMEOUT_MS: u64 = 10_000;

fn long_sync_limit(config: &mut MemberConfig) {
    config.sync_limit = 60;
    config.init_limit = 40;
    config.peer_silence = Some(Duration::from_secs(1));
}

fn settled(mut cluster: Cluster) -> Cluster {
    cluster.elect();
    cluster.advance(1000);
    cluster
}

/// Returns an ensemble that the voter with the highest id leads.
fn mixed(voters: i64, observers: i64, zookeepers: &[i64]) -> Cluster {
    let cluster = settled(Cluster::mixed(voters, observers, zookeepers, long_sync_limit));
    assert_eq!(cluster.leader(), Some(voters));
    cluster
}

impl Cluster {
    /// Opens a session whose client then disappears.
    fn abandoned_session(&mut self, server: i64) -> SessionId {
        let Client { conn, .. } = self.open(server, SessionId::NONE, TIMEOUT_MS as i32);
        let id = conn.session_id();
        self.deliver(server, MemberInput::Client(Input::Disconnected { conn }));
        self.advance(1000);
        id
    }

    /// Returns for how many more seconds the session exists on `server`.
    fn seconds_until_expiry(&mut self, server: i64, id: SessionId) -> u64 {
        let is_gone = |_: &u64| {
            self.advance(1000);
            !self.has_session(server, id)
        };
        (1..200).find(is_gone).expect("the session never expires")
    }

    pub(super) fn has_session(&self, server: i64, id: SessionId) -> bool {
        self.servers[&server].member.shared().store().sessions.contains_key(&id.0)
    }

    fn answers(&self, client: &Client) -> bool {
        client.conn.phase() == ConnPhase::Established && self.may_send_after(client, Duration::ZERO)
    }
}

#[test]
fn the_time_in_which_the_leader_is_cut_off_does_not_count_against_a_session() {
    mutant::assert_detects(&["outage-counts-against-sessions"], || {
        let mut cluster = mixed(3, 0, &[]);
        cluster.kill(1);
        let session = cluster.abandoned_session(3);
        cluster.silence(&[3]);
        cluster.advance(30_000);
        cluster.silence(&[]);
        assert!((9..=11).contains(&cluster.seconds_until_expiry(3, session)));
    });
}

#[test]
fn a_client_that_is_always_refused_keeps_its_session_while_a_link_flaps() {
    mutant::assert_detects(&["refused-client-is-silent"], || {
        for server in [2, 3] {
            let mut cluster = mixed(3, 0, &[]);
            cluster.kill(1);
            let live = cluster.abandoned_session(server);
            let dead = cluster.abandoned_session(server);
            for flap in 1..=12 {
                cluster.silence(&[3]);
                cluster.advance(4000);
                assert!(cluster.try_open(server, live, TIMEOUT_MS as i32, false).is_none());
                cluster.silence(&[]);
                cluster.advance(1000);
                assert!(flap < 5 || !cluster.has_session(3, dead));
            }
            assert!(cluster.has_session(3, live));
        }
    });
}

#[test]
fn each_new_leader_restarts_all_session_timeouts() {
    let mut cluster = mixed(3, 0, &[]);
    let mut live: Vec<_> =
        (1..=3).map(|server| cluster.open(server, SessionId::NONE, TIMEOUT_MS as i32)).collect();
    let dead = cluster.abandoned_session(1);
    for _ in 0..10 {
        let leader = cluster.leader().unwrap();
        cluster.silence(&[leader]);
        cluster.advance(1500);
        cluster.silence(&[]);
        cluster.advance(3000);
        assert_ne!(cluster.leader(), Some(leader));
        for client in &mut live {
            let read = Asked::Exists { path: "/".into(), watch: false };
            assert_eq!(cluster.request(client, OpCode::Exists, &read), Some(0));
        }
    }
    assert!((7..=8).contains(&cluster.seconds_until_expiry(1, dead)));
}

#[test]
fn a_new_leader_waits_for_a_zookeeper_learner_that_stayed_with_the_old_one() {
    mutant::assert_detects(&["stranded-learner-unawaited"], || {
        for (voters, observers, zookeeper) in [(3, 1, 4), (5, 0, 1)] {
            let mut cluster = mixed(voters, observers, &[zookeeper]);
            let unheard = cluster.abandoned_session(zookeeper);
            cluster.silence(&[voters]);
            cluster.advance(2000);
            let heard = cluster.abandoned_session(2);
            assert!(cluster.seconds_until_expiry(2, heard) <= 11);
            assert!((56..=60).contains(&cluster.seconds_until_expiry(2, unheard)));
        }
    });
}

#[test]
fn a_new_leader_that_was_still_joining_the_old_one_waits_for_a_zookeeper_follower() {
    mutant::assert_detects(&["synchronizing-forgets-stranded"], || {
        let mut cluster = mixed(5, 0, &[1]);
        let unheard = cluster.abandoned_session(1);
        cluster.kill(4);
        cluster.start(4);
        cluster.delay_packets_of(Some(4));
        cluster.advance(500);
        cluster.silence(&[5]);
        cluster.delay_packets_of(None);
        assert!(cluster.seconds_until_expiry(2, unheard) >= 60);
        assert_eq!(cluster.servers[&4].member.role(), ServerRole::Leader);
    });
}

#[test]
fn the_wait_ends_when_the_zookeeper_learner_rejoins() {
    let mut cluster = mixed(5, 0, &[1]);
    let session = cluster.abandoned_session(1);
    cluster.silence(&[5]);
    cluster.advance(20_000);
    cluster.kill(5);
    assert!((10..=12).contains(&cluster.seconds_until_expiry(2, session)));
}

#[test]
fn a_zookeeper_member_that_is_down_delays_no_expiry() {
    mutant::assert_detects(&["absent-learner-awaited"], || {
        let mut cluster = mixed(5, 0, &[1]);
        cluster.silence(&[1]);
        cluster.advance(1000);
        let session = cluster.abandoned_session(5);
        cluster.silence(&[1, 5]);
        assert!(cluster.seconds_until_expiry(2, session) <= 13);
    });
}

#[test]
fn a_leader_that_had_only_just_joined_its_predecessor_delays_no_expiry() {
    mutant::assert_detects(&["new-leader-awaits-itself"], || {
        let mut cluster = mixed(3, 0, &[]);
        let session = cluster.abandoned_session(3);
        cluster.kill(2);
        cluster.start(2);
        let has_joined = |_| {
            cluster.advance(1);
            cluster.servers[&2].roles.last().is_some_and(|role| role.serving)
        };
        assert!((0..5000).any(has_joined));
        cluster.silence(&[3]);
        assert!(cluster.seconds_until_expiry(2, session) <= 13);
        assert_eq!(cluster.servers[&2].member.role(), ServerRole::Leader);
    });
}

#[test]
fn a_zookeeper_member_that_crashes_with_the_leader_delays_no_expiry() {
    let mut cluster = mixed(5, 0, &[1]);
    let session = cluster.abandoned_session(5);
    cluster.kill(1);
    cluster.kill(5);
    assert!(cluster.seconds_until_expiry(2, session) <= 12);
}

#[test]
fn the_learners_of_a_failed_zookeeper_leader_keep_answering() {
    mutant::assert_detects(&["zookeeper-leader-stops-reads"], || {
        for (zookeepers, down) in [(&[3][..], None), (&[2, 3], None), (&[2, 3], Some(2))] {
            let mut cluster = mixed(3, 0, zookeepers);
            down.into_iter().for_each(|id| cluster.kill(id));
            cluster.advance(3000);
            let client = cluster.open(1, SessionId::NONE, 4000);
            cluster.silence(&[3]);
            for _ in 0..550 {
                cluster.advance(100);
                assert!(cluster.answers(&client), "{zookeepers:?} {down:?} {:?}", cluster.now);
            }
        }
    });
}

/// Cuts off `server`, which must then accept and answer clients until `syncLimit`, and no longer.
fn assert_serves_until_sync_limit(cluster: &mut Cluster, server: i64) {
    cluster.advance(1000);
    let mut client = cluster.open(server, SessionId::NONE, TIMEOUT_MS as i32);
    cluster.silence(&[server]);
    for second in 0..58 {
        cluster.advance(1000);
        let read = Asked::Exists { path: "/".into(), watch: false };
        assert_eq!(cluster.request(&mut client, OpCode::Exists, &read), Some(0));
        assert!(cluster.answers(&client), "after {second} s");
        assert!(!cluster.servers[&server].member.is_cut_off());
    }
    cluster.advance(4000);
    assert_eq!(client.conn.phase(), ConnPhase::Closed);
}

#[test]
fn an_isolated_learner_of_a_zookeeper_leader_serves_until_sync_limit() {
    for (zookeepers, server) in [(&[3][..], 1), (&[2, 3], 1), (&[3], 4)] {
        assert_serves_until_sync_limit(&mut mixed(3, 1, zookeepers), server);
    }
}

#[test]
fn without_leases_an_isolated_member_serves_until_sync_limit() {
    for server in [1, 3] {
        let cluster = Cluster::new(3, |config| {
            config.sync_limit = 60;
            config.uses_leases = false;
        });
        assert_serves_until_sync_limit(&mut settled(cluster), server);
    }
}

#[test]
fn leases_apply_once_the_zookeeper_leader_has_been_replaced() {
    for server in [1, 2] {
        let mut cluster = mixed(3, 0, &[3]);
        cluster.kill(3);
        cluster.elect();
        let client = cluster.open(server, SessionId::NONE, TIMEOUT_MS as i32);
        cluster.silence(&[server]);
        cluster.advance(3000);
        assert!(!cluster.answers(&client));
    }
}

#[test]
fn a_leader_without_a_quorum_steps_down_for_a_zookeeper_voter() {
    mutant::assert_detects(&["waiting-zookeeper-ignored"], || {
        for zookeepers in [&[2][..], &[1, 2]] {
            let mut cluster = mixed(3, 0, zookeepers);
            cluster.silence(&[1]);
            cluster.advance(2000);
            cluster.cut_off(&[2]);
            cluster.cut_off(&[]);
            cluster.advance(4000);
            let mut client = cluster.connect(2);
            assert_eq!(cluster.create(&mut client, "/a"), Some(0));
        }
    });
}

#[test]
fn a_member_that_is_cut_off_serves_read_only_clients_without_giving_up_its_role() {
    mutant::assert_detects(&["read-only-awaits-election"], || {
        for server in [2, 3] {
            let mut cluster = settled(Cluster::new(3, |config| {
                long_sync_limit(config);
                config.replica.read_only_mode = true;
                config.replica.local_sessions = true;
            }));
            cluster.kill(1);
            let mut writer = cluster.connect(server);
            let resuming = cluster.connect(server).conn.session_id();
            cluster.silence(&[3]);
            assert_eq!(cluster.create(&mut writer, "/pending"), None);
            cluster.advance(2500);

            assert!(cluster.try_open(server, SessionId::NONE, 20_000, false).is_none());
            for read_only in [false, true] {
                let (_, response) = cluster.try_open(server, resuming, 20_000, read_only).unwrap();
                assert_eq!(response.read_only, Some(read_only));
            }
            let (mut reader, response) = cluster.try_open(server, SessionId::NONE, 20_000, true).unwrap();
            assert_eq!(response.read_only, Some(true));
            assert_eq!(cluster.create(&mut reader, "/refused"), Some(Code::NotReadOnly.number()));
            let read = Asked::Exists { path: "/".into(), watch: false };
            assert_eq!(cluster.request(&mut reader, OpCode::Exists, &read), Some(0));
            assert!(cluster.answers(&reader));

            cluster.silence(&[]);
            cluster.advance(500);
            assert_eq!(reader.conn.phase(), ConnPhase::Closed);
            assert_eq!(received(&writer), [(1, 0)]);
            assert!(!cluster.exists(3, "/refused"));
        }
    });
}

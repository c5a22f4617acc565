//! Tests of the lease that limits a member's output to its clients after it loses contact with the ensemble,
//! and of `sync` requests that a quorum must confirm.

use super::*;

/// A quarter of the session timeout that [`Cluster::connect`] requests.
const LEASE: Duration = Duration::from_secs(5);

impl Cluster {
    /// Returns whether the client's member would still send to it after `delay`, if the lease were not
    /// renewed in the meantime.
    pub(super) fn may_send_after(&self, client: &Client, delay: Duration) -> bool {
        self.servers[&client.server].member.shared().may_send(&client.conn, self.now.mono + delay)
    }

    fn sync(&mut self, client: &mut Client) -> Option<i32> {
        self.request(client, OpCode::Sync, &Asked::Sync { path: "/".into() })
    }
}

#[test]
fn every_member_sends_for_a_quarter_of_the_timeout_after_its_last_contact() {
    for adjust in [|_: &mut MemberConfig| {}, |config: &mut MemberConfig| config.relays = true] {
        let mut cluster = Cluster::with_observers(3, 1, adjust);
        cluster.elect();
        let clients: Vec<Client> = (1..=4).map(|server| cluster.connect(server)).collect();
        cluster.advance(1000);
        for _ in 0..20 {
            cluster.advance(70);
            for client in &clients {
                assert!(
                    cluster.may_send_after(client, LEASE - Duration::from_millis(500)),
                    "{}",
                    client.server
                );
                assert!(
                    !cluster.may_send_after(client, LEASE + Duration::from_millis(1)),
                    "{}",
                    client.server
                );
            }
        }
    }
}

#[test]
fn a_connection_that_was_held_back_is_woken_by_the_next_confirmation() {
    let mut cluster = Cluster::new(3, |_| {});
    cluster.elect();
    let client = cluster.connect(1);
    cluster.advance(1000);
    let woken = |cluster: &mut Cluster| {
        let mut conns = Vec::new();
        cluster.servers.get_mut(&1).unwrap().member.take_dirty_conns(&mut conns);
        conns.iter().for_each(|conn| conn.wake());
        conns.len()
    };
    woken(&mut cluster);
    assert!(!cluster.may_send_after(&client, LEASE));
    cluster.settle();
    assert_eq!(woken(&mut cluster), 0);
    cluster.advance(200);
    assert_eq!(woken(&mut cluster), 1);
}

#[test]
fn held_output_stays_queued_until_the_connection_closes() {
    let mut cluster = Cluster::new(1, |_| {});
    cluster.elect();
    let client = cluster.connect(1);
    let ping = [(-2i32).to_be_bytes(), OpCode::Ping.number().to_be_bytes()].concat();
    cluster.feed(1, &client.conn, &ping);
    let mut bytes = Vec::new();
    assert_eq!(client.conn.take_chunk(&mut bytes, || false), None);
    assert_eq!(client.conn.take_if_recorded(0, usize::MAX, &mut bytes, || false), None);
    assert!(bytes.is_empty());
    client.conn.close_after_flush();
    assert!(client.conn.take_chunk(&mut bytes, || false).unwrap().close_after);
    assert!(!bytes.is_empty());
}

#[test]
fn under_a_leader_that_confirms_nothing_output_flows_for_at_least_a_tick() {
    let mut cluster = Cluster::new(1, |_| {});
    cluster.elect();
    let client = cluster.connect(1);
    let shared = cluster.servers[&1].member.shared();
    for (tick, length) in [(LEASE / 2, LEASE), (LEASE * 2, LEASE * 2)] {
        shared.lease.renew(crate::replica::Contact::heard_at(cluster.now.mono, tick));
        assert!(cluster.may_send_after(&client, length));
        assert!(!cluster.may_send_after(&client, length + Duration::from_millis(1)));
    }
}

#[test]
fn a_learner_answers_local_sessions_until_its_last_contact_is_too_old() {
    mutant::assert_detects(&["local-lease-unlimited"], || {
        let mut cluster = Cluster::new(3, |config| config.replica.local_sessions = true);
        cluster.elect();
        let client = cluster.connect(1);
        let limit = cluster.servers[&1].member.shared().config().max_lag;
        assert!(cluster.may_send_after(&client, limit - Duration::from_millis(500)));
        assert!(!cluster.may_send_after(&client, limit));
    });
}

#[test]
fn a_sync_is_answered_everywhere_without_a_transaction_or_a_timer() {
    for (voters, observers) in [(1, 0), (1, 1), (3, 1)] {
        let mut cluster = Cluster::with_observers(voters, observers, |config| config.relays = true);
        let leader = cluster.elect();
        for server in 1..=voters + observers {
            let mut client = cluster.connect(server);
            let proposed = cluster.servers[&leader].member.replica().last_proposed();
            assert_eq!(cluster.sync(&mut client), Some(0));
            assert_eq!(cluster.servers[&leader].member.replica().last_proposed(), proposed);
        }
    }
}

#[test]
fn a_leader_without_a_quorum_answers_a_sync_only_if_confirmation_is_turned_off() {
    let sync_at_lone_leader = |adjust: fn(&mut MemberConfig)| {
        let mut cluster = Cluster::new(3, adjust);
        let leader = cluster.elect();
        let mut client = cluster.connect(leader);
        cluster.cut_off(&[leader]);
        cluster.sync(&mut client)
    };
    assert_eq!(sync_at_lone_leader(|_| {}), None);
    assert_eq!(sync_at_lone_leader(|config| config.replica.linearizable_sync = false), Some(0));
}

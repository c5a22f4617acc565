//! Tests of dynamic reconfiguration.

use super::*;
use crate::config::quorum::Ensemble;
use crate::tree::CONFIG_PATH;
use crate::types::ServerRole;

fn cluster(voters: i64) -> Cluster {
    Cluster::new(voters, |config| {
        config.replica.reconfig_enabled = true;
        config.replica.providers.skip_acl = true;
        config.standalone_enabled = false;
        // As in a real server, the member's own `server.N` line determines `peerType`.
        config.observer = config.ensemble.observers().any(|id| id.cast_signed() == config.me.0);
    })
}

/// Sends a reconfig request, and returns the error code and the new configuration from its reply.
fn reconfig(
    cluster: &mut Cluster,
    client: &mut Client,
    joining: &str,
    leaving: &str,
) -> Option<(i32, String)> {
    let given = |text: &'static str| Some(text).filter(|t| !t.is_empty()).map(Into::into);
    let joining = joining.to_owned().leak();
    let leaving = leaving.to_owned().leak();
    let request =
        Asked::Reconfig { joining: given(joining), leaving: given(leaving), members: None, config_id: -1 };
    client.xid += 1;
    let mut body = Vec::new();
    let mut w = crate::jute::Writer::new(&mut body);
    w.i32(client.xid);
    w.i32(OpCode::Reconfig.number());
    request.encode_record(&mut body);
    cluster.feed(client.server, &client.conn, &body);
    let frame = frames(&client.conn).pop()?;
    let mut r = Reader::new(&frame);
    let header = ReplyHeader::decode(&mut r).unwrap();
    assert_eq!(header.xid, client.xid);
    let data = if header.err == 0 { r.buffer().unwrap().unwrap_or_default().to_vec() } else { Vec::new() };
    Some((header.err, String::from_utf8(data).unwrap()))
}

impl Cluster {
    /// Returns the contents of `/zookeeper/config` on a member.
    fn config(&self, id: i64) -> String {
        let shared = self.servers[&id].member.shared();
        let store = shared.store();
        let node = store.tree.get(CONFIG_PATH).unwrap();
        String::from_utf8(node.data().unwrap_or_default().to_vec()).unwrap()
    }

    /// Asserts that every member has the same active configuration, consisting of `members`, in its files, in
    /// `/zookeeper/config` and in memory, and that no other one is proposed. Returns its version.
    fn assert_configuration(&self, members: &[u64]) -> u64 {
        let mut version = None;
        for (id, server) in &self.servers {
            let (active, next) = &self.files[id];
            assert_eq!(active.members.keys().copied().collect::<Vec<_>>(), members, "server.{id}");
            assert_eq!((next, server.member.membership().is_pending()), (&None, false), "server.{id}");
            assert_eq!(active, server.member.membership().active().ensemble());
            assert_eq!(self.config(*id), active.to_string(), "server.{id}");
            assert_eq!(*version.get_or_insert(active.version), active.version);
        }
        version.unwrap()
    }

    /// Starts a joining member, whose configuration lists the existing ensemble and itself.
    fn join(&mut self, id: i64, role: &str) {
        let text = format!("{}\nserver.{id}=h{id}:2888:3888:{role}\n", self.ensemble);
        let text: String =
            text.lines().filter(|l| !l.starts_with("version")).map(|l| format!("{l}\n")).collect();
        self.files.insert(id, (Ensemble::parse(&text, false).unwrap(), None));
        self.start(id);
    }
}

const FOUR: &str = "server.4=h4:2888:3888:participant;2181";

#[test]
fn the_first_leader_gives_the_first_configuration_its_version() {
    let mut cluster = cluster(3);
    let leader = cluster.elect();
    cluster.advance(50);
    let version = cluster.assert_configuration(&[1, 2, 3]);
    assert_eq!(version, 1 << 32, "server.{leader}: the zxid of NEWLEADER");
    cluster.kill(leader);
    cluster.elect();
    cluster.start(leader);
    cluster.elect();
    assert_eq!(cluster.assert_configuration(&[1, 2, 3]), version, "later leaders do not change the version");
}

#[test]
fn without_reconfig_the_configuration_stays_as_it_is() {
    let mut cluster = Cluster::new(3, |_| {});
    let leader = cluster.elect();
    assert_eq!(cluster.assert_configuration(&[1, 2, 3]), 0);
    let mut client = cluster.connect(leader);
    let refused = reconfig(&mut cluster, &mut client, "", "1");
    assert_eq!(refused, Some((-123, String::new())));
}

#[test]
fn a_member_joins_and_leaves_by_request_through_any_member() {
    let mut cluster = cluster(3);
    let leader = cluster.elect();
    cluster.join(4, "participant");
    cluster.advance(1000);
    let mut one = cluster.connect(1);
    let answer = reconfig(&mut cluster, &mut one, FOUR, "").expect("a reply through a follower");
    assert_eq!(answer.0, 0);
    cluster.advance(50);
    let version = cluster.assert_configuration(&[1, 2, 3, 4]);
    assert_eq!(answer.1, cluster.config(1));
    assert_eq!(answer.1.lines().last(), Some(format!("version={version:x}").as_str()));
    let mut at_leader = cluster.connect(leader);
    assert_eq!(reconfig(&mut cluster, &mut at_leader, "", "1").map(|a| a.0), Some(0));
    cluster.advance(50);
    assert!(cluster.assert_configuration(&[2, 3, 4]) > version);
    cluster.assert_converged();
    // There are now three voters, so two of them form a quorum without the third.
    cluster.kill(1);
    cluster.kill(2);
    cluster.elect();
    let mut four = cluster.connect(4);
    assert_eq!(cluster.create(&mut four, "/after"), Some(0));
}

#[test]
fn a_joiner_that_lists_itself_as_an_observer_becomes_a_voter() {
    for voters in [1, 3] {
        let joiner = voters + 1;
        let mut cluster = cluster(voters);
        let leader = cluster.elect();
        cluster.join(joiner, "observer");
        cluster.elect();
        assert_eq!(
            cluster.servers[&joiner].member.role(),
            ServerRole::Follower,
            "the joiner is a non-voting follower so far"
        );
        let mut client = cluster.connect(leader);
        let line = format!("server.{joiner}=h{joiner}:2888:3888:participant;2181");
        assert_eq!(reconfig(&mut cluster, &mut client, &line, "").map(|answer| answer.0), Some(0));
        if voters > 1 {
            cluster.kill(1);
        }
        assert_eq!(cluster.create(&mut client, "/needs-the-joiner"), Some(0));
        cluster.assert_converged();
    }
}

#[test]
fn a_leader_that_leaves_gives_the_leadership_to_a_voter_without_an_election() {
    let mut cluster = cluster(3);
    assert_eq!(cluster.elect(), 3);
    let mut one = cluster.connect(1);
    assert_eq!(reconfig(&mut cluster, &mut one, "", "3").map(|a| a.0), Some(0));
    cluster.advance(3000);
    let leader = cluster.elect();
    assert_ne!(leader, 3);
    cluster.assert_configuration(&[1, 2]);
    for (id, server) in &cluster.servers {
        assert_eq!(
            server.member.vote().unwrap().election_epoch,
            -1,
            "server.{id} must get its role without an election"
        );
    }
    let mut two = cluster.connect(2);
    assert_eq!(cluster.create(&mut two, "/after"), Some(0));
    cluster.assert_converged();
}

#[test]
fn a_voter_becomes_an_observer_and_a_voter_again() {
    let mut cluster = cluster(4);
    cluster.elect();
    let mut two = cluster.connect(2);
    let observer = "server.1=h1:2888:3888:observer;2181";
    assert_eq!(reconfig(&mut cluster, &mut two, observer, "").map(|a| a.0), Some(0));
    cluster.advance(3000);
    cluster.elect();
    assert_eq!(cluster.servers[&1].member.role(), ServerRole::Observer);
    let voter = "server.1=h1:2888:3888:participant;2181";
    assert_eq!(reconfig(&mut cluster, &mut two, voter, "").map(|a| a.0), Some(0));
    cluster.advance(3000);
    cluster.elect();
    assert_eq!(cluster.servers[&1].member.role(), ServerRole::Follower);
    cluster.assert_configuration(&[1, 2, 3, 4]);
    cluster.assert_converged();
}

#[test]
fn a_configuration_without_a_synchronized_quorum_is_refused() {
    let mut cluster = cluster(3);
    cluster.elect();
    cluster.kill(2);
    cluster.elect();
    let mut one = cluster.connect(1);
    let refused = reconfig(&mut cluster, &mut one, FOUR, "1");
    assert_eq!(refused.map(|a| a.0), Some(-13));
    cluster.start(2);
    cluster.elect();
    let mut one = cluster.connect(1);
    assert_eq!(reconfig(&mut cluster, &mut one, FOUR, "").map(|a| a.0), Some(0));
    cluster.advance(50);
    cluster.assert_configuration(&[1, 2, 3, 4]);
}

#[test]
fn a_proposed_configuration_is_completed_by_the_next_leader() {
    let mut cluster = cluster(3);
    assert_eq!(cluster.elect(), 3);
    let mut three = cluster.connect(3);
    // Both followers log the proposal, but the leader crashes before it receives their acknowledgements.
    for id in [1, 2] {
        cluster.servers.get_mut(&id).unwrap().stalled = true;
    }
    assert_eq!(reconfig(&mut cluster, &mut three, FOUR, ""), None);
    assert!(cluster.files.values().all(|(_, next)| next.is_some()));
    cluster.kill(3);
    for id in [1, 2] {
        cluster.servers.get_mut(&id).unwrap().stalled = false;
    }
    cluster.start(3);
    cluster.elect();
    cluster.advance(3000);
    assert!(cluster.assert_configuration(&[1, 2, 3, 4]) > 1 << 32);
    cluster.assert_converged();
}

#[test]
fn a_leader_that_fails_while_an_observer_becomes_a_voter_is_replaced_promptly() {
    mutant::assert_detects(&["promoted-observer-uncounted", "promoted-observer-unwilling"], || {
        let failures: [fn(&mut Cluster); 2] = [|cluster| cluster.kill(3), |cluster| cluster.silence(&[3])];
        for fail in failures {
            let mut cluster = Cluster::with_observers(3, 1, |config| {
                config.replica.reconfig_enabled = true;
                config.replica.providers.skip_acl = true;
                config.peer_silence = Some(Duration::from_secs(1));
                config.init_limit = 40;
                config.sync_limit = 60;
            });
            assert_eq!(cluster.elect(), 3);
            let mut client = cluster.connect(3);
            cluster.delay_packets_of(Some(1));
            assert_eq!(reconfig(&mut cluster, &mut client, FOUR, ""), None);
            fail(&mut cluster);
            cluster.delay_packets_of(None);
            cluster.advance(5000);
            let mut client = cluster.connect(4);
            assert_eq!(cluster.create(&mut client, "/a"), Some(0));
            assert!(cluster.servers[&4].member.membership().active().is_voter(ServerId(4)));
        }
    });
}

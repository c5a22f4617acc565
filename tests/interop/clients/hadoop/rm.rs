//! The YARN scenario: two ResourceManagers that use their own leader election and `ZKRMStateStore`.
//!
//! The content of the store is always checked by reading it through the active ResourceManager.

use super::actor::Actor;
use super::field::{SESSION_MS, Testbed};
use crate::support::ports;

const STORE: &str = "/rmstore/ZKRMStateRoot";
const ELECTION: &str = "/yarn-leader-election/cluster";

/// The active and the standby ResourceManager.
pub struct Yarn {
    active: Actor,
    standby: Actor,
    pair: Pair,
}

/// The settings that both ResourceManagers share.
pub struct Pair {
    acl: &'static str,
    /// The first port of each ResourceManager.
    ports: [u16; 2],
}

impl Yarn {
    /// Runs the first election, checks that unauthorized requests are denied, and kills the server that the
    /// active ResourceManager is connected to. Leaves the active process paused, ready for `check_fencing`.
    pub fn begin(field: &mut Testbed<'_>) -> Yarn {
        let pair = Pair::new("sasl:yarn:rwcda");
        let mut one = pair.start(field, "rm1");
        one.wait_for_line("active");
        let two = pair.start(field, "rm2");
        store(&mut one, 1, "[1]");
        check_access_denied(field);
        let mut yarn = Yarn { active: one, standby: two, pair };
        yarn.check_server_restart(field, 2, true);
        yarn.active.mark();
        yarn.standby.mark();
        yarn.active.pause();
        yarn
    }

    /// Checks that the standby takes over from the paused ResourceManager, and that a late write of the
    /// paused one does not reach the store. Then kills the new active process.
    pub fn check_fencing(&mut self, field: &mut Testbed<'_>) {
        self.standby.wait_for_line("active");
        store(&mut self.standby, 3, "[1, 2, 3]");
        self.active.send("store 99");
        self.active.resume();
        self.active.wait_for_line("standby");
        let keys = self.standby.ask("keys", "keys");
        self.standby.assert_not_printed(&["standby"]);
        assert_eq!(keys, "[1, 2, 3]");
        field.note("yarn: a former leader writes", &format!("it is fenced, the store holds {keys}"));
        std::mem::swap(&mut self.active, &mut self.standby);
        self.standby.mark();
        self.active.kill();
    }

    /// Checks that the ResourceManager that was fenced becomes active again, and starts a new standby.
    pub fn check_takeover(&mut self, field: &mut Testbed<'_>) {
        self.standby.wait_for_line("active");
        let keys = self.standby.ask("keys", "keys");
        assert_eq!(keys, "[1, 2, 3]");
        field.note("yarn: the active process is killed", &format!("the other one leads and has {keys}"));
        let fresh = self.pair.start(field, "rm2");
        self.active = std::mem::replace(&mut self.standby, fresh);
    }

    /// Stops the active ResourceManager gracefully and checks that the standby takes over.
    pub fn check_handover(&mut self, field: &mut Testbed<'_>) {
        self.standby.mark();
        self.active.ask("stop", "gone");
        self.standby.wait_for_line("active");
        store(&mut self.standby, 4, "[1, 2, 3, 4]");
        field.note("yarn: the active one hands over", "the other one leads and writes");
    }

    /// Starts a new standby, and checks that it does not take over while the server of the active
    /// ResourceManager is restarted.
    pub fn check_standby_stays_passive(&mut self, field: &mut Testbed<'_>) {
        let fresh = self.pair.start(field, "rm1");
        self.active = std::mem::replace(&mut self.standby, fresh);
        self.check_server_restart(field, 5, false);
    }

    /// Restarts the server that the active ResourceManager is connected to, and checks that the
    /// ResourceManager stays active and can still write.
    fn check_server_restart(&mut self, field: &mut Testbed<'_>, key: u32, kill: bool) {
        let before = active_session(field);
        self.active.mark();
        self.standby.mark();
        field.restart_server_of(&before, kill);
        let all: Vec<u32> = (1..=key).collect();
        store(&mut self.active, key, &format!("{all:?}"));
        self.standby.assert_not_printed(&["active"]);
        self.active.assert_not_printed(&["standby"]);
        assert_eq!(active_session(field), before);
        let how = if kill { "killed" } else { "restarted" };
        field.note(&format!("yarn: the server under the active one is {how}"), "it leads on and writes");
    }
}

impl Pair {
    pub fn new(acl: &'static str) -> Pair {
        Pair { acl, ports: [ports::block(5), ports::block(5)] }
    }

    pub fn start(&self, field: &Testbed<'_>, id: &str) -> Actor {
        let mut conf: Vec<(String, String)> = Vec::new();
        let mut set =
            |key: &str, value: &str| conf.push((format!("yarn.resourcemanager.{key}"), value.to_owned()));
        for (rm, first) in ["rm1", "rm2"].iter().zip(self.ports) {
            let kinds = ["address", "scheduler.address", "resource-tracker.address", "admin.address"];
            for (kind, port) in kinds.iter().chain(&["webapp.address"]).zip(first..) {
                set(&format!("{kind}.{rm}"), &format!("127.0.0.1:{port}"));
            }
        }
        set("ha.enabled", "true");
        set("ha.rm-ids", "rm1,rm2");
        set("ha.id", id);
        set("cluster-id", "cluster");
        set("recovery.enabled", "true");
        set("store.class", "org.apache.hadoop.yarn.server.resourcemanager.recovery.ZKRMStateStore");
        set("scheduler.class", "org.apache.hadoop.yarn.server.resourcemanager.scheduler.fifo.FifoScheduler");
        let zk = [
            ("hadoop.zk.address", field.servers()),
            ("hadoop.zk.acl", self.acl.to_owned()),
            ("hadoop.zk.timeout-ms", SESSION_MS.to_string()),
            ("hadoop.zk.retry-interval-ms", "200".to_owned()),
        ];
        let conf: Vec<(&str, String)> =
            zk.into_iter().chain(conf.iter().map(|(key, value)| (key.as_str(), value.clone()))).collect();
        field.actor(id, "yarn", true, "Rm", &conf)
    }
}

/// Stores `key` through the active ResourceManager and asserts that the store then contains exactly the keys
/// in `all`.
pub fn store(rm: &mut Actor, key: u32, all: &str) {
    rm.ask(&format!("store {key}"), "asked");
    assert_eq!(rm.ask("keys", "keys"), all);
}

/// Checks that another principal is denied access, and that the `yarn` principal cannot change the store
/// unless it is the active ResourceManager.
fn check_access_denied(field: &mut Testbed<'_>) {
    let lock = format!("{STORE}/RM_ZK_FENCING_LOCK");
    let child = format!("{STORE}/RMAppRoot/x");
    for words in [
        &["get", STORE][..],
        &["ls", STORE],
        &["create", &lock],
        &["create", &child],
        &["deleteall", "/rmstore"],
        &["setAcl", STORE, "world:anyone:cdrwa"],
        &["ls", ELECTION],
    ] {
        field.assert_denied("bob", words);
    }
    field.assert_denied("yarn", &["create", &lock]);
    field.assert_denied("yarn", &["delete", &format!("{STORE}/EpochNode")]);
}

/// Returns the session that holds the election lock.
fn active_session(field: &mut Testbed<'_>) -> String {
    let lock = format!("{ELECTION}/ActiveStandbyElectorLock");
    field.wait_until("somebody leads", |field| field.owner("yarn", &lock))
}

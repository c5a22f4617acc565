//! Configures the members. The server's own code derives each configuration from the server's default settings,
//! so this file contains every difference from a real server.

use super::World;
use crate::book::id;
use crate::faults::FaultKind;
use crate::heap::MS;
use crate::leases::Failover;
use crate::net::MemberIndex;
use crate::plan::{Load, Plan, Shape};
use oxkeeper_core::config::Settings;
use oxkeeper_core::config::quorum::MemberKind;
use oxkeeper_core::member::MemberConfig;
use std::time::Duration;

/// The memory of each machine, in bytes.
const MEMORY: u64 = 16 << 30;

/// Returns the settings that all members share.
pub(super) fn settings(plan: &Plan) -> Settings {
    let shape = &plan.shape;
    let mut s = Settings::default();
    s.session.tick_time = (shape.ticks.tick / MS) as i32;
    s.session.min_session_timeout = 2000;
    s.session.max_session_timeout = 20 * s.session.tick_time;
    s.session.local_sessions_enabled = shape.local_sessions;
    s.session.local_sessions_upgrading_enabled = shape.local_sessions;
    s.session.readonlymode_enabled = shape.read_only;
    s.storage.snap_count = shape.snap_count;
    s.storage.commit_log_count = shape.window as u32;
    s.storage.pre_alloc_size = 4096;
    s.quorum.init_limit = shape.ticks.init_limit;
    s.quorum.connect_to_learner_master_limit = shape.ticks.init_limit;
    s.quorum.sync_limit = shape.ticks.sync_limit;
    s.quorum.ssl_quorum = shape.quorum_tls;
    let reconfigures =
        || plan.schedule().iter().any(|fault| matches!(fault.what, FaultKind::Reconfigure { .. }));
    s.quorum.reconfig_enabled =
        !shape.second_site && shape.protections.is_none_or(|it| it.admits_joiners || reconfigures());
    s.quorum.linearizable_sync &= shape.linearizable_sync;
    s.quorum.epoch_end = shape.epoch_end.unwrap_or(s.quorum.epoch_end);
    let relays = if shape.second_site { plan.seed % 2 == 1 } else { shape.relays };
    s.quorum.observer_master_port = relays.then_some(2191);
    s.auth.skip_acl = shape.load != Some(Load::LongAcl);
    if shape.large_tables {
        s.tree.container_check_interval_ms = 10_000;
    } else if shape.load.is_some() {
        s.tree.container_check_interval_ms = 2000;
    }
    s
}

/// Applies the deviations from a server's defaults that the shape asks for.
fn vary(shape: &Shape, who: MemberIndex, config: &mut MemberConfig) {
    shape.liveness.configure(who, config);
    if shape.limits_empty_wait {
        config.empty_wait = Some(config.tick * config.init_limit);
    }
    if !shape.guards_data {
        config.empty_wait = Some(Duration::ZERO);
        config.record_commits = false;
    }
    if !shape.holds_clients {
        config.election_hold = Duration::ZERO;
    }
    if shape.small_steps {
        config.replica.events_at_once = 1;
        config.replica.parts_at_once = 1;
    }
}

impl World {
    /// Gives a member that restarts the next settings, if the operator is turning leases off or on.
    pub(super) fn continue_lease_steps(&mut self, who: MemberIndex) {
        if self.machines[who].life > 0 {
            let members: Vec<Failover> = self.machines.iter().map(|machine| machine.failover).collect();
            let next = self.plan.shape.leases.at_restart(&members);
            self.summary.lease_steps += u64::from(next != self.machines[who].failover);
            self.machines[who].failover = next;
        }
        self.book.members[who].failover = self.machines[who].failover;
    }

    pub(super) fn member_config(&mut self, who: MemberIndex) -> MemberConfig {
        let machine = &mut self.machines[who];
        let mut settings = self.settings.clone();
        settings.quorum.ensemble = machine.ensemble.clone();
        settings.quorum.last_seen = machine.next.clone();
        // As in a real server, the member's own `server.N` entry determines `peerType`.
        if machine.ensemble.observers().any(|number| number == who as u64 + 1) {
            settings.quorum.peer_type = MemberKind::Observer;
        }
        if self.plan.shape.second_site {
            settings.quorum.second_site = machine.ensemble.observers().collect();
        }
        let me = id(machine.clone_of.unwrap_or(who));
        let mut config = MemberConfig::from_settings(&settings, me, MEMORY, self.plan.seed);
        config.seed = machine.rng.below(u64::MAX);
        // The checkers need unique session ids, also from a clone.
        config.replica.server_id = who as u8 + 1;
        config.pace = self.plan.pace.unwrap_or(config.pace);
        vary(&self.plan.shape, who, &mut config);
        config.uses_leases = machine.failover != Failover::WithoutLeases;
        if machine.failover != Failover::Fast {
            config.peer_silence = None;
        }
        if std::env::var_os("OXKEEPER_SIM_NO_SPARE_MEMORY").is_some() {
            config.replica.memory.assume_no_spare_memory();
        }
        if self.plan.shape.is_zookeeper(who) {
            super::zookeeper::configure(&mut config);
        }
        self.configure_protections(who, &mut config);
        config
    }
}

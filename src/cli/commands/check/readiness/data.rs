//! Loads the data of the running ZooKeeper as Oxkeeper would at its start, without changing a file.
//!
//! # Invariants
//!
//! * The check never takes more than half of the free memory, because ZooKeeper is serving on the same host.

use std::io::ErrorKind;

use super::action::{Readiness, Urgency};
use super::live_tree::{TreeComparison, TreeDifference};
use super::release::Release;
use crate::config::quorum::MemberKind;
use crate::config::{Settings, keys};
use crate::ensemble::connection::probe::ProbeResult;
use crate::host::service::ServiceResources;
use crate::member::MemberConfig;
use crate::os::disk::RealDisk;
use crate::os::memory;
use crate::replica::{Rebuild, RebuildError};
use crate::storage::error::WithoutRemedy;
use crate::storage::recover::{Examined, examine_live};
use crate::storage::{
    DatabaseLoader, Dirs, EmptySnapshot, SnapshotFile, SnapshotInfo, SnapshotVisitor, StorageError,
    StorageRules,
};
use crate::tree::{Tree, TreeConfig, znode_bytes};
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::{ServerId, Zxid};

/// ZooKeeper may purge a file or write a snapshot during the load, so one failure does not show damage.
const ATTEMPTS: usize = 3;
/// The scheduling priority of the load, as for `nice`. A lower one would starve on a busy host.
const NICENESS: i32 = 5;

/// A restart would lose what only the running server has.
const AWAIT_SNAPSHOT: &str =
    "keep ZooKeeper running until it has written a snapshot, which takes at most snapCount writes";

pub(super) struct LocalData {
    /// The memory that the tree needs. Without the tree, this is a lower bound.
    pub bytes: u64,
    /// `None` if the tree does not fit into the free memory.
    pub tree: Option<Tree>,
}

/// The server that is to be replaced.
pub(super) struct Member<'a> {
    pub settings: &'a Settings,
    pub service: &'a ServiceResources,
    pub release: Release,
    pub servers: &'a [ProbeResult],
    /// Whether its ZooKeeper process was found on this host.
    pub is_running: bool,
}

impl Member<'_> {
    /// Returns `None`, and reports the reason, if the files do not yield the tree.
    pub(super) fn load(&self, report: &mut Readiness) -> Option<LocalData> {
        let storage = &self.settings.storage;
        let dirs = Dirs::new(&storage.data_dir, &storage.data_log_dir);
        if !self.check_directories(&dirs, report) {
            return None;
        }
        let mut loader = BoundedLoader::new(self.settings, memory::available() / 2);
        if !self.may_lag() {
            loader.comparison = TreeComparison::with(self.servers);
        }
        let outcome = loader.examine(&dirs, self.settings);
        let found = outcome.inspect_err(|error| self.report_failure(error, report)).ok()?;
        let difference = loader.comparison.difference(found.last);
        let is_compared = loader.comparison.is_possible();
        if !is_compared {
            report.skip("whether the files yield the tree of the running ZooKeeper");
        }
        self.judge(&found, difference, report);
        (difference.is_none() && (is_compared || found.partial_log.is_none())).then(|| loader.finish())
    }

    /// Returns whether the files are expected to be outdated, because the member is down or logs no transactions.
    fn may_lag(&self) -> bool {
        let quorum = &self.settings.quorum;
        let keeps_no_log = quorum.peer_type == MemberKind::Observer && !quorum.sync_enabled;
        quorum.is_distributed() && (!self.is_running || keeps_no_log)
    }

    /// Returns whether both directories can be listed.
    fn check_directories(&self, dirs: &Dirs, report: &mut Readiness) -> bool {
        for directory in [dirs.snap(), dirs.log()] {
            let Err(error) = directory.read_dir() else { continue };
            let problem = format!("cannot read {}: {error}", directory.display());
            if self.is_running && error.kind() == ErrorKind::NotFound {
                let remedy = "do not stop ZooKeeper before you have found its files, or have copied its tree";
                report.add("data", Urgency::Required, problem, remedy);
            } else {
                report.skip(format!("the data and its ACLs: {problem}"));
            }
            return false;
        }
        true
    }

    fn report_failure(&self, error: &StorageError, report: &mut Readiness) {
        let remedy = if error.is_damage() {
            "run oxkeeper fsck, and see damaged-members.md"
        } else if self.service.has_known_rights() {
            "make sure that the service's user can read all files in version-2"
        } else {
            return report.skip(format!("the data and its ACLs: {}", WithoutRemedy(error)));
        };
        let problem = format!("the data does not load: {}", WithoutRemedy(error));
        report.add("data", Urgency::Required, problem, remedy);
    }

    /// Reports what Oxkeeper would make of files that load.
    fn judge(&self, found: &Examined, difference: Option<TreeDifference>, report: &mut Readiness) {
        let Settings { quorum, storage, .. } = self.settings;
        let is_trusted = storage.snapshot_trust_empty && found.partial_log.is_none();
        let lacks_snapshot = found.snapshot.is_none() && found.replayed > 0 && !is_trusted;
        let me = quorum.my_id.filter(|_| quorum.is_distributed()).map(|id| ServerId(id.cast_signed()));
        let no_snapshot = "the data has logs but no snapshot";
        if lacks_snapshot && me.is_some_and(|me| MemberConfig::can_self_repair(self.settings, me)) {
            let problem = format!("{no_snapshot}, so Oxkeeper will fetch the tree from the leader");
            let remedy = "keep the other members running until this one has rejoined";
            report.add("missing-snapshot", Urgency::Advised, problem, remedy);
            if let Some(difference) = difference {
                report.skip(format!("the ACLs: {difference}"));
            }
        } else if let Some(partial) = &found.partial_log {
            report.add("missing-snapshot", Urgency::Required, partial, AWAIT_SNAPSHOT);
        } else if let Some(difference) = difference {
            let remedy = format!("if the directories are right and a second run agrees, {AWAIT_SNAPSHOT}");
            report.add("tree-differs", Urgency::Required, difference.to_string(), remedy);
        } else if lacks_snapshot && !quorum.is_distributed() && self.release < Release(3, 5, 0) {
            let problem =
                format!("{no_snapshot}, as is usual for ZooKeeper 3.4; Oxkeeper takes that for damage");
            let remedy = "add this line, and remove it after Oxkeeper's first start";
            report
                .add("missing-snapshot", Urgency::Required, problem, remedy)
                .line(keys::SNAPSHOT_TRUST_EMPTY.id(), "true");
        } else if lacks_snapshot {
            report.add("missing-snapshot", Urgency::Required, no_snapshot, AWAIT_SNAPSHOT);
        }
    }
}

/// Loads the tree of a server that may be running. Returns `None` if it does not fit into the free memory.
pub(super) fn load_tree(settings: &Settings) -> Result<Option<Tree>, StorageError> {
    let mut loader = BoundedLoader::new(settings, memory::available() / 2);
    loader.examine(&Dirs::new(&settings.storage.data_dir, &settings.storage.data_log_dir), settings)?;
    Ok(loader.finish().tree)
}

/// Builds the tree until it exceeds a limit, and from then on only adds up the sizes of the snapshot's znodes.
struct BoundedLoader {
    config: TreeConfig,
    limit: u64,
    rebuild: Option<Rebuild>,
    comparison: TreeComparison,
    bytes: u64,
}

impl BoundedLoader {
    fn new(settings: &Settings, limit: u64) -> BoundedLoader {
        let tree = &settings.tree;
        let config = TreeConfig {
            digest: false,
            extended_types: tree.extended_types_enabled,
            emulate_353_ttl: tree.emulate_353_ttl_nodes,
            ..TreeConfig::default()
        };
        BoundedLoader { config, limit, rebuild: None, comparison: TreeComparison::default(), bytes: 0 }
    }

    fn examine(&mut self, dirs: &Dirs, settings: &Settings) -> Result<Examined, StorageError> {
        let _ = rustix::process::setpriority_process(None, NICENESS);
        let rules = StorageRules {
            trust_empty_snapshot: true,
            self_repair: false,
            ..StorageRules::of(&settings.storage)
        };
        let mut outcome = examine_live(&RealDisk::new(), dirs, &rules, self);
        for _ in 1..ATTEMPTS {
            if outcome.as_ref().is_ok_and(|found| self.comparison.difference(found.last).is_none()) {
                break;
            }
            outcome = examine_live(&RealDisk::new(), dirs, &rules, self);
        }
        outcome
    }

    /// Calls `step` unless the tree has become too large.
    fn build(
        &mut self,
        step: impl FnOnce(&mut Rebuild) -> Result<(), RebuildError>,
    ) -> Result<(), RebuildError> {
        self.rebuild.take_if(|_| self.bytes > self.limit);
        self.rebuild.as_mut().map_or(Ok(()), step)
    }

    fn record_state(&mut self, zxid: Zxid) {
        match self.rebuild.as_ref().and_then(Rebuild::node_count) {
            Some(count) => self.comparison.record(zxid, count),
            None => self.comparison.reset(),
        }
    }

    fn finish(self) -> LocalData {
        let tree = self.rebuild.map(|rebuild| rebuild.finish().tree);
        LocalData { bytes: tree.as_ref().map_or(self.bytes, Tree::footprint), tree }
    }
}

impl SnapshotVisitor for BoundedLoader {
    type Error = RebuildError;

    fn head(&mut self, head: SnapshotHead) -> Result<(), RebuildError> {
        if let Some(rebuild) = &mut self.rebuild {
            rebuild.head(head);
        }
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), RebuildError> {
        let name = node.path.rsplit('/').next().unwrap_or_default();
        self.bytes += znode_bytes(name.len() + node.data.map_or(0, <[u8]>::len));
        self.build(|rebuild| rebuild.node(node))
    }
}

impl DatabaseLoader for BoundedLoader {
    fn begin(&mut self, _: &SnapshotFile) {
        self.bytes = 0;
        self.rebuild.insert(Rebuild::new(self.config)).begin_snapshot();
    }

    fn loaded(&mut self, info: &SnapshotInfo) -> Result<(), RebuildError> {
        self.build(|rebuild| rebuild.end_snapshot(info.zxid, None))?;
        self.comparison.reset();
        self.record_state(info.zxid);
        Ok(())
    }

    fn fresh(&mut self) -> EmptySnapshot {
        self.bytes = 0;
        let (head, nodes, _) = self.rebuild.insert(Rebuild::new(self.config)).fresh();
        self.record_state(Zxid::ZERO);
        EmptySnapshot { head, nodes, digest: None }
    }

    fn txn(&mut self, record: Record) -> Result<(), RebuildError> {
        self.bytes = self.rebuild.as_ref().and_then(Rebuild::footprint).unwrap_or(self.bytes);
        self.build(|rebuild| {
            rebuild.apply(&record);
            Ok(())
        })?;
        self.record_state(record.header.zxid);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_tree_that_exceeds_the_free_memory_is_only_measured() {
        let home = tempfile::tempdir().unwrap();
        let dirs = Dirs::new(home.path(), home.path());
        std::fs::create_dir(dirs.snap()).unwrap();
        let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk/java-3.9.5/snapshot.1b");
        std::fs::copy(recorded, dirs.snap().join("snapshot.1b")).unwrap();
        let [whole, measured] = [u64::MAX, 200].map(|limit| {
            let mut loader = BoundedLoader::new(&Settings::default(), limit);
            examine_live(&RealDisk::new(), &dirs, &StorageRules::default(), &mut loader).unwrap();
            loader.finish()
        });
        assert!(whole.tree.is_some() && measured.tree.is_none());
        assert!((201..=whole.bytes).contains(&measured.bytes), "{} of {}", measured.bytes, whole.bytes);
    }

    /// Completes a log after the replay has read it into its buffer.
    struct Appender {
        log: std::path::PathBuf,
        whole: Vec<u8>,
    }

    impl SnapshotVisitor for Appender {
        type Error = RebuildError;

        fn head(&mut self, _: SnapshotHead) -> Result<(), RebuildError> {
            Ok(())
        }

        fn node(&mut self, _: &SnapshotNode<'_>) -> Result<(), RebuildError> {
            Ok(())
        }
    }

    impl DatabaseLoader for Appender {
        fn begin(&mut self, _: &SnapshotFile) {}

        fn loaded(&mut self, _: &SnapshotInfo) -> Result<(), RebuildError> {
            Ok(())
        }

        fn fresh(&mut self) -> EmptySnapshot {
            BoundedLoader::new(&Settings::default(), u64::MAX).fresh()
        }

        fn txn(&mut self, _: Record) -> Result<(), RebuildError> {
            std::fs::write(&self.log, &self.whole).unwrap();
            Ok(())
        }
    }

    #[test]
    fn records_that_are_appended_during_the_load_are_not_damage() {
        let home = tempfile::tempdir().unwrap();
        let dirs = Dirs::new(home.path(), home.path());
        std::fs::create_dir(dirs.log()).unwrap();
        let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk/java-3.9.5/log.1");
        let mut server = Appender { log: dirs.log().join("log.1"), whole: std::fs::read(recorded).unwrap() };
        let mut earlier = server.whole.clone();
        earlier[300..].fill(0);
        let rules = StorageRules { trust_empty_snapshot: true, ..StorageRules::default() };

        std::fs::write(&server.log, &earlier).unwrap();
        let stopped = crate::storage::recover::examine(&RealDisk::new(), &dirs, &rules, &mut server);
        assert!(stopped.is_err_and(|error| error.is_damage()));
        std::fs::write(&server.log, &earlier).unwrap();
        assert!(examine_live(&RealDisk::new(), &dirs, &rules, &mut server).unwrap().replayed > 0);

        server.whole[300] ^= 1;
        std::fs::write(&server.log, &server.whole).unwrap();
        assert!(
            examine_live(&RealDisk::new(), &dirs, &rules, &mut server).is_err_and(|error| error.is_damage())
        );
    }
}

//! Loads the data of the running ZooKeeper as Oxkeeper would at its start, without changing a file.
//!
//! # Invariants
//!
//! * The check never takes more than half of the free memory, because ZooKeeper is serving on the same host.

use super::action::{Readiness, Urgency};
use crate::config::{Settings, keys};
use crate::os::disk::RealDisk;
use crate::os::memory;
use crate::replica::member::MemberConfig;
use crate::replica::{Rebuild, RebuildError};
use crate::storage::error::WithoutRemedy;
use crate::storage::recover::{Examined, examine_live};
use crate::storage::{
    DatabaseLoader, Dirs, EmptySnapshot, SnapshotFile, SnapshotInfo, SnapshotVisitor, StorageRules,
};
use crate::tree::{Tree, TreeConfig, znode_bytes};
use crate::txn::Record;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::ServerId;

/// ZooKeeper may purge a file or write a snapshot during the load, so one failure does not show damage.
const ATTEMPTS: usize = 3;
/// The scheduling priority of the load, as for `nice`. A lower one would starve on a busy host.
const NICENESS: i32 = 5;

pub(super) struct LocalData {
    /// The memory that the tree needs. Without the tree, this is a lower bound.
    pub bytes: u64,
    /// `None` if the tree does not fit into the free memory.
    pub tree: Option<Tree>,
}

/// Returns `None`, and reports the reason, if the data cannot be loaded.
pub(super) fn load(settings: &Settings, report: &mut Readiness) -> Option<LocalData> {
    let storage = &settings.storage;
    let dirs = Dirs::new(&storage.data_dir, &storage.data_log_dir);
    if let Some((directory, error)) =
        [dirs.snap(), dirs.log()].iter().find_map(|dir| Some((dir, dir.read_dir().err()?)))
    {
        report.skip(format!("the data and its ACLs: cannot read {}: {error}", directory.display()));
        return None;
    }
    let _ = rustix::process::setpriority_process(None, NICENESS);
    let rules = StorageRules { trust_empty_snapshot: true, self_repair: false, ..StorageRules::of(storage) };
    let mut loader = BoundedLoader::new(settings, memory::available() / 2);
    let mut outcome = examine_live(&RealDisk::new(), &dirs, &rules, &mut loader);
    for _ in 1..ATTEMPTS {
        outcome = outcome.or_else(|_| examine_live(&RealDisk::new(), &dirs, &rules, &mut loader));
    }
    match outcome {
        Ok(Examined { partial_log: Some(problem), .. }) => {
            report_partial_log(&problem.0, settings, report);
            return None;
        }
        Ok(found) if found.snapshot.is_none() && found.replayed > 0 && !storage.snapshot_trust_empty => {
            let problem = "the data has logs but no snapshot, as is usual for ZooKeeper 3.4; Oxkeeper takes that for damage";
            let remedy = "add this line, and remove it after Oxkeeper's first start";
            report
                .add("missing-snapshot", Urgency::Required, problem, remedy)
                .line(keys::SNAPSHOT_TRUST_EMPTY.id(), "true");
        }
        Ok(_) => {}
        Err(error) if error.is_damage() => {
            let problem = format!("the data does not load: {}", WithoutRemedy(&error));
            report.add(
                "data",
                Urgency::Required,
                problem,
                "run oxkeeper fsck, and see docs/damaged-members.md",
            );
            return None;
        }
        Err(error) => {
            report.skip(format!("the data and its ACLs: {}", WithoutRemedy(&error)));
            return None;
        }
    }
    Some(loader.finish())
}

fn report_partial_log(problem: &str, settings: &Settings, report: &mut Readiness) {
    let me = settings.quorum.my_id.map(|id| ServerId(id.cast_signed()));
    if me.is_some_and(|me| MemberConfig::can_self_repair(settings, me)) {
        report.skip(format!(
            "the data and its ACLs: {problem}; Oxkeeper will fetch the tree from the leader, so replace \
             one member at a time"
        ));
    } else {
        let remedy =
            "keep ZooKeeper running until it has written a snapshot, which takes at most snapCount writes";
        report.add("missing-snapshot", Urgency::Required, problem, remedy);
    }
}

/// Builds the tree until it exceeds a limit, and from then on only adds up the sizes of the snapshot's znodes.
struct BoundedLoader {
    config: TreeConfig,
    limit: u64,
    rebuild: Option<Rebuild>,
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
        BoundedLoader { config, limit, rebuild: None, bytes: 0 }
    }

    /// Calls `step` unless the tree has become too large.
    fn build(
        &mut self,
        step: impl FnOnce(&mut Rebuild) -> Result<(), RebuildError>,
    ) -> Result<(), RebuildError> {
        self.rebuild.take_if(|_| self.bytes > self.limit);
        self.rebuild.as_mut().map_or(Ok(()), step)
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
        self.build(|rebuild| rebuild.end_snapshot(info.zxid, None))
    }

    fn fresh(&mut self) -> EmptySnapshot {
        self.bytes = 0;
        let (head, nodes, _) = self.rebuild.insert(Rebuild::new(self.config)).fresh();
        EmptySnapshot { head, nodes, digest: None }
    }

    fn txn(&mut self, record: Record) -> Result<(), RebuildError> {
        self.bytes = self.rebuild.as_ref().and_then(Rebuild::footprint).unwrap_or(self.bytes);
        self.build(|rebuild| {
            rebuild.apply(&record);
            Ok(())
        })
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

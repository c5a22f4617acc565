//! Recognizes the znodes of YARN, HDFS, HBase, Hive and Kafka.
//!
//! These components write a persistent znode once and then rely on it for months: the state of a running
//! application, a replication queue, a lock, a mount point, the controller's epoch. Its age says nothing about its use.
//!
//! A wrong match only makes the operator name the children to delete, so the patterns are generous.

use crate::client::{Blocking, Client, ClientError};
use crate::common::window::in_windows;
use crate::error::Code;
use crate::types::path::{self, is_at_or_below};

/// The first words of the components' usual top-level names, such as `/hbase-secure` or `/hiveserver2`.
const TOP_LEVEL: [&str; 11] = [
    "rmstore",
    "yarn-leader-election",
    "confstore",
    "federationstore",
    "hadoop-ha",
    "hdfs-federation",
    "hbase",
    "hive",
    "hivemetastore",
    "hiveserver",
    "kafka",
];

/// Parts of paths that identify a component under any root.
const FRAGMENTS: [&str; 12] = [
    "/ZKRMStateRoot/",
    "/ActiveBreadCrumb/",
    "/MountTable/",
    "/hbaseid/",
    "/replication/peers/",
    "/replication/rs/",
    "/hive_zookeeper_namespace",
    "/LOCK-EXCLUSIVE-",
    "/LOCK-SHARED-",
    "/brokers/ids/",
    "/brokers/topics/",
    "/controller_epoch/",
];

/// Children that mark their parent as the root of HBase, Kafka or the HDFS Routers.
const ROOT_MARKERS: [&str; 3] = ["hbaseid", "controller_epoch", "MountTable"];

/// The top-level znodes of a Kafka cluster without a chroot, which shares `/` with other applications.
const KAFKA_TOP_LEVEL: [&str; 12] = [
    "admin",
    "brokers",
    "cluster",
    "config",
    "consumers",
    "controller",
    "delegation_token",
    "feature",
    "isr_change_notification",
    "latest_producer_id_block",
    "log_dir_event_notification",
    "migration",
];

/// A policy refuses the request whether or not the znode exists, so a refusal says nothing.
async fn has_marker(client: &Client, marker: &str) -> Result<bool, ClientError> {
    match client.exists(marker, false).await {
        Err(ClientError::Refused { code: Code::NoAuth, .. }) => Ok(false),
        answer => answer.map(|stat| stat.is_some()),
    }
}

/// The parts of one parent's subtree that belong to a component.
pub(super) struct Components {
    chroot: String,
    /// The subtrees that were recognized by a marker, relative to the chroot.
    roots: Vec<String>,
}

impl Components {
    /// Looks for markers in `parent` and its ancestors. The markers further down are among [`FRAGMENTS`].
    pub(super) fn find(session: &Blocking, chroot: &str, parent: &str) -> Result<Components, ClientError> {
        let mut roots = Vec::new();
        let directories = std::iter::successors(Some(parent), |&child| Some(path::split(child)?.0));
        let candidates = directories.flat_map(|directory| ROOT_MARKERS.map(|marker| (directory, marker)));
        let answers = in_windows(session, candidates, async |(directory, marker)| {
            has_marker(session.client(), &format!("{}/{marker}", directory.trim_end_matches('/'))).await
        });
        for ((directory, _), is_marked) in answers {
            if !is_marked? {
                continue;
            }
            if directory == "/" && chroot.is_empty() {
                roots.extend(KAFKA_TOP_LEVEL.map(|name| format!("/{name}")));
            } else {
                roots.push(directory.to_owned());
            }
        }
        Ok(Components { chroot: chroot.to_owned(), roots })
    }

    pub(super) fn contains(&self, znode: &str) -> bool {
        let full = format!("{}{znode}/", self.chroot);
        let is_usual_top = |top: &str| {
            TOP_LEVEL
                .iter()
                .filter_map(|name| top.strip_prefix(name))
                .any(|rest| !rest.starts_with(|c: char| c.is_ascii_lowercase()))
        };
        [znode, &full].into_iter().filter_map(path::top).any(is_usual_top)
            || FRAGMENTS.iter().any(|fragment| full.contains(fragment))
            || self.roots.iter().any(|root| is_at_or_below(znode, root))
    }
}

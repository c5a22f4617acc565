//! Recreates a stream of znodes, parents first, in a running ensemble.
//!
//! Each batch is compared with the ensemble and then written with one multi. Children are never listed, so a
//! parent can have any number of them.
//!
//! # Invariants
//!
//! * No znode is deleted. One that differs is changed only with `overwrite`, and only if it still has the
//!   version that was compared.
//! * A znode is created with its final data and ACL. An interrupted run therefore exposes nothing, and a
//!   second run continues where it stopped. Only data that is too large for a create is written separately.

use super::event::{Event, EventSink, RecreateCounts};
use crate::client::{Blocking, Client, ClientError, CreateOptions, MultiOperation};
use crate::common::error::CommandError;
use crate::common::limits::RESTORE_BATCH_BYTES;
use crate::common::pacer::Pacer;
use crate::common::window::in_windows;
use crate::error::Code;
use crate::types::path::is_at_or_below;
use crate::types::{Acl, CreateMode, Owner, Stat};
use bytes::Bytes;
use std::time::Duration;

/// Maximum number of attempts to restore one batch of znodes. Together they outlast an election.
const RESTORE_ATTEMPTS: usize = 30;

/// The pause before a batch is sent again after a lost connection, in milliseconds.
const RESTORE_RETRY_MS: u64 = 500;

/// Number of refused znodes after which a restore stops. So many refusals have a common cause, and each adds a
/// record to the transaction log.
const RESTORE_REFUSALS: usize = 100;

/// A znode to recreate.
pub(crate) struct Znode {
    pub path: String,
    pub data: Option<Bytes>,
    pub acl: Vec<Acl>,
    pub options: CreateOptions,
    /// The data version that the znode had.
    pub version: i32,
}

/// A znode that has its former contents again, but a lower data version.
#[derive(Clone)]
pub(crate) struct LowVersion {
    pub path: String,
    pub current: i32,
    pub wanted: i32,
    pub data_len: usize,
}

impl Znode {
    /// Estimates the size of the request that creates the znode.
    fn request_bytes(&self) -> usize {
        self.path.len() + self.data.as_ref().map_or(0, Bytes::len) + acl_bytes(&self.acl) + 100
    }

    fn create(&self) -> MultiOperation {
        MultiOperation::Create {
            path: self.path.clone(),
            data: self.data.clone(),
            acl: self.acl.clone(),
            options: self.options,
        }
    }
}

/// Returns the encoded size of the entries of an ACL.
pub(crate) fn acl_bytes(acl: &[Acl]) -> usize {
    acl.iter().map(|entry| entry.id.scheme.len() + entry.id.id.len() + 12).sum()
}

/// Returns the options that create a znode of this kind, or `None` for an ephemeral znode, which only its own
/// session can create.
pub(crate) fn create_options(owner: Owner) -> Option<CreateOptions> {
    match owner {
        Owner::Container => Some(CreateMode::Container.into()),
        Owner::Ttl(ttl) => Some(CreateOptions { mode: CreateMode::PersistentTtl, ttl }),
        Owner::Persistent => Some(CreateMode::Persistent.into()),
        Owner::Session(_) => None,
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct RecreateOptions {
    pub dry_run: bool,
    /// Whether to replace the data and ACL of existing znodes.
    pub overwrite: bool,
    /// Operations per second. Zero means no limit.
    pub rate: u32,
}

/// The state of a path in the ensemble.
enum LiveNode {
    Missing,
    Unreadable,
    Present { data: Option<Bytes>, acl: Vec<Acl>, stat: Stat },
}

/// The result of comparing a znode with the ensemble.
enum Action {
    Create,
    /// Sets the parts that differ, for each of which the expected version is given.
    Update {
        data: Option<i32>,
        acl: Option<i32>,
        /// The data version after the update.
        version: i32,
    },
    Identical {
        version: i32,
    },
    Conflict,
    Unreadable,
}

impl Action {
    fn of(znode: &Znode, live: LiveNode, overwrite: bool) -> Action {
        match live {
            LiveNode::Missing => Action::Create,
            LiveNode::Unreadable => Action::Unreadable,
            // The znode would disappear with its session, whatever is written to it.
            LiveNode::Present { stat, .. } if stat.ephemeral_owner != 0 => Action::Conflict,
            LiveNode::Present { data, acl, stat } if data == znode.data && acl == znode.acl => {
                Action::Identical { version: stat.version }
            }
            LiveNode::Present { data, acl, stat } if overwrite => Action::Update {
                data: (data != znode.data).then_some(stat.version),
                acl: (acl != znode.acl).then_some(stat.aversion),
                version: stat.version.wrapping_add(i32::from(data != znode.data)),
            },
            LiveNode::Present { .. } => Action::Conflict,
        }
    }

    /// Returns the data version that the znode has after this action, unless the znode is not restored.
    fn resulting_version(&self) -> Option<i32> {
        match self {
            Action::Create => Some(0),
            Action::Update { version, .. } | Action::Identical { version } => Some(*version),
            Action::Conflict | Action::Unreadable => None,
        }
    }
}

/// Collects znodes into batches and writes them.
pub(crate) struct Recreator<'a> {
    session: &'a Blocking,
    events: &'a dyn EventSink,
    options: RecreateOptions,
    pacer: Pacer,
    batch: Vec<Znode>,
    batch_bytes: usize,
    /// Whether the server has caught up with the leader since the start or the last failure. A lagging
    /// server could still show a deleted znode, which would then not be recreated.
    is_synced: bool,
    /// The znodes that the ensemble refused to write. Their descendants are skipped.
    refused: Vec<String>,
    counts: RecreateCounts,
    low_versions: Vec<LowVersion>,
}

impl<'a> Recreator<'a> {
    pub(crate) fn new(
        session: &'a Blocking,
        options: RecreateOptions,
        events: &'a dyn EventSink,
    ) -> Recreator<'a> {
        Recreator {
            session,
            events,
            options,
            // A dry run writes nothing, so it need not use the small batches of a low rate.
            pacer: Pacer::new(if options.dry_run { 0 } else { options.rate }),
            batch: Vec::new(),
            batch_bytes: 0,
            is_synced: false,
            refused: Vec::new(),
            counts: RecreateCounts::default(),
            low_versions: Vec::new(),
        }
    }

    /// Queues a znode whose parent exists or has been queued before.
    pub(crate) fn push(&mut self, znode: Znode) -> Result<(), CommandError> {
        let bytes = znode.request_bytes();
        if self.batch.len() >= self.pacer.batch_len_for_full_rate()
            || self.batch_bytes + bytes > RESTORE_BATCH_BYTES
        {
            self.flush()?;
        }
        if !self.skip_if_parent_refused(&znode) {
            self.batch_bytes += bytes;
            self.batch.push(znode);
        }
        Ok(())
    }

    /// Writes the remaining znodes. Returns the counts, and the znodes whose versions have yet to be raised.
    pub(crate) fn finish(mut self) -> Result<(RecreateCounts, Vec<LowVersion>), CommandError> {
        self.flush()?;
        Ok((self.counts, self.low_versions))
    }

    fn skip_if_parent_refused(&mut self, znode: &Znode) -> bool {
        let is_skipped = self.refused.iter().any(|top| is_at_or_below(&znode.path, top));
        self.counts.failed += u64::from(is_skipped);
        is_skipped
    }

    fn flush(&mut self) -> Result<(), CommandError> {
        let batch = std::mem::take(&mut self.batch);
        self.batch_bytes = 0;
        if batch.is_empty() { Ok(()) } else { self.restore(batch.iter().collect()) }
    }

    /// Restores a batch. Every attempt starts with a comparison, so it does not matter whether a request
    /// whose reply was lost took effect.
    fn restore(&mut self, mut batch: Vec<&Znode>) -> Result<(), CommandError> {
        let mut attempts = 0;
        loop {
            let Err(error) = self.attempt(&mut batch) else { return Ok(()) };
            self.is_synced = false;
            // A batch that has grown on a slow ensemble can exceed a small jute.maxbuffer, and would then fail every time.
            if error.may_be_too_large() && batch.len() > self.pacer.batch_len() {
                self.pacer.stop_growing();
                return self.restore_in_chunks(&batch, self.pacer.batch_len());
            }
            attempts += 1;
            let may_retry = attempts < RESTORE_ATTEMPTS;
            let is_refusal = matches!(error, ClientError::Multi { .. } | ClientError::Refused { .. });
            match (error.code(), batch.as_slice()) {
                (Code::ConnectionLoss | Code::ThrottledOp, _) if may_retry => {
                    std::thread::sleep(Duration::from_millis(RESTORE_RETRY_MS));
                }
                (Code::NodeExists, [_]) if may_retry => {}
                (Code::ConnectionLoss | Code::ThrottledOp | Code::SessionClosedRequireSaslAuth, _) => {
                    return Err(self.stop(error.into()));
                }
                _ if !is_refusal => return Err(self.stop(error.into())),
                (Code::BadVersion, _) => return Err(self.stop(error.into())),
                (code, [znode]) => return self.record_refusal(znode, code),
                // One refused znode must not hold up the others.
                _ => return self.restore_in_chunks(&batch, 1),
            }
        }
    }

    fn restore_in_chunks(&mut self, batch: &[&Znode], len: usize) -> Result<(), CommandError> {
        for chunk in batch.chunks(len) {
            let chunk: Vec<_> =
                chunk.iter().copied().filter(|znode| !self.skip_if_parent_refused(znode)).collect();
            if !chunk.is_empty() {
                self.restore(chunk)?;
            }
        }
        Ok(())
    }

    /// Removes from `batch` the znodes that are done, which can be some of them even after an error.
    fn attempt(&mut self, batch: &mut Vec<&Znode>) -> Result<(), ClientError> {
        let session = self.session;
        if !self.is_synced {
            session.wait(session.client().sync("/"))?;
            self.is_synced = true;
        }
        self.pacer.wait(batch.len());
        let mut actions = Vec::with_capacity(batch.len());
        for (znode, live) in in_windows(session, batch.iter().copied(), async |znode| {
            fetch(session.client(), &znode.path).await
        }) {
            actions.push((znode, Action::of(znode, live?, self.options.overwrite)));
        }
        let dry_run = self.options.dry_run;
        if !dry_run {
            session.wait(write_data(session.client(), &actions))?;
        }
        // A multi cannot change ACLs, so each of them succeeds or fails by itself.
        let replies = in_windows(session, actions, async |(znode, action)| match action {
            Action::Update { acl: Some(version), .. } if !dry_run => {
                session.client().set_acl(&znode.path, &znode.acl, *version).await.map(drop)
            }
            _ => Ok(()),
        });
        batch.clear();
        let mut result = Ok(());
        for ((znode, action), reply) in replies {
            match reply {
                Ok(()) => self.record(znode, &action),
                Err(e) => {
                    batch.push(znode);
                    result = result.and(Err(e));
                }
            }
        }
        result
    }

    fn record(&mut self, znode: &Znode, action: &Action) {
        let path = &znode.path;
        if let Some(current) = action.resulting_version().filter(|version| *version < znode.version) {
            let data_len = znode.data.as_ref().map_or(0, Bytes::len);
            self.low_versions.push(LowVersion {
                path: path.clone(),
                current,
                wanted: znode.version,
                data_len,
            });
        }
        let events = self.events;
        let count = |counter: &mut u64, event| {
            *counter += 1;
            events.report(event);
        };
        match action {
            Action::Create => count(&mut self.counts.created, Event::Created(path)),
            Action::Update { data, acl, .. } => {
                if data.is_some() {
                    count(&mut self.counts.data_updated, Event::DataSet(path));
                }
                if acl.is_some() {
                    count(&mut self.counts.acls_updated, Event::AclSet(path));
                }
            }
            Action::Identical { .. } => self.counts.identical += 1,
            Action::Conflict => count(&mut self.counts.conflicts, Event::Differs(path)),
            Action::Unreadable => {
                self.counts.failed += 1;
                if self.counts.failed <= RESTORE_REFUSALS as u64 {
                    events.report(Event::Unreadable(path));
                }
            }
        }
    }

    fn record_refusal(&mut self, znode: &Znode, code: Code) -> Result<(), CommandError> {
        self.events.report(Event::Refused { path: &znode.path, code });
        self.counts.failed += 1;
        self.refused.push(znode.path.clone());
        if self.refused.len() < RESTORE_REFUSALS {
            return Ok(());
        }
        Err(self.stop(CommandError::Refused(format!(
            "the ensemble refused {RESTORE_REFUSALS} znodes; {}",
            remedy(code)
        ))))
    }

    /// Reports how far the work got before `error` ended it.
    fn stop(&self, error: CommandError) -> CommandError {
        if !self.options.dry_run {
            self.events.report(Event::RecreationStopped(&self.counts));
        }
        error
    }
}

/// Returns whether a znode exists, even if it is unreadable.
pub(crate) async fn exists(client: &Client, znode: &str) -> Result<bool, ClientError> {
    match client.exists(znode, false).await {
        Err(ClientError::Refused { code: Code::NoAuth, .. }) => Ok(true),
        other => other.map(|stat| stat.is_some()),
    }
}

/// Returns what an operator can do about a znode that the ensemble refuses with `code`.
pub(crate) fn remedy(code: Code) -> &'static str {
    match code {
        Code::NoAuth => {
            "an ACL or a policy denies access; authenticate as the super user, for example with --keytab and --principal"
        }
        Code::NoNode => {
            "its parent is missing; make sure that no client is still deleting, and run the command again"
        }
        Code::NoChildrenForEphemerals => "its parent is now ephemeral; stop the client that owns the parent",
        Code::QuotaExceeded => "raise the quota",
        Code::InvalidAcl => {
            "the servers no longer accept its ACL; check their authentication providers and ACL settings"
        }
        Code::Unimplemented => "a znode with a TTL needs extendedTypesEnabled=true on the servers",
        _ => "see errors.md in the manual",
    }
}

/// Creates znodes and replaces data, in one request.
async fn write_data(client: &Client, actions: &[(&Znode, Action)]) -> Result<(), ClientError> {
    let operations: Vec<MultiOperation> = actions
        .iter()
        .filter_map(|(znode, action)| match action {
            Action::Create => Some(znode.create()),
            Action::Update { data, .. } => {
                data.map(|version| MultiOperation::Set(znode.path.clone(), znode.data.clone(), version))
            }
            Action::Identical { .. } | Action::Conflict | Action::Unreadable => None,
        })
        .collect();
    match operations.as_slice() {
        [] => {}
        // The largest znodes fit into a request only without the overhead of a multi.
        [MultiOperation::Create { path, data, acl, options }] => {
            create(client, path, data.as_deref(), acl, *options).await?;
        }
        [MultiOperation::Set(path, data, version)] => {
            client.set(path, data.as_deref(), *version).await?;
        }
        several => {
            client.multi(several).await?;
        }
    }
    Ok(())
}

/// Creates a znode, in two steps if its data fits only into a `setData` request, which carries no ACL.
async fn create(
    client: &Client,
    path: &str,
    data: Option<&[u8]>,
    acl: &[Acl],
    options: CreateOptions,
) -> Result<(), ClientError> {
    match client.create(path, data, acl, options).await {
        Err(ClientError::Config(_)) => {}
        other => return other.map(drop),
    }
    // Test the size first, so that data that does not fit at all leaves no empty znode behind.
    match client.set(path, data, i32::MIN).await {
        Err(ClientError::Refused { code: Code::NoNode, .. }) => {}
        other => return other.map(drop),
    }
    client.create(path, None, acl, options).await?;
    client.set(path, data, 0).await.map(drop)
}

async fn fetch(client: &Client, path: &str) -> Result<LiveNode, ClientError> {
    let present = async {
        let (data, stat) = client.get(path, false).await?;
        let (acl, _) = client.get_acl(path).await?;
        Ok(LiveNode::Present { data, acl, stat })
    };
    match present.await {
        Err(ClientError::Refused { code: Code::NoNode, .. }) => Ok(LiveNode::Missing),
        Err(ClientError::Refused { code: Code::NoAuth, .. }) => Ok(LiveNode::Unreadable),
        other => other,
    }
}
